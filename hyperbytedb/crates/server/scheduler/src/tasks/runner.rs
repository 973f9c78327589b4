//! Executes one run of a task with the rights of its owner.
//!
//! A script can do anything with its results, so a run is not repeated blindly for late points. A *trial* first
//! executes it without storing points, to find its *footprint*: the tables and time ranges that it reads and writes.
//!
//! A request cannot be taken back, so a run that has sent one is not retried. Nor is the run of an alert whose request
//! has failed: its next run sends the message, and a retry would hold that up. The same goes for an alert that only
//! fails to store its state.
//!
//! For a *notice* about an alert's trouble, the script is executed once more, so that it has the owner's current rights.

use std::sync::Arc;

use auth::Identity;
use flux::{AlertOutcome, RunningTask};
use parking_lot::Mutex;
use query::error::QueryError;
use services::statements::{
    DeleteWatch, Deliveries, FluxError, FluxScript, Footprint, Notifier, PointKeys, PostError,
    RunKind, TaskRun,
};
use storage::{RequestedRun, ResourceId, TaskDefinition, TaskOwner};

use super::alert::AlertMemory;
use super::notices::{Applicant, Health};
use super::repeats::{StepVerdict, TaskStep};
use super::waits::Lateness;
use crate::job::JobContext;

const NO_SERIES: &str = "no series matches with a recent point; check the alert's measurement, its field and its \
    conditions on tags. If the sensor writes only when its value changes, give the alert a longer forget (\"Forget after\" \
    in the console), such as 365d";

/// The task that a run belongs to.
pub struct TaskToRun {
    pub id: ResourceId,
    pub definition: Arc<TaskDefinition>,
    pub is_sender: bool,
    /// `None` unless the task is an alert. The run brings it up to date.
    pub alert: Option<AlertMemory>,
    /// For an alert, the `now()` of the first run that may have lacked points which have arrived since.
    pub look_back_from_ns: Option<i64>,
    /// When the schedule's run after this one is due.
    pub next_due_ns: Option<i64>,
    /// True if the run also reads the expired points that were kept for it.
    pub reads_expired: bool,
}

/// What a script is executed for.
enum Purpose {
    Run,
    /// The run stores all but these points.
    Repeat(PointKeys, DeleteWatch),
    /// With this `now()`.
    Trial(i64),
    Notice(String),
}

/// Why a run is made.
pub enum RunCause {
    /// The run is due. `skipped` earlier runs were too old to catch up on.
    Schedule { skipped: u64 },
    /// A client has asked for the run.
    Request(RequestedRun),
    /// The run is stale: it was left out, or may have missed points.
    Repeat(Box<TaskStep>),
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
    /// `None` unless an alert has come to a new state.
    alert: Option<AlertOutcome>,
}

impl Execution {
    pub fn may_succeed_later(&self) -> bool {
        matches!(&self.result, Err(failure) if failure.may_succeed_later)
    }

    /// Returns `None` if the run has shown nothing, because it was older than the alert's state.
    fn alert_health(&self) -> Option<Health> {
        // A failed request is no trouble, because the notice would go to the same receiver.
        let is_stored = self.alert.as_ref().is_some_and(|alert| alert.is_stored);
        if let Err(failure) = &self.result
            && !(is_stored && self.deliveries.failed > 0)
        {
            return Some(Health::Trouble(failure.message.clone()));
        }

        let alert = self.alert.as_ref()?;
        Some(match &alert.warning {
            Some(warning) => Health::Trouble(warning.clone()),
            None if alert.lacks_series => Health::Trouble(NO_SERIES.to_string()),
            None => Health::Working,
        })
    }

    /// Why the task's alert can never fire, why an endpoint cannot send, and which rows overwrite each other.
    pub fn warnings(&self) -> impl Iterator<Item = &str> {
        let of_alert = self.alert.iter().flat_map(|alert| &alert.warning);
        of_alert.chain(&self.deliveries.warning).map(String::as_str)
    }
}

