//! Writes tables.

use super::integers::put_integers;
use super::{REPEAT_LIMIT, TIME_UNITS};
use crate::batch::{FieldColumn, FieldType, Strings, Table, TagSet, Values};
use crate::bits::push_bits;
use crate::varint::push_varint;

fn put_text(out: &mut Vec<u8>, text: &str) {
    push_varint(out, text.len() as u64);
    out.extend_from_slice(text.as_bytes());
}

pub(super) fn put_table(out: &mut Vec<u8>, table: &Table) {
    debug_assert_eq!(table.rows(), table.series_indexes.len());
    put_text(out, &table.measurement);
    push_varint(out, table.rows() as u64);
    put_times(out, &table.times);
    put_series(out, &table.series);
    put_series_indexes(out, &table.series_indexes, table.series.len());
    push_varint(out, table.fields.len() as u64);
    for column in &table.fields {
        debug_assert_eq!(table.rows(), column.values.len());
        put_column(out, column);
    }
}

fn put_times(out: &mut Vec<u8>, times: &[i64]) {
    let is_divisible_by = |unit: i64| times.iter().all(|time| time % unit == 0);
    let unit_index = (1..TIME_UNITS.len())
        .rev()
        .find(|&index| is_divisible_by(TIME_UNITS[index]))
        .unwrap_or(0);
    out.push(unit_index as u8);
    if unit_index == 0 {
        put_integers(out, times);
    } else {
        let counts: Vec<i64> = times
            .iter()
            .map(|time| time / TIME_UNITS[unit_index])
            .collect();
        put_integers(out, &counts);
    }
}

fn put_series(out: &mut Vec<u8>, series: &[TagSet]) {
    push_varint(out, series.len() as u64);
    let mut previous_tags: &[(String, String)] = &[];
    let mut repeated_bytes = 0usize;
    for tags in series {
        push_varint(out, tags.0.len() as u64);
        for (index, (key, value)) in tags.0.iter().enumerate() {
            let repeat_budget = out.len().saturating_mul(REPEAT_LIMIT);
            let (marker, cost) = match previous_tags.get(index) {
                Some(tag) if tag.0 == *key && tag.1 == *value => (0, key.len() + value.len()),
                Some(tag) if tag.0 == *key => (1, key.len()),
                _ => (2, 0),
            };
            let marker = if repeated_bytes + cost > repeat_budget {
                2
            } else {
                marker
            };
            out.push(marker);
            if marker < 2 {
                repeated_bytes += cost;
            } else {
                put_text(out, key);
            }
            if marker > 0 {
                put_text(out, value);
            }
        }
        previous_tags = &tags.0;
    }
}

fn put_series_indexes(out: &mut Vec<u8>, indexes: &[u32], series_count: usize) {
    let is_round_robin = |(row, &index): (usize, &u32)| index as usize == row % series_count.max(1);
    if indexes.iter().enumerate().all(is_round_robin) {
        out.push(0);
    } else if series_count <= 1 << 8 {
        out.push(1);
        out.extend(indexes.iter().map(|&index| index as u8));
    } else if series_count <= 1 << 16 {
        out.push(2);
        out.extend(
            indexes
                .iter()
                .flat_map(|&index| (index as u16).to_le_bytes()),
        );
    } else {
        out.push(4);
        out.extend(indexes.iter().flat_map(|index| index.to_le_bytes()));
    }
}

fn type_byte(field_type: FieldType) -> u8 {
    match field_type {
        FieldType::Float => 0,
        FieldType::Integer => 1,
        FieldType::Unsigned => 2,
        FieldType::String => 3,
        FieldType::Boolean => 4,
    }
}

fn put_column(out: &mut Vec<u8>, column: &FieldColumn) {
    put_text(out, &column.name);
    out.push(type_byte(column.field_type()));
    match &column.present {
        None => {
            out.push(0);
            put_values(out, &column.values);
        }
        Some(present) => {
            out.push(1);
            push_bits(out, present);
            put_values(out, &present_values(&column.values, present));
        }
    }
}

/// The values of the rows that are present.
pub(super) fn present_values(values: &Values, present: &[bool]) -> Values {
    fn pick<T: Copy>(values: &[T], present: &[bool]) -> Vec<T> {
        // Most groups of a sparse column are empty, and a whole group is tested at once.
        const GROUP_ROWS: usize = 16;

        let mut picked = Vec::new();
        for (values, present) in values.chunks(GROUP_ROWS).zip(present.chunks(GROUP_ROWS)) {
            if present.first_chunk() != Some(&[false; GROUP_ROWS]) {
                let pairs = values.iter().zip(present);
                picked.extend(
                    pairs
                        .filter(|(_, present)| **present)
                        .map(|(value, _)| *value),
                );
            }
        }
        picked
    }
    match values {
        Values::Float(values) => Values::Float(pick(values, present)),
        Values::Integer(values) => Values::Integer(pick(values, present)),
        Values::Unsigned(values) => Values::Unsigned(pick(values, present)),
        Values::Boolean(values) => Values::Boolean(pick(values, present)),
        Values::String(values) => {
            let mut picked = Strings::default();
            for row in (0..values.len()).filter(|&row| present[row]) {
                picked.push(values.get(row));
            }
            Values::String(picked)
        }
    }
}

fn put_values(out: &mut Vec<u8>, values: &Values) {
    match values {
        Values::Float(values) => put_floats(out, values),
        Values::Integer(values) => put_integers(out, values),
        Values::Unsigned(values) => {
            let values: Vec<i64> = values.iter().map(|value| value.cast_signed()).collect();
            put_integers(out, &values);
        }
        Values::String(values) => {
            let lengths: Vec<i64> = values
                .offsets
                .windows(2)
                .map(|pair| i64::from(pair[1] - pair[0]))
                .collect();
            put_integers(out, &lengths);
            let start = values.offsets.first().map_or(0, |&start| start as usize);
            let end = values.offsets.last().map_or(0, |&end| end as usize);
            out.extend_from_slice(&values.data[start..end]);
        }
        Values::Boolean(values) => push_bits(out, values),
    }
}

fn put_floats(out: &mut Vec<u8>, values: &[f64]) {
    // Comparing bits preserves -0 and every NaN.
    let is_integral = |value: &f64| ((*value as i64) as f64).to_bits() == value.to_bits();
    if values.iter().all(is_integral) {
        out.push(1);
        let values: Vec<i64> = values.iter().map(|value| *value as i64).collect();
        put_integers(out, &values);
    } else {
        out.push(0);
        out.reserve(values.len() * 8);
        for value in values {
            out.extend_from_slice(&value.to_le_bytes());
        }
    }
}
