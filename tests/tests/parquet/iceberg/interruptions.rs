//! Readers see the old or the new table, wherever an export is killed and whatever runs at the same time.
//!
//! The tests stop a run before its first write, then another before its second, and so on, until one finishes. Each
//! such step has a database of its own. Keeping no snapshots makes a run remove files too.

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::{fs, slice, thread};

use process_tests::http_faults::HttpFaultProxy;
use process_tests::node::{find_files, kill_and_reap};
use process_tests::{S3Service, Sandbox, setting, tools, wait};
use serde_json::{Value, json};

use super::fixture::{
    IcebergFixture, TABLE_FAILED, assert_no_stray_files, normalize, rows_from_json,
};
use super::readers::{IcebergReader, TableAddress};
use crate::copy::{DAY_US, FEBRUARY, JANUARY};

const BUCKET_LOCATION: &str = "s3://files/tables";

/// The change that the interrupted run exports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TableChange {
    Create,
    Update,
    Drop,
}

struct TestBucket {
    service: S3Service,
    /// Closes each connection after one request. On a reused connection, s3s-fs waits 40 ms for a delayed ACK.
    proxy: HttpFaultProxy,
}

impl TestBucket {
    fn start() -> Self {
        let service = S3Service::s3s();
        let proxy = HttpFaultProxy::start(service.url().trim_start_matches("http://"), 0);
        Self { service, proxy }
    }

    fn address(&self, directory: &str) -> TableAddress {
        let address = TableAddress::path(&format!("{BUCKET_LOCATION}/{directory}"));
        address.in_bucket(&self.service).through(&self.proxy.url())
    }
}

/// A node that is exported to a bucket, or to a directory if there is none.
struct InterruptedExports {
    fixture: IcebergFixture,
    bucket: Option<TestBucket>,
    /// Numbers the databases.
    step: usize,
}

impl InterruptedExports {
    fn to_directory() -> Self {
        Self {
            fixture: IcebergFixture::start(),
            bucket: None,
            step: 0,
        }
    }

    fn to_bucket() -> Self {
        Self {
            bucket: Some(TestBucket::start()),
            ..Self::to_directory()
        }
    }

    fn database(&self) -> String {
        format!("d{}", self.step)
    }

    fn command(&self, keep: &str) -> Command {
        let options = ["--db", &self.database(), "--keep", keep];
        let Some(bucket) = &self.bucket else {
            return self.fixture.command(&options);
        };
        let (key, secret) = bucket.service.credentials();
        let mut command = self.fixture.command_to(BUCKET_LOCATION, &options);
        command
            .env("HYPERBYTEDB__STORAGE__S3__ENDPOINT", bucket.proxy.url())
            .env("HYPERBYTEDB__STORAGE__S3__REGION", "us-east-1")
            .env("HYPERBYTEDB__STORAGE__S3__ACCESS_KEY_ID", key)
            .env("HYPERBYTEDB__STORAGE__S3__SECRET_ACCESS_KEY", secret);
        command
    }

    fn export(&self, keep: &str) -> String {
        tools::run(&mut self.command(keep))
    }

    fn address(&self) -> TableAddress {
        let directory = format!("{}/autogen/m", self.database());
        match &self.bucket {
            Some(bucket) => bucket.address(&directory),
            None => self.fixture.table_at(&directory).address(),
        }
    }

    fn write(&self, line: &str, time_us: i64) {
        self.fixture.write_to(&self.database(), line, time_us);
    }

    /// Makes a change in a new database. Returns the rows before and after it; null means that there is no table.
    fn prepare(&mut self, change: TableChange) -> [Value; 2] {
        self.step += 1;
        if let Some(bucket) = &mut self.bucket {
            // s3s-fs walks the whole bucket for every listing.
            *bucket = TestBucket::start();
        }
        let database = self.database();
        self.fixture.execute(&format!("CREATE DATABASE {database}"));
        self.write("m v=1i", JANUARY);
        self.write("m v=2i", FEBRUARY);
        let original = json!([{"time": JANUARY, "v": 1}, {"time": FEBRUARY, "v": 2}]);
        if change == TableChange::Create {
            return [Value::Null, original];
        }
        self.export("0s");
        if change == TableChange::Drop {
            let _dropped = self
                .fixture
                .node
                .client()
                .query(&database, "DROP MEASUREMENT m");
            return [original, Value::Null];
        }
        self.fixture.execute(&format!(
            "ALTER MEASUREMENT m ON {database} ALTER FIELD v TYPE string"
        ));
        [
            original,
            json!([{"time": JANUARY, "v": "1"}, {"time": FEBRUARY, "v": "2"}]),
        ]
    }

    #[track_caller]
    fn assert_reads_one_of(&self, reader: IcebergReader, states: &[Value]) {
        let result = reader.try_read(&self.address()).map(normalize);
        let matches = |state: &Value| match &result {
            Ok(rows) if !rows.is_empty() => !state.is_null() && *rows == rows_from_json(state),
            _ => state.is_null(),
        };
        assert!(
            states.iter().any(matches),
            "{reader:?} in {}: {result:?}",
            self.database()
        );
    }

