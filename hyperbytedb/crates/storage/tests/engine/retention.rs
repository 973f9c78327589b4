//! Points older than their retention policy are removed from disk, and no others.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::changes::Changes;
use crate::common::{
    HandClock, HandTicks, Seen, batch, block_on, delete, files_below, float, hand_clock, of_host,
    seen_of, until,
};
use storage::{
    Engine, EngineConfig, Environment, MonotonicClock, Origin, PolicyChange, TableName,
    WriteRequest,
};

const MINUTE: i64 = 60_000_000_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const NOON: i64 = 19_700 * DAY + 12 * HOUR;

/// An engine whose two clocks advance together.
struct Node {
    engine: Engine,
    clock: Arc<HandClock>,
    ticks: Arc<HandTicks>,
}

impl Node {
    fn open(directory: &Path, now_ns: i64, change: impl FnOnce(&mut EngineConfig)) -> Self {
        let mut config = EngineConfig::in_directory(directory);
        config.flush_age = Duration::from_secs(36_000_000);
        change(&mut config);
        let (clock, ticks) = (hand_clock(now_ns), HandTicks::new());
        let environment = Environment {
            clock: clock.clone(),
            monotonic: ticks.clone() as Arc<dyn MonotonicClock>,
            ..Environment::default()
        };
        let engine = Engine::open_with(config, environment).unwrap();
        engine.create_database("db", None).unwrap();
        Self {
            engine,
            clock,
            ticks,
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

    fn pass(&self, ns: i64) {
        self.clock.0.fetch_add(ns, Ordering::Relaxed);
        self.ticks.pass(Duration::from_nanos(ns as u64));
    }

    fn write(&self, policy: &str, measurement: &str, host: &str, time: i64) {
        let fields = [("v", float(1.0))];
        let written = self.engine.write(WriteRequest {
            database: "db".into(),
            policy: Some(policy.into()),
            batch: batch(measurement, &[(host, time, &fields)]),
            origin: Origin::Local,
            returns_stored: false,
            options: Default::default(),
        });
        block_on(written).unwrap();
    }

    fn seen(&self, policy: &str, measurement: &str) -> Seen {
        seen_of(
            &self.engine,
            &name(policy, measurement),
            (i64::MIN, i64::MAX),
        )
    }

    /// The earliest point in a file, and the number of files.
    fn files(&self, policy: &str) -> (Option<i64>, usize) {
        let tables = self.engine.with_schema(|schema| schema.tables(Some("db")));
        let tables = tables.iter().filter(|table| table.name().policy == policy);
        let times = tables.flat_map(|table| table.files());
        let times: Vec<i64> = times.map(|file| file.min_time).collect();
        (times.iter().min().copied(), times.len())
    }

    /// The number of points that continuous queries see (`all_retained`), or that other queries see.
    fn rows(&self, policy: &str, measurement: &str, kept: bool) -> usize {
        let (table, always) = (name(policy, measurement), (i64::MIN, i64::MAX));
        let view = match kept {
            true => self.engine.read_view_of_kept(&table, always),
            false => self.engine.read_view(&table, always),
        };
        let Some(view) = view.unwrap() else {
            return 0;
        };
        let view = view.of(view.series());
        let parts = view.rows(&[0]).map(|rows| rows.unwrap().len());
        parts.sum()
    }

    fn series_of(&self, policy: &str, measurement: &str) -> Option<usize> {
        let table = name(policy, measurement);
        let table = self
            .engine
            .with_schema(|schema| schema.table(&table).cloned());
        table.map(|table| table.series_count())
    }
}

fn name(policy: &str, measurement: &str) -> TableName {
    TableName {
        database: "db".into(),
        policy: policy.into(),
        measurement: measurement.into(),
    }
}

#[test]
fn files_of_an_hours_policy_reach_back_two_hours_at_most() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |_| {});
    node.create_policy("hour", HOUR);
    for minute in 0..5 * 60 {
        node.write("hour", "m", "a", node.now());
        if minute % 10 == 9 {
            node.engine.flush().unwrap();
            node.engine.expire().unwrap();
            let (earliest, files) = node.files("hour");
            let reach = node.now() - earliest.unwrap();
            assert!(reach <= 2 * HOUR, "{} minutes", reach / MINUTE);
            assert!(files <= 13, "{files} files");
            let seen = node.seen("hour", "m").len();
            assert_eq!(seen, 61.min(minute + 1), "minute {minute}");
        }
        node.pass(MINUTE);
    }
    // The same holds for the files on disk.
    let data = directory.path().join("data");
    let (_, files) = node.files("hour");
    until("old files are gone", || files_below(&data).len() == files);
}

