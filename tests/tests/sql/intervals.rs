//! An interval keeps its fraction, and a bucket its time zone.

use process_tests::Sandbox;

use crate::dialect::{assert_answers, start_with_points};
use crate::request::{cost, start_with_database};

/// A way to move `time`, and by how many milliseconds it does.
#[rustfmt::skip]
const SHIFTS: &[(&str, i64)] = &[
    ("time + INTERVAL '1.5 hours'", 5_400_000),
    ("time + INTERVAL '1.5' HOUR", 5_400_000),
    ("time + INTERVAL 0.5 DAY", 43_200_000),
    ("time + interval -0.1 h", -360_000),
    ("time + INTERVAL (2.5e-1) SQL_TSI_MINUTE", 15_000),
    ("time - INTERVAL 1.001 SECONDS", -1001),
    ("time + INTERVAL 0.5 WEEK", 302_400_000),
    ("time + INTERVAL 0.25 YEAR", 90 * 86_400_000),
    ("time + INTERVAL '1 day -1.5 hours 0.5 s'", 81_000_500),
    ("time + toIntervalMinute(.5)", 30_000),
    ("time + toInterval(1.5, 'minute')", 90_000),
    ("addHours(time, 1.5)", 5_400_000),
    ("subtractDays(addSeconds(time, 0.25), 0.5)", -43_199_750),
    ("dateAdd(hour, 1.5, time)", 5_400_000),
    ("timestamp_sub(time, INTERVAL 1.5 MINUTE)", -90_000),
    // Whole lengths stay as they are, also if they are computed.
    ("time + INTERVAL 2.0 HOUR", 7_200_000),
    ("time + INTERVAL 1.5e1 SECOND", 15_000),
    ("time + INTERVAL 1.5 * 2 HOUR", 10_800_000),
    ("addHours(time, 1 + v)", 3_600_000),
];

#[rustfmt::skip]
const FRACTIONS: &[(&str, &str)] = &[
    ("SELECT count() FROM m WHERE v < 6 GROUP BY toStartOfInterval(time, INTERVAL 1.5 HOUR) ORDER BY min(time)", "2 1 2 1"),
    ("SELECT count() FROM m WHERE v < 6 GROUP BY time_bucket('1.5h', time) ORDER BY min(time)", "2 1 2 1"),
    ("WITH INTERVAL '1.5 days' AS width SELECT count() FROM m WHERE v < 80 GROUP BY date_bin(width, time) ORDER BY min(time)", "36 36 8"),
    ("SELECT toMinute(time_bucket('1h', time, '0.25 hours')), toHour(time_bucket('1d', time, INTERVAL 0.25 DAY)) FROM m WHERE v = 0", "15,6"),
    ("SELECT toHour(t) FROM (SELECT toStartOfHour(time) AS t FROM m WHERE v IN (0, 24) ORDER BY t WITH FILL STEP INTERVAL 0.5 DAY)", "0 12 0"),
    ("SELECT toHour(time_bucket('1h', time, 'Asia/Tokyo' AS zone)), toHour(time, zone) FROM m WHERE v = 0", "9,9"),
    ("SELECT toMinute(time_bucket(time, INTERVAL 1 HOUR AS width, 'Asia/Kolkata')), toHour(time + width) FROM m WHERE v = 0", "0,1"),
    ("SELECT interval + 1.5 AS hour, 'INTERVAL 1.5 HOUR' FROM (SELECT 1 AS interval)", "2.5,INTERVAL 1.5 HOUR"),
    ("SELECT toHour(time + INTERVAL 0.5 DAY) FROM m WHERE v = 0 SETTINGS standard_sql = 0", "0"),
];

#[test]
fn literal_fraction_becomes_a_smaller_unit_or_is_refused() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    for (shifted, milliseconds) in SHIFTS {
        let statement =
            format!("SELECT dateDiff('millisecond', time, {shifted}) FROM m WHERE v = 0");
        assert_eq!(sql.value(&statement), *milliseconds, "{shifted}");
    }
    assert_answers(&sql, FRACTIONS);

    let last_day = "time >= toDateTime('2026-01-11') - INTERVAL 0.5 DAY";
    let reply = sql.send(&format!("SELECT v FROM m WHERE {last_day}"));
    assert_eq!(cost(&reply, "rows"), 12);

    for inexact in [
        "time + INTERVAL 1.5 MONTH",
        "time + INTERVAL '1 day 0.1 years'",
        "time + INTERVAL 0.5 NANOSECOND",
        "time + INTERVAL 1e-60 DAY",
        "addMonths(time, 0.5)",
        "time + INTERVAL 3 / 2 HOUR",
        "addHours(time, 1.5 + v)",
        "time_bucket('0.5 months', time)",
    ] {
        let error = sql.error(&format!("SELECT {inexact} FROM m"), 400);
        assert!(error.contains("smaller unit"), "{inexact}: {error}");
    }
    for (key, unit) in [("toDateTime(time)", "SECOND"), ("toDate(time)", "DAY")] {
        let filled = format!(
            "SELECT {key} AS t FROM m ORDER BY t WITH FILL STEP INTERVAL 1.5 {unit} LIMIT 4"
        );
        assert!(sql.error(&filled, 400).contains("cannot hold"), "{filled}");
    }
    let error = sql.error("SELECT time_bucket('1d', time, '0.5 months') FROM m", 400);
    assert!(error.contains("offset"), "{error}");
}

