use super::*;
use crate::encode::{log_delete, log_entry, log_write};

const LOAD: &str = "cpu,host=a#!~#load";

/// The values of all keys, and the number of corrupt entries.
fn read(segments: &[Vec<u8>]) -> (Vec<(String, Points)>, usize) {
    let mut reader = LogReader::default();
    let mut damages = Vec::new();
    for (index, segment) in segments.iter().enumerate() {
        let is_last = index + 1 == segments.len();
        reader.segment("_00001.wal".as_ref(), segment, is_last, &mut damages);
    }
    let mut log = reader.finish();
    let mut all = Vec::new();
    while let Some((key, field_type)) = log.current() {
        let key = String::from_utf8_lossy(key).into_owned();
        let mut values = log.take();
        let mut points = Points::new(field_type);
        while values.min(&log).is_some() {
            let mut part = Points::new(field_type);
            assert_eq!(values.read(&log, &mut part), 0);
            points.append(&part, 0..part.times.len());
        }
        all.push((key, points));
    }
    (all, damages.len())
}

fn integers(times: &[i64], values: &[i64]) -> Points {
    Points {
        times: times.to_vec(),
        values: Values::Integer(values.to_vec()),
    }
}

fn write(key: &str, times: &[i64], values: &[i64]) -> Vec<u8> {
    log_write(key, times, &Values::Integer(values.to_vec()))
}

#[test]
fn the_last_write_wins_and_keys_are_in_order() {
    let first = [write("b#!~#v", &[2, 1], &[2, 1]), write(LOAD, &[7], &[7])].concat();
    let second = write("b#!~#v", &[3, 2], &[30, 20]);
    let expected = vec![
        ("b#!~#v".to_string(), integers(&[1, 2, 3], &[1, 20, 30])),
        (LOAD.to_string(), integers(&[7], &[7])),
    ];
    assert_eq!(read(&[first, second]), (expected, 0));
}

#[test]
fn deletes_concern_what_was_written_before_them() {
    let log = [
        write(LOAD, &[1, 2, 3, 4], &[1, 2, 3, 4]),
        log_delete(&["other#!~#load", LOAD], 2, 3),
        write(LOAD, &[2], &[20]),
        write("a#!~#v", &[1], &[1]),
        log_entry(2, b"a#!~#v\nb#!~#v"),
    ]
    .concat();
    let (all, damages) = read(&[log]);
    let load = all.iter().find(|(key, _)| key == LOAD);
    let expected = integers(&[1, 2, 4], &[1, 20, 4]);
    assert_eq!(load.map(|(_, points)| points), Some(&expected));
    let others = all.iter().filter(|(key, _)| key != LOAD);
    assert_eq!(
        others.map(|(_, points)| points.times.len()).sum::<usize>(),
        0
    );
    assert_eq!(damages, 0);
}

#[test]
fn a_key_may_have_values_of_several_types() {
    let mut strings = Values::new(FieldType::String);
    strings.append_missing(1);
    let columns = [
        Values::Float(vec![1.5]),
        Values::Integer(vec![-1]),
        Values::Boolean(vec![true]),
        strings,
        Values::Unsigned(vec![u64::MAX]),
    ];
    let entries = columns.iter().map(|values| log_write(LOAD, &[5], values));
    let (all, _) = read(&[entries.collect::<Vec<_>>().concat()]);
    let read: Vec<&Values> = all.iter().map(|(_, points)| &points.values).collect();
    assert_eq!(read, columns.iter().collect::<Vec<_>>());
}

#[test]
fn only_the_end_of_the_last_segment_may_be_torn() {
    let whole = write(LOAD, &[1], &[1]);
    let torn = [whole.clone(), write(LOAD, &[2], &[2])[..20].to_vec()].concat();
    let expected = vec![(LOAD.to_string(), integers(&[1], &[1]))];
    assert_eq!(read(std::slice::from_ref(&torn)), (expected.clone(), 0));
    assert_eq!(read(&[torn, whole.clone()]), (expected.clone(), 1));
    let zeros = [whole, vec![0; 100]].concat();
    assert_eq!(read(&[zeros]), (expected, 0));
}

#[test]
fn reading_goes_on_behind_damage() {
    let mut log = [write(LOAD, &[1], &[1]), write(LOAD, &[2], &[2])].concat();
    let length = log.len() / 2;
    // The second entry claims more bytes than there are.
    log[length + 1] = 0xff;
    log.extend(write(LOAD, &[3], &[3]));
    let expected = vec![(LOAD.to_string(), integers(&[1, 3], &[1, 3]))];
    assert_eq!(read(&[log]), (expected, 1));
}

#[test]
fn parts_are_bounded() {
    let times: Vec<i64> = (0..2500).collect();
    let mut reader = LogReader::default();
    let segment = write(LOAD, &times, &times);
    reader.segment("_00001.wal".as_ref(), &segment, true, &mut Vec::new());
    let mut log = reader.finish();
    let mut values = log.take();
    let mut points = Points::new(FieldType::Integer);
    let mut sizes = Vec::new();
    while values.min(&log).is_some() {
        values.read(&log, &mut points);
        sizes.push(points.times.len());
    }
    assert_eq!(sizes, [1000, 1000, 500]);
}
