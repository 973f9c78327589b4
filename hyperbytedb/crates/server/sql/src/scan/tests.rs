//! The tables of a statement are read at one moment.

use std::thread;

use points::line_protocol::{DecodeOptions, decode};
use sql_protocol::ScanRange;
use storage::{EngineConfig, SchemaChange, SyncPolicy, WriteOptions, WriteOrigin, WriteRequest};
use tempfile::TempDir;

use super::*;
use crate::catalog::VisibleCatalog;

/// Opens a storage engine in which `events` and `readings` have one point each.
fn open() -> (Engine, VisibleCatalog, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let mut config = EngineConfig::in_directory(directory.path());
    config.sync = SyncPolicy::Off;
    let storage = Engine::open(config).unwrap();
    let create = SchemaChange::CreateDatabase {
        name: "db".into(),
        policy: None,
    };
    storage.apply_change(&create).unwrap();
    write(&storage, "events v=1 0\nreadings v=1 0");

    let text = "SELECT * FROM events, readings";
    let visible = VisibleCatalog::new(&storage, &Identity::Server, text, &BTreeMap::new(), "db");
    (storage, visible.unwrap(), directory)
}

fn write(storage: &Engine, lines: &str) {
    let request = WriteRequest {
        database: "db".into(),
        policy: None,
        batch: decode(lines.as_bytes(), &DecodeOptions::default()).batch,
        origin: WriteOrigin::Local,
        return_stored: false,
        options: WriteOptions::default(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.unwrap().block_on(storage.write(request)).unwrap();
}

/// Begins a statement in which `events` has the id 0, and `readings` the id 1.
fn begin<'a>(storage: &'a Engine, visible: &'a VisibleCatalog) -> ScanSource<'a> {
    let tables = (0..).zip(visible.tables.values()).collect();
    ScanSource::new(storage, &visible.user, tables)
}

fn count_rows(source: &mut ScanSource<'_>, table_id: u32) -> usize {
    let request = OpenScan {
        table_id,
        columns: vec![0],
        ranges: vec![ScanRange::ALL],
        ..OpenScan::default()
    };
    let view = source.open(&request, 1).unwrap().view;
    view.runs.iter().map(|run| run.rows.len()).sum()
}

#[test]
fn table_that_is_opened_later_lacks_the_writes_since_the_first_one_was() {
    for (first, second) in [(0, 1), (1, 0)] {
        let (storage, visible, _directory) = open();
        let mut source = begin(&storage, &visible);
        assert_eq!(count_rows(&mut source, first), 1);

        write(&storage, "readings v=2 1");
        write(&storage, "events v=2 1");

        assert_eq!(count_rows(&mut source, second), 1);
        assert_eq!(count_rows(&mut begin(&storage, &visible), second), 2);
    }
}

#[test]
fn statement_beside_a_writer_sees_each_write_in_both_tables_or_in_neither() {
    let (storage, visible, _directory) = open();
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for time in 1..300 {
                write(&storage, &format!("readings v=1 {time}\nevents v=1 {time}"));
            }
        });

        while !writer.is_finished() {
            let mut source = begin(&storage, &visible);
            assert_eq!(count_rows(&mut source, 0), count_rows(&mut source, 1));
        }
    });
}
