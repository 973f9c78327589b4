//! Divides a backfill into steps. These functions depend only on the backfill's record and the existing points.

use std::ops::Range;
use std::time::Duration;

use influxql::Period;
use query::plan::READING_DELAY_NS;
use storage::BackfillRange;

use crate::queries::schedule::Schedule;

/// The step size grows after a step that is faster than this.
const MIN_STEP_DURATION: Duration = Duration::from_secs(1);
/// The step size shrinks after a step that is slower than this.
const MAX_STEP_DURATION: Duration = Duration::from_secs(5);

/// The time range of a backfill: all finished intervals that overlap the requested range. `oldest` is the time of the
/// oldest point; without one, there is nothing to compute.
#[must_use]
pub fn aligned_range(
    schedule: &Schedule,
    range: &BackfillRange,
    oldest: Option<i64>,
    now: i64,
) -> Range<i64> {
    let current_start = schedule.interval_start(now);
    let end = schedule.first_start_from(range.to_ns).min(current_start);
    let Some(oldest) = oldest else {
        return end..end;
    };
    let from = range.from_ns.unwrap_or(oldest).max(oldest);
    schedule.interval_start(from).min(end)..end
}

/// Returns the time range of the next step, which covers up to `count` of the remaining intervals, or `None` if nothing
/// remains.
///
/// `allowed_from` is the start of the first interval that can be computed, meaning that its source points still exist
/// and the target still accepts its results. `next_point` finds the first point at or after a given time.
#[must_use]
pub fn next_step(
    schedule: &Schedule,
    remaining: &Range<i64>,
    allowed_from: i64,
    next_point: impl Fn(i64) -> Option<i64>,
    count: i64,
) -> Option<Range<i64>> {
    let allowed_from = allowed_from.max(remaining.start);
    let first_result = if schedule.following.is_some() {
        // A value may hold in an interval without points, and the reading that closes an interval lies after it.
        let point = next_point(allowed_from.saturating_sub(schedule.hold_limit_ns()))?;
        point.saturating_sub(READING_DELAY_NS)
    } else {
        // Search from the earliest time that a run covers. A query that looks back can produce a result for an interval
        // that has no points itself.
        next_point(schedule.covered_start(allowed_from))?
    };

    let start = schedule.interval_start(first_result).max(allowed_from);
    if start >= remaining.end {
        return None;
    }
    Some(start..schedule.advance(start, count).min(remaining.end))
}

/// The time ranges of the scheduled runs that would have computed `times`.
#[must_use]
pub fn scheduled_runs(schedule: &Schedule, times: &Range<i64>) -> Vec<Range<i64>> {
    // Ignore an `EVERY` that is shorter than the interval: the run at the end of an interval supersedes earlier runs.
    let is_longer = |every: &Period| every.mean_nanos() > schedule.interval.mean_nanos();
    let schedule = Schedule {
        resample_every: schedule.resample_every.filter(is_longer),
        ..*schedule
    };
    let mut runs = Vec::new();
    let mut checkpoint = schedule.checkpoint_for(times.start);
    while checkpoint < times.end {
        let due = schedule.next_due(checkpoint).min(times.end);
        if schedule.covers_earlier_intervals() {
            runs.extend(schedule.run_range(due, due));
        } else {
            runs.push(checkpoint..due);
        }
        checkpoint = due;
    }
    runs
}

