//! Runs a subquery and returns its result as the rows of the outer `SELECT`.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use influxql::ast::{DataType, Expr, Fill};

use super::source::{ColumnRequest, RowRequest, ScanContext, slice_for_projection};
use super::{SelectScope, intersect_time, run};
use crate::blocks::{Block, BlockBuffer, BlockStream, GroupKey};
use crate::error::QueryError;
use crate::expression::Expression;
use crate::expression::column::Column;
use crate::expression::value::Value;
use crate::plan::{PlanSource, SelectPlan, companion_args};
use crate::system_names::MEASUREMENT_KEY;

/// The origin of a column in the outer rows.
#[derive(Debug, Clone, Copy)]
enum SubqueryColumn {
    Column(usize),
    /// An index into the subquery's dimensions.
    Tag(usize),
    Missing,
}

/// Runs the subquery, grouped by its own dimensions and those of the outer statement, filters the rows by the outer
/// condition, and regroups them for the outer statement.
pub(crate) fn subquery_rows<'a>(
    inner: &SelectPlan,
    condition: Option<&Expr>,
    request: &RowRequest,
    scans: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let dimensions = inner_dimensions(inner, request);
    let rows = run_inner(inner, condition, request, scans)?;
    if dimensions == request.dimensions {
        return Ok(rows);
    }

    let has_buckets = !inner.is_raw() && inner.interval.or(request.interval).is_some();
    // Filled results are returned series by series, others bucket by bucket.
    let is_filled = has_buckets && !matches!(inner_fill(inner), Fill::None);
    let sorted_by_time = request.sorted_by_time || !is_filled;
    regroup(rows, request.ascending, sorted_by_time, scans)
}

/// The keys by which a subquery is grouped: its own and those of the outer statement, sorted.
pub(super) fn inner_dimensions(inner: &SelectPlan, request: &RowRequest) -> Vec<String> {
    let mut dimensions = inner.dimensions.clone();
    dimensions.extend(request.dimensions.iter().cloned());
    let hidden = request.columns.iter().filter(|column| column.hidden);
    dimensions.extend(hidden.map(|column| column.name.clone()));
    dimensions.sort();
    dimensions.dedup();
    dimensions
}

/// Returns true if the rows of each group are known to reach a statement in the order of their times. Those of tables
/// and of raw subqueries do. A raw subquery over filled buckets may pass them on series by series.
pub(super) fn has_ordered_rows(select: &SelectPlan) -> bool {
    select.sources.iter().all(|source| match source {
        PlanSource::Table(_) => true,
        PlanSource::Subquery(inner) => inner.is_raw() && has_ordered_rows(inner),
    })
}

fn inner_fill(inner: &SelectPlan) -> Fill {
    match inner.fill {
        // The outer statement ignores missing values.
        Fill::Null if !inner.is_raw() => Fill::None,
        fill => fill,
    }
}

/// Returns the requested columns of the rows that match the outer condition. The blocks have the keys of the outer
/// groups, but come in the subquery's order, so those of a group need not be adjacent.
pub(super) fn run_inner<'a>(
    inner: &SelectPlan,
    condition: Option<&Expr>,
    request: &RowRequest,
    scans: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let dimensions = inner_dimensions(inner, request);
    let scope = SelectScope {
        time: intersect_time(inner, request.time, scans.context),
        outer_time: Some(request.kept_times),
        dimensions: dimensions.clone(),
        interval: inner.interval.or(request.interval),
        ascending: request.ascending,
        fill: inner_fill(inner),
        groups: None,
    };
    let blocks = remove_fill_numbers(run(inner, scope, scans)?);
    let blocks = filter_blocks(blocks, inner, condition, &dimensions)?;
    let blocks = slice_for_projection(blocks, request.columns.len(), &scans.budget);
    let blocks = project_blocks(blocks, inner, request, &dimensions);
    if dimensions == request.dimensions {
        return Ok(blocks);
    }
    let position = |key: &String| dimensions.binary_search(key).ok();
    let outer_indices: Vec<usize> = request.dimensions.iter().filter_map(position).collect();
    Ok(Box::new(blocks.map(move |block| {
        let block = block?;
        let value = |index: &usize| block.key.values.get(*index).cloned();
        let key = Arc::new(GroupKey {
            name: block.key.name.clone(),
            values: outer_indices.iter().filter_map(value).collect(),
        });
        Ok(Block { key, ..block })
    })))
}

