//! Executes one run of a continuous query with the privileges of its owner.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use auth::{Authenticator, authorize};
use influxql::ast::{Query, SelectStatement, Statement};
use query::error::QueryError;
use services::statements::{QueryService, spawn_query};

use super::queries::{ContinuousQueryId, FailureCause, RunFailure};

/// Executes continuous queries, both for scheduled runs and for backfills.
#[derive(Clone)]
pub struct QueryRunner {
    pub service: QueryService,
    /// Needed to run each query with the privileges of its owner.
    pub authenticator: Arc<Authenticator>,
    pub timeout: Option<Duration>,
}

/// The result of a run that needs no retry.
#[derive(Debug, Default)]
pub struct RunOutput {
    pub points: usize,
    /// Why some points are missing. An invalid statement takes precedence over rejected points.
    pub failure: Option<RunFailure>,
}

/// Cancels a blocking run when its future is dropped.
pub struct CancelOnDrop(pub Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl QueryRunner {
    /// Executes batches of statements in order and writes the points. A batch that can never succeed does not stop the
    /// others.
    ///
    /// # Errors
    /// When a batch fails and a retry may succeed.
    pub async fn run(
        &self,
        id: &ContinuousQueryId,
        batches: &[Vec<SelectStatement>],
    ) -> Result<RunOutput, RunFailure> {
        let mut output = RunOutput::default();
        for batch in batches {
            match self.run_batch(id, batch.clone()).await {
                Ok(points) => output.points += points,
                Err(failure) if !failure.is_permanent() => return Err(failure),
                Err(failure) if failure.cause == FailureCause::Invalid => {
                    output.failure = Some(failure);
                }
                Err(failure) => output.failure = output.failure.or(Some(failure)),
            }
        }
        Ok(output)
    }

    async fn run_batch(
        &self,
        id: &ContinuousQueryId,
        selects: Vec<SelectStatement>,
    ) -> Result<usize, RunFailure> {
        if let Some(select) = selects.first() {
            self.check_privileges(select, id)?;
        }
        let cancel_guard = CancelOnDrop(Arc::default());
        let (cancelled, service) = (cancel_guard.0.clone(), self.service.clone());
        let (database, timeout) = (id.database.clone(), self.timeout);
        let span = tracing::debug_span!("continuous_query", database, name = id.query.name);
        let run = move || {
            span.in_scope(|| service.run_continuous(&selects, &database, timeout, &cancelled))
        };
        let points = spawn_query(run).await;
        let points = points.unwrap_or(Err(QueryError::Killed));
        points.map_err(|error| classify_error(&error))
    }

    /// Checks that the owner still has the privileges for the query's sources and target.
    fn check_privileges(
        &self,
        select: &SelectStatement,
        id: &ContinuousQueryId,
    ) -> Result<(), RunFailure> {
        // A missing privilege only blocks the query, because it may be granted again.
        let blocked = |message| RunFailure {
            message,
            cause: FailureCause::Blocked,
        };
        let owner = id.query.owner.as_deref();
        let identity = self
            .authenticator
            .identity_by_name(owner)
            .map_err(|error| {
                let owner = owner.unwrap_or_default();
                blocked(format!("cannot run as its owner {owner:?}: {error}"))
            })?;
        let query = Query {
            statements: vec![Statement::Select(Box::new(select.clone()))],
        };
        authorize(&identity, &query, &id.database).map_err(|error| blocked(error.to_string()))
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
            QueryError::Invalid(_) => FailureCause::Invalid,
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
