//! Executes one run of a task with the rights of its owner.
//!
//! A script can do anything with its results, so a run is not repeated blindly for late points. A *trial* first
//! executes it without storing points, to find its *footprint*: the tables and time ranges that it reads and writes.
//!
//! A request cannot be taken back, so a run that has sent one is not retried. Nor is the run of an alert whose request
//! has failed: its next run sends the message, and a retry would hold that up.

use std::sync::Arc;

use auth::Identity;
use flux::RunningTask;
use parking_lot::Mutex;
use query::error::QueryError;
use services::statements::{
    Deliveries, FluxError, FluxScript, Footprint, Notifier, PostError, RunKind, TaskRun,
};
use storage::{RequestedRun, ResourceId, TaskDefinition, TaskOwner};

use super::waits::Lateness;
use crate::job::JobContext;
use crate::late_points::Arrivals;

/// The task that a run belongs to.
pub struct TaskToRun {
    pub id: ResourceId,
    pub definition: Arc<TaskDefinition>,
    pub is_alert: bool,
}

/// Why a run is made.
pub enum RunCause {
    /// The run is due. `skipped` earlier runs were too old to catch up on.
    Schedule { skipped: u64 },
    /// A client has asked for the run.
    Request(RequestedRun),
    /// The run has been made before, and may have missed these points; any points for `None`.
    LatePoints(Option<Arrivals>),
}

/// A run that may start.
pub struct PlannedRun {
    /// The value of `now()`.
    pub scheduled_for_ns: i64,
    pub cause: RunCause,
}

impl PlannedRun {
    /// Returns true if both are attempts at the same run.
    pub fn is_same(&self, other: &Self) -> bool {
        match (&self.cause, &other.cause) {
            (RunCause::Request(own), RunCause::Request(other)) => own.id == other.id,
            (RunCause::Schedule { .. }, RunCause::Schedule { .. }) => {
                self.scheduled_for_ns == other.scheduled_for_ns
            }
            _ => false,
        }
    }
}

pub struct RunFailure {
    pub message: String,
    /// True if the cause may go away without a change to the script.
    pub may_succeed_later: bool,
}

/// One execution of a script.
pub struct Execution {
    /// What it read and wrote, up to its failure if it failed.
    pub footprint: Footprint,
    pub result: Result<(), RunFailure>,
    pub points_written: u64,
    pub deliveries: Deliveries,
}

impl Execution {
    pub fn may_succeed_later(&self) -> bool {
        matches!(&self.result, Err(failure) if failure.may_succeed_later)
    }
}

/// Executes a run. Returns `None` if it is a repeat for late points that its trial shows to be needless, harmful or
/// bound to fail.
pub async fn run(
    task: &TaskToRun,
    run: &PlannedRun,
    lateness: Lateness,
    context: &JobContext,
) -> Option<Execution> {
    if let RunCause::LatePoints(arrivals) = &run.cause {
        // The first run may have been made by another node, so a trial finds out what it read and wrote.
        let trial = execute(task, run, true, lateness, context).await;
        match trial.result {
            Ok(()) if is_worth_repeating(&trial.footprint, arrivals.as_ref(), context) => {}
            Err(failure) if failure.may_succeed_later => {
                return Some(Execution {
                    footprint: Footprint::default(),
                    result: Err(failure),
                    points_written: 0,
                    deliveries: Deliveries::default(),
                });
            }
            _ => return None,
        }
    }
    Some(execute(task, run, false, lateness, context).await)
}

/// Returns true if the run reads some of the late points, and can safely be repeated. A run that reads its own results
/// would apply itself twice, and one with expired sources would replace a complete result with a partial one.
fn is_worth_repeating(
    footprint: &Footprint,
    arrivals: Option<&Arrivals>,
    context: &JobContext,
) -> bool {
    let has_missed_points = arrivals.map_or(footprint.has_reads(), |arrivals| {
        let mut arrivals = arrivals.iter();
        arrivals.any(|(table, arrival)| {
            footprint
                .read_times(table)
                .any(|times| times.overlaps(arrival.times))
        })
    });
    let now_ns = context.engine.now_ns();
    has_missed_points
        && !footprint.reads_its_results()
        && !context
            .engine
            .with_schema(|schema| footprint.reads_expired_points(schema, now_ns))
}

