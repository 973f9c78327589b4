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
mod old_lane;
mod pass;
pub mod report;

use std::time::{Duration, Instant};

use storage::{JobId, JobLedger, OutdatedReason, TimeSpan, WrittenTimes};

use self::gathering::{Gathering, Pace};
use self::ledger::Finding;
pub use self::old_lane::wait_for_writers;
pub use self::pass::{Pass, StepEnd};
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
    /// True while a job whose results this one reads has old ranges to compute. Its own would get partial results.
    waits_for_writers: bool,
    retries: RunAttempts,
    /// What the ledger lacks so far.
    findings: Vec<Finding>,
    /// The results that these findings leave outdated. Readers hear of them once the ledger has the cause.
    unreported: Vec<LateWrites>,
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
            waits_for_writers: false,
            retries: RunAttempts::default(),
            findings: Vec::new(),
            unreported: Vec::new(),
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

    /// Notes what the job has learnt outside a pass. `outdated` are those of its results that readers must hear of.
    pub fn add_finding(&mut self, finding: Finding, outdated: &LateWrites, context: &JobContext) {
        self.findings.push(finding);
        self.unreported
            .push(outdated.passed_on(JobKey::new(&self.job), outdated.times.clone()));
        self.save(context, |_| {});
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
            Lane::Old if self.waits_for_writers => &None,
            Lane::Old => &self.old,
        };
        pass.as_ref()
            .filter(|pass| pass.paused_until <= Some(Instant::now()))
    }

    fn lane_mut(&mut self, lane: Lane) -> &mut Option<Pass> {
        match lane {
            Lane::Recent => &mut self.recent,
            Lane::Old => &mut self.old,
        }
    }

    /// Begins the passes that are due. No step may be in progress. `period_ns` is the time between two regular runs,
    /// and those have come as far as the own time `finished_ns`.
    pub fn begin_passes(&mut self, period_ns: i64, finished_ns: i64, round: &PlanningRound<'_>) {
        if self.recent.is_none()
            && let Some(writes) = self.gathering.begin_repeat(period_ns, round.now_ns)
        {
            self.divide(writes, period_ns, round);
        }
        if let Some(arrived) = self.arrived.take() {
            arrived.add_to(&mut self.recent);
        }

        // What keeps failing must hold up nothing else.
        if !self.waits_for_writers && self.old.as_ref().is_none_or(|pass| pass.is_retry) {
            let ledger = round.context.engine.job_ledger(&self.job);
            self.old = self
                .next_old_pass(&ledger, finished_ns, round)
                .or(self.old.take());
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
            self.note_outdated(&pass.cause, &end.findings, end.outdated_results);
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

    fn note_outdated(&mut self, cause: &LateWrites, findings: &[Finding], results: WrittenTimes) {
        // A job that reads its own results shares their measurement with clients, so most readers want only those points.
        let own_times = findings.iter().filter_map(|finding| match finding {
            Finding::Outdated(outdated) if outdated.reason != OutdatedReason::ReadsOwnResults => {
                Some(outdated.times)
            }
            _ => None,
        });
        let Some(times) = own_times.reduce(TimeSpan::hull) else {
            return;
        };

        // Each report changes the ledgers of the readers, so the steps between two saves share one.
        let mut new = cause.passed_on(JobKey::new(&self.job), results);
        let is_own = |old: &mut LateWrites| {
            old.via == new.via && matches!(&old.outdated_by[..], [(job, _)] if *job == self.job)
        };
        let earlier = self.unreported.pop_if(is_own).unwrap_or_default();
        let all_times = earlier
            .outdated_by
            .iter()
            .map(|(_, times)| *times)
            .fold(times, TimeSpan::hull);
        new.merge(&earlier);
        new.outdated_by = vec![(self.job.clone(), all_times)];
        self.unreported.push(new);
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
            for outdated in self.unreported.drain(..) {
                context.write_inboxes.report(&outdated, None);
            }
        }
        is_saved
    }
}
