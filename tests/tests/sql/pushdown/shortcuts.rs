//! Partial aggregates and sending only the newest or the top rows never change a result, its names or its types.

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Reply, Sandbox, setting, wait};
use serde_json::{Value, json};

use super::conditions::{Generator, TimePool};
use super::{EXTREME_TIMES, PANEL_DAY, random_lines};
use crate::random::{Choose, DAY, HOSTS, HOUR, MINUTE, REGIONS, SECOND, tag_set};
use crate::request::{SqlClient, compact, cost, start_with_database};

const STATEMENTS: &[&str] = &[
    "SELECT <aggregate>, <aggregate> AS second FROM cpu WHERE <simple>",
    "SELECT host, <aggregate>, <aggregate> AS second FROM cpu GROUP BY host",
    "SELECT <bucket> AS t, <aggregate> FROM db.cpu WHERE <simple> AND <simple> GROUP BY t",
    "SELECT <bucket> AS time, host, <aggregate> AS value FROM cpu WHERE <simple> GROUP BY time, host",
    "SELECT <bucket>, lower(region), <aggregate>, <aggregate> AS second FROM cpu AS c WHERE <simple> OR <simple> GROUP BY ALL",
    "SELECT <bucket> AS t, region, <aggregate> FROM cpu WHERE <condition> GROUP BY ROLLUP(t, region) HAVING <aggregate> != 3",
    "SELECT <simple> AS chosen, <aggregate> FROM cpu GROUP BY chosen",
    "SELECT <rounded time> AS t, <aggregate> FROM cpu GROUP BY t",
    "SELECT <date> AS t, <aggregate> FROM cpu AS s WHERE <simple> GROUP BY t",
    "SELECT * FROM (SELECT host, toStartOfHour(time) AS t, <aggregate> AS a FROM cpu WHERE <simple> GROUP BY host, t) AS x \
     LEFT JOIN (SELECT host, toStartOfHour(time) AS t, sum(v) AS b FROM mem GROUP BY host, t) AS y USING (host, t)",
    "WITH c AS (SELECT host, <bucket> AS t, <aggregate> AS a FROM cpu GROUP BY host, t) \
     SELECT * FROM c WHERE <tag condition> UNION ALL SELECT * FROM c WHERE t <compare> <constant>",
    "SELECT host, <aggregate> FROM cpu WHERE time > (SELECT max(time) FROM cpu WHERE <condition>) - INTERVAL 30 HOUR GROUP BY host",
    "SELECT db.cpu.host, <aggregate>, min(db.cpu.n) FROM db.cpu WHERE <simple> GROUP BY db.cpu.host",
    "SELECT <local date> AS t, region, <aggregate> FROM cpu GROUP BY t, region",
    "SELECT <local date> AS t, <aggregate> FROM cpu WHERE <simple> AND <local date> <compare> <constant> GROUP BY t",
    "SELECT <bucket> AS t, host, <aggregate of v>, <aggregate of v> AS second FROM cpu WHERE <present> GROUP BY t, host",
    "SELECT toStartOfMinute(time) AS t, host, <aggregate of v> FROM cpu WHERE v IS NOT NULL AND <simple> GROUP BY ROLLUP(t, host)",
    "SELECT <aggregate of v>, <aggregate> AS second FROM cpu WHERE <simple> AND <present>",
    "SELECT <bucket> AS t, region, min(time), <aggregate> AS second, max(time) FROM cpu WHERE <simple> GROUP BY t, region",
    "SELECT max(time) FROM cpu WHERE <simple>",
    "SELECT * FROM cpu WHERE <simple> ORDER BY time DESC, host, region LIMIT <limit>",
    "SELECT time FROM cpu WHERE <simple> OR <condition> ORDER BY time DESC LIMIT <limit>",
    "SELECT time, host FROM cpu WHERE <simple> AND <simple> ORDER BY time DESC LIMIT 3 WITH TIES",
    "<ranking>",
    "<ranking>",
];