pub enum RunEnd {
    Executed(Box<Execution>),
    /// A step of a pass that stores nothing, with the footprint of its trial.
    Tried(StepVerdict, Box<Footprint>),
}

/// Makes a stale run, unless its trial shows that to be needless or harmful.
async fn repeat(
    task: &TaskToRun,
    run: &PlannedRun,
    step: &TaskStep,
    context: &JobContext,
) -> RunEnd {
    let execute = |purpose| execute(task, run, purpose, Lateness::InTime, context);
    // The first run may have been made by another node, so a trial finds out what it read and wrote.
    let mut trial = execute(Purpose::Trial(step.run_ns)).await;
    let points = std::mem::take(&mut trial.footprint.points);
    let has_read = trial.result.is_ok() || trial.footprint.read_from_ns().is_some();
    let deletes = context.engine.past_deletes();
    let verdict = step.judge(
        &trial.footprint,
        &deletes,
        task.reads_expired,
        &context.engine,
    );
    let is_decided = match verdict {
        StepVerdict::Needless(_) => true,
        StepVerdict::Refused(..) => trial.result.is_err() || points.is_empty(),
        StepVerdict::Repeat => false,
    };
    if has_read && is_decided {
        return RunEnd::Tried(verdict, Box::new(trial.footprint));
    }
    if trial.result.is_err() {
        trial.footprint.writes.clear();
        return RunEnd::Executed(Box::new(trial));
    }

    // A run that is still to come may spare a refusal its report, but must not delay a repeat.
    let is_refused = matches!(verdict, StepVerdict::Refused(..));
    let next_ns = step
        .next_ns
        .filter(|ns| !points.is_empty() && (is_refused || *ns <= step.newest_ns));
    let later_points = match next_ns {
        Some(next_ns) => execute(Purpose::Trial(next_ns)).await.footprint.points,
        None => PointKeys::default(),
    };
    if points.is_subset(&later_points) {
        return RunEnd::Tried(StepVerdict::Repeat, Box::new(trial.footprint));
    }
    if is_refused {
        return RunEnd::Tried(verdict, Box::new(trial.footprint));
    }

    let watch = DeleteWatch::new(deletes, move |delete| {
        trial.footprint.is_at_or_before(delete)
    });
    RunEnd::Executed(Box::new(
        execute(Purpose::Repeat(later_points, watch)).await,
    ))
}

pub async fn run(
    task: &mut TaskToRun,
    run: &PlannedRun,
    lateness: Lateness,
    context: &JobContext,
) -> RunEnd {
    if let RunCause::Repeat(step) = &run.cause {
        return repeat(task, run, step, context).await;
    }

    let execution = execute(task, run, Purpose::Run, lateness, context).await;
    if let Some(memory) = &mut task.alert
        && let Some(outcome) = &execution.alert
    {
        memory.keep(outcome.state.clone());
    }
    if task.is_sender && matches!(run.cause, RunCause::Schedule { .. }) {
        send_due_notice(task, run, &execution, context).await;
    }
    RunEnd::Executed(Box::new(execution))
}

/// Tells an alert's receiver if the alert is in trouble or works again, once that is due.
async fn send_due_notice(
    task: &mut TaskToRun,
    run: &PlannedRun,
    execution: &Execution,
    context: &JobContext,
) {
    let (Some(memory), Some(health)) = (&mut task.alert, execution.alert_health()) else {
        return;
    };

    let now_ns = context.engine.now_ns();
    // The first retries follow within seconds.
    let next_attempt_ns = if execution.may_succeed_later() {
        now_ns
    } else {
        task.next_due_ns.unwrap_or(i64::MAX)
    };
    let applicant = Applicant {
        task: task.id.0,
        owner: task.definition.owner.clone(),
        is_trouble: health.is_trouble(),
        is_retry: memory.trouble.has_undelivered(),
    };
    let is_due = memory
        .trouble
        .observe(health.is_trouble(), now_ns, next_attempt_ns);
    if !is_due || !context.notices.admit(applicant, now_ns) {
        return;
    }

    let purpose = Purpose::Notice(health.notice());
    let notice = execute(task, run, purpose, Lateness::InTime, context).await;
    let requests = notice.deliveries.counts;
    let is_delivered =
        notice.result.is_ok() && requests.undelivered() == notice.deliveries.redirected;
    if !is_delivered {
        let error = notice.result.err().map(|failure| failure.message);
        tracing::warn!(task = %task.id, %requests, error, "alert cannot tell its receiver whether it works");
    }
    if let Some(memory) = &mut task.alert {
        memory.trouble.settle(is_delivered, now_ns);
    }
}

