//! Functions that the reader computes.

use std::collections::HashSet;
use std::sync::Arc;

use influxql::ast::{DataType, Expr};

use super::{Group, Grouping, Groups, Leaf, scanned};
use crate::aggregate::Function;
use crate::blocks::Series;
use crate::blocks::{Block, Peeked};
use crate::distinct::DistinctList;
use crate::error::QueryError;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;
use crate::plan::filter::{Filter, for_table};
use crate::plan::{Select, Source, Table};
use crate::scan::{Aggregate, AggregateFunction, FieldType, Output, Scan};
use crate::select::source::{self, ScanContext, readable, tables_by_name};
use crate::window::MIN_TIME;

/// Returns true if a reader can compute a leaf over the sources of a statement that [`has_single_tables`]. This
/// excludes subqueries, values that are cast after reading, and buckets that a clock change moves.
pub(super) fn is_pushable(select: &Select, leaf: &Leaf) -> bool {
    let tables_only = select
        .sources
        .iter()
        .all(|source| matches!(source, Source::Table(_)));
    let field = !matches!(leaf.input.data_type, None | Some(DataType::Tag));
    let known = match &leaf.function {
        // Whether a bucket without a value ends the output depends on all tables.
        Function::Percentile(percent) => {
            let is_alone = || percent.has_values() && select.sources.len() == 1;
            is_number(leaf) && (percent.always_has_a_value() || is_alone())
        }
        Function::Stddev | Function::Median | Function::CountDistinct | Function::Mode => {
            is_number(leaf)
        }
        other => !functions(other).is_empty(),
    };
    let truncated = |source: &Source| match (source, leaf.input.data_type) {
        (Source::Table(table), Some(wanted @ (DataType::Integer | DataType::Unsigned))) => {
            readable(table, &leaf.input.name, wanted)
                .is_some_and(|field| field.field_type == FieldType::Float)
        }
        _ => false,
    };
    tables_only
        && field
        && !select.sources.iter().any(truncated)
        && known
        && leaf.buckets.as_scan_window().is_some()
}

/// Returns true if no measurement of a statement consists of several tables, which a reader cannot combine.
pub(super) fn has_single_tables(select: &Select) -> bool {
    let mut measurements = HashSet::new();
    select.sources.iter().all(|source| match source {
        Source::Table(table) => measurements.insert(&table.name.measurement),
        Source::Subquery(_) => true,
    })
}

/// Returns true if the reader may need much more memory than a scan of the rows does.
fn keeps_values(leaf: &Leaf) -> bool {
    let functions = functions(&leaf.function);
    matches!(leaf.function, Function::Top { .. })
        || functions.iter().any(|function| !function.is_running())
}

fn is_number(leaf: &Leaf) -> bool {
    matches!(
        leaf.input.data_type,
        Some(DataType::Float | DataType::Integer | DataType::Unsigned)
    )
}

/// The reader's functions from which a function is computed.
fn functions(function: &Function) -> Vec<AggregateFunction> {
    match function {
        Function::Count => vec![AggregateFunction::Count],
        Function::Sum => vec![AggregateFunction::Sum],
        Function::Mean => vec![AggregateFunction::Mean],
        Function::Min => vec![AggregateFunction::Min],
        Function::Max => vec![AggregateFunction::Max],
        Function::First => vec![AggregateFunction::First],
        Function::Last => vec![AggregateFunction::Last],
        Function::Spread => vec![AggregateFunction::Max, AggregateFunction::Min],
        Function::Stddev => vec![AggregateFunction::Stddev],
        Function::Median => vec![AggregateFunction::Median],
        Function::Percentile(percent) if percent.always_has_a_value() => {
            vec![AggregateFunction::Percentile(*percent)]
        }
        // The count reveals buckets that have points but no percentile.
        Function::Percentile(percent) => {
            vec![
                AggregateFunction::Percentile(*percent),
                AggregateFunction::Count,
            ]
        }
        Function::Mode => vec![AggregateFunction::Mode, AggregateFunction::Count],
        Function::CountDistinct => vec![AggregateFunction::CountDistinct],
        // The best value of each combination of the tags, because the statement's groups are divided by these tags.
        Function::Top {
            by: Some(_),
            bottom,
            ..
        } => vec![match bottom {
            true => AggregateFunction::Min,
            false => AggregateFunction::Max,
        }],
        _ => Vec::new(),
    }
}

