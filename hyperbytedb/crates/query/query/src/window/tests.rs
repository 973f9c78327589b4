//! Tests buckets around clock changes.

use proptest::prelude::*;
use time_zones::Zone;

use super::*;

const MINUTE: i64 = 60_000_000_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const WEEK: i64 = 7 * DAY;
/// Midnight of 2020-03-25 in UTC; clocks in Europe change at 01:00 on the 29th.
const MARCH_25: i64 = 18_346 * DAY;
/// Midnight of 2020-10-21 in UTC; clocks in Europe change at 01:00 on the 25th.
const OCTOBER_21: i64 = 18_556 * DAY;

fn zone(name: &str) -> Zone {
    Zone::find(name).unwrap()
}

fn buckets(every: i64, offset: i64, timezone: Zone, ascending: bool) -> TimeBuckets {
    TimeBuckets {
        every,
        offset,
        months: 0,
        timezone: Some(timezone),
        time: ALL_TIMES,
        ascending,
    }
}

/// The length in hours of each of `count` buckets. `from` must be the start of the first.
fn bucket_hours(buckets: &TimeBuckets, from: i64, count: usize) -> Vec<i64> {
    assert_eq!(buckets.label(from), from);
    let mut start = from;
    let mut out = Vec::new();
    for _ in 0..count {
        let next = buckets.next(start);
        out.push((next - start) / HOUR);
        start = next;
    }
    out
}

#[test]
fn day_with_clock_change_has_23_or_25_hours() {
    let rome = zone("Europe/Rome");
    let from_eight = buckets(DAY, 8 * HOUR, rome, true);
    assert_eq!(
        bucket_hours(&from_eight, MARCH_25 + 2 * DAY + 7 * HOUR, 4),
        [24, 23, 24, 24]
    );
    assert_eq!(
        bucket_hours(&from_eight, OCTOBER_21 + 2 * DAY + 6 * HOUR, 4),
        [24, 25, 24, 24]
    );
    // Days that begin at 02:00, the hour that is skipped in March and repeated in October.
    let from_two = buckets(DAY, 2 * HOUR, rome, true);
    assert_eq!(
        bucket_hours(&from_two, MARCH_25 + 3 * DAY + HOUR, 3),
        [24, 23, 24]
    );
    assert_eq!(
        bucket_hours(&from_two, OCTOBER_21 + 3 * DAY, 3),
        [24, 25, 24]
    );
    // 2019-11-03: midnight is repeated in Havana.
    let havana = buckets(DAY, 0, zone("America/Havana"), true);
    assert_eq!(
        bucket_hours(&havana, 18_203 * DAY + 4 * HOUR, 3),
        [25, 24, 24]
    );
    // 2018-11-04: midnight is skipped in São Paulo.
    let sao_paulo = buckets(DAY, 0, zone("America/Sao_Paulo"), true);
    assert_eq!(
        bucket_hours(&sao_paulo, 17_838 * DAY + 3 * HOUR, 3),
        [24, 23, 24]
    );
}

#[test]
fn weeks_begin_on_mondays() {
    let rome = zone("Europe/Rome");
    let weeks = buckets(WEEK, 4 * DAY, rome, true);
    let monday = MARCH_25 - 2 * DAY - HOUR;
    assert_eq!(bucket_hours(&weeks, monday, 2), [167, 168]);
    assert_eq!(
        weeks.label(MARCH_25 + 5 * DAY + 8 * HOUR),
        monday + WEEK - HOUR
    );
}

#[test]
fn boundaries_do_not_move_when_clocks_change_by_whole_buckets() {
    for every in [30 * MINUTE, HOUR] {
        let mut buckets = buckets(every, 7 * MINUTE, zone("Europe/Rome"), true);
        buckets.time = TimeSpan::new(MARCH_25, MARCH_25 + 20 * DAY);
        let Some(ScanWindow::Fixed(window)) = buckets.scan_window() else {
            panic!("the clock change does not shift any bucket");
        };
        for minutes in 0..14 * 24 * 60 {
            let time = MARCH_25 + minutes * MINUTE;
            let elapsed = (time - window.offset).rem_euclid(window.every);
            assert_eq!(
                buckets.window(time),
                (time - elapsed, time - elapsed + every)
            );
        }
    }
}

/// InfluxDB's rule for the start of a bucket, since version 1.8.4.
fn influxdb_bucket_start(buckets: &TimeBuckets, zone: Zone, time: i64) -> i64 {
    let utc_offset = zone_offset(zone, time);
    let start = time - (time + utc_offset - buckets.offset).rem_euclid(buckets.every);
    let change = utc_offset - zone_offset(zone, start);
    if change.abs() < buckets.every {
        start + change
    } else {
        start
    }
}

