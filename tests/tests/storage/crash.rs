//! Kills the server with SIGKILL at random times under load. Afterwards, every acknowledged point must exist exactly
//! once, and every stored point must have been sent.
//!
//! `CRASH_ROUNDS` sets the number of rounds. `TEST_SEED` repeats the random choices of a run, but not the interleaving
//! of its threads.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use process_tests::node::{find_files, kill_and_reap};
use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Node, Sandbox, setting, wait};
use serde_json::json;

const WRITERS: u64 = 4;
const MAX_BATCH_POINTS: u64 = 60;
/// Points are spread over several days, so that a flush writes several files.
const DAYS: u64 = 3;
const DAY_NS: u64 = 86_400_000_000_000;
const FIRST_NS: u64 = 1_600_000_000_000_000_000;

/// The timestamp of the point with this number. No two points have the same timestamp.
fn point_time(number: u64) -> u64 {
    FIRST_NS + (number % DAYS) * DAY_NS + number
}

fn point_number(time: u64) -> u64 {
    // Point numbers are far smaller than the number of nanoseconds in a day.
    (time - FIRST_NS) % DAY_NS
}

fn lines(writer: u64, numbers: std::ops::Range<u64>) -> String {
    numbers
        .map(|n| {
            format!(
                "crash,writer=w{writer} v={n}i,half={n}.5,name=\"n{n}\" {}\n",
                point_time(n)
            )
        })
        .collect()
}

/// The points sent and acknowledged so far.
#[derive(Default)]
struct Ledger {
    next_number: AtomicU64,
    acknowledged: std::sync::Mutex<BTreeSet<u64>>,
    /// The number of points acknowledged in this round.
    round_points: AtomicU64,
}

/// Writes batches of new points until the server is gone.
fn write_until_killed(
    client: &Client,
    ledger: &Ledger,
    writer: u64,
    rng: &mut SeededRng,
    stop: &AtomicBool,
) {
    while !stop.load(Ordering::Relaxed) {
        let size = rng.between(1, MAX_BATCH_POINTS);
        let first = ledger.next_number.fetch_add(size, Ordering::Relaxed);
        match client.try_write("crash", &lines(writer, first..first + size)) {
            Err(_disconnected) => return,
            Ok(reply) => {
                assert_eq!(reply.status, 204, "{}", reply.text());
                let mut acknowledged = ledger.acknowledged.lock().expect("the ledger");
                acknowledged.extend(first..first + size);
                ledger.round_points.fetch_add(size, Ordering::Relaxed);
            }
        }
    }
}

/// Waits for a randomly chosen moment to kill the node: after a number of points, or during or shortly after a flush.
/// Returns a description of that moment.
fn wait_for_kill_moment(sandbox: &Sandbox, ledger: &Ledger, rng: &mut SeededRng) -> &'static str {
    let moment = match rng.between(0, 2) {
        0 => {
            let points = rng.between(1, 4_000);
            wait::until("points of the round", || {
                (ledger.round_points.load(Ordering::Relaxed) >= points).then_some(())
            });
            "after some points"
        }
        1 => {
            let file_count = sandbox.data_files(".parquet").len();
            wait::until("a new file", || {
                (sandbox.data_files(".parquet").len() != file_count).then_some(())
            });
            "after a file appeared"
        }
        _ => {
            // A flush is short, so missing it is not a failure.
            let temp_file = wait::within(Duration::from_secs(2), || {
                (!sandbox.data_files(".tmp").is_empty()).then_some(())
            });
            if temp_file.is_some() {
                "while a file is written"
            } else {
                "after two seconds"
            }
        }
    };
    std::thread::sleep(Duration::from_micros(rng.between(0, 30_000)));
    moment
}

/// Checks that each acknowledged point exists exactly once with the right values, and that each stored point was sent.
fn check_points(node: &Node, ledger: &Ledger) -> usize {
    let client = node.client();
    let sent = ledger.next_number.load(Ordering::Relaxed);
    let rows = client.rows("crash", "SELECT v, half, \"name\", writer FROM crash");
    let mut stored = BTreeMap::new();
    for row in &rows {
        let time = row[0].as_u64().expect("a time");
        let number = point_number(time);
        assert!(
            number < sent && time == point_time(number),
            "never sent: {row:?}"
        );
        assert_eq!(
            row[1..4],
            [
                json!(number),
                json!(number as f64 + 0.5),
                json!(format!("n{number}"))
            ],
            "changed: {row:?}"
        );
        assert!(stored.insert(number, row).is_none(), "twice: {row:?}");
    }
    let acknowledged = ledger.acknowledged.lock().expect("the ledger");
    let lost: Vec<_> = acknowledged
        .iter()
        .filter(|number| !stored.contains_key(number))
        .collect();
    assert!(
        lost.is_empty(),
        "{} of {} acknowledged points lost, the first {:?}",
        lost.len(),
        acknowledged.len(),
        &lost[..lost.len().min(10)]
    );
    let count_rows = client.rows(
        "crash",
        "SELECT count(v), count(half), count(\"name\") FROM crash",
    );
    let expected = json!(stored.len());
    let counts = count_rows.first().map(|row| row[1..].to_vec());
    if !stored.is_empty() {
        assert_eq!(
            counts,
            Some(vec![expected.clone(), expected.clone(), expected])
        );
    }
    stored.len()
}

