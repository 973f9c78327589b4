//! `top(field, tag, n)` and `bottom(field, tag, n)`: the reader finds the highest or lowest point of each tag
//! combination, so that only these points are compared here.

use std::sync::Arc;

use influxql::ast::DataType;

use super::{GroupStream, GroupValues, Grouping, LeafCall, from_rows, pushdown};
use crate::aggregate::ReduceFunction;
use crate::blocks::{Block, GroupKey, PeekableBlocks, merge_group};
use crate::error::QueryError;
use crate::plan::SelectPlan;
use crate::select::source::{ColumnRequest, ScanContext, tag_column};

/// Returns true if the auxiliary columns of a leaf call are exactly its tag arguments. The highest or lowest point of
/// each tag combination is then sufficient.
pub(super) fn is_pushable(select: &SelectPlan, leaf: &LeafCall, aux: &[ColumnRequest]) -> bool {
    let ReduceFunction::Top {
        by_columns: Some(by_columns),
        ..
    } = &leaf.function
    else {
        return false;
    };
    let is_grouping_tag = |(index, column): (usize, &ColumnRequest)| {
        column.data_type == Some(DataType::Tag) && by_columns.contains(&index)
    };
    aux.iter().enumerate().all(is_grouping_tag)
        && pushdown::has_one_table_per_measurement(select)
        && pushdown::is_pushable(select, leaf)
}

/// Computes the leaf call from groups that are subdivided by its tag arguments.
pub(super) fn compute_groups<'a>(
    select: &SelectPlan,
    leaf: &LeafCall,
    aux: &[ColumnRequest],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<GroupStream<'a>, QueryError> {
    let outer_dimensions = grouping.dimensions.len();
    // The statement's own dimensions come first, so that its groups stay adjacent.
    let mut finer_grouping = Grouping {
        groups: None,
        ..grouping.clone()
    };
    let mut tag_indices = Vec::new();
    for column in aux {
        let index = finer_grouping
            .dimensions
            .iter()
            .position(|key| *key == column.name);
        tag_indices.push(index.unwrap_or(finer_grouping.dimensions.len()));
        if index.is_none() {
            finer_grouping.dimensions.push(column.name.clone());
        }
    }

    let points = pushdown::compute_groups(select, &[leaf], &finer_grouping, scans)?;
    let points =
        points.map(move |group| Ok(group_to_block(&group?, outer_dimensions, &tag_indices)));
    let mut points = PeekableBlocks::new(Box::new(points));

    let ascending = grouping.ascending;
    let budget = scans.budget.clone();
    let group_blocks = std::iter::from_fn(move || {
        let key = points.peek_key().transpose()?;
        let points = std::slice::from_mut(&mut points);
        Some(key.and_then(|key| merge_group(points, &[0], &key, ascending, &budget)))
    });

    let inputs = vec![(leaf.clone(), 0)];
    let aux = (1..=aux.len()).collect();
    Ok(from_rows::reduce_groups(
        Box::new(group_blocks),
        inputs,
        aux,
        grouping,
        &scans.budget,
    ))
}

/// Converts the points of a subgroup to rows of the statement's group. Each row holds the value, followed by the tags
/// at `tag_indices` in the subgroup's key.
fn group_to_block(group: &GroupValues, outer_dimensions: usize, tag_indices: &[usize]) -> Block {
    let GroupKey { name, values } = &*group.key;
    let series = &group.leaves[0];
    let tag = |index: &usize| tag_column(&values[*index], series.times.len());
    let mut columns = vec![series.values.clone()];
    columns.extend(tag_indices.iter().map(tag));
    Block {
        key: Arc::new(GroupKey {
            name: name.clone(),
            values: values[..outer_dimensions].to_vec(),
        }),
        times: series.times.clone().into(),
        columns,
    }
}
