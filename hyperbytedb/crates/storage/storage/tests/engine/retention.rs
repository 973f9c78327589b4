//! Points are removed from disk if, and only if, their retention policy has expired them.

mod holds;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    ManualMonotonicClock, ManualWallClock, Value, VisibleValues, batch, block_on, delete, float,
    host_predicate, list_files_recursively, manual_clock, visible_values_in, write,
};
use points::FieldType;
use storage::{
    Engine, EngineConfig, Environment, MonotonicClock, PolicyChange, TableName, TimeSpan,
    WriteOrigin, WriteRequest,
};
use test_support::wait;

const MINUTE: i64 = 60_000_000_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const NOON: i64 = 19_700 * DAY + 12 * HOUR;

/// An engine whose two clocks advance together.
struct TestNode {
    engine: Engine,
    clock: Arc<ManualWallClock>,
    monotonic: Arc<ManualMonotonicClock>,
}

impl TestNode {
    fn open(directory: &Path, now_ns: i64, configure: impl FnOnce(&mut EngineConfig)) -> Self {
        let mut config = EngineConfig::in_directory(directory);
        config.flush_age = Duration::from_secs(36_000_000);
        configure(&mut config);
        let (clock, monotonic) = (manual_clock(now_ns), ManualMonotonicClock::new());
        let environment = Environment {
            clock: clock.clone(),
            monotonic: monotonic.clone() as Arc<dyn MonotonicClock>,
            ..Environment::default()
        };
        let engine = Engine::open_with(config, environment).unwrap();
        engine.create_database("db", None).unwrap();
        Self {
            engine,
            clock,
            monotonic,
        }
    }

    fn create_policy(&self, name: &str, duration_ns: i64) {
        let change = PolicyChange {
            duration_ns: Some(duration_ns),
            ..PolicyChange::default()
        };
        self.engine.create_policy("db", name, &change).unwrap();
    }

    fn alter_policy(&self, name: &str, duration_ns: i64) {
        let change = PolicyChange {
            duration_ns: Some(duration_ns),
            ..PolicyChange::default()
        };
        self.engine.alter_policy("db", name, &change).unwrap();
    }

    fn now(&self) -> i64 {
        self.clock.0.load(Ordering::Relaxed)
    }

    fn advance(&self, ns: i64) {
        self.clock.0.fetch_add(ns, Ordering::Relaxed);
        self.monotonic.advance(Duration::from_nanos(ns as u64));
    }

    fn write(&self, policy: &str, measurement: &str, host: &str, time: i64) {
        let fields = [("v", float(1.0))];
        let write = self.engine.write(WriteRequest {
            database: "db".into(),
            policy: Some(policy.into()),
            batch: batch(measurement, &[(host, time, &fields)]),
            origin: WriteOrigin::Local,
            return_stored: false,
            options: Default::default(),
        });
        block_on(write).unwrap();
    }

    fn visible_values(&self, policy: &str, measurement: &str) -> VisibleValues {
        visible_values_in(
            &self.engine,
            &table_name(policy, measurement),
            TimeSpan::ALL,
        )
    }

    /// The earliest time in any file of a policy, and the number of its files.
    fn file_stats(&self, policy: &str) -> (Option<i64>, usize) {
        let tables = self.engine.with_schema(|schema| schema.tables(Some("db")));
        let tables = tables.iter().filter(|table| table.name().policy == policy);
        let times = tables.flat_map(|table| table.files());
        let times: Vec<i64> = times.map(|file| file.min_time).collect();
        (times.iter().min().copied(), times.len())
    }

    /// The number of visible points. With `include_expired`, counts what a continuous query sees, which includes
    /// expired points that are still retained.
    fn row_count(&self, policy: &str, measurement: &str, include_expired: bool) -> usize {
        let (table, all_time) = (table_name(policy, measurement), TimeSpan::ALL);
        let view = if include_expired {
            let snapshot = self
                .engine
                .table_snapshot_with_expired(&table, TimeSpan::ALL);
            snapshot.map(|found| found.map(|snapshot| snapshot.view(all_time)))
        } else {
            self.engine.read_view(&table, all_time)
        };
        let Some(view) = view.unwrap() else {
            return 0;
        };
        let view = view.for_series(view.series());
        let parts = view.rows(&[0]).map(|rows| rows.unwrap().len());
        parts.sum()
    }