const AGGREGATES: &[&str] = &[
    "count()",
    "count(*)",
    "count(v)",
    "count(n)",
    "count(note)",
    "sum(v)",
    "sum(n)",
    "sum(big)",
    "avg(v)",
    "avg(n)",
    "avg(big)",
    "min(v)",
    "min(big)",
    "max(n)",
    "max(v) - min(v)",
    "min(time)",
    "max(time)",
];

const BUCKETS: &[&str] = &[
    "toStartOfDay(time)",
    "toStartOfHour(time)",
    "toStartOfFifteenMinutes(time)",
    "toDate(time)",
    "CAST(time AS date)",
    "toStartOfInterval(toDateTime64(time, 3), INTERVAL 600001 MILLISECOND)",
    "toStartOfWeek(time, 1)",
    "date_trunc('month', time)",
    "date_trunc('hour', time)",
    "toStartOfInterval(time, <interval>)",
    "toStartOfInterval(toDateTime(time), <interval>)",
    "toStartOfInterval(toStartOfHour(time), <interval>)",
    "toStartOfInterval(time, INTERVAL 100000 SECOND)",
    "toStartOfDay(toStartOfHour(time), <zone>)",
];

const LOCAL_DATES: &[&str] = &[
    "toStartOfDay(time, <zone>)",
    "toStartOfDay(time, 'Europe/Berlin')",
    "toDate(time, <zone>)",
    "toMonday(time, 'Europe/Berlin')",
    "toStartOfWeek(time, 1, <zone>)",
    "toStartOfMonth(time, 'America/New_York')",
    "date_trunc('day', time, <zone>)",
    "toStartOfInterval(time, <interval>, 'Europe/Berlin')",
    "toStartOfInterval(toDateTime(time), INTERVAL 2 DAY, <zone>)",
];

const SIMPLE_CONDITIONS: &[&str] = &[
    "time <compare> <constant>",
    "time <compare> '<nanosecond>'",
    "time BETWEEN <range>",
    "toDateTime(time) <compare> <constant>",
    "<bucket> <compare> <constant>",
    "(<tag condition>)",
    "(<tag condition>)",
    "(NOT (time <compare> <constant> AND <tag condition>))",
];

pub fn templates(kind: &str) -> Option<&'static [&'static str]> {
    Some(match kind {
        "aggregate" => AGGREGATES,
        "aggregate of v" => &["count(v)", "sum(v)", "avg(v)", "min(v)", "max(v)"],
        "bucket" => BUCKETS,
        "local date" => LOCAL_DATES,
        "simple" => SIMPLE_CONDITIONS,
        "ranking" => super::rankings::STATEMENTS,
        "limit" => &["1", "10", "5 OFFSET 700"],
        _ => return None,
    })
}

const SERIES: i64 = 6;
const POINTS_PER_SERIES: i64 = 6 * DAY / (2 * MINUTE);

/// Starts a node whose `cpu` has summaries, and regular points with all fields for six days around [`PANEL_DAY`].
fn start_with_summaries(sandbox: &Sandbox, rng: &mut SeededRng) -> (Node, SqlClient) {
    let (node, sql) = start_with_database(sandbox);
    let mut days = vec![String::new(); 6];
    for (host, region) in HOSTS
        .iter()
        .zip(REGIONS.iter().cycle())
        .take(SERIES as usize)
    {
        for step in 0..POINTS_PER_SERIES {
            let time = PANEL_DAY * SECOND - 3 * DAY + step * 2 * MINUTE;
            // Sums of quarters are exact in any order. Those of `big` wrap around, but not its means.
            let (v, n) = (rng.below(400) as f64 / 4.0, rng.below(100));
            let big = i64::MAX / 3 - rng.below(1 << 30) as i64;
            let tags = tag_set(host, region);
            let day = (step * 2 * MINUTE / DAY) as usize;
            days[day].push_str(&format!(
                "cpu{tags} v={v},n={n}i,big={big}i,note=\"x\" {time}\n"
            ));
        }
    }

    // A single flush or a forced compaction would combine the days.
    for lines in &days {
        sql.write(lines);
        node.client().flush();
    }
    wait::until("all days have summaries", || {
        (cost(&sql.send("SELECT avg(v) FROM cpu"), "rows") == 0).then_some(())
    });
    (node, sql)
}

