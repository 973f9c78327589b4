//! Starts and ends the runs of one kind of job, while this node is the leader.
//!
//! The worker wakes at every poll interval and whenever a run ends. It stores the outcomes of the runs that have ended,
//! plans the next runs, and starts as many of them as there are free slots. The runs themselves are Tokio tasks.
//!
//! A plan can be out of date by the time a slot is free, so [`Job::start`] checks again that the job has not changed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use daemon::worker::Worker;
use parking_lot::Mutex;
use replication::Cluster;
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use crate::job::{Job, JobContext, PendingWork, PlanningRound};
use crate::late_points;
use crate::late_writes::{self, Standby};
use crate::stale;
use crate::table::{JobTable, RunHandle};
use crate::turns::VirtualClock;

/// How soon a run is stopped after its job was dropped, or this node is no longer the leader.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a run may wait for the points that other nodes had acknowledged when it became due.
const REPLICATION_WAIT_NS: i64 = 5_000_000_000;
/// Planning looks at all jobs. While runs are waiting, a plan is kept for this many times as long as it took to make.
const PLAN_LIFETIME_FACTOR: u32 = 4;

/// What the Tokio task of a run returns.
struct EndedRun<J: Job> {
    job_id: J::Id,
    outcome: J::Outcome,
    elapsed: Duration,
}

/// The worker for one kind of job.
pub struct Scheduler<J: Job> {
    context: Arc<JobContext>,
    jobs: Arc<Mutex<JobTable<J>>>,
    /// The runs that wait for a slot, next one first.
    planned: VecDeque<(J::Id, J::Run)>,
    plan_expires: Instant,
    clock: VirtualClock,
    running: JoinSet<EndedRun<J>>,
    /// The runs whose outcomes are not stored yet, each with the id of its Tokio task.
    ended: Vec<(Id, EndedRun<J>)>,
    next_poll: Instant,
    /// How overdue the oldest run was at the last planning; `None` unless this node was the leader then.
    lag_ns: Option<u64>,
    started: Instant,
    first_round: Option<Instant>,
    /// True if a run that could be repeated has ended since the last planning.
    has_run_ended: bool,
    standby: Standby,
}

impl<J: Job> Scheduler<J> {
    pub fn new(context: Arc<JobContext>, jobs: Arc<Mutex<JobTable<J>>>) -> Self {
        context.late_points.register(J::NAME);
        context.write_inboxes.register(J::NAME);
        Self {
            started: Instant::now(),
            first_round: None,
            has_run_ended: false,
            standby: Standby::default(),
            context,
            jobs,
            planned: VecDeque::new(),
            plan_expires: Instant::now(),
            clock: VirtualClock::default(),
            running: JoinSet::new(),
            ended: Vec::new(),
            next_poll: Instant::now(),
            lag_ns: None,
        }
    }

    /// Stores the runs that have ended, plans if necessary, and fills the free slots.
    fn poll(&mut self, jobs: &mut JobTable<J>) {
        if !self
            .context
            .cluster
            .as_deref()
            .is_none_or(Cluster::is_leader)
        {
            self.step_down(jobs);
            return;
        }

        for (run_id, ended) in std::mem::take(&mut self.ended) {
            // A run that was stopped at a loss of leadership may have ended just before. Its outcome is ignored.
            if let Some(entry) = jobs.get_mut(&ended.job_id)
                && entry.run.take_if(|run| run.0.id() == run_id).is_some()
            {
                entry.attempts.running_since_ns = None;
                entry.slot_usage.finish(ended.elapsed);
                let verdict = entry
                    .job
                    .finish(ended.outcome, &entry.attempts, &self.context);
                entry.attempts.record(verdict);
                self.has_run_ended = J::HAS_REPEATS;
            }
        }

        let start = Instant::now();
        if self.planned.is_empty() || start >= self.plan_expires {
            self.plan(jobs);
            self.plan_expires = Instant::now() + start.elapsed() * PLAN_LIFETIME_FACTOR;
        }

        while self.running.len() < self.context.settings.max_concurrent.min(J::MAX_SLOTS)
            && let Some((id, run)) = self.planned.pop_front()
        {
            if let Some(entry) = jobs.get_mut(&id)
                && let Some(run) = entry.job.start(run, &self.context)
            {
                self.clock.start(&entry.slot_usage);
                entry.attempts.running_since_ns = Some(self.context.engine.now_ns());
                let start = Instant::now();
                let run = async move {
                    EndedRun {
                        job_id: id,
                        outcome: run.await,
                        elapsed: start.elapsed(),
                    }
                };
                entry.run = Some(RunHandle(self.running.spawn(run)));
            }
        }
    }

