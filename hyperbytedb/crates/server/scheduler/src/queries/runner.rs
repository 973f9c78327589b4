//! Executes one run of a continuous query with the privileges of its owner.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use influxql::ast::SelectStatement;
use query::error::QueryError;
use query::scan_budget::RepeatedTimes;
use services::statements::{ContinuousRun, DeleteWatch, SelectionOrigin, StatementError};
use tracing::Instrument;

use super::ContinuousQueryId;
use crate::job::JobContext;

/// How a run treats the results that its intervals have already.
pub struct EarlierResults {
    /// The intervals in which a total is kept if it may depend on an expired reading.
    pub repeated_times: RepeatedTimes,
    /// If set, the points that the query no longer selects are removed.
    pub replaced_selection: Option<SelectionOrigin>,
    pub delete_watch: Option<Arc<DeleteWatch>>,
}

impl From<RepeatedTimes> for EarlierResults {
    fn from(repeated_times: RepeatedTimes) -> Self {
        Self {
            repeated_times,
            replaced_selection: None,
            delete_watch: None,
        }
    }
}

/// The result of a run that needs no retry.
#[derive(Debug, Default)]
pub struct RunOutput {
    pub points: usize,
    /// Why some points are missing. An invalid statement takes precedence over rejected points.
    pub failure: Option<RunFailure>,
}

/// A failed run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunFailure {
    pub message: String,
    pub cause: FailureCause,
}

/// Why a run failed, which decides whether it is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// Some points were rejected, and all others were written.
    PartialWrite,
    /// The statement cannot be executed as it is.
    Invalid,
    /// A privilege, a database or a retention policy is missing. Retries fail until it is granted or created.
    Blocked,
    /// A retry may succeed.
    Transient,
}

impl RunFailure {
    /// Returns true if a retry would fail in the same way.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        matches!(
            self.cause,
            FailureCause::PartialWrite | FailureCause::Invalid
        )
    }
}

/// Executes batches of statements in order and writes the points. A batch that can never succeed does not stop the
/// others.
///
/// # Errors
/// When a batch fails and a retry may succeed.
pub async fn run(
    id: &ContinuousQueryId,
    batches: Vec<Vec<SelectStatement>>,
    earlier: &EarlierResults,
    context: &JobContext,
) -> Result<RunOutput, RunFailure> {
    let mut output = RunOutput::default();
    let span = tracing::debug_span!(
        "continuous_query",
        database = id.database,
        name = id.query.name
    );
    for batch in batches {
        match run_batch(id, batch, earlier, context)
            .instrument(span.clone())
            .await
        {
            Ok(points) => output.points += points,
            Err(failure) if !failure.is_permanent() => return Err(failure),
            Err(failure) if failure.cause == FailureCause::Invalid => {
                output.failure = Some(failure)
            }
            Err(failure) => output.failure = output.failure.or(Some(failure)),
        }
    }
    Ok(output)
}

/// Returns the number of points written. The owner's privileges are looked up for each batch.
async fn run_batch(
    id: &ContinuousQueryId,
    selects: Vec<SelectStatement>,
    earlier: &EarlierResults,
    context: &JobContext,
) -> Result<usize, RunFailure> {
    // A missing privilege only blocks the query, because it may be granted again.
    let blocked = |message| RunFailure {
        message,
        cause: FailureCause::Blocked,
    };
    let name = id.query.owner.as_deref();
    let owner = context
        .authenticator
        .identity_by_name(name)
        .map_err(|error| {
            blocked(format!(
                "cannot run as its owner {:?}: {error}",
                name.unwrap_or_default()
            ))
        })?;
    let written = Arc::<AtomicUsize>::default();
    let run = ContinuousRun {
        owner,
        database: id.database.clone(),
        selects,
        repeated_times: earlier.repeated_times.clone(),
        replaced_selection: earlier.replaced_selection.clone(),
        delete_watch: earlier.delete_watch.clone(),
        timeout: context.settings.timeout,
        written: written.clone(),
    };
    match context.reads.read(run).await {
        Ok(_) => Ok(written.load(Ordering::Relaxed)),
        Err(StatementError::Forbidden(error)) => Err(blocked(error.to_string())),
        Err(StatementError::Query(error)) => Err(classify_error(&error)),
        Err(other) => Err(classify_error(&QueryError::Internal(other.to_string()))),
    }
}

/// Converts a statement's error to a run failure with its cause.
pub fn classify_error(error: &QueryError) -> RunFailure {
    RunFailure {
        message: match error {
            QueryError::Timeout => {
                "the query exceeded its timeout (continuous_queries.timeout)".to_string()
            }
            other => other.to_string(),
        },
        cause: match error {
            QueryError::WriteRejected(_) => FailureCause::PartialWrite,
            QueryError::Invalid(_) | QueryError::SumOverflow { .. } => FailureCause::Invalid,
            QueryError::DatabaseNotFound(_) | QueryError::PolicyNotFound(_) => {
                FailureCause::Blocked
            }
            _ => FailureCause::Transient,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retryable_errors_are_not_permanent() {
        assert!(
            classify_error(&QueryError::WriteRejected("field type conflict".into())).is_permanent()
        );
        for error in [
            QueryError::Timeout,
            QueryError::Killed,
            QueryError::PolicyNotFound("p".into()),
            QueryError::DatabaseNotFound("db".into()),
            QueryError::Unavailable("full".into()),
        ] {
            assert!(!classify_error(&error).is_permanent(), "{error}");
        }
    }
}
