//! Runs a subquery and returns its result as the rows of the outer `SELECT`.

use std::collections::HashMap;
use std::sync::Arc;

use influxql::ast::{DataType, Expr, Fill};

use super::source::{Request, ScanContext, Want};
use super::{SelectScope, intersect, run};
use crate::blocks::{Block, Blocks, GroupKey, concat, directed};
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::plan::{Select, companions};

/// The origin of a column in the outer rows.
#[derive(Debug, Clone, Copy)]
enum Origin {
    Column(usize),
    /// An index into the subquery's dimensions.
    Tag(usize),
    Missing,
}

/// Runs the subquery, grouped by its own dimensions and those of the outer statement, filters the rows by the outer
/// condition, and regroups them for the outer statement.
pub(crate) fn subquery_rows<'a>(
    inner: &Select,
    condition: Option<&Expr>,
    request: &Request,
    scans: &ScanContext<'a>,
) -> Result<Blocks<'a>, QueryError> {
    let mut dimensions = inner.dimensions.clone();
    dimensions.extend(request.dimensions.iter().cloned());
    let hidden = request.wants.iter().filter(|want| want.hidden);
    dimensions.extend(hidden.map(|want| want.name.clone()));
    dimensions.sort();
    dimensions.dedup();
    let raw = inner.is_raw();
    let scope = SelectScope {
        time: intersect(inner, request.time, scans.context),
        dimensions: dimensions.clone(),
        interval: inner.interval.or(request.interval),
        ascending: request.ascending,
        fill: match inner.fill {
            // The outer statement ignores missing values.
            Fill::Null if !raw => Fill::None,
            fill => fill,
        },
        groups: None,
    };
    let blocks = unmixed(run(inner, &scope, scans)?);
    let blocks = filtered(blocks, inner, condition, &dimensions)?;
    let mapped = mapped(blocks, inner, request, &dimensions);
    if dimensions == request.dimensions {
        return Ok(within(mapped, request));
    }
    let filled = !raw && scope.interval.is_some() && !matches!(scope.fill, Fill::None);
    // Filled results are returned series by series, others bucket by bucket.
    let mapped = if filled {
        within(mapped, request)
    } else {
        mapped
    };
    let rows = regrouped(
        mapped,
        &Regrouping {
            inner: dimensions,
            outer: request.dimensions.clone(),
            ascending: request.ascending,
            by_series: filled && !request.by_time,
        },
        scans,
    )?;
    Ok(if filled { rows } else { within(rows, request) })
}

/// Removes the numbers that `fill(n)` inserts among strings, because the outer statement does not see them as values.
fn unmixed(blocks: Blocks<'_>) -> Blocks<'_> {
    Box::new(blocks.map(|block| {
        block.map(|block| Block {
            columns: block.columns.iter().map(Column::unmixed).collect(),
            ..block
        })
    }))
}

fn tag_column(block: &Block, place: usize) -> Column {
    match block.key.values.get(place) {
        Some(value) => Column::repeated(&Value::String(value.clone()), block.len()),
        None => Column::Null(block.len()),
    }
}

/// Filters by the outer condition. Its references are the subquery's columns by their result names, otherwise tags.
fn filtered<'a>(
    blocks: Blocks<'a>,
    inner: &Select,
    condition: Option<&Expr>,
    dimensions: &[String],
) -> Result<Blocks<'a>, QueryError> {
    let Some(condition) = condition else {
        return Ok(blocks);
    };
    let columns = inner.columns.len();
    let keys = dimensions.len();
    let compiled = Expression::condition(condition, &mut |name, _| {
        let column = inner.columns.iter().position(|column| column == name);
        let tag = || dimensions.iter().position(|key| key == name);
        // An unknown reference is an empty tag, whose column is the last.
        let place = column.or_else(|| tag().map(|tag| columns + tag));
        Some(place.unwrap_or(columns + keys))
    })?;
    Ok(Box::new(blocks.filter_map(move |block| {
        let kept = block.and_then(|block| {
            let mut columns = block.columns.clone();
            columns.extend((0..keys).map(|place| tag_column(&block, place)));
            columns.push(Column::repeated(&Value::String(String::new()), block.len()));
            let mask = compiled.evaluate_mask(&columns, block.len());
            if mask.true_count() == 0 {
                return Ok(None);
            }
            block.filter(&mask).map(Some)
        });
        kept.transpose()
    })))
}

/// The indices of a subquery's columns, by the names of its items before these were made unique.
fn column_indices(inner: &Select) -> HashMap<&str, usize> {
    let names = inner.fields.iter().flat_map(|item| {
        let companions = companions(&item.expr)
            .iter()
            .map(|companion| match companion {
                Expr::VarRef { name, .. } => Some(name.as_str()),
                _ => None,
            });
        std::iter::once(Some(item.name.as_str())).chain(companions)
    });
    let mut indices = HashMap::new();
    for (index, name) in names.enumerate() {
        if let Some(name) = name {
            indices.entry(name).or_insert(index);
        }
    }
    indices
}

