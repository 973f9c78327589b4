//! The **stale ranges** of a job: the past times whose results no longer equal their sources, or were never computed.
//! Continuous queries and tasks keep them in the same way. Times are in nanoseconds since 1970.
//!
//! Late writes are gathered for a while. A **pass** then walks through their ranges in **steps**, between the job's regular
//! runs. As a step begins, `decision` says which ranges may be computed again. The others keep their results, and the
//! job's `ledger` lists them as **outdated**, which `report` explains to the owner. The readers of the new results hear of
//! them only when the pass has ended, so that they do not add up a half-finished range.
//!
//! A job has up to two passes at a time, each in its **lane**:
//!
//! - The recent lane is for everyday lateness, and must not wear out the disk. Its writes stay unsettled in the engine
//!   until the pass has ended, so after a restart or a change of leader it begins again.
//! - The old lane is for points that are older than `catch_up_max`, missed runs and retries. Its passes can take hours, so
//!   they are stored in the ledger, which all members have.

pub mod decision;
mod gathering;
pub mod ledger;
pub mod report;

use std::time::{Duration, Instant};

use points::calendar::HOUR_NS;
use storage::{Engine, JobId, JobLedger, OutdatedReason, PassProgress, TimeSpan, WrittenTimes};

use self::gathering::{Gathering, Pace};
use self::ledger::Finding;
use crate::job::{JobContext, PlanningRound, RunAttempts, RunVerdict};
use crate::late_writes::{JobKey, LateWrites};

/// A pass stores what it has found at most this often, and at its end.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// A pass waits this long after two failures in a row, whose cause is then probably not in their ranges.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    Recent,
    Old,
}

#[derive(Debug, Clone)]
pub struct Pass {
    pub progress: PassProgress,
    /// Where its points have come from. The times are in `progress`.
    pub cause: LateWrites,
    /// True if it is for points that other members have delivered after the runs that should have read them.
    pub has_arrivals: bool,
    is_retry: bool,
    has_just_failed: bool,
    paused_until: Option<Instant>,
}

impl Pass {
    fn new(mut writes: LateWrites, whole: Option<TimeSpan>) -> Self {
        Self {
            progress: PassProgress {
                points: std::mem::take(&mut writes.times),
                whole,
                is_missed: false,
                reached_ns: None,
                results: WrittenTimes::default(),
            },
            cause: writes,
            has_arrivals: false,
            is_retry: false,
            has_just_failed: false,
            paused_until: None,
        }
    }

    /// Merges this pass into `other`, which then covers both.
    fn add_to(self, other: &mut Option<Self>) {
        let Some(other) = other else {
            *other = Some(self);
            return;
        };

        let (own, all) = (self.progress, &mut other.progress);
        all.points.merge(&own.points);
        all.whole = all
            .whole
            .into_iter()
            .chain(own.whole)
            .reduce(TimeSpan::hull);
        all.reached_ns = all.reached_ns.min(own.reached_ns);
        other.cause.merge(&self.cause);
        other.has_arrivals |= self.has_arrivals;
    }
}

/// What a step has done.
#[derive(Default)]
pub struct StepEnd {
    /// `None` if nothing is left to do.
    pub reached_ns: Option<i64>,
    pub findings: Vec<Finding>,
    pub results: WrittenTimes,
    /// The times of the results that stay outdated.
    pub outdated_results: WrittenTimes,
}

pub struct StaleRanges {
    job: JobId,
    gathering: Gathering,
    /// The points that other members have delivered late, until no step is in progress.
    arrived: Option<Pass>,
    recent: Option<Pass>,
    old: Option<Pass>,
    /// Where the ledger's waiting points have come from; `None` if that is not known.
    waiting_cause: Option<LateWrites>,
    /// Pollers send their whole history again and again.
    old_pace: Pace,
    retries: RunAttempts,
    /// What the ledger lacks so far.
    findings: Vec<Finding>,
    saved: Instant,
}

