//! Chooses the passes of the old lane from a job's ledger, and says when they must wait.

use std::collections::BTreeMap;

use points::calendar::HOUR_NS;
use storage::{Backfilled, Engine, JobLedger, OutdatedReason, TimeSpan, WrittenTimes};

use super::{Pass, StaleRanges, ledger};
use crate::job::{Job, JobContext, PlanningRound, RunVerdict};
use crate::late_writes::LateWrites;
use crate::table::JobTable;

impl StaleRanges {
    /// Returns false if it must be tried again later.
    pub fn add_missed(&self, times: TimeSpan, context: &JobContext) -> bool {
        ledger::update(&self.job, context, |ledger| {
            ledger::add_missed(ledger, times)
        })
    }

    /// Returns true if the old lane is at work, or about to be, on anything but a retry.
    fn has_old_work(&self, engine: &Engine) -> bool {
        let ledger = engine.job_ledger(&self.job);
        let now_ns = engine.now_ns();
        ledger.pass.is_some() || ledger.missed.iter().any(|times| times.last <= now_ns)
    }

    /// The first of the missed own times that have not been computed yet.
    pub fn first_missed_ns(&self, engine: &Engine) -> Option<i64> {
        let ledger = engine.job_ledger(&self.job);
        let begun = ledger
            .pass
            .as_ref()
            .and_then(|pass| pass.reached_ns.max(Some(pass.whole?.first)));
        ledger
            .missed
            .iter()
            .map(|times| times.first)
            .chain(begun)
            .min()
    }

    /// Only clients must wait. Somebody has asked for a correction or a backfill, and other results have had their wait.
    pub(super) fn may_begin_old(&self, cause: Option<&LateWrites>, now_ns: i64) -> bool {
        cause.is_some_and(|cause| !cause.via.is_empty()) || self.old_pace.allows(HOUR_NS, now_ns)
    }

    /// What lies after `finished_ns` stays in the ledger. The regular runs may be behind it because the clock is, as after a
    /// start without a network.
    pub(super) fn next_old_pass(
        &mut self,
        ledger: &JobLedger,
        finished_ns: i64,
        round: &PlanningRound<'_>,
    ) -> Option<Pass> {
        let past = TimeSpan::new(i64::MIN, finished_ns);
        let mut pass = Pass::new(LateWrites::certain(WrittenTimes::default(), i64::MAX), None);
        if let Some(progress) = &ledger.pass {
            pass.progress = progress.clone();
            if progress
                .points
                .spans()
                .chain(progress.whole)
                .all(|times| past.covers(times))
            {
                return Some(pass);
            }
            self.save(round.context, ledger::put_pass_back);
            return None;
        }

        if let Some(times) = ledger.missed.iter().find(|times| past.covers(**times)) {
            pass.progress.whole = Some(*times);
            pass.progress.is_missed = true;
            // Like a backfill, the pass reads the points as they are from now on.
            let computed = Backfilled {
                times: *times,
                at_ns: round.now_ns,
                later_starts: BTreeMap::new(),
            };
            let begin = |ledger: &mut JobLedger| {
                ledger.missed.retain(|missed| missed != times);
                ledger::add_backfilled(ledger, &computed);
                ledger.pass = Some(pass.progress.clone());
            };
            return self.save(round.context, begin).then_some(pass);
        }

        pass.progress.points = ledger.waiting.select(past, |_| true);
        if pass.progress.points.is_empty()
            || !self.may_begin_old(self.waiting_cause.as_ref(), round.now_ns)
        {
            return None;
        }
        let future = TimeSpan::new(finished_ns.saturating_add(1), i64::MAX);
        let begin = |ledger: &mut JobLedger| {
            ledger.waiting = ledger.waiting.select(future, |_| true);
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
    pub(super) fn next_retry(&mut self, ledger: &JobLedger, now_ns: i64) -> Option<Pass> {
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
}

/// Holds back the old lane of each job whose writers have yet to finish theirs. A writer that is failing holds up nobody.
pub fn wait_for_writers<J: Job>(jobs: &mut JobTable<J>, engine: &Engine) {
    let are_busy = jobs.entries.iter_mut().map(|entry| {
        let stale = entry.job.stale_ranges();
        entry.attempts.failures == 0 && stale.is_some_and(|stale| stale.has_old_work(engine))
    });
    let waits = jobs.order.has_busy_writer(are_busy);

    for (entry, waits_for_writers) in jobs.entries.iter_mut().zip(waits) {
        if let Some(stale) = entry.job.stale_ranges() {
            stale.waits_for_writers = waits_for_writers;
        }
    }
}
