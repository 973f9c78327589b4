//! Plans the next run of a continuous query. These are pure functions of its state.

use std::ops::Range;

use super::schedule::Schedule;
use super::sources::SourceRetention;
use crate::job::PendingWork;

/// The state of a query at planning time. Times are nanoseconds since 1970.
#[derive(Debug, Clone)]
pub struct RunCandidate {
    pub schedule: Schedule,
    /// When the query was created. Intervals that ended earlier are not computed.
    pub created: i64,
    /// The recorded time of the last run; `None` before the first.
    pub last_run: Option<i64>,
    /// The number of failures since the last successful run.
    pub failures: u32,
    /// The shortest duration of the sources' policies; `i64::MAX` if no points expire.
    pub source_duration_ns: i64,
    /// The retention cutoff of the sources. Every source still retains its points from this time on.
    pub retained_since: i64,
    /// Like `retained_since`, but with the expired points that are kept for the first run of an interval.
    pub kept_since: i64,
    /// Points before this time may have expired already, under a shorter retention policy that was later lengthened.
    pub expired_before: i64,
}

/// A run that may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedRun {
    /// The time at which the run was due.
    pub due: i64,
    /// The time to record when the run has ended.
    pub checkpoint: i64,
    /// The time range to compute; `None` if no interval has ended.
    pub times: Option<Range<i64>>,
    /// The part of `times` that has been finished before, if the query follows series whose points can expire.
    pub repeated: Option<Range<i64>>,
    /// The time range that is skipped permanently because it is too old.
    pub skipped: Option<Range<i64>>,
}

impl RunCandidate {
    /// When the next run was due, if an interval has ended that it will compute. Readers wait for that run, even while
    /// it fails.
    #[must_use]
    pub fn pending(&self, now: i64, catch_up_max: i64) -> PendingWork {
        let due = self.next_due(now, now.saturating_sub(catch_up_max));
        let due_ns = (due <= now && self.schedule.run_range(due, now).is_some()).then_some(due);
        PendingWork {
            due_ns,
            blocks_readers: due_ns.map(|due| due..i64::MAX),
        }
    }

    /// Plans the run that may start at `now`. Runs that were due more than `catch_up_max` ago are skipped. The query
    /// stops waiting for its writers once it is half of `catch_up_max` behind.
    #[must_use]
    pub fn plan(&self, wait_from: Option<i64>, now: i64, catch_up_max: i64) -> Option<PlannedRun> {
        let due = self.next_due(now, now.saturating_sub(catch_up_max));
        let wait_cutoff = now.saturating_sub(catch_up_max / 2);
        let until = wait_from.map_or(now, |from| wait_cutoff.max(from.saturating_sub(1)));
        let run = (due <= until).then(|| self.plan_run(due, until, now));
        run.filter(|run| run.times.is_some() || Some(run.checkpoint) != self.last_run)
    }

    /// The time at which the next run is due. It is never much earlier than `catch_up_from`.
    #[must_use]
    pub fn next_due(&self, now: i64, catch_up_from: i64) -> i64 {
        let created = self.created.min(now);
        match self.last_run {
            None if created >= catch_up_from => created,
            // The record of the last run is lost.
            None => self
                .schedule
                .next_due(self.schedule.checkpoint_for(catch_up_from)),
            // The last run is in the future, because the clock was wrong. Run now, which overwrites that record.
            Some(last_run) if last_run > now => now,
            // A last run that predates the query's creation belongs to an earlier query with the same name, so it is
            // ignored. A creation time in the future comes from a wrong clock, and is ignored too.
            Some(last_run) => {
                let created = Some(self.created).filter(|created| *created <= now);
                let min_checkpoint = self
                    .schedule
                    .checkpoint_for(created.unwrap_or(catch_up_from).max(catch_up_from));
                self.schedule.next_due(last_run.max(min_checkpoint))
            }
        }
    }

    /// Plans the run that was due at `due`. It covers the intervals that have ended by `until`.
    fn plan_run(&self, due: i64, until: i64, now: i64) -> PlannedRun {
        // After each failure, compute half as much, in case the run was too large.
        let until = due + ((until - due) >> self.failures.min(62));
        let times = self.schedule.run_range(due, until);
        let readable = times
            .clone()
            .and_then(|times| match self.schedule.following {
                Some(_) => self.readable_range_of_totals(times, due, now),
                None => self.readable_range(times, now),
            });
        // If nothing can be computed, the whole range is skipped.
        let computed_from = match (&readable, &times) {
            (Some(readable), _) => Some(readable.start),
            (None, Some(times)) => Some(times.end),
            (None, None) => None,
        };
        PlannedRun {
            due,
            checkpoint: self.schedule.checkpoint_for(until),
            skipped: computed_from.and_then(|from| self.skipped_range(from)),
            repeated: readable
                .as_ref()
                .and_then(|times| self.repeated_range(times, due)),
            times: readable,
        }
    }

