//! Tells the jobs of the writes that their runs may have missed. Times are in nanoseconds since 1970.
//!
//! The storage engine reports the times that clients have written to each table, and those that corrections have changed.
//! Each job adds those that its runs have passed to its stale ranges. The engine stores what the jobs keep, so that a
//! restart forgets nothing.
//!
//! What a job writes may be late for other jobs in turn. Such writes name the jobs through which they have come, and a job
//! ignores those that name itself. Jobs that read each other's results therefore come to an end.
//!
//! In a cluster, every member keeps the writes until the leader's settled time has passed them, in case it takes over.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use parking_lot::Mutex;
use storage::{Engine, JobId, TimeSpan, WrittenTimes};

use crate::job::{Job, PlanningRound};
use crate::table::JobTable;

/// How much later than another member the leader may learn of a write.
const TAKEOVER_MARGIN_NS: i64 = 10_000_000_000;

/// Identifies a job among all kinds. A backfill has the key of its query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobKey(u64);

impl JobKey {
    /// Stands for the correction that has changed some values.
    const CORRECTION: Self = Self(0);

    pub fn new(id: &JobId) -> Self {
        let mut hasher = DefaultHasher::new();
        id.hash(&mut hasher);
        Self(hasher.finish())
    }
}

/// Writes that runs may have missed.
#[derive(Debug, Clone, Default)]
pub struct LateWrites {
    pub times: WrittenTimes,
    /// The jobs whose results have led to them. Empty for the writes of clients.
    pub via: BTreeSet<JobKey>,
    /// A time before they were written, which the settled time of a cluster must not pass.
    pub since_ns: Option<i64>,
    /// A time by which they had all been written.
    pub until_ns: i64,
    /// False if the runs have probably seen them, as after a change of leader.
    pub is_certain: bool,
    /// If this is not empty, they are results that should have been written again, but stay as they are. See
    /// [`storage::Outdated::causes`].
    pub outdated_by: Vec<(JobId, TimeSpan)>,
}

impl LateWrites {
    pub fn certain(times: WrittenTimes, until_ns: i64) -> Self {
        Self {
            times,
            until_ns,
            is_certain: true,
            ..Self::default()
        }
    }

    /// Points that were written since `since_ns`, and that the runs may well have seen.
    pub fn possible(times: WrittenTimes, since_ns: i64) -> Self {
        Self {
            times,
            since_ns: Some(since_ns),
            until_ns: i64::MAX,
            ..Self::default()
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.times.merge(&other.times);
        self.via.extend(&other.via);
        self.since_ns = self.since_ns.into_iter().chain(other.since_ns).min();
        self.until_ns = self.until_ns.max(other.until_ns);
        self.is_certain |= other.is_certain;
    }

    /// Other times with the same cause.
    pub fn with_times(&self, times: WrittenTimes) -> Self {
        Self {
            times,
            via: self.via.clone(),
            outdated_by: self.outdated_by.clone(),
            ..*self
        }
    }

    /// The results that a job has written because of these writes.
    pub fn passed_on(&self, job: JobKey, results: WrittenTimes) -> Self {
        let mut passed = self.with_times(results);
        passed.via.insert(job);
        passed
    }
}

/// An inbox of writes for each kind of job. The storage engine hands out each write only once, so the kind that takes it
/// copies it into all inboxes.
#[derive(Default)]
pub struct WriteInboxes(Mutex<Inboxes>);

#[derive(Default)]
struct Inboxes {
    by_kind: BTreeMap<&'static str, Inbox>,
    /// When the engine's writes were last taken.
    taken_ns: Option<i64>,
}

#[derive(Default)]
struct Inbox {
    /// The writes that the kind has not examined, one item for each `via` and `outdated_by`.
    unread: Vec<LateWrites>,
    /// The writes for which it has runs to repeat, or would have as the leader.
    kept: LateWrites,
    /// The position of the WAL up to which it has examined the writes; `None` before its first round.
    position: Option<u64>,
    has_no_jobs: bool,
}

impl Inbox {
    fn add(&mut self, writes: &LateWrites) {
        if self.has_no_jobs || writes.times.is_empty() {
            return;
        }

        match self
            .unread
            .iter_mut()
            .find(|old| old.via == writes.via && old.outdated_by == writes.outdated_by)
        {
            Some(old) => old.merge(writes),
            None => self.unread.push(writes.clone()),
        }
    }

    /// The unread results of jobs and corrections. The engine itself keeps the unread writes of clients.
    fn unread_results(&self) -> impl Iterator<Item = &LateWrites> {
        self.unread.iter().filter(|writes| !writes.via.is_empty())
    }
}

impl WriteInboxes {
    pub(crate) fn register(&self, kind: &'static str) {
        self.0.lock().by_kind.insert(kind, Inbox::default());
    }

    /// Tells the jobs of results, except those of the kind `skipped`.
    pub(crate) fn report(&self, results: &LateWrites, skipped: Option<&str>) {
        for (kind, inbox) in &mut self.0.lock().by_kind {
            if Some(*kind) != skipped {
                inbox.add(results);
            }
        }
    }

    /// Tells all jobs of results, and has the engine store them at once.
    pub(crate) fn report_durably(&self, results: &LateWrites, engine: &Engine) {
        if !results.times.is_empty() {
            self.report(results, None);
            self.0.lock().store(None, false, engine);
        }
    }

    /// A time before all writes that are not dealt with yet.
    pub(crate) fn earliest_ns(&self) -> Option<i64> {
        let inboxes = self.0.lock();
        let unsettled = inboxes
            .by_kind
            .values()
            .flat_map(|inbox| inbox.unread.iter().chain([&inbox.kept]));
        let since = unsettled.filter_map(|writes| writes.since_ns);
        since.chain(inboxes.taken_ns).min()
    }

