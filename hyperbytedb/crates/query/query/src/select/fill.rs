//! `fill(…)`: adds rows for buckets without a value.

use arrow_array::UInt64Array;
use influxql::ast::{DataType, Fill, FillNumber};

use crate::blocks::GroupSeries;
use crate::error::QueryError;
use crate::exact_sum::float_difference;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;
use crate::memory_budget::MemoryBudget;
use crate::window::{MIN_TIME, TimeBuckets};

/// The number of buckets between two checks of the deadline and the memory limit.
const CHECK_INTERVAL_BUCKETS: usize = 1 << 14;
/// The minimum number of bytes that a filled row occupies.
const ROW_BYTES: usize = 32;

/// Converts the number of `fill(n)` to a value.
fn fill_value(n: FillNumber) -> Value {
    match n {
        FillNumber::Float(v) => Value::Float(v),
        FillNumber::Integer(v) => Value::Integer(v),
    }
}

/// Replaces the nulls of a column by the number of `fill(n)`, which is converted to the column's type as InfluxDB does:
/// 7.9 becomes 7 in an integer column, the empty string in a string column, and false in a boolean column.
fn fill_with_number(
    column: &Column,
    n: FillNumber,
    budget: &MemoryBudget,
) -> Result<Column, QueryError> {
    let number = fill_value(n);
    let is_negative = matches!(number.cast(DataType::Integer), Value::Integer(..0));
    let value = match column.data_type() {
        Some(DataType::String | DataType::Tag) => Value::String(String::new()),
        Some(DataType::Boolean) => Value::Boolean(false),
        Some(DataType::Unsigned) if is_negative && column.null_count() > 0 => {
            budget.scan_budget().report_overflow(QueryError::Invalid(
                "fill() cannot put a negative number among unsigned integers: add ::float to the field, as in \
                 max(bytes::float)"
                    .to_owned(),
            ))?;
            Value::Null
        }
        Some(other) => number.cast(other),
        None => number,
    };
    Ok(replace_nulls(column, &value))
}

/// Adds rows for the missing buckets of one group. The times in `series` must be bucket starts. Stops after `max_rows`
/// rows. A group without values stays empty.
///
/// # Errors
/// [`QueryError::MemoryLimit`] when there are too many buckets.
pub fn fill(
    series: GroupSeries,
    fill: Fill,
    buckets: &TimeBuckets,
    max_rows: usize,
    budget: &MemoryBudget,
) -> Result<GroupSeries, QueryError> {
    let Some(first) = series.times.first().copied() else {
        return Ok(series);
    };

    let (from, to) = if buckets.ascending {
        (buckets.time.first, buckets.time.last)
    } else {
        (buckets.time.last, buckets.time.first)
    };
    // Without a lower bound, filling begins at the first value, regardless of the buckets' offset.
    let mut bucket = if from <= MIN_TIME {
        buckets.window(first).0
    } else {
        buckets.window(from).0
    };
    let is_open_ended = to <= MIN_TIME;
    let end = buckets.window(to).0;

    let rows_unchanged = !matches!(fill, Fill::Number(_)) && series.times.len() <= max_rows;
    let has_both_ends = first == bucket && series.times.last() == Some(&end);
    if rows_unchanged && has_both_ends && buckets.are_consecutive(&series.times) {
        return Ok(series);
    }

    let mut plan = FillPlan::default();
    let mut memory = budget.reservation();
    let mut next_row = 0;
    // No bucket follows the one at the latest possible time.
    let mut is_last_bucket = false;

    while plan.times.len() < max_rows {
        let next_time = series.times.get(next_row).copied();
        let is_gap = match next_time {
            _ if is_last_bucket => false,
            Some(time) if buckets.ascending => time > bucket,
            Some(time) => time < bucket,
            None if buckets.ascending => bucket <= end,
            None => bucket >= end && !is_open_ended,
        };
        match next_time {
            _ if is_gap => plan.push_gap(bucket, next_row),
            Some(time) => {
                plan.push_row(time, next_row);
                next_row += 1;
            }
            None => break,
        }

        let next_bucket = buckets.next(bucket);
        is_last_bucket = next_bucket == bucket;
        bucket = next_bucket;
        if plan.times.len().is_multiple_of(CHECK_INTERVAL_BUCKETS) {
            budget.check()?;
            memory.grow(CHECK_INTERVAL_BUCKETS * ROW_BYTES)?;
        }
    }

    // The caller counts the finished column, but one long text could fill the machine before that.
    let mut text_memory = budget.result_reservation();
    if fill == Fill::Previous {
        text_memory.grow(plan.repeated_text_bytes(&series.values))?;
    }
    plan.build(series, fill, buckets, budget)
}

/// The rows of the filled series.
#[derive(Default)]
struct FillPlan {
    times: Vec<i64>,
    /// The index of each row in the input. For a gap, this is the index of the next input row.
    rows: Vec<usize>,
    gaps: Vec<bool>,
}

impl FillPlan {
    fn push_gap(&mut self, time: i64, next_row: usize) {
        self.times.push(time);
        self.rows.push(next_row);
        self.gaps.push(true);
    }

    fn push_row(&mut self, time: i64, row: usize) {
        self.times.push(time);
        self.rows.push(row);
        self.gaps.push(false);
    }

    /// The length of the texts that `fill(previous)` copies into the gaps.
    fn repeated_text_bytes(&self, values: &Column) -> usize {
        self.rows
            .iter()
            .zip(&self.gaps)
            .filter(|(next_row, is_gap)| **is_gap && **next_row > 0)
            .map(|(next_row, _)| values.text_bytes(next_row - 1..*next_row))
            .sum()
    }

