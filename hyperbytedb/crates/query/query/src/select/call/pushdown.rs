//! Functions that are pushed down to the scan reader.

use std::collections::HashSet;
use std::sync::Arc;

use influxql::ast::{DataType, Expr};

use super::{GroupStream, GroupValues, Grouping, LeafCall, from_rows};
use crate::aggregate::{ReduceFunction, spread};
use crate::blocks::GroupSeries;
use crate::blocks::{Block, PeekableBlocks, read_all};
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::column_type;
use crate::plan::filter::{TableFilter, for_table};
use crate::plan::predicate;
use crate::plan::{PlanSource, SelectPlan, SourceTable};
use crate::scan::{AggregateCall, AggregateFunction, Scan, ScanOutput, ScanWindow};
use crate::scan_budget::ScanBudget;
use crate::select::source::{self, ScanContext, readable_field, tables_by_name};
use crate::window::MIN_TIME;

/// Returns true if the reader can compute a leaf call. It cannot if a source is a subquery, or if the values are cast
/// after reading. The statement must satisfy [`has_one_table_per_measurement`].
pub(super) fn is_pushable(select: &SelectPlan, leaf: &LeafCall) -> bool {
    let tables_only = select
        .sources
        .iter()
        .all(|source| matches!(source, PlanSource::Table(_)));
    let is_field = !matches!(leaf.input.data_type, None | Some(DataType::Tag));
    let is_supported = match &leaf.function {
        ReduceFunction::Percentile(percent) => has_numeric_input(leaf) && percent.can_have_value(),
        ReduceFunction::Stddev
        | ReduceFunction::Median
        | ReduceFunction::CountDistinct
        | ReduceFunction::Mode => has_numeric_input(leaf),
        other => !reader_functions(other).is_empty(),
    };
    let needs_cast = |source: &PlanSource| match (source, leaf.input.data_type) {
        (PlanSource::Table(table), Some(data_type @ (DataType::Integer | DataType::Unsigned))) => {
            readable_field(table, &leaf.input.name, data_type)
                .is_some_and(|field| column_type(field.field_type) != data_type)
        }
        _ => false,
    };
    tables_only && is_field && !select.sources.iter().any(needs_cast) && is_supported
}

/// Returns true if each measurement of a statement has only one table. A reader cannot combine several.
pub(super) fn has_one_table_per_measurement(select: &SelectPlan) -> bool {
    let mut measurements = HashSet::new();
    select.sources.iter().all(|source| match source {
        PlanSource::Table(table) => measurements.insert(&table.name.measurement),
        PlanSource::Subquery(_) => true,
    })
}

/// Returns true if the pushed-down call may need much more memory than a row scan.
fn needs_more_memory(leaf: &LeafCall) -> bool {
    let functions = reader_functions(&leaf.function);
    matches!(leaf.function, ReduceFunction::Top { .. })
        || matches!(leaf.buckets.scan_window(), Some(ScanWindow::Calendar(_)))
        || functions
            .iter()
            .any(|function| !function.has_constant_state())
}

fn has_numeric_input(leaf: &LeafCall) -> bool {
    matches!(
        leaf.input.data_type,
        Some(DataType::Float | DataType::Integer | DataType::Unsigned)
    )
}

/// The reader's aggregates that are needed to compute a function.
fn reader_functions(function: &ReduceFunction) -> Vec<AggregateFunction> {
    match function {
        ReduceFunction::Count => vec![AggregateFunction::Count],
        ReduceFunction::Sum => vec![AggregateFunction::CheckedSum],
        ReduceFunction::Mean => vec![AggregateFunction::Mean],
        ReduceFunction::Min => vec![AggregateFunction::Min],
        ReduceFunction::Max => vec![AggregateFunction::Max],
        ReduceFunction::First => vec![AggregateFunction::First],
        ReduceFunction::Last => vec![AggregateFunction::Last],
        ReduceFunction::Spread => vec![AggregateFunction::Max, AggregateFunction::Min],
        ReduceFunction::Stddev => vec![AggregateFunction::Stddev],
        ReduceFunction::Median => vec![AggregateFunction::Median],
        ReduceFunction::Percentile(percent) => vec![AggregateFunction::Percentile(*percent)],
        ReduceFunction::Mode => vec![AggregateFunction::Mode, AggregateFunction::Count],
        ReduceFunction::CountDistinct => vec![AggregateFunction::CountDistinct],
        // The caller also groups by the tag arguments, so only the extreme value of each group is needed.
        ReduceFunction::Top {
            by_columns: Some(_),
            bottom,
            ..
        } => vec![if *bottom {
            AggregateFunction::Min
        } else {
            AggregateFunction::Max
        }],
        _ => Vec::new(),
    }
}

