//! Swapping the sides of a join, and narrowing the right side of an `ASOF JOIN`, never change a result.

use std::fs;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox, setting};
use serde_json::json;

use super::conditions::{Generator, TimePool};
use super::shortcuts::result;
use super::{PANEL_DAY, random_lines};
use crate::random::{Choose, MINUTE, SECOND};
use crate::request::{SqlClient, compact, cost, start_with_database};

/// Each puts the small table first. Sums of the fields are exact in any order.
const PLAIN_JOINS: &[&str] = &[
    "SELECT a.time, a.host, a.v, b.time, b.region, b.n FROM alarm AS a <join> cpu AS b ON <keys> WHERE <b.present>",
    "SELECT a.host, b.region, count(), count(b.time), sum(a.v), avg(b.n) FROM alarm AS a <join> cpu AS b ON <keys> GROUP BY ALL",
    "SELECT a.region, count(), min(b.v), uniqExact(b.host) FROM alarm AS a <join> cpu AS b ON <keys> AND <b.condition> GROUP BY ROLLUP(a.region)",
    "SELECT count(), sum(a.n), sum(b.v) FROM alarm AS a <join> cpu AS b ON <keys> AND <a.condition>",
    "SELECT count(), sum(a.n), sum(b.v) FROM alarm AS a <join> cpu AS b ON <keys> WHERE <a.condition> OR <b.condition>",
    "SELECT host, count(), count(time), sum(a.v), sum(b.v) FROM alarm AS a <join> cpu AS b USING (time, host) GROUP BY host",
    "SELECT DISTINCT a.host, b.region FROM alarm AS a <join> cpu AS b ON <keys> WHERE <a.condition>",
    "SELECT a.time, b.v FROM alarm AS a <join> cpu AS b ON <keys> ORDER BY a.time <order>, b.v <order> LIMIT <first rows>",
    "SELECT a.host, a.top, count(), sum(b.n) FROM (SELECT host, max(v) AS top FROM alarm GROUP BY host) AS a \
     <join> cpu AS b ON a.host = b.host AND a.top = b.v GROUP BY ALL",
];

/// Any of the right rows with the same keys and time may be chosen, so only those columns are returned.
const ASOF_JOINS: &[&str] = &[
    "SELECT a.time, a.host, b.time, b.host FROM alarm AS a <asof> cpu AS b ON a.host = b.host AND <nearest> WHERE <a.tag condition>",
    "SELECT a.time, a.host, b.time, b.region FROM alarm AS a <asof> cpu AS b ON b.region = a.host AND <nearest> WHERE <a.tag condition>",
    "SELECT a.time, a.n, b.time, b.v FROM alarm AS a <asof> cpu AS b ON a.region = b.region AND a.host = b.host AND <nearest> \
     WHERE a.time <compare> <constant> AND <a.tag condition>",
    "SELECT time, host, region, b.n FROM alarm AS a <asof> cpu AS b USING (host, region, time) WHERE <a.condition> AND <a.tag condition>",
    "SELECT a.time, b.time FROM (SELECT time, region AS place FROM alarm WHERE <condition>) AS a \
     <asof> (SELECT * FROM cpu WHERE <condition>) AS b ON a.place = b.region AND <nearest>",
    "SELECT a.time, b.time FROM alarm AS a <asof> cpu AS b ON concat(a.host, '') = b.host AND a.region = b.region AND <nearest> \
     WHERE <a.tag condition> OR <a.condition>",
    "SELECT count(), count(b.time), max(b.time) FROM cpu AS a <asof> cpu AS b ON a.host = b.region AND <nearest> WHERE <a.tag condition>",
];

#[rustfmt::skip]
pub fn templates(kind: &str) -> Option<&'static [&'static str]> {
    Some(match kind {
        "join" => &["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"],
        "keys" => &[
            "a.time = b.time",
            "a.host = b.host AND a.time = b.time",
            "a.host = b.region AND a.n = b.n",
            "a.v IS NOT DISTINCT FROM b.v AND a.time = b.time",
            "a.host = b.host AND b.time BETWEEN a.time - INTERVAL 20 MINUTE AND a.time",
            "(a.time = b.time OR a.v = b.v)",
        ],
        "asof" => &["ASOF JOIN", "ASOF LEFT JOIN"],
        "nearest" => &["a.time >= b.time", "a.time > b.time", "b.time >= a.time", "a.time + INTERVAL 1 HOUR >= b.time"],
        _ => return None,
    })
}