/// Returns true if the time of the point is needed: always for `top`, for selectors only without buckets.
fn wants_time(leaf: &Leaf) -> bool {
    let is_top = matches!(leaf.function, Function::Top { .. });
    let is_selector = || {
        matches!(
            leaf.function,
            Function::Min
                | Function::Max
                | Function::First
                | Function::Last
                | Function::Percentile(_)
        )
    };
    is_top || (leaf.buckets.every == 0 && is_selector())
}

/// The position of a leaf's values among the columns of the result.
enum Place {
    /// The table lacks the field, so there is no column.
    Missing(Option<DataType>),
    Value(usize),
    /// A value, followed by the time of its point.
    Timed(usize),
    /// The first column minus the second.
    Difference(usize, usize),
}

/// Lets the reader compute leaves with the same time range and buckets.
pub(super) fn groups<'a>(
    select: &Select,
    leaves: &[&Leaf],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<Groups<'a>, QueryError> {
    let tables = tables_by_name(select, grouping.ascending);
    let leaves: Vec<Leaf> = leaves.iter().map(|leaf| (*leaf).clone()).collect();
    let select = select.clone();
    let scans = scans.clone();
    let grouping = grouping.clone();
    let open = move |table: Table| -> Groups<'a> {
        let by_rows = |table: Table| -> Groups<'a> {
            let of_table = select.with_sources(vec![Source::Table(table)]);
            let leaves: Vec<&Leaf> = leaves.iter().collect();
            let groups = scanned::groups(&of_table, &leaves, &[], &grouping, &scans);
            groups.unwrap_or_else(|error| Box::new(std::iter::once(Err(error))))
        };
        match of_table(
            &table,
            select.condition.as_ref(),
            &leaves,
            &grouping,
            &scans,
        ) {
            Ok(Some(groups)) => groups,
            Ok(None) => by_rows(table),
            // The reader holds the values of all buckets at once. A scan of the rows needs less memory.
            Err(QueryError::Memory { .. }) if leaves.iter().any(keeps_values) => by_rows(table),
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    };
    Ok(Box::new(tables.into_iter().flatten().flat_map(open)))
}

/// Returns `None` if a function cannot be computed without the rows of a bucket.
fn of_table<'a>(
    table: &Table,
    condition: Option<&Expr>,
    leaves: &[Leaf],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<Option<Groups<'a>>, QueryError> {
    let filter = match for_table(condition, &table.info)? {
        Filter::Nothing => return Ok(Some(Box::new(std::iter::empty()))),
        Filter::All => None,
        Filter::Where(expr) => Some(expr),
    };
    let (calls, places, counted) = calls(table, leaves);
    let (Some(first), false) = (leaves.first(), calls.is_empty()) else {
        return Ok(Some(Box::new(std::iter::empty())));
    };
    let scan = Scan {
        table: table.name.clone(),
        time: first.buckets.time,
        filter,
        dimensions: grouping.dimensions.clone(),
        descending: !grouping.ascending,
        output: Output::Aggregates {
            window: first.buckets.as_scan_window().flatten(),
            calls,
        },
    };
    let mut blocks = source::scanned(&scan, scans)?;
    if !counted.is_empty() {
        let all: Vec<Block> = blocks.collect::<Result<_, _>>()?;
        let lacks_one = |block: &Block| {
            let column = |at: &usize| block.columns.get(*at);
            let mut pairs = counted
                .iter()
                .map(|(value, count)| (column(value), column(count)));
            pairs.any(|(value, count)| {
                let nulls = |column: Option<&Column>| column.map_or(0, Column::null_count);
                nulls(value) > nulls(count)
            })
        };
        if all.iter().any(lacks_one) {
            return Ok(None);
        }
        blocks = Box::new(all.into_iter().map(Ok));
    }
    let mut blocks = Peeked::new(blocks);
    let unbounded = first.buckets.every == 0 && first.buckets.time.min <= MIN_TIME;
    let budget = scans.budget.clone();
    Ok(Some(Box::new(std::iter::from_fn(move || {
        let group = || -> Result<Option<Group>, QueryError> {
            let Some(key) = blocks.key()? else {
                return Ok(None);
            };
            let mut of_group = Vec::new();
            let mut held = 0;
            while let Some(block) = blocks.take_of(&key)? {
                budget.hold(block.bytes())?;
                held += block.bytes();
                of_group.push(block);
            }
            let block = crate::blocks::concat(&of_group)?;
            budget.release(held);
            let Some(block) = block else { return Ok(None) };
            let leaves = places
                .iter()
                .map(|place| series(&block, place, unbounded))
                .collect::<Result<_, _>>()?;
            Ok(Some(Group {
                key: Arc::clone(&key),
                leaves,
            }))
        };
        let mut group = group;
        group().transpose()
    }))))
}

