//! Evicted files that cannot be downloaded, because the bucket does not answer or the disk has no room.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, bounded};
use storage::{Engine, EngineConfig, PendingBytes, RemoteStore, TimeSpan};

use super::{FakeBucket, open, open_with_config, open_with_evicted_files};
use crate::common::{batch, delete, float, host_predicate, visible_values, write};

const MEASUREMENTS: [&str; 3] = ["a", "b", "c"];
/// The time limit of a real read.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

struct UnreachableBucket;

impl RemoteStore for UnreachableBucket {
    fn request_range(&self, _path: &str, _offset: u64, _length: u64) -> PendingBytes {
        Box::new(|| Err(io::ErrorKind::ConnectionRefused.into()))
    }
}

/// Answers no request until the sender of `silence` is dropped.
struct SilentBucket {
    bucket: Arc<FakeBucket>,
    silence: Receiver<()>,
}

impl RemoteStore for SilentBucket {
    fn request_range(&self, path: &str, offset: u64, length: u64) -> PendingBytes {
        let response = self.bucket.request_range(path, offset, length);
        let silence = self.silence.clone();
        Box::new(move || match silence.recv_timeout(READ_TIMEOUT) {
            Err(RecvTimeoutError::Timeout) => Err(io::ErrorKind::TimedOut.into()),
            _ => response(),
        })
    }
}

/// A stopped engine in which a delete has emptied one of the two series of each measurement, during an outage.
fn stop_with_unfinished_cleanups(directory: &Path) -> Arc<FakeBucket> {
    let (engine, bucket) = open_with_evicted_files(directory, |engine| {
        let fields = [("v", float(1.0))];
        for measurement in MEASUREMENTS {
            let points = [("gone", 1, &fields[..]), ("kept", 9, &fields[..])];
            write(engine, batch(measurement, &points));
        }
        engine.flush().unwrap();
    });
    drop(engine);

    let engine = open(&directory.join("node"), Some(Arc::new(UnreachableBucket))).unwrap();
    for measurement in MEASUREMENTS {
        delete(
            &engine,
            measurement,
            &host_predicate("gone"),
            TimeSpan::new(0, 5),
        )
        .unwrap();
    }
    assert_eq!(series_count(&engine), 6);
    bucket
}

fn series_count(engine: &Engine) -> u64 {
    let tables = engine.with_schema(|schema| schema.tables(None));
    tables.iter().map(|table| table.series_count() as u64).sum()
}

#[test]
fn start_does_not_wait_for_a_silent_bucket_and_cleans_up_its_deletes_once_that_answers() {
    let directory = tempfile::tempdir().unwrap();
    let bucket = stop_with_unfinished_cleanups(directory.path());
    let (end_of_silence, silence) = bounded(0);
    let bucket = Arc::new(SilentBucket { bucket, silence });

    let engine = open(&directory.path().join("node"), Some(bucket)).unwrap();

    // The cleanup is still waiting for its first read, and must keep a series that is written meanwhile.
    assert_eq!(series_count(&engine), 6);
    write(&engine, batch("a", &[("gone", 2, &[("v", float(2.0))])]));
    drop(end_of_silence);
    engine.await_deletes();
    assert_eq!(series_count(&engine), 4);
    assert_eq!(visible_values(&engine, "a").len(), 2);
}

/// A stopped engine with two overlapping files, both evicted.
fn stop_with_overlapping_files(directory: &Path) -> Arc<FakeBucket> {
    let (_engine, bucket) = open_with_evicted_files(directory, |engine| {
        for host in ["a", "b"] {
            write(engine, batch("m", &[(host, 1, &[("v", float(1.0))])]));
            engine.flush().unwrap();
        }
    });
    bucket
}

#[test]
fn compaction_without_room_for_its_download_fails_and_reports_no_damage() {
    let directory = tempfile::tempdir().unwrap();
    let bucket = stop_with_overlapping_files(directory.path());
    let disk = rustix::fs::statvfs(directory.path()).unwrap();
    // Writes may go on, but downloads must leave twice as much as they do.
    let reserve = disk.f_bavail * disk.f_frsize / 4 * 3;
    let config = EngineConfig {
        disk_free_bytes_min: reserve,
        flush_bytes: reserve as usize,
        ..EngineConfig::in_directory(&directory.path().join("node"))
    };
    let engine = open_with_config(config, Some(bucket)).unwrap();

    let error = engine.compact(None).unwrap_err().to_string();

    assert!(error.contains("keeps free for writes"), "{error}");
    let status = engine.status();
    assert_eq!(status.corrupt_files, 0);
    assert_eq!(status.content_stats.unwrap().tables_failing_compaction, 1);
}

#[test]
fn compaction_during_an_outage_of_the_bucket_reports_no_damage() {
    let directory = tempfile::tempdir().unwrap();
    stop_with_overlapping_files(directory.path());
    let engine = open(
        &directory.path().join("node"),
        Some(Arc::new(UnreachableBucket)),
    )
    .unwrap();

    assert!(engine.compact(None).is_err());

    assert_eq!(engine.status().corrupt_files, 0);
}
