//! Series stay within their memory, and those that are removed give theirs back.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use points::calendar::HOUR_NS;
use points::line_protocol::{DecodeOptions, decode};
use storage::{
    Engine, EngineConfig, PolicyChange, RejectionKind, SeriesPredicate, Table, TimeSpan, Version,
    WriteOptions, WriteOrigin, WriteRequest,
};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{ManualClocks, block_on, delete, host_predicate, table};

const LIMIT_BYTES: usize = 32 << 10;
const NOW_NS: i64 = 480_000 * HOUR_NS;
/// More series than fit.
const MANY: Range<usize> = 0..500;

struct Node {
    engine: Engine,
    clocks: ManualClocks,
}

impl Node {
    /// The default policy of the database `db` keeps points for an hour, and that of `other` forever.
    fn open(directory: &Path, series_bytes_max: usize) -> Self {
        let mut config = EngineConfig::in_directory(directory);
        config.series_bytes_max = series_bytes_max;
        // The hours that pass in these tests must start no flush.
        config.flush_age = Duration::from_hours(100);
        let clocks = ManualClocks::new(NOW_NS);
        let engine = Engine::open_with(config, clocks.environment()).unwrap();

        let hour = PolicyChange {
            duration_ns: Some(HOUR_NS),
            ..PolicyChange::default()
        };
        engine
            .create_database("db", Some(("autogen", &hour)))
            .unwrap();
        engine.create_database("other", None).unwrap();
        Self { engine, clocks }
    }

    fn request(&self, database: &str, series: impl Iterator<Item = String>) -> WriteRequest {
        let now_ns = self.clocks.now();
        let lines: String = series
            .map(|series| format!("{series} v=1 {now_ns}\n"))
            .collect();
        WriteRequest {
            database: database.into(),
            policy: None,
            batch: decode(lines.as_bytes(), &DecodeOptions::default()).batch,
            origin: WriteOrigin::Local,
            return_stored: false,
            options: WriteOptions::default(),
        }
    }

    /// Returns the number of rejected points.
    fn send(&self, request: WriteRequest) -> usize {
        let rejected = block_on(self.engine.write(request)).unwrap().rejected;
        for cause in rejected.causes() {
            assert_eq!(cause.kind, RejectionKind::SeriesMemoryLimit);
        }
        rejected.points
    }

    fn write(&self, database: &str, hosts: Range<usize>) -> usize {
        self.send(self.request(database, hosts.map(host)))
    }

    fn table(&self) -> Arc<Table> {
        let table = self
            .engine
            .with_schema(|schema| schema.table(&table("m")).cloned());
        table.unwrap()
    }

    fn bytes(&self) -> usize {
        self.engine.series_memory().bytes
    }

    fn expire_all_so_far(&self) {
        self.engine.flush().unwrap();
        self.clocks.advance(3 * HOUR_NS);
        self.engine.expire().unwrap();
    }

    fn wait_until_first_key_is_freed(&self) {
        wait::until_true("the key is freed", || self.table().series_key(0).is_empty());
    }
}

fn host(number: usize) -> String {
    format!("m,host={number}")
}

#[test]
fn new_series_are_rejected_at_the_limit_wherever_their_ids_are() {
    let shapes: [fn(usize) -> String; 5] = [
        host,
        |number| {
            let pair = number / 2;
            format!("m,a={pair},b={pair},c={pair},d={pair},e={pair},f={pair},host={number}")
        },
        |number| format!("m,host={number:0900}"),
        |number| format!("m,key{number}=a"),
        |number| format!("m{number}"),
    ];
    for shape in shapes {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::open(directory.path(), LIMIT_BYTES);

        let rejected = node.send(node.request("db", MANY.map(shape)));

        let bytes = node.bytes();
        assert!(
            (LIMIT_BYTES..LIMIT_BYTES + 4096).contains(&bytes),
            "{bytes}: {}",
            shape(0)
        );
        assert_eq!(node.send(node.request("db", MANY.map(shape))), rejected);
        assert_eq!(node.write("other", 0..1), 1);
        assert_eq!(node.bytes(), bytes);
    }
}

