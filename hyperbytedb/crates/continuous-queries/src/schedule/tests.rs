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
        every: None,
        span: None,
        zone: None,
        previous_intervals: 0,
    }
}

/// The time range of a run at `now` after a run that was recorded as `last`.
fn after(schedule: Schedule, last: i64, now: i64) -> Option<Range<i64>> {
    let next = schedule.next(last);
    assert!(next <= now, "the run is not due yet");
    schedule.range(next, now)
}

fn at(text: &str) -> i64 {
    let time = chrono::DateTime::parse_from_rfc3339(text).unwrap();
    time.timestamp() * SECOND
}

#[test]
fn an_interval_is_computed_once_when_it_has_ended() {
    let plain = schedule(10 * MINUTE);
    // The first run only starts the schedule.
    assert_eq!(plain.range(12 * MINUTE, 12 * MINUTE), None);
    assert_eq!(plain.noted(12 * MINUTE), 10 * MINUTE);
    assert_eq!(plain.next(10 * MINUTE), 20 * MINUTE);
    let computed = after(plain, 10 * MINUTE, 20 * MINUTE + 3);
    assert_eq!(computed, Some(10 * MINUTE..20 * MINUTE));
    assert_eq!(plain.noted(20 * MINUTE + 3), 20 * MINUTE);
}

#[test]
fn intervals_that_were_missed_are_made_up_for() {
    let computed = after(schedule(10 * MINUTE), 10 * MINUTE, 51 * MINUTE);
    assert_eq!(computed, Some(10 * MINUTE..50 * MINUTE));
}

#[test]
fn every_computes_the_running_interval_more_often() {
    let often = Schedule {
        every: Some(Period::Fixed(2 * MINUTE)),
        ..schedule(10 * MINUTE)
    };
    let computed = after(often, 10 * MINUTE, 12 * MINUTE);
    assert_eq!(computed, Some(10 * MINUTE..20 * MINUTE));
    // The last computation of an interval is at its end.
    let computed = after(often, 18 * MINUTE, 20 * MINUTE);
    assert_eq!(computed, Some(10 * MINUTE..20 * MINUTE));
}

#[test]
fn every_computes_several_intervals_at_once() {
    let seldom = Schedule {
        every: Some(Period::Fixed(30 * MINUTE)),
        ..schedule(10 * MINUTE)
    };
    let computed = after(seldom, 30 * MINUTE, 60 * MINUTE);
    assert_eq!(computed, Some(30 * MINUTE..60 * MINUTE));
}

#[test]
fn for_reaches_further_back() {
    let long = Schedule {
        span: Some(Period::Fixed(30 * MINUTE)),
        ..schedule(10 * MINUTE)
    };
    let computed = after(long, 50 * MINUTE, 60 * MINUTE);
    assert_eq!(computed, Some(30 * MINUTE..60 * MINUTE));
}

#[test]
fn an_offset_moves_the_intervals() {
    let moved = Schedule {
        offset: 3 * MINUTE,
        ..schedule(10 * MINUTE)
    };
    let computed = after(moved, 13 * MINUTE, 23 * MINUTE);
    assert_eq!(computed, Some(13 * MINUTE..23 * MINUTE));
    assert_eq!(moved.noted(23 * MINUTE), 23 * MINUTE);
}

#[test]
fn weeks_begin_on_the_weekday_of_the_first_of_january_1970() {
    let weekly = schedule(7 * DAY);
    let saturday = at("2000-01-01T00:00:00Z");
    let computed = after(weekly, weekly.noted(saturday + 1), saturday + 7 * DAY);
    let week = at("1999-12-30T00:00:00Z")..at("2000-01-06T00:00:00Z");
    assert_eq!(computed, Some(week));
}

/// The time ranges of the first `count` runs that compute something. Checks for due runs every ten minutes,
/// starting right after `from`.
fn runs(schedule: Schedule, from: &str, count: usize) -> Vec<Range<i64>> {
    let mut last = schedule.noted(at(from) + 1);
    let looks = (1..).map(|look| at(from) + look * 10 * MINUTE);
    let runs = looks.filter_map(|now| {
        let next = schedule.next(last);
        (next <= now).then(|| {
            last = schedule.noted(now);
            schedule.range(next, now)
        })?
    });
    runs.take(count).collect()
}

