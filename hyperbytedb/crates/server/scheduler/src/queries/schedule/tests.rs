use proptest::collection::vec;
use proptest::prelude::*;
use proptest::{option, sample::select};

use super::*;

const SECOND: i64 = 1_000_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

fn schedule(interval: i64) -> Schedule {
    Schedule {
        interval: Period::Fixed(interval),
        offset: 0,
        resample_every: None,
        resample_for: None,
        zone: None,
        previous_intervals: 0,
        following: None,
    }
}

/// The time range of a run at `now`, given the checkpoint of the previous run.
fn range_after(schedule: Schedule, checkpoint: i64, now: i64) -> Option<Range<i64>> {
    let due = schedule.next_due(checkpoint);
    assert!(due <= now, "the run is not due yet");
    schedule.run_range(due, now)
}

fn parse_time(text: &str) -> i64 {
    let time = chrono::DateTime::parse_from_rfc3339(text).unwrap();
    time.timestamp() * SECOND
}

#[test]
fn interval_is_computed_once_after_it_ends() {
    let plain = schedule(10 * MINUTE);
    // The first run only starts the schedule.
    assert_eq!(plain.run_range(12 * MINUTE, 12 * MINUTE), None);
    assert_eq!(plain.checkpoint_for(12 * MINUTE), 10 * MINUTE);
    assert_eq!(plain.next_due(10 * MINUTE), 20 * MINUTE);
    let computed = range_after(plain, 10 * MINUTE, 20 * MINUTE + 3);
    assert_eq!(computed, Some(10 * MINUTE..20 * MINUTE));
    assert_eq!(plain.checkpoint_for(20 * MINUTE + 3), 20 * MINUTE);
}

#[test]
fn missed_intervals_are_caught_up() {
    let computed = range_after(schedule(10 * MINUTE), 10 * MINUTE, 51 * MINUTE);
    assert_eq!(computed, Some(10 * MINUTE..50 * MINUTE));
}

#[test]
fn current_interval_is_recomputed_when_resample_every_is_short() {
    let frequent = Schedule {
        resample_every: Some(Period::Fixed(2 * MINUTE)),
        ..schedule(10 * MINUTE)
    };
    let computed = range_after(frequent, 10 * MINUTE, 12 * MINUTE);
    assert_eq!(computed, Some(10 * MINUTE..20 * MINUTE));
    // The last computation of an interval is at its end.
    let computed = range_after(frequent, 18 * MINUTE, 20 * MINUTE);
    assert_eq!(computed, Some(10 * MINUTE..20 * MINUTE));
}

#[test]
fn several_intervals_are_computed_at_once_when_resample_every_is_long() {
    let infrequent = Schedule {
        resample_every: Some(Period::Fixed(30 * MINUTE)),
        ..schedule(10 * MINUTE)
    };
    let computed = range_after(infrequent, 30 * MINUTE, 60 * MINUTE);
    assert_eq!(computed, Some(30 * MINUTE..60 * MINUTE));
}

#[test]
fn resample_for_extends_range_backwards() {
    let resampling = Schedule {
        resample_for: Some(Period::Fixed(30 * MINUTE)),
        ..schedule(10 * MINUTE)
    };
    let computed = range_after(resampling, 50 * MINUTE, 60 * MINUTE);
    assert_eq!(computed, Some(30 * MINUTE..60 * MINUTE));
}

#[test]
fn intervals_are_shifted_by_the_offset() {
    let shifted = Schedule {
        offset: 3 * MINUTE,
        ..schedule(10 * MINUTE)
    };
    let computed = range_after(shifted, 13 * MINUTE, 23 * MINUTE);
    assert_eq!(computed, Some(13 * MINUTE..23 * MINUTE));
    assert_eq!(shifted.checkpoint_for(23 * MINUTE), 23 * MINUTE);
}

#[test]
fn weeks_are_aligned_to_unix_epoch() {
    let weekly = schedule(7 * DAY);
    let saturday = parse_time("2000-01-01T00:00:00Z");
    let computed = range_after(
        weekly,
        weekly.checkpoint_for(saturday + 1),
        saturday + 7 * DAY,
    );
    let week = parse_time("1999-12-30T00:00:00Z")..parse_time("2000-01-06T00:00:00Z");
    assert_eq!(computed, Some(week));
}

