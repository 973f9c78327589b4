//! RocksDB has several logs of the WAL, and an older one ends badly.

use std::fs;

use crate::common::{batch, float, list_files_recursively, open, visible_values, write};
use crate::trees::copy_running;

/// Few enough for one block.
const POINTS: i64 = 20;
const HEADER_BYTES: usize = 7;

/// The offsets at which the records of a log with one block end.
fn record_ends(log: &[u8]) -> Vec<usize> {
    let mut ends = Vec::new();
    let mut offset = 0;
    while offset < log.len() {
        offset +=
            HEADER_BYTES + usize::from(u16::from_le_bytes([log[offset + 4], log[offset + 5]]));
        ends.push(offset);
    }
    ends
}

#[test]
fn older_log_that_ends_badly_costs_only_its_last_record() {
    let node = tempfile::tempdir().unwrap();
    let engine = open(node.path(), |_| {});
    for time in 0..POINTS {
        write(&engine, batch("m", &[("a", time, &[("v", float(1.0))])]));
    }

    for is_incomplete in [true, false] {
        let crashed = tempfile::tempdir().unwrap();
        copy_running(&engine, node.path(), crashed.path());
        let mut files = list_files_recursively(&crashed.path().join("wal")).into_iter();
        let log = files
            .rfind(|file| file.extension() == Some("log".as_ref()))
            .unwrap();

        let mut older = fs::read(&log).unwrap();
        let ends = record_ends(&older);
        let later = older.split_off(ends[ends.len() - 10]);
        let last_byte = older.pop().unwrap();
        if !is_incomplete {
            older.push(!last_byte);
        }
        fs::write(&log, older).unwrap();
        fs::write(log.with_file_name("000099.log"), later).unwrap();

        let engine = open(crashed.path(), |_| {});
        assert_eq!(visible_values(&engine, "m").len() as i64, POINTS - 1);
    }
}