/// A node that compacts only on request, and summarizes each file as soon as it is flushed.
fn sandbox() -> Sandbox {
    Sandbox::new()
        .with("storage", "summary_max_percent", "100")
        .with("compaction", "enabled", "false")
        .with("compaction", "rest_secs", "0")
        .with("compaction", "interval_secs", "1")
        .with_variable("HYPERBYTEDB_TEST_SQL_IGNORES_COSTS", "1")
}

pub fn pushdown(reply: &Reply) -> bool {
    let timing = reply.header("server-timing");
    ["aggregates", "newest", "top"]
        .iter()
        .any(|way| timing.contains(way))
}

/// The names and types of the columns, and the rows in any order.
pub fn result(reply: &Reply) -> (u16, Value, Vec<String>) {
    let document = reply.json();
    let rows = document["data"].as_array().into_iter().flatten();
    let mut rows: Vec<String> = rows.map(Value::to_string).collect();
    rows.sort();
    (reply.status, document["meta"].clone(), rows)
}

#[test]
fn random_aggregates_and_limits_are_the_same_without_pushdown_while_the_points_change() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = sandbox();
    let (node, sql) = start_with_summaries(&sandbox, &mut rng);
    let pool = TimePool::around(&[PANEL_DAY], &mut rng);
    let late_points = |name: &str, rng: &mut SeededRng| {
        // Most days keep a field that all their points have.
        let start = pool.time(rng);
        let times = (0..200).map(|_| start + rng.below(300) as i64 * MINUTE + rng.pick(&[0, 0, 1]));
        let times: Vec<i64> = times.collect();
        sql.write(&random_lines(name, &times, rng));
    };
    late_points("mem", &mut rng);

    let count = setting::env_number("SQL_STATEMENTS", 64);
    let (mut shortcuts, mut rejected) = (0, 0);
    for round in 0..8 {
        let start = pool.time(&mut rng);
        let range = format!("time >= {start} AND time < {}", start + 7 * HOUR);
        match round {
            0 => {}
            1 | 4 => late_points("cpu", &mut rng),
            2 => drop(sql.influxql(&format!("DELETE FROM cpu WHERE {range} AND host != 'a'"))),
            3 => compact(&node),
            5 => sql.write(&random_lines("cpu", &EXTREME_TIMES, &mut rng)),
            6 => drop(sql.influxql("ALTER MEASUREMENT cpu ALTER FIELD v TYPE integer FORCE")),
            _ => drop(sql.influxql("ALTER MEASUREMENT cpu ALTER FIELD note TYPE float FORCE")),
        }
        for _ in 0..count / 8 {
            let mut generator = Generator::new(&pool, &mut rng);
            let statement = generator.expand(STATEMENTS, "", 1);
            let parameters = generator.parameters;
            let sql =
                (parameters.iter()).fold(sql.clone(), |sql, (name, value)| sql.with(name, value));
            let pushed = sql.send(&statement);
            let plain = sql.with("pushdown", "false").send(&statement);
            // It may fail on a row that pushdown skips, such as one whose time does not fit a type.
            if plain.status == 400 {
                rejected += 1;
                continue;
            }
            assert!(
                result(&pushed) == result(&plain),
                "round {round}: {statement} {parameters:?}\nwith pushdown: {:.900}\nwithout: {:.900}",
                pushed.text(),
                plain.text()
            );
            assert!(plain.status == 200 && !pushdown(&plain), "{statement}");
            shortcuts += u64::from(pushdown(&pushed));
        }
    }
    eprintln!("{count} statements: {shortcuts} took a shortcut, {rejected} were rejected");
    assert!(shortcuts > count / 3 && rejected <= count / 10);
}

