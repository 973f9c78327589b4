//! Functions that are computed here from the rows of a scan.

use std::sync::Arc;

use influxql::ast::DataType;

use super::{Group, Grouping, Groups, Leaf};
use crate::aggregate::{Ending, Function, GroupReducer};
use crate::blocks::Series;
use crate::blocks::{Block, Blocks, Peeked};
use crate::budget::Budget;
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::plan::Select;
use crate::scan::Best;
use crate::select::source::{Request, ScanContext, Want, rows};

/// Computes leaves with the same time range and buckets from one scan.
pub(super) fn groups<'a>(
    select: &Select,
    leaves: &[&Leaf],
    aux: &[Want],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<Groups<'a>, QueryError> {
    let mut wants = DistinctList::default();
    let mut place_of = |want: &Want| wants.insert(want.clone());
    let inputs: Vec<(Leaf, usize)> = leaves
        .iter()
        .map(|leaf| ((*leaf).clone(), place_of(&leaf.input)))
        .collect();
    let drivers = inputs
        .iter()
        .filter(|(leaf, _)| leaf.function != Function::Rows)
        .map(|(_, place)| *place)
        .collect();
    let aux: Vec<usize> = aux.iter().map(place_of).collect();
    let Some(first) = leaves.first() else {
        return Ok(Box::new(std::iter::empty()));
    };
    let request = Request {
        wants: wants.into_vec(),
        dimensions: grouping.dimensions.clone(),
        time: first.buckets.time,
        ascending: grouping.ascending,
        limit: None,
        interval: grouping.interval,
        keeps_types: false,
        by_time: true,
        within: match first.buckets.every {
            0 => drivers,
            _ => Vec::new(),
        },
        best: match inputs.as_slice() {
            [(leaf, field)] => best_of(leaf, *field),
            _ => None,
        },
    };
    let wanted = grouping.groups.clone();
    let is_wanted = move |block: &Result<Block, QueryError>| match (&wanted, block) {
        (Some(wanted), Ok(block)) => wanted.contains(&*block.key),
        _ => true,
    };
    let blocks = rows(select, &request, scans)?.filter(is_wanted);
    let blocks = Box::new(blocks);
    Ok(reduced(blocks, inputs, aux, grouping, &scans.budget))
}

/// The rows that `top` and `bottom` need from each series if no tags keep their values apart.
fn best_of(leaf: &Leaf, field: usize) -> Option<Best> {
    let Function::Top {
        n,
        bottom,
        by: None,
    } = leaf.function
    else {
        return None;
    };
    Some(Best {
        field,
        count: n,
        least: bottom,
        window: leaf.buckets.as_scan_window()?,
    })
}

/// Computes leaves from rows sorted by group and time. `inputs` and `aux` are the column indices of the leaves' values
/// and of the companions.
pub(super) fn reduced<'a>(
    rows: Blocks<'a>,
    inputs: Vec<(Leaf, usize)>,
    aux: Vec<usize>,
    grouping: &Grouping,
    budget: &Budget,
) -> Groups<'a> {
    let mut input = Peeked::new(rows);
    let budget = budget.clone();
    let ascending = grouping.ascending;
    let mut endings = vec![grouping.ending.clone(); inputs.len()];
    Box::new(std::iter::from_fn(move || {
        next_group(&mut input, &inputs, &aux, &mut endings, ascending, &budget).transpose()
    }))
}

/// Reads the next group in which any leaf has a value.
fn next_group(
    input: &mut Peeked<'_>,
    inputs: &[(Leaf, usize)],
    aux: &[usize],
    endings: &mut [Ending],
    ascending: bool,
    budget: &Budget,
) -> Result<Option<Group>, QueryError> {
    while let Some(key) = input.key()? {
        let mut states: Vec<State> = inputs
            .iter()
            .zip(&*endings)
            .map(|((leaf, place), ending)| State::new(leaf, *place, aux, ending, budget))
            .collect();
        while let Some(block) = input.take_of(&key)? {
            budget.check()?;
            for state in &mut states {
                state.push(&block)?;
            }
        }
        let leaves = states
            .into_iter()
            .zip(&mut *endings)
            .map(|(state, ending)| state.finish(ending)?.sorted(ascending))
            .collect::<Result<Vec<_>, _>>()?;
        if leaves.iter().any(|series| !series.times.is_empty()) {
            return Ok(Some(Group {
                key: Arc::clone(&key),
                leaves,
            }));
        }
    }
    Ok(None)
}

/// The state of a leaf within a group.
enum State {
    Reduce(Box<GroupReducer>),
    /// Returns the rows unchanged.
    Keep(Keep),
}

struct Keep {
    place: usize,
    data_type: Option<DataType>,
    times: Vec<i64>,
    values: Vec<Column>,
    held: usize,
    budget: Budget,
}

impl State {
    fn new(leaf: &Leaf, place: usize, aux: &[usize], ending: &Ending, budget: &Budget) -> State {
        let data_type = leaf.input.data_type;
        if leaf.function == Function::Rows {
            return State::Keep(Keep {
                place,
                data_type,
                times: Vec::new(),
                values: Vec::new(),
                held: 0,
                budget: budget.clone(),
            });
        }
        State::Reduce(Box::new(GroupReducer::new(
            &leaf.function,
            data_type,
            leaf.buckets,
            place,
            aux.to_vec(),
            ending.clone(),
            budget,
        )))
    }

    fn push(&mut self, block: &Block) -> Result<(), QueryError> {
        match self {
            State::Reduce(reducer) => reducer.push(block),
            State::Keep(keep) => {
                let Some(column) = block.columns.get(keep.place) else {
                    return Ok(());
                };
                let bytes = block.len() * 8 + column.bytes();
                keep.budget.hold(bytes)?;
                keep.held += bytes;
                keep.times.extend(block.times.iter());
                keep.values.push(column.clone());
                Ok(())
            }
        }
    }

    fn finish(self, ending: &mut Ending) -> Result<Series, QueryError> {
        match self {
            State::Reduce(reducer) => {
                let (series, after) = reducer.finish()?;
                *ending = after;
                Ok(series)
            }
            State::Keep(keep) => {
                let mut values = Column::concat(&keep.values)?;
                if values.data_type().is_none() {
                    values = Column::nulls(keep.data_type, values.len());
                }
                keep.budget.release(keep.held);
                Series {
                    times: keep.times,
                    values,
                    aux: Vec::new(),
                }
                .without_nulls()
            }
        }
    }
}