/// Writes `alarm` and the far larger `cpu`. Their times often coincide, and many points overwrite earlier ones.
fn write_points(sql: &SqlClient, rng: &mut SeededRng) {
    // The further tag gives `host` and `region` other column indexes than in `cpu`.
    for (series, points) in [("alarm,area=x", 60), ("cpu", 12_000)] {
        let times: Vec<i64> = (0..points)
            .map(|_| PANEL_DAY * SECOND + (rng.below(1200) as i64 - 600) * 5 * MINUTE)
            .collect();
        sql.write(&random_lines(series, &times, rng));
    }
}

fn start_with_points(sandbox: &Sandbox, rng: &mut SeededRng) -> (Node, SqlClient) {
    let (node, sql) = start_with_database(sandbox);
    write_points(&sql, rng);
    (node, sql)
}

/// Returns true if the plan has the keys of a join in another order than it has without pushdown.
fn is_swapped(sql: &SqlClient, statement: &str) -> bool {
    let keys = |sql: &SqlClient| -> Vec<String> {
        let plan = sql.value(&format!("EXPLAIN json = 1, actions = 1 {statement}"));
        let lines = plan.as_str().unwrap().lines();
        lines
            .filter(|line| line.contains("\"Clauses\""))
            .map(|line| line.trim().to_owned())
            .collect()
    };
    keys(sql) != keys(&sql.with("pushdown", "false"))
}

#[test]
fn random_joins_are_the_same_without_pushdown_while_the_points_change() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_points(&sandbox, &mut rng);
    let pool = TimePool::around(&[PANEL_DAY], &mut rng);
    let count = setting::env_number("SQL_STATEMENTS", setting::size(32, 96));
    let mut swapped = 0;
    let mut narrowed = 0;
    let mut rejected = Vec::new();
    for round in 0..4 {
        match round {
            0 => {}
            1 => compact(&node),
            2 => write_points(&sql, &mut rng),
            _ => drop(sql.influxql(&format!(
                "DELETE FROM cpu WHERE time > {PANEL_DAY}s AND region = 'eu'; DELETE FROM alarm WHERE host = 'b'"
            ))),
        }

        for _ in 0..count / 4 {
            let is_asof = rng.one_in(2);
            let mut generator = Generator::new(&pool, &mut rng);
            let statement = generator.expand(if is_asof { ASOF_JOINS } else { PLAIN_JOINS }, "", 1);
            let parameters = generator.parameters;
            let sql = parameters
                .iter()
                .fold(sql.clone(), |sql, (name, value)| sql.with(name, value));

            let pushed = sql.send(&statement);
            let plain = sql.with("pushdown", "false").send(&statement);
            if plain.status == 400 {
                rejected.push(format!("{statement}: {:.200}", plain.text()));
                continue;
            }
            assert!(
                plain.status == 200 && result(&pushed) == result(&plain),
                "round {round}: {statement} {parameters:?}\nwith pushdown: {:.900}\nwithout: {:.900}",
                pushed.text(),
                plain.text()
            );

            if is_asof {
                // `alarm` has too few rows to make such a difference.
                narrowed += u64::from(cost(&pushed, "rows") + 200 < cost(&plain, "rows"));
            } else {
                swapped += u64::from(is_swapped(&sql, &statement));
            }
        }
    }

    eprintln!(
        "{count} statements: {swapped} were swapped, {narrowed} narrowed, {} rejected",
        rejected.len()
    );
    assert!(rejected.len() as u64 <= count / 10, "{rejected:#?}");
    assert!(swapped > count / 6 && narrowed > count / 40);
}

