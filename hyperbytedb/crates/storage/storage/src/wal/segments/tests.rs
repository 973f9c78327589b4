//! Tests of the WAL: truncation, segments, and legacy WALs without segments.

use super::*;
use crate::clock::Version;
use crate::faults::NoFaults;
use crate::wal::{EntryStamp, WriteOrigin, encode_entry, set_stamp};
use points::{Batch, FieldColumn, Strings, Table, TagSet, Values};

/// Noise is slow to make, so it repeats after this many bytes. Snappy and LZ4 look back only half as far.
const NOISE_BYTES: usize = 128 << 10;

fn open(path: &Path) -> Wal {
    Wal::open(path, Arc::new(NoFaults)).unwrap()
}

/// An incompressible entry of about `bytes` bytes.
fn entry(number: u64, bytes: usize) -> Vec<u8> {
    let mut state = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut random_char = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        char::from(b' ' + (state % 94) as u8)
    };
    let block: String = (0..bytes.min(NOISE_BYTES)).map(|_| random_char()).collect();
    let mut text = block.repeat(bytes.div_ceil(NOISE_BYTES));
    text.truncate(bytes);

    let table = Table {
        measurement: "m".into(),
        series: vec![TagSet::default()],
        series_indexes: vec![0],
        times: vec![number as i64],
        fields: vec![FieldColumn {
            name: "v".into(),
            values: Values::String(Strings {
                offsets: vec![0, text.len() as i32],
                data: text.into_bytes(),
            }),
            present: None,
        }],
    };
    let batch = Batch {
        tables: vec![table],
    };
    let mut entry = encode_entry("db", "rp", WriteOrigin::Local, None, &batch);
    let entry_stamp = EntryStamp {
        version: Version(number),
        ..EntryStamp::default()
    };
    set_stamp(&mut entry, entry_stamp);
    entry
}

fn append(wal: &Wal, numbers: std::ops::RangeInclusive<u64>, bytes: usize) {
    for number in numbers {
        let entry = entry(number, bytes);
        wal.append(number, std::iter::once(entry.as_slice()), false)
            .unwrap();
    }
}

fn replayed_sequences(wal: &Wal, from: u64) -> Vec<u64> {
    let mut numbers = Vec::new();
    wal.replay(from, |number, entry| {
        assert_eq!(entry.header.stamp.version, Version(number));
        numbers.push(number);
        Ok(())
    })
    .unwrap();
    numbers
}

fn bytes_on_disk(path: &Path) -> u64 {
    let files = std::fs::read_dir(path).unwrap();
    // A file may be removed while they are counted.
    let sizes = files.filter_map(|file| file.ok()?.metadata().ok());
    sizes.map(|metadata| metadata.len()).sum()
}

/// Waits until the size on disk is below `bound`, and returns it. RocksDB removes files in the background.
fn wait_for_size_below(path: &Path, bound: u64) -> u64 {
    test_support::wait::eventually(|| {
        let bytes = bytes_on_disk(path);
        assert!(bytes < bound, "{bytes} bytes remain on disk");
        bytes
    })
}

const MIB: usize = 1 << 20;
/// The space that truncated entries may take in addition to the others.
const SLACK: u64 = 128 << 20;

#[test]
fn truncation_frees_disk_space() {
    let directory = tempfile::tempdir().unwrap();
    let wal = open(directory.path());
    for cycle in 0..6 {
        let first = cycle * 100 + 1;
        append(&wal, first..=first + 99, MIB);
        assert!(bytes_on_disk(directory.path()) > 100 << 20);
        // Some entries arrived during the flush.
        wal.truncate(first + 89).unwrap();
        wait_for_size_below(directory.path(), SLACK + (10 << 20));
        assert_eq!(replayed_sequences(&wal, first + 90).len(), 10);
    }
    wal.truncate(600).unwrap();
    wait_for_size_below(directory.path(), 4 << 20);
    append(&wal, 601..=601, 10);
    assert_eq!(replayed_sequences(&wal, 601), [601]);
    drop(wal);
    let wal = open(directory.path());
    assert_eq!(wal.last(), Some(601));
    assert_eq!(replayed_sequences(&wal, 601), [601]);
}

/// The WAL must reuse the segment, because creating a column family that already exists fails.
#[test]
fn empty_segment_left_by_crash_is_reused() {
    let directory = tempfile::tempdir().unwrap();
    let wal = open(directory.path());
    wal.kv.create_family(&segment_name(1), 1 << 20).unwrap();
    drop(wal);
    let wal = open(directory.path());
    wal.truncate(0).unwrap();
    assert_eq!(wal.segments.lock().starts, [1]);
    append(&wal, 1..=2, 10);
    assert_eq!(replayed_sequences(&wal, 1), [1, 2]);
}

