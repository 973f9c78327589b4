//! Divides a backfill into steps. These are pure functions of its record and of the existing points.

use std::ops::Range;
use std::time::{Duration, Instant};

use influxql::Period;
use storage::BackfillRange;

use crate::schedule::Schedule;

/// A step that took less is followed by a larger one.
const STEP_MIN: Duration = Duration::from_secs(1);
/// A step that took longer is followed by a smaller one.
const STEP_MAX: Duration = Duration::from_secs(5);
/// The delay after the first failure of a single interval, which doubles with each further failure.
const REST_MIN: Duration = Duration::from_secs(10);
const REST_MAX: Duration = Duration::from_secs(600);
/// The number of failures of a single interval, about an hour of them, after which a backfill gives up. Renames and the
/// backfills that read its results wait for it.
const FAILURES_MAX: u32 = 12;

/// The intervals of a backfill: all that contain a time of its range and have ended. `oldest` is the time of the oldest
/// point; without one, there is nothing to compute.
#[must_use]
pub fn intervals(
    schedule: &Schedule,
    range: &BackfillRange,
    oldest: Option<i64>,
    now: i64,
) -> Range<i64> {
    let ended = schedule.start_of(now);
    let end = schedule.first_from(range.to_ns).min(ended);
    let Some(oldest) = oldest else {
        return end..end;
    };
    let from = range.from_ns.unwrap_or(oldest).max(oldest);
    schedule.start_of(from).min(end)..end
}

/// The next `count` remaining intervals. `allowed` is the start of the first one whose points still exist and whose
/// results are still accepted. `next_point` finds the first point at or after a time. `None` if nothing remains.
#[must_use]
pub fn next(
    schedule: &Schedule,
    left: &Range<i64>,
    allowed: i64,
    next_point: impl Fn(i64) -> Option<i64>,
    count: i64,
) -> Option<Range<i64>> {
    let allowed = allowed.max(left.start);
    // An interval without points can have a result if the query looks back from it.
    let point = next_point(schedule.covers_from(allowed))?;
    let start = schedule.start_of(point).max(allowed);
    if start >= left.end {
        return None;
    }
    Some(start..schedule.skip(start, count).min(left.end))
}

/// The runs with which the query itself would have computed some intervals.
#[must_use]
pub fn runs(schedule: &Schedule, times: &Range<i64>) -> Vec<Range<i64>> {
    // Runs that come before the end of an interval are replaced by the one at its end.
    let is_longer = |every: &Period| every.mean() > schedule.interval.mean();
    let schedule = Schedule {
        every: schedule.every.filter(is_longer),
        ..*schedule
    };
    let mut runs = Vec::new();
    let mut last = schedule.noted(times.start);
    while last < times.end {
        let due = schedule.next(last).min(times.end);
        if schedule.looks_back() {
            runs.extend(schedule.range(due, due));
        } else {
            runs.push(last..due);
        }
        last = due;
    }
    runs
}

/// The size of the steps of one backfill, and when the next one may begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// The number of intervals.
    pub intervals: i64,
    failures: u32,
    rests_until: Option<Instant>,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            intervals: 1,
            failures: 0,
            rests_until: None,
        }
    }
}

impl Pace {
    #[must_use]
    pub fn rests(&self, now: Instant) -> bool {
        self.rests_until.is_some_and(|until| now < until)
    }

    #[must_use]
    pub fn gives_up(&self) -> bool {
        self.failures >= FAILURES_MAX
    }

    /// Adapts the size of the next step to the duration of this one.
    pub fn succeed(&mut self, took: Duration) {
        let intervals = match took {
            took if took < STEP_MIN => self.intervals.saturating_mul(2),
            took if took > STEP_MAX => self.intervals / 2,
            _ => self.intervals,
        };
        *self = Self {
            intervals: intervals.max(1),
            ..Self::default()
        };
    }

