//! Functions that the query engine computes from the rows of a scan, without pushdown.

use std::sync::Arc;

use influxql::ast::DataType;

use super::{GroupStream, GroupValues, Grouping, LeafCall, fold};
use crate::aggregate::{GroupReducer, ReduceFunction};
use crate::blocks::GroupSeries;
use crate::blocks::{Block, BlockStream, PeekableBlocks};
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::plan::SelectPlan;
use crate::scan::{EndRows, ScanWindow, SeriesEnd, TimeSpan, TopN};
use crate::select::source::{ColumnRequest, RowRequest, ScanContext, read_rows};
use crate::transform::Integrator;
use crate::window::TimeBuckets;

/// Computes leaf calls that share a time range and buckets, using a single scan.
pub(super) fn compute_groups<'a>(
    select: &SelectPlan,
    leaves: &[&LeafCall],
    aux: &[ColumnRequest],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<GroupStream<'a>, QueryError> {
    let mut columns = DistinctList::default();
    let mut column_index = |column: &ColumnRequest| columns.insert(column.clone());
    let inputs: Vec<(LeafCall, usize)> = leaves
        .iter()
        .map(|leaf| ((*leaf).clone(), column_index(&leaf.input)))
        .collect();
    let aux: Vec<usize> = aux.iter().map(column_index).collect();

    let Some(first) = leaves.first() else {
        return Ok(Box::new(std::iter::empty()));
    };
    let request = RowRequest {
        columns: columns.into_vec(),
        dimensions: grouping.dimensions.clone(),
        time: first.buckets.time,
        kept_times: with_whole_added_buckets(&first.buckets, grouping.time),
        ascending: grouping.ascending,
        limit: None,
        interval: grouping.interval,
        allow_mixed_types: false,
        sorted_by_time: true,
        top_n: match inputs.as_slice() {
            [(leaf, field)] => top_n_for(leaf, *field),
            _ => None,
        },
        end_rows: match inputs.as_slice() {
            [(leaf, field)] => end_rows_for(leaf, *field),
            _ => None,
        },
    };

    if let Some(groups) = fold::compute_groups(select, &inputs, &request, scans)? {
        return Ok(groups);
    }

    let allowed_groups = grouping.groups.clone();
    let is_allowed = move |block: &Result<Block, QueryError>| match (&allowed_groups, block) {
        (Some(allowed_groups), Ok(block)) => allowed_groups.contains(&*block.key),
        _ => true,
    };
    let blocks = read_rows(select, &request, scans)?.filter(is_allowed);
    let blocks = Box::new(blocks);
    Ok(reduce_groups(blocks, inputs, aux, grouping, &scans.budget))
}

/// The range of a leaf, including all of each bucket that a transformation has added to the range of the statement.
/// The first bucket would otherwise be compared with only a part of the one before it.
fn with_whole_added_buckets(buckets: &TimeBuckets, statement_time: TimeSpan) -> TimeSpan {
    let mut time = buckets.time;
    if time.first < statement_time.first {
        time.first = buckets.window(time.first).0;
    }
    if time.last > statement_time.last {
        time.last = buckets.window(time.last).1.saturating_sub(1);
    }
    time
}

/// The rows that `top` and `bottom` need from each series when they have no tag arguments.
fn top_n_for(leaf: &LeafCall, field: usize) -> Option<TopN> {
    let ReduceFunction::Top {
        n,
        bottom,
        by_columns: None,
    } = leaf.function
    else {
        return None;
    };
    Some(TopN {
        field,
        count: n,
        bottom,
        window: match leaf.buckets.scan_window() {
            None => None,
            Some(ScanWindow::Fixed(interval)) => Some(interval),
            Some(ScanWindow::Calendar(_)) => return None,
        },
    })
}

/// The rows that `first` and `last` need from each group without `GROUP BY time`.
fn end_rows_for(leaf: &LeafCall, field: usize) -> Option<EndRows> {
    let end = match leaf.function {
        ReduceFunction::First => SeriesEnd::First,
        ReduceFunction::Last => SeriesEnd::Last,
        _ => return None,
    };
    (leaf.buckets.every == 0).then_some(EndRows { field, end })
}

