//! `top(field, tag, n)` and `bottom(field, tag, n)`: the reader finds the best point of each combination of the tags,
//! so that only these points are compared here.

use std::sync::Arc;

use influxql::ast::DataType;

use super::{Group, Grouping, Groups, Leaf, pushed, scanned};
use crate::aggregate::Function;
use crate::blocks::{Block, GroupKey, Peeked, joined};
use crate::error::QueryError;
use crate::plan::Select;
use crate::select::source::{ScanContext, Want, tag_column};

/// Returns true if the companions of a leaf are exactly the tags that keep its values apart. The best point of each
/// combination of the tags is then sufficient.
pub(super) fn is_pushable(select: &Select, leaf: &Leaf, aux: &[Want]) -> bool {
    let Function::Top { by: Some(by), .. } = &leaf.function else {
        return false;
    };
    let keeps_apart = |(place, want): (usize, &Want)| {
        want.data_type == Some(DataType::Tag) && by.contains(&place)
    };
    aux.iter().enumerate().all(keeps_apart)
        && pushed::has_single_tables(select)
        && pushed::is_pushable(select, leaf)
}

/// Computes the leaf from groups that are divided further by its tags.
pub(super) fn groups<'a>(
    select: &Select,
    leaf: &Leaf,
    aux: &[Want],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<Groups<'a>, QueryError> {
    let own = grouping.dimensions.len();
    // The statement's own dimensions come first, so that its groups stay adjacent.
    let mut finer = Grouping {
        groups: None,
        ..grouping.clone()
    };
    let mut places = Vec::new();
    for want in aux {
        let place = finer.dimensions.iter().position(|key| *key == want.name);
        places.push(place.unwrap_or(finer.dimensions.len()));
        if place.is_none() {
            finer.dimensions.push(want.name.clone());
        }
    }
    let points = pushed::groups(select, &[leaf], &finer, scans)?;
    let points = points.map(move |group| Ok(block_of(&group?, own, &places)));
    let mut points = Peeked::new(Box::new(points));
    let (ascending, budget) = (grouping.ascending, scans.budget.clone());
    let of_group = std::iter::from_fn(move || {
        let key = points.key().transpose()?;
        let points = std::slice::from_mut(&mut points);
        Some(key.and_then(|key| joined(points, &[0], &key, ascending, &budget)))
    });
    let inputs = vec![(leaf.clone(), 0)];
    let aux = (1..=aux.len()).collect();
    Ok(scanned::reduced(
        Box::new(of_group),
        inputs,
        aux,
        grouping,
        &scans.budget,
    ))
}

/// Converts the points of a finer group to rows of the statement's group: the value, then the tags at `tag_indices`
/// of the finer group's key.
fn block_of(group: &Group, own: usize, places: &[usize]) -> Block {
    let GroupKey { name, values } = &*group.key;
    let series = &group.leaves[0];
    let tag = |place: &usize| tag_column(&values[*place], series.times.len());
    let mut columns = vec![series.values.clone()];
    columns.extend(places.iter().map(tag));
    Block {
        key: Arc::new(GroupKey {
            name: name.clone(),
            values: values[..own].to_vec(),
        }),
        times: series.times.clone().into(),
        columns,
    }
}