/// Zones whose offsets are whole, half and quarter hours.
const ZONES: [&str; 4] = [
    "Europe/Paris",
    "America/St_Johns",
    "Asia/Kolkata",
    "Asia/Kathmandu",
];

/// Times that are a little over seven minutes apart, for five days.
fn times_from(day: &str) -> String {
    format!(
        "(SELECT addMilliseconds(toDateTime64('{day}', 9, 'UTC'), number * 433333) AS time FROM numbers(1000))"
    )
}

#[test]
fn bucket_in_a_zone_is_the_same_in_any_unit() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    // Paris changes its clocks on 29 March.
    let times = times_from("2026-03-27");
    for zone in ZONES {
        for hours in [1, 5, 6, 24, 48] {
            let minutes = hours * 60;
            let seconds = minutes * 60;
            let statement = format!(
                "WITH toStartOfInterval(time, INTERVAL {hours} HOUR, '{zone}') AS expected
                 SELECT countIf(time_bucket('{minutes} minutes', time, '{zone}') = expected
                     AND date_bin(INTERVAL {seconds} SECOND, time, '{zone}') = expected
                     AND toStartOfInterval(time, INTERVAL {seconds} SECOND, '{zone}') = expected
                     AND toStartOfInterval(time, toIntervalMinute({minutes}), concat('', '{zone}')) = expected
                     AND time_bucket(time, INTERVAL {minutes} MINUTE, '{zone}') = expected) FROM {times}"
            );
            assert_eq!(sql.value(&statement), 1000, "{statement}");
        }
    }
}

#[test]
fn bucket_that_divides_a_day_is_counted_from_the_midnight_of_its_zone() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox);
    let times = times_from("2026-01-01");
    for zone in ZONES {
        for milliseconds in [1600, 300_000, 1_200_000, 1_800_000, 5_400_000, 5_760_000] {
            let statement = format!(
                "WITH toUnixTimestamp64Milli(time) AS instant, toInt64(toStartOfDay(time, '{zone}')) * 1000 AS midnight,
                     time_bucket('{milliseconds}ms', time, '{zone}') AS bucket
                 SELECT countIf(toUnixTimestamp64Milli(toDateTime64(bucket, 3)) = instant - (instant - midnight) % {milliseconds}
                     AND toStartOfInterval(time, INTERVAL {milliseconds} MILLISECOND, '{zone}') = bucket)
                 FROM {times}"
            );
            assert_eq!(sql.value(&statement), 1000, "{statement}");
        }
    }

    let rows_read = |zone: &str| {
        let bucket = format!("time_bucket('30 minutes', time, '{zone}')");
        let statement =
            format!("SELECT v FROM m WHERE {bucket} >= toDateTime('2026-01-10 20:00:00')");
        cost(&sql.send(&statement), "rows")
    };
    assert!(rows_read("Europe/Paris") <= 48);

    let bucket = "time_bucket('90m', time, 'Europe/Paris')";
    let grouped = format!(
        "SELECT {bucket} AS time, count() FROM m WHERE v < 4 GROUP BY {bucket} ORDER BY time"
    );
    // On 25 October, the hours from 00:00 to 03:00 are four.
    let autumn = format!(
        "SELECT DISTINCT formatDateTime({bucket}, '%R') AS start FROM {} ORDER BY {bucket} LIMIT 4",
        times_from("2026-10-24 22:00:00")
    );
    assert_answers(
        &sql,
        &[
            (
                &grouped,
                "2025-12-31T23:00:00Z,1 2026-01-01T00:30:00Z,1 2026-01-01T02:00:00Z,2",
            ),
            (&autumn, "00:00 01:30 02:00 03:00"),
        ],
    );
}
