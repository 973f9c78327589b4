//! Executes the runs of tasks, and stores how they ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use daemon::worker::Worker;
use query::error::QueryError;
use replication::Cluster;
use services::monitor::Statistics;
use services::statements::{FluxError, FluxRun, spawn_query};
use storage::{FinishedRun, ResourceId, Task, TaskChange, TaskOwner};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep};

use super::plan::{PlannedRun, TaskState, plan};
use super::service::TaskService;
use crate::queries::backoff;
use crate::runner::CancelOnDrop;
use crate::worker::ContinuousQuerySettings;

/// Tasks can be due every second, and clients wait for the runs that they request.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a run waits for the points that other nodes had acknowledged when it became due.
const REPLICATION_WAIT_NS: i64 = 5_000_000_000;
const MAX_ERROR_BYTES: usize = 1024;

/// The worker that runs tasks when they are due.
pub struct TaskWorker {
    service: TaskService,
    /// In a cluster, only the node that runs continuous queries runs tasks.
    cluster: Option<Arc<Cluster>>,
    settings: ContinuousQuerySettings,
    statistics: Arc<Statistics>,
    tasks: BTreeMap<u64, TrackedTask>,
    running: JoinSet<EndedRun>,
    ended: Vec<EndedRun>,
}

/// A task on the node that runs it. Dropping it cancels its run.
#[derive(Default)]
struct TrackedTask {
    /// `None` until the task has been read.
    revision: Option<u64>,
    state: TaskState,
    /// The number of consecutive runs that must be repeated.
    failures: u32,
    retry_at: Option<Instant>,
    /// The id of the run in progress.
    run: Option<(u64, CancelOnDrop)>,
}

struct EndedRun {
    task_id: u64,
    record: FinishedRun,
    /// True if the same run may succeed later.
    may_succeed_later: bool,
}

impl TaskWorker {
    #[must_use]
    pub fn new(
        service: TaskService,
        cluster: Option<Arc<Cluster>>,
        statistics: Arc<Statistics>,
        settings: ContinuousQuerySettings,
    ) -> Self {
        Self {
            service,
            cluster,
            settings,
            statistics,
            tasks: BTreeMap::new(),
            running: JoinSet::new(),
            ended: Vec::new(),
        }
    }

    /// Stores the runs that have ended, and starts those that are due.
    fn poll(&mut self) {
        let cluster = self.cluster.as_ref();
        if !cluster.is_none_or(|cluster| cluster.is_leader()) {
            // The next leader repeats the runs in progress.
            self.tasks.clear();
            self.ended.clear();
            self.statistics.tasks.lag_ns.set(0);
            self.statistics.tasks.failing.set(0);
            return;
        }
        for ended in std::mem::take(&mut self.ended) {
            self.finish_run(ended);
        }
        let now_ns = self.service.engine.now_ns();
        self.read_tasks(now_ns);
        let states: Vec<&TaskState> = self.tasks.values().map(|task| &task.state).collect();
        let first_due_ns = states.iter().filter_map(|state| state.due_ns()).min();
        let lag_ns = now_ns.saturating_sub(first_due_ns.unwrap_or(now_ns));
        self.statistics
            .tasks
            .lag_ns
            .set(u64::try_from(lag_ns).unwrap_or(0));
        let catch_up_ns = i64::try_from(self.settings.catch_up_max.as_nanos()).unwrap_or(i64::MAX);
        let slots = self
            .settings
            .max_concurrent
            .saturating_sub(self.running.len());
        let runs = plan(&states, self.ready_ns(now_ns), catch_up_ns, slots);
        let ids: Vec<u64> = self.tasks.keys().copied().collect();
        for (index, run) in runs {
            self.start_run(ids[index], run, now_ns);
        }
    }

    /// The time up to which due runs may start. A silent node delays them, but cannot stop them.
    fn ready_ns(&self, now_ns: i64) -> i64 {
        let Some(cluster) = &self.cluster else {
            return now_ns;
        };
        let replicated_ns = cluster.replicated_until_ns().unwrap_or(i64::MIN);
        replicated_ns.clamp(now_ns.saturating_sub(REPLICATION_WAIT_NS), now_ns)
    }

    /// Follows the stored tasks. The schema is only locked to copy what has changed.
    fn read_tasks(&mut self, now_ns: i64) {
        let (mut changed, mut progress) = (Vec::new(), Vec::new());
        self.service.engine.with_schema(|schema| {
            let stored = &schema.organization.tasks;
            self.tasks.retain(|id, _| stored.contains_key(id));
            for task in stored.values() {
                if self.tasks.entry(task.id).or_default().revision != Some(task.revision) {
                    changed.push(task.clone());
                }
                let has_failed = task.finished.last().is_some_and(|run| run.error.is_some());
                progress.push((
                    task.latest_completed_ns,
                    task.requested.first().copied(),
                    has_failed,
                ));
            }
        });
        for task in changed {
            self.tasks.entry(task.id).or_default().revise(&task, now_ns);
        }
        let (now, mut failing) = (Instant::now(), 0);
        for (task, (completed_ns, requested, has_failed)) in self.tasks.values_mut().zip(progress) {
            task.state.update(completed_ns, requested, now_ns);
            task.state.is_backing_off = task.retry_at.is_some_and(|retry_at| now < retry_at);
            failing += u64::from(task.state.is_failing(has_failed));
        }
        self.statistics.tasks.failing.set(failing);
    }

