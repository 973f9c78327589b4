//! Fractions of seconds, intervals and times of day.

use super::Databases;
use crate::request::cost;

const WITH_PREVIOUS: &str = "(SELECT id, time, lag(time) OVER (ORDER BY time) AS previous FROM m)";

#[test]
fn times_keep_their_fractions_and_units() {
    Databases::with_random_points().check(&[
        epoch_is_a_number_of_seconds_with_its_fraction,
        epoch_is_whole_where_a_function_takes_only_integers,
        timestamp_literal_keeps_its_fraction,
        literal_at_a_time_zone_is_local_unless_it_has_an_offset,
        text_outside_the_range_of_time_can_be_compared_with_it,
        difference_of_times_is_compared_with_the_length_of_an_interval,
        time_of_day_without_seconds_is_hours_and_minutes,
    ]);
}

fn epoch_is_a_number_of_seconds_with_its_fraction(databases: &Databases) {
    databases.assert_same(&[
        "SELECT extract(epoch FROM time), date_part('epoch', time::timestamp), EXTRACT(EPOCH FROM time::date) FROM m ORDER BY id",
        "SELECT extract(epoch FROM time - lag(time) OVER (ORDER BY time)) FROM m ORDER BY id",
        "SELECT extract(epoch FROM min(time) - max(time)) FROM m",
        "SELECT extract(epoch FROM INTERVAL '5 minutes'), extract(epoch FROM INTERVAL '1 day 1.5 seconds')",
        "SELECT count(*) FROM m WHERE extract(epoch FROM time) > 1767250000.5",
        "SELECT extract(epoch FROM time) AS time FROM m ORDER BY id",
    ]);
    databases.assert_equivalent(&[(
        "SELECT extract(epoch FROM toIntervalMinute(depth)) FROM m ORDER BY id",
        "SELECT extract(epoch FROM to_minutes(depth)) FROM m ORDER BY id",
    )]);
    databases.assert_refused(
        "in days",
        &[
            "SELECT extract(epoch FROM INTERVAL 1 MONTH)",
            "SELECT extract(epoch FROM toIntervalYear(id)) FROM m",
        ],
    );
    databases.assert_refused(
        "extract(epoch FROM INTERVAL",
        &[
            "WITH bucket AS (SELECT INTERVAL 5 MINUTE AS width) SELECT extract(epoch FROM width) FROM bucket",
            "SELECT toIntervalMinute(depth) AS width, date_part('epoch', width) FROM m",
        ],
    );
    databases.assert_names_stay(&[
        "SELECT extract(epoch FROM time), TIMESTAMP '2026-01-01 00:00:00.5' FROM m",
    ]);

    let first_hour = databases
        .sql
        .send("SELECT id FROM m WHERE extract(epoch FROM time) < 1767225600 + 60");
    assert!(cost(&first_hour, "rows") <= 1);
    let hourly =
        "SELECT extract(epoch FROM date_trunc('hour', time)) AS t, sum(v) FROM m GROUP BY t";
    assert!(
        databases
            .sql
            .send(hourly)
            .header("Server-Timing")
            .contains("aggregates")
    );
}

fn epoch_is_whole_where_a_function_takes_only_integers(databases: &Databases) {
    let expected = "SELECT strftime(time, '%Y-%m-%d %H:%M:%S'), extract(epoch FROM time - TIMESTAMP '2026-01-01') FROM m ORDER BY id";
    let elapsed = "extract(epoch FROM time - TIMESTAMP '2026-01-01 00:00:00')";
    databases.assert_equivalent(&[
        (
            format!("SELECT toString(fromUnixTimestamp(extract(epoch FROM time))), {elapsed} FROM m ORDER BY id"),
            expected,
        ),
        (
            format!(
                "WITH extract(epoch FROM time) AS seconds \
                 SELECT toString(toDateTime(fromUnixTimestamp64Milli(seconds * 1000))), {elapsed} FROM m ORDER BY id"
            ),
            expected,
        ),
    ]);
}

fn timestamp_literal_keeps_its_fraction(databases: &Databases) {
    let after = "SELECT id FROM burst WHERE time > TIMESTAMP '2026-01-01 00:00:00.5'";
    databases.assert_same(&[
        after,
        "SELECT id FROM burst WHERE time = '2026-01-01 00:00:00.25'::timestamp",
        "SELECT id FROM burst WHERE time <= CAST('2026-01-01 00:00:00.25' AS TIMESTAMP) ORDER BY id",
        "SELECT count(*) FROM burst WHERE time >= TIMESTAMP '2026-01-01 00:00:00'",
    ]);
    assert_eq!(cost(&databases.sql.send(after), "rows"), 1);
}

