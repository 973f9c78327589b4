//! Runs continuous queries, their backfills and Flux tasks.
//!
//! All three are *jobs*: work that is stored in the schema and executed in *runs*, one at a time for each job. Every
//! kind of job has its own worker and its own slots, so a long backfill cannot delay a continuous query. In a cluster
//! only the leader starts runs. Progress is recorded after a run has written its points, so a crash or a change of
//! leader may repeat a run, but does not lose it.
//!
//! A job's *writers* are the jobs of its kind that write what it reads, and its *readers* are those that read what it
//! writes.
//!
//! - `job` is what the scheduler needs to know of each kind, and `table` keeps the jobs of one kind.
//! - `worker` starts and ends their runs while this node is the leader.
//! - `order` finds the jobs that wait for others, with the help of `pattern`.
//! - `turns` shares the slots among the jobs that are due.
//! - `late_points` finds the runs that have missed points of other nodes, and `late_writes` hands out the writes of clients.
//! - `stale` keeps what a job must compute again, and decides whether it may.
//! - `queries`, `backfill` and `tasks` are the three kinds.

mod backfill;
mod job;
mod late_points;
mod late_writes;
mod order;
mod pattern;
mod queries;
mod stale;
mod table;
mod tasks;
mod turns;
mod worker;

use std::sync::Arc;

use daemon::worker::Workers;
use replication::Cluster;
use storage::Engine;

pub use job::{JobContext, SchedulerSettings};
pub use queries::ContinuousQueryList;
pub use stale::report::outdated_runs;
pub use tasks::{CANCELED, NoticeQuota, RunningSenders, TaskError, TaskPatch, TaskService};

use self::backfill::BackfillJob;
use self::tasks::TaskJob;
use self::worker::Scheduler;

/// Starts a scheduler for each kind of job, so that each has its own slots.
pub fn start(context: JobContext, queries: &ContinuousQueryList, workers: &mut Workers) {
    if let Some(warning) = lone_member_warning(&context.engine, context.cluster.as_deref()) {
        tracing::warn!("{warning}");
        return;
    }
    let context = Arc::new(context);
    // All three register for late points before any of them starts. A kind that registered later would miss some.
    let tasks = Scheduler::<TaskJob>::new(context.clone(), Arc::default());
    let backfills = Scheduler::<BackfillJob>::new(context.clone(), Arc::default());
    workers.start(Scheduler::new(context, queries.table.clone()));
    workers.start(tasks);
    workers.start(backfills);
}

/// Says why no jobs run, if this node belongs to a cluster but was started without it. Its results would come from a
/// part of the points, and replace the complete ones when they reach the cluster.
#[must_use]
pub fn lone_member_warning(engine: &Engine, cluster: Option<&Cluster>) -> Option<&'static str> {
    (cluster.is_none() && engine.last_applied().cluster_id.is_some()).then_some(
        "this node belongs to a cluster but runs alone, so it runs no continuous queries, backfills or tasks; set \
         cluster.enabled = true",
    )
}
