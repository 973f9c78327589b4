//! The real engine: limits that stop it, Arrow in and out, errors as values.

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
        held: None,
    })?
    .collect()
}

fn first(batches: &[RecordBatch]) -> i64 {
    batches[0].column(0).as_primitive::<Int64Type>().value(0)
}

/// Whether the engine library is part of this process.
fn is_loaded() -> bool {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    maps.contains("libchdb.so")
}

// One test, because there is one engine in a process.
#[test]
fn the_engine_answers_and_stops_at_its_limits() {
    let scratch = std::env::temp_dir().join(format!("chdb-test-{}", std::process::id()));
    let pool = Pool::new(2, &scratch).unwrap();
    assert!(!is_loaded());
    assert_eq!(first(&run(&pool, "SELECT toInt64(7)", false).unwrap()), 7);
    assert!(is_loaded());
    limits(&pool);
    long_statements(&pool);
    arrow_tables(&pool);
    errors(&pool);
    files_by_their_names(&pool, &scratch);
    a_reader_that_leaves_stops_its_query(&pool);
    assert_eq!(first(&run(&pool, "SELECT toInt64(8)", true).unwrap()), 8);
    drop(pool);
    std::fs::remove_dir_all(scratch).unwrap();
}

fn limits(pool: &Pool) {
    for streamed in [false, true] {
        let slow = "SELECT count() FROM numbers(1e12) WHERE NOT ignore(sipHash64(number)) \
                    SETTINGS max_execution_time = 0.2";
        assert_eq!(run(pool, slow, streamed).unwrap_err(), ChdbError::Timeout);
        let large = "SELECT length(groupArray(number)) FROM numbers(100000000) \
                     SETTINGS max_memory_usage = 20000000";
        assert_eq!(run(pool, large, streamed).unwrap_err(), ChdbError::Memory);
    }
}

/// As long as a query over thousands of files.
fn long_statements(pool: &Pool) {
    let terms = (0..60_000).map(|number| format!("number = {number}"));
    let terms = terms.collect::<Vec<_>>().join(" OR ");
    let sql = format!("SELECT toInt64(count()) FROM numbers(100) WHERE {terms}");
    assert!(sql.len() > 1 << 20);
    for streamed in [false, true] {
        assert_eq!(first(&run(pool, &sql, streamed).unwrap()), 100);
    }
}

fn arrow_tables(pool: &Pool) {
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
            held: None,
        })
        .unwrap()
        .map(Result::unwrap)
        .collect();
    let times = batches[0].column(0).as_primitive::<Int64Type>();
    assert_eq!(times.values(), &[i64::MIN, -1]);
}

/// Uses the SQL that `hyperbytedb files --format clickhouse` prints.
fn files_by_their_names(pool: &Pool, directory: &Path) {
    let root = directory.display();
    for (name, seconds) in [("a%20b", 1), ("c", 5)] {
        let write = format!(
            "INSERT INTO FUNCTION file('{root}/{name}.parquet', Parquet) \
             SELECT toDateTime64({seconds}, 9, 'UTC') AS time, {seconds} AS v, 1 AS only_{seconds}"
        );
        // A write returns no result, which is an error for a caller that expects one.
        let _written = run(pool, &write, false);
    }
    let sum = |files: &str| {
        let read = format!(
            "SELECT toInt64(sum(v + ifNull(only_5, 0))) FROM (\
             SELECT * FROM file('{root}/{{{files}}}', Parquet)\n\
             WHERE time >= fromUnixTimestamp64Micro(1000000) AND time < fromUnixTimestamp64Micro(5000000)\n\
             SETTINGS schema_inference_mode = 'union')"
        );
        first(&run(pool, &read, false).unwrap())
    };
    assert_eq!(sum("a%20b.parquet,c.parquet"), 1);
    assert_eq!(sum("c.parquet"), 0);
}

fn errors(pool: &Pool) {
    let text = run(pool, "SELEC 1", false).unwrap_err().to_string();
    assert!(text.contains("Syntax error"), "{text}");
    let missing = "SELECT * FROM file('/nowhere/f.parquet', Parquet, 'a Int64')";
    let text = run(pool, missing, false).unwrap_err().to_string();
    assert!(text.contains("/nowhere/f.parquet"), "{text}");
}

fn a_reader_that_leaves_stops_its_query(pool: &Pool) {
    // As many as there are connections: a query that kept running would hold one forever.
    for _ in 0..3 {
        let mut batches = pool
            .query(Query {
                sql: "SELECT toInt64(number) FROM numbers(1e12)".to_string(),
                tables: Vec::new(),
                streamed: true,
                held: None,
            })
            .unwrap();
        assert!(batches.next().unwrap().unwrap().num_rows() > 0);
    }
}
