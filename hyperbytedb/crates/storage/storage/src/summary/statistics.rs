//! Computes the statistics of one field in the blocks of a segment.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrowNativeTypeOp, StringArray};
use arrow_schema::DataType;
use points::FieldType;

use super::chunk::Decimals;
use super::format::{FieldInfo, FieldStatistic};
use crate::rows::values::ColumnValues;
use crate::simd::position_of_extreme;

/// The maximum number of distinct strings that are kept for `first` and `last` of a field, and their total bytes.
const MAX_STRINGS: usize = 256;
const MAX_STRING_BYTES: usize = 16 << 10;

/// A value and its time. The value is an integer, the bits of a float, 0 or 1 for a boolean, or the index of a string.
#[derive(Debug, Clone, Copy, Default)]
struct Point {
    value: i64,
    time: i64,
}

/// The statistics of one field in one block. If `count` is 0, the other fields are meaningless.
#[derive(Debug, Clone, Copy, Default)]
pub struct BlockStatistics {
    count: i64,
    sum: i64,
    min: Point,
    max: Point,
    first: Point,
    last: Point,
}

/// A number that is kept in the bits of an `i64`.
trait StoredNumber: ArrowNativeTypeOp {
    fn pack(self) -> i64;
    fn unpack(bits: i64) -> Self;
}

impl StoredNumber for i64 {
    fn pack(self) -> i64 {
        self
    }
    fn unpack(bits: i64) -> Self {
        bits
    }
}

impl StoredNumber for u64 {
    fn pack(self) -> i64 {
        self.cast_signed()
    }
    fn unpack(bits: i64) -> Self {
        bits.cast_unsigned()
    }
}

impl StoredNumber for f64 {
    fn pack(self) -> i64 {
        self.to_bits().cast_signed()
    }
    fn unpack(bits: i64) -> Self {
        f64::from_bits(bits.cast_unsigned())
    }
}

impl BlockStatistics {
    /// Adds values that are later than all previous ones. Of equal extremes, the earliest is kept.
    fn add_numbers<T: StoredNumber>(&mut self, values: &[T], times: &[i64]) {
        let min = position_of_extreme(values, |a, b| a < b);
        let Some((min, max)) = min.zip(position_of_extreme(values, |a, b| a > b)) else {
            return;
        };
        let point = |row: usize| Point {
            value: values[row].pack(),
            time: times[row],
        };
        if self.count == 0 {
            self.first = point(0);
            self.min = point(min);
            self.max = point(max);
        }
        if values[min] < T::unpack(self.min.value) {
            self.min = point(min);
        }
        if values[max] > T::unpack(self.max.value) {
            self.max = point(max);
        }
        self.last = point(values.len() - 1);
        let add = |sum: T, value: &T| sum.add_wrapping(*value);
        self.sum = values.iter().fold(T::unpack(self.sum), add).pack();
        self.count += values.len() as i64;
    }

    fn get(&self, statistic: FieldStatistic, block_ns: i64) -> i64 {
        // Offsets from the first point share a large divisor if the series is regular, whatever its phase.
        let offset = |point: Point| point.time.wrapping_sub(self.first.time);
        match statistic {
            FieldStatistic::Count => self.count,
            FieldStatistic::Sum => self.sum,
            FieldStatistic::Min => self.min.value,
            FieldStatistic::Max => self.max.value,
            FieldStatistic::First => self.first.value,
            FieldStatistic::Last => self.last.value,
            FieldStatistic::FirstTime => self.first.time.rem_euclid(block_ns),
            FieldStatistic::MinTime => offset(self.min),
            FieldStatistic::MaxTime => offset(self.max),
            FieldStatistic::LastTime => offset(self.last),
        }
    }

    /// Returns true if the extremes show that the sum of the block's integers has not wrapped.
    fn has_exact_sum<T: StoredNumber>(&self) -> bool {
        let count = T::unpack(self.count);
        let fits = |extreme: Point| T::unpack(extreme.value).mul_checked(count).is_ok();
        fits(self.min) && fits(self.max)
    }

