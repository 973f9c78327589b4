use std::collections::BTreeMap;

use influxql::Period;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::order::{DependencyLink, DependencyOrder};
use crate::queries::schedule::Following;

const SECOND: i64 = 1_000_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

fn minutely(last_run: Option<i64>) -> RunCandidate {
    RunCandidate {
        schedule: Schedule {
            interval: Period::Fixed(MINUTE),
            offset: 0,
            resample_every: None,
            resample_for: None,
            zone: None,
            previous_intervals: 0,
            following: None,
        },
        created: 0,
        last_run,
        failures: 0,
        source_duration_ns: i64::MAX,
        retained_since: i64::MIN,
        kept_since: i64::MAX / 2,
        expired_before: i64::MIN,
    }
}

/// The runs of two queries, the second of which reads what the first one writes.
fn plan_chain(queries: &[RunCandidate; 2], now: i64, catch_up_max: i64) -> [Option<PlannedRun>; 2] {
    let (writers, readers) = (vec![0], vec![1]);
    let order = DependencyOrder::from_links(2, vec![DependencyLink { writers, readers }]);
    let wait_times = order.wait_times(
        &queries
            .each_ref()
            .map(|query| query.pending(now, catch_up_max)),
    );
    [0, 1].map(|index| queries[index].plan(wait_times[index], now, catch_up_max))
}

fn single_run(candidate: RunCandidate, now: i64) -> Option<PlannedRun> {
    candidate.plan(None, now, DAY)
}

#[test]
fn query_is_due_when_an_interval_has_ended() {
    let now = 10 * MINUTE + 5 * SECOND;
    let run = single_run(minutely(Some(9 * MINUTE)), now).unwrap();
    assert_eq!(run.times, Some(9 * MINUTE..10 * MINUTE));
    assert_eq!((run.checkpoint, run.skipped), (10 * MINUTE, None));
    assert_eq!(single_run(minutely(Some(10 * MINUTE)), now), None);
    assert_eq!(
        minutely(Some(9 * MINUTE)).pending(now, DAY).due_ns,
        Some(10 * MINUTE)
    );
}

#[test]
fn new_query_starts_at_creation_time() {
    let query = RunCandidate {
        created: 7 * MINUTE + 1,
        ..minutely(None)
    };
    let run = single_run(query.clone(), 7 * MINUTE + 9 * SECOND).unwrap();
    assert_eq!((run.times, run.checkpoint), (None, 7 * MINUTE));
    // If the first planning round is late, the run still starts at the creation time.
    let run = single_run(query, 9 * MINUTE).unwrap();
    assert_eq!(run.times, Some(7 * MINUTE..9 * MINUTE));
}

#[test]
fn query_created_with_clock_ahead_still_runs() {
    let future_query = |last_run| RunCandidate {
        created: 5 * HOUR,
        ..minutely(last_run)
    };
    let first = single_run(future_query(None), 7 * MINUTE + 1).unwrap();
    assert_eq!((first.times, first.checkpoint), (None, 7 * MINUTE));
    let next = single_run(future_query(Some(first.checkpoint)), 8 * MINUTE + 1).unwrap();
    assert_eq!(next.times, Some(7 * MINUTE..8 * MINUTE));
}

#[test]
fn ignores_last_run_of_older_query_with_same_name() {
    let query = RunCandidate {
        created: 100 * MINUTE + 1,
        ..minutely(Some(5 * MINUTE))
    };
    let run = single_run(query, 101 * MINUTE).unwrap();
    assert_eq!(run.times, Some(100 * MINUTE..101 * MINUTE));
    assert_eq!(run.skipped, None);
}

#[test]
fn intervals_beyond_catch_up_are_skipped_and_reported() {
    let now = 3 * DAY;
    let run = single_run(minutely(Some(DAY)), now).unwrap();
    assert_eq!(run.times, Some(2 * DAY..now));
    assert_eq!(run.skipped, Some(DAY..2 * DAY));
    let run_without_record = single_run(minutely(None), now).unwrap();
    assert_eq!(
        (run_without_record.times, run_without_record.skipped),
        (Some(2 * DAY..now), None)
    );
}

