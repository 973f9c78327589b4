//! Validates the engine's request for rows, and translates it for the reader.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{ArrayRef, Float64Array};
use arrow_schema::{DataType, Field, Schema, TimeUnit};
use points::FieldType;
use query::expression::TextPattern;
use query::read::{
    NewestPoints, PartialAggregates, PointOrder, TableCall, TableColumn, TablePeriod, TableRange,
    TopPoints,
};
use query::scan::{AggregateCall, AggregateFunction, BucketInterval, FieldComparison};
use query::scan_stats::Pushdown;
use sql_protocol::{
    FieldCondition, OpenScan, PartialCall, PartialFunction, Period, ScanRange, TopRows,
};
use storage::{SeriesFilter, TimeSpan, arrow_type};

use super::fields::exact_comparison;
use crate::error::SqlError;
use crate::table::SqlColumn;

/// Splitting ranges into disjoint segments takes quadratic time. With more ranges than this, all rows are sent.
const RANGES_MAX: usize = 1024;
const PERIODS_MAX: usize = 1024;
/// One for each end of the series.
const TOP_ROWS_MAX: usize = 2;
/// A scan compiles only so many patterns, and ignores the others.
const PATTERNS_MAX: usize = 128;
/// The same for conditions on fields, and for the alternatives in each.
const COMPARISONS_MAX: usize = 64;

pub(super) struct ScanRequest {
    pub columns: Vec<TableColumn>,
    pub ranges: Vec<TableRange>,
    pub newest: Vec<NewestPoints>,
    pub partials: Option<PartialAggregates>,
    /// The position of each sum as a float in the stream, with that of its count.
    float_sums: Vec<(usize, usize)>,
    pub top: Vec<TopPoints>,
    pub comparisons: Vec<Vec<FieldComparison>>,
}

impl ScanRequest {
    pub fn new(request: &OpenScan, table: &[SqlColumn], threads: usize) -> Result<Self, SqlError> {
        let calls = request.partials.as_ref().map_or(&[][..], |p| &p.calls);
        let distinct_calls: HashSet<_> = calls.iter().map(|c| (c.function(), c.column)).collect();
        let distinct_columns: HashSet<_> = request.columns.iter().collect();
        let count = request.columns.len() + calls.len();
        if count == 0 || distinct_columns.len() + distinct_calls.len() < count {
            return Err(SqlError::protocol("a scan needs distinct columns"));
        }
        let columns = (request.columns.iter()).map(|index| find_column(table, *index).cloned());
        let mut scan = Self {
            columns: columns.collect::<Result<_, _>>()?,
            ranges: Vec::new(),
            newest: Vec::new(),
            partials: None,
            float_sums: float_sums(calls, request.columns.len())?,
            top: (request.top.iter())
                .map(|top| top_points(top, request, table))
                .collect::<Result<_, _>>()?,
            comparisons: field_comparisons(request, table)?,
        };
        scan.add_ranges(request, table)?;
        if let Some(partials) = &request.partials {
            if partials.periods.len() > PERIODS_MAX {
                return Err(SqlError::protocol("partial aggregates have invalid cells"));
            }

            let key_count = (scan.columns.iter())
                .take_while(|column| !matches!(column, TableColumn::Field(_)))
                .count();
            scan.columns.truncate(key_count);
            let calls = request.columns[key_count..]
                .iter()
                .map(|&column| PartialCall {
                    function: PartialFunction::Min.into(),
                    column,
                })
                .chain(calls.iter().copied())
                .map(|call| aggregate_call(call, table));
            scan.partials = Some(PartialAggregates {
                keys: scan.columns.clone(),
                calls: calls.collect::<Result<_, _>>()?,
                periods: partials.periods.iter().map(table_period).collect(),
                max_threads: threads.max(1),
            });
        }
        Ok(scan)
    }

    fn add_ranges(&mut self, request: &OpenScan, table: &[SqlColumn]) -> Result<(), SqlError> {
        let mut translator = RangeTranslator {
            table,
            patterns: 0,
            has_widened: false,
        };
        let newest_ranges = request.newest.iter().map(|rows| rows.ranges.len().max(1));
        if request.ranges.len() + newest_ranges.sum::<usize>() > RANGES_MAX {
            self.ranges = translator.ranges(&[ScanRange::ALL])?;
            self.top.clear();
            return Ok(());
        }
        self.ranges = translator.ranges(&request.ranges)?;
        if translator.has_widened {
            // The top points might be among those that the engine discards.
            self.top.clear();
        }
        for newest in &request.newest {
            let ranges = translator.ranges(&newest.ranges)?;
            if translator.has_widened {
                // The newest points might be among those that the engine discards.
                self.ranges.extend(ranges);
            } else {
                let count = newest.count.max(1) as usize;
                self.newest.push(NewestPoints { ranges, count });
            }
        }
        Ok(())
    }