/// The time ranges of the first `count` runs that compute something. Checks for due runs every ten minutes,
/// starting right after `from`.
fn runs(schedule: Schedule, from: &str, count: usize) -> Vec<Range<i64>> {
    let mut checkpoint = schedule.checkpoint_for(parse_time(from) + 1);
    let polls = (1..).map(|poll| parse_time(from) + poll * 10 * MINUTE);
    let runs = polls.filter_map(|now| {
        let due = schedule.next_due(checkpoint);
        (due <= now).then(|| {
            checkpoint = schedule.checkpoint_for(now);
            schedule.run_range(due, now)
        })?
    });
    runs.take(count).collect()
}

#[test]
fn intervals_around_dst_change_are_computed_once() {
    let new_york = |hours: i64| Schedule {
        zone: influxql::find_zone("America/New_York"),
        ..schedule(hours * HOUR)
    };
    for (hours, from, ends) in [
        (
            24,
            "2000-04-02T00:00:00-05:00",
            ["2000-04-03T00:00:00-04:00", "2000-04-04T00:00:00-04:00"],
        ),
        (
            2,
            "2000-04-02T00:00:00-05:00",
            ["2000-04-02T03:00:00-04:00", "2000-04-02T04:00:00-04:00"],
        ),
        (
            24,
            "2000-10-29T00:00:00-04:00",
            ["2000-10-30T00:00:00-05:00", "2000-10-31T00:00:00-05:00"],
        ),
        (
            2,
            "2000-10-29T00:00:00-04:00",
            ["2000-10-29T02:00:00-05:00", "2000-10-29T04:00:00-05:00"],
        ),
    ] {
        let [first, second] = ends.map(parse_time);
        assert_eq!(
            runs(new_york(hours), from, 2),
            [parse_time(from)..first, first..second],
            "{hours} h from {from}"
        );
    }
}

#[test]
fn daily_intervals_are_contiguous_in_a_time_zone() {
    for (zone, hours) in [
        ("Europe/Rome", 24),
        ("America/New_York", 24),
        ("Australia/Lord_Howe", 24),
        ("Asia/Tokyo", 24),
        ("Europe/Rome", 12),
    ] {
        let schedule = Schedule {
            zone: influxql::find_zone(zone),
            ..schedule(hours * HOUR)
        };
        let runs = runs(schedule, "2019-12-31T12:00:00Z", 730);
        assert_eq!(runs.len(), 730, "{zone}");
        for pair in runs.windows(2) {
            assert_eq!(pair[0].end, pair[1].start, "{zone}, {hours} h");
        }
    }
}

#[test]
fn time_is_rounded_up_to_the_start_of_an_interval() {
    let plain = schedule(10 * MINUTE);
    assert_eq!(plain.first_start_from(20 * MINUTE), 20 * MINUTE);
    assert_eq!(plain.first_start_from(20 * MINUTE + 1), 30 * MINUTE);
    let daily = Schedule {
        zone: influxql::find_zone("Europe/Rome"),
        ..schedule(DAY)
    };
    // A day of 25 hours.
    let long_day = parse_time("2020-10-25T00:00:00+02:00");
    let next_day = parse_time("2020-10-26T00:00:00+01:00");
    assert_eq!(daily.first_start_from(long_day), long_day);
    assert_eq!(daily.first_start_from(long_day + 1), next_day);
    assert_eq!(daily.first_start_from(next_day - 1), next_day);
}

/// A schedule of calendar months in a time zone, with optional `RESAMPLE EVERY` and `FOR`.
fn monthly(months: u32, resample_every: Option<Period>, resample_for: Option<Period>) -> Schedule {
    Schedule {
        interval: Period::Months(months),
        resample_every,
        resample_for,
        zone: influxql::find_zone("Europe/Rome"),
        ..schedule(0)
    }
}