/// The number of intervals in the step after one of `intervals` that took `elapsed`.
#[must_use]
pub fn next_step_size(intervals: i64, elapsed: Duration) -> i64 {
    match elapsed {
        elapsed if elapsed < MIN_STEP_DURATION => intervals.saturating_mul(2),
        elapsed if elapsed > MAX_STEP_DURATION => (intervals / 2).max(1),
        _ => intervals,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queries::schedule::Following;

    const MINUTE: i64 = 60_000_000_000;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;

    fn hourly() -> Schedule {
        Schedule {
            interval: Period::Fixed(HOUR),
            offset: 0,
            resample_every: None,
            resample_for: None,
            zone: None,
            previous_intervals: 0,
            following: None,
        }
    }

    /// All steps of a backfill over `range` with points at the given times.
    fn steps(schedule: &Schedule, range: Range<i64>, points: &[i64]) -> Vec<Range<i64>> {
        let next_point = |time| points.iter().copied().find(|point| *point >= time);
        let mut remaining = range;
        let mut steps = Vec::new();
        while let Some(step) = next_step(schedule, &remaining, i64::MIN, next_point, 2) {
            remaining.start = step.end;
            steps.push(step);
        }
        steps
    }

    #[test]
    fn backfill_covers_only_finished_intervals() {
        let now = 10 * HOUR + MINUTE;
        let minutes = |from_ns, to_ns, oldest| {
            let range = BackfillRange { from_ns, to_ns };
            let times = aligned_range(&hourly(), &range, oldest, now);
            (times.start / MINUTE, times.end / MINUTE)
        };
        assert_eq!(minutes(None, now, Some(2 * HOUR + 5)), (120, 600));
        assert_eq!(
            minutes(Some(3 * HOUR + 5), 4 * HOUR + 1, Some(0)),
            (180, 300)
        );
        assert_eq!(minutes(Some(3 * HOUR), 4 * HOUR, Some(0)), (180, 240));
        // The backfill never starts before the oldest point.
        assert_eq!(minutes(Some(0), now, Some(9 * HOUR)), (540, 600));
        assert_eq!(minutes(None, now, None), (600, 600));
        assert_eq!(minutes(None, 2 * HOUR, Some(5 * HOUR)), (120, 120));
    }

    #[test]
    fn steps_skip_gaps_without_points() {
        let points = [0, 5 * HOUR + 1, 9 * DAY, 30 * DAY];
        let to_hours = |steps: Vec<Range<i64>>| -> Vec<(i64, i64)> {
            let steps = steps.iter();
            steps
                .map(|step| (step.start / HOUR, step.end / HOUR))
                .collect()
        };
        let plain = steps(&hourly(), 0..10 * DAY, &points);
        assert_eq!(to_hours(plain), [(0, 2), (5, 7), (216, 218)]);
        // With `RESAMPLE FOR 3h`, the runs for the two hours after a point still cover that point.
        let resampling = Schedule {
            resample_for: Some(Period::Fixed(3 * HOUR)),
            ..hourly()
        };
        let steps = steps(&resampling, 0..10 * DAY, &points);
        assert_eq!(
            to_hours(steps),
            [(0, 2), (2, 4), (5, 7), (7, 9), (216, 218), (218, 220)]
        );
    }

    #[test]
    fn steps_of_totals_include_the_intervals_that_a_reading_closes_or_in_which_a_value_holds() {
        let start_hours = |hold_limit_ns| -> Vec<i64> {
            let schedule = Schedule {
                following: Some(Following { hold_limit_ns }),
                ..hourly()
            };
            let steps = steps(&schedule, 0..DAY, &[MINUTE, 10 * HOUR, DAY]);
            steps.iter().map(|step| step.start / HOUR).collect()
        };

        assert_eq!(start_hours(0), [0, 9, 23]);
        assert_eq!(start_hours(4 * HOUR), [0, 2, 4, 9, 11, 13, 23]);
    }

    #[test]
    fn steps_skip_expired_intervals() {
        let step_from =
            |allowed_from, remaining| next_step(&hourly(), &remaining, allowed_from, Some, 1);
        assert_eq!(step_from(4 * HOUR, 0..DAY), Some(4 * HOUR..5 * HOUR));
        assert_eq!(step_from(2 * DAY, 0..DAY), None);
    }

    #[test]
    fn daily_and_monthly_steps_are_contiguous_in_a_time_zone() {
        for (interval, count) in [(Period::Fixed(DAY), 1_000), (Period::Months(1), 33)] {
            let schedule = Schedule {
                interval,
                zone: influxql::find_zone("Europe/Rome"),
                ..hourly()
            };
            let start = schedule.interval_start(18_000 * DAY);
            let end = schedule.interval_start(19_000 * DAY);
            let (mut time, mut steps) = (start, 0);
            while let Some(step) = next_step(&schedule, &(time..end), i64::MIN, Some, 1) {
                assert_eq!(step.start, time);
                assert_eq!(
                    scheduled_runs(&schedule, &step),
                    std::slice::from_ref(&step)
                );
                time = step.end;
                steps += 1;
            }
            assert_eq!((time, steps), (end, count));
        }
    }

    #[test]
    fn backfill_is_split_into_runs_according_to_the_resample_clause() {
        let run_hours = |every: Option<i64>, resample_for: Option<i64>| {
            let schedule = Schedule {
                resample_every: every.map(Period::Fixed),
                resample_for: resample_for.map(Period::Fixed),
                ..hourly()
            };
            let runs = scheduled_runs(&schedule, &(4 * HOUR..7 * HOUR));
            let runs = runs.iter().map(|run| (run.start / HOUR, run.end / HOUR));
            runs.collect::<Vec<_>>()
        };
        assert_eq!(run_hours(None, None), [(4, 5), (5, 6), (6, 7)]);
        assert_eq!(run_hours(Some(MINUTE), None), [(4, 5), (5, 6), (6, 7)]);
        assert_eq!(run_hours(None, Some(2 * HOUR)), [(3, 5), (4, 6), (5, 7)]);
        // The last run is truncated at the end of the backfill.
        assert_eq!(run_hours(Some(2 * HOUR), None), [(4, 6), (5, 7)]);
    }

    #[test]
    fn step_size_adapts_to_duration() {
        assert_eq!(next_step_size(16, Duration::ZERO), 32);
        assert_eq!(next_step_size(32, MIN_STEP_DURATION), 32);
        assert_eq!(next_step_size(32, 2 * MAX_STEP_DURATION), 16);
        assert_eq!(next_step_size(1, 2 * MAX_STEP_DURATION), 1);
    }
}