impl StaleRanges {
    pub fn new(job: JobId) -> Self {
        Self {
            job,
            gathering: Gathering::default(),
            arrived: None,
            recent: None,
            old: None,
            waiting_cause: None,
            old_pace: Pace::default(),
            retries: RunAttempts::default(),
            findings: Vec::new(),
            saved: Instant::now(),
        }
    }

    pub fn job(&self) -> &JobId {
        &self.job
    }

    /// Returns true if the job's own results have led to these writes.
    pub fn has_caused(&self, writes: &LateWrites) -> bool {
        writes.via.contains(&JobKey::new(&self.job))
    }

    /// Forgets all that the next leader finds again.
    pub fn step_down(&mut self) {
        *self = Self::new(self.job.clone());
    }

    pub fn add_writes(&mut self, writes: &LateWrites, now_ns: i64) {
        self.gathering.add(writes, now_ns);
    }

    /// Has the own times after `reached_ns` computed again at once, because they may lack points that were written to
    /// other members since `written_ns`. Without `points`, any may be missing.
    pub fn add_arrivals(&mut self, points: Option<WrittenTimes>, written_ns: i64, reached_ns: i64) {
        let whole = points
            .is_none()
            .then(|| TimeSpan::new(reached_ns, i64::MAX));
        let mut pass = Pass::new(
            LateWrites::possible(points.unwrap_or_default(), written_ns),
            whole,
        );
        pass.progress.reached_ns = Some(reached_ns);
        pass.has_arrivals = true;
        pass.add_to(&mut self.arrived);
    }

    /// Returns false if it must be tried again later.
    pub fn add_missed(&self, times: TimeSpan, context: &JobContext) -> bool {
        ledger::update(&self.job, context, |ledger| {
            ledger::add_missed(ledger, times)
        })
    }

    /// Notes what the job has learnt outside a pass. `outdated` are those of its results that readers must hear of.
    pub fn add_finding(&mut self, finding: Finding, outdated: &LateWrites, context: &JobContext) {
        self.findings.push(finding);
        self.save(context, |_| {});
        self.report_outdated(outdated, outdated.times.clone(), context);
    }

    /// Adds the writes that only the engine's record would bring back after a restart.
    pub fn add_unsettled(&self, all: &mut LateWrites) {
        if let Some(writes) = self.gathering.writes() {
            all.merge(writes);
        }
        for pass in self.recent_passes() {
            all.merge(&pass.cause);
            all.times.merge(&pass.progress.points);
        }
    }

    pub fn recent_passes(&self) -> impl Iterator<Item = &Pass> {
        self.arrived.iter().chain(&self.recent)
    }

    /// A time before the writes of the recent lane.
    pub fn recent_since_ns(&self) -> Option<i64> {
        self.recent_passes()
            .filter_map(|pass| pass.cause.since_ns)
            .min()
    }

    /// The pass of a lane, if it may make a step now.
    pub fn pass(&self, lane: Lane) -> Option<&Pass> {
        let pass = match lane {
            Lane::Recent => &self.recent,
            Lane::Old => &self.old,
        };
        pass.as_ref()
            .filter(|pass| pass.paused_until <= Some(Instant::now()))
    }

    /// Returns true if the old lane is at work, or about to be, on anything but a retry.
    pub fn has_old_work(&self, engine: &Engine) -> bool {
        let ledger = engine.job_ledger(&self.job);
        ledger.pass.is_some() || !ledger.missed.is_empty()
    }

    fn lane_mut(&mut self, lane: Lane) -> &mut Option<Pass> {
        match lane {
            Lane::Recent => &mut self.recent,
            Lane::Old => &mut self.old,
        }
    }

