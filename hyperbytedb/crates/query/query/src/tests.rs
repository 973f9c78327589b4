//! Tests the whole pipeline on an in-memory database against recorded responses of InfluxDB.

mod calendar;
mod encode;
mod explain;
mod followed;
mod integers;
mod integral;
mod limits;
mod memory;
mod operators;
mod plan_size;
mod pushdown;
mod redundant_syntax;
mod select;
mod show;
mod subquery_range;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use influxql::ast::Statement;

use crate::context::{DatabaseAccess, QueryContext};
use crate::encode::json::JsonEncoder;
use crate::encode::{Encode, EncodeOptions, Epoch};
use crate::execute::execute_statement;
use crate::expression::value::Value;
use memory::MemoryDatabase;

const SECOND: i64 = 1_000_000_000;

/// Grants access to every database.
#[derive(Debug)]
struct AllowAll;

impl DatabaseAccess for AllowAll {
    fn can_list(&self, _database: &str) -> bool {
        true
    }

    fn can_read(&self, _database: &str) -> bool {
        true
    }
}

pub(super) fn context() -> QueryContext {
    QueryContext {
        access: Arc::new(AllowAll),
        database: "db".to_owned(),
        policy: None,
        now_ns: 60 * SECOND,
        deadline: None,
        max_memory_bytes: 1 << 26,
        max_buckets: 0,
        cancelled: Arc::new(AtomicBool::new(false)),
        scan_budget: Arc::default(),
    }
}

fn statement(text: &str) -> Statement {
    influxql::parse_statement(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Runs a query and returns its result or error, without the JSON envelope. Times are in seconds.
fn run_with(db: &MemoryDatabase, text: &str, context: &QueryContext) -> String {
    let mut encoder = JsonEncoder::new(EncodeOptions {
        epoch: Epoch::Seconds,
        ..EncodeOptions::default()
    });
    let mut out = Vec::new();
    let statement = statement(text);
    encoder.begin_statement(0, None, &[], &mut out);
    let mut failure = None;
    match execute_statement(&statement, db, db, context) {
        Ok(output) => {
            for chunk in output.into_chunks() {
                match chunk {
                    Ok(chunk) => encoder.write_chunk(&chunk, &mut out),
                    Err(error) => {
                        failure = Some(error.to_string());
                        break;
                    }
                }
            }
        }
        Err(error) => failure = Some(error.to_string()),
    }
    encoder.end_statement(failure.as_deref(), &mut out);
    encoder.finish(&mut out);
    let text = String::from_utf8(out).expect("UTF-8");
    let text = text.trim_end().to_owned();
    let inner = text.strip_prefix("{\"results\":[{\"statement_id\":0");
    let inner = inner.and_then(|rest| rest.strip_suffix("}]}"));
    let inner = inner.unwrap_or(&text);
    inner.strip_prefix(',').unwrap_or(inner).to_owned()
}

fn run(db: &MemoryDatabase, text: &str) -> String {
    run_with(db, text, &context())
}

/// The rows of all series as JSON, separated by spaces, or else the error.
fn rows(db: &MemoryDatabase, text: &str) -> String {
    let result = run(db, text);
    if result.contains("\"error\"") {
        return result;
    }

    let series: Vec<&str> = result
        .split("\"values\":")
        .skip(1)
        .filter_map(|rest| rest.split('}').next())
        .collect();
    series.join(" ")
}

/// Two measurements with a few points.
fn sample_database() -> MemoryDatabase {
    let mut db = MemoryDatabase::with_database("db");
    let mut write = |name: &str, tags: &[(&str, &str)], fields: &[(&str, Value)], seconds: i64| {
        let tags = tags
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect();
        let fields: Vec<_> = fields
            .iter()
            .map(|(k, v)| ((*k).to_owned(), v.clone()))
            .collect();
        db.write("db", "autogen", name, &tags, &fields, seconds * SECOND);
    };
    let float = |v: f64| ("v", Value::Float(v));
    let integer = |v: i64| ("i", Value::Integer(v));
    let text = |v: &str| ("s", Value::String(v.to_owned()));
    let boolean = |v: bool| ("b", Value::Boolean(v));
    let (ax, ay) = (
        [("host", "a"), ("region", "x")],
        [("host", "a"), ("region", "y")],
    );
    let (bx, by) = (
        [("host", "b"), ("region", "x")],
        [("host", "b"), ("region", "y")],
    );
    write(
        "cpu",
        &ax,
        &[float(1.0), integer(1), text("p"), boolean(true)],
        0,
    );
    write(
        "cpu",
        &ay,
        &[float(2.0), integer(5), text("q"), boolean(false)],
        10,
    );
    write("cpu", &bx, &[float(3.0), integer(3), text("r")], 10);
    write("cpu", &by, &[float(5.0), integer(8)], 30);
    write(
        "cpu",
        &[("host", "c")],
        &[float(7.0), ("w", Value::Float(1.5))],
        40,
    );
    write("mem", &[("host", "a")], &[float(4.0)], 0);
    write("mem", &[("host", "b")], &[float(9.0)], 50);
    db
}
