//! An `ASOF JOIN` without an equality finds the nearest rows, and changes nothing else in its statement.

use std::collections::BTreeSet;

use process_tests::Sandbox;
use process_tests::random::{SeededRng, seed_or};
use serde_json::json;

use crate::random::MINUTE;
use crate::request::{SqlClient, start_with_database};

#[test]
fn asof_join_without_an_equality_finds_the_nearest_time_in_each_direction() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let [inside, outside] = ["inside", "outside"].map(|name| {
        let times: BTreeSet<usize> = (0..60).map(|_| rng.below(150)).collect();
        let lines: String = times
            .iter()
            .map(|time| format!("{name} n={time}i {time}\n"))
            .collect();
        sql.write(&lines);
        times
    });

    for condition in [
        "ON a.time >= b.time",
        "ON a.time > b.time",
        "ON a.time <= b.time",
        "ON b.time > a.time",
        "USING (time)",
    ] {
        let nearest = |time: usize| match condition {
            "ON a.time > b.time" => outside.range(..time).next_back(),
            "ON a.time <= b.time" => outside.range(time..).next(),
            "ON b.time > a.time" => outside.range(time + 1..).next(),
            _ => outside.range(..=time).next_back(),
        };
        for join in ["ASOF JOIN", "ASOF LEFT JOIN"] {
            let expected: Vec<_> = inside
                .iter()
                .map(|time| (time, nearest(*time)))
                .filter(|(_, other)| other.is_some() || join == "ASOF LEFT JOIN")
                .collect();
            let statement = format!(
                "SELECT a.n AS x, b.n AS y FROM inside AS a {join} outside AS b {condition} ORDER BY x SETTINGS max_block_size = 7"
            );
            assert_eq!(sql.rows(&statement), json!(expected), "{statement}");
        }
    }
}

#[test]
fn asof_join_finds_the_nearest_nullable_time_among_rows_that_another_join_has_repeated() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let lines: String = (0..2000)
        .step_by(10)
        .map(|time| format!("a,h=x n={0}i {0}\nb,h=x n={time}i {time}\n", time + 5))
        .collect();
    sql.write(&lines);

    for repetition in [
        "SELECT toNullable(time) AS time, h, n FROM b ARRAY JOIN [1, 2, 3] AS x",
        "SELECT b.time AS time, b.h AS h, b.n AS n FROM a LEFT JOIN b ON a.h = b.h",
    ] {
        let statement = format!(
            "SELECT countIf(a.n - r.n = 5) FROM a ASOF JOIN ({repetition}) AS r ON a.h = r.h AND a.time >= r.time"
        );
        assert_eq!(sql.rows(&statement), json!([[200]]), "{statement}");
    }
}

#[test]
fn asof_join_without_an_equality_works_beside_other_joins_or_names_a_key_with_which_it_does() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("inside v=1 20\noutside w=10 10\noutside w=30 30");
    let statement = "SELECT w FROM inside AS a ASOF JOIN outside AS b ON a.time >= b.time";

    for other in [
        format!("SELECT ({statement})"),
        format!("SELECT w FROM outside LEFT SEMI JOIN ({statement}) AS c USING (w)"),
    ] {
        assert_eq!(sql.value(&other), json!(10), "{other}");
    }

    let hashed = format!("{statement} SETTINGS join_algorithm = 'hash'");
    let error = sql.error(&hashed, 400);
    let (_, condition) = error.split_once("as in ").expect(&error);
    assert_eq!(
        sql.value(&hashed.replace("ON a.time >= b.time", condition)),
        json!(10)
    );
}

/// Four readings, of which only the third lies in the five minutes after the alarm.
fn write_readings_and_an_alarm(sql: &SqlClient) {
    for index in 0..4 {
        let time = index * 10 * MINUTE;
        sql.write(&format!("power,pump=a watts={index}i {time}"));
    }
    sql.write("weather degrees=5i 0");
    sql.write(&format!("alarm,pump=a level=7i {}", 18 * MINUTE));
}

const DURING_ALARM: &str =
    "alarm AS a ON p.pump = a.pump AND p.time BETWEEN a.time AND a.time + INTERVAL 5 MINUTE";

#[test]
fn outer_join_beside_an_asof_join_without_an_equality_keeps_its_range_of_times() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);
    let asof = "ASOF JOIN weather AS w ON p.time >= w.time";

    for statement in [
        format!("SELECT watts, degrees, level FROM power AS p {asof} LEFT JOIN {DURING_ALARM}"),
        format!("SELECT watts, degrees, level FROM power AS p FULL JOIN {DURING_ALARM} {asof}"),
        format!(
            "WITH both AS (SELECT p.time AS time, pump, watts, degrees FROM power AS p {asof}) \
             SELECT watts, degrees, level FROM both AS p LEFT JOIN {DURING_ALARM}"
        ),
        format!(
            "SELECT watts, (SELECT max(degrees) FROM power AS p {asof}), level FROM power AS p LEFT JOIN {DURING_ALARM}"
        ),
        format!(
            "SELECT watts, 5, level FROM power AS p LEFT JOIN {DURING_ALARM} \
             UNION ALL SELECT watts, degrees, NULL FROM power AS p {asof} WHERE degrees < 0"
        ),
    ] {
        assert_eq!(
            sql.rows(&format!("{statement} ORDER BY watts")),
            json!([[0, 5, null], [1, 5, null], [2, 5, 7], [3, 5, null]]),
            "{statement}"
        );
    }
}