    fn build(
        self,
        series: GroupSeries,
        fill: Fill,
        buckets: &TimeBuckets,
        budget: &MemoryBudget,
    ) -> Result<GroupSeries, QueryError> {
        let row_indices: UInt64Array = self
            .rows
            .iter()
            .zip(&self.gaps)
            .map(|(row, gap)| (!gap).then_some(*row as u64))
            .collect();

        let values = match fill {
            Fill::Null | Fill::None | Fill::Hold { .. } => series.values.take(&row_indices)?,
            Fill::Number(n) => fill_with_number(&series.values.take(&row_indices)?, n, budget)?,
            Fill::Previous => {
                let previous: UInt64Array = self
                    .rows
                    .iter()
                    .zip(&self.gaps)
                    .map(|(row, gap)| if *gap { row.checked_sub(1) } else { Some(*row) })
                    .map(|row| row.map(|row| row as u64))
                    .collect();
                series.values.take(&previous)?
            }
            Fill::Linear => self.interpolate_linear(&series, buckets),
        };

        let aux = series
            .aux
            .iter()
            .map(|column| column.take(&row_indices))
            .collect::<Result<_, _>>()?;
        Ok(GroupSeries {
            times: self.times,
            values,
            aux,
        })
    }

    fn interpolate_linear(&self, series: &GroupSeries, buckets: &TimeBuckets) -> Column {
        let mut out = ColumnBuilder::new(series.values.data_type());
        // Input rows with a null value stay null, and are skipped when looking for values to interpolate between.
        let has_value = |row: &usize| !series.values.is_null(*row);
        // `before` and `after` are the rows of the nearest values on each side of the gap. The search for `before`
        // resumes at `search_start`.
        let mut before = None;
        let mut search_start = 0;
        let mut after = 0;
        for ((time, row), gap) in self.times.iter().zip(&self.rows).zip(&self.gaps) {
            if !gap {
                out.push(&series.values.value(*row));
                continue;
            }
            while search_start < *row {
                before = Some(search_start).filter(has_value).or(before);
                search_start += 1;
            }
            after = (after.max(*row)..series.times.len())
                .find(has_value)
                .unwrap_or(series.times.len());
            let before = match before {
                Some(before) if after < series.times.len() => before,
                _ => {
                    out.push(&Value::Null);
                    continue;
                }
            };
            let position = GapPosition {
                current: buckets.position(*time),
                before: buckets.position(series.times[before]),
                after: buckets.position(series.times[after]),
            };
            out.push(
                &position.interpolate(&series.values.value(before), &series.values.value(after)),
            );
        }
        out.finish()
    }
}

/// The position of a gap and of the values on each side of it, counted in buckets since 1970.
struct GapPosition {
    current: i64,
    before: i64,
    after: i64,
}

impl GapPosition {
    fn interpolate(&self, before: &Value, after: &Value) -> Value {
        let span = (self.after - self.before) as f64;
        let offset = (self.current - self.before) as f64;
        match (before, after) {
            (Value::Float(a), Value::Float(b)) => Value::Float((b - a) / span * offset + a),
            (Value::Integer(a), Value::Integer(b)) => {
                Value::Integer((float_difference(*a, *b) / span * offset + *a as f64) as i64)
            }
            (Value::Unsigned(a), Value::Unsigned(b)) => {
                Value::Unsigned((float_difference(*a, *b) / span * offset + *a as f64) as u64)
            }
            _ => Value::Null,
        }
    }
}

/// Replaces every null by a value.
#[must_use]
pub fn replace_nulls(column: &Column, value: &Value) -> Column {
    if column.null_count() == 0 {
        return column.clone();
    }
    let mut out = ColumnBuilder::new(column.data_type());
    for row in 0..column.len() {
        if column.is_null(row) {
            out.push(value);
        } else {
            out.push(&column.value(row));
        }
    }
    out.finish()
}

/// The length of the texts that [`fill_nulls`] copies into a column.
pub fn filled_text_bytes(column: &Column, fill: Fill) -> usize {
    if fill != Fill::Previous {
        return 0;
    }

    let mut previous_bytes = 0;
    let mut total = 0;
    for row in 0..column.len() {
        if column.is_null(row) {
            total += previous_bytes;
        } else {
            previous_bytes = column.text_bytes(row..row + 1);
        }
    }
    total
}

/// Fills the nulls in a result column. `fill(n)` replaces them with `n`, and `fill(previous)` with the value of the
/// previous row. Other fill modes leave them null.
pub fn fill_nulls(column: Column, fill: Fill, budget: &MemoryBudget) -> Result<Column, QueryError> {
    if column.null_count() == 0 {
        return Ok(column);
    }
    match fill {
        Fill::Null | Fill::None | Fill::Linear | Fill::Hold { .. } => Ok(column),
        Fill::Number(n) => match column.data_type() {
            // The number is shown even in a column of strings.
            Some(DataType::String | DataType::Tag | DataType::Boolean) => {
                Ok(column.fill_nulls_mixed(&fill_value(n)))
            }
            _ => fill_with_number(&column, n, budget),
        },
        Fill::Previous => {
            let mut last = None;
            let rows: UInt64Array = (0..column.len())
                .map(|row| {
                    if !column.is_null(row) {
                        last = Some(row as u64);
                    }
                    last
                })
                .collect();
            column.take(&rows)
        }
    }
}
