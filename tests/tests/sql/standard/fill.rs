//! `WITH FILL` gives the buckets of a range, and no others.

use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use super::{Databases, NEW_YEAR, Points};
use crate::random::{Choose, DAY, MINUTE, SECOND, format_time};

const ZONES: [&str; 5] = [
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "Asia/Kolkata",
    "Pacific/Auckland",
];

/// A bucket with a placeholder for its zone, and its unit.
#[rustfmt::skip]
const BUCKETS: [(&str, &str); 8] = [
    ("time_bucket('1 month', time, ZONE)", "month"),
    ("date_trunc('month', time, ZONE)", "month"),
    ("toMonday(time AT TIME ZONE ZONE)", "week"),
    ("toDate(time, ZONE)", "day"),
    ("toStartOfDay(toTimeZone(time, ZONE))", "day"),
    ("toStartOfInterval(toDateTime(m.time), INTERVAL 1 DAY, ZONE)", "day"),
    ("toTimeZone(time, ZONE)::date", "day"),
    ("time_bucket('1 day', time, ZONE)", "day"),
];

/// Forty points in 2026.
fn sparse_year(rng: &mut SeededRng) -> Databases {
    let mut points = Points::default();
    for id in 0..40 {
        let time = NEW_YEAR + id * 9 * DAY + rng.below(24 * 60) as i64 * MINUTE;
        points.add("m", time, &[], &[("id", format!("{id}i"))]);
    }
    Databases::with_points(&points)
}

/// For DuckDB: the local date of each bucket that meets the range, and the number of its points in the range. All bounds
/// and buckets lie on half hours.
fn expected_buckets(unit: &str, zone: &str, start: &str, end: &str) -> String {
    let bucket =
        format!("date_trunc('{unit}', time::timestamptz AT TIME ZONE '{zone}')::date::text");
    format!(
        "SELECT {bucket}, count(id) FROM (
            SELECT time, id FROM m WHERE time >= {start} AND time < {end}
            UNION ALL SELECT range, NULL FROM range({start}, {end}, INTERVAL 30 MINUTE)
        ) GROUP BY 1 ORDER BY 1"
    )
}

#[test]
fn fill_invents_no_bucket_in_any_time_zone() {
    sparse_year(&mut SeededRng::new(seed_or(1))).check(&[
        bounds_in_any_form_give_the_local_buckets_of_their_range,
        date_without_a_time_is_the_local_day,
        step_is_refused_only_if_a_change_of_the_clocks_takes_it_off_the_buckets,
        step_of_24_hours_follows_the_local_days,
        bounds_in_where_tell_whether_the_clocks_change,
        expression_of_the_key_is_refused_and_works_outside_a_subquery,
        expression_that_an_added_row_can_have_is_not_refused,
    ]);
}

fn bounds_in_any_form_give_the_local_buckets_of_their_range(databases: &Databases) {
    let mut rng = SeededRng::new(seed_or(1));
    let mut pairs = Vec::new();
    for (bucket, unit) in BUCKETS.repeat(2) {
        let zone = rng.pick(&ZONES);
        let bucket = bucket.replace(" ZONE)", &format!(" '{zone}')"));
        let first = NEW_YEAR + rng.below(250 * 48) as i64 * 30 * MINUTE;
        let last = first + 10 * DAY + rng.below(50 * 48) as i64 * 30 * MINUTE;
        let [start, end] = [first, last].map(|time| format!("'{:.19}'", format_time(time)));
        let [from, to] = match rng.below(3) {
            0 => [start.clone(), end.clone()],
            1 => [first, last].map(|time| format!("toDateTime({})", time / SECOND)),
            _ => {
                [first, last].map(|time| format!("fromUnixTimestamp64Milli({})", time / 1_000_000))
            }
        };

        let grouped = format!(
            "SELECT {bucket} AS t, count() AS n FROM m WHERE time >= {start} AND time < {end} GROUP BY t"
        );
        let source = match rng.below(3) {
            0 => grouped,
            1 => format!("SELECT * FROM ({grouped})"),
            _ => format!("WITH buckets AS ({grouped}) SELECT b.t AS t, n FROM buckets b"),
        };
        pairs.push((
            format!("SELECT toString(toDate(t)), n FROM ({source} ORDER BY t WITH FILL FROM {from} TO {to} STEP INTERVAL 1 {unit})"),
            expected_buckets(unit, zone, &format!("TIMESTAMP {start}"), &format!("TIMESTAMP {end}")),
        ));
    }
    databases.assert_equivalent(&pairs);
}