    /// Returns true if rounding a sum of floats changes it by no more than the error of adding them.
    fn can_round_sum(&self, decimals: Decimals) -> bool {
        let [sum, min, max] = [self.sum, self.min.value, self.max.value].map(f64::unpack);
        let magnitude = sum.abs().max(min.abs()).max(max.abs());
        let tolerance = magnitude * f64::EPSILON * (self.count - 1) as f64;
        sum.is_finite() && (decimals.unscale(decimals.scale(sum)) - sum).abs() <= tolerance
    }
}

/// Consecutive rows that belong to one block.
pub struct BlockRun {
    /// The position of the block in its segment.
    pub block: usize,
    pub rows: Range<usize>,
}

/// Adds the values of some rows to their blocks. `field` collects what applies to the whole file.
pub fn add_values(
    blocks: &mut [BlockStatistics],
    field: &mut FieldInfo,
    column: &ColumnValues,
    times: &[i64],
    runs: &[BlockRun],
) {
    let sparse_times: Option<Vec<i64>> = column
        .sparse_rows()
        .map(|rows| rows.iter().map(|row| times[*row as usize]).collect());
    let times = sparse_times.as_deref().unwrap_or(times);
    let values = column.entries();
    let runs = &entries_with_values(runs, column);

    match values.data_type() {
        DataType::Float64 => add_numbers(
            blocks,
            values.as_primitive::<Float64Type>().values(),
            times,
            runs,
        ),
        DataType::Int64 => add_numbers(
            blocks,
            values.as_primitive::<Int64Type>().values(),
            times,
            runs,
        ),
        DataType::UInt64 => add_numbers(
            blocks,
            values.as_primitive::<UInt64Type>().values(),
            times,
            runs,
        ),
        DataType::Boolean => {
            let numbers: Vec<i64> = values.as_boolean().values().iter().map(i64::from).collect();
            add_numbers(blocks, &numbers, times, runs);
        }
        _ => add_strings(blocks, field, values.as_string_opt(), times, runs),
    }
    field.value_count += (values.len() - values.null_count()) as u64;
}

/// Turns ranges of rows into ranges of the column's entries, without its nulls.
fn entries_with_values(runs: &[BlockRun], column: &ColumnValues) -> Vec<BlockRun> {
    let mut valid = Vec::with_capacity(runs.len());
    for BlockRun { block, rows } in runs {
        let rows = column.entry_range(rows.clone());
        if rows.is_empty() {
            continue;
        }

        let mut push = |(from, to): (usize, usize)| {
            valid.push(BlockRun {
                block: *block,
                rows: rows.start + from..rows.start + to,
            });
        };
        match column.entries().nulls() {
            Some(nulls) => nulls
                .slice(rows.start, rows.len())
                .valid_slices()
                .for_each(push),
            None => push((0, rows.len())),
        }
    }
    valid
}

fn add_numbers<T: StoredNumber>(
    blocks: &mut [BlockStatistics],
    values: &[T],
    times: &[i64],
    runs: &[BlockRun],
) {
    for BlockRun { block, rows } in runs {
        blocks[*block].add_numbers(&values[rows.clone()], &times[rows.clone()]);
    }
}

fn add_strings(
    blocks: &mut [BlockStatistics],
    field: &mut FieldInfo,
    values: Option<&StringArray>,
    times: &[i64],
    runs: &[BlockRun],
) {
    for runs in runs.chunk_by(|a, b| a.block == b.block) {
        let mut point = |row: usize| {
            let index = values.and_then(|values| intern(field, values.value(row)));
            field.is_count_only |= index.is_none();
            Point {
                value: index.unwrap_or(0) as i64,
                time: times[row],
            }
        };
        let statistics = &mut blocks[runs[0].block];
        if statistics.count == 0 {
            statistics.first = point(runs[0].rows.start);
        }
        statistics.last = point(runs[runs.len() - 1].rows.end - 1);
        statistics.count += runs.iter().map(|run| run.rows.len() as i64).sum::<i64>();
    }
}