    fn series_count(&self, policy: &str, measurement: &str) -> Option<usize> {
        let table = table_name(policy, measurement);
        let table = self
            .engine
            .with_schema(|schema| schema.table(&table).cloned());
        table.map(|table| table.series_count())
    }
}

fn table_name(policy: &str, measurement: &str) -> TableName {
    TableName {
        database: "db".into(),
        policy: policy.into(),
        measurement: measurement.into(),
    }
}

#[test]
fn one_hour_policy_retains_at_most_two_hours_of_files() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("hour", HOUR);
    for minute in 0..5 * 60 {
        node.write("hour", "m", "a", node.now());
        if minute % 10 == 9 {
            node.engine.flush().unwrap();
            node.engine.expire().unwrap();
            let (earliest, files) = node.file_stats("hour");
            let oldest_age = node.now() - earliest.unwrap();
            assert!(oldest_age <= 2 * HOUR, "{} minutes", oldest_age / MINUTE);
            assert!(files <= 13, "{files} files");
            let visible_count = node.visible_values("hour", "m").len();
            assert_eq!(visible_count, 61.min(minute + 1), "minute {minute}");
        }
        node.advance(MINUTE);
    }
    // The same holds for the files on disk.
    let data = directory.path().join("data");
    let (_, files) = node.file_stats("hour");
    wait::until_true("old files are gone", || {
        list_files_recursively(&data).len() == files
    });
}

#[test]
fn policy_duration_change_takes_effect_at_once_without_a_hold() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |config| {
        config.retention.enabled = true;
    });
    node.create_policy("p", 30 * DAY);
    for day in 0..10 {
        node.write("p", "m", "a", node.now() - day * DAY);
    }
    node.engine.flush().unwrap();
    assert_eq!(node.file_stats("p").1, 10);
    node.alter_policy("p", 4 * DAY);
    assert_eq!(node.visible_values("p", "m").len(), 5);
    wait::until_true("expired files are gone", || node.file_stats("p").1 == 5);
    node.alter_policy("p", 2 * DAY);
    assert_eq!(node.visible_values("p", "m").len(), 3);
    wait::until_true("expired files are gone", || node.file_stats("p").1 == 3);
    node.alter_policy("p", 30 * DAY);
    assert_eq!(node.visible_values("p", "m").len(), 3);
}

#[test]
fn forward_clock_jump_expires_nothing_until_confirmed() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("p", 7 * DAY);
    node.write("p", "m", "a", node.now());
    node.engine.flush().unwrap();
    node.engine.expire().unwrap();
    node.clock.0.fetch_add(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert!(node.engine.status().clock_suspect);
    assert_eq!(node.visible_values("p", "m").len(), 0);
    node.clock.0.fetch_sub(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert!(!node.engine.status().clock_suspect);
    assert_eq!(node.visible_values("p", "m").len(), 1);
    // The clock jumps again and stays there, and an operator confirms that it is correct.
    node.clock.0.fetch_add(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p").1, 1);
    node.engine.confirm_clock();
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p").1, 0);
}

/// A node with one flushed point in a 7-day policy.
fn node_with_one_point(directory: &Path) -> TestNode {
    let node = TestNode::open(directory, NOON, |_| {});
    node.create_policy("p", 7 * DAY);
    node.write("p", "m", "a", node.now());
    node.engine.flush().unwrap();
    node
}

#[test]
fn clock_that_stays_ahead_is_suspect_for_a_day_but_earlier_points_get_their_full_duration() {
    let directory = tempfile::tempdir().unwrap();
    drop(node_with_one_point(directory.path()));
    let mut now = NOON + 100 * DAY;
    for (hours, is_suspect, file_count) in [
        (8, true, 1),
        (8, true, 1),
        (8, false, 1),
        (5 * 24, false, 1),
        (25, false, 0),
    ] {
        let node = TestNode::open(directory.path(), now, |_| {});
        node.write("autogen", "other", "a", now);
        node.advance(hours * HOUR);
        node.engine.expire().unwrap();
        node.engine.compact(None).unwrap();
        assert_eq!(node.engine.is_clock_suspect(), is_suspect);
        assert_eq!(node.file_stats("p").1, file_count);
        now = node.now();
    }
}

#[test]
fn after_an_unconfirmed_jump_points_expire_by_the_expected_time_until_the_clock_is_confirmed() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_one_point(directory.path());
    node.write("p", "m", "a", NOON - 6 * DAY);
    node.engine.flush().unwrap();
    node.clock.0.fetch_add(365 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();

    node.advance(2 * DAY);
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p"), (Some(NOON), 1));

    node.engine.confirm_clock();
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p").1, 0);
}

#[test]
fn nothing_expires_when_the_clock_jumps_before_the_first_retention_check() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_one_point(directory.path());
    node.clock.0.fetch_add(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p").1, 1);
}

#[test]
fn short_clock_jump_stays_suspect_after_restart() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_one_point(directory.path());
    node.alter_policy("p", DAY);
    node.clock.0.fetch_add(5 * DAY, Ordering::Relaxed);
    node.engine.flush().unwrap();
    drop(node);
    let node = TestNode::open(directory.path(), NOON + 5 * DAY, |_| {});
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p").1, 1);
    assert!(node.engine.is_clock_suspect());
}

#[test]
fn idle_node_trusts_its_clock_after_restart() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_one_point(directory.path());
    node.advance(30 * DAY);
    node.engine.flush().unwrap();
    drop(node);
    let node = TestNode::open(directory.path(), NOON + 31 * DAY, |_| {});
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p").1, 0);
}

