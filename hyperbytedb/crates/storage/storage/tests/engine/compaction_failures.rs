//! Failed compactions do no harm: their inputs stay, and other compactions continue.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use storage::faults::FaultInjector;
use storage::{Engine, EngineConfig, Environment, MonotonicClock};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{
    CURRENT_SLOT_START, ManualMonotonicClock, batch, float, manual_clock, visible_values, write,
};

const HOUR: i64 = 3_600_000_000_000;
const DAY: i64 = 24 * HOUR;

/// The fault to inject into the next file that a compaction writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CompactionFault {
    Panic,
    NoSpace,
}

#[derive(Default)]
struct CompactionFaults(Mutex<Option<CompactionFault>>);

impl FaultInjector for CompactionFaults {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        let in_compaction = std::thread::current().name() == Some("merge");
        if effect != "file sync" || !in_compaction {
            return Ok(());
        }
        match self.0.lock().take() {
            None => Ok(()),
            Some(CompactionFault::Panic) => panic!("injected panic"),
            Some(CompactionFault::NoSpace) => Err(io::ErrorKind::StorageFull.into()),
        }
    }
}

struct TestNode {
    engine: Engine,
    monotonic: Arc<ManualMonotonicClock>,
    faults: Arc<CompactionFaults>,
}

fn open(directory: &Path, configure: impl FnOnce(&mut EngineConfig)) -> TestNode {
    let mut config = EngineConfig::in_directory(directory);
    config.flush_age = Duration::from_secs(36_000_000);
    // Makes automatic compactions due at once.
    config.compaction.idle_time = Duration::ZERO;
    configure(&mut config);
    let (monotonic, faults) = (
        ManualMonotonicClock::new(),
        Arc::new(CompactionFaults::default()),
    );
    let environment = Environment {
        clock: manual_clock(1_700_000_000_000_000_000),
        monotonic: monotonic.clone() as Arc<dyn MonotonicClock>,
        faults: faults.clone(),
        ..Environment::default()
    };
    let engine = Engine::open_with(config, environment).unwrap();
    engine.create_database("db", None).unwrap();
    TestNode {
        engine,
        monotonic,
        faults,
    }
}

impl TestNode {
    /// Writes five files for each of two days.
    fn write_days(&self, measurement: &str) {
        for round in 0..5 {
            let fields = [("v", float(round as f64))];
            let points =
                [0, DAY].map(|day| ("a", CURRENT_SLOT_START + day + round * HOUR, &fields[..]));
            write(&self.engine, batch(measurement, &points));
            self.engine.flush().unwrap();
        }
    }

    /// The path of the third of the first day's five files.
    fn third_file(&self) -> String {
        let tables = self.engine.with_schema(|schema| schema.tables(Some("db")));
        let mut files = tables[0].files();
        files.retain(|file| file.min_time < CURRENT_SLOT_START + DAY);
        files.sort_by_key(|file| file.id);
        files[2].path.clone()
    }

    /// The number of files for each day.
    fn files_per_day(&self, measurement: &str) -> [usize; 2] {
        let tables = self.engine.with_schema(|schema| schema.tables(Some("db")));
        let mut tables = tables.iter();
        let table = tables.find(|table| table.name().measurement == measurement);
        let files = table.unwrap().files();
        let count_for_day = |day: i64| {
            files
                .iter()
                .filter(|file| (file.min_time - CURRENT_SLOT_START) / DAY == day)
                .count()
        };
        [count_for_day(0), count_for_day(1)]
    }
}

#[test]
fn compaction_reports_and_skips_corrupt_file() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    let corrupt_file = directory.path().join("data").join(node.third_file());
    let intact = std::fs::read(&corrupt_file).unwrap();
    std::fs::write(&corrupt_file, &intact[..intact.len() / 2]).unwrap();
    let error = node.engine.compact(None).unwrap_err().to_string();
    assert!(error.contains(&*corrupt_file.to_string_lossy()), "{error}");
    // The two files before it and the two after it are compacted, and so is the other day.
    assert_eq!(node.files_per_day("m"), [3, 1]);
    assert_eq!(node.engine.status().corrupt_files, 1);
    assert!(corrupt_file.exists());
    node.engine.compact(None).unwrap();
    // The file is restored from a backup, and then compacted.
    std::fs::write(&corrupt_file, &intact).unwrap();
    node.monotonic.advance(Duration::from_secs(3600));
    node.engine.compact(None).unwrap();
    assert_eq!(node.files_per_day("m"), [1, 1]);
    assert_eq!(visible_values(&node.engine, "m").len(), 10);
}

