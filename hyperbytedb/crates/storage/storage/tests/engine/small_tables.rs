//! When a node with many small tables flushes, compacts and summarizes.

mod one_disk;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use points::Batch;
use storage::{
    Engine, EngineConfig, Environment, FileHandle, MeasurementScope, PolicyChange, RemoteStore,
    SeriesPredicate, SyncPolicy, TimeSpan, WriteOrigin, WriteRequest,
};
use test_support::wait;

use crate::change_helpers::{ApplyChanges, DeleteRequest};
use crate::common::{ManualClocks, Value, batch, block_on, table, visible_values, write};

const MINUTE: i64 = 60_000_000_000;
const DAY: i64 = 1_440 * MINUTE;
const MIDNIGHT: i64 = 19_700 * DAY;
/// With the settings of [`Node::open`], a flush of these waits for three intervals.
const ITEMS: usize = 12;

struct Node {
    engine: Engine,
    clocks: ManualClocks,
}

impl Node {
    fn open(directory: &Path, configure: impl FnOnce(&mut EngineConfig)) -> Self {
        Self::open_with_remote(directory, None, configure)
    }

    fn open_with_remote(
        directory: &Path,
        remote: Option<Arc<dyn RemoteStore>>,
        configure: impl FnOnce(&mut EngineConfig),
    ) -> Self {
        let mut config = EngineConfig::in_directory(directory);
        config.sync = SyncPolicy::Off;
        config.tiny_tables_per_flush_age = 5;
        configure(&mut config);

        let clocks = ManualClocks::new(MIDNIGHT);
        let environment = Environment {
            remote,
            ..clocks.environment()
        };
        let engine = Engine::open_with(config, environment).unwrap();
        engine.create_database("db", None).unwrap();
        Self { engine, clocks }
    }

    /// Writes one point for each of so many measurements.
    fn write_items(&self, count: usize) {
        let point = [("a", self.clocks.now(), &[("v", Value::Int(1))][..])];
        let tables = (0..count)
            .flat_map(|item| batch(&format!("item{item}"), &point).tables)
            .collect();
        write(&self.engine, Batch { tables });
    }

    /// Writes a point for each of some nanoseconds from now on.
    fn write_rows(&self, measurement: &str, offsets: Range<i64>) {
        let fields = [("v", Value::Int(1))];
        let points: Vec<_> = offsets
            .map(|offset| ("a", self.clocks.now() + offset, &fields[..]))
            .collect();
        write(&self.engine, batch(measurement, &points));
    }

    /// Returns true if nothing is unflushed afterwards.
    fn flushes_after(&self, minutes: i64) -> bool {
        self.clocks.advance(minutes * MINUTE);
        self.engine.flush_if_due().unwrap();
        self.engine.status().unflushed_bytes == 0
    }

    fn minutes_until_flush(&self) -> i64 {
        let steps = (1..100).find(|_| self.flushes_after(5));
        5 * steps.unwrap()
    }

    fn files(&self, measurement: &str) -> Vec<Arc<FileHandle>> {
        let name = table(measurement);
        let table = self.engine.with_schema(|it| it.table(&name).cloned());
        table.unwrap().files()
    }
}

#[test]
fn flush_by_age_waits_longer_for_more_tiny_tables_but_not_beyond_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| {
        config.flush_age_max = Duration::from_secs(45 * 60);
    });

    for (items, minutes) in [(5, 10), (6, 20), (ITEMS, 30), (40, 45), (1, 10)] {
        node.write_items(items);
        assert_eq!(node.minutes_until_flush(), minutes, "{items} items");
    }
}

#[test]
fn tables_that_get_points_while_a_flush_waits_postpone_it_further() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |_| ());
    node.write_items(6);
    assert!(!node.flushes_after(10));

    node.write_items(20);
    assert_eq!(node.minutes_until_flush(), 30);
}

#[test]
fn large_tables_do_not_count_as_tiny_and_flush_the_tiny_ones_at_the_size_threshold() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| config.flush_bytes = 400_000);

    node.write_items(5);
    node.write_rows("large", 0..5_000);
    assert_eq!(node.minutes_until_flush(), 10);

    node.write_items(ITEMS);
    node.write_rows("large", 0..5_000);
    assert!(!node.flushes_after(10));
    node.write_rows("large", 0..20_000);
    assert!(node.flushes_after(0));
    assert_eq!(visible_values(&node.engine, "large").len(), 30_000);
}

#[test]
fn flush_that_a_drop_waits_for_is_not_postponed() {
    let drops: [fn(&Engine); 4] = [
        |engine| engine.drop_measurement("db", "item0").unwrap(),
        |engine| engine.drop_fields("db", "item0", &["v"]).unwrap(),
        |engine| drop_shard(engine, "other"),
        |engine| engine.drop_policy("db", "other").unwrap(),
    ];
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |_| ());
    let change = PolicyChange::default();
    node.engine.create_policy("db", "other", &change).unwrap();
    node.engine.create_database("unrelated", None).unwrap();

    for drop in drops {
        node.write_items(ITEMS);
        write_into_policy(&node.engine, "db", "other");
        // These points keep a drop from requesting the flush at once.
        write_into_policy(&node.engine, "unrelated", "autogen");
        drop(&node.engine);
        assert_eq!(node.minutes_until_flush(), 10);
    }

    // A flush that is already postponed follows at once.
    node.write_items(ITEMS);
    assert!(!node.flushes_after(15));
    drops[0](&node.engine);
    assert!(node.flushes_after(0));
}

