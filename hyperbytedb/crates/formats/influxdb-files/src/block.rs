//! A block: the times and the values of one field of one series.

use std::ops::Range;

use crate::codec::{MAX_BLOCK_VALUES, boolean, float, integer, string, take_varint, time};
use crate::{CorruptionKind, FieldType, Values};

/// Sorted, unique timestamps, with a value for each.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct FieldPoints {
    pub times: Vec<i64>,
    pub values: Values,
}

impl FieldPoints {
    pub fn new(field_type: FieldType) -> Self {
        Self {
            times: Vec::new(),
            values: Values::new(field_type),
        }
    }

    pub fn clear(&mut self) {
        self.times.clear();
        self.values.clear();
    }

    /// Replaces the points with those of a block. Returns the number of invalid UTF-8 strings.
    pub fn decode(&mut self, block: &[u8], buffer: &mut Vec<u8>) -> Result<usize, CorruptionKind> {
        let (field_type, mut rest) = block.split_first().ok_or(CorruptionKind::Truncated)?;
        if usize::from(*field_type) != self.values.field_type() as usize {
            return Err(CorruptionKind::TypeMismatch);
        }
        let length =
            usize::try_from(take_varint(&mut rest)?).map_err(|_| CorruptionKind::Truncated)?;
        let (times, values) = rest
            .split_at_checked(length)
            .ok_or(CorruptionKind::Truncated)?;
        time::decode(times, &mut self.times)?;
        let count = self.times.len();
        let mut invalid_count = 0;
        match &mut self.values {
            Values::Float(output) => float::decode(values, count, output)?,
            Values::Integer(output) => integer::decode(values, count, output)?,
            Values::Boolean(output) => boolean::decode(values, count, output)?,
            Values::String(output) => {
                invalid_count = string::decode(values, count, buffer, output)?;
            }
            Values::Unsigned(output) => {
                let mut signed = Vec::new();
                integer::decode(values, count, &mut signed)?;
                output.clear();
                output.extend(signed.into_iter().map(|value| value as u64));
            }
        }
        self.sort();
        Ok(invalid_count)
    }

    pub fn append(&mut self, other: &Self, range: Range<usize>) {
        self.times.extend_from_slice(&other.times[range.clone()]);
        self.values.append(&other.values, range);
    }

    /// Returns true if appending the points of another block might exceed the size limits.
    pub fn is_full(&self) -> bool {
        self.times.len() > MAX_BLOCK_VALUES
            || self.values.string_bytes() > string::MAX_BLOCK_BYTES / 2
    }

    /// Sorts the points by time. For duplicate timestamps the last one wins.
    pub fn sort(&mut self) {
        if self.times.is_sorted_by(|a, b| a < b) {
            return;
        }
        let mut rows: Vec<usize> = (0..self.times.len()).collect();
        rows.sort_by_key(|row| self.times[*row]);
        let unsorted = std::mem::replace(self, Self::new(self.values.field_type()));
        for same_time in rows.chunk_by(|a, b| unsorted.times[*a] == unsorted.times[*b]) {
            let last = same_time[same_time.len() - 1];
            self.append(&unsorted, last..last + 1);
        }
    }

    /// Removes the points in the given time ranges, which are inclusive and sorted by start.
    pub fn delete(&mut self, ranges: &[(i64, i64)]) {
        let Some(first) = self.times.first() else {
            return;
        };
        let Some(last) = self.times.last() else {
            return;
        };
        if !ranges.iter().any(|(min, max)| min <= last && max >= first) {
            return;
        }
        let original = std::mem::replace(self, Self::new(self.values.field_type()));
        let mut next = 0;
        for (min, max) in ranges {
            let start = original.times.partition_point(|time| time < min);
            if next < start {
                self.append(&original, next..start);
            }
            let end = original.times.partition_point(|time| time <= max);
            next = next.max(start).max(end);
        }
        self.append(&original, next..original.times.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode;

    fn points(times: &[i64], values: &[i64]) -> FieldPoints {
        FieldPoints {
            times: times.to_vec(),
            values: Values::Integer(values.to_vec()),
        }
    }

    #[test]
    fn blocks_of_all_types_round_trip() {
        let mut strings = Values::new(FieldType::String);
        strings.append_missing(3);
        let columns = [
            Values::Float(vec![1.5, -0.0, f64::MAX]),
            Values::Integer(vec![i64::MIN, 0, i64::MAX]),
            Values::Boolean(vec![true, false, true]),
            strings,
            Values::Unsigned(vec![u64::MAX, 0, 1]),
        ];
        for values in columns {
            let block = encode::block(&[1, 2, 4], &values);
            let mut decoded = FieldPoints::new(values.field_type());
            assert_eq!(decoded.decode(&block, &mut Vec::new()), Ok(0));
            assert_eq!((decoded.times, decoded.values), (vec![1, 2, 4], values));
        }
    }

    #[test]
    fn decode_rejects_wrong_field_type() {
        let block = encode::block(&[1], &Values::Integer(vec![1]));
        let mut decoded = FieldPoints::new(FieldType::Float);
        assert_eq!(
            decoded.decode(&block, &mut Vec::new()),
            Err(CorruptionKind::TypeMismatch)
        );
    }

    #[test]
    fn sort_keeps_last_duplicate_timestamp() {
        let mut unordered = points(&[5, 1, 5, 3, 1], &[0, 1, 2, 3, 4]);
        unordered.sort();
        assert_eq!(unordered, points(&[1, 3, 5], &[4, 3, 2]));
    }

    #[test]
    fn delete_includes_both_range_ends() {
        let mut remaining = points(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]);
        remaining.delete(&[(i64::MIN, 0), (2, 3), (3, 3), (5, i64::MAX), (6, 2)]);
        assert_eq!(remaining, points(&[1, 4], &[1, 4]));
    }
}