#[test]
fn compaction_does_not_rewrite_file_with_bad_checksum() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    let corrupt_file = directory.path().join("data").join(node.third_file());
    // No reader needs the first bytes of a file, so only the checksum shows the change.
    let mut bytes = std::fs::read(&corrupt_file).unwrap();
    bytes[0] ^= 1;
    std::fs::write(&corrupt_file, &bytes).unwrap();
    let error = node.engine.compact(None).unwrap_err().to_string();
    assert!(error.contains(&*corrupt_file.to_string_lossy()), "{error}");
    assert_eq!(node.files_per_day("m"), [3, 1]);
    assert_eq!(std::fs::read(&corrupt_file).unwrap(), bytes);
    bytes[0] ^= 1;
    std::fs::write(&corrupt_file, &bytes).unwrap();
    assert_eq!(visible_values(&node.engine, "m").len(), 10);
}

#[test]
fn panic_fails_only_one_compaction() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    *node.faults.0.lock() = Some(CompactionFault::Panic);
    node.engine.compact(None).unwrap_err();
    let mut files = node.files_per_day("m");
    files.sort_unstable();
    assert_eq!(files, [1, 5]);
    assert_eq!(visible_values(&node.engine, "m").len(), 10);
    assert!(node.engine.panicked_workers().is_empty());
    node.monotonic.advance(Duration::from_secs(3600));
    node.engine.compact(None).unwrap();
    assert_eq!(node.files_per_day("m"), [1, 1]);
    let data = directory.path().join("data");
    wait::until_true("the old files are gone", || {
        crate::common::list_files_recursively(&data).len() == 2
    });
}

#[test]
fn table_counts_as_failing_until_it_is_compacted_or_dropped_however_long_that_takes() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    let failing_tables = || {
        // The status leaves the contents out while a lock is busy.
        let mut attempts = std::iter::repeat_with(|| node.engine.status().content_stats);
        let contents = attempts.find_map(|contents| contents).unwrap();
        contents.tables_failing_compaction
    };
    let fail_compaction = || {
        node.write_days("m");
        *node.faults.0.lock() = Some(CompactionFault::NoSpace);
        while node.engine.run_due_compactions() {}
    };

    fail_compaction();
    node.monotonic.advance(Duration::from_secs(86_400));
    assert_eq!(failing_tables(), 1);
    while node.engine.run_due_compactions() {}
    assert_eq!(failing_tables(), 0);

    fail_compaction();
    assert_eq!(failing_tables(), 1);
    node.engine.drop_database("db").unwrap();
    assert_eq!(failing_tables(), 0);
}

#[test]
fn full_disk_delays_compaction_of_measurement() {
    let directory = tempfile::tempdir().unwrap();
    let node = open(directory.path(), |_| {});
    node.write_days("m");
    *node.faults.0.lock() = Some(CompactionFault::NoSpace);
    while node.engine.run_due_compactions() {}
    assert_eq!(node.files_per_day("m"), [5, 5]);
    node.monotonic.advance(Duration::from_secs(59));
    assert!(!node.engine.run_due_compactions());
    node.monotonic.advance(Duration::from_secs(1));
    while node.engine.run_due_compactions() {}
    let files = node.files_per_day("m");
    assert!(files[0] + files[1] <= 2, "{files:?}");
    assert_eq!(visible_values(&node.engine, "m").len(), 10);
    assert_eq!(node.engine.status().background.compactions_failed, 1);
}

#[test]
fn compaction_respects_rate_limit() {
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
        wait::until_true("a compaction runs", || {
            node.engine.status().running_compactions == 1
        });
        // At one byte per second, tens of kilobytes take hours.
        for _ in 0..50 {
            std::thread::yield_now();
            assert!(!done.load(Ordering::SeqCst));
        }
        wait::until_true("all files are compacted", || {
            node.monotonic.advance(Duration::from_secs(600));
            done.load(Ordering::SeqCst)
        });
    });
    assert_eq!(node.files_per_day("m"), [1, 1]);
}
