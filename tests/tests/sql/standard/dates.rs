//! Dates outside the range of `Date`, and texts and numbers that ClickHouse would misread as times or lengths.

use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use super::{Databases, NEW_YEAR, Points};
use crate::random::{MINUTE, SECOND};
use crate::request::compact;

const DAY: i64 = 86_400 * SECOND;

#[test]
fn dates_and_lengths_are_right_or_refused() {
    let mut points = Points::random(&mut SeededRng::new(seed_or(1)));
    for (id, days, note) in [
        (60, -400, "08:00"),
        (61, -1, "9:30"),
        (62, 60_000, "14:30:15"),
    ] {
        let fields = [("id", format!("{id}i")), ("note", format!("\"{note}\""))];
        points.add("m", days * DAY + 750 * MINUTE, &[("host", "far")], &fields);
    }
    let birthday = [
        ("id", "63i".to_owned()),
        ("note", "\"1961-04-12\"".to_owned()),
    ];
    points.add("m", NEW_YEAR, &[("host", "born")], &birthday);

    Databases::with_points(&points).check(&[
        distant_point_keeps_its_date_and_its_time_bucket,
        distant_literal_or_text_keeps_its_date,
        date_that_is_impossible_or_ambiguous_is_refused,
        text_of_hours_and_minutes_in_a_column_is_that_time_of_day,
        computed_length_with_a_fraction_is_refused,
        unit_m_is_refused,
    ]);
}

fn distant_point_keeps_its_date_and_its_time_bucket(databases: &Databases) {
    let dates =
        "SELECT time::date::text, CAST(time AS DATE)::text, date(time)::text FROM m ORDER BY id";
    databases.assert_same(&[
        dates,
        "SELECT id FROM m WHERE time::date BETWEEN DATE '1968-11-27' AND '1969-12-31' ORDER BY id",
        "SELECT time::date - DATE '2026-01-01' FROM m ORDER BY id",
    ]);

    for (ours, unit) in [
        ("time_bucket('1 day', time)", "day"),
        ("time_bucket('5 minutes', time)", "minute"),
        ("toStartOfHour(time)", "hour"),
        ("toStartOfMonth(time)", "month"),
        ("toDate(time)", "day"),
        ("toDateTime(time, 'UTC')", "second"),
        ("time::DateTime", "second"),
    ] {
        databases.assert_equivalent(&[(
            format!("SELECT toInt64(toDateTime64({ours} AS t, 0)) AS s, count(*) FROM m WHERE host = 'far' GROUP BY t ORDER BY s"),
            format!("SELECT epoch(date_trunc('{unit}', time)), 1 FROM m WHERE host = 'far' ORDER BY 1"),
        )]);
    }

    let recent = "SELECT toTypeName(time::date), toTypeName(toDateTime(time)) FROM m WHERE time > '2026-01-01' AND time < '2027-01-01'";
    assert_eq!(
        databases.sql.rows(recent)[0],
        json!(["Date", "DateTime('UTC')"])
    );

    let frame = |condition: &str| {
        format!(
            "SELECT count(*) OVER (ORDER BY toDateTime(time) RANGE 1 PRECEDING) FROM m WHERE {condition} LIMIT 1"
        )
    };
    let advice = "time BETWEEN '1970-02-01' AND '2105-01-01'";
    databases.assert_refused(advice, &[&frame("true")]);
    assert_eq!(databases.sql.value(&frame(advice)), 1);

    databases.sql.write("unset v=1 0");
    let local_date = "SELECT toDate(time, 'America/New_York') FROM unset";
    assert_eq!(databases.sql.value(local_date), "1969-12-31");

    compact(&databases.node);
    databases.assert_same(&[dates]);
}

fn distant_literal_or_text_keeps_its_date(databases: &Databases) {
    let bounds = "SELECT count(*) FROM burst WHERE time BETWEEN toDateTime('1900-01-01') AND toDateTime('9999-12-31')";
    assert_eq!(databases.sql.value(bounds), 4);

    databases.assert_same(&[
        "SELECT (DATE '1961-01-01')::text, '2200-01-01'::date::text, (TIMESTAMP '1961-01-01 08:00:00')::text",
        "SELECT count(*) FROM m WHERE time < DATE '1969-06-01' OR time > '2110-01-01'::timestamp",
        "SELECT (DATE '1861-03-05')::text, '1899-12-31'::date::text",
        "SELECT note::date::text FROM m WHERE host = 'born' AND time = '2026-01-01'",
        "SELECT DATE '2026-01-01' - note::date FROM m WHERE host = 'born' AND time = '2026-01-01'",
        "SELECT (time - INTERVAL 30000 DAY)::date::text, (DATE '1975-01-01' - INTERVAL 10 YEAR)::date::text FROM burst",
        "SELECT (time - INTERVAL 70 YEAR)::date::text FROM burst",
    ]);
}