#[test]
fn months_are_computed_after_they_end() {
    let winter = |month: &str| parse_time(&format!("{month}-01T00:00:00+01:00"));
    let summer = |month: &str| parse_time(&format!("{month}-01T00:00:00+02:00"));
    let plain = monthly(1, None, None);
    assert_eq!(
        runs(plain, "2024-01-31T12:00:00Z", 3),
        [
            winter("2024-01")..winter("2024-02"),
            winter("2024-02")..winter("2024-03"),
            winter("2024-03")..summer("2024-04"),
        ]
    );
    let quarters = runs(monthly(3, None, None), "2023-11-05T00:00:00Z", 2);
    assert_eq!(quarters[1], winter("2024-01")..summer("2024-04"));
    let year = &runs(monthly(12, None, None), "2023-11-05T00:00:00Z", 1)[0];
    assert_eq!(*year, winter("2023-01")..winter("2024-01"));
    // Recompute the last three months, since points may arrive late.
    let three_months = monthly(1, None, Some(Period::Months(3)));
    let run = &runs(three_months, "2024-04-15T00:00:00Z", 1)[0];
    assert_eq!(*run, winter("2024-02")..summer("2024-05"));
}

#[test]
fn daily_resample_recomputes_current_month() {
    let daily = monthly(1, Some(Period::Fixed(DAY)), None);
    let runs = runs(daily, "2024-01-29T12:00:00Z", 4);
    let ends = runs.iter().map(|run| run.end);
    let (january_end, february_end) = (
        parse_time("2024-02-01T00:00:00+01:00"),
        parse_time("2024-03-01T00:00:00+01:00"),
    );
    assert_eq!(
        ends.collect::<Vec<_>>(),
        [january_end, january_end, january_end, february_end]
    );
    assert_eq!(runs[3].start, january_end);
}

#[test]
fn monthly_intervals_are_contiguous_in_a_time_zone() {
    for (zone, months) in [
        ("Europe/Rome", 1),
        ("America/New_York", 2),
        ("America/Asuncion", 1),
        ("Asia/Tokyo", 12),
    ] {
        let schedule = Schedule {
            zone: influxql::find_zone(zone),
            ..monthly(months, None, None)
        };
        let runs = runs(schedule, "2009-12-31T12:00:00Z", 10);
        for pair in runs.windows(2) {
            assert_eq!(pair[0].end, pair[1].start, "{zone}, {months} months");
        }
    }
}

#[test]
fn monthly_runs_cover_all_days_of_their_months() {
    let daily = |resample_for| Schedule {
        resample_every: Some(Period::Months(1)),
        resample_for,
        ..schedule(DAY)
    };
    let [january, february, march] =
        ["01", "02", "03"].map(|month| parse_time(&format!("2026-{month}-01T00:00:00Z")));
    assert_eq!(
        range_after(daily(None), january, february),
        Some(january..february)
    );
    assert_eq!(
        range_after(daily(None), february, march),
        Some(february..march)
    );
    let two_months = Some(Period::Months(2));
    assert_eq!(
        range_after(daily(two_months), february, march),
        Some(january..march)
    );
}

/// InfluxDB's formula, in UTC. Returns the checkpoint and the time range of the run at `now` that follows `last_run`.
fn influxdb_run(schedule: &Schedule, last_run: i64, now: i64) -> Option<(i64, Range<i64>)> {
    let truncate = |time: i64, length: i64| time - (time - schedule.offset).rem_euclid(length);
    let interval = schedule.interval.mean_nanos();
    let every = schedule.resample_every.map_or(interval, Period::mean_nanos);
    let due = last_run + every;
    let span = schedule
        .resample_for
        .map_or(every.max(interval), Period::mean_nanos);
    let start = truncate(due + interval - span - 1, interval);
    let end = truncate(now + interval - every.min(interval), interval);
    (due <= now).then(|| (truncate(now, every), start..end))
}

const QUARTER_HOUR: i64 = 15 * MINUTE;

fn any_period() -> impl Strategy<Value = Period> {
    prop_oneof![
        4 => (1..200_i64).prop_map(|quarters| Period::Fixed(quarters * QUARTER_HOUR)),
        4 => select(&[HOUR, 2 * HOUR, 3 * HOUR, DAY, 7 * DAY, 30 * DAY, 31 * DAY][..]).prop_map(Period::Fixed),
        1 => (1..4_u32).prop_map(Period::Months),
    ]
}

