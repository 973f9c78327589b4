//! Standard SQL gets the answer that DuckDB gives for the same random points, or an error that says how to write it.

mod expressions;
mod fill;
mod queries;
mod times;

use std::fmt::Write;
use std::fs;
use std::process::Command;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox, tests_path, tools};
use serde_json::{Value, json};

use crate::random::{Choose, MINUTE, SECOND, format_time};
use crate::request::{SqlClient, start_with_database};

/// 2026-01-01T00:00:00Z.
const NEW_YEAR: i64 = 1_767_225_600 * SECOND;
const MILLISECOND: i64 = SECOND / 1000;
const WORDS: [&str; 6] = ["Zürich", "Århus", "тревога", "東京r", "ärü", "plain"];

/// The tables, with DuckDB's types. Only `time`, the tags, `id` and `free` are in every point.
const SCHEMA: &str = "
    SET TimeZone = 'UTC';
    CREATE SCHEMA db;
    USE db;
    CREATE TABLE m (time TIMESTAMP, host TEXT, city TEXT, id BIGINT, free DOUBLE, v DOUBLE, bytes BIGINT, depth BIGINT,
        target BIGINT, up BOOLEAN, note TEXT);
    CREATE TABLE alarm (time TIMESTAMP, host TEXT, id BIGINT, level BIGINT);";

/// A node and DuckDB, with the same points.
struct Databases {
    sql: SqlClient,
    /// Creates and fills DuckDB's tables.
    script: String,
    _node: Node,
    sandbox: Sandbox,
}

/// The same points as line protocol and as statements for DuckDB.
#[derive(Default)]
struct Points {
    lines: String,
    inserts: String,
}

impl Points {
    /// The fields are written as in line protocol.
    fn add(&mut self, table: &str, time: i64, tags: &[(&str, &str)], fields: &[(&str, String)]) {
        let mut series = table.to_owned();
        let mut columns = vec![format!("TIMESTAMP '{}' AS time", format_time(time))];
        for (key, value) in tags {
            write!(series, ",{key}={value}").unwrap();
            columns.push(format!("'{value}' AS {key}"));
        }

        let mut pairs = Vec::new();
        for (key, value) in fields {
            pairs.push(format!("{key}={value}"));
            let value = value.trim_end_matches('i').replace('"', "'");
            columns.push(format!("{value} AS {key}"));
        }

        writeln!(self.lines, "{series} {} {time}", pairs.join(",")).unwrap();
        let columns = columns.join(", ");
        writeln!(
            self.inserts,
            "INSERT INTO {table} BY NAME SELECT {columns};"
        )
        .unwrap();
    }

    /// The host `lone` has one point, and only `a` and `b` have alarms.
    fn random(rng: &mut SeededRng) -> Self {
        let mut points = Self::default();
        let mut time = NEW_YEAR;
        for id in 0..60 {
            time += (1 + rng.below(60)) as i64 * MINUTE + rng.below(1000) as i64 * MILLISECOND;
            let host = if id == 7 {
                "lone"
            } else {
                ["a", "b", "c"][id % 3]
            };
            let mut fields = vec![
                ("v", format!("{}", rng.below(100_000) as f64 / 1000.0)),
                ("bytes", format!("{}i", 5_000_000_000 + rng.below(1000))),
                ("depth", format!("{}i", rng.below(12))),
                ("target", format!("{}i", rng.below(12))),
                ("up", rng.one_in(2).to_string()),
                ("note", format!("\"{}\"", rng.pick(&WORDS))),
            ];
            fields.retain(|_| !rng.one_in(3));
            fields.push(("id", format!("{id}i")));
            fields.push(("free", (900_000_000_000 + rng.below(20_000)).to_string()));
            points.add(
                "m",
                time,
                &[("host", host), ("city", rng.pick(&WORDS))],
                &fields,
            );
        }

        for id in 0..8 {
            let mut fields = vec![("id", format!("{id}i"))];
            if id != 1 {
                fields.push(("level", format!("{}i", rng.below(12))));
            }
            let host = ["a", "b"][id % 2];
            points.add(
                "alarm",
                NEW_YEAR + id as i64 * MINUTE,
                &[("host", host)],
                &fields,
            );
        }
        points
    }
}

