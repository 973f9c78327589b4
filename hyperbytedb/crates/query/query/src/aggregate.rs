//! Aggregates and selectors: they reduce the rows of a bucket to its values.

mod collect;
mod element;
mod fold;
mod followed;
mod follower;
mod meter;
mod reduce;
mod selector;
mod top;

use std::ops::Range;

use influxql::ast::DataType;

use crate::blocks::Block;
use crate::blocks::GroupSeries;
use crate::error::QueryError;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::scan::Percent;
use crate::window::TimeBuckets;
pub(crate) use reduce::spread;

pub(crate) use fold::BucketFolder;
pub(crate) use followed::{FollowedFunction, SeriesPoint};
pub(crate) use follower::{ConditionState, HoldRule, SeriesFollower};
pub(crate) use meter::{ReadingHistory, ReadingVisitor};

/// A function that reduces the rows of a bucket.
#[derive(Debug, Clone, PartialEq)]
pub enum ReduceFunction {
    Count,
    Sum,
    Mean,
    Min,
    Max,
    First,
    Last,
    Spread,
    Median,
    Mode,
    Stddev,
    Percentile(Percent),
    Distinct,
    CountDistinct,
    /// The largest `n` values, or the smallest if `bottom` is set. `by_columns` holds indices of auxiliary columns; if
    /// it is set, at most one row is selected for each combination of their values.
    Top {
        n: usize,
        bottom: bool,
        by_columns: Option<Vec<usize>>,
    },
    Sample(usize),
    /// Follows each series by itself, so it needs a [`SeriesFollower`] in place of a [`GroupReducer`].
    Followed(FollowedFunction),
    /// The area under the curve per `unit` nanoseconds. It interpolates between buckets, so it needs an
    /// `Integrator` in place of a [`GroupReducer`].
    Integral {
        unit: i64,
    },
    /// No reduction: returns every row.
    Rows,
}

impl ReduceFunction {
    /// The function's name in InfluxDB's error messages.
    fn name(&self) -> &'static str {
        match self {
            ReduceFunction::Count => "count",
            ReduceFunction::Sum => "sum",
            ReduceFunction::Mean => "mean",
            ReduceFunction::Min => "min",
            ReduceFunction::Max => "max",
            ReduceFunction::First => "first",
            ReduceFunction::Last => "last",
            ReduceFunction::Spread => "spread",
            ReduceFunction::Median => "median",
            ReduceFunction::Mode => "mode",
            ReduceFunction::Stddev => "stddev",
            ReduceFunction::Percentile(_) => "percentile",
            ReduceFunction::Distinct => "distinct",
            ReduceFunction::CountDistinct => "count",
            ReduceFunction::Top { bottom: false, .. } => "top",
            ReduceFunction::Top { bottom: true, .. } => "bottom",
            ReduceFunction::Sample(_) => "sample",
            ReduceFunction::Followed(function) => function.name(),
            ReduceFunction::Integral { .. } => "integral",
            ReduceFunction::Rows => "rows",
        }
    }

    /// The type of the results for values of the type `input`.
    #[must_use]
    pub fn result_type(&self, input: Option<DataType>) -> Option<DataType> {
        match self {
            ReduceFunction::Count | ReduceFunction::CountDistinct => Some(DataType::Integer),
            ReduceFunction::Mean
            | ReduceFunction::Median
            | ReduceFunction::Stddev
            | ReduceFunction::Integral { .. } => Some(DataType::Float),
            ReduceFunction::Followed(function) => function.result_type(input),
            _ => input,
        }
    }

    /// Checks that the function accepts values of a type.
    ///
    /// # Errors
    /// [`QueryError::Invalid`] with InfluxDB's message if it does not.
    pub fn check_type(&self, data_type: Option<DataType>) -> Result<(), QueryError> {
        if let ReduceFunction::Followed(function) = self {
            return function.check_type(data_type);
        }

        let is_unsupported = match data_type {
            Some(DataType::String) => !matches!(
                self,
                ReduceFunction::Count
                    | ReduceFunction::First
                    | ReduceFunction::Last
                    | ReduceFunction::Mode
                    | ReduceFunction::Distinct
                    | ReduceFunction::CountDistinct
                    | ReduceFunction::Sample(_)
                    | ReduceFunction::Rows
            ),
            Some(DataType::Boolean) => !matches!(
                self,
                ReduceFunction::Count
                    | ReduceFunction::First
                    | ReduceFunction::Last
                    | ReduceFunction::Min
                    | ReduceFunction::Max
                    | ReduceFunction::Mode
                    | ReduceFunction::Distinct
                    | ReduceFunction::CountDistinct
                    | ReduceFunction::Sample(_)
                    | ReduceFunction::Rows
            ),
            _ => false,
        };
        if is_unsupported {
            return Err(unsupported_type_error(self.name(), data_type));
        }
        Ok(())
    }
}

