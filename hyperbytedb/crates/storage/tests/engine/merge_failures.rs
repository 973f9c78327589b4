//! Failed compactions do no harm: their inputs stay, and other compactions continue.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use storage::faults::FaultInjector;
use storage::{Engine, EngineConfig, Environment, MonotonicClock};

use crate::changes::Changes;
use crate::common::{HandTicks, batch, float, hand_clock, seen, until, write};

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;

/// The problem with the next file that a compaction writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Panic,
    NoSpace,
}

#[derive(Default)]
struct Troubles(Mutex<Option<Trouble>>);

impl FaultInjector for Troubles {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        let in_merge = std::thread::current().name() == Some("merge");
        if effect != "file sync" || !in_merge {
            return Ok(());
        }
        match self.0.lock().take() {
            None => Ok(()),
            Some(Trouble::Panic) => panic!("injected panic"),
            Some(Trouble::NoSpace) => Err(io::ErrorKind::StorageFull.into()),
        }
    }
}

struct Node {
    engine: Engine,
    ticks: Arc<HandTicks>,
    troubles: Arc<Troubles>,
}

fn open(directory: &Path, change: impl FnOnce(&mut EngineConfig)) -> Node {
    let mut config = EngineConfig::in_directory(directory);
    config.flush_age = Duration::from_secs(36_000_000);
    // Makes automatic compactions due at once.
    config.compaction.rest = Duration::ZERO;
    change(&mut config);
    let (ticks, troubles) = (HandTicks::new(), Arc::new(Troubles::default()));
    let environment = Environment {
        clock: hand_clock(1_700_000_000_000_000_000),
        monotonic: ticks.clone() as Arc<dyn MonotonicClock>,
        faults: troubles.clone(),
        ..Environment::default()
    };
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    Node {
        engine,
        ticks,
        troubles,
    }
}

impl Node {
    /// Writes five files for each of two days.
    fn write_days(&self, measurement: &str) {
        for round in 0..5 {
            let fields = [("v", float(round as f64))];
            let points = [0, DAY].map(|day| ("a", day + round * HOUR, &fields[..]));
            write(&self.engine, batch(measurement, &points));
            self.engine.flush().unwrap();
        }
    }

    /// The path of the middle one of the first day's five files.
    fn third_file(&self) -> String {
        let tables = self.engine.with_schema(|schema| schema.tables(Some("db")));
        let mut files = tables[0].files();
        files.retain(|file| file.min_time < DAY);
        files.sort_by_key(|file| file.id);
        files[2].path.clone()
    }

    /// The number of files for each day.
    fn files(&self, measurement: &str) -> [usize; 2] {
        let tables = self.engine.with_schema(|schema| schema.tables(Some("db")));
        let mut tables = tables.iter();
        let table = tables.find(|table| table.name().measurement == measurement);
        let files = table.unwrap().files();
        let of = |day: i64| {
            files
                .iter()
                .filter(|file| file.min_time / DAY == day)
                .count()
        };
        [of(0), of(1)]
    }
}

#[test]
fn a_damaged_file_is_named_and_stays_and_the_others_are_merged() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    let damaged = directory.path().join("data").join(node.third_file());
    let whole = std::fs::read(&damaged).unwrap();
    std::fs::write(&damaged, &whole[..whole.len() / 2]).unwrap();
    let error = node.engine.compact(None).unwrap_err().to_string();
    assert!(error.contains(&*damaged.to_string_lossy()), "{error}");
    // The two files before it and the two after it are compacted, and so is the other day.
    assert_eq!(node.files("m"), [3, 1]);
    assert_eq!(node.engine.status().files_damaged, 1);
    assert!(damaged.exists());
    node.engine.compact(None).unwrap();
    // The file is restored from a backup, and then compacted.
    std::fs::write(&damaged, &whole).unwrap();
    node.ticks.pass(Duration::from_secs(3600));
    node.engine.compact(None).unwrap();
    assert_eq!(node.files("m"), [1, 1]);
    assert_eq!(seen(&node.engine, "m").len(), 10);
}

#[test]
fn a_changed_byte_is_not_written_anew_with_a_right_checksum() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    let changed = directory.path().join("data").join(node.third_file());
    // No reader needs the first bytes of a file, so only the checksum shows the change.
    let mut bytes = std::fs::read(&changed).unwrap();
    bytes[0] ^= 1;
    std::fs::write(&changed, &bytes).unwrap();
    let error = node.engine.compact(None).unwrap_err().to_string();
    assert!(error.contains(&*changed.to_string_lossy()), "{error}");
    assert_eq!(node.files("m"), [3, 1]);
    assert_eq!(std::fs::read(&changed).unwrap(), bytes);
    assert_eq!(seen(&node.engine, "m").len(), 10);
}

#[test]
fn a_panic_ends_one_merge() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    *node.troubles.0.lock() = Some(Trouble::Panic);
    node.engine.compact(None).unwrap_err();
    let mut files = node.files("m");
    files.sort_unstable();
    assert_eq!(files, [1, 5]);
    assert_eq!(seen(&node.engine, "m").len(), 10);
    assert!(node.engine.panicked_workers().is_empty());
    node.ticks.pass(Duration::from_secs(3600));
    node.engine.compact(None).unwrap();
    assert_eq!(node.files("m"), [1, 1]);
    let data = directory.path().join("data");
    until("the old files are gone", || {
        crate::common::files_below(&data).len() == 2
    });
}

#[test]
fn a_full_disk_puts_a_measurement_off() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    *node.troubles.0.lock() = Some(Trouble::NoSpace);
    while node.engine.merge_due() {}
    assert_eq!(node.files("m"), [5, 5]);
    node.ticks.pass(Duration::from_secs(59));
    assert!(!node.engine.merge_due());
    node.ticks.pass(Duration::from_secs(1));
    while node.engine.merge_due() {}
    let files = node.files("m");
    assert!(files[0] + files[1] <= 2, "{files:?}");
    assert_eq!(seen(&node.engine, "m").len(), 10);
    assert_eq!(node.engine.status().work.merges_failed, 1);
}

#[test]
fn merging_waits_until_it_may_read_and_write_more() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |config| {
        config.compaction.bytes_per_second_max = 1;
    });
    node.write_days("m");
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            node.engine.compact(None).unwrap();
            done.store(true, Ordering::SeqCst);
        });
        until("a merge runs", || node.engine.status().merging == 1);
        // At one byte per second, some ten kilobytes take hours.
        for _ in 0..50 {
            std::thread::yield_now();
            assert!(!done.load(Ordering::SeqCst));
        }
        until("all are merged", || {
            node.ticks.pass(Duration::from_secs(600));
            done.load(Ordering::SeqCst)
        });
    });
    assert_eq!(node.files("m"), [1, 1]);
}
