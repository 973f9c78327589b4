//! Encodes InfluxDB's formats for tests and benchmarks: blocks, TSM files, tombstones and WAL entries. It chooses
//! encodings as InfluxDB does, so that tests cover each of them.

use std::io::Write;

use crate::{FieldType, Values};

pub fn varint(value: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(value, &mut bytes);
    bytes
}

fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63) as u64
}

/// The deltas between consecutive numbers; the first is relative to zero.
fn deltas(values: &[i64]) -> Vec<i64> {
    let previous = std::iter::once(&0).chain(values);
    let pairs = values.iter().zip(previous);
    pairs
        .map(|(value, previous)| value.wrapping_sub(*previous))
        .collect()
}

/// Packs numbers below 2^60.
pub fn simple8b(mut numbers: &[u64]) -> Vec<u8> {
    const SELECTORS: [(usize, u32); 14] = [
        (60, 1),
        (30, 2),
        (20, 3),
        (15, 4),
        (12, 5),
        (10, 6),
        (8, 7),
        (7, 8),
        (6, 10),
        (5, 12),
        (4, 15),
        (3, 20),
        (2, 30),
        (1, 60),
    ];
    let mut packed = Vec::new();
    while !numbers.is_empty() {
        let ones = numbers.iter().take_while(|number| **number == 1).count();
        let fits = |(count, bits): &(usize, u32)| {
            let first = numbers.get(..*count);
            first.is_some_and(|first| first.iter().all(|number| number >> bits == 0))
        };
        let (word, count) = if ones >= 240 {
            (0, 240)
        } else if ones >= 120 {
            (1 << 60, 120)
        } else {
            let selector = SELECTORS.iter().position(fits).expect("numbers below 2^60");
            let (count, bits) = SELECTORS[selector];
            let shift = |(index, number): (usize, &u64)| number << (index as u32 * bits);
            let word: u64 = numbers[..count].iter().enumerate().map(shift).sum();
            ((selector as u64 + 2) << 60 | word, count)
        };
        packed.extend(word.to_be_bytes());
        numbers = &numbers[count..];
    }
    packed
}

pub fn times(times: &[i64]) -> Vec<u8> {
    let steps: Vec<u64> = deltas(times).iter().map(|step| *step as u64).collect();
    let scale = (0..=12_u32).rev().find(|scale| {
        let divides = |step: &u64| step.is_multiple_of(10_u64.pow(*scale));
        steps[1..].iter().all(divides)
    });
    let scale = scale.unwrap_or(0);
    let scaled = |step: &u64| step / 10_u64.pow(scale);
    let first = steps[0].to_be_bytes();
    if steps.len() > 1 && steps[1..].iter().all(|step| *step == steps[1]) {
        let step = varint(scaled(&steps[1]));
        let count = varint(steps.len() as u64);
        return [&[2 << 4 | scale as u8], &first[..], &step, &count].concat();
    }
    if steps[1..].iter().any(|step| step >> 60 != 0) {
        let words = steps.iter().flat_map(|step| step.to_be_bytes());
        return std::iter::once(0).chain(words).collect();
    }
    let packed = simple8b(&steps[1..].iter().map(scaled).collect::<Vec<_>>());
    [&[1 << 4 | scale as u8], &first[..], &packed].concat()
}

pub fn integers(values: &[i64]) -> Vec<u8> {
    let steps: Vec<u64> = deltas(values).into_iter().map(zigzag).collect();
    let first = steps[0].to_be_bytes();
    if steps.len() > 2 && steps[1..].iter().all(|step| *step == steps[1]) {
        let step = varint(steps[1]);
        let count = varint(steps.len() as u64 - 1);
        return [&[2 << 4], &first[..], &step, &count].concat();
    }
    if steps[1..].iter().any(|step| step >> 60 != 0) {
        let words = steps.iter().flat_map(|step| step.to_be_bytes());
        return std::iter::once(0).chain(words).collect();
    }
    [&[1 << 4], &first[..], &simple8b(&steps[1..])].concat()
}

pub fn floats(values: &[f64]) -> Vec<u8> {
    let mut bits: Vec<bool> = Vec::new();
    let mut write = |value: u64, count: u32| {
        bits.extend((0..count).rev().map(|bit| value >> bit & 1 == 1));
    };

    let end_marker = 0x7ff8_0000_0000_0001;
    let mut words = values
        .iter()
        .map(|value| value.to_bits())
        .chain([end_marker]);
    let mut previous = words.next().expect("a value");
    write(previous, 64);

    let mut window = None;
    for value in words {
        let xor = value ^ std::mem::replace(&mut previous, value);
        if xor == 0 {
            write(0, 1);
            continue;
        }

        let leading = xor.leading_zeros() & 31;
        let trailing = xor.trailing_zeros();
        match window {
            Some((window_leading, window_trailing))
                if leading >= window_leading && trailing >= window_trailing =>
            {
                write(0b10, 2);
                write(
                    xor >> window_trailing,
                    64 - window_leading - window_trailing,
                );
            }
            _ => {
                window = Some((leading, trailing));
                let size = 64 - leading - trailing;
                write(0b11, 2);
                write(u64::from(leading), 5);
                write(u64::from(size & 63), 6);
                write(xor >> trailing, size);
            }
        }
    }

    let byte = |bits: &[bool]| {
        let indexed_bits = bits.iter().enumerate();
        indexed_bits
            .map(|(index, bit)| u8::from(*bit) << (7 - index))
            .sum()
    };
    std::iter::once(1 << 4)
        .chain(bits.chunks(8).map(byte))
        .collect()
}