/// Each with whether its sides are swapped. `$J` joins `alarm` with `cpu`, on the keys `$K`.
#[rustfmt::skip]
const ORDERS: &[(&str, bool)] = &[
    ("SELECT a.n, count(), avg(b.v) FROM $J GROUP BY a.n ORDER BY a.n", true),
    ("SELECT countIf(b.v > 3), sum(DISTINCT b.n) FROM $J WHERE b.n > 90", true),
    ("SELECT a.time, b.v FROM alarm AS a LEFT JOIN cpu AS b ON $K ORDER BY a.time, b.v LIMIT 5", true),
    ("SELECT count() FROM alarm AS a FULL JOIN cpu AS b ON $K SETTINGS join_use_nulls = 0", true),
    ("SELECT count() FROM alarm AS a, cpu AS b WHERE $K", true),
    ("SELECT count() FROM cpu AS a JOIN cpu AS b ON a.n = b.n WHERE a.time = '2021-03-28'", true),
    ("SELECT count() FROM cpu WHERE time IN (SELECT b.time FROM $J)", true),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON $K AND b.v > a.v", true),
    ("SELECT count(b.v) FROM alarm AS a RIGHT JOIN cpu AS b ON a.host = b.host AND b.time > a.time", true),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON a.host = b.host", true),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON a.host = b.host AND toStartOfMinute(a.time) = toStartOfMinute(b.time) AND b.v < a.v", true),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON a.host = b.host AND toStartOfMinute(a.time) = toStartOfMinute(b.time) AND a.v > 1", true),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON a.host = b.host AND b.time BETWEEN a.time AND a.time + INTERVAL 5 MINUTE", false),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON a.time = b.time AND b.v > a.v", false),
    ("SELECT count(b.v) FROM alarm AS a LEFT JOIN cpu AS b ON a.host = b.host AND a.v > 1", false),
    ("SELECT count(b.v) FROM alarm AS a FULL JOIN cpu AS b ON a.host = b.host AND a.v > 1", false),
    ("SELECT count() FROM cpu AS a JOIN alarm AS b ON $K", false),
    ("SELECT count() FROM cpu AS a JOIN cpu AS b ON $K", false),
    ("SELECT count() FROM $J WHERE b.time = '2021-03-28'", false),
    ("SELECT count() FROM $J WHERE b.host = 'a' AND b.region = 'eu'", false),
    ("SELECT count() FROM alarm AS a JOIN (SELECT host, max(time) AS time FROM cpu GROUP BY host) AS b ON $K", false),
    ("SELECT count() FROM (SELECT host, time, arrayJoin(range(200)) AS i FROM alarm) AS a JOIN cpu AS b ON $K", false),
    ("SELECT length(groupArray(b.v)) FROM $J", false),
    ("SELECT any(b.v) > -1 FROM $J", false),
    ("SELECT argMax(b.v, a.time) > -1 FROM $J", false),
    ("SELECT quantileTDigest(b.v) > -1 FROM $J", false),
    ("SELECT max(r) FROM (SELECT row_number() OVER () AS r FROM $J)", false),
    ("SELECT max(rowNumberInAllBlocks()) FROM $J", false),
    ("SELECT DISTINCT a.host FROM $J ORDER BY b.v", false),
    ("SELECT count() FROM alarm AS a ANY LEFT JOIN cpu AS b ON $K", false),
    ("SELECT count() FROM alarm AS a LEFT SEMI JOIN cpu AS b ON $K", false),
    ("SELECT count() FROM alarm AS a LEFT ANTI JOIN cpu AS b ON $K", false),
    ("SELECT count() FROM $J JOIN alarm AS c ON c.time = b.time", false),
    ("SELECT count() FROM $J WHERE b.n < (SELECT count() FROM cpu AS a JOIN alarm AS b ON $K)", false),
    ("SELECT count() FROM $J SETTINGS query_plan_join_swap_table = false", false),
    ("SELECT count() FROM $J SETTINGS short_circuit_function_evaluation_for_nulls_threshold = 1", false),
    ("SELECT count() FROM $J SETTINGS max_rows_in_join = 100000", false),
];

#[test]
fn join_is_swapped_only_if_its_right_side_is_larger_and_nothing_sees_the_order() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_points(&sandbox, &mut SeededRng::new(1));
    let mut unexpected = Vec::new();
    for (form, expected) in ORDERS {
        let statement = form
            .replace("$J", "alarm AS a JOIN cpu AS b ON $K")
            .replace("$K", "a.host = b.host AND a.time = b.time");
        let pushed = sql.send(&statement);
        let plain = sql.with("pushdown", "false").send(&statement);
        assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
        assert_eq!(result(&pushed), result(&plain), "{statement}");
        if is_swapped(&sql, &statement) != *expected {
            unexpected.push(form);
        }
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
}

#[test]
fn function_that_would_overflow_in_1970_skips_the_unmatched_rows_of_a_right_or_full_join() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let line = |name: &str, second: i64| format!("{name} v=1 {}\n", (PANEL_DAY + second) * SECOND);
    sql.write(&line("alarm", 7));
    sql.write(
        &(0..6000)
            .map(|second| line("cpu", second))
            .collect::<String>(),
    );

    let midnight = PANEL_DAY - 3600;
    for join in ["RIGHT JOIN", "FULL JOIN"] {
        for form in [
            "SELECT max($F) FROM $J",
            "SELECT $F AS day FROM $J WHERE day > 0 OR b.v > 1",
        ] {
            let statement = form
                .replace(
                    "$F",
                    "toUnixTimestamp(toStartOfDay(a.time, 'Europe/Berlin'))",
                )
                .replace(
                    "$J",
                    &format!("alarm AS a {join} cpu AS b ON a.time = b.time"),
                );
            assert!(is_swapped(&sql, &statement), "{statement}");
            assert_eq!(sql.value(&statement), json!(midnight), "{statement}");
        }
    }
}