#[test]
fn acknowledged_points_survive_kill_9() {
    let sandbox = Sandbox::new()
        .with("flush", "interval_secs", "1")
        .with("flush", "wal_size_threshold_mb", "1")
        .with("storage", "cache_max_memory_mb", "64");
    let mut rng = SeededRng::new(seed());
    let ledger = Ledger::default();
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE crash");
    for round in 0..setting::env_number("CRASH_ROUNDS", 10) {
        ledger.round_points.store(0, Ordering::Relaxed);
        let stop = AtomicBool::new(false);
        let mut moment = "";
        std::thread::scope(|scope| {
            for writer in 0..WRITERS {
                let client = Client::new(node.url());
                let mut rng = SeededRng::new(rng.between(0, u64::MAX - 1));
                let (ledger, stop) = (&ledger, &stop);
                scope.spawn(move || write_until_killed(&client, ledger, writer, &mut rng, stop));
            }
            moment = wait_for_kill_moment(&sandbox, &ledger, &mut rng);
            node.kill();
            stop.store(true, Ordering::Relaxed);
        });
        if rng.between(0, 3) == 0 {
            // Crash again during the recovery from the crash.
            let mut child = sandbox.spawn();
            std::thread::sleep(Duration::from_millis(rng.between(0, 400)));
            kill_and_reap(&mut child);
        }
        node = sandbox.start();
        let stored = check_points(&node, &ledger);
        let acknowledged = ledger.round_points.load(Ordering::Relaxed);
        eprintln!(
            "round {round}: killed {moment}, {acknowledged} points acknowledged, {stored} in all"
        );
    }
    // A clean stop keeps the same points and leaves no unfinished files.
    node.stop();
    node = sandbox.start();
    check_points(&node, &ledger);
    // Any temporary files that remain belong to running compactions, which will finish.
    let is_done = || sandbox.data_files(".tmp").is_empty().then_some(());
    wait::until("unfinished files", is_done);
}

/// The WAL's newest `.log` file, which contains the last writes.
fn newest_wal_file(sandbox: &Sandbox) -> PathBuf {
    let wal_files = find_files(&sandbox.wal_dir(), ".log");
    let number = |path: &PathBuf| -> u64 {
        let name = path
            .file_stem()
            .map(|stem| stem.to_string_lossy().into_owned());
        name.and_then(|name| name.parse().ok()).unwrap_or(0)
    };
    wal_files
        .into_iter()
        .max_by_key(number)
        .expect("a *.log in the WAL directory")
}

/// Corrupts the end of a file as a power loss could: truncates it or overwrites it with garbage.
fn tear_tail(path: &PathBuf, rng: &mut SeededRng) -> String {
    let length = fs::metadata(path).expect("the WAL file").len();
    assert!(length > 0, "{} is empty", path.display());
    let bytes = rng.between(1, length.min(20_000));
    let mut file = OpenOptions::new()
        .write(true)
        .open(path)
        .expect("the WAL file opens");
    if rng.between(0, 1) == 0 {
        file.set_len(length - bytes)
            .expect("the WAL file is truncated");
        format!("cut {bytes} of {length} bytes")
    } else {
        file.seek(SeekFrom::Start(length - bytes))
            .expect("the tail");
        let garbage: Vec<u8> = (0..bytes).map(|_| rng.between(0, 255) as u8).collect();
        file.write_all(&garbage).expect("garbage written");
        format!("garbage over {bytes} of {length} bytes")
    }
}

/// Returns the number of stored points, `n`. Asserts that they are numbered `0..n`, that is, that they are a prefix of
/// what the single writer wrote.
fn stored_prefix(node: &Node) -> u64 {
    let rows = node.client().rows("crash", "SELECT v FROM crash");
    let numbers: BTreeSet<u64> = rows.iter().filter_map(|row| row[1].as_u64()).collect();
    assert_eq!(numbers.len(), rows.len(), "points twice");
    let count = numbers.len() as u64;
    assert!(
        numbers.last().is_none_or(|last| *last == count - 1),
        "{count} points, but the last is {:?}: not a prefix",
        numbers.last()
    );
    count
}

/// Without fsync, a power loss may lose writes, but only the newest ones, and the node must start and continue.
#[test]
fn only_the_newest_writes_are_lost_when_the_wal_is_torn() {
    let sandbox =
        Sandbox::new()
            .with("wal", "sync", "\"off\"")
            .with("flush", "interval_secs", "3600");
    let mut rng = SeededRng::new(seed());
    let mut node = sandbox.start();
    node.client().run("CREATE DATABASE crash");
    let mut stored = 0;
    for round in 0..setting::env_number("CRASH_ROUNDS", 10).div_ceil(2) {
        let mut written = stored;
        for _ in 0..rng.between(20, 200) {
            let size = rng.between(1, MAX_BATCH_POINTS);
            node.client()
                .write("crash", &lines(0, written..written + size));
            written += size;
        }
        node.kill();
        // A kill alone loses nothing.
        node = sandbox.start();
        assert_eq!(stored_prefix(&node), written);
        let extra = rng.between(1, MAX_BATCH_POINTS);
        node.client()
            .write("crash", &lines(0, written..written + extra));
        written += extra;
        node.kill();
        let corruption = tear_tail(&newest_wal_file(&sandbox), &mut rng);
        node = sandbox.start();
        stored = stored_prefix(&node);
        eprintln!("round {round}: {corruption}, {stored} of {written} points left");
        assert!(stored <= written);
    }
}
