//! `SLIMIT` and `SOFFSET`: restrict the groups of each measurement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::SelectScope;
use super::source::{ScanContext, run_scan};
use crate::blocks::{BlockStream, GroupKey, read_all};
use crate::error::QueryError;
use crate::memory_budget::MemoryBudget;
use crate::plan::filter::{TableFilter, for_table, tag_condition};
use crate::plan::predicate;
use crate::plan::{PlanSource, SelectPlan, SourceTable};
use crate::scan::{AggregateCall, AggregateFunction, FieldRef, Scan, ScanOutput};
use crate::shard::shard_range;

/// Returns the groups that remain after `SLIMIT` and `SOFFSET`. Returns `None` if neither is set, or if a source is a
/// subquery, whose groups are unknown until it runs.
///
/// InfluxDB applies these limits to its index, before it reads any point. A group counts if its tags match the
/// condition and it has a series in a shard group that overlaps the time range, even if the group returns no values.
/// Groups are counted in the order of their encoded tags.
pub(super) fn limited_groups(
    select: &SelectPlan,
    scope: &SelectScope,
    scans: &ScanContext<'_>,
) -> Result<Option<BTreeSet<GroupKey>>, QueryError> {
    let slimit = select.slimit;
    let soffset = select.soffset;
    if slimit == 0 && soffset == 0 {
        return Ok(None);
    }
    let to_usize = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
    let mut groups_by_measurement: BTreeMap<String, BTreeSet<(Vec<u8>, GroupKey)>> =
        BTreeMap::new();
    for source in &select.sources {
        let PlanSource::Table(table) = source else {
            return Ok(None);
        };
        let groups = groups_by_measurement
            .entry(table.name.measurement.clone())
            .or_default();
        for block in table_groups(table, select, scope, scans)? {
            let key = Arc::unwrap_or_clone(block?.key);
            groups.insert((group_sort_key(&scope.dimensions, &key.values), key));
            if groups.len() > to_usize(soffset.saturating_add(slimit)) {
                groups.pop_last();
            }
        }
    }
    // `SOFFSET` without `SLIMIT` returns nothing, as in InfluxDB.
    let selected = groups_by_measurement
        .into_values()
        .flat_map(|groups| {
            groups
                .into_iter()
                .skip(to_usize(soffset))
                .take(to_usize(slimit))
        })
        .map(|(_, key)| key);
    Ok(Some(selected.collect()))
}

/// Keeps only the blocks of the scope's groups. If those are unknown, applies `SLIMIT` and `SOFFSET` to the stream instead.
pub(super) fn limit_groups<'a>(
    select: &SelectPlan,
    scope: SelectScope,
    blocks: BlockStream<'a>,
    budget: &MemoryBudget,
) -> Result<BlockStream<'a>, QueryError> {
    match scope.groups {
        None => limit_non_empty_groups(blocks, select, scope.ascending, budget),
        Some(selected) => Ok(Box::new(blocks.filter(move |block| match block {
            Ok(block) => selected.contains(&*block.key),
            Err(_) => true,
        }))),
    }
}

/// One block for each group of a table that has a point in a shard group that overlaps the time range.
fn table_groups<'a>(
    table: &SourceTable,
    select: &SelectPlan,
    scope: &SelectScope,
    scans: &ScanContext<'a>,
) -> Result<BlockStream<'a>, QueryError> {
    let filter = match for_table(select.condition.as_ref(), table)? {
        TableFilter::MatchNone => return Ok(Box::new(std::iter::empty())),
        TableFilter::MatchAll => None,
        TableFilter::Where(expr) => tag_condition(&expr).map(predicate::translate).transpose()?,
    };
    let count_call = |(name, field_type): &(String, _)| AggregateCall {
        function: AggregateFunction::Count,
        field: FieldRef {
            name: name.clone(),
            field_type: *field_type,
        },
        with_time: false,
    };
    let calls: Vec<AggregateCall> = table.info.fields.iter().map(count_call).collect();
    if calls.is_empty() {
        return Ok(Box::new(std::iter::empty()));
    }
    let scan = Scan {
        table: table.name.clone(),
        time: shard_range(scope.time, table.shard_duration_ns),
        filter,
        dimensions: scope.dimensions.clone(),
        descending: false,
        output: ScanOutput::Aggregates {
            window: None,
            calls,
        },
    };
    run_scan(&scan, scans)
}

/// The key by which InfluxDB sorts groups: the names of the group's tags, then their values.
fn group_sort_key(dimensions: &[String], values: &[String]) -> Vec<u8> {
    let present_tags = || {
        let pairs = dimensions.iter().zip(values);
        pairs.filter(|(_, value)| !value.is_empty())
    };
    let parts: Vec<&str> = present_tags()
        .map(|(name, _)| name.as_str())
        .chain(present_tags().map(|(_, value)| value.as_str()))
        .collect();
    parts.join("|").into_bytes()
}

/// Applies `SLIMIT` and `SOFFSET` to the groups with rows, counted in ascending order even if the result is descending.
fn limit_non_empty_groups<'a>(
    blocks: BlockStream<'a>,
    select: &SelectPlan,
    ascending: bool,
    budget: &MemoryBudget,
) -> Result<BlockStream<'a>, QueryError> {
    let slimit = select.slimit;
    let soffset = select.soffset;
    if slimit == 0 && soffset == 0 {
        return Ok(blocks);
    }
    if ascending {
        return Ok(first_groups(blocks, slimit, soffset));
    }
    let (buffered, memory) = read_all(blocks, budget)?;
    let reversed = Box::new(buffered.into_iter().rev().map(Ok));
    let selected: Vec<_> = first_groups(reversed, slimit, soffset).collect();
    Ok(Box::new(memory.attach(selected.into_iter().rev())))
}

fn first_groups(blocks: BlockStream<'_>, slimit: u64, soffset: u64) -> BlockStream<'_> {
    let mut last_key: Option<Arc<GroupKey>> = None;
    let mut count = 0_u64;
    Box::new(blocks.filter(move |block| {
        let Ok(block) = block else { return true };
        if last_key.as_ref() != Some(&block.key) {
            let same_name = last_key
                .as_ref()
                .is_some_and(|key| key.name == block.key.name);
            count = if same_name { count + 1 } else { 1 };
            last_key = Some(Arc::clone(&block.key));
        }
        // `SOFFSET` without `SLIMIT` returns nothing, as in InfluxDB.
        count > soffset && count - soffset <= slimit
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_sorted_by_tag_keys_and_then_by_values() {
        let dimensions = ["dc".to_owned(), "host".to_owned()];
        let key =
            |dc: &str, host: &str| group_sort_key(&dimensions, &[dc.to_owned(), host.to_owned()]);
        assert_eq!(key("", ""), b"");
        assert_eq!(key("", "a"), b"host|a");
        assert_eq!(key("x", "b"), b"dc|host|x|b");
        assert!(key("x", "b") < key("", "a"));
    }
}