#[test]
fn a_shorter_policy_takes_effect_at_once_and_a_longer_one_shows_what_is_left() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |config| {
        config.retention.enabled = true;
    });
    node.create_policy("p", 30 * DAY);
    for day in 0..10 {
        node.write("p", "m", "a", node.now() - day * DAY);
    }
    node.engine.flush().unwrap();
    assert_eq!(node.files("p").1, 10);
    node.alter_policy("p", 4 * DAY);
    assert_eq!(node.seen("p", "m").len(), 5);
    until("expired files are gone", || node.files("p").1 == 5);
    node.alter_policy("p", 2 * DAY);
    assert_eq!(node.seen("p", "m").len(), 3);
    until("expired files are gone", || node.files("p").1 == 3);
    node.alter_policy("p", 30 * DAY);
    assert_eq!(node.seen("p", "m").len(), 3);
}

#[test]
fn a_clock_that_jumps_ahead_removes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |_| {});
    node.create_policy("p", 7 * DAY);
    node.write("p", "m", "a", node.now());
    node.engine.flush().unwrap();
    node.engine.expire().unwrap();
    node.clock.0.fetch_add(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert!(node.engine.status().clock_doubted);
    assert_eq!(node.seen("p", "m").len(), 0);
    node.clock.0.fetch_sub(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert!(!node.engine.status().clock_doubted);
    assert_eq!(node.seen("p", "m").len(), 1);
    // The clock jumps again and stays there, and an operator confirms that it is right.
    node.clock.0.fetch_add(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert_eq!(node.files("p").1, 1);
    node.engine.confirm_clock();
    node.engine.expire().unwrap();
    assert_eq!(node.files("p").1, 0);
}

/// A node with a point in a file of a policy of seven days.
fn node_with_a_point(directory: &Path) -> Node {
    let node = Node::open(directory, NOON, |_| {});
    node.create_policy("p", 7 * DAY);
    node.write("p", "m", "a", node.now());
    node.engine.flush().unwrap();
    node
}

#[test]
fn start_with_a_wrong_clock_expires_nothing_for_a_day_of_running_time() {
    let directory = tempfile::tempdir().unwrap();
    drop(node_with_a_point(directory.path()));
    let mut now = NOON + 100 * DAY;
    for files in [1, 1, 0] {
        let node = Node::open(directory.path(), now, |_| {});
        node.write("autogen", "other", "a", now);
        node.pass(8 * HOUR);
        node.engine.expire().unwrap();
        assert_eq!(node.files("p").1, files);
        now = node.now();
    }
}

#[test]
fn jump_before_the_first_retention_check_expires_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_a_point(directory.path());
    node.clock.0.fetch_add(100 * DAY, Ordering::Relaxed);
    node.engine.expire().unwrap();
    assert_eq!(node.files("p").1, 1);
}

#[test]
fn jump_shorter_than_a_plausible_downtime_stays_suspect_after_a_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_a_point(directory.path());
    node.alter_policy("p", DAY);
    node.clock.0.fetch_add(5 * DAY, Ordering::Relaxed);
    node.engine.flush().unwrap();
    drop(node);
    let node = Node::open(directory.path(), NOON + 5 * DAY, |_| {});
    node.engine.expire().unwrap();
    assert_eq!(node.files("p").1, 1);
    assert!(node.engine.doubts_clock());
}

#[test]
fn node_without_writes_for_a_month_trusts_its_clock_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_with_a_point(directory.path());
    node.pass(30 * DAY);
    node.engine.flush().unwrap();
    drop(node);
    let node = Node::open(directory.path(), NOON + 31 * DAY, |_| {});
    node.engine.expire().unwrap();
    assert_eq!(node.files("p").1, 0);
}