    pub fn pushdown(&self) -> impl Iterator<Item = Pushdown> {
        let plain = match self.partials {
            Some(_) => Pushdown::Aggregates,
            None if !self.top.is_empty() => Pushdown::TopRows,
            None => Pushdown::Rows,
        };
        let plain = (!self.ranges.is_empty()).then_some(plain);
        let newest = (!self.newest.is_empty()).then_some(Pushdown::NewestRows);
        plain.into_iter().chain(newest)
    }

    /// Turns a batch of the reader into one of the stream. The reader has no sums of integers as floats, so those are
    /// its means times their counts.
    pub fn complete(&self, mut arrays: Vec<ArrayRef>) -> Vec<ArrayRef> {
        for &(sum, count) in &self.float_sums {
            let means = arrays[sum].as_primitive::<Float64Type>();
            let pairs = means.iter().zip(arrays[count].as_primitive::<Int64Type>());
            let sums = pairs.map(|(mean, count)| Some(mean? * count? as f64));
            arrays[sum] = Arc::new(sums.collect::<Float64Array>());
        }
        arrays
    }

    /// The columns of the stream, which are named by their positions.
    pub fn schema(&self) -> Schema {
        let time = DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()));
        let columns = self.columns.iter().map(|column| match column {
            TableColumn::Time => (time.clone(), false),
            TableColumn::Tag(_) => {
                let tag = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
                (tag, false)
            }
            TableColumn::Field(field) => (arrow_type(field.field_type), true),
        });
        let calls = self.partials.iter().flat_map(|partials| &partials.calls);
        let calls = calls.map(|call| match call {
            TableCall::Field(call) if call.function == AggregateFunction::Mean => {
                (DataType::Float64, true)
            }
            TableCall::Field(call) if call.function != AggregateFunction::Count => {
                (arrow_type(call.field.field_type), true)
            }
            TableCall::Field(_) | TableCall::Points => (DataType::Int64, true),
            TableCall::FirstTime | TableCall::LastTime => (time.clone(), false),
        });
        let field = |(index, (data_type, is_nullable)): (usize, (DataType, bool))| {
            Field::new(index.to_string(), data_type, is_nullable)
        };
        Schema::new(
            columns
                .chain(calls)
                .enumerate()
                .map(field)
                .collect::<Vec<_>>(),
        )
    }
}

/// The calls follow `first` other columns.
fn float_sums(calls: &[PartialCall], first: usize) -> Result<Vec<(usize, usize)>, SqlError> {
    let positions = |function| {
        (first..)
            .zip(calls)
            .filter(move |(_, call)| call.function() == function)
    };
    let with_count = |(position, sum): (usize, &PartialCall)| {
        let (count, _) = positions(PartialFunction::Count)
            .find(|(_, count)| count.column == sum.column)
            .ok_or_else(|| SqlError::protocol("a sum as a float needs its count"))?;
        Ok((position, count))
    };
    positions(PartialFunction::FloatSum)
        .map(with_count)
        .collect()
}

fn find_column(columns: &[SqlColumn], index: u32) -> Result<&TableColumn, SqlError> {
    let column = columns.get(index as usize).map(|column| &column.source);
    column.ok_or_else(|| SqlError::protocol(format!("there is no column {index}")))
}

fn top_points(
    top: &TopRows,
    request: &OpenScan,
    table: &[SqlColumn],
) -> Result<TopPoints, SqlError> {
    let invalid = || SqlError::protocol("the scan cannot have these top rows");
    let is_valid = request.top.len() <= TOP_ROWS_MAX
        && top.required_fields.len().max(top.sought_fields.len()) <= request.columns.len()
        && request.newest.is_empty()
        && request.partials.is_none();
    if !is_valid {
        return Err(invalid());
    }

    let requested_field = |index: &u32| match find_column(table, *index)? {
        TableColumn::Field(field) if request.columns.contains(index) => Ok(field.clone()),
        _ => Err(invalid()),
    };
    let requested_fields = |indexes: &[u32]| {
        let fields = indexes.iter().map(requested_field);
        fields.collect::<Result<Vec<_>, _>>()
    };
    let order = match find_column(table, top.column)? {
        TableColumn::Time => PointOrder::Time {
            sought_fields: requested_fields(&top.sought_fields)?,
        },
        _ if top.sought_fields.is_empty() => PointOrder::Field(requested_field(&top.column)?),
        _ => return Err(invalid()),
    };
    Ok(TopPoints {
        order,
        count: top.count.max(1) as usize,
        is_ascending: top.is_ascending,
        required_fields: requested_fields(&top.required_fields)?,
        is_across_series: top.is_across_series,
    })
}