#[test]
fn long_panels_and_newest_rows_read_few_rows_and_say_so() {
    let sandbox = sandbox();
    let (_node, sql) = start_with_summaries(&sandbox, &mut SeededRng::new(1));
    let all = (SERIES * POINTS_PER_SERIES) as u64;
    let daily = "SELECT toStartOfDay(time) AS day, host, avg(v) AS mean, count() FROM cpu GROUP BY day, host";
    for (statement, way, rows_max) in [
        (daily, "aggregates", 0),
        (
            "SELECT host, count(*), min(time), max(time) FROM cpu GROUP BY host",
            "aggregates",
            0,
        ),
        (
            &format!(
                "SELECT count() AS n FROM ({daily}) AS a JOIN ({daily}) AS b ON a.mean = b.mean"
            ),
            "aggregates",
            0,
        ),
        (
            "SELECT avg(v) FROM cpu WHERE time > now() - INTERVAL 40 YEAR",
            "aggregates",
            0,
        ),
        (
            "SELECT * FROM cpu ORDER BY time DESC LIMIT 10",
            "newest",
            100,
        ),
        (
            "SELECT v FROM cpu WHERE host != 'a' AND time < '2021-03-27' ORDER BY time DESC LIMIT 10",
            "newest",
            100,
        ),
        (
            "SELECT v FROM cpu WHERE time > (SELECT max(time) FROM cpu) - INTERVAL 1 HOUR",
            "rows,newest",
            500,
        ),
        (
            "SELECT v FROM cpu WHERE v > 99 ORDER BY time DESC LIMIT 10",
            "rows",
            all,
        ),
        (
            "SELECT median(v) FROM cpu WHERE match(host, 'b$')",
            "rows",
            all / 3,
        ),
    ] {
        let reply = sql.send(statement);
        assert_eq!(reply.status, 200, "{statement}: {}", reply.text());
        let header = reply.header("x-grafana-meta-add-hyperbytedb-pushdown");
        let rows = cost(&reply, "rows");
        assert!(
            header == way && rows <= rows_max,
            "{statement}: {header}, {rows} rows"
        );
    }
    let explained = sql.send(&format!("EXPLAIN header = 1 {daily}"));
    assert!(
        explained.text().contains("_partial_sum"),
        "{}",
        explained.text()
    );
}

#[test]
fn panels_of_grafana_and_metabase_get_aggregates_with_the_same_result() {
    let sandbox = Sandbox::new();
    let (_node, sql) = start_with_database(&sandbox);
    // Telegraf's `cpu` has a tag of that name. The points lie on both sides of the ends of buckets.
    let times = [-1, 0, HOUR - 1, HOUR, DAY - 1, DAY, DAY + 1];
    let line = |time: i64| format!("cpu,cpu=c{} v={} {time}\n", time % 2, time % 97);
    sql.write(&times.map(line).concat());
    let grafana = |bucket: &str| {
        format!(
            "SELECT {bucket} AS time, cpu, avg(v) FROM db.cpu \
             WHERE time <= fromUnixTimestamp64Milli(86400000) AND 1=1 GROUP BY cpu, time ORDER BY time LIMIT 1000"
        )
    };
    let metabase = |bucket: &str| {
        format!(
            "SELECT {bucket} AS `time`, `db`.`cpu`.`cpu` AS `cpu`, sum(`db`.`cpu`.`v`) AS `sum` FROM `db`.`cpu` \
             WHERE `db`.`cpu`.`cpu` <> 'x' GROUP BY {bucket}, `db`.`cpu`.`cpu` ORDER BY {bucket} ASC"
        )
    };
    for (statement, is_pushed) in [
        (
            grafana("toStartOfInterval(toDateTime(time), INTERVAL 3600 second)"),
            true,
        ),
        (
            grafana("toStartOfInterval(toDateTime64(time, 3), INTERVAL 3600000 millisecond)"),
            true,
        ),
        // ClickHouse may round the last nanoseconds of such a bucket up.
        (
            grafana("toStartOfInterval(time, INTERVAL 3600000 millisecond)"),
            false,
        ),
        (metabase("toStartOfHour(`db`.`cpu`.`time`)"), true),
        (metabase("CAST(`db`.`cpu`.`time` AS date)"), true),
    ] {
        let pushed = sql.send(&statement);
        let plain = sql.with("pushdown", "false").send(&statement);
        assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
        assert_eq!(result(&pushed), result(&plain), "{statement}");
        assert_eq!(pushdown(&pushed), is_pushed, "{statement}");
    }
}