#[test]
fn expired_series_and_measurements_are_removed_per_policy() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    node.write("autogen", "m", "a", node.now());
    for (measurement, host) in [("m", "a"), ("m", "b"), ("n", "a")] {
        node.write("day", measurement, host, node.now());
    }
    node.engine.flush().unwrap();
    node.advance(DAY);
    node.write("day", "m", "b", node.now());
    // That write arrived before the engine removed the expired points.
    node.advance(2 * HOUR);
    node.engine.expire().unwrap();
    assert_eq!(node.series_count("day", "m"), Some(1));
    assert_eq!(node.series_count("day", "n"), None);
    assert_eq!(node.series_count("autogen", "m"), Some(1));
    assert_eq!(node.visible_values("autogen", "m").len(), 1);
    assert_eq!(node.visible_values("day", "m").len(), 1);
    // The field may have another type now.
    let fields = [("v", crate::common::Value::Int(1))];
    let write = node.engine.write(WriteRequest {
        database: "db".into(),
        policy: Some("day".into()),
        batch: batch("n", &[("a", node.now(), &fields)]),
        origin: WriteOrigin::Local,
        return_stored: false,
        options: Default::default(),
    });
    assert_eq!(block_on(write).unwrap().rows, 1);
    drop(node);
    let node = TestNode::open(directory.path(), NOON + DAY + 2 * HOUR, |_| {});
    assert_eq!(node.series_count("day", "m"), Some(1));
    assert_eq!(node.series_count("day", "n"), Some(1));
}

/// An eight-day file is kept while only some of its days have expired, but a rewrite omits the expired points.
#[test]
fn compaction_drops_expired_points() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |config| {
        config.retention.enabled = true;
        config.compaction.enabled = true;
        config.compaction.idle_time = Duration::ZERO;
    });
    node.create_policy("p", 40 * DAY);
    const FIRST_DAY: i64 = 19_688;
    for day in FIRST_DAY..FIRST_DAY + 8 {
        for host in ["a", "b"] {
            node.write("p", "m", host, day * DAY);
        }
    }
    node.engine.flush().unwrap();
    wait::until_true("eight days are one file", || node.file_stats("p").1 == 1);
    node.advance((FIRST_DAY + 3 + 40) * DAY + HOUR - NOON);
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("p"), (Some(FIRST_DAY * DAY), 1));
    assert_eq!(node.visible_values("p", "m").len(), 2 * 4);
    delete(&node.engine, "m", &host_predicate("b"), TimeSpan::ALL).unwrap();
    node.engine.compact(None).unwrap();
    assert_eq!(node.file_stats("p"), (Some((FIRST_DAY + 3) * DAY), 1));
    assert_eq!(node.visible_values("p", "m").len(), 4);
}

