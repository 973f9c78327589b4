//! `count`, `sum` and `mean` by time over a subquery that has finer groups, such as the total traffic of all hosts. Each
//! block of the subquery is added to the buckets as it arrives, so that the rows need not be buffered and sorted.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use super::{GroupStream, GroupValues, LeafCall};
use crate::aggregate::BucketFolder;
use crate::blocks::{BlockStream, GroupKey};
use crate::error::QueryError;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::plan::{PlanSource, SelectPlan};
use crate::select::source::{RowRequest, ScanContext};
use crate::select::subquery::{inner_dimensions, run_inner};

/// Folding is blamed for exceeding the memory limit if the buckets take more than this fraction of it.
const BLAME_DIVISOR: usize = 4;

/// Computes leaf calls from the rows of `request`. `inputs` pairs each call with the index of its value column.
///
/// Returns `None` if the calls cannot be folded, or if their buckets take too much memory. Where a bucket has only a
/// few rows, buffering those takes less.
pub(super) fn compute_groups<'a>(
    select: &SelectPlan,
    inputs: &[(LeafCall, usize)],
    request: &RowRequest,
    scans: &ScanContext<'a>,
) -> Result<Option<GroupStream<'a>>, QueryError> {
    let [PlanSource::Subquery(inner)] = select.sources.as_slice() else {
        return Ok(None);
    };
    let can_fold = |(leaf, _): &(LeafCall, usize)| {
        leaf.buckets.every != 0 && BucketFolder::supports(&leaf.function)
    };
    if !inputs.iter().all(can_fold) || inner_dimensions(inner, request) == request.dimensions {
        return Ok(None);
    }
    let blocks = run_inner(inner, select.condition.as_ref(), request, scans)?;
    let mut memory = scans.budget.reservation();
    let mut groups = match fold(blocks, inputs, &scans.budget, &mut memory) {
        Err(QueryError::MemoryLimit { limit_bytes })
            if memory.bytes() > limit_bytes / BLAME_DIVISOR =>
        {
            return Ok(None);
        }
        result => result?,
    };
    let ascending = request.ascending;
    let groups = std::iter::from_fn(move || {
        let (key, folders) = if ascending {
            groups.pop_first()?
        } else {
            groups.pop_last()?
        };
        let leaves: Result<_, _> = folders.into_iter().map(BucketFolder::finish).collect();
        Some(leaves.map(|leaves| GroupValues { key, leaves }))
    });
    let has_values = |group: &GroupValues| group.leaves.iter().any(|leaf| !leaf.times.is_empty());
    let groups = groups.filter(move |group| group.as_ref().map_or(true, has_values));
    Ok(Some(Box::new(memory.attach(groups))))
}

/// Returns a folder for each group and call.
fn fold(
    blocks: BlockStream<'_>,
    inputs: &[(LeafCall, usize)],
    budget: &MemoryBudget,
    memory: &mut Reservation,
) -> Result<BTreeMap<Arc<GroupKey>, Vec<BucketFolder>>, QueryError> {
    let new_folder = |(leaf, column): &(LeafCall, usize)| {
        let data_type = leaf.input.data_type;
        BucketFolder::new(&leaf.function, data_type, leaf.buckets, *column, budget)
    };
    let mut groups: BTreeMap<Arc<GroupKey>, Vec<BucketFolder>> = BTreeMap::new();
    for block in blocks {
        let block = block?;
        budget.check()?;
        let folders = match groups.entry(Arc::clone(&block.key)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                memory.grow(block.key.bytes() + inputs.len() * size_of::<BucketFolder>())?;
                entry.insert(inputs.iter().map(new_folder).collect())
            }
        };
        for folder in folders {
            folder.push(&block, memory)?;
        }
    }
    Ok(groups)
}