    fn start_run(&mut self, task_id: u64, run: PlannedRun, now_ns: i64) {
        let (Some(tracked), Ok(task)) = (self.tasks.get_mut(&task_id), self.service.get(task_id))
        else {
            return;
        };
        if tracked.revision != Some(task.revision) {
            return;
        }
        let id = run
            .request
            .map_or_else(|| auth::generate_id().0, |request| request.id);
        let cancelled = Arc::new(AtomicBool::new(false));
        tracked.run = Some((id, CancelOnDrop(cancelled.clone())));
        tracked.state.running_since_ns = Some(now_ns);
        let (service, timeout) = (self.service.clone(), self.settings.timeout);
        let engine = service.engine.clone();
        let execute = move || {
            // An owner that is gone may come back, or another one may take the task.
            let owner = service
                .authenticator
                .identity_of_owner(&task.definition.owner);
            let owner = owner.map_err(|_| (missing_owner_message(&task.definition.owner), true))?;
            let result = service.queries.run_flux(&FluxRun {
                identity: &owner,
                script: &task.definition.flux,
                now_ns: run.scheduled_for_ns,
                timeout,
                cancelled: &cancelled,
            });
            result.map_err(|error| (failure_message(&error), error.may_succeed_later()))
        };
        self.running.spawn(async move {
            let panicked = |error: JoinError| {
                Err((format!("internal error, please report it: {error}"), false))
            };
            let failure = spawn_query(execute).await.unwrap_or_else(panicked).err();
            EndedRun {
                task_id,
                may_succeed_later: matches!(failure, Some((_, true))),
                record: FinishedRun {
                    id,
                    scheduled_for_ns: run.scheduled_for_ns,
                    requested_ns: run.request.map(|request| request.requested_ns),
                    started_ns: now_ns,
                    finished_ns: engine.now_ns(),
                    skipped: run.skipped,
                    error: failure.map(|(text, _)| {
                        text[..text.floor_char_boundary(MAX_ERROR_BYTES)].to_string()
                    }),
                },
            }
        });
    }

    fn finish_run(&mut self, ended: EndedRun) {
        let (id, mut run) = (ended.task_id, ended.record);
        let Some(tracked) = self.tasks.get_mut(&id) else {
            return;
        };
        // A run that was cancelled with the leadership may end after this node has become the leader again.
        if tracked
            .run
            .take_if(|(run_id, _)| *run_id == run.id)
            .is_none()
        {
            return;
        }
        tracked.state.running_since_ns = None;
        let (statistics, task) = (&self.statistics.tasks, ResourceId(id));
        let is_scheduled = run.requested_ns.is_none();
        let is_complete = is_scheduled && !ended.may_succeed_later;
        statistics.runs.add(1);
        if let Some(error) = &run.error {
            statistics.failed.add(1);
            tracing::warn!(%task, error, "task failed");
        }
        if !is_complete {
            // The retry skips the same runs.
            run.skipped = 0;
        } else if run.skipped > 0 {
            statistics.skipped.add(run.skipped);
            tracing::warn!(%task, runs = run.skipped, "task skipped runs that are too old");
        }
        let change = TaskChange::FinishRuns {
            completed_ns: is_complete.then_some(run.scheduled_for_ns),
            runs: vec![run],
        };
        let saved = self.service.apply(id, change);
        if let Err(error) = &saved {
            tracing::warn!(%task, %error, "cannot save the run of a task; it will be repeated");
        }
        if saved.is_err() || is_scheduled {
            tracked.record_outcome(saved.is_ok() && is_complete);
            tracked.state.is_unsaved = saved.is_err();
        }
    }
}

fn missing_owner_message(owner: &TaskOwner) -> String {
    let cause = match owner {
        TaskOwner::Token(_) => "the token was deleted or is inactive",
        _ => "the user no longer exists",
    };
    format!("cannot run as its owner: {cause}; change the task with other credentials")
}

fn failure_message(error: &FluxError) -> String {
    match error {
        // Its own text names the limit of clients' queries.
        FluxError::Query(QueryError::Timeout) => {
            "the run exceeded its timeout (continuous_queries.timeout)".to_string()
        }
        other => other.to_string(),
    }
}

impl TrackedTask {
    /// Follows an update. It may have removed the cause of the failures, so a retry is due at once.
    fn revise(&mut self, task: &Task, now_ns: i64) {
        let running_since_ns = self.state.running_since_ns;
        self.state = TaskState::new(task, now_ns);
        self.state.running_since_ns = running_since_ns;
        self.revision = Some(task.revision);
        self.record_outcome(true);
    }

    fn record_outcome(&mut self, is_complete: bool) {
        self.retry_at = (!is_complete).then(|| Instant::now() + backoff(self.failures));
        self.failures = if is_complete {
            0
        } else {
            self.failures.saturating_add(1)
        };
    }
}

impl Worker for TaskWorker {
    const NAME: &'static str = "tasks";

    async fn run_once(&mut self) {
        // Storing a run blocks on concurrent writes or on the cluster.
        tokio::task::block_in_place(|| self.poll());
    }

    async fn wait_until_due(&mut self) {
        tokio::select! {
            () = sleep(self.settings.run_interval.min(MAX_POLL_INTERVAL)) => {}
            Some(ended) = self.running.join_next() => match ended {
                Ok(ended) => self.ended.push(ended),
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            },
        }
    }
}
