//! A block: the times and the values of one field of one series.

use std::ops::Range;

use crate::codec::{MOST_VALUES, boolean, float, integer, string, take_varint, time};
use crate::{FieldType, Reason, Values};

/// Sorted, unique timestamps, with a value for each.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Points {
    pub times: Vec<i64>,
    pub values: Values,
}

impl Points {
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

    /// Replaces the points by those of a block. Returns how many strings were not UTF-8.
    pub fn decode(&mut self, block: &[u8], buffer: &mut Vec<u8>) -> Result<usize, Reason> {
        let (field_type, mut rest) = block.split_first().ok_or(Reason::Short)?;
        if usize::from(*field_type) != self.values.field_type() as usize {
            return Err(Reason::Type);
        }
        let length = usize::try_from(take_varint(&mut rest)?).map_err(|_| Reason::Short)?;
        let (times, values) = rest.split_at_checked(length).ok_or(Reason::Short)?;
        time::decode(times, &mut self.times)?;
        let count = self.times.len();
        let mut changed = 0;
        match &mut self.values {
            Values::Float(own) => float::decode(values, count, own)?,
            Values::Integer(own) => integer::decode(values, count, own)?,
            Values::Boolean(own) => boolean::decode(values, count, own)?,
            Values::String(own) => changed = string::decode(values, count, buffer, own)?,
            Values::Unsigned(own) => {
                let mut signed = Vec::new();
                integer::decode(values, count, &mut signed)?;
                own.clear();
                own.extend(signed.into_iter().map(|value| value as u64));
            }
        }
        self.sort();
        Ok(changed)
    }

    pub fn append(&mut self, other: &Self, range: Range<usize>) {
        self.times.extend_from_slice(&other.times[range.clone()]);
        self.values.append(&other.values, range);
    }

    /// Whether there may be no room for the points of another block.
    pub fn is_full(&self) -> bool {
        self.times.len() > MOST_VALUES || self.values.text_size() > string::MOST_BYTES / 2
    }

    /// Sorts the points by time. For duplicate timestamps the last one wins.
    pub fn sort(&mut self) {
        if self.times.is_sorted_by(|a, b| a < b) {
            return;
        }
        let mut rows: Vec<usize> = (0..self.times.len()).collect();
        rows.sort_by_key(|row| self.times[*row]);
        let all = std::mem::replace(self, Self::new(self.values.field_type()));
        for same_time in rows.chunk_by(|a, b| all.times[*a] == all.times[*b]) {
            let last = same_time[same_time.len() - 1];
            self.append(&all, last..last + 1);
        }
    }

    /// Removes the points in ranges of time. Both ends belong to a range, and ranges are in the order of their starts.
    pub fn delete(&mut self, ranges: &[(i64, i64)]) {
        let (Some(first), Some(last)) = (self.times.first(), self.times.last()) else {
            return;
        };
        if !ranges.iter().any(|(min, max)| min <= last && max >= first) {
            return;
        }
        let all = std::mem::replace(self, Self::new(self.values.field_type()));
        let mut next = 0;
        for (min, max) in ranges {
            let start = all.times.partition_point(|time| time < min);
            if next < start {
                self.append(&all, next..start);
            }
            let end = all.times.partition_point(|time| time <= max);
            next = next.max(start).max(end);
        }
        self.append(&all, next..all.times.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode;

    fn points(times: &[i64], values: &[i64]) -> Points {
        Points {
            times: times.to_vec(),
            values: Values::Integer(values.to_vec()),
        }
    }

    #[test]
    fn a_block_of_each_type_is_decoded() {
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
            let mut decoded = Points::new(values.field_type());
            assert_eq!(decoded.decode(&block, &mut Vec::new()), Ok(0));
            assert_eq!((decoded.times, decoded.values), (vec![1, 2, 4], values));
        }
    }

    #[test]
    fn a_block_of_another_type_is_refused() {
        let block = encode::block(&[1], &Values::Integer(vec![1]));
        let mut decoded = Points::new(FieldType::Float);
        assert_eq!(decoded.decode(&block, &mut Vec::new()), Err(Reason::Type));
    }

    #[test]
    fn of_one_time_the_last_value_stays() {
        let mut unordered = points(&[5, 1, 5, 3, 1], &[0, 1, 2, 3, 4]);
        unordered.sort();
        assert_eq!(unordered, points(&[1, 3, 5], &[4, 3, 2]));
    }

    #[test]
    fn both_ends_of_a_range_are_deleted() {
        let mut all = points(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]);
        all.delete(&[(i64::MIN, 0), (2, 3), (3, 3), (5, i64::MAX), (6, 2)]);
        assert_eq!(all, points(&[1, 4], &[1, 4]));
    }
}
