//! Checks the behaviour of chDB that `stream` relies on. A library without it would give wrong answers, not errors.

use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use arrow_schema::ArrowError;
use hyperbytedb_engine::error::{code, engine_error};
use hyperbytedb_engine::pushdown::ScanPlan;
use sql_protocol::{CHDB_VERSION, Column, ColumnType, EngineError, OpenScan, Table};

use super::connection::Connection;
use super::scans::{Batches, RowSource, Scans};
use super::stream::Stream;

struct TwoBatches;

impl RowSource for TwoBatches {
    fn open(&self, _: OpenScan) -> Result<Batches, ArrowError> {
        let batch = |value: i64| {
            RecordBatch::try_from_iter([("v", Arc::new(Int64Array::from(vec![value])) as ArrayRef)])
        };
        Ok(Box::new([1, 10].into_iter().map(batch)))
    }
}

/// Reads one stream twice in one query.
pub fn check_repeated_scans(connection: &Connection) -> Result<(), EngineError> {
    let table = Table {
        columns: vec![Column {
            name: String::new(),
            column_type: ColumnType::Integer.into(),
        }],
        ..Table::default()
    };
    let scans = Arc::new(Scans::new(Arc::new(TwoBatches)));
    scans.allow(ScanPlan::default(), 0);
    let stream = Stream::register(connection, Arc::new(table), scans)?;
    let sum = connection.query("SELECT sum(t0_0) FROM (SELECT * FROM ArrowStream('t0') UNION ALL SELECT * FROM ArrowStream('t0'))");
    stream.unregister(connection)?;
    let outcome = match sum {
        Ok(sum) if sum.trim() == "22" => return Ok(()),
        Ok(sum) => format!("the sum was {} instead of 22", sum.trim()),
        Err(error) => error.message,
    };
    let message = format!(
        "this libchdb.so failed to scan a table twice ({outcome}); install chDB {CHDB_VERSION}"
    );
    Err(engine_error(code::SYSTEM_ERROR, message))
}