    /// Asserts that the next run produces `rows` and leaves no other files.
    fn assert_next_run_repairs(&self, rows: &Value) {
        self.export("0s");
        assert_eq!(self.is_in_catalog(), !rows.is_null());
        if rows.is_null() {
            let directory = format!("{}/autogen/m", self.database());
            return assert_eq!(self.count_files(&directory), 0, "{directory}");
        }
        assert_no_stray_files(&self.address());
        // pyiceberg follows the version hint, which is written last.
        self.assert_reads_one_of(IcebergReader::PyIceberg, slice::from_ref(rows));
    }

    fn is_in_catalog(&self) -> bool {
        let key = format!("tables/{}/_tables.json", self.database());
        let index = match &self.bucket {
            Some(bucket) => bucket.service.read(&key),
            None => fs::read(self.fixture.sandbox.path().join(key)).unwrap_or_default(),
        };
        String::from_utf8_lossy(&index).contains("\"m\"")
    }

    fn count_files(&self, directory: &str) -> usize {
        let Some(bucket) = &self.bucket else {
            let path = self.fixture.location.join(directory);
            return find_files(&path, "").len();
        };
        let query = format!("FROM glob('{BUCKET_LOCATION}/{directory}/**')");
        IcebergReader::DuckDB
            .query(&bucket.address(directory), &query)
            .len()
    }

    /// Calls `kill` with 1, 2, 3 and so on, until it returns false because the run finished. Returns the number of
    /// killed runs.
    fn kill_at_every_step(
        &mut self,
        change: TableChange,
        kill: impl Fn(&Self, u64) -> bool,
    ) -> u64 {
        let mut kills = 0;
        loop {
            let states = self.prepare(change);
            eprintln!("{change:?}: kill at step {}", kills + 1);
            if !kill(self, kills + 1) {
                return kills;
            }
            kills += 1;
            for reader in IcebergReader::ALL {
                self.assert_reads_one_of(reader, &states);
            }
            self.assert_next_run_repairs(&states[1]);
        }
    }

    /// Runs an export that is killed before its `nth` call of one of `syscalls`. Returns false if it makes fewer.
    fn kill_at_syscall(&self, syscalls: &str, nth: u64) -> bool {
        let export = self.command("0s");
        let strace = tools::find_program("strace", "strace");
        let (trace, inject) = (
            format!("trace={syscalls}"),
            format!("inject={syscalls}:signal=KILL:when={nth}"),
        );
        let mut command = self
            .fixture
            .sandbox
            .command_for(&strace, &["-f", "-e", &trace, "-e", &inject]);
        command.arg(export.get_program()).args(export.get_args());
        let output = command.output().expect("strace runs");
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() || log.contains("killed by SIGKILL"),
            "{log}"
        );
        !output.status.success()
    }

    /// Starts an export, and holds back its `nth` request that changes the bucket. Returns `None` if it makes fewer.
    fn pause_at_request(&self, nth: u64, keep: &str) -> Option<PausedExport> {
        let (verdict, verdicts) = mpsc::channel::<()>();
        let verdicts = Mutex::new(verdicts);
        let writes = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&writes);
        let interceptor = move |head: &str, _: &[u8]| {
            let is_write = !head.starts_with("GET ") && !head.starts_with("HEAD ");
            let is_held = is_write && counter.fetch_add(1, Ordering::SeqCst) + 1 >= nth;
            // Dropping the sender releases all requests, and a message rejects this one.
            let is_rejected = is_held && verdicts.lock().expect("a lock").recv().is_ok();
            is_rejected.then_some(("503 Service Unavailable", ""))
        };
        let bucket = self.bucket.as_ref().expect("a bucket");
        let target = bucket.service.url().trim_start_matches("http://");
        let proxy = HttpFaultProxy::with_interceptor(target, 0, Box::new(interceptor));
        let mut command = self.command(keep);
        command.env("HYPERBYTEDB__STORAGE__S3__ENDPOINT", proxy.url());
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("it runs");
        let is_paused = wait::until("the export pauses or ends", || {
            let has_ended = child.try_wait().expect("its state").is_some();
            let is_paused = writes.load(Ordering::SeqCst) >= nth;
            (has_ended || is_paused).then_some(is_paused)
        });
        if !is_paused {
            let output = child.wait_with_output().expect("its output");
            assert!(output.status.success(), "{output:?}");
            return None;
        }
        Some(PausedExport {
            child,
            reject: verdict,
            _proxy: proxy,
        })
    }
}

/// An export that waits for the response to a request.
struct PausedExport {
    child: Child,
    reject: mpsc::Sender<()>,
    _proxy: HttpFaultProxy,
}