/// The error of a function that does not support a type.
pub fn unsupported_type_error(function: &str, data_type: Option<DataType>) -> QueryError {
    let kind = match data_type {
        Some(DataType::Boolean) => "boolean",
        Some(DataType::Integer) => "integer",
        Some(DataType::Unsigned) => "unsigned",
        Some(DataType::Float) => "float",
        _ => "string",
    };
    QueryError::Invalid(format!(
        "unsupported {function} iterator type: *query.{kind}InterruptIterator"
    ))
}

/// The input rows of a reducer. No value is null.
pub(crate) struct ReducerInput<'a> {
    pub times: &'a [i64],
    pub values: &'a Column,
    pub aux: &'a [Column],
}

/// Reduces rows, one bucket after another.
pub(crate) trait Reducer: Send {
    /// Adds rows to the current bucket.
    fn push(&mut self, rows: &ReducerInput<'_>, range: Range<usize>) -> Result<(), QueryError>;
    /// Writes the bucket's values to `out` and resets the state for the next bucket.
    fn finish(&mut self, start: i64, out: &mut SeriesBuilder) -> Result<(), QueryError>;
}

/// Collects the values of a group.
#[derive(Debug)]
pub(crate) struct SeriesBuilder {
    times: Vec<i64>,
    values: ColumnBuilder,
    aux: Vec<ColumnBuilder>,
    text_bytes: usize,
}

impl SeriesBuilder {
    fn new(data_type: Option<DataType>, aux_count: usize) -> SeriesBuilder {
        SeriesBuilder {
            times: Vec::new(),
            values: ColumnBuilder::new(data_type),
            aux: (0..aux_count).map(|_| ColumnBuilder::new(None)).collect(),
            text_bytes: 0,
        }
    }

    pub(crate) fn push(&mut self, time: i64, value: &Value, aux: &[Value]) {
        self.times.push(time);
        self.values.push(value);
        for (index, builder) in self.aux.iter_mut().enumerate() {
            builder.push(aux.get(index).unwrap_or(&Value::Null));
        }
        self.text_bytes += value.heap_bytes() + aux.iter().map(Value::heap_bytes).sum::<usize>();
    }

    /// The memory of the rows in bytes. The times count twice, because later steps copy them.
    fn bytes(&self) -> usize {
        self.times.len() * (3 + self.aux.len()) * size_of::<i64>() + self.text_bytes
    }

    fn finish(self) -> GroupSeries {
        GroupSeries {
            times: self.times,
            values: self.values.finish(),
            aux: self.aux.into_iter().map(ColumnBuilder::finish).collect(),
        }
    }
}

/// Reduces the rows of one group, bucket by bucket.
pub(crate) struct GroupReducer {
    reducer: Box<dyn Reducer>,
    buckets: TimeBuckets,
    out: SeriesBuilder,
    /// The memory of `out`.
    memory: Reservation,
    /// Start and end of the current bucket.
    current_bucket: Option<(i64, i64)>,
    /// The indices of the value column and of the auxiliary columns in a block.
    value_column: usize,
    aux_columns: Vec<usize>,
}

impl GroupReducer {
    /// `data_type` is the type of the input values.
    pub fn new(
        function: &ReduceFunction,
        data_type: Option<DataType>,
        buckets: TimeBuckets,
        value_column: usize,
        aux_columns: Vec<usize>,
        budget: &MemoryBudget,
    ) -> GroupReducer {
        GroupReducer {
            reducer: element::new_reducer(function, data_type, buckets.ascending, budget),
            buckets,
            out: SeriesBuilder::new(function.result_type(data_type), aux_columns.len()),
            memory: budget.reservation(),
            current_bucket: None,
            value_column,
            aux_columns,
        }
    }

