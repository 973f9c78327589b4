//! What `/health` and the log say about the mirror.

use std::sync::Arc;

use parking_lot::Mutex;

use super::MirrorError;

/// The reason why the bucket is out of date, if it is. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct MirrorStatus(Arc<Mutex<Problems>>);

#[derive(Debug, Default)]
struct Problems {
    /// Why the last pass has failed.
    last_error: Option<String>,
    /// Why the regular beats fail. Only a claim that gets an answer ends that, since an idle pass makes no request.
    beat_error: Option<String>,
    /// The last error was a refusal, whose advice an operator may have followed since.
    was_refused: bool,
    /// Why this node must not change the bucket. An outage leaves it as it is.
    refusal: Option<String>,
    /// The refusal should end without an operator.
    is_awaiting_cluster: bool,
    saved_files_warning: Option<String>,
}

impl MirrorStatus {
    /// The last error, unless the same work has succeeded since. A refusal is given as it stands now.
    #[must_use]
    pub fn last_error(&self) -> Option<String> {
        let problems = self.0.lock();
        if !problems.was_refused {
            return problems.beat_error.clone().or(problems.last_error.clone());
        }

        // A member that waits for its bucket would wait for ever if it cannot reach it.
        let reason = problems.beat_error.clone().or(problems.refusal.clone());
        Some(reason.unwrap_or_else(|| "the node has only just got its bucket back".to_string()))
    }

    /// Names the files that were saved when this member was replaced, as long as the bucket has them.
    #[must_use]
    pub fn saved_files_warning(&self) -> Option<String> {
        self.0.lock().saved_files_warning.clone()
    }

    pub(super) fn has_pass_failed(&self) -> bool {
        self.0.lock().last_error.is_some()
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
        if problems.beat_error.take().is_some() {
            tracing::info!("the bucket answers again");
        }

        problems.refusal = error.map(MirrorError::to_string);
        problems.is_awaiting_cluster = matches!(error, Some(MirrorError::AwaitingCluster { .. }));
    }

    pub(super) fn record_failed_beat(&self, error: &MirrorError) {
        // In these cases the bucket has answered.
        if error.is_refusal() || matches!(error, MirrorError::ListingOutdated { .. }) {
            return;
        }

        let previous = self.0.lock().beat_error.replace(error.to_string());
        if previous.is_none() {
            tracing::warn!(%error, "cannot use the bucket; the node keeps trying");
        }
    }

    pub(super) fn set_saved_files_warning(&self, warning: Option<String>) {
        let mut problems = self.0.lock();
        if let Some(new) = &warning
            && warning != problems.saved_files_warning
        {
            tracing::warn!("{new}");
        }
        problems.saved_files_warning = warning;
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