    /// Begins the passes that are due. No step may be in progress. `period_ns` is the time between two regular runs.
    pub fn begin_passes(&mut self, period_ns: i64, round: &PlanningRound<'_>) {
        if self.recent.is_none()
            && let Some(writes) = self.gathering.begin_repeat(period_ns, round.now_ns)
        {
            self.divide(writes, period_ns, round);
        }
        if let Some(arrived) = self.arrived.take() {
            arrived.add_to(&mut self.recent);
        }

        // What keeps failing must hold up nothing else.
        if self.old.as_ref().is_none_or(|pass| pass.is_retry) {
            let ledger = round.context.engine.job_ledger(&self.job);
            self.old = self.next_old_pass(&ledger, round).or(self.old.take());
            if self.old.is_none() {
                self.old = self.next_retry(&ledger, round.now_ns);
            }
        }
        if !self.findings.is_empty() && self.saved.elapsed() >= SAVE_INTERVAL {
            self.save(round.context, |_| {});
        }
    }

    /// Hands gathered writes to their lanes.
    fn divide(&mut self, writes: LateWrites, period_ns: i64, round: &PlanningRound<'_>) {
        let recent_ns = round
            .now_ns
            .saturating_sub(round.catch_up_ns)
            .saturating_sub(period_ns);
        let mut old = writes
            .times
            .select(TimeSpan::new(i64::MIN, recent_ns.saturating_sub(1)), |_| {
                true
            });
        if old.is_empty() {
            self.recent = Some(Pass::new(writes, None));
            return;
        }

        // With one pass for all points, no reader sees the new results of only a part of its interval.
        let mut recent = WrittenTimes::default();
        if self.old.is_none() && self.may_begin_old(Some(&writes), round.now_ns) {
            old = writes.times.clone();
        } else {
            recent = writes
                .times
                .select(TimeSpan::new(recent_ns, i64::MAX), |_| true);
        }

        let is_first = round
            .context
            .engine
            .job_ledger(&self.job)
            .waiting
            .is_empty();
        if !self.save(round.context, |ledger| ledger.waiting.merge(&old)) {
            return self.gathering.add(&writes, round.now_ns);
        }

        // The ledger has them now, so they need not hold back the settled time.
        let stored = LateWrites {
            since_ns: None,
            ..writes.with_times(WrittenTimes::default())
        };
        match &mut self.waiting_cause {
            cause if is_first => *cause = Some(stored),
            Some(cause) => cause.merge(&stored),
            None => {}
        }
        if recent.is_empty() {
            self.gathering.end_repeat();
        } else {
            self.recent = Some(Pass::new(writes.with_times(recent), None));
        }
    }

    /// Only clients must wait. Somebody has asked for a correction or a backfill, and other results have had their wait.
    fn may_begin_old(&self, cause: Option<&LateWrites>, now_ns: i64) -> bool {
        cause.is_some_and(|cause| !cause.via.is_empty()) || self.old_pace.allows(HOUR_NS, now_ns)
    }

    fn next_old_pass(&mut self, ledger: &JobLedger, round: &PlanningRound<'_>) -> Option<Pass> {
        let mut pass = Pass::new(LateWrites::certain(WrittenTimes::default(), i64::MAX), None);
        if let Some(progress) = &ledger.pass {
            pass.progress = progress.clone();
            return Some(pass);
        }

        if let Some(times) = ledger.missed.first() {
            pass.progress.whole = Some(*times);
            pass.progress.is_missed = true;
            let begin = |ledger: &mut JobLedger| {
                ledger.missed.retain(|missed| missed != times);
                ledger.pass = Some(pass.progress.clone());
            };
            return self.save(round.context, begin).then_some(pass);
        }

        if ledger.waiting.is_empty()
            || !self.may_begin_old(self.waiting_cause.as_ref(), round.now_ns)
        {
            return None;
        }
        pass.progress.points = ledger.waiting.clone();
        let begin = |ledger: &mut JobLedger| {
            ledger.waiting = WrittenTimes::default();
            ledger.pass = Some(pass.progress.clone());
        };
        if !self.save(round.context, begin) {
            return None;
        }

        pass.cause = self.waiting_cause.take().unwrap_or(pass.cause);
        if pass.cause.via.is_empty() {
            self.old_pace.take(HOUR_NS, round.now_ns);
        }
        Some(pass)
    }