async fn execute(
    task: &TaskToRun,
    run: &PlannedRun,
    is_trial: bool,
    lateness: Lateness,
    context: &JobContext,
) -> Execution {
    let footprint = Arc::<Mutex<Footprint>>::default();
    let (kind, requester) = match &run.cause {
        RunCause::Request(request) => (RunKind::Requested, request.requester.as_ref()),
        _ if lateness == Lateness::Stale => (RunKind::Stale, None),
        _ => (RunKind::Scheduled, None),
    };
    let notifier = Arc::new(Notifier::new(
        context.notifications.clone(),
        context.cluster.clone(),
        kind,
    ));

    let result = async {
        let advice = "its owner; take the task over with an empty PATCH";
        let request = TaskRun {
            task: RunningTask {
                id: task.id.to_string(),
                name: task.definition.name.clone(),
            },
            owner: find_identity(&task.definition.owner, advice, context)?,
            requester: requester
                .map(|requester| find_identity(requester, "its requester", context))
                .transpose()?,
            script: FluxScript::parse(&task.definition.flux, None)?,
            now_ns: run.scheduled_for_ns,
            timeout: context.settings.timeout,
            is_trial,
            footprint: footprint.clone(),
            notifier: notifier.clone(),
        };
        match context.reads.read(request).await {
            Ok(_) => Ok(()),
            Err(error) => Err(RunFailure::after_requests(
                error,
                &notifier.deliveries(),
                lateness,
                task.is_alert,
            )),
        }
    };
    let result = result.await;
    let footprint = std::mem::take(&mut *footprint.lock());
    Execution {
        points_written: footprint.points_written,
        footprint,
        result,
        deliveries: notifier.deliveries(),
    }
}

/// The current rights of a task's owner or a run's requester; `role` ends the error message. The failure is retried,
/// because a token may be activated again, or another owner may take the task over.
fn find_identity(
    owner: &TaskOwner,
    role: &str,
    context: &JobContext,
) -> Result<Identity, RunFailure> {
    let cause = match owner {
        TaskOwner::Token(_) => "the token was deleted or is inactive",
        _ => "the user no longer exists",
    };
    context
        .authenticator
        .task_owner_identity(owner)
        .map_err(|_| RunFailure {
            message: format!("{cause}, so the run lacks the rights of {role}"),
            may_succeed_later: true,
        })
}

impl RunFailure {
    /// A retry would send the same requests again. Only a loss of leadership is worth that, as a crash is.
    fn after_requests(
        error: FluxError,
        deliveries: &Deliveries,
        lateness: Lateness,
        is_alert: bool,
    ) -> Self {
        let is_left_to_next_run = is_alert && deliveries.failed > 0;
        let is_final = (deliveries.counts.sent() > 0 || is_left_to_next_run)
            && !matches!(error, FluxError::Post(PostError::NotLeader));
        // An origin stays forbidden until somebody acts, so it holds up the later runs only while its alert is of use.
        let awaits_origin = deliveries.has_forbidden_origin && lateness == Lateness::InTime;

        let mut failure = Self::from(error);
        failure.may_succeed_later |= deliveries.has_passing_failure || awaits_origin;
        failure.may_succeed_later &= !is_final;
        if deliveries.failed > 0 {
            let total = deliveries.counts.total();
            failure.message += &format!("; {} of {total} requests failed", deliveries.failed);
        }
        failure
    }
}

impl From<FluxError> for RunFailure {
    fn from(error: FluxError) -> Self {
        Self {
            may_succeed_later: error.may_succeed_later(),
            message: match error {
                // The text of this error names the timeout for clients' queries, which does not apply to tasks.
                FluxError::Query(QueryError::Timeout) => {
                    "the run exceeded its timeout (continuous_queries.timeout)".to_string()
                }
                other => other.to_string(),
            },
        }
    }
}