#[test]
fn every_interval_around_a_change_of_clocks_is_computed_once() {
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
        let [first, second] = ends.map(at);
        assert_eq!(
            runs(new_york(hours), from, 2),
            [at(from)..first, first..second],
            "{hours} h from {from}"
        );
    }
}

#[test]
fn no_day_of_a_zone_is_missing_or_computed_twice() {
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
fn the_first_interval_from_a_time_on_does_not_begin_before_it() {
    let plain = schedule(10 * MINUTE);
    assert_eq!(plain.first_from(20 * MINUTE), 20 * MINUTE);
    assert_eq!(plain.first_from(20 * MINUTE + 1), 30 * MINUTE);
    let daily = Schedule {
        zone: influxql::find_zone("Europe/Rome"),
        ..schedule(DAY)
    };
    // A day of 25 hours.
    let long_day = at("2020-10-25T00:00:00+02:00");
    let next = at("2020-10-26T00:00:00+01:00");
    assert_eq!(daily.first_from(long_day), long_day);
    assert_eq!(daily.first_from(long_day + 1), next);
    assert_eq!(daily.first_from(next - 1), next);
}

/// Calendar months of a zone, with `RESAMPLE EVERY` and `FOR`.
fn monthly(months: u32, every: Option<Period>, span: Option<Period>) -> Schedule {
    Schedule {
        interval: Period::Months(months),
        every,
        span,
        zone: influxql::find_zone("Europe/Rome"),
        ..schedule(0)
    }
}

#[test]
fn months_are_computed_when_they_have_ended() {
    let winter = |month: &str| at(&format!("{month}-01T00:00:00+01:00"));
    let summer = |month: &str| at(&format!("{month}-01T00:00:00+02:00"));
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
    // The last three months, since late points may come.
    let three = monthly(1, None, Some(Period::Months(3)));
    let run = &runs(three, "2024-04-15T00:00:00Z", 1)[0];
    assert_eq!(*run, winter("2024-02")..summer("2024-05"));
}

#[test]
fn the_running_month_is_computed_every_day() {
    let daily = monthly(1, Some(Period::Fixed(DAY)), None);
    let runs = runs(daily, "2024-01-29T12:00:00Z", 4);
    let ends = runs.iter().map(|run| run.end);
    let (january, february) = (
        at("2024-02-01T00:00:00+01:00"),
        at("2024-03-01T00:00:00+01:00"),
    );
    assert_eq!(
        ends.collect::<Vec<_>>(),
        [january, january, january, february]
    );
    assert_eq!(runs[3].start, january);
}

#[test]
fn no_month_is_missing_or_computed_twice() {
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
    let daily = |span| Schedule {
        every: Some(Period::Months(1)),
        span,
        ..schedule(DAY)
    };
    let [january, february, march] =
        ["01", "02", "03"].map(|month| at(&format!("2026-{month}-01T00:00:00Z")));
    assert_eq!(
        after(daily(None), january, february),
        Some(january..february)
    );
    assert_eq!(after(daily(None), february, march), Some(february..march));
    let two = Some(Period::Months(2));
    assert_eq!(after(daily(two), february, march), Some(january..march));
}

/// InfluxDB's formula in UTC: the recorded time and the time range of the run at `now` that follows `last`.
fn influxdb_run(s: &Schedule, last: i64, now: i64) -> Option<(i64, Range<i64>)> {
    let truncate = |time: i64, length: i64| time - (time - s.offset).rem_euclid(length);
    let interval = s.interval.mean();
    let every = s.every.map_or(interval, Period::mean);
    let next = last + every;
    let span = s.span.map_or(every.max(interval), Period::mean);
    let start = truncate(next + interval - span - 1, interval);
    let end = truncate(now + interval - every.min(interval), interval);
    (next <= now).then(|| (truncate(now, every), start..end))
}

const QUARTER: i64 = 15 * MINUTE;

fn period() -> impl Strategy<Value = Period> {
    prop_oneof![
        4 => (1..200_i64).prop_map(|quarters| Period::Fixed(quarters * QUARTER)),
        4 => select(&[HOUR, 2 * HOUR, 3 * HOUR, DAY, 7 * DAY, 30 * DAY, 31 * DAY][..]).prop_map(Period::Fixed),
        1 => (1..4_u32).prop_map(Period::Months),
    ]
}

prop_compose! {
    fn any_schedule()(
        zone in select(&["UTC", "America/New_York", "Europe/Berlin", "Australia/Lord_Howe", "America/Sao_Paulo", "Pacific/Apia"][..]),
        (interval, every, span) in (period(), option::of(period()), option::of(period())),
        offset in prop_oneof![Just(0), -700..700_i64],
    ) -> Schedule {
        let least = every.map_or(interval, |every| every.longer(interval));
        Schedule {
            interval,
            offset: match interval {
                Period::Fixed(length) => offset * QUARTER % length,
                Period::Months(_) => 0,
            },
            every,
            span: span.filter(|span| span.mean() >= least.mean()),
            zone: influxql::find_zone(zone),
            previous_intervals: 0,
        }
    }
}

proptest! {
    #[test]
    fn runs_in_utc_are_those_of_influxdb(
        (interval, every, span) in (1..30_i64, option::of(1..60_i64), option::of(1..9_i64)),
        (offset, from) in (-60..60_i64, 0..900 * 24 * 4_i64),
        polls in vec(1..400_i64, 1..40),
    ) {
        let schedule = Schedule {
            offset: offset % interval * QUARTER,
            every: every.map(|every| Period::Fixed(every * QUARTER)),
            span: span.map(|span| Period::Fixed(span * interval.max(every.unwrap_or(0)) * QUARTER)),
            ..schedule(interval * QUARTER)
        };
        let is_aligned = every.is_none_or(|every| every % interval == 0 || interval % every == 0);
        let mut now = at("2019-01-01T00:00:00Z") + from * QUARTER;
        let mut last = schedule.noted(now);
        for minutes in polls {
            now += minutes * 5 * MINUTE;
            let due = schedule.next(last);
            let Some((noted, theirs)) = influxdb_run(&schedule, last, now) else {
                prop_assert!(due > now);
                continue;
            };
            prop_assert!(due <= now && noted == schedule.noted(now));
            let ours = schedule.range(due, now);
            if is_aligned {
                prop_assert_eq!(ours, Some(theirs));
            } else if !theirs.is_empty() {
                prop_assert!(ours.is_some_and(|ours| ours.start <= theirs.start && ours.end == theirs.end));
            }
            last = noted;
        }
    }

    /// Runs begin shortly before a clock change, and are on time or late.
    #[test]
    fn every_interval_is_computed_whole_after_its_end(
        schedule in any_schedule(),
        (change, before) in (0..8_usize, 0..12_i64),
        delays in vec(prop_oneof![3 => Just(0), 1 => 0..300_i64], 40),
    ) {
        let from = at("2011-01-01T00:00:00Z");
        let changes = schedule.zone.map_or(&[][..], |zone| Zone::of(zone).changes_after(from));
        let change = changes.get(change).map_or(from, |change| change.at);
        let mut last = schedule.noted(change - before * schedule.every().mean());
        let mut finished = schedule.start_of(last);
        for delay in delays {
            let due = schedule.next(last);
            prop_assert!(due > last);
            let now = due + delay * QUARTER;
            if let Some(run) = schedule.range(due, now) {
                prop_assert_eq!(schedule.start_of(run.start)..schedule.start_of(run.end), run.clone());
                prop_assert!(run.start <= finished);
                finished = run.end.min(schedule.start_of(now));
            }
            prop_assert_eq!(finished, schedule.start_of(now));
            last = schedule.noted(now);
        }
    }
}