#[test]
fn left_side_of_many_rows_is_kept_in_memory_only_if_it_is_surely_the_smaller_one() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    let lines = |series: &str, fields: &str, count: u32| -> String {
        (0..count)
            .map(|time| format!("{series} {fields} {time}\n"))
            .collect()
    };
    let numbers: Vec<String> = (0..40).map(|index| format!("f{index}")).collect();
    let log_fields = format!("text=\"x\",{}=1", numbers.join("=1,"));
    sql.write(&lines("log", &log_fields, 5_500));
    sql.write(&lines("http,status=200", "v=1", 50_000));
    sql.write(&lines("http,status=500", "v=1", 10));
    sql.write(&lines("http,status=503", "v=1", 10));

    let all_numbers = format!("sum({} + v)", numbers.join(" + "));
    for (result, condition, expected) in [
        ("sum(f0 + v)", "1", true),
        ("countIf(text = 'x' OR v > 1)", "1", false),
        (&all_numbers, "1", false),
        ("sum(f0 + v)", "status != '200'", false),
    ] {
        let statement = format!(
            "SELECT {result} FROM log AS a JOIN http AS b ON a.time = b.time WHERE {condition}"
        );
        assert_eq!(is_swapped(&sql, &statement), expected, "{statement}");
    }
}

/// Writes one point of `info` with a short and a long text, and 20,000 points of `cpu` with the same host and time.
fn write_one_host(sql: &SqlClient) {
    let time = PANEL_DAY * SECOND;
    let long = "x".repeat(20_000);
    sql.write(&format!("info,host=a short=\"x\",long=\"{long}\" {time}"));

    let lines: String = (0..20_000)
        .map(|core| format!("cpu,host=a,core={core} v=1 {time}\n"))
        .collect();
    sql.write(&lines);
}

#[test]
fn left_side_of_few_rows_is_not_kept_in_memory_if_it_reads_long_texts() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    write_one_host(&sql);

    let swaps = || {
        ["short", "long"].map(|field| {
            let statement =
                format!("SELECT sum(length({field}) * v) FROM info JOIN cpu USING (time)");
            is_swapped(&sql, &statement)
        })
    };
    assert_eq!(swaps(), [true, false]);

    compact(&node);
    assert_eq!(swaps(), [true, false]);
}

#[test]
fn join_without_the_time_as_a_key_is_swapped_only_if_its_left_rows_are_surely_small() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_one_host(&sql);
    let label = "x".repeat(500);
    let huge = "x".repeat(2000);
    let numbers: Vec<String> = (0..40).map(|index| format!("f{index}")).collect();
    let fields = format!("text=\"x\",{}=1", numbers.join("=1,"));
    sql.write(&format!(
        "rack,host=a,site=x,label={label},huge={huge} {fields} 0"
    ));

    let all_numbers = numbers.join(" + ");
    let joined_sites = "(SELECT time, host, f0, arrayStringConcat(groupArray(site)) AS sites FROM rack GROUP BY ALL)";
    for (left, value, expected_without_time, expected_with_time) in [
        ("rack", "length(site) + f0", true, true),
        ("rack", "length(text)", false, true),
        ("rack", "length(label)", false, true),
        ("rack", &all_numbers, false, true),
        (joined_sites, "length(sites)", false, true),
        ("rack", "length(huge)", false, false),
    ] {
        for (join, keys, has_time) in [
            ("JOIN", "USING (host)", false),
            ("RIGHT JOIN", "ON a.host = b.host AND a.f0 >= 1", false),
            (
                "FULL JOIN",
                "ON a.host = b.host AND toDate(a.time) = toDate(b.time)",
                false,
            ),
            ("JOIN", "USING (time, host)", true),
            (
                "LEFT JOIN",
                "ON a.host = b.host AND a.time = b.time AND a.f0 >= 1",
                true,
            ),
        ] {
            let statement =
                format!("SELECT sum(({value}) * b.v) FROM {left} AS a {join} cpu AS b {keys}");
            let expected = if has_time {
                expected_with_time
            } else {
                expected_without_time
            };
            assert_eq!(is_swapped(&sql, &statement), expected, "{statement}");
        }
    }
}

