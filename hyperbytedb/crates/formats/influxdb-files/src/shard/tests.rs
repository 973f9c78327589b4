use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;

use proptest::prelude::*;
use tempfile::TempDir;

use super::*;
use crate::encode::{self, Block};
use crate::{Column, CorruptionKind, FieldType, Values};

/// A shard in temporary directories.
struct TestShard(TempDir);

impl TestShard {
    fn new() -> Self {
        let shard = Self(TempDir::with_prefix("influxdb-files-").expect("a directory"));
        for name in ["data", "wal"] {
            fs::create_dir(shard.0.path().join(name)).expect("a directory");
        }
        shard
    }

    /// Writes a file, such as `data/000000001-000000001.tsm`.
    fn write(&self, name: &str, content: &[u8]) -> &Self {
        fs::write(self.0.path().join(name), content).expect("a file");
        self
    }

    fn shard(&self) -> Shard {
        Shard {
            database: "db".to_string(),
            policy: "autogen".to_string(),
            id: 1,
            start: 0,
            end: i64::MAX,
            bytes: 0,
            has_files: true,
            set_aside_files: Vec::new(),
            location: ShardLocation::Directories {
                data: self.0.path().join("data"),
                wal: self.0.path().join("wal"),
            },
            directory: "db/autogen/1".into(),
        }
    }

    fn read(&self) -> (Vec<SeriesRows>, Vec<Corruption>) {
        let (mut batches, mut corruptions) = (Vec::new(), Vec::new());
        for batch in self.shard().read().expect("a shard") {
            match batch {
                Ok(rows) => batches.push(rows),
                Err(corruption) => corruptions.push(corruption),
            }
        }
        (batches, corruptions)
    }
}

fn integers(values: &[i64]) -> Values {
    Values::Integer(values.to_vec())
}