/// Returns the calls for the reader, the position of each leaf's values, and pairs of columns: values that may be
/// missing, and their counts.
#[allow(clippy::type_complexity)]
fn calls(table: &Table, leaves: &[Leaf]) -> (Vec<Aggregate>, Vec<Place>, Vec<(usize, usize)>) {
    let mut calls = DistinctList::default();
    // The first column of each call, and the end of the last one.
    let mut offsets = vec![0];
    let (mut places, mut counted) = (Vec::new(), Vec::new());
    for leaf in leaves {
        let field = leaf
            .input
            .data_type
            .and_then(|wanted| readable(table, &leaf.input.name, wanted));
        let Some(field) = field else {
            places.push(Place::Missing(leaf.result_type()));
            continue;
        };
        let with_time = wants_time(leaf);
        let mut columns = functions(&leaf.function).into_iter().map(|function| {
            let call = Aggregate {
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
        let (first, mut second) = (columns.next(), columns.next());
        if leaf.function != Function::Spread
            && let (Some(value), Some(count)) = (first, second.take())
        {
            counted.push((value, count));
        }
        places.push(match (first, second) {
            (Some(value), None) if with_time => Place::Timed(value),
            (Some(value), None) => Place::Value(value),
            (Some(max), Some(min)) => Place::Difference(max, min),
            (None, _) => Place::Missing(leaf.result_type()),
        });
    }
    (calls.into_vec(), places, counted)
}

fn series(block: &Block, place: &Place, unbounded: bool) -> Result<Series, QueryError> {
    let column =
        |place: usize| {
            block.columns.get(place).cloned().ok_or_else(|| {
                QueryError::Internal("scan reader returned too few columns".to_owned())
            })
        };
    let mut times: Vec<i64> = block.times.to_vec();
    let values = match place {
        Place::Missing(data_type) => return Ok(Series::empty(*data_type, 0)),
        Place::Value(place) => column(*place)?,
        Place::Timed(place) => {
            if let Column::Integer(points) = column(place + 1)? {
                times = points.values().to_vec();
            }
            column(*place)?
        }
        Place::Difference(max, min) => difference(&column(*max)?, &column(*min)?),
    };
    if unbounded && !matches!(place, Place::Timed(_)) {
        times.fill(MIN_TIME);
    }
    Series {
        times,
        values,
        aux: Vec::new(),
    }
    .without_nulls()
}

fn difference(max: &Column, min: &Column) -> Column {
    let mut out = ColumnBuilder::new(max.data_type());
    for row in 0..max.len() {
        let value = match (max.value(row), min.value(row)) {
            (Value::Float(a), Value::Float(b)) => Value::Float(a - b),
            (Value::Integer(a), Value::Integer(b)) => Value::Integer(a.wrapping_sub(b)),
            (Value::Unsigned(a), Value::Unsigned(b)) => Value::Unsigned(a.wrapping_sub(b)),
            _ => Value::Null,
        };
        out.push(&value);
    }
    out.finish()
}
