//! A run of a task as a request to the read service.

use std::sync::Arc;
use std::time::Duration;

use auth::{Forbidden, Identity};
use bytes::Bytes;
use flux::{Access, AlertOutcome, BucketRef, RunningTask};
use parking_lot::Mutex;
use query::context::QueryContext;
use query::scan_budget::ScanBudget;
use replication::Duty;

use super::storage::authorize;
use super::{Execution, FluxError, FluxScript, Footprint, Notifier, PointKeys};
use crate::statements::delete_watch::DeleteWatch;
use crate::statements::query_thread;
use crate::statements::response::{ReadResponse, panic_error};
use crate::statements::running::{RunningQueries, RunningText};
use crate::statements::service::QueryService;
use crate::statements::stack::{Read, ReadOrigin, RunningRead, SlotPools, SummaryUnit};

/// A script that runs for what it writes. Points that it has written before a failure stay. If the task has a
/// notice, only that is sent.
pub struct TaskRun {
    pub task: RunningTask,
    pub owner: Identity,
    /// Whoever has requested the run. Every read and write needs the rights of both.
    pub requester: Option<Identity>,
    pub script: FluxScript,
    /// The value of `now()`.
    pub now_ns: i64,
    pub timeout: Option<Duration>,
    /// A trial only finds its footprint, and stores no points.
    pub is_trial: bool,
    /// The values that the run does not store.
    pub left_out: PointKeys,
    pub delete_watch: Option<DeleteWatch>,
    /// True if it also reads the expired points that were kept for it.
    pub reads_expired: bool,
    /// True if it leaves out the points that are too old for their bucket, which would otherwise fail it.
    pub omits_expired: bool,
    pub footprint: Arc<Mutex<Footprint>>,
    pub notifier: Arc<Notifier>,
    /// Set once the script's alert has a new state, even if the run fails afterwards.
    pub alert: Arc<Mutex<Option<AlertOutcome>>>,
}

impl Read for TaskRun {
    type Error = FluxError;
    /// The scheduler has its own limit, so that dashboards cannot delay roll-ups.
    type Slot = ();

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.owner,
            id: None,
            database: "",
        }
    }

    fn text(&self) -> RunningText {
        self.script.running_text()
    }

    /// The rights are checked at every read and write.
    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        Ok(())
    }

    fn timeout(&self, _configured: Option<Duration>) -> Option<Duration> {
        self.timeout
    }

    async fn reserve(&self, _pools: &SlotPools) -> Result<Option<()>, FluxError> {
        Ok(None)
    }

    async fn execute(
        running: RunningRead<Self>,
        _slot: Option<()>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, FluxError> {
        service.check_duty(Duty::ReadPoints)?;
        let thread = query_thread::spawn_in_span(move || run(&running, &service));
        // A retry would panic again.
        thread
            .await
            .map_err(|_| FluxError::Script(panic_error::<FluxError>().to_string()))??;
        Ok(ReadResponse::Complete(Bytes::new()))
    }
}

fn run(running: &RunningRead<TaskRun>, service: &QueryService) -> Result<(), FluxError> {
    let task = &running.request;
    let context = QueryContext {
        now_ns: task.now_ns,
        deadline: running.deadline,
        scan_budget: Arc::new(ScanBudget::new(None).with_expired(task.reads_expired)),
        ..running.context(service)
    };
    let execution = Execution {
        service,
        identity: &task.owner,
        script: &task.script,
        context: &context,
        running,
        task: Some(task),
    };
    execution.run(true, |plan, storage, budget| {
        if task.task.notice.is_some() {
            plan.send_notice(storage, budget).map(|()| 0)
        } else {
            plan.run(storage, budget)
        }
    })
}

impl QueryService {
    /// Checks that a script of `identity` could read or write these buckets now.
    ///
    /// # Errors
    /// When a bucket or a right is missing.
    pub fn check_buckets(
        &self,
        identity: &Identity,
        buckets: &[BucketRef],
        access: Access,
    ) -> Result<(), FluxError> {
        self.engine.with_schema(|schema| {
            let identity = identity.refreshed(schema);
            (buckets.iter())
                .try_for_each(|bucket| authorize(&identity, bucket, access, schema).map(drop))
        })
    }
}