fn date_without_a_time_is_the_local_day(databases: &Databases) {
    let mut pairs = Vec::new();
    for (bucket, unit) in BUCKETS {
        for zone in ["America/New_York", "Pacific/Auckland"] {
            let bucket = bucket.replace(" ZONE)", &format!(" '{zone}')"));
            let midnight =
                |date: &str| format!("(TIMESTAMP '{date}' AT TIME ZONE '{zone}')::timestamp");
            pairs.push((
                format!(
                    "SELECT toString(toDate(t)), n FROM (
                        SELECT {bucket} AS t, count() AS n FROM m
                        WHERE toDate(time, '{zone}') BETWEEN '2026-01-31' AND '2026-04-30' GROUP BY t
                        ORDER BY t WITH FILL FROM '2026-01-31' TO toDate('2026-05-01') STEP INTERVAL 1 {unit})"
                ),
                expected_buckets(unit, zone, &midnight("2026-01-31"), &midnight("2026-05-01")),
            ));
        }
    }
    databases.assert_equivalent(&pairs);
}

fn step_is_refused_only_if_a_change_of_the_clocks_takes_it_off_the_buckets(databases: &Databases) {
    // London's clocks change on the 29th of March, and Santiago's skip midnight on the 6th of September.
    let filled = |bucket: &str, fill: &str| {
        format!(
            "SELECT extract(epoch FROM t) FROM (SELECT {bucket} AS t FROM m WHERE id < 0 ORDER BY t {fill})"
        )
    };
    let series = |start: &str, end: &str, step: &str| {
        format!(
            "SELECT epoch(range) FROM range(TIMESTAMP '{start}', TIMESTAMP '{end}', INTERVAL {step})"
        )
    };
    let three_hours = "time_bucket('3 hours', time, 'Europe/London')";
    let spring = "WITH FILL FROM '2026-03-28 00:10:00' TO '2026-03-31 00:00:00'";

    databases.assert_refused(
        "once the clocks of their time zone change",
        &[
            &filled(three_hours, "WITH FILL STEP INTERVAL 3 HOUR"),
            &filled(three_hours, &format!("{spring} STEP 10800")),
            &filled(
                three_hours,
                "DESC WITH FILL FROM '2026-03-31' TO '2026-03-28' STEP INTERVAL -3 HOUR",
            ),
            &filled(
                "time_bucket('12 hours', time, 'Europe/London')",
                &format!("{spring} STEP INTERVAL 12 HOUR"),
            ),
            &filled(
                "toStartOfDay(time, 'America/Santiago')",
                "WITH FILL FROM '2026-09-01' TO '2026-09-09' STEP INTERVAL 1 DAY",
            ),
        ],
    );
    databases.assert_equivalent(&[
        (
            filled(three_hours, "WITH FILL FROM '2026-07-01 00:00:00' TO '2026-07-02 00:00:00' STEP INTERVAL 3 HOUR"),
            series("2026-06-30 23:00:00", "2026-07-02", "3 HOUR"),
        ),
        (
            filled(three_hours, "DESC WITH FILL FROM '2026-07-02 00:00:00' TO '2026-07-01 00:00:00' STEP INTERVAL -3 HOUR"),
            series("2026-07-01 23:00:00", "2026-07-01", "'-3 hours'"),
        ),
        (
            filled("toStartOfHour(time, 'Europe/London')", &format!("{spring} STEP INTERVAL 1 HOUR")),
            series("2026-03-28", "2026-03-31", "1 HOUR"),
        ),
        (
            filled("time_bucket('30 minutes', time, 'Asia/Kathmandu')", &format!("{spring} STEP INTERVAL 30 MINUTE")),
            series("2026-03-27 23:45:00", "2026-03-31", "30 MINUTE"),
        ),
        (
            filled("toDate(time, 'America/Santiago')", "WITH FILL FROM '2026-09-01' TO '2026-09-09' STEP INTERVAL 1 DAY"),
            series("2026-09-01", "2026-09-09", "1 DAY"),
        ),
        (
            "SELECT count() FROM (SELECT toStartOfDay(time, 'Europe/London') AS t FROM m ORDER BY t WITH FILL STEP INTERVAL 1 DAY)".to_owned(),
            "SELECT date_diff('day', min(time), max(time)) + 1 FROM m".to_owned(),
        ),
    ]);
}

fn step_of_24_hours_follows_the_local_days(databases: &Databases) {
    let [start, end] = ["'2026-03-01 00:00:00'", "'2026-04-30 00:00:00'"];
    let expected = expected_buckets(
        "day",
        "Europe/Berlin",
        &format!("TIMESTAMP {start}"),
        &format!("TIMESTAMP {end}"),
    );

    let pairs = ["86400", "INTERVAL 24 HOUR", "toIntervalSecond(86400)"].map(|step| {
        let statement = format!(
            "SELECT toString(toDate(t)), n FROM (
                SELECT toStartOfDay(time, 'Europe/Berlin') AS t, count() AS n FROM m WHERE time >= {start} AND time < {end}
                GROUP BY t ORDER BY t WITH FILL FROM {start} TO {end} STEP {step})"
        );
        (statement, &expected)
    });
    databases.assert_equivalent(&pairs);
}