#[test]
fn asof_join_without_an_equality_applies_or_refuses_each_further_condition() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);
    let join = "SELECT degrees FROM power AS p ASOF LEFT JOIN weather AS w ON p.time >= w.time";

    let rows = sql.rows(&format!("{join} AND watts > 1 ORDER BY watts"));
    assert_eq!(rows, json!([[null], [null], [5], [5]]));

    let error = sql.error(&format!("{join} AND watts + 4 != degrees"), 400);
    assert!(error.contains("Non equi condition"), "{error}");
}

#[test]
fn merge_join_that_would_lose_a_range_of_times_is_refused_and_works_in_a_subquery_as_advised() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);
    let statement = |inner_settings: &str| {
        format!(
            "SELECT level FROM (SELECT * FROM power ASOF JOIN weather USING (time) {inner_settings}) AS p \
             LEFT JOIN {DURING_ALARM} ORDER BY watts"
        )
    };

    for outer_settings in ["", "SETTINGS join_algorithm = 'full_sorting_merge'"] {
        let error = sql.error(&format!("{} {outer_settings}", statement("")), 400);
        let (_, advice) = error.split_once("only that subquery with ").expect(&error);
        assert_eq!(
            sql.rows(&statement(advice)),
            json!([[null], [null], [7], [null]])
        );
    }
}

#[test]
fn asof_join_using_only_the_time_works_beside_a_semi_join_on_equal_columns() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);

    let statement = "SELECT sum(degrees) FROM power AS p ASOF JOIN weather AS w USING (time) \
                     LEFT SEMI JOIN alarm AS a ON p.pump = a.pump";
    assert_eq!(sql.value(statement), json!(20));
}

#[test]
fn asof_join_beside_another_join_may_end_with_a_semicolon_or_negate_a_condition() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);

    for joins in [
        "ASOF JOIN weather AS w ON p.time >= w.time ASOF LEFT JOIN alarm AS a ON p.time >= a.time; -- the end",
        "ASOF JOIN weather AS w USING (time) LEFT SEMI JOIN alarm AS a ON p.pump = a.pump;",
        "ASOF JOIN weather AS w ON p.time >= w.time AND NOT degrees < 0",
    ] {
        let statement = format!("SELECT sum(degrees) FROM power AS p {joins}");
        assert_eq!(sql.value(&statement), json!(20), "{statement}");
    }
}

#[test]
fn asof_join_using_only_the_time_is_refused_beside_any_other_condition_and_works_with_on_as_advised()
 {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);

    for (join, levels) in [
        (
            "LEFT JOIN alarm AS a ON p.pump = a.pump AND during",
            json!([null, null, 7, null]),
        ),
        ("JOIN alarm AS a ON p.time > a.time", json!([7, 7])),
        (
            "LEFT JOIN alarm AS a ON watts = level OR p.pump = a.pump",
            json!([7, 7, 7, 7]),
        ),
        ("LEFT JOIN alarm AS a ON 1 = 1", json!([7, 7, 7, 7])),
    ] {
        let statement = format!(
            "SELECT level, p.time BETWEEN a.time AND a.time + INTERVAL 5 MINUTE AS during \
             FROM power AS p ASOF JOIN weather AS w USING (time) {join} ORDER BY watts"
        );
        let error = sql.error(&statement, 400);
        assert!(error.contains("write ON a.time >= b.time"), "{error}");

        let rows = sql.rows(&statement.replace("USING (time)", "ON p.time >= w.time"));
        let found: Vec<_> = rows.as_array().unwrap().iter().map(|row| &row[0]).collect();
        assert_eq!(json!(found), levels, "{join}");
    }
}

#[test]
fn asof_join_that_no_hash_join_can_run_becomes_a_merge_join_beside_a_join_on_equal_columns() {
    let sandbox = Sandbox::new().with("sql", "memory_max_mb", "128");
    let (_node, sql) = start_with_database(&sandbox);
    write_readings_and_an_alarm(&sql);
    let other_join = "LEFT JOIN alarm AS a ON p.pump = a.pump";

    let too_large = format!(
        "SELECT sum(b.n + level) FROM power AS p ASOF JOIN (SELECT toInt64(number) AS n FROM numbers(10000000)) AS b \
         ON p.watts >= b.n {other_join}"
    );
    assert_eq!(sql.value(&too_large), json!(6 + 4 * 7));

    let on_tags = format!(
        "SELECT sum(b.level) FROM power AS p ASOF JOIN alarm AS b ON p.pump >= b.pump {other_join}"
    );
    assert_eq!(sql.value(&on_tags), json!(4 * 7));
}
