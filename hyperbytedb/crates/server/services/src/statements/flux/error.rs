//! Why a script failed.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use auth::Forbidden;
use query::error::QueryError;

use super::post::PostError;
use crate::statements::running::RunningQueries;
use crate::write::WriteError;

/// The error of a Flux script.
#[derive(Debug, thiserror::Error)]
pub enum FluxError {
    /// The script is wrong, does not fit the data, or exceeds a limit of the interpreter.
    #[error("{0}")]
    Script(String),
    /// The bucket is missing or may not be read. The client must not learn which.
    #[error("could not find bucket {0:?}; check its name, and that you may read it")]
    BucketNotFound(String),
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    #[error("to: {0}")]
    Write(#[from] WriteError),
    #[error("{0}")]
    Query(#[from] QueryError),
    #[error(
        "only the run of a task may send requests, read secrets or evaluate an alert; see docs/reference/alerts.md"
    )]
    OnlyInTasks,
    #[error("http.post: {0}")]
    Post(#[from] PostError),
    #[error(
        "secrets.get: there is no secret {0:?}; store it with `hyperbytedb influx secret update`"
    )]
    SecretNotFound(String),
    #[error("secrets.get: {0} lacks the right read:secrets")]
    SecretsForbidden(String),
    /// Stands for an error whose text contained a secret.
    #[error("{message}")]
    Masked {
        message: String,
        may_succeed_later: bool,
    },
}

impl FluxError {
    /// Returns true if the same script may succeed on the same points, once the node or the rights have changed.
    #[must_use]
    pub fn may_succeed_later(&self) -> bool {
        match self {
            Self::Script(_)
            | Self::OnlyInTasks
            | Self::Write(WriteError::Partial { .. })
            | Self::Query(QueryError::Invalid(_) | QueryError::MemoryLimit { .. }) => false,
            Self::Post(error) => error.may_succeed_later(),
            Self::Masked {
                may_succeed_later, ..
            } => *may_succeed_later,
            _ => true,
        }
    }

    /// Says so if the script was stopped because the node is low on memory.
    pub(super) fn with_reason_of_kill(
        self,
        running: &RunningQueries,
        cancelled: &Arc<AtomicBool>,
    ) -> Self {
        match self {
            Self::Query(error @ QueryError::Killed) => {
                QueryError::Unavailable(running.error_message(&error, cancelled)).into()
            }
            other => other,
        }
    }
}

impl From<flux::Error> for FluxError {
    fn from(error: flux::Error) -> Self {
        error
            .into_cause()
            .unwrap_or_else(|error| Self::Script(error.to_string()))
    }
}

/// Wraps an error of the node, so that it passes through the interpreter.
pub fn to_flux(error: impl Into<FluxError>) -> flux::Error {
    match error.into() {
        // The reader's advice is for InfluxQL.
        FluxError::Query(QueryError::SumOverflow { .. }) => flux::Error::sum_overflow(),
        error => flux::Error::node(error),
    }
}