fn bounds_in_where_tell_whether_the_clocks_change(databases: &Databases) {
    // London's clocks change on the 29th of March and the 25th of October.
    let filled = |source: &str| {
        format!(
            "SELECT count() FROM (SELECT time_bucket('3 hours', m.time, 'Europe/London') AS t FROM {source} \
             GROUP BY t ORDER BY t WITH FILL STEP INTERVAL 3 HOUR)"
        )
    };
    let summer = "time >= '2026-04-01' AND time < '2026-10-01'";
    let bucket = |time: &str| format!("floor((epoch({time}) + 3600) / 10800)");
    let expected = format!(
        "SELECT {} - {} + 1 FROM m WHERE {summer}",
        bucket("max(time)"),
        bucket("min(time)")
    );

    let sources = [
        format!("m WHERE {summer}"),
        format!("(SELECT * FROM m WHERE id >= 0 AND ({summer})) AS m"),
        "m WHERE toDate(time) BETWEEN '2026-04-01' AND '2026-09-30'".to_owned(),
        "(SELECT time FROM m WHERE toDate('2026-10-01') > time) AS m WHERE time >= '2026-04-01'"
            .to_owned(),
    ];
    databases.assert_equivalent(&sources.map(|source| (filled(&source), &expected)));

    for source in [
        "m WHERE time >= '2026-03-01' AND time < '2026-10-01'".to_owned(),
        "m WHERE time >= '2026-04-01' AND toStartOfMonth(time) <= '2026-10-01'".to_owned(),
        format!("m WHERE {summer} OR id = 0"),
        format!("(SELECT time FROM m WHERE {summer} UNION ALL SELECT time FROM m) AS m"),
        "m, m AS other WHERE other.time BETWEEN '2026-04-01' AND '2026-10-01'".to_owned(),
    ] {
        databases.assert_refused(
            "once the clocks of their time zone change",
            &[&filled(&source)],
        );
    }
}

fn expression_of_the_key_is_refused_and_works_outside_a_subquery(databases: &Databases) {
    databases.assert_refused(
        "fill in a subquery and compute it outside",
        &[
            "SELECT toDate(time) AS t, extract(epoch FROM t), count() FROM m GROUP BY t ORDER BY t WITH FILL",
            "SELECT toDate(time), toYear(toDate(time)) FROM m ORDER BY 1 WITH FILL",
            "SELECT toDate(time) AS t, toYear(t) FROM m ORDER BY toDate(time) WITH FILL",
            "SELECT toYear(t) FROM (SELECT toDate(time) AS t FROM m) AS d ORDER BY d.t WITH FILL",
            "WITH toYear(t) AS y SELECT toDate(time) AS t, y FROM m ORDER BY t WITH FILL",
            "SELECT toDate(time) AS t, toYear(t) AS y FROM m ORDER BY t WITH FILL, y INTERPOLATE",
            "SELECT toDate(time) AS t, toStartOfMonth(time), count() FROM m GROUP BY ALL ORDER BY t WITH FILL",
            "SELECT id, id * 2 FROM m ORDER BY id WITH FILL TO 50",
            "SELECT id, id + 2 AS k FROM m ORDER BY id WITH FILL FROM -5 INTERPOLATE",
            "SELECT id, id > 2 AND id IS NOT NULL FROM m ORDER BY id WITH FILL TO 50",
        ],
    );

    databases.assert_equivalent(&[(
        "SELECT extract(epoch FROM t) FROM (SELECT toStartOfDay(time) AS t FROM m WHERE id < 2 ORDER BY t \
         WITH FILL STEP INTERVAL 1 DAY) ORDER BY t",
        "SELECT epoch(range) FROM range(TIMESTAMP '2026-01-01', TIMESTAMP '2026-01-11', INTERVAL 1 DAY)",
    )]);
}

fn expression_that_an_added_row_can_have_is_not_refused(databases: &Databases) {
    for (value, order, expected) in [
        ("t", "t WITH FILL", json!("2026-01-02")),
        ("max(id) / toDayOfMonth(t)", "t WITH FILL", json!(null)),
        ("min(time)", "t WITH FILL", json!(null)),
        ("id * toDayOfMonth(t)", "t WITH FILL", json!(null)),
        ("lag(id) OVER (ORDER BY t)", "t WITH FILL", json!(null)),
        ("toYear(t)", "t WITH FILL INTERPOLATE", json!(2026)),
        ("toYear(t)", "t WITH FILL INTERPOLATE LIMIT 5", json!(2026)),
        ("t IS NOT NULL", "t WITH FILL", json!(0)),
        ("toYear(t)", "x DESC, t WITH FILL", json!(2026)),
        (
            "toDayOfMonth(t)",
            "t WITH FILL INTERPOLATE (x AS x + 1)",
            json!(2),
        ),
    ] {
        let statement = format!(
            "SELECT toDate(time) AS t, {value} AS x FROM m WHERE id < 2 GROUP BY t, id ORDER BY {order}"
        );
        assert_eq!(
            databases.sql.rows(&statement)[1][1],
            expected,
            "{statement}"
        );
    }
}