fn literal_at_a_time_zone_is_local_unless_it_has_an_offset(databases: &Databases) {
    databases.assert_same(&[
        "SELECT count(*) FROM m WHERE time >= TIMESTAMP '2026-01-01 05:00:00' AT TIME ZONE 'America/New_York'",
        "SELECT extract(epoch FROM '2026-07-01 00:00:00.5'::timestamp AT TIME ZONE 'Europe/Oslo'), \
         extract(epoch FROM (CAST('2026-07-01' AS timestamp)) AT TIME ZONE 'Asia/Tokyo')",
        "SELECT extract(epoch FROM TIMESTAMP '1970-01-01 00:00:00' AT TIME ZONE 'Asia/Tokyo'), \
         extract(epoch FROM TIMESTAMP '2200-01-01' AT TIME ZONE 'Asia/Tokyo')",
    ]);
    databases.assert_equivalent(&[(
        "SELECT extract(epoch FROM TIMESTAMP '2026-01-01 09:00:00' AT TIME ZONE 'Asia/Tokyo' AT TIME ZONE 'Europe/Oslo'), \
         extract(epoch FROM TIMESTAMP '2026-01-01T01:00:00+01:00' AT TIME ZONE 'Asia/Tokyo'), \
         extract(epoch FROM min(time AT TIME ZONE 'Asia/Tokyo')) FROM burst",
        "SELECT epoch(min(time)), epoch(min(time)), epoch(min(time)) FROM burst",
    )]);
}

fn text_outside_the_range_of_time_can_be_compared_with_it(databases: &Databases) {
    for condition in [
        "time < '9999-12-31'",
        "time >= '9999-12-31 23:59:59'",
        "'0001-01-01T00:00:00Z' <= time",
        "time BETWEEN '2026-01-01 09:00:00' AND '2262-04-11 23:59:59'",
        "time NOT IN ('9999-12-31', '1000-01-01')",
        "time < TIMESTAMP '9999-12-31 23:59:59.999'",
        "date_trunc('day', time) <> '9999-12-31' AND time::date > '0001-01-01'",
    ] {
        databases.assert_same(&[&format!("SELECT count(*) FROM m WHERE {condition}")]);
    }

    let open_end =
        "SELECT id FROM burst WHERE time BETWEEN '2026-01-01 00:00:00.6' AND '9999-12-31'";
    assert_eq!(cost(&databases.sql.send(open_end), "rows"), 1);
}

fn difference_of_times_is_compared_with_the_length_of_an_interval(databases: &Databases) {
    let gaps =
        |condition: &str| format!("SELECT id FROM {WITH_PREVIOUS} WHERE {condition} ORDER BY id");
    let long_gaps = gaps("time - previous > INTERVAL 30 MINUTE");

    databases.assert_same(&[
        &long_gaps,
        &gaps("id > 3 AND (time - previous) <= INTERVAL '0.5 hours'"),
        &gaps("INTERVAL 1 HOUR > INTERVAL 90 SECOND"),
        "SELECT time - lag(time) OVER (ORDER BY time) >= INTERVAL 20 MINUTE FROM m ORDER BY id",
        "SELECT host FROM m GROUP BY host HAVING max(time) - min(time) < INTERVAL 1 HOUR",
    ]);
    databases.assert_equivalent(&[(gaps("time > previous + INTERVAL 30 MINUTE"), &long_gaps)]);
    databases.assert_equivalent(&[(
        gaps("toDate(time) - toDate(previous) >= INTERVAL 24 HOUR"),
        gaps("time::date > previous::date"),
    )]);

    databases.assert_refused(
        "time > previous + INTERVAL 30 MINUTE",
        &[
            &gaps("dateDiff('second', previous, time) > INTERVAL 30 MINUTE"),
            &gaps("toIntervalMinute(30) < toDateTime(time) - toDateTime(previous)"),
            &gaps("id BETWEEN INTERVAL 1 MINUTE AND INTERVAL 1 HOUR"),
            &gaps("id > if(id > 5, INTERVAL 1 MINUTE, INTERVAL 2 MINUTE)"),
            &format!(
                "SELECT time - previous AS gap FROM {WITH_PREVIOUS} WHERE gap > INTERVAL 30 MINUTE"
            ),
            "WITH INTERVAL 30 MINUTE AS longest SELECT id FROM m WHERE id > longest",
        ],
    );
}

fn time_of_day_without_seconds_is_hours_and_minutes(databases: &Databases) {
    let office_hours = "SELECT id FROM m WHERE time::time BETWEEN '08:00' AND '17:00' ORDER BY id";
    databases.assert_same(&[
        office_hours,
        "SELECT id FROM m WHERE '9:30' < CAST(time AS TIME) ORDER BY id",
        "SELECT id FROM m WHERE time::time < '08:00'::time OR time::time > CAST('20:15' AS time) ORDER BY id",
    ]);
    databases.assert_equivalent(&[(
        "SELECT id FROM m WHERE formatDateTime(time, '%H:%i') >= '08:00' AND formatDateTime(time, '%H:%i') < '17:00' ORDER BY id",
        office_hours,
    )]);

    let with_parameters = databases
        .sql
        .with("param_start", "08:00")
        .with("param_end", "17:00");
    assert_eq!(
        with_parameters.rows(
            "SELECT id FROM m WHERE toTime(time) BETWEEN {start:String} AND {end:Time} ORDER BY id"
        ),
        databases.sql.rows(office_hours)
    );
    databases.assert_refused(
        "'08:00:00'",
        &[
            "SELECT time::time AS clock FROM m WHERE clock > '08:00'",
            "SELECT max(time::time) IN ('08:00', '09:00') FROM m",
        ],
    );
}