/// The index of a string in the field's dictionary; `None` once that has overflowed.
fn intern(field: &mut FieldInfo, text: &str) -> Option<usize> {
    if field.is_count_only {
        return None;
    }
    let strings = &mut field.strings;
    if let Some(index) = strings.iter().position(|known| known == text) {
        return Some(index);
    }
    let bytes = text.len() + strings.iter().map(String::len).sum::<usize>();
    if strings.len() == MAX_STRINGS || bytes > MAX_STRING_BYTES {
        strings.clear();
        return None;
    }
    strings.push(text.to_owned());
    Some(strings.len() - 1)
}

/// One statistic of all blocks, ready to be encoded. It is empty if the statistic is not stored.
#[derive(Default)]
pub struct StatisticColumn {
    pub numbers: Vec<i64>,
    /// Set if `numbers` are scaled floats.
    pub decimals: Option<Decimals>,
}

/// Turns the blocks of a segment into one column for each of [`FieldStatistic::ALL`].
pub fn into_columns(
    mut blocks: Vec<BlockStatistics>,
    field: &mut FieldInfo,
    field_type: FieldType,
    block_ns: i64,
) -> [StatisticColumn; FieldStatistic::ALL.len()] {
    let has_exact_sums = match field_type {
        FieldType::Integer => Some(blocks.iter().all(BlockStatistics::has_exact_sum::<i64>)),
        FieldType::Unsigned => Some(blocks.iter().all(BlockStatistics::has_exact_sum::<u64>)),
        FieldType::Float | FieldType::Boolean | FieldType::String => None,
    };
    if field.has_exact_sums != Some(false) {
        field.has_exact_sums = has_exact_sums;
    }

    let counts: Vec<i64> = blocks.iter().map(|block| block.count).collect();
    let Some(mut previous) = blocks.iter().find(|block| block.count > 0).copied() else {
        return Default::default();
    };

    // Repeating a neighbour costs an empty block almost no space.
    for block in &mut blocks {
        if block.count == 0 {
            *block = previous;
        }
        previous = *block;
    }

    let decimals = match field_type {
        FieldType::Float => inspect_floats(&blocks, field),
        _ => None,
    };

    FieldStatistic::ALL.map(|statistic| {
        use FieldStatistic::{Count, First, Last, Max, Min, Sum};
        let decimals = decimals.filter(|decimals| match statistic {
            Sum => blocks.iter().all(|block| block.can_round_sum(*decimals)),
            other => matches!(other, Min | Max | First | Last),
        });
        let numbers = blocks.iter().map(|block| block.get(statistic, block_ns));
        let numbers = match (statistic, decimals) {
            _ if !field.has_statistic(statistic, field_type) => Vec::new(),
            (Count, _) => counts.clone(),
            (_, Some(decimals)) => numbers
                .map(|bits| decimals.scale(f64::unpack(bits)))
                .collect(),
            (_, None) => numbers.collect(),
        };
        StatisticColumn { numbers, decimals }
    })
}

/// Records the special values of a float field, and returns the decimals of its selected values.
fn inspect_floats(blocks: &[BlockStatistics], field: &mut FieldInfo) -> Option<Decimals> {
    // The result of `min` and `max` depends on the position of a NaN, which a summary does not know.
    field.is_count_only |= blocks.iter().any(|block| f64::unpack(block.sum).is_nan());
    let points = blocks
        .iter()
        .flat_map(|block| [block.min, block.max, block.first, block.last]);
    field.has_negative_zero |= points.clone().any(|point| point.value == (-0.0_f64).pack());
    Decimals::find(points.map(|point| f64::unpack(point.value)))
}