#[test]
fn join_with_the_newest_text_succeeds_although_an_older_file_is_corrupt() {
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let (node, sql) = start_with_database(&sandbox);
    write_one_host(&sql);
    sql.write("info,host=a short=\"old\" 0");
    let statement = "SELECT sum(length(short) * v) FROM (SELECT time, short FROM info ORDER BY time DESC LIMIT 1) AS a \
         JOIN cpu USING (time)";
    assert!(is_swapped(&sql, statement));
    node.stop();

    let files = sandbox.data_files(".parquet");
    let older = files
        .iter()
        .find(|path| path.to_str().unwrap().contains("/info/"))
        .unwrap();
    fs::write(older, vec![0; fs::read(older).unwrap().len()]).unwrap();

    let node = sandbox.start();
    let sql = SqlClient::new(&node, "db");
    assert_eq!(sql.value(statement), json!(20_000));

    let error = sql.error("SELECT max(short) FROM info JOIN cpu USING (time)", 500);
    let name = older.file_name().unwrap().to_str().unwrap();
    assert!(error.contains(name), "{error}");
}

#[test]
fn swapped_join_that_runs_out_of_memory_is_answered_in_the_written_order() {
    let sandbox = Sandbox::new().with("sql", "memory_max_mb", "128");
    let (_node, sql) = start_with_database(&sandbox);
    write_one_host(&sql);
    let statement = "SELECT sum(length(text) * v) FROM (SELECT time, max(repeat(short, 50000)) AS text FROM info GROUP BY time) AS a \
         JOIN cpu USING (time)";

    let forced = format!("{statement} SETTINGS query_plan_join_swap_table = true");
    assert!(sql.error(&forced, 400).contains("ran out of memory"));

    assert!(is_swapped(&sql, statement));
    assert_eq!(sql.value(statement), json!(50_000 * 20_000));
}

#[test]
fn mistake_in_a_swapped_join_is_reported_although_the_written_order_runs_out_of_memory() {
    let sandbox = Sandbox::new().with("sql", "memory_max_mb", "128");
    let (_node, sql) = start_with_database(&sandbox);
    write_one_host(&sql);
    let statement = "SELECT sum(intDiv(length(text), length(short) - 1)) FROM info \
         JOIN (SELECT time, repeat(toString(v), 20000) AS text FROM cpu) AS b USING (time) SETTINGS max_block_size = 100";

    let as_written = format!("{statement}, query_plan_join_swap_table = false");
    assert!(sql.error(&as_written, 400).contains("ran out of memory"));

    let error = sql.error(statement, 400);
    assert!(error.contains("Division by zero"), "{error}");
}

#[test]
fn swapped_join_returns_each_row_once_if_its_result_is_too_large_to_delay() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    write_one_host(&sql);
    let statement = "SELECT cpu.time, repeat(short, 100) FROM info JOIN cpu USING (time)";
    assert!(is_swapped(&sql, statement));

    let pushed = sql.send(statement);
    let plain = sql.with("pushdown", "false").send(statement);
    assert!(pushed.text().len() > 2 << 20);
    assert!(result(&pushed) == result(&plain));
}

#[test]
fn asof_join_reads_only_the_right_series_that_can_match_but_at_all_times() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    sql.write("alarm,area=x,host=a n=1 90\nalarm,area=x n=1 90\ncpu,host=a v=1 10\ncpu,host=b v=2 20\ncpu v=3 30");
    for (join, condition, value) in [
        ("ASOF JOIN", "a.host = 'a'", 1),
        ("ASOF LEFT JOIN", "a.host LIKE 'a%'", 1),
        ("ASOF JOIN", "a.host = ''", 3),
    ] {
        let statement = format!(
            "SELECT v FROM alarm AS a {join} cpu AS b ON a.host = b.host AND a.time >= b.time \
             WHERE {condition} AND a.time > fromUnixTimestamp64Nano(80)"
        );
        assert_eq!(sql.rows(&statement), json!([[value]]), "{statement}");
        assert_eq!(cost(&sql.send(&statement), "series"), 2, "{statement}");
    }
}

#[test]
fn asof_join_that_runs_out_of_memory_names_a_setting_with_which_it_succeeds() {
    let sandbox = Sandbox::new().with("sql", "memory_max_mb", "128");
    let (_node, sql) = start_with_database(&sandbox);
    let statement = "SELECT max(length(b.text)) FROM (SELECT number % 9 AS k, number AS t FROM numbers(9)) AS a \
         ASOF JOIN (SELECT number % 9 AS k, number AS t, leftPad(toString(number), 100) AS text FROM numbers(2000000)) AS b \
         ON a.k = b.k AND a.t >= b.t";

    let error = sql.error(statement, 400);
    let advice = &error[error.find("SETTINGS join_algorithm").expect(&error)..];
    let (settings, _) = advice.split_once(',').unwrap();
    assert_eq!(sql.value(&format!("{statement} {settings}")), json!(100));
}