#[test]
fn every_removal_of_series_lifts_the_rejection_although_a_reader_holds_their_table() {
    let removals: [fn(&Node); 6] = [
        |node| delete(&node.engine, "m", &SeriesPredicate::All, TimeSpan::ALL).unwrap(),
        |node| {
            for name in ["0", "1"] {
                delete(&node.engine, "m", &host_predicate(name), TimeSpan::ALL).unwrap();
            }
        },
        |node| node.engine.drop_measurement("db", "m").unwrap(),
        |node| node.engine.drop_policy("db", "autogen").unwrap(),
        |node| node.engine.drop_database("db").unwrap(),
        Node::expire_all_so_far,
    ];
    for (number, remove) in removals.into_iter().enumerate() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::open(directory.path(), LIMIT_BYTES);
        node.write("db", MANY);
        assert_eq!(node.write("other", 0..1), 1);
        let _held = node.table();

        remove(&node);
        node.engine.wait_until_idle();

        assert_eq!(node.write("other", 0..1), 0, "removal {number}");
    }
}

#[test]
fn retention_check_flushes_expired_points_only_if_their_series_fill_the_memory() {
    for (hosts, is_flushed) in [(0..3, false), (MANY, true)] {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::open(directory.path(), LIMIT_BYTES);
        node.write("db", hosts);
        node.engine.expire().unwrap();
        let table = node.table();
        assert!(table.has_unflushed_points());

        node.clocks.advance(3 * HOUR_NS);
        node.engine.expire().unwrap();

        assert_eq!(table.has_unflushed_points(), !is_flushed);
        assert_eq!(node.write("other", 0..1), 0);
    }
}

#[test]
fn points_of_peers_imports_and_jobs_exceed_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), LIMIT_BYTES);
    node.write("db", MANY);
    let replicated = WriteOrigin::Replicated {
        node: 2,
        version: Version(u64::MAX / 2),
    };

    let writers = [
        (WriteOrigin::Local, false, 1),
        (WriteOrigin::Local, true, 0),
        (WriteOrigin::Imported, false, 0),
        (WriteOrigin::Forwarded, false, 0),
        (replicated, false, 0),
    ];
    for (number, (origin, is_job_result, rejected)) in (MANY.end..).zip(writers) {
        let mut request = node.request("db", std::iter::once(host(number)));
        request.origin = origin;
        request.options.is_job_result = is_job_result;

        assert_eq!(node.send(request), rejected, "{origin:?}");
    }
}

#[test]
fn engine_that_starts_with_too_many_series_counts_and_keeps_those_of_its_catalog_and_wal() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), 0);
    node.write("db", 0..1500);
    node.engine.flush().unwrap();
    node.write("db", 1500..2100);
    let bytes = node.bytes();
    drop(node);

    let node = Node::open(directory.path(), LIMIT_BYTES);

    assert_eq!((node.table().series_count(), node.bytes()), (2100, bytes));
    assert_eq!(node.write("db", 0..2101), 1);
}

#[test]
fn keys_of_a_few_expired_series_are_freed_without_another_flush() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), 0);
    node.write("db", 0..3);
    node.clocks.advance(3 * HOUR_NS);
    node.write("db", 3..10);

    node.engine.flush().unwrap();
    node.engine.expire().unwrap();

    node.wait_until_first_key_is_freed();
    assert_eq!(node.table().series_count(), 7);
}

#[test]
fn key_of_a_dropped_series_is_freed_only_when_its_reader_has_finished() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), 0);
    node.write("db", 0..10);
    let reader = node.table();
    let key = reader.series_key(0);

    delete(&node.engine, "m", &host_predicate("0"), TimeSpan::ALL).unwrap();
    node.engine.flush().unwrap();
    // Once a minute, a delete asks the worker for a flush, after which it tries to free keys.
    node.clocks.advance(HOUR_NS / 30);
    delete(&node.engine, "m", &host_predicate("1"), TimeSpan::ALL).unwrap();
    node.engine.wait_until_idle();
    assert_eq!(reader.series_key(0), key);

    drop(reader);
    node.wait_until_first_key_is_freed();
}

/// The default limit on a machine with 4 GiB must allow ten million of them.
#[test]
fn short_series_counts_less_than_200_bytes() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), 0);
    let series = |number| {
        format!(
            "m,host=host-{number:08},rack=rack-{},region=eu-{}",
            number % 20,
            number % 4
        )
    };

    node.send(node.request("db", (0..1000).map(series)));

    assert!(node.bytes() < 1000 * 200, "{}", node.bytes());
}
