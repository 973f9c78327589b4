//! Decodes random and mutated bytes. `FUZZ_ITERATIONS` and `TEST_SEED` set the iteration count and the seed.

use std::ops::Range;
use std::os::unix::fs::FileExt;

use test_support::bolt::PAGE_BYTES;
use test_support::random::{SeededRng, seed};
use test_support::setting;

use crate::block::FieldPoints;
use crate::codec::MAX_BLOCK_VALUES;
use crate::encode::Block;
use crate::files::ShardFiles;
use crate::series::SeriesReader;
use crate::series_key::SeriesKey;
use crate::tombstones::Tombstones;
use crate::tsm::TsmFile;
use crate::wal::{ShardWal, WalReader};
use crate::{FieldType, StringValues, Values, encode, schema, v2};

/// Random bytes, or valid ones with some changes.
fn mutated_bytes(rng: &mut SeededRng, valid: &[u8]) -> Vec<u8> {
    if rng.below(4) == 0 {
        return (0..rng.below(40)).map(|_| rng.next_u64() as u8).collect();
    }
    let mut bytes = valid.to_vec();
    for _ in 0..1 + rng.below(4) {
        let offset = rng.below(bytes.len() + 1);
        let end = (offset + rng.below(9)).min(bytes.len());
        match rng.below(4) {
            0 => bytes.truncate(offset),
            1 => drop(bytes.drain(offset..end)),
            2 => drop(bytes.splice(offset..offset, [0, 0xff, rng.next_u64() as u8])),
            _ => bytes[offset..end].fill_with(|| rng.next_u64() as u8),
        }
    }
    bytes
}

/// Runs `check` `FUZZ_ITERATIONS` times, or `default_iterations` times by default.
fn fuzz(default_iterations: u64, mut check: impl FnMut(&mut SeededRng)) {
    let mut rng = SeededRng::new(seed());
    for _ in 0..setting::env_number("FUZZ_ITERATIONS", default_iterations) {
        check(&mut rng);
    }
}

/// One column of each type, all with the same timestamps.
fn columns() -> (Vec<i64>, [Values; 5]) {
    let times: Vec<i64> = (0..40).map(|index| index * index * 1000).collect();
    let mut strings = StringValues::default();
    times
        .iter()
        .for_each(|time| strings.push(&time.to_string()));
    let columns = [
        Values::Float(times.iter().map(|time| *time as f64 / 7.0).collect()),
        Values::Integer(times.iter().map(|time| time % 77).collect()),
        Values::Boolean(times.iter().map(|time| time % 3 == 0).collect()),
        Values::String(strings),
        Values::Unsigned(times.iter().map(|time| *time as u64).collect()),
    ];
    (times, columns)
}

#[test]
fn fuzzed_block_does_not_panic() {
    let (times, columns) = columns();
    let blocks = columns
        .each_ref()
        .map(|values| encode::block(&times, values));
    let mut points = FieldType::ALL.map(FieldPoints::new);
    let mut buffer = Vec::new();
    fuzz(200_000, |rng| {
        let type_index = rng.below(blocks.len());
        let block = mutated_bytes(rng, &blocks[type_index]);
        let points = &mut points[type_index];
        if points.decode(&block, &mut buffer).is_ok() {
            assert_eq!(points.times.len(), points.values.len());
        }
        assert!(points.times.len() <= MAX_BLOCK_VALUES);
    });
}

#[test]
fn fuzzed_wal_does_not_panic() {
    let (times, columns) = columns();
    let write = |values| encode::wal_write("m,t=a#!~#v", &times[..5], values);
    let mut segment = columns.each_ref().map(write).concat();
    segment.extend(encode::wal_delete(&["m,t=a#!~#v"], 1, 5000));
    segment.extend(encode::wal_entry(2, b"m,t=a#!~#v\nm#!~#v"));
    fuzz(20_000, |rng| {
        let segment = mutated_bytes(rng, &segment);
        let mut reader = WalReader::default();
        reader.read_segment(
            "_00001.wal".as_ref(),
            &segment,
            rng.below(2) == 0,
            &mut Vec::new(),
        );
        read_all(ShardFiles::new(
            Vec::new(),
            reader.finish(),
            "wal".into(),
            Vec::new(),
        ));
    });
}

