//! Standard SQL gets the answer that DuckDB gives for the same random points, or an error that says how to write it.
//!
//! The cases of a file share one test, because starting the two databases would otherwise take most of the time.

mod aliases;
mod dates;
mod dropped;
pub mod duckdb;
mod expressions;
mod fill;
mod numbers;
mod queries;
mod times;
mod values;

use std::cell::RefCell;
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Node, Sandbox};
use serde_json::{Value, json};

use self::duckdb::DuckDb;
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
    CREATE TABLE alarm (time TIMESTAMP, host TEXT, id BIGINT, level BIGINT);
    CREATE TABLE burst (time TIMESTAMP, id BIGINT);";

/// A node and DuckDB, with the same points.
struct Databases {
    sql: SqlClient,
    duckdb: RefCell<DuckDb>,
    node: Node,
    _sandbox: Sandbox,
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

    /// The host `lone` has one point, and only `a` and `b` have alarms. `burst` has four points in one second.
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

        for id in 0..4 {
            let time = NEW_YEAR + id * 250 * MILLISECOND;
            points.add("burst", time, &[], &[("id", format!("{id}i"))]);
        }
        points
    }
}

impl Databases {
    fn with_random_points() -> Self {
        Self::with_points(&Points::random(&mut SeededRng::new(seed_or(1))))
    }

    fn with_points(points: &Points) -> Self {
        let mut duckdb = DuckDb::start();
        let sandbox = Sandbox::new();
        let (node, sql) = start_with_database(&sandbox);

        sql.write(&points.lines);
        duckdb.rows(&format!("{SCHEMA}{}", points.inserts));
        Self {
            sql,
            duckdb: RefCell::new(duckdb),
            node,
            _sandbox: sandbox,
        }
    }

    /// Runs every case, even after one has failed.
    fn check(&self, cases: &[fn(&Self)]) {
        let results = (cases.iter()).map(|case| catch_unwind(AssertUnwindSafe(|| case(self))));
        let failures = results.filter(Result::is_err).count();
        assert_eq!(failures, 0, "the failed cases are shown above");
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
        // Otherwise JSON has null for NaN and infinity.
        const SHOW_NAN: &str = "SETTINGS output_format_json_quote_denormals = 1";

        let mut wrong = Vec::new();
        for (statement, reference) in pairs {
            let statement = statement.as_ref();
            let expected = self.duckdb.borrow_mut().rows(reference.as_ref());
            assert_ne!(expected, json!([]), "{statement} tests nothing");

            let actual = self.sql.rows(&format!("{statement} {SHOW_NAN}"));
            if !is_same(&actual, &expected) {
                let [expected, actual] = [expected, actual].map(|rows| rows.to_string());
                wrong.push(format!(
                    "{statement}\nexpected {expected:.600}\ngot {actual:.600}"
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