/// Finds a requested column among the columns and dimensions of a subquery.
fn origin(
    inner: &Select,
    columns: &HashMap<&str, usize>,
    want: &Want,
    dimensions: &[String],
) -> Origin {
    let dimension = dimensions.iter().position(|key| *key == want.name);
    if want.hidden {
        return dimension.map_or(Origin::Missing, Origin::Tag);
    }
    if let Some(index) = columns.get(want.name.as_str()) {
        return Origin::Column(*index);
    }
    let own = inner.dimensions.contains(&want.name);
    match dimension {
        Some(place) if own => Origin::Tag(place),
        _ => Origin::Missing,
    }
}

fn mapped<'a>(
    blocks: Blocks<'a>,
    inner: &Select,
    request: &Request,
    dimensions: &[String],
) -> Blocks<'a> {
    let columns = column_indices(inner);
    let origins: Vec<(Origin, Option<DataType>)> = request
        .wants
        .iter()
        .map(|want| (origin(inner, &columns, want, dimensions), want.data_type))
        .collect();
    let keeps_types = request.keeps_types;
    Box::new(blocks.map(move |block| {
        let block = block?;
        let columns = origins
            .iter()
            .map(|(origin, data_type)| {
                let column = match origin {
                    Origin::Column(place) => block
                        .columns
                        .get(*place)
                        .cloned()
                        .unwrap_or(Column::Null(block.len())),
                    Origin::Tag(place) => tag_column(&block, *place),
                    Origin::Missing => Column::Null(block.len()),
                };
                match data_type {
                    Some(data_type) if keeps_types && !column.can_become(*data_type) => column,
                    Some(data_type) => column.cast(*data_type),
                    None => Column::Null(block.len()),
                }
            })
            .collect();
        Ok(Block { columns, ..block })
    }))
}

/// Ends columns at the first value outside the requested time range, as InfluxDB does for aggregates without buckets.
/// The first bucket of a subquery often begins before the range.
fn within<'a>(blocks: Blocks<'a>, request: &Request) -> Blocks<'a> {
    if request.within.is_empty() {
        return blocks;
    }
    let time = request.time;
    let mut ended: Vec<(usize, bool)> = request.within.iter().map(|p| (*p, false)).collect();
    Box::new(blocks.map(move |block| {
        let mut block = block?;
        let outside = |row: &usize| !(time.min..=time.max).contains(&block.times[*row]);
        let first = (0..block.len()).find(outside);
        for (place, ended) in &mut ended {
            let Some(column) = block.columns.get(*place) else {
                continue;
            };
            let len = column.len();
            let end = match first {
                _ if *ended => Some(0),
                Some(from) => (from..len).find(|row| outside(row) && !column.is_null(*row)),
                None => None,
            };
            if let Some(end) = end {
                *ended = true;
                let nulls = Column::nulls(column.data_type(), len - end);
                block.columns[*place] = Column::concat(&[column.slice(0, end), nulls])?;
            }
        }
        Ok(block)
    }))
}

struct Regrouping {
    inner: Vec<String>,
    outer: Vec<String>,
    ascending: bool,
    /// Concatenates the subquery's series instead of sorting the rows by time.
    by_series: bool,
}

/// Regroups rows from the subquery's groups to the outer groups. Buffers all of them.
fn regrouped<'a>(
    blocks: Blocks<'a>,
    regrouping: &Regrouping,
    scans: &ScanContext<'a>,
) -> Result<Blocks<'a>, QueryError> {
    let outer: Vec<usize> = regrouping
        .outer
        .iter()
        .filter_map(|key| regrouping.inner.iter().position(|inner| inner == key))
        .collect();
    let mut parts: Vec<(Arc<GroupKey>, Block)> = Vec::new();
    for block in blocks {
        let block = block?;
        scans.budget.hold(block.bytes())?;
        let key = GroupKey {
            name: block.key.name.clone(),
            values: outer
                .iter()
                .filter_map(|place| block.key.values.get(*place).cloned())
                .collect(),
        };
        parts.push((Arc::new(key), block));
    }
    let ascending = regrouping.ascending;
    // The sort is stable, because the subquery's groups are already in order.
    parts.sort_by(|a, b| directed(a.0.cmp(&b.0), ascending));
    let by_series = regrouping.by_series;
    let mut parts = parts.into_iter().peekable();
    let budget = scans.budget.clone();
    Ok(Box::new(std::iter::from_fn(move || {
        let (key, first) = parts.next()?;
        let mut of_group = vec![first];
        while let Some((_, block)) = parts.next_if(|(other, _)| *other == key) {
            of_group.push(block);
        }
        let joined = concat(&of_group).and_then(|joined| {
            budget.release(of_group.iter().map(Block::bytes).sum());
            let joined = joined.ok_or_else(|| {
                QueryError::Internal("cannot regroup a subquery group that has no rows".to_owned())
            })?;
            let block = if by_series {
                joined
            } else {
                joined.in_order(ascending)?
            };
            Ok(Block {
                key: Arc::clone(&key),
                ..block
            })
        });
        Some(joined)
    })))
}