    /// Adds a block of the group. Rows without a value are skipped.
    pub fn push(&mut self, block: &Block) -> Result<(), QueryError> {
        let Some(column) = block.columns.get(self.value_column) else {
            return Ok(());
        };
        if column.null_count() == column.len() {
            return Ok(());
        }
        if column.null_count() > 0 {
            return self.push(&rows_with_value(block, column)?);
        }

        let aux: Vec<Column> = self
            .aux_columns
            .iter()
            .filter_map(|index| block.columns.get(*index).cloned())
            .collect();
        let rows = ReducerInput {
            times: &block.times,
            values: column,
            aux: &aux,
        };

        let mut from = 0;
        while from < rows.times.len() {
            // The row that opens a bucket always belongs to it. The range check below would miss a row at the latest
            // possible time, which equals the exclusive end of the last bucket.
            let min_rows = usize::from(self.current_bucket.is_none());
            let (start, end) = match self.current_bucket {
                Some(bucket) => bucket,
                None => self.buckets.window(rows.times[from]),
            };
            self.current_bucket = Some((start, end));

            let rest = &rows.times[from..];
            let bucket_rows = if self.buckets.every == 0 {
                rest.len()
            } else {
                rest.iter()
                    .take_while(|time| **time >= start && **time < end)
                    .count()
                    .max(min_rows)
            };
            if bucket_rows > 0 {
                self.reducer.push(&rows, from..from + bucket_rows)?;
            }

            from += bucket_rows;
            if from < rows.times.len() {
                self.close_bucket()?;
            }
        }
        Ok(())
    }

    fn close_bucket(&mut self) -> Result<(), QueryError> {
        if let Some((start, _)) = self.current_bucket.take() {
            self.reducer.finish(start, &mut self.out)?;
            self.memory.track(self.out.bytes())?;
        }
        Ok(())
    }

    /// Returns the values of all buckets.
    pub fn finish(mut self) -> Result<GroupSeries, QueryError> {
        self.close_bucket()?;
        Ok(self.out.finish())
    }
}

/// The rows of a block in which `column` is not null.
fn rows_with_value(block: &Block, column: &Column) -> Result<Block, QueryError> {
    let mask = (0..column.len()).map(|row| Some(!column.is_null(row)));
    block.filter(&mask.collect())
}

/// The values of the auxiliary columns at a row.
pub(crate) fn aux_values(rows: &ReducerInput<'_>, row: usize) -> Vec<Value> {
    rows.aux.iter().map(|column| column.value(row)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_includes_all_rows_across_clock_change() {
        const MINUTE: i64 = 60_000_000_000;
        // 2019-03-10, when clocks in New York go forward at 07:00 UTC.
        let day = 17_965 * 24 * 60 * MINUTE;
        let buckets = TimeBuckets {
            every: 90 * MINUTE,
            offset: -MINUTE,
            months: 0,
            timezone: time_zones::Zone::find("America/New_York"),
            time: crate::scan::TimeSpan::new(day, day + 24 * 60 * MINUTE),
            ascending: true,
        };
        let times: Vec<i64> = (0..1440).map(|minute| day + minute * MINUTE).collect();
        let block = Block {
            key: std::sync::Arc::default(),
            columns: vec![Column::Float(vec![1.0; times.len()].into())],
            times: times.into(),
        };
        let budget = MemoryBudget::new(&crate::tests::context());
        let mut reducer = GroupReducer::new(
            &ReduceFunction::Count,
            Some(DataType::Float),
            buckets,
            0,
            Vec::new(),
            &budget,
        );
        reducer.push(&block).expect("counted");
        let series = reducer.finish().expect("counted");
        let Column::Integer(counts) = series.values else {
            panic!("counts are integers");
        };
        assert_eq!(counts.values().iter().sum::<i64>(), 1440);
    }
}