#[test]
fn fields_become_rows_and_last_write_wins() {
    let shard = TestShard::new();
    let first: &[Block<'_>] = &[
        ("cpu,host=a#!~#idle", &[1, 2, 3], integers(&[10, 20, 30])),
        ("cpu,host=a#!~#user", &[1, 3], Values::Float(vec![0.1, 0.3])),
    ];
    let second: &[Block<'_>] = &[("cpu,host=a#!~#idle", &[2, 4], integers(&[21, 40]))];
    let wal = encode::wal_write(
        "cpu,host=a#!~#user",
        &[3, 5],
        &Values::Float(vec![3.3, 5.0]),
    );
    shard
        .write("data/000000001-000000002.tsm", &encode::tsm(first))
        .write("data/000000010-000000001.tsm", &encode::tsm(second))
        .write("data/000000011-000000001.tsm.tmp", b"unfinished")
        .write("wal/_00001.wal", &wal);
    let (rows, corruptions) = shard.read();
    let idle = Column {
        values: integers(&[10, 21, 30, 40, 0]),
        present: Some(vec![true, true, true, true, false]),
    };
    let user = Column {
        values: Values::Float(vec![0.1, 0.0, 3.3, 0.0, 5.0]),
        present: Some(vec![true, false, true, false, true]),
    };
    let expected = SeriesRows {
        measurement: "cpu".to_string(),
        tags: vec![("host".to_string(), "a".to_string())],
        times: vec![1, 2, 3, 4, 5],
        fields: vec![("idle".to_string(), idle), ("user".to_string(), user)],
    };
    assert_eq!((rows, corruptions), (vec![expected], vec![]));
}

#[test]
fn field_with_two_types_yields_two_columns() {
    let shard = TestShard::new();
    let block: Block<'_> = ("m#!~#v", &[1], Values::Float(vec![0.5]));
    shard
        .write("data/000000001-000000001.tsm", &encode::tsm(&[block]))
        .write(
            "wal/_00001.wal",
            &encode::wal_write("m#!~#v", &[1], &integers(&[7])),
        );
    let (rows, _) = shard.read();
    let name_and_values = |(name, column): &(String, Column)| (name.clone(), column.values.clone());
    let columns: Vec<_> = rows[0].fields.iter().map(name_and_values).collect();
    let expected =
        [Values::Float(vec![0.5]), integers(&[7])].map(|values| ("v".to_string(), values));
    assert_eq!(columns, expected);
}

#[test]
fn long_series_is_split_into_batches() {
    let shard = TestShard::new();
    let times: Vec<i64> = (0..300_000).map(|second| second * 1_000_000_000).collect();
    let mut blocks: Vec<Block<'_>> = Vec::new();
    for field in ["m#!~#a", "m#!~#b"] {
        let to_block = |times| (field, times, integers(times));
        blocks.extend(times.chunks(1000).map(to_block));
    }
    shard.write("data/000000001-000000001.tsm", &encode::tsm(&blocks));
    let (rows, corruptions) = shard.read();
    assert_eq!(corruptions, []);
    assert!(rows.iter().all(|rows| rows.times.len() * 2 <= 65_536));
    let actual: Vec<i64> = rows.iter().flat_map(|rows| rows.times.clone()).collect();
    assert_eq!(actual, times);
    for (_, column) in rows.iter().flat_map(|rows| &rows.fields) {
        assert_eq!(column.present, None);
    }
}

#[test]
fn overlapping_blocks_in_one_file_are_merged() {
    let shard = TestShard::new();
    let blocks: &[Block<'_>] = &[
        ("m#!~#v", &[1, 3, 5], integers(&[1, 3, 5])),
        ("m#!~#v", &[2, 3, 4], integers(&[20, 30, 40])),
        ("m#!~#v", &[5, 6], integers(&[50, 60])),
    ];
    shard.write("data/000000001-000000001.tsm", &encode::tsm(blocks));
    let (rows, _) = shard.read();
    assert_eq!(rows[0].times, [1, 2, 3, 4, 5, 6]);
    assert_eq!(
        rows[0].fields[0].1.values,
        integers(&[1, 20, 30, 40, 50, 60])
    );
}

#[test]
fn corruption_is_reported_and_rest_is_read() {
    let shard = TestShard::new();
    let blocks: &[Block<'_>] = &[
        ("m#!~#a", &[1, 2], integers(&[1, 2])),
        ("m#!~#a", &[3, 4], integers(&[3, 4])),
        ("m#!~#b", &[1], integers(&[1])),
    ];
    let mut file = encode::tsm(blocks);
    let second_block_offset = 5 + 4 + encode::block(blocks[0].1, &blocks[0].2).len();
    file[second_block_offset + 10] ^= 1;
    shard
        .write("data/000000001-000000001.tsm", &file)
        .write("data/000000002-000000001.tsm", b"not a TSM file");
    let (rows, corruptions) = shard.read();
    assert_eq!(rows.len(), 1);
    assert_eq!(rows[0].times, [1, 2]);
    let path = |name: &str| shard.0.path().join("data").join(name);
    let block_corruption = Corruption {
        file: path("000000001-000000001.tsm"),
        key: "m#!~#a".to_string(),
        offset: second_block_offset as u64,
        times: Some((3, 4)),
        reason: CorruptionKind::ChecksumMismatch,
    };
    let file_corruption =
        Corruption::for_file(path("000000002-000000001.tsm"), CorruptionKind::NotTsm);
    assert_eq!(corruptions, [file_corruption, block_corruption]);
}

#[test]
fn invalid_utf8_is_replaced_and_counted() {
    let shard = TestShard::new();
    let write = |key: &[u8], time: i64| {
        let name = [&[4], &(key.len() as u16).to_be_bytes()[..], key].concat();
        let value = [&time.to_be_bytes()[..], &[0, 0, 0, 2], b"\xb0C"].concat();
        encode::wal_entry(1, &[&name, &[0, 0, 0, 1][..], &value].concat())
    };
    let wal = [write(b"m,t=\xb0C#!~#v", 1), write(b"m,t=\xb0C#!~#v", 2)].concat();
    shard.write("wal/_00001.wal", &wal);
    let (rows, corruptions) = shard.read();
    let tags = [("t".to_string(), "\u{fffd}C".to_string())];
    assert_eq!(
        (&rows[0].tags[..], &rows[0].times[..]),
        (&tags[..], &[1, 2][..])
    );
    let reasons: Vec<CorruptionKind> = corruptions
        .iter()
        .map(|corruption| corruption.reason)
        .collect();
    assert_eq!(
        reasons,
        [
            CorruptionKind::InvalidUtf8Name,
            CorruptionKind::InvalidUtf8Strings(2)
        ]
    );
}

#[test]
fn read_fails_when_a_file_has_vanished() {
    let shard = TestShard::new();
    let path = shard.0.path().join("data/000000001-000000001.tsm");
    std::os::unix::fs::symlink("nowhere", path).expect("a link");
    let error = shard.shard().read().expect_err("a missing file");
    assert!(
        matches!(error, Error::ChangedWhileReading { .. }),
        "{error}"
    );
}

/// The writes and deletes of one TSM file or WAL segment.
#[derive(Debug, Clone)]
struct FileSpec {
    /// For each field, the timestamps (all below 40) at which it has a value.
    fields: [Vec<i64>; 3],
    /// Deletes applied after the writes, as field index and time range.
    deleted: Vec<(usize, Range<i64>)>,
    /// The number of values per block.
    block_size: usize,
}

const FIELDS: [&str; 3] = ["m,t=1#!~#a", "m,t=1#!~#b", "m,t=2#!~#a"];

fn any_file_spec() -> impl Strategy<Value = FileSpec> {
    let times = || prop::collection::btree_set(0..40_i64, 0..30);
    let times = || times().prop_map(|times| times.into_iter().collect());
    let range = (0..40_i64, 0..20_i64).prop_map(|(start, length)| start..start + length);
    let deleted = prop::collection::vec((0..FIELDS.len(), range), 0..3);
    (times(), times(), times(), deleted, 1..12_usize).prop_map(|(a, b, c, deleted, block_size)| {
        FileSpec {
            fields: [a, b, c],
            deleted,
            block_size,
        }
    })
}

type Model = BTreeMap<(usize, i64), i64>;

/// The values of a file that are not deleted. Each value encodes the file that it was written to.
fn model(spec: &FileSpec, file_index: usize) -> Model {
    let mut model = Model::new();
    for (field, times) in spec.fields.iter().enumerate() {
        model.extend(
            times
                .iter()
                .map(|time| ((field, *time), value(file_index, *time))),
        );
    }
    for (field, range) in &spec.deleted {
        model.retain(|(key_field, time), _| key_field != field || !range.contains(time));
    }
    model
}

fn value(file_index: usize, time: i64) -> i64 {
    file_index as i64 * 1000 + time
}

fn write_file(shard: &TestShard, spec: &FileSpec, file_index: usize, is_wal: bool) {
    let columns = FIELDS.iter().zip(&spec.fields);
    let columns = columns.filter(|(_, times)| !times.is_empty());
    let values = |times: &[i64]| {
        integers(
            &times
                .iter()
                .map(|time| value(file_index, *time))
                .collect::<Vec<_>>(),
        )
    };
    let name = format!("{file_index:09}-000000001");
    if is_wal {
        let mut wal: Vec<u8> = columns
            .flat_map(|(key, times)| encode::wal_write(key, times, &values(times)))
            .collect();
        for (field, range) in spec.deleted.iter().filter(|(_, range)| !range.is_empty()) {
            wal.extend(encode::wal_delete(
                &[FIELDS[*field]],
                range.start,
                range.end - 1,
            ));
        }
        shard.write(&format!("wal/_{file_index:05}.wal"), &wal);
        return;
    }
    let blocks: Vec<Block<'_>> = columns
        .flat_map(|(key, times)| {
            times
                .chunks(spec.block_size)
                .map(|times| (*key, times, values(times)))
        })
        .collect();
    if !blocks.is_empty() {
        shard.write(&format!("data/{name}.tsm"), &encode::tsm(&blocks));
    }
    let deleted = spec.deleted.iter().filter(|(_, range)| !range.is_empty());
    let deleted = deleted.map(|(field, range)| (FIELDS[*field], range.start, range.end - 1));
    let deleted = encode::tombstones(&deleted.collect::<Vec<_>>());
    shard.write(&format!("data/{name}.tombstone"), &deleted);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn any_order_of_writes_and_deletes_is_merged(files in prop::collection::vec(any_file_spec(), 0..5), wal in any_file_spec()) {
        let shard = TestShard::new();
        let mut expected = Model::new();
        for (file_index, spec) in files.iter().enumerate() {
            write_file(&shard, spec, file_index, false);
            expected.extend(model(spec, file_index));
        }
        write_file(&shard, &wal, files.len(), true);
        expected.extend(model(&wal, files.len()));

        let (rows, corruptions) = shard.read();
        prop_assert_eq!(corruptions, vec![]);
        let mut actual = Model::new();
        for rows in rows {
            prop_assert!(rows.times.is_sorted_by(|a, b| a < b));
            for (name, column) in &rows.fields {
                let key = format!("m,t={}#!~#{name}", rows.tags[0].1);
                let field = FIELDS.iter().position(|field| *field == key).expect("a field");
                prop_assert_eq!(column.values.field_type(), FieldType::Integer);
                let Values::Integer(values) = &column.values else { continue };
                for (row, time) in rows.times.iter().enumerate() {
                    if column.present.as_ref().is_none_or(|present| present[row]) {
                        prop_assert_eq!(actual.insert((field, *time), values[row]), None);
                    }
                }
            }
        }
        prop_assert_eq!(actual, expected);
    }
}