    /// Distributes the engine's new writes, and empties the inbox of `kind`. Returns a position for [`Self::settle`].
    fn take(&self, kind: &str, has_jobs: bool, engine: &Engine) -> (u64, Vec<LateWrites>) {
        let mut inboxes = self.0.lock();
        let since_ns = inboxes.taken_ns.replace(engine.now_ns());
        let (position, times) = engine.take_writes();
        let corrected = engine.take_corrected();
        let writes = LateWrites {
            since_ns: Some(since_ns.unwrap_or_else(|| engine.runs_settled_ns())),
            ..LateWrites::certain(times, engine.now_ns())
        };
        let corrected = writes.passed_on(JobKey::CORRECTION, corrected);
        for (name, inbox) in &mut inboxes.by_kind {
            if *name == kind {
                inbox.has_no_jobs = !has_jobs;
            }
            inbox.add(&writes);
            inbox.add(&corrected);
        }

        let Some(inbox) = inboxes.by_kind.get_mut(kind) else {
            return (position, Vec::new());
        };
        // Another kind may settle before this one has examined them.
        let unread = std::mem::take(&mut inbox.unread);
        for writes in &unread {
            inbox.kept.since_ns = inbox.kept.since_ns.into_iter().chain(writes.since_ns).min();
            if !writes.via.is_empty() {
                inbox.kept.merge(writes);
            }
        }
        (position, unread)
    }

    /// Records that a kind needs only `kept` of the writes up to `position`, and tells the engine what all kinds need.
    fn settle(
        &self,
        kind: &str,
        position: u64,
        kept: LateWrites,
        must_store: bool,
        engine: &Engine,
    ) {
        let mut inboxes = self.0.lock();
        if let Some(inbox) = inboxes.by_kind.get_mut(kind) {
            inbox.position = Some(position);
            inbox.kept = kept;
        }
        inboxes.store(Some(position), must_store, engine);
    }
}

impl Inboxes {
    /// Tells the engine which writes the kinds need. If none has jobs, all up to `position` are settled.
    fn store(&self, position: Option<u64>, must_store: bool, engine: &Engine) {
        let active = || self.by_kind.values().filter(|inbox| !inbox.has_no_jobs);
        let slowest = active().map(|inbox| inbox.position).min();
        let Some(position) = slowest.unwrap_or(position) else {
            return;
        };

        let mut late = WrittenTimes::default();
        for writes in active().flat_map(|inbox| inbox.unread_results().chain([&inbox.kept])) {
            late.merge(&writes.times);
        }
        if let Err(error) = engine.settle_writes(position, late, must_store) {
            tracing::error!(%error, "cannot save which runs must be repeated for late points");
        }
    }
}

/// The writes that a member keeps while it is not the leader. They stay unsettled in the engine, so a restart finds them too.
#[derive(Default)]
pub struct Standby {
    /// The position of the WAL up to which the leader has dealt with them.
    settled_position: u64,
    /// Those up to `older_position`, which the WAL had reached at `older_until_ns`.
    older: WrittenTimes,
    older_position: u64,
    older_until_ns: i64,
    newer: WrittenTimes,
}

impl Standby {
    fn into_times(mut self) -> WrittenTimes {
        self.older.merge(&self.newer);
        self.older
    }

    /// Keeps the new writes and those of the jobs, and forgets those that the leader has dealt with.
    pub fn follow<J: Job>(&mut self, jobs: &JobTable<J>, inboxes: &WriteInboxes, engine: &Engine) {
        let has_jobs = J::HAS_REPEATS && !jobs.entries.is_empty();
        let (position, unread) = inboxes.take(J::NAME, has_jobs, engine);
        for writes in unread.iter().chain([&kept_by_jobs(jobs)]) {
            self.newer.merge(&writes.times);
        }

        let mut has_settled = false;
        if engine.runs_settled_ns() > self.older_until_ns.saturating_add(TAKEOVER_MARGIN_NS) {
            has_settled = !self.older.is_empty();
            self.settled_position = std::mem::replace(&mut self.older_position, position);
            self.older = std::mem::take(&mut self.newer);
            self.older_until_ns = engine.now_ns();
        }

        let settled = if has_jobs {
            self.settled_position
        } else {
            position
        };
        inboxes.settle(J::NAME, settled, LateWrites::default(), has_settled, engine);
    }
}

/// Shows the new writes to the jobs. `has_run_ended` says that a restart would otherwise take punctual writes for late ones.
pub fn deliver<J: Job>(
    jobs: &mut JobTable<J>,
    round: &PlanningRound<'_>,
    standby: &mut Standby,
    has_run_ended: bool,
) {
    let engine = &round.context.engine;
    let inboxes = &round.context.write_inboxes;
    let has_jobs = J::HAS_REPEATS && !jobs.entries.is_empty();
    let (position, mut unread) = inboxes.take(J::NAME, has_jobs, engine);
    unread.push(LateWrites::possible(
        std::mem::take(standby).into_times(),
        engine.runs_settled_ns(),
    ));

    for writes in unread.iter().filter(|writes| !writes.times.is_empty()) {
        for entry in &mut jobs.entries {
            entry.job.receive(writes, round);
        }
    }
    inboxes.settle(J::NAME, position, kept_by_jobs(jobs), has_run_ended, engine);
}

fn kept_by_jobs<J: Job>(jobs: &JobTable<J>) -> LateWrites {
    let mut kept = LateWrites::default();
    for entry in &jobs.entries {
        entry.job.add_late_writes(&mut kept);
    }
    kept
}