#[test]
fn weekly_query_is_not_skipped_by_catch_up_limit() {
    let mut weekly = minutely(Some(7 * DAY));
    weekly.schedule.interval = Period::Fixed(7 * DAY);
    let run = single_run(weekly, 14 * DAY + 3).unwrap();
    assert_eq!(run.times, Some(7 * DAY..14 * DAY));
    assert_eq!(run.skipped, None);
}

#[test]
fn future_last_run_is_reset() {
    let run = single_run(minutely(Some(900 * DAY)), 10 * MINUTE + 5).unwrap();
    assert_eq!((run.times, run.checkpoint), (None, 10 * MINUTE));
}

#[test]
fn partly_expired_intervals_are_not_recomputed() {
    let with_retention = |last_run, retained_since| RunCandidate {
        retained_since,
        ..minutely(Some(last_run))
    };
    let now = 20 * HOUR;
    let run = single_run(with_retention(0, 17 * HOUR), now).unwrap();
    assert_eq!(run.times, Some(17 * HOUR..now));
    assert_eq!(run.skipped, Some(0..17 * HOUR));
    // With `FOR`, the expired intervals were already computed by earlier runs, so none is reported as skipped.
    let mut resampling = with_retention(now - MINUTE, 17 * HOUR);
    resampling.schedule.resample_for = Some(Period::Fixed(5 * HOUR));
    let run = single_run(resampling, now).unwrap();
    assert_eq!((run.times, run.skipped), (Some(17 * HOUR..now), None));
    let mut daily = with_retention(0, 0);
    daily.schedule.interval = Period::Fixed(DAY);
    let run = single_run(daily.clone(), DAY + HOUR).unwrap();
    assert_eq!(run.times, Some(0..DAY));
    daily.retained_since = HOUR;
    let run = single_run(daily.clone(), DAY + HOUR).unwrap();
    assert_eq!((run.times, run.skipped), (None, Some(0..DAY)));
    daily.retained_since = DAY - 2 * HOUR;
    daily.source_duration_ns = 2 * HOUR;
    let run = single_run(daily, DAY + 1).unwrap();
    assert_eq!(
        run.times,
        Some(0..DAY),
        "as in InfluxDB, since the interval is never complete"
    );
}

#[test]
fn late_first_run_reads_the_points_that_were_kept_for_it_but_a_repeat_does_not() {
    let mut query = RunCandidate {
        retained_since: 17 * HOUR,
        kept_since: 0,
        source_duration_ns: 3 * HOUR,
        ..minutely(Some(HOUR))
    };
    query.schedule.resample_for = Some(Period::Fixed(HOUR));

    let run = single_run(query, 20 * HOUR).unwrap();

    assert_eq!((run.times, run.skipped), (Some(HOUR..20 * HOUR), None));
}

fn nanoseconds(time: &str) -> i64 {
    let time = chrono::DateTime::parse_from_rfc3339(time).unwrap();
    time.timestamp_nanos_opt().unwrap()
}

#[test]
fn interval_that_outlasts_the_retention_is_computed_once_and_not_resampled() {
    let december = "2027-11-30T23:00:00Z";
    let day_of_25_hours = "2027-10-30T22:00:00Z";
    let march = "2027-02-28T23:00:00Z";
    for (interval, start, previous_intervals, duration, partition) in [
        (Period::Months(1), december, 0, 30 * DAY, DAY),
        (Period::Months(1), december, 0, 7 * DAY, DAY),
        (Period::Months(1), december, 1, 30 * DAY, DAY),
        (Period::Months(1), december, 1, 60 * DAY, DAY),
        (Period::Months(1), march, 0, 30 * DAY, DAY),
        (Period::Fixed(DAY), day_of_25_hours, 0, DAY, HOUR),
    ] {
        let start = nanoseconds(start);
        let schedule = Schedule {
            interval,
            offset: 0,
            resample_every: Some(Period::Fixed(HOUR)),
            resample_for: Some(Period::Months(3)),
            zone: time_zones::Zone::find("Europe/Berlin"),
            previous_intervals,
            following: None,
        };
        let computed_from = |last_run: i64, now: i64| {
            let query = RunCandidate {
                schedule,
                source_duration_ns: duration,
                retained_since: (now - duration) / partition * partition,
                ..minutely(Some(last_run))
            };
            Some(single_run(query, now)?.times?.start)
        };

        let end = schedule.interval_end(start);
        let before = end - HOUR;
        let case = format!("{schedule:?} from {start}, {duration}");
        for delay in [0, HOUR, 2 * HOUR] {
            assert_eq!(computed_from(before, end + delay), Some(start), "{case}");
        }
        // A month that has all of its own points may be computed again.
        if duration < end - start {
            assert_eq!(computed_from(end, end + HOUR), Some(end), "{case}");
        }
    }
}