/// Returns true if the time of the selected point is needed. `top` always needs it; other selectors need it only
/// without `GROUP BY time`.
fn needs_time(leaf: &LeafCall) -> bool {
    let is_top = matches!(leaf.function, ReduceFunction::Top { .. });
    let is_selector = || {
        matches!(
            leaf.function,
            ReduceFunction::Min
                | ReduceFunction::Max
                | ReduceFunction::First
                | ReduceFunction::Last
                | ReduceFunction::Percentile(_)
        )
    };
    is_top || (leaf.buckets.every == 0 && is_selector())
}

/// The position of a leaf's values among the columns of the result.
enum LeafColumns {
    /// The table lacks the field, so there is no column.
    Missing(Option<DataType>),
    Value(usize),
    /// A value, followed by the time of its point.
    ValueAndTime(usize),
    /// The first column minus the second.
    Difference(usize, usize),
}

/// Pushes leaf calls that share a time range and buckets down to the reader.
pub(super) fn compute_groups<'a>(
    select: &SelectPlan,
    leaves: &[&LeafCall],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<GroupStream<'a>, QueryError> {
    let tables = tables_by_name(select, grouping.ascending);
    let leaves: Vec<LeafCall> = leaves.iter().map(|leaf| (*leaf).clone()).collect();
    let select = select.clone();
    let scans = scans.clone();
    let grouping = grouping.clone();
    let table_groups = move |table: SourceTable| -> GroupStream<'a> {
        let compute_from_rows = |table: SourceTable| -> GroupStream<'a> {
            let table_plan = select.with_sources(vec![PlanSource::Table(table)]);
            let leaves: Vec<&LeafCall> = leaves.iter().collect();
            let groups = from_rows::compute_groups(&table_plan, &leaves, &[], &grouping, &scans);
            groups.unwrap_or_else(|error| Box::new(std::iter::once(Err(error))))
        };
        match push_down_table(
            &table,
            select.condition.as_ref(),
            &leaves,
            &grouping,
            &scans,
        ) {
            Ok(Some(groups)) => groups,
            Ok(None) => compute_from_rows(table),
            // The reader holds the values of all buckets at once. A scan of the rows needs less memory.
            Err(QueryError::MemoryLimit { .. }) if leaves.iter().any(needs_more_memory) => {
                compute_from_rows(table)
            }
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    };
    Ok(Box::new(
        tables.into_iter().flatten().flat_map(table_groups),
    ))
}

/// Pushes the leaf calls down to the reader for one table. Returns `None` if the reader found no result for a bucket
/// that has rows. The caller must then compute the calls from the rows.
fn push_down_table<'a>(
    table: &SourceTable,
    condition: Option<&Expr>,
    leaves: &[LeafCall],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<Option<GroupStream<'a>>, QueryError> {
    let filter = match for_table(condition, table)? {
        TableFilter::MatchNone => return Ok(Some(Box::new(std::iter::empty()))),
        TableFilter::MatchAll => None,
        TableFilter::Where(expr) => Some(predicate::translate(expr)?),
    };

    let (calls, leaf_columns, value_count_pairs) = plan_reader_calls(table, leaves);
    let first = match leaves.first() {
        Some(first) if !calls.is_empty() => first,
        _ => return Ok(Some(Box::new(std::iter::empty()))),
    };

    let scan = Scan {
        table: table.name.clone(),
        time: first.buckets.time,
        filter,
        dimensions: grouping.dimensions.clone(),
        descending: !grouping.ascending,
        output: ScanOutput::Aggregates {
            window: first.buckets.scan_window(),
            calls,
        },
    };
    let mut blocks = source::run_scan(&scan, scans)?;

    if !value_count_pairs.is_empty() {
        let (buffered, memory) = read_all(blocks, &scans.budget)?;
        let has_missing_value = |block: &Block| {
            let column = |index: &usize| block.columns.get(*index);
            let mut pairs = value_count_pairs
                .iter()
                .map(|(value, count)| (column(value), column(count)));
            pairs.any(|(value, count)| {
                let nulls = |column: Option<&Column>| column.map_or(0, Column::null_count);
                nulls(value) > nulls(count)
            })
        };
        if buffered.iter().any(has_missing_value) {
            return Ok(None);
        }
        blocks = Box::new(memory.attach(buffered.into_iter().map(Ok)));
    }

    let mut blocks = PeekableBlocks::new(blocks);
    let budget = scans.budget.scan_budget();
    let unbounded = first.buckets.every == 0 && first.buckets.time.first <= MIN_TIME;
    Ok(Some(Box::new(std::iter::from_fn(move || {
        let next_group = || -> Result<Option<GroupValues>, QueryError> {
            let Some(key) = blocks.peek_key()? else {
                return Ok(None);
            };
            // The reader has reserved the memory of these blocks.
            let mut group_blocks = Vec::new();
            while let Some(block) = blocks.next_in_group(&key)? {
                group_blocks.push(block);
            }

            let block = crate::blocks::concat(&group_blocks)?;
            let Some(block) = block else { return Ok(None) };
            let leaves = leaf_columns
                .iter()
                .map(|columns| extract_series(&block, columns, unbounded, &budget))
                .collect::<Result<_, _>>()?;
            Ok(Some(GroupValues {
                key: Arc::clone(&key),
                leaves,
            }))
        };
        let mut next_group = next_group;
        next_group().transpose()
    }))))
}

