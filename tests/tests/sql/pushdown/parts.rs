//! Random statements of two or three parts: joins, subqueries, common table expressions, set operations and windows.
//!
//! Every part has the columns `time`, `host`, `region`, `n` and `v`, so that any of them fits into any other. No result
//! depends on the order of ties, and sums of the fields are exact in any order.

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Sandbox, setting};
use serde_json::Value;

use super::PANEL_DAY;
use super::conditions::{Generator, TimePool};
use super::shortcuts::result;
use crate::random::{Choose, HOSTS, MINUTE, REGIONS, SECOND, format_time, tag_set};
use crate::request::{SqlClient, compact, cost, start_with_database};
use crate::standard::duckdb::DuckDb;

/// Marks the templates that DuckDB refuses, or to which it gives another meaning.
const OWN_DIALECT: &str = "/* ClickHouse */";
const COLUMNS: &str = "a.time AS time, a.host AS host, a.region AS region, a.n AS n, a.v AS v";

/// `$A` is the previous part or a table, and `$C` are the columns of `a`. Counts are cast, because ClickHouse's set
/// operations take an `Int64` and an equal `UInt64` for different values.
const PARTS: &[&str] = &[
    "SELECT <joined> FROM $A AS a <join> <few> AS b ON <match>",
    "SELECT <joined> FROM $A AS a <join> <few> AS b ON <match>",
    "SELECT <joined> FROM <few> AS a <join> $A AS b ON <match>",
    "SELECT <joined> FROM <few> AS a <join> $A AS b ON <match>",
    "SELECT <joined> FROM $A AS a <join> <many> AS b ON <close match>",
    "SELECT <joined> FROM <many> AS a <join> $A AS b ON <close match>",
    "SELECT <joined> FROM $A AS a <join> <few> AS b ON <match> <join> <many> AS c ON c.time = b.time AND c.host = a.host",
    "SELECT <joined> FROM <few> AS c <join> <few> AS a ON a.region = c.region <join> $A AS b ON b.host = a.host AND b.time = c.time",
    "SELECT <joined> FROM $A AS a <join> <few> AS b ON a.host = b.host WHERE <match>",
    "SELECT <joined> FROM $A AS a, <few> AS b WHERE <match>",
    "SELECT time, host, a.region AS region, b.n AS n, a.v AS v FROM $A AS a <join> <few> AS b USING (host, time)",
    "SELECT $C FROM $A AS a <filtering join> <few> AS b ON <equality>",
    "SELECT $C FROM <few> AS a <filtering join> $A AS b ON <equality>",
    "SELECT $C FROM <few> AS b RIGHT <filtering join> $A AS a ON <equality> /* ClickHouse */",
    "SELECT b.time AS time, a.host AS host, a.region AS region, a.n AS n, a.v AS v FROM <few> AS a <asof> $A AS b \
     ON a.host = b.host AND <nearest> /* ClickHouse */",
    "SELECT b.time AS time, a.host AS host, a.region AS region, a.n AS n, a.v AS v FROM $A AS a <asof> <few> AS b \
     ON a.host = b.host AND <nearest> /* ClickHouse */",
    "SELECT a.time AS time, a.host AS host, b.name AS region, a.n AS n, a.v AS v FROM $A AS a <join> <list> AS b(code, name) ON a.host = b.code",
    "SELECT $C FROM $A AS a WHERE <dependence>",
    "SELECT $C FROM $A AS a WHERE <dependence>",
    "SELECT $C FROM $A AS a WHERE <dependence> AND <a.plain>",
    "SELECT $C FROM $A AS a WHERE <dependence> AND <dependence>",
    "SELECT $C FROM $A AS a WHERE <dependence> OR <a.plain>",
    "SELECT $C FROM $A AS a WHERE NOT (<dependence>) /* ClickHouse */",
    "SELECT $C FROM <many> AS a WHERE (a.host, a.time) IN (SELECT b.host, b.time FROM $A AS b)",
    "SELECT $C FROM <many> AS a WHERE a.v = (SELECT max(b.v) FROM $A AS b)",
    "WITH shared AS (SELECT * FROM $A AS t) SELECT <joined> FROM shared AS a <join> shared AS b ON a.time = b.time AND a.host = b.region",
    "WITH shared AS (SELECT * FROM $A AS t) SELECT $C FROM shared AS a WHERE <dependence> UNION ALL SELECT $C FROM shared AS a WHERE <a.plain>",
    "WITH alarm AS (SELECT * FROM $A AS t) SELECT $C FROM mem AS a WHERE a.time IN (SELECT b.time FROM alarm AS b) /* ClickHouse */",
    "SELECT $C FROM $A AS a UNION ALL SELECT $C FROM <few> AS a",
    "SELECT $C FROM <many> AS a <set operation> SELECT $C FROM $A AS a",
    "SELECT a.time AS time, a.host AS host, a.region AS region, CAST(count(*) OVER (PARTITION BY a.region) AS BIGINT) AS n, a.v AS v FROM $A AS a",
    "SELECT a.time AS time, a.host AS host, a.region AS region, CAST(rank() OVER (ORDER BY a.time) AS BIGINT) AS n, a.v AS v FROM $A AS a",
    "SELECT max(a.time) AS time, a.host AS host, min(a.region) AS region, CAST(count(*) AS BIGINT) AS n, max(a.v) AS v FROM $A AS a GROUP BY a.host",
    "SELECT $C FROM $A AS a ORDER BY a.time DESC, a.host, a.region, a.n, a.v LIMIT 40",
];