async fn execute(
    task: &TaskToRun,
    run: &PlannedRun,
    purpose: Purpose,
    lateness: Lateness,
    context: &JobContext,
) -> Execution {
    let footprint = Arc::<Mutex<Footprint>>::default();
    let alert = Arc::<Mutex<Option<AlertOutcome>>>::default();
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

    let (now_ns, is_trial) = match purpose {
        Purpose::Trial(now_ns) => (now_ns, true),
        Purpose::Run | Purpose::Repeat(..) | Purpose::Notice(_) => (run.scheduled_for_ns, false),
    };
    let (left_out, delete_watch, notice) = match purpose {
        Purpose::Repeat(left_out, watch) => (left_out, Some(watch), None),
        Purpose::Run | Purpose::Trial(_) => (PointKeys::default(), None, None),
        Purpose::Notice(text) => (PointKeys::default(), None, Some(text)),
    };

    let result = async {
        // The console replaces the words after the semicolon with advice of its own.
        let advice = "its owner; to run the task with your rights, send PATCH /api/v2/tasks/ID with the body {}";
        let request = TaskRun {
            is_trial,
            left_out,
            delete_watch,
            reads_expired: task.reads_expired,
            omits_expired: task.reads_expired || matches!(run.cause, RunCause::Repeat(_)),
            task: running_task(task, notice),
            owner: find_identity(&task.definition.owner, advice, context)?,
            requester: requester
                .map(|requester| find_identity(requester, "its requester", context))
                .transpose()?,
            script: FluxScript::parse(&task.definition.flux, None)?,
            now_ns,
            timeout: context.settings.timeout,
            footprint: footprint.clone(),
            notifier: notifier.clone(),
            alert: alert.clone(),
        };
        match context.reads.read(request).await {
            Ok(_) => Ok(()),
            Err(error) => Err(RunFailure::after_requests(
                error,
                &notifier.deliveries(),
                lateness,
                task.alert.is_some(),
            )),
        }
    };
    let mut result = result.await;

    let alert = alert.lock().take();
    if alert.as_ref().is_some_and(|alert| !alert.is_stored) {
        result = result.map_err(RunFailure::of_storing_state);
    }
    let footprint = std::mem::take(&mut *footprint.lock());
    Execution {
        points_written: footprint.points_written,
        footprint,
        result,
        deliveries: notifier.deliveries(),
        alert,
    }
}

fn running_task(task: &TaskToRun, notice: Option<String>) -> RunningTask {
    let memory = task.alert.as_ref();
    RunningTask {
        id: task.id.to_string(),
        name: task.definition.name.clone(),
        alert_state: memory.and_then(|memory| memory.state.clone()),
        alert_sequence: memory.map_or(0, |memory| memory.sequence),
        is_rewound: memory.is_some_and(|memory| memory.is_rewound),
        look_back_from_ns: task.look_back_from_ns,
        notice,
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
    /// The job has the state in memory, and a retry would only hold up the later runs.
    fn of_storing_state(self) -> Self {
        let cause = self.message.trim_start_matches("to: ");
        Self {
            message: format!("cannot store the state of the alert: {cause}"),
            may_succeed_later: false,
        }
    }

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