impl Databases {
    fn with_random_points() -> Self {
        Self::with_points(&Points::random(&mut SeededRng::new(seed_or(1))))
    }

    fn with_points(points: &Points) -> Self {
        let sandbox = Sandbox::new();
        let (node, sql) = start_with_database(&sandbox);
        sql.write(&points.lines);
        Self {
            sql,
            script: format!("{SCHEMA}{}", points.inserts),
            _node: node,
            sandbox,
        }
    }

    fn duckdb_answers(&self, statements: &[&str]) -> Vec<Value> {
        let path = self.sandbox.path().join("statements.json");
        let request = json!({ "script": self.script, "statements": statements });
        fs::write(&path, request.to_string()).unwrap();

        let mut python = Command::new(tools::python("duckdb").unwrap());
        python.arg(tests_path("tests/sql/standard/duckdb_answers.py"));
        serde_json::from_str(&tools::run(python.arg(path))).unwrap()
    }

    /// Each statement must give DuckDB's rows, in the same order.
    #[track_caller]
    fn assert_same(&self, statements: &[&str]) {
        let pairs: Vec<_> = statements.iter().map(|text| (*text, *text)).collect();
        self.assert_equivalent(&pairs);
    }

    /// The first statement of each pair must give the rows that the second gives in DuckDB.
    #[track_caller]
    fn assert_equivalent(&self, pairs: &[(impl AsRef<str>, impl AsRef<str>)]) {
        let references: Vec<_> = pairs.iter().map(|(_, text)| text.as_ref()).collect();
        let mut wrong = Vec::new();
        for ((statement, _), expected) in pairs.iter().zip(self.duckdb_answers(&references)) {
            let statement = statement.as_ref();
            assert_ne!(expected, json!([]), "{statement} tests nothing");

            // Unlike JSON, CSV tells null from NaN and infinity.
            let reply = self.sql.with("format", "csv").send(statement);
            let text = reply.text();
            let is_finite = !(text.split([',', '\n']))
                .any(|cell| cell.ends_with("nan") || cell.ends_with("inf"));
            if reply.status != 200 || !is_finite || !is_same(&self.sql.rows(statement), &expected) {
                wrong.push(format!(
                    "{statement}\nexpected {:.600}\ngot {text:.600}",
                    expected.to_string()
                ));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    }

    #[track_caller]
    fn assert_refused(&self, advice: &str, statements: &[&str]) {
        for statement in statements {
            let error = self.sql.error(statement, 400);
            assert!(error.contains(advice), "{statement}: {error}");
        }
    }

    /// Each statement must have the names of columns that it has without the rules.
    #[track_caller]
    fn assert_names_stay(&self, statements: &[&str]) {
        let header = |statement: &str| {
            let reply = self.sql.with("format", "csv").send(statement);
            assert_eq!(reply.status, 200, "{statement}: {}", reply.text());
            reply.text().lines().next().unwrap().to_owned()
        };
        for statement in statements {
            let original = format!("{statement} SETTINGS standard_sql = 0");
            assert_eq!(header(statement), header(&original));
        }
    }
}

/// A condition is 0 or 1 in ClickHouse. Floats may differ by rounding, but not by a millisecond of a time.
fn is_same(actual: &Value, expected: &Value) -> bool {
    let number = |value: &Value| value.as_f64().or(value.as_bool().map(f64::from));
    match (actual, expected, number(actual).zip(number(expected))) {
        (Value::Array(a), Value::Array(b), _) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b))
        }
        (_, _, Some((a, b))) => (a - b).abs() <= (1e-6 * b.abs()).clamp(1e-7, 1e-4),
        _ => actual == expected,
    }
}