#[test]
fn resampling_does_not_recompute_intervals_whose_points_have_expired() {
    let now = 20 * HOUR;
    let mut query = minutely(Some(now - MINUTE));
    query.schedule.resample_for = Some(Period::Fixed(5 * HOUR));
    query.expired_before = 17 * HOUR + 1;
    let start = |query: &RunCandidate| single_run(query.clone(), now).unwrap().times.unwrap().start;
    assert_eq!(start(&query), 17 * HOUR + MINUTE);
    query.schedule.previous_intervals = 1;
    assert_eq!(start(&query), 17 * HOUR + 2 * MINUTE);
    query.expired_before = now;
    assert_eq!(start(&query), now - MINUTE);
}

/// A query that stores daily totals, and last ran at the start of day 99.
fn daily_totals(hold_limit_ns: i64) -> RunCandidate {
    let mut query = minutely(Some(99 * DAY));
    query.schedule.interval = Period::Fixed(DAY);
    query.schedule.following = Some(Following { hold_limit_ns });
    query
}

/// The days that the run at the start of day 100 computes, and those of them that it repeats.
fn planned_days(query: &RunCandidate) -> [Option<Range<i64>>; 2] {
    let run = query.plan(None, 100 * DAY, 100 * DAY).unwrap();
    [run.times, run.repeated].map(|times| times.map(|times| times.start / DAY..times.end / DAY))
}

#[test]
fn run_of_totals_begins_an_interval_earlier_but_not_before_the_creation() {
    let mut query = daily_totals(0);
    assert_eq!(planned_days(&query), [Some(98..100), None]);

    query.schedule.resample_every = Some(Period::Fixed(HOUR));
    query.last_run = Some(100 * DAY - HOUR);
    assert_eq!(planned_days(&query), [Some(98..100), None]);

    query.schedule.resample_for = Some(Period::Fixed(7 * DAY));
    assert_eq!(planned_days(&query), [Some(93..100), None]);

    query.created = 99 * DAY + HOUR;
    assert_eq!(planned_days(&query), [Some(99..100), None]);
}

#[test]
fn run_of_totals_does_not_repeat_intervals_in_which_an_expired_value_may_have_held() {
    let mut query = daily_totals(5 * DAY);
    query.schedule.resample_for = Some(Period::Fixed(40 * DAY));
    query.expired_before = 80 * DAY + 1;
    assert_eq!(planned_days(&query), [Some(86..100), Some(86..99)]);

    query.source_duration_ns = 10 * DAY;
    query.retained_since = 90 * DAY;
    assert_eq!(planned_days(&query), [Some(95..100), Some(95..99)]);

    // Losing the record does not make a finished interval a new one.
    let without_record = RunCandidate {
        last_run: None,
        ..query.clone()
    };
    let run = single_run(without_record, 100 * DAY).unwrap();
    assert_eq!(run.repeated, Some(95 * DAY..99 * DAY));

    query.last_run = Some(92 * DAY);

    assert_eq!(planned_days(&query), [Some(92..100), None]);
}

#[test]
fn run_of_totals_skips_an_interval_that_outlasts_a_shortened_policy() {
    let query = RunCandidate {
        source_duration_ns: 2 * HOUR,
        retained_since: 100 * DAY - 2 * HOUR,
        ..daily_totals(0)
    };

    let run = single_run(query, 100 * DAY).unwrap();

    assert_eq!((run.times, run.skipped), (None, Some(99 * DAY..100 * DAY)));
}

#[test]
fn query_is_run_after_the_query_that_writes_its_source() {
    let now = 10 * MINUTE;
    let planned = |writer, reader| {
        let runs = plan_chain(&[minutely(Some(writer)), minutely(Some(reader))], now, DAY);
        runs.map(|run| run?.times)
    };
    let (last_run, earlier) = (now - MINUTE, now - 4 * MINUTE);
    assert_eq!(planned(last_run, last_run), [Some(last_run..now), None]);
    assert_eq!(planned(now, last_run), [None, Some(last_run..now)]);
    assert_eq!(planned(last_run, earlier)[1], Some(earlier..last_run));
}

