//! The scans of a statement, on a real storage engine.

use std::thread;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_ipc::reader::StreamReader;
use points::line_protocol::{DecodeOptions, decode};
use query::scan_budget::ScanBudget;
use sql_protocol::{PartialCall, PartialFunction, Partials, Period, ScanRange};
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
    write(&storage, "events v=1 0\nreadings n=0i,v=1 0");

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

/// Asks for the partial sums and counts of the field `n` of `readings`, and adds up each.
fn merge_partials(storage: &Engine, visible: &VisibleCatalog) -> [i128; 2] {
    let call = |function: PartialFunction| PartialCall {
        function: function.into(),
        column: 1,
    };
    let request = OpenScan {
        table_id: 1,
        ranges: vec![ScanRange::ALL],
        partials: Some(Partials {
            calls: vec![call(PartialFunction::Sum), call(PartialFunction::Count)],
            periods: vec![Period {
                min_time: i64::MIN,
                max_time: i64::MAX,
                bucket_ns: 0,
            }],
        }),
        ..OpenScan::default()
    };
    let context = QueryContext {
        access: Arc::new(Identity::Server),
        database: "db".into(),
        policy: None,
        now_ns: 0,
        deadline: None,
        max_memory_bytes: 1 << 30,
        max_buckets: 0,
        cancelled: Arc::default(),
        scan_budget: Arc::new(ScanBudget::new(None)),
    };

    let (socket, engine_socket) = UnixStream::pair().unwrap();
    let scan = begin(storage, visible).open(&request, 1).unwrap();
    scan.stream(&socket, &context).unwrap();

    let mut totals = [0; 2];
    for batch in StreamReader::try_new(engine_socket, None).unwrap() {
        for (total, column) in totals.iter_mut().zip(batch.unwrap().columns()) {
            let cells = column.as_primitive::<Int64Type>().iter().flatten();
            *total += cells.map(i128::from).sum::<i128>();
        }
    }
    totals
}

#[test]
fn partial_sums_beyond_64_bits_add_up_to_the_exact_sum() {
    for value in [7, 1 << 58, i64::MAX, i64::MIN] {
        let (storage, visible, _directory) = open();
        let lines: String = (1..=100)
            .map(|time| format!("readings n={value}i {time}\n"))
            .collect();
        write(&storage, &lines);

        let expected = [100 * i128::from(value), 101];
        assert_eq!(merge_partials(&storage, &visible), expected);
    }
}