    /// Halves the next step in case this one was too large. Returns false if it was a single interval; the backfill
    /// then backs off.
    pub fn fail(&mut self, now: Instant) -> bool {
        if self.intervals > 1 {
            self.intervals /= 2;
            return true;
        }
        let rest = REST_MIN.saturating_mul(1 << self.failures.min(16));
        self.rests_until = Some(now + rest.min(REST_MAX));
        self.failures += 1;
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000_000_000;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;

    fn hourly() -> Schedule {
        Schedule {
            interval: Period::Fixed(HOUR),
            offset: 0,
            every: None,
            span: None,
            zone: None,
            previous_intervals: 0,
        }
    }

    /// All steps of a backfill over `range` with points at the given times.
    fn steps(schedule: &Schedule, range: Range<i64>, points: &[i64]) -> Vec<Range<i64>> {
        let next_point = |time| points.iter().copied().find(|point| *point >= time);
        let mut left = range;
        let mut steps = Vec::new();
        while let Some(step) = next(schedule, &left, i64::MIN, next_point, 2) {
            left.start = step.end;
            steps.push(step);
        }
        steps
    }

    #[test]
    fn whole_intervals_that_have_ended_are_computed() {
        let now = 10 * HOUR + MINUTE;
        let of = |from_ns, to_ns, oldest| {
            let range = BackfillRange { from_ns, to_ns };
            let times = intervals(&hourly(), &range, oldest, now);
            (times.start / MINUTE, times.end / MINUTE)
        };
        assert_eq!(of(None, now, Some(2 * HOUR + 5)), (120, 600));
        assert_eq!(of(Some(3 * HOUR + 5), 4 * HOUR + 1, Some(0)), (180, 300));
        assert_eq!(of(Some(3 * HOUR), 4 * HOUR, Some(0)), (180, 240));
        // Nothing lies before the oldest point.
        assert_eq!(of(Some(0), now, Some(9 * HOUR)), (540, 600));
        assert_eq!(of(None, now, None), (600, 600));
        assert_eq!(of(None, 2 * HOUR, Some(5 * HOUR)), (120, 120));
    }

    #[test]
    fn gaps_are_left_out() {
        let points = [0, 5 * HOUR + 1, 9 * DAY, 30 * DAY];
        let hours = |steps: Vec<Range<i64>>| -> Vec<(i64, i64)> {
            let steps = steps.iter();
            steps
                .map(|step| (step.start / HOUR, step.end / HOUR))
                .collect()
        };
        let plain = steps(&hourly(), 0..10 * DAY, &points);
        assert_eq!(hours(plain), [(0, 2), (5, 7), (216, 218)]);
        // The derivative of the hour after a point needs that point.
        let looks_back = Schedule {
            span: Some(Period::Fixed(3 * HOUR)),
            ..hourly()
        };
        let steps = steps(&looks_back, 0..10 * DAY, &points);
        assert_eq!(
            hours(steps),
            [(0, 2), (2, 4), (5, 7), (7, 9), (216, 218), (218, 220)]
        );
    }

    #[test]
    fn expired_times_are_left_out() {
        let next = |allowed, left| next(&hourly(), &left, allowed, Some, 1);
        assert_eq!(next(4 * HOUR, 0..DAY), Some(4 * HOUR..5 * HOUR));
        assert_eq!(next(2 * DAY, 0..DAY), None);
    }

    #[test]
    fn days_and_months_of_a_zone_follow_each_other() {
        for (interval, count) in [(Period::Fixed(DAY), 1_000), (Period::Months(1), 33)] {
            let schedule = Schedule {
                interval,
                zone: influxql::find_zone("Europe/Rome"),
                ..hourly()
            };
            let start = schedule.start_of(18_000 * DAY);
            let end = schedule.start_of(19_000 * DAY);
            let (mut at, mut steps) = (start, 0);
            while let Some(step) = next(&schedule, &(at..end), i64::MIN, Some, 1) {
                assert_eq!(step.start, at);
                assert_eq!(runs(&schedule, &step), std::slice::from_ref(&step));
                at = step.end;
                steps += 1;
            }
            assert_eq!((at, steps), (end, count));
        }
    }

    #[test]
    fn runs_are_those_of_the_query() {
        let of = |every: Option<i64>, span: Option<i64>| {
            let schedule = Schedule {
                every: every.map(Period::Fixed),
                span: span.map(Period::Fixed),
                ..hourly()
            };
            let runs = runs(&schedule, &(4 * HOUR..7 * HOUR));
            let runs = runs.iter().map(|run| (run.start / HOUR, run.end / HOUR));
            runs.collect::<Vec<_>>()
        };
        assert_eq!(of(None, None), [(4, 5), (5, 6), (6, 7)]);
        assert_eq!(of(Some(MINUTE), None), [(4, 5), (5, 6), (6, 7)]);
        assert_eq!(of(None, Some(2 * HOUR)), [(3, 5), (4, 6), (5, 7)]);
        // The last run is cut off where the backfill ends.
        assert_eq!(of(Some(2 * HOUR), None), [(4, 6), (5, 7)]);
    }

    #[test]
    fn steps_adapt_to_their_duration() {
        let now = Instant::now();
        let mut pace = Pace::default();
        for _ in 0..5 {
            pace.succeed(Duration::ZERO);
        }
        assert_eq!(pace.intervals, 32);
        pace.succeed(STEP_MIN);
        assert_eq!(pace.intervals, 32);
        pace.succeed(2 * STEP_MAX);
        assert_eq!(pace.intervals, 16);
        for _ in 0..4 {
            assert!(pace.fail(now));
        }
        assert!(!pace.rests(now));
        assert!(!pace.fail(now));
        assert!(pace.rests(now) && !pace.rests(now + REST_MIN));
        assert!(!pace.fail(now));
        assert!(pace.rests(now + REST_MIN) && !pace.gives_up());
        for _ in 2..FAILURES_MAX {
            pace.fail(now);
        }
        assert!(pace.gives_up());
        pace.succeed(STEP_MIN);
        assert!(!pace.rests(now) && pace.failures == 0);
    }
}
