use super::*;
use crate::encode::{wal_delete, wal_entry, wal_write};

const LOAD_KEY: &str = "cpu,host=a#!~#load";

/// The values of all keys, and the number of corrupt entries.
fn read(segments: &[Vec<u8>]) -> (Vec<(String, FieldPoints)>, usize) {
    let mut reader = WalReader::default();
    let mut corruptions = Vec::new();
    for (index, segment) in segments.iter().enumerate() {
        let is_last = index + 1 == segments.len();
        reader.read_segment("_00001.wal".as_ref(), segment, is_last, &mut corruptions);
    }
    let mut wal = reader.finish();
    let mut entries = Vec::new();
    while let Some((key, field_type)) = wal.current() {
        let key = String::from_utf8_lossy(key).into_owned();
        let mut cursor = wal.take();
        let mut points = FieldPoints::new(field_type);
        while cursor.next_time(&wal).is_some() {
            let mut batch = FieldPoints::new(field_type);
            assert_eq!(cursor.read(&wal, &mut batch), 0);
            points.append(&batch, 0..batch.times.len());
        }
        entries.push((key, points));
    }
    (entries, corruptions.len())
}

fn integers(times: &[i64], values: &[i64]) -> FieldPoints {
    FieldPoints {
        times: times.to_vec(),
        values: Values::Integer(values.to_vec()),
    }
}

fn write(key: &str, times: &[i64], values: &[i64]) -> Vec<u8> {
    wal_write(key, times, &Values::Integer(values.to_vec()))
}

#[test]
fn last_write_wins_and_keys_are_sorted() {
    let first = [
        write("b#!~#v", &[2, 1], &[2, 1]),
        write(LOAD_KEY, &[7], &[7]),
    ]
    .concat();
    let second = write("b#!~#v", &[3, 2], &[30, 20]);
    let expected = vec![
        ("b#!~#v".to_string(), integers(&[1, 2, 3], &[1, 20, 30])),
        (LOAD_KEY.to_string(), integers(&[7], &[7])),
    ];
    assert_eq!(read(&[first, second]), (expected, 0));
}

#[test]
fn deletes_affect_only_earlier_writes() {
    let segment = [
        write(LOAD_KEY, &[1, 2, 3, 4], &[1, 2, 3, 4]),
        wal_delete(&["other#!~#load", LOAD_KEY], 2, 3),
        write(LOAD_KEY, &[2], &[20]),
        write("a#!~#v", &[1], &[1]),
        wal_entry(2, b"a#!~#v\nb#!~#v"),
    ]
    .concat();
    let (entries, corruption_count) = read(&[segment]);
    let load = entries.iter().find(|(key, _)| key == LOAD_KEY);
    let expected = integers(&[1, 2, 4], &[1, 20, 4]);
    assert_eq!(load.map(|(_, points)| points), Some(&expected));
    let others = entries.iter().filter(|(key, _)| key != LOAD_KEY);
    assert_eq!(
        others.map(|(_, points)| points.times.len()).sum::<usize>(),
        0
    );
    assert_eq!(corruption_count, 0);
}

#[test]
fn key_can_have_several_value_types() {
    let mut strings = Values::new(FieldType::String);
    strings.append_missing(1);
    let columns = [
        Values::Float(vec![1.5]),
        Values::Integer(vec![-1]),
        Values::Boolean(vec![true]),
        strings,
        Values::Unsigned(vec![u64::MAX]),
    ];
    let entries = columns
        .iter()
        .map(|values| wal_write(LOAD_KEY, &[5], values));
    let (keys, _) = read(&[entries.collect::<Vec<_>>().concat()]);
    let actual: Vec<&Values> = keys.iter().map(|(_, points)| &points.values).collect();
    assert_eq!(actual, columns.iter().collect::<Vec<_>>());
}

#[test]
fn only_last_segment_may_end_in_torn_write() {
    let complete = write(LOAD_KEY, &[1], &[1]);
    let torn = [complete.clone(), write(LOAD_KEY, &[2], &[2])[..20].to_vec()].concat();
    let expected = vec![(LOAD_KEY.to_string(), integers(&[1], &[1]))];
    assert_eq!(read(std::slice::from_ref(&torn)), (expected.clone(), 0));
    assert_eq!(read(&[torn, complete.clone()]), (expected.clone(), 1));
    let zeros = [complete, vec![0; 100]].concat();
    assert_eq!(read(&[zeros]), (expected, 0));
}

#[test]
fn read_resumes_after_corruption() {
    let mut segment = [write(LOAD_KEY, &[1], &[1]), write(LOAD_KEY, &[2], &[2])].concat();
    let length = segment.len() / 2;
    // The second entry claims more bytes than there are.
    segment[length + 1] = 0xff;
    segment.extend(write(LOAD_KEY, &[3], &[3]));
    let expected = vec![(LOAD_KEY.to_string(), integers(&[1, 3], &[1, 3]))];
    assert_eq!(read(&[segment]), (expected, 1));
}

#[test]
fn batches_are_bounded() {
    let times: Vec<i64> = (0..2500).collect();
    let mut reader = WalReader::default();
    let segment = write(LOAD_KEY, &times, &times);
    reader.read_segment("_00001.wal".as_ref(), &segment, true, &mut Vec::new());
    let mut wal = reader.finish();
    let mut cursor = wal.take();
    let mut points = FieldPoints::new(FieldType::Integer);
    let mut sizes = Vec::new();
    while cursor.next_time(&wal).is_some() {
        cursor.read(&wal, &mut points);
        sizes.push(points.times.len());
    }
    assert_eq!(sizes, [1000, 1000, 500]);
}