fn date_that_is_impossible_or_ambiguous_is_refused(databases: &Databases) {
    databases.assert_refused(
        "a day that its month lacks",
        &[
            "SELECT DATE '2026-02-30'",
            "SELECT '2025-02-29'::date",
            "SELECT count(*) FROM burst WHERE time::date IN ('2026-01-01', '2026-04-31')",
        ],
    );
    databases.assert_refused(
        "begin it with the year",
        &[
            "SELECT count(*) FROM m WHERE time > '09/10/2026'",
            "SELECT '09.10.2026 08:00'::timestamp",
            "SELECT toDateTime('9-10-2026')",
        ],
    );

    let texts = "SELECT count(*), toString(parseDateTime('09/10/2026', '%d/%m/%Y')), toString(parseDateTimeBestEffort('09/10/2026')) \
                 FROM burst WHERE time < '25/12/2026' AND toString(id) NOT IN ('2026-02-30', '1.2.3')";
    assert_eq!(
        databases.sql.rows(texts),
        json!([[4, "2026-10-09 00:00:00", "2026-10-09 00:00:00"]])
    );
}

fn text_of_hours_and_minutes_in_a_column_is_that_time_of_day(databases: &Databases) {
    databases.assert_same(&[
        "SELECT id, CAST(note AS time)::text FROM (SELECT * FROM m WHERE host = 'far') WHERE note::time > '09:00' ORDER BY id",
    ]);
}

fn computed_length_with_a_fraction_is_refused(databases: &Databases) {
    databases.assert_refused(
        "toIntervalSecond(round(hours * 3600))",
        &[
            "SELECT time + toIntervalHour(id / 2) FROM burst",
            "SELECT time - INTERVAL id * 1.5 HOUR FROM burst",
            "SELECT addDays(time, toDecimal64(id, 1) / 2) FROM burst",
            "SELECT time + toIntervalHour(3 / 2) FROM burst",
            "SELECT time + 1.5 FROM burst",
            "SELECT time - v FROM m",
        ],
    );

    let seconds = |length: &str| {
        format!("SELECT extract(epoch FROM time + {length}) FROM m WHERE id < 60 ORDER BY id")
    };
    databases.assert_equivalent(&[
        (
            seconds("toIntervalSecond(round(depth / 2 * 3600))"),
            seconds("to_minutes(depth * 30)"),
        ),
        (
            seconds("toIntervalHour(depth * 0.5 + depth * 0.5)"),
            seconds("to_hours(depth)"),
        ),
        (
            seconds("toIntervalHour(if(depth IS NULL, depth + 0.5, 1))"),
            seconds("to_hours(depth * 0 + 1)"),
        ),
    ]);

    let inexact =
        "SELECT toInt64(toDateTime(0) + toIntervalSecond(0.7 * 86400)), now()::int - 0.5 > 0";
    assert_eq!(databases.sql.rows(inexact), json!([[60480, 1]]));

    let parameter = databases.sql.with("param_hours", "1.5");
    let statement = "SELECT toInt64(toDateTime(0) + toIntervalHour({hours:Float64}))";
    assert_eq!(parameter.value(statement), 5400);
}

fn unit_m_is_refused(databases: &Databases) {
    databases.assert_refused(
        "INTERVAL 30 MINUTE",
        &[
            "SELECT now() - INTERVAL '30 m'",
            "SELECT now() - INTERVAL '1 h 30 M'",
            "SELECT now() - INTERVAL 30 m",
            "SELECT now() - INTERVAL '30' m",
        ],
    );
    let alias = "SELECT toString(INTERVAL '30 minutes') m, interval FROM (SELECT 1 AS interval) m";
    assert_eq!(databases.sql.rows(alias), json!([["30", 1]]));
}