#[test]
fn series_and_measurements_that_run_empty_are_forgotten_in_their_policy_alone() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    node.write("autogen", "m", "a", node.now());
    for (measurement, host) in [("m", "a"), ("m", "b"), ("n", "a")] {
        node.write("day", measurement, host, node.now());
    }
    node.engine.flush().unwrap();
    node.pass(DAY);
    node.write("day", "m", "b", node.now());
    // A write before the engine has noticed that the old points are gone.
    node.pass(2 * HOUR);
    node.engine.expire().unwrap();
    assert_eq!(node.series_of("day", "m"), Some(1));
    assert_eq!(node.series_of("day", "n"), None);
    assert_eq!(node.series_of("autogen", "m"), Some(1));
    assert_eq!(node.seen("autogen", "m").len(), 1);
    assert_eq!(node.seen("day", "m").len(), 1);
    // The field may have another type now.
    let fields = [("v", crate::common::Value::Int(1))];
    let written = node.engine.write(WriteRequest {
        database: "db".into(),
        policy: Some("day".into()),
        batch: batch("n", &[("a", node.now(), &fields)]),
        origin: Origin::Local,
        returns_stored: false,
        options: Default::default(),
    });
    assert_eq!(block_on(written).unwrap().rows, 1);
    drop(node);
    let node = Node::open(directory.path(), NOON + DAY + 2 * HOUR, |_| {});
    assert_eq!(node.series_of("day", "m"), Some(1));
    assert_eq!(node.series_of("day", "n"), Some(1));
}

/// A file of eight days stays while some of them have expired, but when it is rewritten, the expired points are left
/// out.
#[test]
fn what_has_expired_is_not_written_again() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |config| {
        config.retention.enabled = true;
        config.compaction.enabled = true;
        config.compaction.rest = Duration::ZERO;
    });
    node.create_policy("p", 40 * DAY);
    const FIRST: i64 = 19_688;
    for day in FIRST..FIRST + 8 {
        for host in ["a", "b"] {
            node.write("p", "m", host, day * DAY);
        }
    }
    node.engine.flush().unwrap();
    until("eight days are one file", || node.files("p").1 == 1);
    node.pass((FIRST + 3 + 40) * DAY + HOUR - NOON);
    node.engine.expire().unwrap();
    assert_eq!(node.files("p"), (Some(FIRST * DAY), 1));
    assert_eq!(node.seen("p", "m").len(), 2 * 4);
    delete(&node.engine, "m", &of_host("b"), (i64::MIN, i64::MAX)).unwrap();
    node.engine.compact(None).unwrap();
    assert_eq!(node.files("p"), (Some((FIRST + 3) * DAY), 1));
    assert_eq!(node.seen("p", "m").len(), 4);
}

#[test]
fn continuous_queries_see_all_that_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    // The first point of a day that is computed after the day has ended.
    node.write("day", "m", "a", NOON);
    node.pass(DAY + 5 * MINUTE);
    let rows = |kept: bool| node.rows("day", "m", kept);
    assert_eq!((rows(false), rows(true)), (0, 1));
    node.engine.flush().unwrap();
    assert_eq!((rows(false), rows(true)), (0, 1));
    node.pass(HOUR);
    assert_eq!((rows(false), rows(true)), (0, 0));
}

/// A query that is planned in the last moments of a partition reads it after its end.
#[test]
fn a_continuous_query_finds_all_that_it_was_planned_for() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    node.write("day", "m", "a", NOON);
    node.engine.flush().unwrap();
    node.pass(DAY + HOUR - MINUTE / 2);
    let databases = |schema: &storage::Schema| schema.databases["db"].policies.clone();
    let policies = node.engine.with_schema(databases);
    let policy = policies.iter().find(|policy| policy.name == "day");
    assert_eq!(node.engine.kept_since(policy.unwrap()), NOON);
    node.pass(MINUTE);
    node.engine.expire().unwrap();
    assert_eq!(node.rows("day", "m", true), 1);
    node.pass(2 * MINUTE);
    node.engine.expire().unwrap();
    assert_eq!((node.rows("day", "m", true), node.files("day").1), (0, 0));
}

#[test]
fn a_damaged_file_keeps_no_other_measurement_from_forgetting_series() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path(), NOON, |_| {});
    node.create_policy("day", DAY);
    for (host, then) in [("a", DAY), ("b", 2 * HOUR)] {
        for measurement in ["m", "n"] {
            node.write("day", measurement, host, node.now());
        }
        node.engine.flush().unwrap();
        node.pass(then);
    }
    let table = |schema: &storage::Schema| schema.table(&name("day", "m")).cloned();
    let files = node.engine.with_schema(table).unwrap().files();
    let last = files.iter().max_by_key(|file| file.max_time).unwrap();
    let last = directory.path().join("data").join(&last.path);
    std::fs::write(&last, "damaged").unwrap();
    let error = node.engine.expire().unwrap_err().to_string();
    assert!(error.contains(&*last.to_string_lossy()), "{error}");
    let series = ["m", "n"].map(|measurement| node.series_of("day", measurement));
    assert_eq!(series, [Some(2), Some(1)]);
}