prop_compose! {
    fn any_schedule()(
        zone in select(&["UTC", "America/New_York", "Europe/Berlin", "Australia/Lord_Howe", "America/Sao_Paulo", "Pacific/Apia"][..]),
        (interval, resample_every, span) in (any_period(), option::of(any_period()), option::of(any_period())),
        offset in prop_oneof![Just(0), -700..700_i64],
    ) -> Schedule {
        let min_span = resample_every.map_or(interval, |every| every.longer(interval));
        Schedule {
            interval,
            offset: match interval {
                Period::Fixed(length) => offset * QUARTER_HOUR % length,
                Period::Months(_) => 0,
            },
            resample_every,
            resample_for: span.filter(|span| span.mean_nanos() >= min_span.mean_nanos()),
            zone: influxql::find_zone(zone),
            previous_intervals: 0,
            following: None,
        }
    }
}

proptest! {
    #[test]
    fn runs_in_utc_are_scheduled_as_in_influxdb(
        (interval, every, span) in (1..30_i64, option::of(1..60_i64), option::of(1..9_i64)),
        (offset, from) in (-60..60_i64, 0..900 * 24 * 4_i64),
        polls in vec(1..400_i64, 1..40),
    ) {
        let schedule = Schedule {
            offset: offset % interval * QUARTER_HOUR,
            resample_every: every.map(|every| Period::Fixed(every * QUARTER_HOUR)),
            resample_for: span.map(|span| Period::Fixed(span * interval.max(every.unwrap_or(0)) * QUARTER_HOUR)),
            ..schedule(interval * QUARTER_HOUR)
        };
        let is_aligned = every.is_none_or(|every| every % interval == 0 || interval % every == 0);
        let mut now = parse_time("2019-01-01T00:00:00Z") + from * QUARTER_HOUR;
        let mut last_checkpoint = schedule.checkpoint_for(now);
        for minutes in polls {
            now += minutes * 5 * MINUTE;
            let due = schedule.next_due(last_checkpoint);
            let Some((checkpoint, expected)) = influxdb_run(&schedule, last_checkpoint, now) else {
                prop_assert!(due > now);
                continue;
            };
            prop_assert!(due <= now && checkpoint == schedule.checkpoint_for(now));
            let actual = schedule.run_range(due, now);
            if is_aligned {
                prop_assert_eq!(actual, Some(expected));
            } else if !expected.is_empty() {
                prop_assert!(actual.is_some_and(|actual| actual.start <= expected.start && actual.end == expected.end));
            }
            last_checkpoint = checkpoint;
        }
    }

    /// Each case starts shortly before a UTC offset change, and its runs are randomly on time or late.
    #[test]
    fn every_interval_is_fully_computed_after_it_ends(
        schedule in any_schedule(),
        (change_index, runs_before) in (0..8_usize, 0..12_i64),
        delays in vec(prop_oneof![3 => Just(0), 1 => 0..300_i64], 40),
    ) {
        let from = parse_time("2011-01-01T00:00:00Z");
        let changes = schedule.zone.map_or(&[][..], |zone| zone.offsets().changes_after(from));
        let change_time = changes.get(change_index).map_or(from, |change| change.time);
        let mut checkpoint = schedule.checkpoint_for(change_time - runs_before * schedule.run_period().mean_nanos());
        let mut computed_until = schedule.interval_start(checkpoint);
        for delay in delays {
            let due = schedule.next_due(checkpoint);
            prop_assert!(due > checkpoint);
            let now = due + delay * QUARTER_HOUR;
            if let Some(run) = schedule.run_range(due, now) {
                prop_assert_eq!(schedule.interval_start(run.start)..schedule.interval_start(run.end), run.clone());
                prop_assert!(run.start <= computed_until);
                computed_until = run.end.min(schedule.interval_start(now));
            }
            prop_assert_eq!(computed_until, schedule.interval_start(now));
            checkpoint = schedule.checkpoint_for(now);
        }
    }
}