    /// Stops all runs and forgets their state. The next leader repeats those that were in progress.
    fn step_down(&mut self, jobs: &mut JobTable<J>) {
        let engine = &self.context.engine;
        jobs.reload(engine);
        J::keep_sources(jobs, engine);
        self.standby
            .follow(jobs, &self.context.write_inboxes, engine);

        self.context.late_points.reset(J::NAME, engine);
        self.planned.clear();
        self.ended.clear();
        self.lag_ns = None;
        for entry in &mut jobs.entries {
            (entry.run, entry.attempts) = Default::default();
            entry.job.step_down();
        }
    }

    /// Replaces `planned` with the runs that may start now, ordered by virtual finish time and then by due time.
    fn plan(&mut self, jobs: &mut JobTable<J>) {
        let context = &*self.context;
        let engine = &context.engine;
        jobs.reload(engine);
        jobs.refresh(context, self.started.elapsed());
        J::keep_sources(jobs, engine);

        let uptime = self.started.elapsed();
        let now_ns = engine.now_ns();
        // This is read before the arrivals are taken, so that they include every point written before it.
        let replicated_ns = context
            .cluster
            .as_ref()
            .map(|cluster| cluster.replicated_until_ns().unwrap_or(i64::MIN));
        let round = PlanningRound {
            context,
            now_ns,
            ready_ns: replicated_ns.map_or(now_ns, |ns| {
                ns.clamp(now_ns.saturating_sub(REPLICATION_WAIT_NS), now_ns)
            }),
            replicated_ns: replicated_ns.unwrap_or(now_ns),
            started_ns: now_ns.saturating_sub(i64::try_from(uptime.as_nanos()).unwrap_or(i64::MAX)),
            since_first_round: self.first_round.get_or_insert_with(Instant::now).elapsed(),
            catch_up_ns: i64::try_from(context.settings.catch_up_max.as_nanos())
                .unwrap_or(i64::MAX),
        };
        let has_run_ended = std::mem::take(&mut self.has_run_ended);
        late_writes::deliver(jobs, &round, &mut self.standby, has_run_ended);
        if let Some(replicated_ns) = replicated_ns {
            late_points::schedule_repeats(jobs, &round, replicated_ns, self.lag_ns.is_none());
        }

        let entries = jobs.entries.iter_mut();
        let pending: Vec<PendingWork> = entries
            .map(|entry| entry.job.pending(&entry.attempts, &round))
            .collect();
        let first_due_ns = pending.iter().filter_map(|pending| pending.due_ns).min();
        let lag_ns = now_ns.saturating_sub(first_due_ns.unwrap_or(now_ns));
        self.lag_ns = Some(u64::try_from(lag_ns).unwrap_or(0));

        J::coordinate(jobs, &round);
        stale::wait_for_writers(jobs, engine);
        let mut runs = Vec::new();
        let waits = jobs.order.wait_times(&pending).into_iter().zip(&pending);
        for (entry, (wait_from_ns, pending)) in jobs.entries.iter_mut().zip(waits) {
            if entry.run.is_some() {
                continue;
            }
            match entry.job.plan(&entry.attempts, wait_from_ns, &round) {
                Some(run) => runs.push((
                    (
                        self.clock.virtual_finish_time(&mut entry.slot_usage),
                        pending.due_ns,
                    ),
                    (entry.id.clone(), run),
                )),
                None => self.clock.mark_idle(&mut entry.slot_usage),
            }
        }

        runs.sort_by_key(|(rank, _)| *rank);
        self.planned = runs.into_iter().map(|(_, run)| run).collect();
    }
}

impl<J: Job> Worker for Scheduler<J> {
    const NAME: &'static str = J::NAME;

    async fn run_once(&mut self) {
        // Storing the end of a run blocks on concurrent writes or on the cluster.
        tokio::task::block_in_place(|| {
            let jobs = self.jobs.clone();
            let mut jobs = jobs.lock();
            self.poll(&mut jobs);
            J::report(&jobs, self.lag_ns, &self.context);
        });
    }

    async fn wait_until_due(&mut self) {
        let is_running = !self.running.is_empty();
        let first = tokio::select! {
            () = sleep_until(self.next_poll) => {
                self.next_poll = Instant::now() + self.context.settings.run_interval.min(J::MAX_POLL_INTERVAL);
                None
            }
            () = sleep(CANCEL_POLL_INTERVAL), if is_running => None,
            // Other jobs may be waiting for this one.
            Some(ended) = self.running.join_next_with_id() => Some(ended),
        };
        let others = std::iter::from_fn(|| self.running.try_join_next_with_id());
        for ended in first.into_iter().chain(others) {
            match ended {
                Ok(ended) => self.ended.push(ended),
                Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                Err(_stopped) => {}
            }
        }
    }
}