    /// The failing ranges take turns.
    fn next_retry(&mut self, ledger: &JobLedger, now_ns: i64) -> Option<Pass> {
        let failing: Vec<TimeSpan> = ledger
            .outdated
            .iter()
            .filter(|outdated| {
                outdated.reason == OutdatedReason::Failing && outdated.until_ns > now_ns
            })
            .map(|outdated| outdated.times)
            .collect();
        if failing.is_empty() {
            self.retries.record(RunVerdict::Advance);
        }
        if failing.is_empty() || self.retries.is_backing_off() {
            return None;
        }

        let times = failing[self.retries.failures as usize % failing.len()];
        self.retries.record(RunVerdict::Retry);
        let cause = LateWrites::certain(WrittenTimes::default(), i64::MAX);
        Some(Pass {
            is_retry: true,
            ..Pass::new(cause, Some(times))
        })
    }

    pub fn end_step(&mut self, lane: Lane, mut end: StepEnd, context: &JobContext) {
        let Some(mut pass) = self.lane_mut(lane).take() else {
            return;
        };

        let has_failed = end.findings.iter().any(Finding::is_failing);
        if has_failed && self.retries.failures == 0 {
            self.retries.record(RunVerdict::Retry);
        }
        pass.paused_until =
            (has_failed && pass.has_just_failed).then(|| Instant::now() + FAILURE_PAUSE);
        pass.has_just_failed = has_failed;
        pass.progress.reached_ns = end.reached_ns;
        pass.progress.results.merge(&end.results);

        if pass.cause.is_certain {
            self.report_outdated(&pass.cause, end.outdated_results, context);
        } else {
            // The runs have probably seen these points, so a refusal is no reason for a warning.
            end.findings
                .retain(|finding| !finding.is_outdated() || finding.is_failing());
        }
        self.findings.append(&mut end.findings);

        let is_stored = lane == Lane::Old && !pass.is_retry;
        if end.reached_ns.is_none() {
            return self.end_pass(lane, pass, is_stored, context);
        }
        if is_stored && self.saved.elapsed() >= SAVE_INTERVAL {
            self.save(context, |ledger| ledger.pass = Some(pass.progress.clone()));
        }
        *self.lane_mut(lane) = Some(pass);
    }

    fn end_pass(&mut self, lane: Lane, pass: Pass, is_stored: bool, context: &JobContext) {
        // The results must be on record as unsettled before the ledger forgets them.
        let results = LateWrites {
            until_ns: context.engine.now_ns(),
            ..pass
                .cause
                .passed_on(JobKey::new(&self.job), pass.progress.results)
        };
        context
            .write_inboxes
            .report_durably(&results, &context.engine);

        if lane == Lane::Recent {
            self.gathering.end_repeat();
        }
        if is_stored || !self.findings.is_empty() {
            self.save(context, |ledger| {
                ledger.pass.take_if(|_| is_stored);
            });
        }
    }

    fn report_outdated(&self, cause: &LateWrites, results: WrittenTimes, context: &JobContext) {
        let outdated = LateWrites {
            is_outdated: true,
            ..cause.passed_on(JobKey::new(&self.job), results)
        };
        context.write_inboxes.report(&outdated, None);
    }

    /// Stores the findings together with a change. Returns false if that fails.
    fn save(&mut self, context: &JobContext, change: impl FnOnce(&mut JobLedger)) -> bool {
        let is_saved = ledger::update(&self.job, context, |ledger| {
            for finding in &self.findings {
                ledger::record(&mut ledger.outdated, finding);
            }
            change(ledger);
        });

        self.saved = Instant::now();
        if is_saved {
            self.findings.clear();
        }
        is_saved
    }
}