/// Computes leaf calls from rows sorted by group and time. `inputs` pairs each call with the index of its value
/// column, and `aux` holds the indices of the auxiliary columns.
pub(super) fn reduce_groups<'a>(
    rows: BlockStream<'a>,
    inputs: Vec<(LeafCall, usize)>,
    aux: Vec<usize>,
    grouping: &Grouping,
    budget: &MemoryBudget,
) -> GroupStream<'a> {
    let mut input = PeekableBlocks::new(rows);
    let budget = budget.clone();
    let ascending = grouping.ascending;
    Box::new(std::iter::from_fn(move || {
        next_group(&mut input, &inputs, &aux, ascending, &budget).transpose()
    }))
}

/// Reads the next group in which any leaf has a value.
fn next_group(
    input: &mut PeekableBlocks<'_>,
    inputs: &[(LeafCall, usize)],
    aux: &[usize],
    ascending: bool,
    budget: &MemoryBudget,
) -> Result<Option<GroupValues>, QueryError> {
    while let Some(key) = input.peek_key()? {
        let mut states: Vec<LeafState> = inputs
            .iter()
            .map(|(leaf, column_index)| LeafState::new(leaf, *column_index, aux, budget))
            .collect();
        while let Some(block) = input.next_in_group(&key)? {
            budget.check()?;
            for state in &mut states {
                state.push(&block)?;
            }
        }
        let leaves = states
            .into_iter()
            .map(|state| state.finish()?.sorted(ascending))
            .collect::<Result<Vec<_>, _>>()?;
        if leaves.iter().any(|series| !series.times.is_empty()) {
            return Ok(Some(GroupValues {
                key: Arc::clone(&key),
                leaves,
            }));
        }
    }
    Ok(None)
}

/// The state of a leaf within a group.
enum LeafState {
    Reduce(Box<GroupReducer>),
    /// Returns the rows unchanged.
    Buffer(RowBuffer),
    Integral {
        column_index: usize,
        integrator: Box<Integrator>,
    },
}

struct RowBuffer {
    column_index: usize,
    data_type: Option<DataType>,
    times: Vec<i64>,
    values: Vec<Column>,
    memory: Reservation,
}

impl LeafState {
    fn new(
        leaf: &LeafCall,
        column_index: usize,
        aux: &[usize],
        budget: &MemoryBudget,
    ) -> LeafState {
        let data_type = leaf.input.data_type;
        match leaf.function {
            ReduceFunction::Rows => LeafState::Buffer(RowBuffer {
                column_index,
                data_type,
                times: Vec::new(),
                values: Vec::new(),
                memory: budget.reservation(),
            }),
            ReduceFunction::Integral { unit } => LeafState::Integral {
                column_index,
                integrator: Box::new(Integrator::new(unit, leaf.buckets, budget)),
            },
            _ => LeafState::Reduce(Box::new(GroupReducer::new(
                &leaf.function,
                data_type,
                leaf.buckets,
                column_index,
                aux.to_vec(),
                budget,
            ))),
        }
    }

    fn push(&mut self, block: &Block) -> Result<(), QueryError> {
        match self {
            LeafState::Reduce(reducer) => reducer.push(block),
            LeafState::Integral {
                column_index,
                integrator,
            } => match block.columns.get(*column_index) {
                Some(column) => integrator.push(&block.times, column),
                None => Ok(()),
            },
            LeafState::Buffer(buffer) => {
                let Some(column) = block.columns.get(buffer.column_index) else {
                    return Ok(());
                };
                // The times count twice, because the function that reads these rows copies them.
                let time_bytes = 2 * size_of_val(&*block.times);
                buffer.memory.grow(time_bytes + column.bytes())?;
                buffer.times.extend(block.times.iter());
                buffer.values.push(column.clone());
                Ok(())
            }
        }
    }

    fn finish(self) -> Result<GroupSeries, QueryError> {
        match self {
            LeafState::Reduce(reducer) => reducer.finish(),
            LeafState::Integral { integrator, .. } => Ok(integrator.finish()),
            LeafState::Buffer(buffer) => {
                let mut values = Column::concat(&buffer.values)?;
                if values.data_type().is_none() {
                    values = Column::nulls(buffer.data_type, values.len());
                }
                GroupSeries {
                    times: buffer.times,
                    values,
                    aux: Vec::new(),
                }
                .without_nulls()
            }
        }
    }
}
