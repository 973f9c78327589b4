//! Benchmarks of the engine's public interface: writing 5,000 points, flushing memory to Parquet, and reading one
//! series from a file. Run `cargo bench -p storage`.

use std::sync::atomic::{AtomicI64, Ordering};

use divan::Bencher;
use divan::counter::ItemsCount;
use points::{Batch, FieldColumn, Table, TagSet, Values};
use storage::SeriesSource;
use storage::{
    ColumnId, Engine, EngineConfig, Rows, SeriesFilter, SyncPolicy, TableName, TimeSpan,
    WriteOrigin, WriteRequest,
};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

const HOSTS: usize = 100;
const FIELDS: usize = 10;
/// Points per host in one write, and in one flush.
const POINTS_PER_WRITE: usize = 50;
const POINTS_PER_FLUSH: usize = 1_000;
const STEP_NS: i64 = 1_000_000_000;
const START_NS: i64 = 1_704_067_200_000_000_000;

fn main() {
    divan::main();
}

/// An engine in a temporary directory. Only data files are fsynced.
struct BenchEngine {
    engine: Engine,
    runtime: Runtime,
    /// The time of the next point.
    next_time: AtomicI64,
    _directory: TempDir,
}

impl BenchEngine {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let config = EngineConfig {
            sync: SyncPolicy::Off,
            cache_bytes_max: 4 << 30,
            flush_bytes: 4 << 30,
            ..EngineConfig::in_directory(directory.path())
        };
        let engine = Engine::open(config).expect("an engine");
        engine
            .apply_change(&storage::SchemaChange::CreateDatabase {
                name: "db".into(),
                policy: None,
            })
            .expect("a database");
        Self {
            engine,
            runtime: Builder::new_current_thread()
                .enable_time()
                .build()
                .expect("a runtime"),
            next_time: AtomicI64::new(START_NS),
            _directory: directory,
        }
    }

    /// Builds a batch with the next `points` timestamps for every host.
    fn batch(&self, points: usize) -> Batch {
        let start = self
            .next_time
            .fetch_add(points as i64 * STEP_NS, Ordering::Relaxed);
        let rows = HOSTS * points;
        let fields = (0..FIELDS).map(|field| FieldColumn {
            name: format!("usage_{field}"),
            values: Values::Integer((0..rows).map(|row| value(row, field)).collect()),
            present: None,
        });
        let tags = |host| TagSet(vec![("hostname".into(), format!("host_{host}"))]);
        Batch {
            tables: vec![Table {
                measurement: "cpu".into(),
                series: (0..HOSTS).map(tags).collect(),
                series_indexes: (0..rows).map(|row| (row % HOSTS) as u32).collect(),
                times: (0..rows)
                    .map(|row| start + (row / HOSTS) as i64 * STEP_NS)
                    .collect(),
                fields: fields.collect(),
            }],
        }
    }

    fn write(&self, batch: Batch) {
        let request = WriteRequest {
            database: "db".into(),
            policy: None,
            batch,
            origin: WriteOrigin::Local,
            return_stored: false,
            options: Default::default(),
        };
        self.runtime
            .block_on(self.engine.write(request))
            .expect("a write");
    }

    /// The rows of one host in all files.
    fn read_host(&self, host: &str, columns: &[ColumnId]) -> Vec<Rows> {
        let name = TableName {
            database: "db".into(),
            policy: "autogen".into(),
            measurement: "cpu".into(),
        };
        let view = self.engine.read_view(&name, TimeSpan::ALL);
        let mut view = view.expect("a view").expect("the measurement");
        let selected = view.table.select(&SeriesFilter::Equal {
            key: "hostname".into(),
            value: host.into(),
        });
        view.select(selected);
        view.files
            .iter()
            .map(|file| view.read_file(file, columns).expect("rows"))
            .collect()
    }
}

/// Returns a value that varies slightly from row to row, like real metrics.
fn value(row: usize, field: usize) -> i64 {
    let noise = (row as u64 + field as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 62;
    ((row / HOSTS + field * 7) % 90) as i64 + noise as i64
}

/// Checks and sorts the points, appends them to the WAL (without fsync), and makes them visible.
#[divan::bench(sample_count = 100)]
fn write_5000_points(bencher: Bencher) {
    let bench = BenchEngine::new();
    bencher
        .counter(ItemsCount::new(HOSTS * POINTS_PER_WRITE))
        .with_inputs(|| bench.batch(POINTS_PER_WRITE))
        .bench_values(|batch| bench.write(batch));
}

/// Merges, encodes, syncs and commits the points.
#[divan::bench(sample_count = 20, sample_size = 1)]
fn flush_100000_points(bencher: Bencher) {
    let bench = BenchEngine::new();
    bencher
        .counter(ItemsCount::new(HOSTS * POINTS_PER_FLUSH))
        .with_inputs(|| bench.write(bench.batch(POINTS_PER_FLUSH)))
        .bench_values(|()| bench.engine.flush().expect("a flush"));
}

/// Reads the series of one of the 100 hosts from a file whose footer is cached.
#[divan::bench(args = [1, 10])]
fn read_one_series(bencher: Bencher, columns: u32) {
    let bench = BenchEngine::new();
    bench.write(bench.batch(POINTS_PER_FLUSH));
    bench.engine.flush().expect("a flush");
    let columns: Vec<ColumnId> = (0..columns).collect();
    assert_eq!(
        bench.read_host("host_7", &columns)[0].len(),
        POINTS_PER_FLUSH
    );
    bencher
        .counter(ItemsCount::new(POINTS_PER_FLUSH))
        .bench(|| bench.read_host("host_7", &columns));
}
