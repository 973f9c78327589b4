//! Lets a `SELECT … INTO` that copies all times wait for the writes that other members have acknowledged.
//!
//! The original is often dropped next, and that drop also removes the points that had not reached this node. The wait
//! takes seconds even in a healthy cluster, so statements with a time condition, which scripts send in loops, skip it.
//! Consecutive copies in a request share one wait. Any other statement may take long, or tell the client of later
//! writes, so the copy after it waits again.
//!
//! The statement copies whatever the outcome. It fails if this node knows that it is stale. A member that is merely silent
//! causes a warning, so that scripts which only copy keep working during an outage. Either way, the rest of the request
//! removes no points.

use std::time::Duration;

use influxql::ast::{Expr, MeasurementChange, SelectStatement, Source, Statement};
use query::context::QueryContext;
use query::error::QueryError;
use replication::{Cluster, Duty, check_duty};
use storage::Engine;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::admission::QueryPermit;
use super::stack::wait_until_cancelled;

/// The most statements that wait without their slot. Each occupies a thread of the blocking pool, which writes and
/// replication need too.
const MAX_PAUSED_STATEMENTS: usize = 64;
static PAUSED_STATEMENTS: Semaphore = Semaphore::const_new(MAX_PAUSED_STATEMENTS);

const ADVICE: &str = "keep the original, and repeat the statement when `hyperbytedb cluster status --wait-equal 60` succeeds";

/// What a node knows about the writes that were acknowledged before a statement.
#[derive(Clone, Default)]
pub enum EarlierWrites {
    /// The statement does not wait for them.
    #[default]
    NotAwaited,
    NoneMissing,
    Unconfirmed {
        nodes: String,
    },
    Missing {
        reason: String,
    },
}

impl EarlierWrites {
    /// Blocks if the statement needs them and the `previous` one has not waited, and releases `permit` meanwhile.
    ///
    /// # Errors
    /// When the statement is killed or times out. The request may then be left without its slot.
    pub fn wait(
        statement: &Statement,
        previous: &Self,
        cluster: Option<&Cluster>,
        permit: Option<&mut QueryPermit>,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let Some(cluster) = cluster.filter(|_| copies_all_times(statement)) else {
            return Ok(Self::NotAwaited);
        };
        if !matches!(previous, Self::NotAwaited) {
            return Ok(previous.clone());
        }

        Handle::current().block_on(async {
            tokio::select! {
                outcome = without_slot(permit, Self::wait_for_delivery(cluster)) => Ok(outcome),
                result = wait_until_cancelled(&context.cancelled, context.deadline) => {
                    result?;
                    Err(QueryError::Killed)
                }
            }
        })
    }

    async fn wait_for_delivery(cluster: &Cluster) -> Self {
        // The replicator forgets the backlog of a peer that falls silent during the wait.
        let had_backlog = !cluster.progress.borrow().backlog.is_zero();
        let Some(nodes) = cluster.wait_for_writes_of_live_members().await else {
            return Self::NoneMissing;
        };

        match stale_reason(cluster).await {
            Some(reason) => Self::Missing { reason },
            None if had_backlog => Self::Missing {
                reason: format!("this node was behind, and has no confirmation from {nodes}"),
            },
            None => Self::Unconfirmed { nodes },
        }
    }

    pub fn warning(&self) -> Option<String> {
        match self {
            Self::Unconfirmed { nodes } => Some(format!(
                "the copy may lack points that were written to {nodes}: {ADVICE}"
            )),
            Self::NotAwaited | Self::NoneMissing | Self::Missing { .. } => None,
        }
    }

    /// Call it after the copy, with the number of its points.
    ///
    /// # Errors
    /// When the node was stale. As for rejected points, this is an error of the statement, which no proxy retries.
    pub fn check_copy(&self, written: usize) -> Result<(), QueryError> {
        match self {
            Self::Missing { reason } => Err(QueryError::WriteRejected(format!(
                "the copy may be incomplete (written={written}): {reason}; {ADVICE}"
            ))),
            Self::NotAwaited | Self::NoneMissing | Self::Unconfirmed { .. } => Ok(()),
        }
    }

    /// Call it before a later statement of the copy's request.
    ///
    /// # Errors
    /// When the copy may lack points, and the statement could remove their original.
    pub fn check_removal(&self, statement: &Statement, engine: &Engine) -> Result<(), QueryError> {
        match self {
            Self::Unconfirmed { nodes } if removes_points(statement, engine) => {
                Err(QueryError::Invalid(format!(
                    "nothing was removed, because the copy before this statement may lack points that were written to \
                     {nodes}: repeat both when `hyperbytedb cluster status --wait-equal 60` succeeds"
                )))
            }
            _ => Ok(()),
        }
    }
}

fn removes_points(statement: &Statement, engine: &Engine) -> bool {
    match statement {
        Statement::Delete(_)
        | Statement::DropDatabase { .. }
        | Statement::DropMeasurement { .. }
        | Statement::DropRetentionPolicy { .. }
        | Statement::DropSeries(_)
        | Statement::DropShard { .. } => true,
        Statement::AlterMeasurement(alter) => {
            matches!(alter.change, MeasurementChange::DropFields(_))
        }
        Statement::AlterRetentionPolicy(alter) => engine.with_schema(|schema| {
            let database = schema.databases.get(&alter.database);
            let bucket = database.and_then(|database| database.bucket(Some(&alter.name)));
            bucket.is_some_and(|bucket| bucket.policy.is_shortened_by(alter.options.duration))
        }),
        _ => false,
    }
}

async fn without_slot<T>(permit: Option<&mut QueryPermit>, wait: impl Future<Output = T>) -> T {
    let (Some(permit), Ok(_paused)) = (permit, PAUSED_STATEMENTS.try_acquire()) else {
        return wait.await;
    };

    permit.pause();
    let outcome = wait.await;
    permit.resume().await;
    outcome
}

async fn stale_reason(cluster: &Cluster) -> Option<String> {
    // With `cluster.read_while_syncing`, a node executes statements during its initial sync.
    if let Err(error) = check_duty(&cluster.engine, Duty::ReadPoints) {
        return Some(error.to_string());
    }
    if let Err(error) = cluster.engine.check_no_gap() {
        return Some(error.to_string());
    }

    cluster.staleness(Duration::ZERO).await
}

fn copies_all_times(statement: &Statement) -> bool {
    matches!(statement, Statement::Select(select) if select.target.is_some() && reads_all_times(select))
}

/// Returns true if no time condition applies to one of the measurements that are read.
fn reads_all_times(select: &SelectStatement) -> bool {
    let has_time_condition = select
        .condition
        .as_ref()
        .is_some_and(|condition| condition.any(Expr::is_time));

    !has_time_condition
        && select.sources.iter().any(|source| match source {
            Source::Measurement(_) => true,
            Source::Subquery(subquery) => reads_all_times(subquery),
        })
}
