//! Tests how long a scan keeps the files that it reads.

use std::sync::Weak;

use points::{Batch, FieldColumn, Table, TagSet, Values};
use storage::{EngineConfig, WriteOrigin, WriteRequest};

use super::*;
use crate::scan::{FieldRef, FieldType, TableName, TimeBounds};

/// More rows than the batch queue holds.
const ROWS: usize = 600_000;

fn engine_with_rows(directory: &std::path::Path) -> Arc<Engine> {
    let engine = Arc::new(Engine::open(EngineConfig::in_directory(directory)).expect("an engine"));
    engine
        .apply_change(&storage::SchemaChange::CreateDatabase {
            name: "db".into(),
            policy: None,
        })
        .expect("a database");
    let request = WriteRequest {
        database: "db".to_owned(),
        policy: None,
        batch: Batch {
            tables: vec![Table {
                measurement: "m".to_owned(),
                series: vec![TagSet::default()],
                series_indexes: vec![0; ROWS],
                times: (0..ROWS as i64).collect(),
                fields: vec![FieldColumn {
                    name: "v".to_owned(),
                    values: Values::Integer((0..ROWS as i64).collect()),
                    present: None,
                }],
            }],
        },
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(engine.write(request)).expect("written");
    engine.flush().expect("flushed");
    engine
}

fn scan() -> Scan {
    Scan {
        table: TableName {
            database: "db".to_owned(),
            policy: "autogen".to_owned(),
            measurement: "m".to_owned(),
        },
        time: TimeBounds {
            min: 0,
            max: ROWS as i64,
        },
        filter: None,
        dimensions: Vec::new(),
        descending: false,
        output: ScanOutput::Rows {
            fields: vec![FieldRef {
                name: "v".to_owned(),
                field_type: FieldType::Integer,
            }],
            tags: Vec::new(),
            limit: None,
            top_n: None,
        },
    }
}

#[test]
fn read_view_is_held_until_scan_ends() {
    let directory = tempfile::tempdir().expect("a directory");
    let engine = engine_with_rows(directory.path());
    let pool = Arc::new(Pool::new(1, &directory.path().join("chdb")).expect("a pool"));
    let reader = ClickHouseReader::new(engine, pool, 1);
    let context = crate::tests::context();

    let start = || -> (Weak<ReadView>, BatchStream) {
        let prepared = reader.prepare(&scan(), &context).expect("prepared");
        let prepared = prepared.expect("there is such a table");
        let view = Arc::downgrade(&prepared.view);
        (
            view,
            reader
                .execute(prepared, &scan(), &context)
                .expect("batches"),
        )
    };
    let (finished_view, mut batches) = start();
    let mut rows = 0;
    for batch in batches.by_ref() {
        rows += batch.expect("a batch").num_rows();
        assert!(
            finished_view.upgrade().is_some(),
            "released after {rows} rows"
        );
    }
    assert_eq!(rows, ROWS);
    assert!(finished_view.upgrade().is_some());
    drop(batches);

    // Drop the second scan before it has been read to the end.
    let (abandoned_view, mut batches) = start();
    assert!(batches.next().is_some_and(|batch| batch.is_ok()));
    assert!(abandoned_view.upgrade().is_some());
    drop(batches);
    // Stops ClickHouse's threads, which releases the files that they hold.
    drop(reader);
    assert!(finished_view.upgrade().is_none() && abandoned_view.upgrade().is_none());
}
