//! Executes one run of a continuous query with the privileges of its owner.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use auth::{Users, authorize};
use influxql::ast::{Query, SelectStatement, Statement};
use query::error::QueryError;
use services::statements::{QueryService, spawn_query};

use super::queries::{Cause, Failure, Id};

/// Runs continuous queries, for their schedule and for backfills.
#[derive(Clone)]
pub struct Runner {
    pub service: QueryService,
    /// Needed to run each query with the privileges of its owner.
    pub users: Arc<Users>,
    pub timeout: Option<Duration>,
}

/// The result of a run that is not repeated.
#[derive(Debug, Default)]
pub struct Written {
    pub points: usize,
    /// Why some points are missing. An invalid statement takes precedence over rejected points.
    pub missing: Option<Failure>,
}

/// Cancels a blocking run when its future is dropped.
struct Cancel(Arc<AtomicBool>);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Runner {
    /// Executes batches of statements in order and writes the points. A batch that can never succeed does not stop the
    /// others.
    ///
    /// # Errors
    /// When a batch fails and a retry may succeed.
    pub async fn run(&self, id: &Id, batches: &[Vec<SelectStatement>]) -> Result<Written, Failure> {
        let mut written = Written::default();
        for batch in batches {
            match self.run_batch(id, batch.clone()).await {
                Ok(points) => written.points += points,
                Err(failure) if !failure.is_final() => return Err(failure),
                Err(failure) if failure.cause == Cause::Invalid => written.missing = Some(failure),
                Err(failure) => written.missing = written.missing.or(Some(failure)),
            }
        }
        Ok(written)
    }

    async fn run_batch(&self, id: &Id, selects: Vec<SelectStatement>) -> Result<usize, Failure> {
        if let Some(select) = selects.first() {
            self.check_rights(select, id)?;
        }
        let cancel = Cancel(Arc::default());
        let (cancelled, service) = (cancel.0.clone(), self.service.clone());
        let (database, timeout) = (id.database.clone(), self.timeout);
        let span = tracing::debug_span!("continuous_query", database, name = id.query.name);
        let run = move || {
            span.in_scope(|| service.run_continuous(&selects, &database, timeout, &cancelled))
        };
        let points = spawn_query(run).await;
        let points = points.unwrap_or(Err(QueryError::Killed));
        points.map_err(|error| failure(&error))
    }

    /// Checks that the owner still has the privileges for the query's sources and target.
    fn check_rights(&self, select: &SelectStatement, id: &Id) -> Result<(), Failure> {
        // The privileges may be granted again.
        let again = |message| Failure {
            message,
            cause: Cause::Blocked,
        };
        let owner = id.query.owner.as_deref();
        let identity = self.users.named(owner).map_err(|error| {
            let owner = owner.unwrap_or_default();
            again(format!("cannot run as its owner {owner:?}: {error}"))
        })?;
        let query = Query {
            statements: vec![Statement::Select(Box::new(select.clone()))],
        };
        authorize(&identity, &query, &id.database).map_err(|error| again(error.to_string()))
    }
}

/// Converts the error of a statement.
pub fn failure(error: &QueryError) -> Failure {
    Failure {
        message: match error {
            QueryError::Timeout => {
                "the query ran longer than the limit (continuous_queries.timeout)".to_string()
            }
            other => other.to_string(),
        },
        cause: match error {
            QueryError::Refused(_) => Cause::Refused,
            QueryError::Invalid(_) => Cause::Invalid,
            QueryError::DatabaseNotFound(_) | QueryError::PolicyNotFound(_) => Cause::Blocked,
            _ => Cause::Passing,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_another_try_cannot_change_is_final() {
        assert!(failure(&QueryError::Refused("field type conflict".into())).is_final());
        for error in [
            QueryError::Timeout,
            QueryError::Killed,
            QueryError::PolicyNotFound("p".into()),
            QueryError::DatabaseNotFound("db".into()),
            QueryError::Unavailable("full".into()),
        ] {
            assert!(!failure(&error).is_final(), "{error}");
        }
    }
}