impl PausedExport {
    /// Kills the export. The request never reaches the bucket.
    fn kill(mut self) {
        kill_and_reap(&mut self.child);
        self.reject.send(()).expect("a waiting request");
    }

    /// Lets the export finish, and returns its exit status.
    fn resume(self) -> Option<i32> {
        drop(self.reject);
        let output = self.child.wait_with_output().expect("its output");
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        output.status.code()
    }
}

#[test]
fn export_to_a_bucket_killed_before_any_write_is_atomic_and_repaired() {
    let mut exports = InterruptedExports::to_bucket();
    for change in [TableChange::Create, TableChange::Update, TableChange::Drop] {
        let kills = exports.kill_at_every_step(change, |exports, nth| {
            exports
                .pause_at_request(nth, "0s")
                .map(PausedExport::kill)
                .is_some()
        });
        assert!(kills >= 3, "{change:?} has only {kills} steps");
    }
}

#[test]
fn export_to_a_directory_killed_before_any_write_is_atomic_and_repaired() {
    let mut exports = InterruptedExports::to_directory();
    // strace counts each system call on its own.
    for syscalls in ["/^rename(at)?$", "renameat2", "/^unlink"] {
        let kills = exports.kill_at_every_step(TableChange::Update, |exports, nth| {
            exports.kill_at_syscall(syscalls, nth)
        });
        assert!(kills > 0, "the export never calls {syscalls}");
    }
}

#[test]
fn export_that_is_overtaken_at_any_step_does_not_damage_the_table() {
    let mut exports = InterruptedExports::to_bucket();
    for keep in ["1d", "0s"] {
        let mut failures = 0;
        for nth in 1.. {
            exports.prepare(TableChange::Update);
            let Some(slow) = exports.pause_at_request(nth, keep) else {
                break;
            };
            // Two commits, so that the version that the slow run wants to create can be gone again.
            for value in [3, 4] {
                exports.write(&format!("m v=\"{value}\""), JANUARY);
                exports.export(keep);
            }
            let status = slow.resume();
            assert!(matches!(status, Some(0 | TABLE_FAILED)), "{status:?}");
            failures += u64::from(status != Some(0));
            let rows = json!([{"time": JANUARY, "v": "4"}, {"time": FEBRUARY, "v": "2"}]);
            for reader in [IcebergReader::PyIceberg, IcebergReader::ClickHouse] {
                exports.assert_reads_one_of(reader, slice::from_ref(&rows));
            }
            exports.assert_next_run_repairs(&rows);
        }
        assert!(failures > 0, "the slow run never lost");
    }
}

/// Each round moves an amount between two days, so a reader that mixes two snapshots gets the wrong total.
#[test]
fn readers_see_whole_snapshots_while_two_exports_race() {
    let fixture = IcebergFixture::start_in(Sandbox::new());
    let write_round = |round: u64| {
        let [first, second] = [JANUARY, JANUARY + DAY_US];
        let lines = format!("m v={round}i {first}000\nm v=-{round}i {second}000");
        fixture.node.client().write("db", &lines);
    };
    let table = fixture.table("m");
    write_round(0);
    fixture.export(&[]);
    let committed = AtomicU64::new(0);
    let is_done = AtomicBool::new(false);
    let read_until_done = || {
        for reader in IcebergReader::ALL.into_iter().cycle() {
            let (was_done, oldest) = (
                is_done.load(Ordering::SeqCst),
                committed.load(Ordering::SeqCst),
            );
            let rows = reader.read(&table.address());
            let values: Vec<i64> = rows.iter().filter_map(|row| row["v"].as_i64()).collect();
            assert_eq!(values, [values[0], -values[0]], "{reader:?}");
            assert!(
                values[0].unsigned_abs() >= oldest,
                "{reader:?} went back to {values:?}"
            );
            if was_done && reader == IcebergReader::ClickHouse {
                return;
            }
        }
    };
    let race = || {
        for round in 1..=setting::env_number("ICEBERG_RACES", setting::size(7, 15)) {
            write_round(round);
            let start = || {
                fixture
                    .command(&[])
                    .stdout(Stdio::null())
                    .stderr(Stdio::piped())
                    .spawn()
            };
            let outputs = [start(), start()]
                .map(|run| run.and_then(Child::wait_with_output).expect("it runs"));
            let mut statuses = outputs.each_ref().map(|output| output.status.code());
            statuses.sort_unstable();
            assert!(
                matches!(statuses, [Some(0), Some(0 | TABLE_FAILED)]),
                "{outputs:?}"
            );
            committed.store(round, Ordering::SeqCst);
        }
    };
    thread::scope(|scope| {
        scope.spawn(read_until_done);
        let result = scope.spawn(race).join();
        is_done.store(true, Ordering::SeqCst);
        result.expect("the exports");
    });
    fixture.export(&["--keep", "0s"]);
    assert_no_stray_files(&table.address());
}