/// Removes the numbers that `fill(n)` inserts into string columns, because the outer statement ignores them.
fn remove_fill_numbers(blocks: BlockStream<'_>) -> BlockStream<'_> {
    Box::new(blocks.map(|block| {
        block.map(|block| Block {
            columns: block
                .columns
                .iter()
                .map(Column::without_fill_numbers)
                .collect(),
            ..block
        })
    }))
}

fn tag_column(block: &Block, index: usize) -> Column {
    match block.key.values.get(index) {
        Some(value) => Column::repeated(&Value::String(value.clone()), block.len()),
        None => Column::Null(block.len()),
    }
}

/// What a name in the outer condition refers to.
#[derive(PartialEq)]
enum ConditionInput {
    /// A result column of the subquery, and the type with which the condition reads it.
    Column(usize, Option<DataType>),
    /// An index into the subquery's dimensions.
    Tag(usize),
    Measurement,
    /// An unknown name refers to an empty tag.
    Missing,
}

impl ConditionInput {
    fn read(&self, block: &Block) -> Column {
        let text = |text: &str| Column::repeated(&Value::String(text.to_owned()), block.len());
        let is_number = |t| {
            matches!(
                t,
                Some(DataType::Float | DataType::Integer | DataType::Unsigned)
            )
        };
        match *self {
            Self::Column(index, cast) => match (block.columns.get(index), cast) {
                (Some(column), Some(to)) if is_number(cast) && is_number(column.data_type()) => {
                    column.cast(to)
                }
                (Some(column), _) => column.clone(),
                (None, _) => Column::Null(block.len()),
            },
            Self::Tag(index) => tag_column(block, index),
            Self::Measurement => text(&block.key.name),
            Self::Missing => text(""),
        }
    }
}

/// Filters by the outer condition. A name in it refers to a result column of the subquery, or else to a tag.
fn filter_blocks<'a>(
    blocks: BlockStream<'a>,
    inner: &SelectPlan,
    condition: Option<&Expr>,
    dimensions: &[String],
) -> Result<BlockStream<'a>, QueryError> {
    let Some(condition) = condition else {
        return Ok(blocks);
    };
    let mut inputs = Vec::new();
    let compiled = Expression::compile_condition(condition, &mut |name, cast| {
        let column = inner.columns.iter().position(|column| column == name);
        let input = match (column, dimensions.iter().position(|key| key == name)) {
            (Some(index), _) => ConditionInput::Column(index, cast),
            _ if name == MEASUREMENT_KEY => ConditionInput::Measurement,
            (None, Some(index)) => ConditionInput::Tag(index),
            (None, None) => ConditionInput::Missing,
        };
        if !inputs.contains(&input) {
            inputs.push(input);
            return Some(inputs.len() - 1);
        }
        inputs.iter().position(|known| *known == input)
    })?;
    Ok(Box::new(blocks.filter_map(move |block| {
        let filtered = block.and_then(|block| {
            let columns: Vec<Column> = inputs.iter().map(|input| input.read(&block)).collect();
            let mask = compiled.evaluate_mask(&columns, block.len());
            if mask.true_count() == 0 {
                return Ok(None);
            }
            block.filter(&mask).map(Some)
        });
        filtered.transpose()
    })))
}

/// Maps the names of a subquery's select items to their column indices. Uses the names from before duplicates were
/// renamed; if a name repeats, its first column wins.
fn column_indices(inner: &SelectPlan) -> HashMap<&str, usize> {
    let names = inner.fields.iter().flat_map(|item| {
        let aux_names = companion_args(&item.expr).iter().map(|aux| match aux {
            Expr::VarRef { name, .. } => Some(name.as_str()),
            _ => None,
        });
        std::iter::once(Some(item.name.as_str())).chain(aux_names)
    });
    let mut indices = HashMap::new();
    for (index, name) in names.enumerate() {
        if let Some(name) = name {
            indices.entry(name).or_insert(index);
        }
    }
    indices
}

/// Finds a requested column among the columns and the sorted dimensions of a subquery.
fn find_column(
    inner: &SelectPlan,
    columns: &HashMap<&str, usize>,
    column: &ColumnRequest,
    dimensions: &[String],
) -> SubqueryColumn {
    let dimension = dimensions.binary_search(&column.name).ok();
    if column.hidden {
        return dimension.map_or(SubqueryColumn::Missing, SubqueryColumn::Tag);
    }
    if let Some(index) = columns.get(column.name.as_str()) {
        return SubqueryColumn::Column(*index);
    }
    let is_inner_dimension = inner.dimensions.binary_search(&column.name).is_ok();
    match dimension {
        Some(index) if is_inner_dimension => SubqueryColumn::Tag(index),
        _ => SubqueryColumn::Missing,
    }
}

fn project_blocks<'a>(
    blocks: BlockStream<'a>,
    inner: &SelectPlan,
    request: &RowRequest,
    dimensions: &[String],
) -> BlockStream<'a> {
    let columns = column_indices(inner);
    let origins: Vec<(SubqueryColumn, Option<DataType>)> = request
        .columns
        .iter()
        .map(|column| {
            (
                find_column(inner, &columns, column, dimensions),
                column.data_type,
            )
        })
        .collect();

    let allow_mixed_types = request.allow_mixed_types;
    Box::new(blocks.map(move |block| {
        let block = block?;
        let columns = origins
            .iter()
            .map(|(origin, data_type)| {
                let column = match origin {
                    SubqueryColumn::Column(index) => block
                        .columns
                        .get(*index)
                        .cloned()
                        .unwrap_or(Column::Null(block.len())),
                    SubqueryColumn::Tag(index) => tag_column(&block, *index),
                    SubqueryColumn::Missing => Column::Null(block.len()),
                };
                match data_type {
                    Some(data_type) if allow_mixed_types && !column.can_cast_to(*data_type) => {
                        column
                    }
                    Some(data_type) => column.cast(*data_type),
                    None => Column::Null(block.len()),
                }
            })
            .collect();
        Ok(Block { columns, ..block })
    }))
}

/// Brings the blocks of each group together, and buffers all of them for that. Unless `sorted_by_time` is set, the
/// subquery's series are only concatenated.
fn regroup<'a>(
    blocks: BlockStream<'a>,
    ascending: bool,
    sorted_by_time: bool,
    scans: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let mut groups: BTreeMap<Arc<GroupKey>, BlockBuffer> = BTreeMap::new();
    for block in blocks {
        let block = block?;
        let group = groups.entry(Arc::clone(&block.key));
        let buffer = group.or_insert_with(|| BlockBuffer::new(&scans.budget));
        buffer.push(block)?;
    }
    Ok(Box::new(std::iter::from_fn(move || {
        let (_, mut buffer) = if ascending {
            groups.pop_first()?
        } else {
            groups.pop_last()?
        };
        Some(if sorted_by_time {
            buffer.sort(ascending)
        } else {
            buffer.join()
        })
    })))
}