const STATEMENTS: &[&str] = &[
    "SELECT toUnixTimestamp64Milli(r.time) AS t, r.host, r.region, r.n, r.v FROM $A AS r",
    "SELECT r.host, count(*), count(r.time), sum(r.n), sum(r.v) FROM $A AS r GROUP BY r.host",
    "SELECT count(*), toUnixTimestamp64Milli(max(r.time)) AS t FROM $A AS r",
    "SELECT r.region, count(*), sum(r.v) FROM $A AS r WHERE <r.plain> GROUP BY r.region",
    "SELECT r.host, r.time, r.v FROM $A AS r SETTINGS <setting> /* ClickHouse */",
];

const FEW_ROWS: &[&str] = &[
    "alarm",
    "alarm",
    "(SELECT * FROM alarm AS s WHERE <s.plain>)",
    "(SELECT * FROM <table> AS s WHERE s.v > 95)",
    "(SELECT * FROM <table> AS s WHERE s.time = <instant>)",
    "(SELECT * FROM <table> AS s ORDER BY s.time <direction>, s.host, s.region, s.n, s.v LIMIT 4)",
    "(SELECT * FROM <table> AS s ORDER BY s.v <direction>, s.time, s.host, s.region LIMIT 4)",
    "(SELECT * FROM <table> AS s QUALIFY row_number() OVER (PARTITION BY s.host ORDER BY s.time DESC, s.region) = 1)",
    "(SELECT <extreme>(s.time) AS time, s.host AS host, 'eu' AS region, 3 AS n, 7.5 AS v FROM <table> AS s GROUP BY s.host)",
    "(SELECT <extremes>, s.host AS host, <extreme>(s.region) AS region FROM <table> AS s WHERE <s.plain> GROUP BY s.host)",
    "(SELECT <extremes>, s.host AS host, s.region AS region FROM alarm AS s GROUP BY ROLLUP(s.host, s.region))",
    "(SELECT <extremes>, s.host AS host, s.region AS region FROM alarm AS s GROUP BY GROUPING SETS ((s.host), (s.region)))",
    "(SELECT <extremes>, <extreme>(s.host) AS host, <extreme>(s.region) AS region FROM <table> AS s WHERE <s.plain>)",
    "(SELECT s.time + INTERVAL 10 MINUTE AS time, s.region AS host, s.host AS region, s.n + 1 AS n, s.v AS v FROM alarm AS s)",
    "(SELECT toDateTime64(s.time, 0, <zone>) AS time, lower(s.host) AS host, s.region AS region, toInt8(s.n) AS n, toFloat32(s.v) AS v \
     FROM alarm AS s /* ClickHouse */)",
];