/// Leaves out a whole list of alternatives unless the reader can test each of them.
fn field_comparisons(
    request: &OpenScan,
    table: &[SqlColumn],
) -> Result<Vec<Vec<FieldComparison>>, SqlError> {
    let are_allowed =
        request.newest.is_empty() && request.partials.is_none() && request.top.is_empty();
    let translate = |condition: &FieldCondition| match find_column(table, condition.column)? {
        TableColumn::Field(field) if are_allowed && request.columns.contains(&condition.column) => {
            Ok(exact_comparison(field, condition))
        }
        _ => Err(SqlError::protocol(
            "the scan cannot have these conditions on fields",
        )),
    };

    let mut comparisons = Vec::new();
    for alternatives in request.fields.iter().take(COMPARISONS_MAX) {
        if (1..=COMPARISONS_MAX).contains(&alternatives.conditions.len()) {
            let translated: Option<Vec<_>> = alternatives
                .conditions
                .iter()
                .map(translate)
                .collect::<Result<_, _>>()?;
            comparisons.extend(translated);
        }
    }
    Ok(comparisons)
}

fn aggregate_call(call: PartialCall, table: &[SqlColumn]) -> Result<TableCall, SqlError> {
    let function = match call.function() {
        PartialFunction::Points => return Ok(TableCall::Points),
        PartialFunction::FirstTime => return Ok(TableCall::FirstTime),
        PartialFunction::LastTime => return Ok(TableCall::LastTime),
        PartialFunction::Count => AggregateFunction::Count,
        PartialFunction::Sum => AggregateFunction::CheckedSum,
        PartialFunction::WrappingSum => AggregateFunction::Sum,
        // See `ScanRequest::complete`.
        PartialFunction::FloatSum => AggregateFunction::Mean,
        PartialFunction::Min => AggregateFunction::Min,
        PartialFunction::Max => AggregateFunction::Max,
    };
    match find_column(table, call.column)? {
        TableColumn::Field(field)
            if function == AggregateFunction::Count
                || !matches!(field.field_type, FieldType::String | FieldType::Boolean) =>
        {
            Ok(TableCall::Field(AggregateCall {
                function,
                field: field.clone(),
                with_time: false,
            }))
        }
        _ => Err(SqlError::protocol(format!(
            "column {} cannot be aggregated",
            call.column
        ))),
    }
}

fn table_period(period: &Period) -> TablePeriod {
    TablePeriod {
        time: TimeSpan::new(period.min_time, period.max_time),
        buckets: (period.bucket_ns > 0).then_some(BucketInterval {
            every: period.bucket_ns,
            offset: 0,
        }),
    }
}

struct RangeTranslator<'a> {
    table: &'a [SqlColumn],
    /// The number of patterns so far.
    patterns: usize,
    /// Whether a condition was left out. The engine applies it anyway.
    has_widened: bool,
}

impl RangeTranslator<'_> {
    fn ranges(&mut self, ranges: &[ScanRange]) -> Result<Vec<TableRange>, SqlError> {
        ranges.iter().map(|range| self.range(range)).collect()
    }

    fn range(&mut self, range: &ScanRange) -> Result<TableRange, SqlError> {
        let mut filters = Vec::new();
        for condition in &range.tags {
            let TableColumn::Tag(key) = find_column(self.table, condition.column)? else {
                return Err(SqlError::protocol(format!(
                    "column {} is not a tag",
                    condition.column
                )));
            };
            let equal = |value: &String| SeriesFilter::Equal {
                key: key.clone(),
                value: value.clone(),
            };
            let filter = match &condition.pattern {
                Some(pattern) => self.pattern_filter(key, pattern),
                None => Some(SeriesFilter::Or(
                    condition.values.iter().map(equal).collect(),
                )),
            };
            self.has_widened |= filter.is_none();
            filters.extend(filter.map(|filter| filter.negated_unless(!condition.is_negated)));
        }
        Ok(TableRange {
            time: TimeSpan::new(range.min_time, range.max_time),
            series: (!filters.is_empty()).then_some(SeriesFilter::And(filters)),
        })
    }

    /// `None` if the pattern is invalid or too large, or one too many. ClickHouse reports an invalid one.
    fn pattern_filter(&mut self, key: &str, pattern: &str) -> Option<SeriesFilter> {
        self.patterns += 1;
        if self.patterns > PATTERNS_MAX {
            return None;
        }
        Some(SeriesFilter::Match {
            key: key.to_string(),
            pattern: TextPattern::new(pattern).ok()?.for_index(),
        })
    }
}