#[test]
fn fuzzed_tsm_file_does_not_panic() {
    let (times, columns) = columns();
    let [float, integer, _, string, _] = columns;
    let part = |range: Range<usize>| Values::Integer(times[range].to_vec());
    let blocks: [Block<'_>; 6] = [
        ("m,t=a#!~#f", &times[..20], float),
        ("m,t=a#!~#i", &times[..15], part(0..15)),
        ("m,t=a#!~#i", &times[15..30], part(15..30)),
        ("m,t=a#!~#i", &times[30..], part(30..40)),
        ("m,t=a#!~#s", &times, string),
        ("m,t=b#!~#i", &times, integer),
    ];
    let file = encode::tsm(&blocks);
    let sizes = blocks.map(|(_, times, values)| 4 + encode::block(times, &values).len());
    let record = |key: &str, min: i64, max: i64| {
        let length = (key.len() as u32).to_be_bytes();
        let range = [min.to_be_bytes(), max.to_be_bytes()].concat();
        [&length, key.as_bytes(), &range].concat()
    };
    let deleted = [record("m,t=a#!~#i", 7, 90_000), record("m,t=a#!~#i", 0, 8)].concat();
    let deleted = [&[0, 0, 0x15, 2][..], &deleted].concat();
    let temp_file = tempfile::tempfile().expect("a file");
    fuzz(20_000, |rng| {
        let bytes = match rng.below(3) {
            0 => mutated_bytes(rng, &file),
            _ => corrupt_with_valid_checksum(rng, &file, &sizes),
        };
        temp_file.set_len(bytes.len() as u64).expect("a length");
        temp_file.write_all_at(&bytes, 0).expect("its content");
        let file = temp_file.try_clone().expect("the file");
        let (tombstones, _) = Tombstones::read(&mutated_bytes(rng, &deleted)[..]);
        if let Ok(file) = TsmFile::new("1-1.tsm".into(), file, tombstones) {
            read_all(ShardFiles::new(
                vec![file],
                ShardWal::default(),
                "wal".into(),
                Vec::new(),
            ));
        }
    });
}

/// Changes a byte of a block and fixes its checksum, then changes a byte of the index.
fn corrupt_with_valid_checksum(rng: &mut SeededRng, file: &[u8], sizes: &[usize]) -> Vec<u8> {
    let mut file = file.to_vec();
    let block_index = rng.below(sizes.len());
    let start = 5 + sizes[..block_index].iter().sum::<usize>();
    let (checksum, block) = file[start..start + sizes[block_index]].split_at_mut(4);
    block[rng.below(block.len())] = rng.next_u64() as u8;
    checksum.copy_from_slice(&crc32fast::hash(block).to_be_bytes());
    let index_start = 5 + sizes.iter().sum::<usize>();
    let offset = index_start + rng.below(file.len() - index_start);
    file[offset] = rng.next_u64() as u8;
    file
}

fn read_all(mut files: ShardFiles) {
    while let Some(mut series) = SeriesReader::take(&mut files) {
        while let Some(rows) = series.next(&mut files) {
            let count = rows.times.len();
            assert!(rows.times.is_sorted_by(|a, b| a < b));
            assert!(
                rows.fields
                    .iter()
                    .all(|(_, column)| column.values.len() == count)
            );
        }
    }
}

#[test]
fn fuzzed_tombstones_keys_and_meta_do_not_panic() {
    let tombstones = encode::tombstones(&[("m,t=a#!~#v", 1, 2), ("m,t=b#!~#v", 3, 4)]);
    let key = r"m\ 1,a\=b=c\,d,e=f\ g";
    fuzz(20_000, |rng| {
        Tombstones::read(&mutated_bytes(rng, &tombstones)[..]);
        let key = mutated_bytes(rng, key.as_bytes());
        SeriesKey::parse(&String::from_utf8_lossy(&key));
        let schema = schema::read(&mutated_bytes(
            rng,
            b"\x2a\x05\x0a\x01m\x12\x00\x32\x03\x0a\x01u",
        ));
        drop(schema);
    });
}

#[test]
fn fuzzed_bolt_file_does_not_panic() {
    let valid = test_support::bolt::encode(&v2::tests::sample_tables());
    fuzz(5_000, |rng| {
        drop(v2::parse(&mutated_bytes(rng, &valid)));
        // Most of those changes shift the pages. These hit the numbers at their starts.
        let mut bytes = valid.clone();
        for _ in 0..=rng.below(4) {
            let page = rng.below(bytes.len() / PAGE_BYTES);
            bytes[page * PAGE_BYTES + rng.below(80)] =
                [0, 1, 2, 255, rng.next_u64() as u8][rng.below(5)];
        }
        drop(v2::parse(&bytes));
    });
}