#[test]
fn continuous_queries_see_all_retained_points() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    // The first point of a day, which a continuous query aggregates after the day has ended.
    node.write("day", "m", "a", NOON);
    node.advance(DAY + 5 * MINUTE);
    let rows = |include_expired: bool| node.row_count("day", "m", include_expired);
    assert_eq!((rows(false), rows(true)), (0, 1));
    node.engine.flush().unwrap();
    assert_eq!((rows(false), rows(true)), (0, 1));
    node.advance(HOUR);
    assert_eq!((rows(false), rows(true)), (0, 0));
}

#[test]
fn points_stay_hidden_for_a_first_run_that_never_comes_and_go_after_two_days() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    node.write("day", "m", "a", NOON - 2 * HOUR);
    node.write("day", "m", "a", NOON);
    node.engine.flush().unwrap();
    let policy = |schema: &storage::Schema| schema.databases["db"].policy(Some("day")).cloned();
    let policy = node.engine.with_schema(policy).unwrap();
    node.engine
        .keep_for_first_runs("queries", &[(policy, NOON)]);

    node.advance(3 * DAY);
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("day"), (Some(NOON), 1));
    let counts = [false, true].map(|include_expired| node.row_count("day", "m", include_expired));
    assert_eq!(counts, [0, 1]);

    node.advance(2 * HOUR);
    node.engine.expire().unwrap();
    assert_eq!(node.file_stats("day"), (None, 0));
}

/// A continuous query that is planned just before a partition expires must still be able to read it just afterwards.
#[test]
fn continuous_query_keeps_points_during_grace_period() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    node.write("day", "m", "a", NOON);
    node.engine.flush().unwrap();
    node.advance(DAY + HOUR - MINUTE / 2);
    let read_policies = |schema: &storage::Schema| schema.databases["db"].policies.clone();
    let policies = node.engine.with_schema(read_policies);
    let policy = policies.iter().find(|policy| policy.name == "day");
    assert_eq!(node.engine.retained_since(policy.unwrap()), NOON);
    node.advance(MINUTE);
    node.engine.expire().unwrap();
    assert_eq!(node.row_count("day", "m", true), 1);
    node.advance(2 * MINUTE);
    node.engine.expire().unwrap();
    assert_eq!(
        (node.row_count("day", "m", true), node.file_stats("day").1),
        (0, 0)
    );
}

#[test]
fn corrupt_file_does_not_block_series_cleanup_elsewhere() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    for (host, delay) in [("a", DAY), ("b", 2 * HOUR)] {
        for measurement in ["m", "n"] {
            node.write("day", measurement, host, node.now());
        }
        node.engine.flush().unwrap();
        node.advance(delay);
    }
    let table = |schema: &storage::Schema| schema.table(&table_name("day", "m")).cloned();
    let files = node.engine.with_schema(table).unwrap().files();
    let last_file = files.iter().max_by_key(|file| file.max_time).unwrap();
    let last_file = directory.path().join("data").join(&last_file.path);
    std::fs::write(&last_file, "damaged").unwrap();
    let error = node.engine.expire().unwrap_err().to_string();
    assert!(error.contains(&*last_file.to_string_lossy()), "{error}");
    let series = ["m", "n"].map(|measurement| node.series_count("day", measurement));
    assert_eq!(series, [Some(2), Some(1)]);
}

#[test]
fn expired_values_give_their_type_only_to_readers_that_still_see_them() {
    let directory = tempfile::tempdir().unwrap();
    let node = TestNode::open(directory.path(), NOON, |_| {});
    let engine = &node.engine;
    node.alter_policy("autogen", 30 * DAY);
    node.write("autogen", "m", "a", NOON - 30 * DAY + HOUR);
    write(
        engine,
        batch("m", &[("a", NOON, &[("v", Value::Text("on".into()))])]),
    );

    let name = table_name("autogen", "m");
    let table = engine
        .with_schema(|schema| schema.table(&name).cloned())
        .unwrap();
    let all = storage::FieldSelection::All;
    let query_type = || engine.fields_in(&table, TimeSpan::ALL, all).unwrap()[0].1;
    let roll_up_type = || {
        engine
            .fields_with_expired(&table, TimeSpan::ALL, all)
            .unwrap()[0]
            .1
    };
    assert_eq!(query_type(), FieldType::Float);

    node.advance(2 * HOUR);
    assert_eq!(query_type(), FieldType::String);
    assert_eq!(roll_up_type(), FieldType::Float);

    node.advance(DAY);
    assert_eq!(roll_up_type(), FieldType::String);
}