/// Applies the change that `DROP SHARD` makes.
fn drop_shard(engine: &Engine, policy: &str) {
    let request = DeleteRequest {
        database: "db",
        policy: Some(policy),
        measurements: &MeasurementScope::All,
        series: &SeriesPredicate::All,
        time: TimeSpan::new(MIDNIGHT, MIDNIGHT + 7 * DAY - 1),
    };
    engine.delete(&request).unwrap();
}

fn write_into_policy(engine: &Engine, database: &str, policy: &str) {
    let write = engine.write(WriteRequest {
        database: database.into(),
        policy: Some(policy.into()),
        batch: batch("m", &[("a", MIDNIGHT, &[("v", Value::Int(1))])]),
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    });
    block_on(write).unwrap();
}

#[test]
fn flush_is_not_postponed_once_overwrites_have_grown_the_wal() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| config.flush_bytes = 100_000);
    node.write_items(ITEMS);
    assert!(!node.flushes_after(10));

    // Their merges keep these texts far below the size threshold.
    let text = [("text", Value::Text("x".repeat(1_000)))];
    let has_flushed_after_overwrites = |count| {
        for _ in 0..count {
            write(&node.engine, batch("state", &[("a", MIDNIGHT, &text)]));
            wait::until_true("runs are merged", || {
                node.engine.status().unflushed_bytes < 50_000
            });
        }
        node.engine.flush_if_due().unwrap();
        node.engine.positions().flushed > 0
    };

    assert!(!has_flushed_after_overwrites(300));
    assert!(has_flushed_after_overwrites(100));
}

#[test]
fn flush_is_not_postponed_on_a_disk_that_is_low_on_space() {
    let directory = tempfile::tempdir().unwrap();
    let disk = rustix::fs::statvfs(directory.path()).unwrap();
    let node = Node::open(directory.path(), |config| {
        config.disk_free_bytes_min = disk.f_bavail * disk.f_frsize / 10 * 7;
    });

    node.write_items(ITEMS);
    assert_eq!(node.minutes_until_flush(), 10);
}

#[test]
fn postponed_points_survive_a_crash_and_then_wait_for_only_one_interval() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |_| ());
    node.write_items(ITEMS);
    assert!(!node.flushes_after(25));
    drop(node);

    let node = Node::open(directory.path(), |_| ());
    assert_eq!(visible_values(&node.engine, "item7").len(), 1);
    assert_eq!(node.minutes_until_flush(), 10);
}

#[test]
fn runs_of_one_row_are_merged_before_their_size_causes_a_flush() {
    const THRESHOLD_BYTES: usize = 100_000;
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| {
        config.flush_bytes = THRESHOLD_BYTES;
    });

    let mut rounds = 0;
    while node.engine.positions().flushed == 0 {
        rounds += 1;
        node.write_items(50);
        node.clocks.advance(1);
        node.engine.flush_if_due().unwrap();
        assert!(node.engine.status().unflushed_bytes < THRESHOLD_BYTES);
    }

    // As they arrive, six rounds reach the threshold.
    assert!((20..80).contains(&rounds), "{rounds}");
    assert_eq!(visible_values(&node.engine, "item49").len(), rounds);
}

#[test]
fn day_gets_no_final_compaction_while_it_has_unflushed_points() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| {
        config.flush_age = Duration::MAX;
    });
    for _ in 0..2 {
        node.write_items(2);
        node.engine.flush().unwrap();
        node.clocks.advance(MINUTE);
    }

    node.write_rows("item0", 0..1);
    node.write_rows("item1", DAY..DAY + 1);
    node.clocks.advance(120 * MINUTE);
    while node.engine.run_due_compactions() {}
    assert_eq!(node.files("item0").len(), 2);
    assert_eq!(node.files("item1").len(), 1);

    node.engine.flush().unwrap();
    while node.engine.run_due_compactions() {}
    assert_eq!(node.files("item0").len(), 1);
}

#[test]
fn day_of_tiny_files_is_compacted_before_its_end_only_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| {
        config.compaction.lets_tiny_files_wait = true;
    });
    let files_after = |minutes| {
        node.clocks.advance(minutes * MINUTE);
        while node.engine.run_due_compactions() {}
        node.files("item0").len()
    };
    let flush_point = || {
        node.write_items(1);
        node.engine.flush().unwrap();
    };

    for files in 1..=3 {
        flush_point();
        assert_eq!(files_after(120), files);
    }
    node.engine.compact(None).unwrap();
    assert_eq!(node.files("item0").len(), 1);

    // It is six in the morning.
    flush_point();
    assert_eq!(files_after(18 * 60 - 1), 2);
    assert_eq!(files_after(1), 1);
    assert_eq!(visible_values(&node.engine, "item0").len(), 4);
}

#[test]
fn summary_waits_for_the_points_that_followed_its_file_but_not_for_much_later_ones() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), |config| {
        config.flush_age = Duration::MAX;
        config.compaction.idle_time = Duration::from_millis(500);
        config.summary_percent_max = 10_000;
    });
    let has_summary = |measurement| {
        let name = format!("{}.summary", node.files(measurement)[0].id);
        directory.path().join("data/.summaries").join(name).exists()
    };

    // The newest file is summarized first.
    for measurement in ["busy", "followed"] {
        node.write_rows(measurement, 0..5_000);
        node.engine.flush().unwrap();
    }
    node.write_rows("followed", 5_000..5_001);
    node.clocks.advance(MINUTE);
    node.write_rows("busy", 0..1);
    node.clocks.advance(MINUTE);
    wait::until_true("the busy day has a summary", || has_summary("busy"));
    assert!(!has_summary("followed"));

    node.engine.flush().unwrap();
    wait::until_true("the other has one too", || has_summary("followed"));
}