/// The segments are dropped while RocksDB flushes them.
#[test]
fn immediate_truncation_leaves_no_segment_files() {
    let directory = tempfile::tempdir().unwrap();
    let wal = open(directory.path());
    for last in (4..=60).step_by(4) {
        append(&wal, last - 3..=last, 17 * MIB);
        wal.truncate(last).unwrap();
    }
    wait_for_size_below(directory.path(), 4 << 20);
}

#[test]
fn rocksdb_metadata_does_not_grow_with_truncations() {
    let directory = tempfile::tempdir().unwrap();
    let wal = open(directory.path());
    for cycle in 1..=100 {
        append(&wal, cycle..=cycle, 2 * MIB);
        wal.truncate(cycle).unwrap();
    }
    wait_for_size_below(directory.path(), 8 << 20);
    let files = std::fs::read_dir(directory.path()).unwrap();
    let metadata_files = files.filter_map(|file| {
        let name = file.ok()?.file_name().into_string().ok()?;
        (name.starts_with("LOG") || name.starts_with("MANIFEST")).then_some(name)
    });
    let bytes: u64 = metadata_files
        .filter_map(|name| directory.path().join(name).metadata().ok())
        .map(|metadata| metadata.len())
        .sum();
    // RocksDB's own log would have grown to 900 KB by now.
    assert!(
        bytes < 64 << 10,
        "{bytes} bytes of RocksDB logs and manifests"
    );
}

#[test]
fn replay_crosses_segments_in_order_from_any_position() {
    let directory = tempfile::tempdir().unwrap();
    let mut wal = open(directory.path());
    for restart in 0..3 {
        append(&wal, restart * 5 + 1..=restart * 5 + 5, 20 * MIB);
        assert!(wal.segments.lock().starts.len() > 2);
        drop(wal);
        wal = open(directory.path());
    }
    for from in 1..=16 {
        assert_eq!(
            replayed_sequences(&wal, from),
            (from..=15).collect::<Vec<_>>()
        );
    }
    wal.truncate(7).unwrap();
    for from in 8..=16 {
        assert_eq!(
            replayed_sequences(&wal, from),
            (from..=15).collect::<Vec<_>>()
        );
    }
}

/// A legacy WAL without segments: all entries are in the default family, and truncation never freed their space.
#[test]
fn legacy_wal_is_replayed_and_truncation_frees_space() {
    let directory = tempfile::tempdir().unwrap();
    {
        let kv = KvStore::open(directory.path(), KvPurpose::Wal, Arc::new(NoFaults)).unwrap();
        for number in 1..=300_u64 {
            let entry = entry(number, MIB);
            kv.write_into(
                DEFAULT_FAMILY,
                [(entry_key(number), entry.as_slice())].into_iter(),
                false,
            )
            .unwrap();
        }
    }
    assert!(bytes_on_disk(directory.path()) > 280 << 20);
    let wal = open(directory.path());
    assert_eq!(wal.last(), Some(300));
    wal.truncate(290).unwrap();
    // Ten entries of 1 MiB are left.
    wait_for_size_below(directory.path(), 100 << 20);
    append(&wal, 301..=302, 10);
    assert_eq!(
        replayed_sequences(&wal, 291),
        (291..=302).collect::<Vec<_>>()
    );
    drop(wal);
    let wal = open(directory.path());
    assert_eq!(
        replayed_sequences(&wal, 291),
        (291..=302).collect::<Vec<_>>()
    );
    wal.truncate(302).unwrap();
    wait_for_size_below(directory.path(), 4 << 20);
    assert_eq!(replayed_sequences(&wal, 1), Vec::<u64>::new());
}

#[test]
fn empty_segment_of_higher_positions_hides_no_entry() {
    let directory = tempfile::tempdir().unwrap();
    open(directory.path())
        .kv
        .create_family(&segment_name(3), WAL_BUFFER_BYTES)
        .unwrap();
    open(directory.path())
        .append(1, [&b"entry"[..]; 5].into_iter(), true)
        .unwrap();

    let mut positions = Vec::new();
    let collect = |position, _: &[u8]| {
        positions.push(position);
        Ok(true)
    };
    open(directory.path()).scan(4, collect).unwrap();
    assert_eq!(positions, [4, 5]);
}