/// Returns the calls for the reader, the position of each leaf's values, and a list of (value, count) column pairs.
/// There is one pair for each function that may have no result in a bucket that has rows.
#[allow(clippy::type_complexity)]
fn plan_reader_calls(
    table: &SourceTable,
    leaves: &[LeafCall],
) -> (Vec<AggregateCall>, Vec<LeafColumns>, Vec<(usize, usize)>) {
    let mut calls = DistinctList::default();
    // The index of each call's first column, followed by the total number of columns.
    let mut offsets = vec![0];
    let mut leaf_columns = Vec::new();
    let mut value_count_pairs = Vec::new();

    for leaf in leaves {
        let field = leaf
            .input
            .data_type
            .and_then(|data_type| readable_field(table, &leaf.input.name, data_type));
        let Some(field) = field else {
            leaf_columns.push(LeafColumns::Missing(leaf.result_type()));
            continue;
        };

        let with_time = needs_time(leaf);
        let mut columns = reader_functions(&leaf.function)
            .into_iter()
            .map(|function| {
                let call = AggregateCall {
                    function,
                    field: field.clone(),
                    with_time: with_time && function != AggregateFunction::Count,
                };
                let width = 1 + usize::from(call.with_time);
                let index = calls.insert(call);
                if index + 1 == offsets.len() {
                    offsets.push(offsets[index] + width);
                }
                offsets[index]
            });

        let first = columns.next();
        let mut second = columns.next();
        if leaf.function != ReduceFunction::Spread
            && let (Some(value), Some(count)) = (first, second.take())
        {
            value_count_pairs.push((value, count));
        }
        leaf_columns.push(match (first, second) {
            (Some(value), None) if with_time => LeafColumns::ValueAndTime(value),
            (Some(value), None) => LeafColumns::Value(value),
            (Some(max), Some(min)) => LeafColumns::Difference(max, min),
            (None, _) => LeafColumns::Missing(leaf.result_type()),
        });
    }
    (calls.into_vec(), leaf_columns, value_count_pairs)
}

fn extract_series(
    block: &Block,
    columns: &LeafColumns,
    unbounded: bool,
    budget: &ScanBudget,
) -> Result<GroupSeries, QueryError> {
    let column =
        |index: usize| {
            block.columns.get(index).cloned().ok_or_else(|| {
                QueryError::Internal("scan reader returned too few columns".to_owned())
            })
        };
    let mut times: Vec<i64> = block.times.to_vec();
    let values = match columns {
        LeafColumns::Missing(data_type) => return Ok(GroupSeries::empty(*data_type, 0)),
        LeafColumns::Value(index) => column(*index)?,
        LeafColumns::ValueAndTime(index) => {
            if let Column::Integer(point_times) = column(index + 1)? {
                times = point_times.values().to_vec();
            }
            column(*index)?
        }
        LeafColumns::Difference(max, min) => spreads(&column(*min)?, &column(*max)?, budget)?,
    };
    if unbounded && !matches!(columns, LeafColumns::ValueAndTime(_)) {
        times.fill(MIN_TIME);
    }
    GroupSeries {
        times,
        values,
        aux: Vec::new(),
    }
    .without_nulls()
}

fn spreads(min: &Column, max: &Column, budget: &ScanBudget) -> Result<Column, QueryError> {
    let mut out = ColumnBuilder::new(max.data_type());
    for row in 0..max.len() {
        out.push(&spread(&min.value(row), &max.value(row), budget)?);
    }
    Ok(out.finish())
}