const DEPENDENCES: &[&str] = &[
    "a.host IN (SELECT b.host FROM <few> AS b)",
    "a.host IN (SELECT DISTINCT b.region FROM <many> AS b)",
    "a.time IN (SELECT b.time FROM <few> AS b)",
    "a.n IN (SELECT b.n FROM <few> AS b)",
    "a.v IN (SELECT b.n FROM <few> AS b)",
    "(a.host, a.time) IN (SELECT b.host, b.time FROM <few> AS b)",
    "(a.time, a.region, a.v) IN (SELECT b.time, b.region, b.v FROM <few> AS b)",
    "(a.host, a.time) IN (SELECT b.host, <extreme>(b.time) FROM <many> AS b GROUP BY b.host)",
    "(a.host, a.time) IN (SELECT (b.region, b.time) FROM <few> AS b) /* ClickHouse */",
    "a.host NOT IN (SELECT b.host FROM <few> AS b) /* ClickHouse */",
    "a.v <compare> (SELECT <extreme>(b.v) FROM <many> AS b)",
    "a.n = (SELECT <extreme>(b.n) FROM <many> AS b)",
    "(SELECT <extreme>(b.n) FROM <few> AS b) <compare> a.n",
    "a.v > (SELECT avg(b.v) FROM <few> AS b)",
    "a.host = (SELECT <extreme>(b.host) FROM <few> AS b)",
    "a.time <compare> (SELECT <extreme>(b.time) FROM <few> AS b)",
    "a.time = (SELECT b.time FROM <many> AS b ORDER BY b.v DESC, b.time LIMIT 1)",
    "a.time = (SELECT <extreme>(b.time) FROM <table> AS b WHERE b.host = a.host) /* ClickHouse */",
    "EXISTS (SELECT 1 FROM alarm AS b WHERE <equality>) /* ClickHouse */",
    "NOT EXISTS (SELECT 1 FROM alarm AS b WHERE <equality>) /* ClickHouse */",
];

#[rustfmt::skip]
pub fn templates(kind: &str) -> Option<&'static [&'static str]> {
    Some(match kind {
        "table" => &["cpu", "cpu", "cpu", "mem"],
        "many" => &["<table>", "<table>", "<table>", "(SELECT * FROM <table> AS s WHERE <s.plain>)"],
        "few" => FEW_ROWS,
        "dependence" => DEPENDENCES,
        "extreme" => &["min", "max"],
        "extremes" => &["<extreme>(s.time) AS time, <extreme>(s.n) AS n, <extreme>(s.v) AS v"],
        "direction" => &["ASC", "DESC"],
        "filtering join" => &["SEMI JOIN", "ANTI JOIN"],
        "set operation" => &["UNION", "EXCEPT", "INTERSECT"],
        "list" => &["(VALUES ('a', 'one'), ('', 'none'))", "(VALUES ('b', 'a'), (NULL, 'ab'), ('it''s', 'b'))", "(VALUES (concat('a', 'b'), 'sum'), ('A', 'b'))"],
        "joined" => &[
            "a.time AS time, a.host AS host, b.region AS region, b.n AS n, a.v AS v",
            "b.time AS time, b.host AS host, a.region AS region, a.n AS n, b.v AS v",
            "a.time AS time, b.host AS host, b.region AS region, a.n AS n, b.v AS v",
        ],
        "equality" => &[
            "a.host = b.host", "b.region = a.host", "a.time = b.time", "a.n = b.n", "a.v = b.v",
            "a.host = b.host AND a.time = b.time", "a.host = b.host AND a.region = b.region AND a.time = b.time",
        ],
        "match" => &[
            "<equality>", "<equality>", "<equality>", "<close match>", "<equality> AND <a.plain>", "<equality> AND <b.plain>",
            "a.host = b.host AND b.time BETWEEN a.time AND a.time + INTERVAL 90 MINUTE", "a.host = b.host AND a.v <compare> b.v",
            "a.v IS NOT DISTINCT FROM b.v", "a.n = b.v", "(a.time = b.time OR a.host = b.host)",
        ],
        "close match" => &[
            "a.host = b.host AND a.time = b.time", "a.time = b.time AND a.n = b.n", "a.v = b.v AND a.region = b.region",
            "a.host = b.host AND a.time = b.time + INTERVAL 10 MINUTE",
        ],
        "plain" => &[
            "@host IN ('a', 'b', '')", "@host != 'a'", "@region = 'eu'", "@host = 'nobody'", "@time <compare> <instant>", "@v <compare> 50",
            "(@v > 90 OR @n = 3)", "@n IS NULL", "@v IS NOT NULL", "<condition> /* ClickHouse */",
        ],
        "instant" => &["TIMESTAMP '2021-03-28 00:00:00'", "TIMESTAMP '2021-03-28 03:10:00'", "TIMESTAMP '2021-03-27 22:00:00'"],
        "setting" => &[
            "join_use_nulls = 0", "standard_sql = 0", "group_by_use_nulls = 0", "aggregate_functions_null_for_empty = 0",
            "transform_null_in = 1", "session_timezone = 'Asia/Kathmandu'", "max_block_size = 7",
        ],
        _ => return None,
    })
}

