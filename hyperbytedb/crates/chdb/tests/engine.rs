//! Tests the real engine: resource limits, Arrow input and output, and error reporting.

// A test that cannot continue has failed.
#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Int64Array, RecordBatch, RecordBatchIterator, StringArray};
use arrow_schema::{DataType, Field, Schema};
use chdb::{ChdbError, Pool, Query};

fn run(pool: &Pool, sql: &str, streamed: bool) -> Result<Vec<RecordBatch>, ChdbError> {
    pool.query(Query {
        sql: sql.to_string(),
        tables: Vec::new(),
        streamed,
        keep_alive: None,
    })?
    .collect()
}

fn first_value(batches: &[RecordBatch]) -> i64 {
    batches[0].column(0).as_primitive::<Int64Type>().value(0)
}

/// Whether the engine library is part of this process.
fn is_loaded() -> bool {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    maps.contains("libchdb.so")
}

// This is a single test, because a process can have only one engine.
#[test]
fn engine_runs_queries_and_enforces_limits() {
    let scratch = std::env::temp_dir().join(format!("chdb-test-{}", std::process::id()));
    let pool = Pool::new(2, &scratch).unwrap();
    assert!(!is_loaded());
    assert_eq!(
        first_value(&run(&pool, "SELECT toInt64(7)", false).unwrap()),
        7
    );
    assert!(is_loaded());
    check_limits(&pool);
    check_long_statements(&pool);
    check_arrow_tables(&pool);
    check_errors(&pool);
    check_reading_files_by_name(&pool, &scratch);
    check_dropped_reader_cancels_query(&pool);
    assert_eq!(
        first_value(&run(&pool, "SELECT toInt64(8)", true).unwrap()),
        8
    );
    drop(pool);
    std::fs::remove_dir_all(scratch).unwrap();
}

fn check_limits(pool: &Pool) {
    for streamed in [false, true] {
        let slow = "SELECT count() FROM numbers(1e12) WHERE NOT ignore(sipHash64(number)) \
                    SETTINGS max_execution_time = 0.2";
        assert_eq!(run(pool, slow, streamed).unwrap_err(), ChdbError::Timeout);
        let large = "SELECT length(groupArray(number)) FROM numbers(100000000) \
                     SETTINGS max_memory_usage = 20000000";
        assert_eq!(run(pool, large, streamed).unwrap_err(), ChdbError::Memory);
    }
}

/// Runs a statement that is as long as a query over thousands of files.
fn check_long_statements(pool: &Pool) {
    let terms = (0..60_000).map(|number| format!("number = {number}"));
    let terms = terms.collect::<Vec<_>>().join(" OR ");
    let sql = format!("SELECT toInt64(count()) FROM numbers(100) WHERE {terms}");
    assert!(sql.len() > 1 << 20);
    for streamed in [false, true] {
        assert_eq!(first_value(&run(pool, &sql, streamed).unwrap()), 100);
    }
}

fn check_arrow_tables(pool: &Pool) {
    let schema = Arc::new(Schema::new(vec![
        Field::new("t", DataType::Int64, false),
        Field::new("s", DataType::Utf8, true),
    ]));
    let batch = RecordBatch::try_new(
        schema.clone(),
        vec![
            Arc::new(Int64Array::from(vec![i64::MIN, -1, 5])),
            Arc::new(StringArray::from(vec![Some("a'b"), None, Some("ü")])),
        ],
    )
    .unwrap();
    let reader = RecordBatchIterator::new(vec![Ok(batch)], schema);
    let sql = format!(
        "SELECT t, s FROM ArrowStream({}) WHERE t < 0 ORDER BY t",
        chdb::literal("mine")
    );
    let batches: Vec<RecordBatch> = pool
        .query(Query {
            sql,
            tables: vec![("mine".to_string(), Box::new(reader))],
            streamed: false,
            keep_alive: None,
        })
        .unwrap()
        .map(Result::unwrap)
        .collect();
    let times = batches[0].column(0).as_primitive::<Int64Type>();
    assert_eq!(times.values(), &[i64::MIN, -1]);
}

/// Uses the SQL that `hyperbytedb files --format clickhouse` prints.
fn check_reading_files_by_name(pool: &Pool, directory: &Path) {
    let root = directory.display();
    for (name, seconds) in [("a%20b", 1), ("c", 5)] {
        let write = format!(
            "INSERT INTO FUNCTION file('{root}/{name}.parquet', Parquet) \
             SELECT toDateTime64({seconds}, 9, 'UTC') AS time, {seconds} AS v, 1 AS only_{seconds}"
        );
        // An `INSERT` returns no result, which `run` reports as an error, so ignore it.
        let _written = run(pool, &write, false);
    }
    let sum = |files: &str| {
        let read = format!(
            "SELECT toInt64(sum(v + ifNull(only_5, 0))) FROM (\
             SELECT * FROM file('{root}/{{{files}}}', Parquet)\n\
             WHERE time >= fromUnixTimestamp64Micro(1000000) AND time < fromUnixTimestamp64Micro(5000000)\n\
             SETTINGS schema_inference_mode = 'union')"
        );
        first_value(&run(pool, &read, false).unwrap())
    };
    assert_eq!(sum("a%20b.parquet,c.parquet"), 1);
    assert_eq!(sum("c.parquet"), 0);
}

fn check_errors(pool: &Pool) {
    let message = run(pool, "SELEC 1", false).unwrap_err().to_string();
    assert!(message.contains("Syntax error"), "{message}");
    let missing = "SELECT * FROM file('/nowhere/f.parquet', Parquet, 'a Int64')";
    let message = run(pool, missing, false).unwrap_err().to_string();
    assert!(message.contains("/nowhere/f.parquet"), "{message}");
}

fn check_dropped_reader_cancels_query(pool: &Pool) {
    // Starts more queries than there are connections. A query that kept running would block its connection forever.
    for _ in 0..3 {
        let mut batches = pool
            .query(Query {
                sql: "SELECT toInt64(number) FROM numbers(1e12)".to_string(),
                tables: Vec::new(),
                streamed: true,
                keep_alive: None,
            })
            .unwrap();
        assert!(batches.next().unwrap().unwrap().num_rows() > 0);
    }
}
