//! Decodes random and mutated bytes. `FUZZ_ITERATIONS` and `TEST_SEED` set their number and the seed.

use std::ops::Range;
use std::os::unix::fs::FileExt;

use test_support::random::{Random, seed};
use test_support::setting;

use crate::block::Points;
use crate::codec::MOST_VALUES;
use crate::encode::Block;
use crate::files::Files;
use crate::log::{Log, LogReader};
use crate::series::Series;
use crate::series_key::SeriesKey;
use crate::tombstones::Tombstones;
use crate::tsm::TsmFile;
use crate::{FieldType, Strings, Values, encode, schema};

/// Random bytes, or valid ones with some changes.
fn mutated_bytes(random: &mut Random, valid: &[u8]) -> Vec<u8> {
    if random.below(4) == 0 {
        return (0..random.below(40))
            .map(|_| random.next_u64() as u8)
            .collect();
    }
    let mut bytes = valid.to_vec();
    for _ in 0..1 + random.below(4) {
        let at = random.below(bytes.len() + 1);
        let end = (at + random.below(9)).min(bytes.len());
        match random.below(4) {
            0 => bytes.truncate(at),
            1 => drop(bytes.drain(at..end)),
            2 => drop(bytes.splice(at..at, [0, 0xff, random.next_u64() as u8])),
            _ => bytes[at..end].fill_with(|| random.next_u64() as u8),
        }
    }
    bytes
}

/// Runs `check` `FUZZ_ITERATIONS` times, or `usual` times by default.
fn fuzz(usual: u64, mut check: impl FnMut(&mut Random)) {
    let mut random = Random::new(seed());
    for _ in 0..setting::number("FUZZ_ITERATIONS", usual) {
        check(&mut random);
    }
}

/// Columns of each type at the same times.
fn columns() -> (Vec<i64>, [Values; 5]) {
    let times: Vec<i64> = (0..40).map(|index| index * index * 1000).collect();
    let mut strings = Strings::default();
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
fn any_block_is_decoded_without_a_panic() {
    let (times, columns) = columns();
    let blocks = columns
        .each_ref()
        .map(|values| encode::block(&times, values));
    let mut points = FieldType::ALL.map(Points::new);
    let mut buffer = Vec::new();
    fuzz(200_000, |random| {
        let kind = random.below(blocks.len());
        let block = mutated_bytes(random, &blocks[kind]);
        let points = &mut points[kind];
        if points.decode(&block, &mut buffer).is_ok() {
            assert_eq!(points.times.len(), points.values.len());
        }
        assert!(points.times.len() <= MOST_VALUES);
    });
}

#[test]
fn any_log_is_read_without_a_panic() {
    let (times, columns) = columns();
    let write = |values| encode::log_write("m,t=a#!~#v", &times[..5], values);
    let mut segment = columns.each_ref().map(write).concat();
    segment.extend(encode::log_delete(&["m,t=a#!~#v"], 1, 5000));
    segment.extend(encode::log_entry(2, b"m,t=a#!~#v\nm#!~#v"));
    fuzz(20_000, |random| {
        let segment = mutated_bytes(random, &segment);
        let mut log = LogReader::default();
        log.segment(
            "_00001.wal".as_ref(),
            &segment,
            random.below(2) == 0,
            &mut Vec::new(),
        );
        read_all(Files::new(
            Vec::new(),
            log.finish(),
            "wal".into(),
            Vec::new(),
        ));
    });
}

#[test]
fn any_tsm_file_is_read_without_a_panic() {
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
    let own = tempfile::tempfile().expect("a file");
    fuzz(20_000, |random| {
        let bytes = match random.below(3) {
            0 => mutated_bytes(random, &file),
            _ => change_behind_checksums(random, &file, &sizes),
        };
        own.set_len(bytes.len() as u64).expect("a length");
        own.write_all_at(&bytes, 0).expect("its content");
        let file = own.try_clone().expect("the file");
        let (tombstones, _) = Tombstones::read(&mutated_bytes(random, &deleted)[..]);
        if let Ok(file) = TsmFile::new("1-1.tsm".into(), file, 0, tombstones) {
            read_all(Files::new(
                vec![file],
                Log::default(),
                "wal".into(),
                Vec::new(),
            ));
        }
    });
}

/// Changes a byte of a block and fixes its checksum, then changes a byte of the index.
fn change_behind_checksums(random: &mut Random, file: &[u8], sizes: &[usize]) -> Vec<u8> {
    let mut file = file.to_vec();
    let number = random.below(sizes.len());
    let start = 5 + sizes[..number].iter().sum::<usize>();
    let (checksum, block) = file[start..start + sizes[number]].split_at_mut(4);
    block[random.below(block.len())] = random.next_u64() as u8;
    checksum.copy_from_slice(&crc32fast::hash(block).to_be_bytes());
    let index = 5 + sizes.iter().sum::<usize>();
    let place = index + random.below(file.len() - index);
    file[place] = random.next_u64() as u8;
    file
}

fn read_all(mut files: Files) {
    while let Some(mut series) = Series::take(&mut files) {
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
fn any_other_file_is_read_without_a_panic() {
    let tombstones = encode::tombstones(&[("m,t=a#!~#v", 1, 2), ("m,t=b#!~#v", 3, 4)]);
    let key = r"m\ 1,a\=b=c\,d,e=f\ g";
    fuzz(20_000, |random| {
        Tombstones::read(&mutated_bytes(random, &tombstones)[..]);
        let key = mutated_bytes(random, key.as_bytes());
        SeriesKey::parse(&String::from_utf8_lossy(&key));
        let schema = schema::read(&mutated_bytes(
            random,
            b"\x2a\x05\x0a\x01m\x12\x00\x32\x03\x0a\x01u",
        ));
        drop(schema);
    });
}