pub fn booleans(values: &[bool]) -> Vec<u8> {
    let byte = |bits: &[bool]| {
        let indexed_bits = bits.iter().enumerate();
        indexed_bits
            .map(|(index, bit)| u8::from(*bit) << (7 - index))
            .sum()
    };
    let packed: Vec<u8> = values.chunks(8).map(byte).collect();
    [&[1 << 4], &varint(values.len() as u64)[..], &packed].concat()
}

pub fn strings(values: &[&[u8]]) -> Vec<u8> {
    let length = |value: &[u8]| varint(value.len() as u64);
    let plain: Vec<u8> = values
        .iter()
        .flat_map(|value| [&length(value), *value].concat())
        .collect();
    [&[1 << 4], &snappy(&plain)[..]].concat()
}

pub fn snappy(plain: &[u8]) -> Vec<u8> {
    snap::raw::Encoder::new()
        .compress_vec(plain)
        .expect("compressed bytes")
}

/// A block without its checksum.
pub fn block(timestamps: &[i64], values: &Values) -> Vec<u8> {
    let encoded = match values {
        Values::Float(values) => floats(values),
        Values::Integer(values) => integers(values),
        Values::Boolean(values) => booleans(values),
        Values::Unsigned(values) => {
            integers(&values.iter().map(|value| *value as i64).collect::<Vec<_>>())
        }
        Values::String(values) => {
            let texts = (0..values.len()).map(|index| values.get(index).as_bytes());
            strings(&texts.collect::<Vec<_>>())
        }
    };
    let encoded_times = times(timestamps);
    let header = [values.field_type() as u8];
    [
        &header,
        &varint(encoded_times.len() as u64)[..],
        &encoded_times,
        &encoded,
    ]
    .concat()
}

/// A block of a TSM file: its key, times and values. The key is the series and the field name, joined by `#!~#`.
pub type Block<'a> = (&'a str, &'a [i64], Values);

/// Encodes a TSM file. The blocks must be sorted by key and time.
pub fn tsm(blocks: &[Block<'_>]) -> Vec<u8> {
    let mut file = [&0x16d1_16d1_u32.to_be_bytes()[..], &[1]].concat();
    let mut index: Vec<u8> = Vec::new();
    for same_key in blocks.chunk_by(|a, b| a.0 == b.0) {
        let key = same_key[0].0;
        index.extend((key.len() as u16).to_be_bytes());
        index.extend(key.as_bytes());
        index.push(same_key[0].2.field_type() as u8);
        index.extend((same_key.len() as u16).to_be_bytes());
        for (_, times, values) in same_key {
            let block = block(times, values);
            index.extend(times[0].to_be_bytes());
            index.extend(times[times.len() - 1].to_be_bytes());
            index.extend((file.len() as u64).to_be_bytes());
            index.extend((block.len() as u32 + 4).to_be_bytes());
            file.extend(crc32fast::hash(&block).to_be_bytes());
            file.extend(block);
        }
    }
    let start = (file.len() as u64).to_be_bytes();
    [file, index, start.to_vec()].concat()
}

/// Encodes a tombstone file with one gzip member per delete.
pub fn tombstones(deleted: &[(&str, i64, i64)]) -> Vec<u8> {
    let mut file = 0x1504_u32.to_be_bytes().to_vec();
    for (key, min, max) in deleted {
        let mut member = flate2::write::GzEncoder::new(&mut file, flate2::Compression::fast());
        let length = (key.len() as u32).to_be_bytes();
        let record = [&length[..], key.as_bytes(), &min.to_be_bytes()].concat();
        member.write_all(&record).expect("a record");
        member.write_all(&max.to_be_bytes()).expect("its end");
    }
    file
}

/// A WAL entry that writes to one key.
pub fn wal_write(key: &str, times: &[i64], values: &Values) -> Vec<u8> {
    let type_code = match values.field_type() {
        FieldType::Float => 1,
        FieldType::Integer => 2,
        FieldType::Boolean => 3,
        FieldType::String => 4,
        FieldType::Unsigned => 5,
    };
    let mut data = vec![type_code];
    data.extend((key.len() as u16).to_be_bytes());
    data.extend(key.as_bytes());
    data.extend((times.len() as u32).to_be_bytes());
    for (row, time) in times.iter().enumerate() {
        data.extend(time.to_be_bytes());
        match values {
            Values::Float(values) => data.extend(values[row].to_be_bytes()),
            Values::Integer(values) => data.extend(values[row].to_be_bytes()),
            Values::Unsigned(values) => data.extend(values[row].to_be_bytes()),
            Values::Boolean(values) => data.push(u8::from(values[row])),
            Values::String(values) => {
                let value = values.get(row).as_bytes();
                data.extend((value.len() as u32).to_be_bytes());
                data.extend(value);
            }
        }
    }
    wal_entry(1, &data)
}

/// A WAL entry that deletes a time range.
pub fn wal_delete(keys: &[&str], min: i64, max: i64) -> Vec<u8> {
    let mut data = [min.to_be_bytes(), max.to_be_bytes()].concat();
    for key in keys {
        data.extend((key.len() as u32).to_be_bytes());
        data.extend(key.as_bytes());
    }
    wal_entry(3, &data)
}

pub fn wal_entry(kind: u8, data: &[u8]) -> Vec<u8> {
    let compressed = snappy(data);
    let length = (compressed.len() as u32).to_be_bytes();
    [&[kind], &length[..], &compressed].concat()
}