fn random_statement(generator: &mut Generator<'_>) -> String {
    let mut source = generator.expand(&["<many>"], "", 1);
    for _ in 0..2 + generator.rng.below(2) {
        let part = generator.expand(PARTS, "", 1).replace("$C", COLUMNS);
        source = format!("({})", part.replace("$A", &source));
    }
    generator.expand(STATEMENTS, "", 1).replace("$A", &source)
}

/// Writes the same points to both. A host has about one time in three, and one is retired early.
fn write_points(sql: &SqlClient, duckdb: &mut DuckDb, step_range: [i64; 2], rng: &mut SeededRng) {
    for (table, share) in [("cpu", 3), ("mem", 8), ("alarm", 70)] {
        let mut lines = String::new();
        let mut rows = Vec::new();
        for step in step_range[0]..step_range[1] {
            for host in HOSTS {
                if !rng.one_in(share) || (host == "b" && step > -10) {
                    continue;
                }

                let region = rng.pick(&REGIONS);
                let time =
                    PANEL_DAY * SECOND + step * 10 * MINUTE + rng.pick(&[0, 0, 0, SECOND / 2]);
                let n = rng.below(20);
                let v = rng.below(200) as f64 / 2.0;
                let (fields, cells) = rng.pick(&[
                    (format!("n={n}i,v={v}"), format!("{n}, {v}")),
                    (format!("n={n}i,v={v}"), format!("{n}, {v}")),
                    (format!("n={n}i"), format!("{n}, NULL")),
                    (format!("v={v}"), format!("NULL, {v}")),
                ]);

                lines += &format!("{table}{} {fields} {time}\n", tag_set(host, region));
                let host = host.replace('\'', "''");
                rows.push(format!(
                    "('{}', '{host}', '{region}', {cells})",
                    format_time(time)
                ));
            }
        }

        // Each table must have all columns, whatever the seed is.
        let time = PANEL_DAY * SECOND + step_range[0] * 10 * MINUTE + SECOND;
        sql.write(&format!("{lines}{table},host=a,region=eu n=1i,v=1 {time}"));
        rows.push(format!("('{}', 'a', 'eu', 1, 1)", format_time(time)));
        duckdb.rows(&format!(
            "CREATE TABLE IF NOT EXISTS {table} (time TIMESTAMP, host TEXT, region TEXT, n BIGINT, v DOUBLE); \
             INSERT INTO {table} VALUES {}",
            rows.join(", ")
        ));
    }
}

