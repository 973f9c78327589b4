//! With a one-hour retention policy, a node must use no more disk space, open files and threads after two days than
//! it does after three hours.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use storage::{Engine, EngineConfig, PolicyChange, SyncPolicy, WriteOrigin, WriteRequest};
use test_support::wait;

use crate::change_helpers::ApplyChanges;
use crate::common::{ManualClocks, batch, block_on, float, list_files_recursively};

const MINUTE: i64 = 60_000_000_000;
const HOUR: i64 = 60 * MINUTE;
/// Set when the test runs in its own process, so that the files and threads of other tests are not counted.
const SUBPROCESS_ENV: &str = "FLAT_ALONE";

/// The values that must not grow.
#[derive(Debug, Clone, Copy, Default)]
struct ResourceUsage {
    bytes: u64,
    files: usize,
    directories: usize,
    open_files: usize,
    threads: usize,
}

impl ResourceUsage {
    fn measure(data: &Path) -> Self {
        let count = |directory: &str| fs::read_dir(directory).unwrap().count();
        let mut usage = Self {
            open_files: count("/proc/self/fd"),
            threads: count("/proc/self/task"),
            ..Self::default()
        };
        let mut directories = vec![data.to_path_buf()];
        while let Some(directory) = directories.pop() {
            usage.directories += 1;
            // Files that are removed meanwhile are not counted.
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                match entry.metadata() {
                    Ok(metadata) if metadata.is_dir() => directories.push(entry.path()),
                    Ok(metadata) => {
                        usage.files += 1;
                        usage.bytes += metadata.len();
                    }
                    Err(_) => {}
                }
            }
        }
        usage
    }

    fn max(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.max(other.bytes),
            files: self.files.max(other.files),
            directories: self.directories.max(other.directories),
            open_files: self.open_files.max(other.open_files),
            threads: self.threads.max(other.threads),
        }
    }

    /// Returns true if this usage does not exceed `other`, apart from normal fluctuation.
    fn is_within(self, other: Self) -> bool {
        self.bytes <= other.bytes + other.bytes / 5
            && self.files <= other.files + 2
            && self.directories <= other.directories + 2
            // RocksDB also opens files while it runs.
            && self.open_files <= other.open_files + 16
            && self.threads <= other.threads + 2
    }
}

fn write_points(engine: &Engine, now_ns: i64) {
    let hosts: Vec<String> = (0..10).map(|host| format!("h{host}")).collect();
    let fields = [("v", float(now_ns as f64))];
    for measurement in ["m", "n"] {
        let points: Vec<_> = hosts
            .iter()
            .map(|host| (host.as_str(), now_ns, &fields[..]))
            .collect();
        let write = engine.write(WriteRequest {
            database: "db".into(),
            policy: Some("hour".into()),
            batch: batch(measurement, &points),
            origin: WriteOrigin::Local,
            return_stored: false,
            options: Default::default(),
        });
        block_on(write).unwrap();
    }
}

#[test]
fn resource_usage_stays_flat_with_one_hour_retention() {
    if std::env::var_os(SUBPROCESS_ENV).is_none() {
        let name = "steady_state::resource_usage_stays_flat_with_one_hour_retention";
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["--exact", name, "--nocapture"])
            .env(SUBPROCESS_ENV, "1");
        let output = command.stderr(Stdio::inherit()).output().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        print!("{stdout}");
        assert!(output.status.success());
        // The test binary also exits successfully if the name matches no test.
        assert!(stdout.contains(" 1 passed;"), "no test is named {name}");
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let clocks = ManualClocks::new(19_700 * 24 * HOUR);
    let mut config = EngineConfig::in_directory(directory.path());
    config.flush_age = Duration::from_secs(36_000_000);
    config.sync = SyncPolicy::Off;
    config.retention.enabled = true;
    config.compaction.idle_time = Duration::from_secs(600);
    let engine = Engine::open_with(config, clocks.environment()).unwrap();
    engine.create_database("db", None).unwrap();
    let hour_policy = PolicyChange {
        duration_ns: Some(HOUR),
        ..PolicyChange::default()
    };
    engine.create_policy("db", "hour", &hour_policy).unwrap();
    let data = directory.path().join("data");
    let (mut early_usage, mut late_usage) = (ResourceUsage::default(), ResourceUsage::default());
    for step in 0..48 * 6 {
        write_points(&engine, clocks.now());
        engine.flush().unwrap();
        while engine.run_due_compactions() {}
        engine.expire().unwrap();
        let tables = engine.with_schema(|schema| schema.tables(None));
        let files = || {
            tables
                .iter()
                .map(|table| table.files().len())
                .sum::<usize>()
        };
        wait::until_true("old files are gone", || {
            list_files_recursively(&data).len() == files()
        });
        match step / 6 {
            0..3 => {}
            3..6 => early_usage = early_usage.max(ResourceUsage::measure(&data)),
            _ => late_usage = late_usage.max(ResourceUsage::measure(&data)),
        }
        clocks.advance(10 * MINUTE);
    }
    assert!(
        late_usage.is_within(early_usage),
        "{late_usage:?}, and before {early_usage:?}"
    );
}