#[test]
fn dependent_query_is_delayed_by_at_most_half_of_the_catch_up_limit() {
    let now = 9 * DAY;
    let cutoff = now - DAY / 2;
    let [_, run] = plan_chain(
        &[minutely(Some(0)), minutely(Some(cutoff - MINUTE))],
        now,
        DAY,
    );
    assert_eq!(run.unwrap().times, Some(cutoff - MINUTE..cutoff));
}

#[test]
fn time_range_of_a_run_is_halved_after_each_failure() {
    let failed = |failures| RunCandidate {
        failures,
        ..minutely(Some(0))
    };
    let ends = [0, 1, 2, 10, 99].map(|failures| {
        let run = single_run(failed(failures), 17 * MINUTE).unwrap();
        assert_eq!(run.checkpoint, run.times.as_ref().unwrap().end);
        run.checkpoint / MINUTE
    });
    assert_eq!(ends, [17, 9, 5, 1, 1]);
}

/// A simulation with a clock and two queries, the second of which reads the output of the first.
struct Simulation {
    now: i64,
    queries: [RunCandidate; 2],
    running: [Option<PlannedRun>; 2],
    /// For each query, maps the start of each interval to the number of source points that its last computation
    /// saw. The first query writes one point per interval.
    points: [BTreeMap<i64, usize>; 2],
}

impl Simulation {
    /// Finishes the running queries, with success or failure, and starts those that are due.
    fn poll(&mut self, succeeds: [bool; 2]) {
        for index in [0, 1] {
            let Some(run) = self.running[index].take() else {
                continue;
            };
            let query = &mut self.queries[index];
            if !succeeds[index] {
                query.failures += 1;
                continue;
            }
            query.failures = 0;
            self.complete(index, &run);
        }
        let runs = plan_chain(&self.queries, self.now, 3650 * DAY)
            .into_iter()
            .enumerate();
        for (index, run) in runs.filter_map(|(index, run)| Some((index, run?))) {
            if run.times.is_none() {
                self.complete(index, &run);
                continue;
            }
            self.running[index] = Some(run);
        }
    }

    fn complete(&mut self, index: usize, run: &PlannedRun) {
        assert_eq!(run.skipped, None);
        self.queries[index].last_run = Some(run.checkpoint);
        let Some(times) = run.times.clone() else {
            return;
        };
        let schedule = self.queries[index].schedule;
        let mut start = times.start;
        while start < times.end {
            let end = schedule.first_start_from(start + 1);
            let count = match index {
                0 => 1,
                _ => self.points[0].range(start..end).count(),
            };
            self.points[index].insert(start, count);
            start = end;
        }
    }
}

proptest! {
    #[test]
    fn failures_leave_no_interval_missing(
        (minutes, factor) in (1..6_i64, 1..5_usize),
        created in 0..100_000_i64,
        polls in vec((1..900_i64, any::<[bool; 2]>()), 1..60),
    ) {
        let mut queries = [minutely(None), minutely(None)];
        queries[0].schedule.interval = Period::Fixed(minutes * MINUTE);
        queries[1].schedule.interval = Period::Fixed(minutes * factor as i64 * MINUTE);
        let created = DAY + created * SECOND;
        queries.iter_mut().for_each(|query| query.created = created);
        let first_start = queries[1].schedule.first_start_from(created);
        let mut simulation = Simulation {
            now: created,
            queries,
            running: [None, None],
            points: Default::default(),
        };
        for (seconds, succeeds) in polls {
            simulation.now += seconds * SECOND;
            simulation.poll(succeeds);
        }
        // From here on, every run succeeds.
        for _ in 0..200 {
            simulation.poll([true, true]);
        }
        let schedule = simulation.queries[1].schedule;
        let mut start = first_start;
        while start + schedule.interval.mean_nanos() <= simulation.now {
            prop_assert_eq!(simulation.points[1].get(&start), Some(&factor), "from {}", start);
            start += schedule.interval.mean_nanos();
        }
    }
}