/// The rows in any order, with all numbers as floats.
fn comparable(rows: &Value) -> Vec<String> {
    let describe_row = |row: &Value| {
        let cells = row.as_array().unwrap().iter();
        let cells = cells.map(|cell| cell.as_f64().map_or(cell.clone(), Value::from));
        Value::from_iter(cells).to_string()
    };
    let mut rows: Vec<String> = rows.as_array().unwrap().iter().map(describe_row).collect();
    rows.sort();
    rows
}

#[derive(Debug, Default)]
struct Tally {
    with_rows: u64,
    with_fewer_rows_read: u64,
    asked_of_duckdb: u64,
    rejected: Vec<String>,
    different: Vec<String>,
}

impl Tally {
    fn compare(&mut self, sql: &SqlClient, duckdb: &mut DuckDb, statement: &str) {
        let plain = sql.with("pushdown", "false").send(statement);
        if plain.status == 400 {
            self.rejected
                .push(format!("{statement}\n{:.200}", plain.text()));
            return;
        }

        let pushed = sql.send(statement);
        if plain.status != 200 || result(&pushed) != result(&plain) {
            self.different.push(format!(
                "{statement}\nwith pushdown: {:.600}\nwithout: {:.600}",
                pushed.text(),
                plain.text()
            ));
            return;
        }

        let document = pushed.json();
        let cells = |row: &Value| Value::from_iter(row.as_object().unwrap().values().cloned());
        let rows = comparable(
            &document["data"]
                .as_array()
                .unwrap()
                .iter()
                .map(cells)
                .collect(),
        );
        self.with_rows += u64::from(rows.len() > 1);
        self.with_fewer_rows_read += u64::from(cost(&pushed, "rows") < cost(&plain, "rows"));

        if !statement.contains(OWN_DIALECT) {
            self.asked_of_duckdb += 1;
            let theirs = comparable(&duckdb.rows(statement));
            if rows != theirs {
                self.different.push(format!(
                    "{statement}\nours: {:.600}\nDuckDB's: {:.600}",
                    rows.join(" "),
                    theirs.join(" ")
                ));
            }
        }
    }
}

#[test]
fn random_statements_of_several_parts_are_the_same_without_pushdown_and_in_duckdb() {
    let mut rng = SeededRng::new(seed_or(1));
    let sandbox = Sandbox::new().with_variable("HYPERBYTEDB_TEST_SQL_IGNORES_COSTS", "1");
    let (node, sql) = start_with_database(&sandbox);
    let mut duckdb = DuckDb::start();
    duckdb.rows("SET threads = 1; CREATE MACRO toUnixTimestamp64Milli(t) AS epoch_ms(t)");

    write_points(&sql, &mut duckdb, [-30, 15], &mut rng);
    compact(&node);
    write_points(&sql, &mut duckdb, [15, 30], &mut rng);

    let pool = TimePool::around(&[PANEL_DAY], &mut rng);
    let count = setting::env_number("SQL_STATEMENTS", setting::size(40, 100));
    let mut tally = Tally::default();
    for _ in 0..count {
        let mut generator = Generator::new(&pool, &mut rng);
        let statement = random_statement(&mut generator);
        let sql = generator
            .parameters
            .iter()
            .fold(sql.clone(), |sql, (name, value)| sql.with(name, value));
        tally.compare(&sql, &mut duckdb, &statement);
    }

    eprintln!(
        "{count} statements: {} differ, {} rejected, {} with rows, {} read fewer rows, {} asked of DuckDB",
        tally.different.len(),
        tally.rejected.len(),
        tally.with_rows,
        tally.with_fewer_rows_read,
        tally.asked_of_duckdb
    );
    assert!(
        tally.different.is_empty(),
        "{}",
        tally.different.join("\n\n")
    );
    assert!(
        tally.rejected.len() as u64 <= count / 8,
        "{}",
        tally.rejected.join("\n\n")
    );
    assert!(tally.with_rows > count / 4 && tally.with_fewer_rows_read > count / 4);
    assert!(tally.asked_of_duckdb > count / 8);
}