#[test]
fn group_whose_points_lack_the_field_is_in_the_result() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    sql.write(&format!(
        "m,host=a v=1,w=1 1\nm,host=b w=1 2\nm,host=b x=1 {DAY}\nm,host=c v=1 {DAY}"
    ));
    for _storage in ["memory", "files"] {
        let statement = "SELECT host, avg(v), count(v), count() FROM m GROUP BY host ORDER BY host";
        assert_eq!(
            sql.rows(statement),
            json!([["a", 1, 1, 1], ["b", null, 0, 2], ["c", 1, 1, 1]])
        );
        let first_day = "SELECT host, max(v) FROM m WHERE time < 5 GROUP BY host ORDER BY host";
        assert_eq!(sql.rows(first_day), json!([["a", 1], ["b", null]]));
        node.client().flush();
    }
}

#[test]
fn condition_that_a_field_is_not_null_gets_aggregates_only_if_all_are_of_that_field() {
    let sandbox = Sandbox::new();
    let (node, sql) = start_with_database(&sandbox);
    sql.write(&format!(
        "m,host=a v=1,w=5 1\nm,host=a w=7 2\nm,host=a v=3 3\nm,host=b w=1 2\nm,host=a w=1 {DAY}\nm,host=c v=0,s=\"x\" {DAY}\nother v=1 1"
    ));
    for _storage in ["memory", "files"] {
        let means = "SELECT host, avg(v), count(v) FROM m WHERE v IS NOT NULL GROUP BY host, toDate(time) ORDER BY host";
        assert_eq!(sql.rows(means), json!([["a", 2, 2], ["c", 0, 1]]));
        let beside_a_string =
            "SELECT count(s) FROM m WHERE s IS NOT NULL UNION ALL SELECT count(v) FROM other";
        assert!(pushdown(&sql.send(beside_a_string)));

        for (aggregates, condition, is_pushed) in [
            ("avg(v), min(v), max(v), sum(v)", "v IS NOT NULL", true),
            ("count(v)", "host != 'c' AND NOT v IS NULL", true),
            ("avg(v), count()", "v IS NOT NULL", false),
            ("avg(v), sum(w)", "v IS NOT NULL", false),
            ("count(v), sum(v IS NOT NULL)", "v IS NOT NULL", false),
            ("avg(v)", "w IS NOT NULL", false),
            ("avg(v)", "v IS NOT NULL AND w IS NOT NULL", false),
            ("avg(v)", "v IS NOT NULL OR host = 'b'", false),
            ("avg(v)", "v IS NOT NULL AND v > 1", false),
            ("avg(v)", "v IS NULL", false),
            ("count(s)", "s IS NOT NULL", false),
        ] {
            let statement = format!(
                "SELECT host, {aggregates} FROM m WHERE {condition} GROUP BY host, toDate(time)"
            );
            let pushed = sql.send(&statement);
            let plain = sql.with("pushdown", "false").send(&statement);
            assert_eq!(pushed.status, 200, "{statement}: {}", pushed.text());
            assert_eq!(result(&pushed), result(&plain), "{statement}");
            assert_eq!(pushdown(&pushed), is_pushed, "{statement}");
        }
        node.client().flush();
    }
}