    /// Trims a time range to the part whose source points still exist. This keeps a result that is computed from partly
    /// expired data from replacing a complete one.
    fn readable_range(&self, times: Range<i64>, now: i64) -> Option<Range<i64>> {
        let retention_ns = now.saturating_sub(self.retained_since);
        let schedule = &self.schedule;
        let intervals = i64::from(schedule.previous_intervals) + 1;
        let retained_from =
            if schedule.interval.mean_nanos().saturating_mul(intervals) <= retention_ns {
                schedule.first_complete_from(self.retained_since)
            } else {
                schedule.first_start_from(self.retained_since)
            };

        // Intervals that had not ended by the last run have no complete result yet, so computing them loses nothing.
        let unfinished = schedule.interval_start(self.last_run.unwrap_or(self.created));
        let start = self.first_overlong_start().map_or(retained_from, |start| {
            start.max(unfinished).min(retained_from)
        });
        let start = start.min(unfinished.max(schedule.first_complete_from(self.kept_since)));
        let intact_from = schedule
            .first_complete_from(self.expired_before)
            .min(unfinished);
        let readable = times.start.max(start).max(intact_from)..times.end;
        (!readable.is_empty()).then_some(readable)
    }

    /// Like [`RunCandidate::readable_range`], for a query that follows its series. It never computes an interval that has
    /// lost points, and does not repeat one in which an expired value may have held.
    fn readable_range_of_totals(
        &self,
        times: Range<i64>,
        due: i64,
        now: i64,
    ) -> Option<Range<i64>> {
        let schedule = &self.schedule;
        let mut start = times.start;
        // Only a backfill knows whether earlier intervals have results. A creation in the future comes from a wrong clock.
        if self.created <= now {
            start = start.max(schedule.interval_start(self.created));
        }
        let retention = self.retention();
        if retention.endangers_totals(schedule) {
            start = start
                .max(schedule.first_start_from(self.retained_since))
                .max(
                    retention
                        .intact_from(schedule)
                        .min(self.finished_until(due)),
                );
        }

        (start < times.end).then_some(start..times.end)
    }

    fn repeated_range(&self, times: &Range<i64>, due: i64) -> Option<Range<i64>> {
        let can_lose_points = self.retention().endangers_totals(&self.schedule);
        let repeated = times.start..times.end.min(self.finished_until(due));
        (can_lose_points && !repeated.is_empty()).then_some(repeated)
    }

    /// The end of the intervals that had ended by the last run. If the record is lost, all runs before `due` may have taken place.
    fn finished_until(&self, due: i64) -> i64 {
        self.schedule
            .interval_start(self.last_run.unwrap_or(due.saturating_sub(1)))
    }

    fn retention(&self) -> SourceRetention {
        SourceRetention {
            retained_since: self.retained_since,
            kept_since: self.kept_since,
            expired_before: self.expired_before,
            duration_ns: self.source_duration_ns,
        }
    }

    /// The start of the first interval that needs more than the retention period, such as a long month or a day of 25 hours.
    /// If its first points could not be kept for it, it is computed from those that exist, as in InfluxDB.
    fn first_overlong_start(&self) -> Option<i64> {
        let schedule = &self.schedule;
        let expiring = schedule.interval_start(self.retained_since);
        if schedule.interval.mean_nanos() > self.source_duration_ns {
            return Some(expiring);
        }

        // With a function such as `derivative`, a later interval needs the expiring one too.
        [expiring, schedule.first_complete_from(expiring)]
            .into_iter()
            .find(|start| {
                schedule.interval_end(*start).saturating_sub(expiring) > self.source_duration_ns
            })
    }

    /// The intervals between the last run and `until`.
    fn skipped_range(&self, until: i64) -> Option<Range<i64>> {
        let since = self
            .schedule
            .interval_start(self.last_run?.max(self.created));
        (since < until).then_some(since..until)
    }
}

#[cfg(test)]
mod tests;
