//! Starts and ends the runs of one kind of job, while this node is the leader.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use daemon::worker::Worker;
use parking_lot::Mutex;
use replication::Cluster;
use tokio::task::{Id, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use crate::job::{Job, JobContext, Pending, Round};
use crate::late_points;
use crate::table::{JobTable, RunHandle};
use crate::turns::TurnClock;

/// How soon a run is stopped after its job was dropped, or this node is no longer the leader.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a run may wait for the points that other nodes had acknowledged when it became due.
const REPLICATION_WAIT_NS: i64 = 5_000_000_000;
/// Planning looks at all jobs. While runs are waiting, a plan is kept for this many times as long as it took to make.
const PLAN_LIFETIME_FACTOR: u32 = 4;

type EndedRun<J> = (<J as Job>::Id, <J as Job>::Outcome, Duration);

pub struct Scheduler<J: Job> {
    context: Arc<JobContext>,
    jobs: Arc<Mutex<JobTable<J>>>,
    /// The runs that wait for a slot, in the order of their turns.
    planned: VecDeque<(J::Id, J::Run)>,
    plan_expires: Instant,
    clock: TurnClock,
    running: JoinSet<EndedRun<J>>,
    ended: Vec<(Id, EndedRun<J>)>,
    next_poll: Instant,
    /// How overdue the oldest run was at the last planning; `None` unless this node was the leader then.
    lag_ns: Option<u64>,
}

impl<J: Job> Scheduler<J> {
    pub fn new(context: Arc<JobContext>, jobs: Arc<Mutex<JobTable<J>>>) -> Self {
        context.late_points.register(J::NAME);
        Self {
            context,
            jobs,
            planned: VecDeque::new(),
            plan_expires: Instant::now(),
            clock: TurnClock::default(),
            running: JoinSet::new(),
            ended: Vec::new(),
            next_poll: Instant::now(),
            lag_ns: None,
        }
    }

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
        for (run_id, (id, outcome, elapsed)) in std::mem::take(&mut self.ended) {
            // A run that was stopped with the leadership may have ended just before.
            if let Some(entry) = jobs.get_mut(&id)
                && entry.run.take_if(|run| run.0.id() == run_id).is_some()
            {
                entry.attempts.running_since_ns = None;
                entry.turn.finish(elapsed);
                let verdict = entry.job.finish(outcome, &entry.attempts, &self.context);
                entry.attempts.record(verdict);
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
                self.clock.start(&entry.turn);
                entry.attempts.running_since_ns = Some(self.context.engine.now_ns());
                let start = Instant::now();
                let run = async move { (id, run.await, start.elapsed()) };
                entry.run = Some(RunHandle(self.running.spawn(run)));
            }
        }
    }

    /// The next leader makes the runs in progress again.
    fn step_down(&mut self, jobs: &mut JobTable<J>) {
        self.context
            .late_points
            .leave(J::NAME, &self.context.engine);
        self.planned.clear();
        self.ended.clear();
        self.lag_ns = None;
        for entry in &mut jobs.entries {
            (entry.run, entry.attempts) = Default::default();
            entry.job.step_down();
        }
    }

    fn plan(&mut self, jobs: &mut JobTable<J>) {
        let (context, engine) = (&*self.context, &self.context.engine);
        jobs.reload(engine);
        let now_ns = engine.now_ns();
        // This is read before the arrivals are taken, so that they include all points that it vouches for.
        let replicated_ns = context
            .cluster
            .as_ref()
            .map(|cluster| cluster.replicated_until_ns().unwrap_or(i64::MIN));
        let round = Round {
            context,
            now_ns,
            ready_ns: replicated_ns.map_or(now_ns, |ns| {
                ns.clamp(now_ns.saturating_sub(REPLICATION_WAIT_NS), now_ns)
            }),
            catch_up_ns: i64::try_from(context.settings.catch_up_max.as_nanos())
                .unwrap_or(i64::MAX),
        };
        if let Some(replicated_ns) = replicated_ns {
            late_points::track(jobs, &round, replicated_ns, self.lag_ns.is_none());
        }
        let entries = jobs.entries.iter_mut();
        let pending: Vec<Pending> = entries
            .map(|entry| entry.job.pending(&entry.attempts, &round))
            .collect();
        let first_due_ns = pending.iter().filter_map(|pending| pending.due_ns).min();
        let lag_ns = now_ns.saturating_sub(first_due_ns.unwrap_or(now_ns));
        self.lag_ns = Some(u64::try_from(lag_ns).unwrap_or(0));
        let mut runs = Vec::new();
        let waits = jobs.order.wait_times(&pending).into_iter().zip(&pending);
        for (entry, (wait_from_ns, pending)) in jobs.entries.iter_mut().zip(waits) {
            if entry.run.is_some() {
                continue;
            }
            match entry.job.plan(&entry.attempts, wait_from_ns, &round) {
                Some(run) => runs.push((
                    (self.clock.rank(&mut entry.turn), pending.due_ns),
                    (entry.id.clone(), run),
                )),
                None => self.clock.pass(&mut entry.turn),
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
            J::report(&jobs, self.lag_ns, &self.context.statistics);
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