#[test]
fn bucket_starts_match_influxdb() {
    let rome = zone("Europe/Rome");
    let offsets = [
        (DAY, 0),
        (DAY, 8 * HOUR),
        (DAY, -8 * HOUR),
        (WEEK, 4 * DAY),
        (WEEK, -3 * DAY),
        (12 * HOUR, 3 * HOUR),
        (6 * HOUR, HOUR),
        (6 * HOUR, -30 * MINUTE),
        (4 * HOUR, HOUR),
        (3 * HOUR, 0),
        (2 * HOUR, HOUR),
        (HOUR, 15 * MINUTE),
        (30 * MINUTE, 10 * MINUTE),
    ];
    for (every, offset) in offsets {
        let buckets = buckets(every, offset, rome, true);
        for from in [MARCH_25, OCTOBER_21] {
            for minutes in 0..14 * 24 * 60 {
                let time = from + minutes * MINUTE;
                let start = influxdb_bucket_start(&buckets, rome, time);
                assert_eq!(buckets.label(time), start, "{every} {offset} {time}");
            }
        }
    }
}

const ZONES: &[&str] = &[
    "Europe/Rome",
    "America/New_York",
    "America/Havana",
    "America/Sao_Paulo",
    "America/St_Johns",
    "Africa/Casablanca",
    "Asia/Kathmandu",
    "Asia/Beirut",
    "Atlantic/Azores",
    "Australia/Lord_Howe",
    "Pacific/Apia",
    "Pacific/Kwajalein",
];

/// Times around clock changes, including the changes themselves.
fn times() -> impl Strategy<Value = (Zone, i64)> {
    let inputs = (
        prop::sample::select(ZONES).prop_map(zone),
        0..400_usize,
        prop_oneof![-3 * DAY..3 * DAY, -2 * HOUR..2 * HOUR, -1..=1_i64],
    );
    inputs.prop_map(|(zone, change, shift)| {
        // Since 1800.
        let changes = zone.offsets().changes_after(-170 * 366 * DAY);
        let selected = changes.get(change % changes.len().max(1));
        (zone, selected.map_or(0, |change| change.time) + shift)
    })
}

fn intervals() -> impl Strategy<Value = (i64, i64)> {
    let every = prop_oneof![
        prop::sample::select(vec![
            MINUTE,
            7 * MINUTE,
            20 * MINUTE,
            30 * MINUTE,
            40 * MINUTE,
            HOUR,
            61 * MINUTE,
            90 * MINUTE,
            2 * HOUR,
            5 * HOUR,
            12 * HOUR,
            DAY,
            WEEK,
            30 * DAY,
            366 * DAY,
        ]),
        1..40 * DAY,
    ];
    every.prop_flat_map(|every| {
        let offset = prop_oneof![
            Just(0),
            -every + 1..every,
            Just(every / 2),
            Just(every / 24)
        ];
        (Just(every), offset)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20_000))]

    #[test]
    fn buckets_are_disjoint_and_cover_all_times(
        (zone, time) in times(),
        (every, offset) in intervals(),
        ascending: bool,
    ) {
        let buckets = buckets(every, offset, zone, ascending);
        let (start, end) = buckets.window(time);
        prop_assert!(start <= time && time < end, "{start} {time} {end}");
        prop_assert_eq!(buckets.label(start), start);
        for inside in [start, start + (time - start) / 2, time + (end - time) / 2, end - 1] {
            prop_assert_eq!(buckets.window(inside), (start, end));
        }
        let before = buckets.window(start - 1);
        let after = buckets.window(end);
        prop_assert_eq!(before.1, start);
        prop_assert_eq!(after.0, end);
        prop_assert_eq!(buckets.next(start), if ascending { end } else { before.0 });
    }

    #[test]
    fn scan_window_agrees_with_buckets_in_any_time_zone(
        (zone, time) in times(),
        (every, offset) in intervals(),
        range in 0..3 * DAY,
    ) {
        let mut buckets = buckets(every, offset, zone, true);
        buckets.time = TimeSpan::new(time, time + range);
        if let Some(ScanWindow::Fixed(window)) = buckets.scan_window() {
            for time in [time, time + range / 3, time + range] {
                let elapsed = (time - window.offset).rem_euclid(window.every);
                prop_assert_eq!(buckets.label(time), time - elapsed);
            }
        }
    }
}

proptest! {
    #[test]
    fn buckets_are_consecutive_only_when_they_follow_the_fill_order(
        every in 1..4_i64, offset in -2..3_i64, ascending in any::<bool>(), times in prop::collection::vec(-3..4_i64, 1..4),
    ) {
        let time = ALL_TIMES;
        let buckets = TimeBuckets { every, offset: offset % every, months: 0, timezone: None, time, ascending };
        let visited = std::iter::successors(Some(buckets.label(times[0])), |time| Some(buckets.next(*time)));
        prop_assert_eq!(buckets.are_consecutive(&times), visited.take(times.len()).eq(times.iter().copied()));
    }
}
