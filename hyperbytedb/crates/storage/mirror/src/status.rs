//! What `/health` and the log say about the mirror.

use std::sync::Arc;

use parking_lot::Mutex;

use super::MirrorError;

/// The reason why the bucket is out of date, if it is. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct MirrorStatus(Arc<Mutex<Problems>>);

#[derive(Debug, Default)]
struct Problems {
    last_error: Option<String>,
    /// The last error was a refusal, whose advice an operator may have followed since.
    was_refused: bool,
    /// Why this node must not change the bucket. An outage leaves it as it is.
    refusal: Option<String>,
    /// The refusal should end without an operator.
    is_awaiting_cluster: bool,
}

impl MirrorStatus {
    /// The last error, unless an upload has succeeded since. A refusal is given as it stands now.
    #[must_use]
    pub fn last_error(&self) -> Option<String> {
        let problems = self.0.lock();
        if !problems.was_refused {
            return problems.last_error.clone();
        }
        let ended = || "the node has only just got its bucket back".to_string();
        Some(problems.refusal.clone().unwrap_or_else(ended))
    }

    /// Why this node has stopped changing its bucket, if only an operator can end that.
    #[must_use]
    pub fn lasting_refusal(&self) -> Option<String> {
        let problems = self.0.lock();
        if problems.is_awaiting_cluster {
            return None;
        }
        problems.refusal.clone()
    }

    pub(super) fn is_awaiting_cluster(&self) -> bool {
        self.0.lock().is_awaiting_cluster
    }

    /// Fails if the last claim that got an answer was refused.
    pub(super) fn check_not_refused(&self) -> Result<(), MirrorError> {
        let refusal = self.0.lock().refusal.clone();
        refusal.map_or(Ok(()), |reason| Err(MirrorError::StillRefused(reason)))
    }

    pub(super) fn record_claim(&self, error: Option<&MirrorError>) {
        if error.is_some_and(|error| !error.is_refusal()) {
            return;
        }
        let mut problems = self.0.lock();
        problems.refusal = error.map(MirrorError::to_string);
        problems.is_awaiting_cluster = matches!(error, Some(MirrorError::AwaitingCluster { .. }));
    }

    pub(super) fn set(&self, error: Option<&MirrorError>) {
        let mut problems = self.0.lock();
        problems.was_refused = error.is_some_and(MirrorError::is_refusal);

        let new_error = error.map(MirrorError::to_string);
        if problems.last_error != new_error {
            match &new_error {
                Some(error) => tracing::warn!(
                    error,
                    "cannot upload files to the bucket; they stay on the local disk until it succeeds"
                ),
                None => tracing::info!("the bucket is up to date again"),
            }
        }
        problems.last_error = new_error;
    }
}
