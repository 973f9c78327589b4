//! `SLIMIT` and `SOFFSET`: restrict the groups of each measurement.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use storage::{SeriesFilter, ValuePattern};

use super::SelectScope;
use super::source::{ScanContext, tables_by_name};
use crate::blocks::{BlockStream, GroupKey, read_all};
use crate::error::QueryError;
use crate::memory_budget::MemoryBudget;
use crate::plan::filter::{TableFilter, for_table, tag_condition};
use crate::plan::predicate;
use crate::plan::{PlanSource, SelectPlan, SourceTable};
use crate::scan::{GroupVisitor, Scan, ScanOutput};
use crate::shard::shard_range;

/// The groups that remain after `SLIMIT` and `SOFFSET`.
#[derive(Default)]
pub(super) struct GroupPage {
    pub groups: BTreeSet<GroupKey>,
    /// For each measurement that loses groups, a condition that the series of the remaining ones meet.
    pub series_filters: BTreeMap<String, SeriesFilter>,
}

/// Returns the groups that remain after `SLIMIT` and `SOFFSET`. Returns `None` if neither is set, or if a source is a
/// subquery, whose groups are unknown until it runs.
///
/// InfluxDB applies these limits to its index, before it reads any point. A group counts if its tags match the
/// condition and it has a series in a shard group that overlaps the time range, even if the group returns no values.
/// Groups are counted in the order of their encoded tags.
pub(super) fn find_page(
    select: &SelectPlan,
    scope: &SelectScope,
    scans: &ScanContext<'_>,
) -> Result<Option<GroupPage>, QueryError> {
    let is_subquery = |source: &PlanSource| matches!(source, PlanSource::Subquery(_));
    if (select.slimit == 0 && select.soffset == 0) || select.sources.iter().any(is_subquery) {
        return Ok(None);
    }

    let to_usize = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
    let start = to_usize(select.soffset);
    // `SOFFSET` without `SLIMIT` returns nothing, as in InfluxDB.
    let end = start.saturating_add(to_usize(select.slimit));

    let mut page = GroupPage::default();
    for tables in tables_by_name(select, true) {
        let name = &tables[0].name.measurement;
        // One more group tells whether any follow the page.
        let leading = leading_groups(&tables, end.saturating_add(1), select, scope, scans)?;
        let leading_count = leading.len();
        let groups: Vec<Vec<String>> = leading.into_iter().take(end).skip(start).collect();

        if groups.len() < leading_count {
            page.series_filters
                .insert(name.clone(), series_filter(&scope.dimensions, &groups));
        }
        page.groups
            .extend(groups.into_iter().map(|values| GroupKey {
                name: name.clone(),
                values,
            }));
    }
    Ok(Some(page))
}

/// The tag values of the first `count` groups of a measurement's tables, in InfluxDB's order.
fn leading_groups(
    tables: &[SourceTable],
    count: usize,
    select: &SelectPlan,
    scope: &SelectScope,
    scans: &ScanContext<'_>,
) -> Result<Vec<Vec<String>>, QueryError> {
    let mut groups: BTreeSet<(Vec<u8>, Vec<String>)> = BTreeSet::new();
    for table in tables {
        visit_table_groups(table, select, scope, scans, &mut |values| {
            let key = group_sort_key(&scope.dimensions, values);
            if groups.len() == count && groups.last().is_some_and(|(last, _)| key > *last) {
                return;
            }

            groups.insert((key, values.iter().map(ToString::to_string).collect()));
            if groups.len() > count {
                groups.pop_last();
            }
        })?;
    }
    Ok(groups.into_iter().map(|(_, values)| values).collect())
}

/// Matches the series in which each dimension has a value that it has in one of `groups`.
///
/// This takes one lookup for each value. It may also match other combinations of the values, which [`limit_groups`] drops.
/// Those are few, since the groups are consecutive. The ids of the series that were counted would not do: a transformation
/// also reads the bucket before the time range, in which a group may have other series.
fn series_filter(dimensions: &[String], groups: &[Vec<String>]) -> SeriesFilter {
    if groups.is_empty() {
        return SeriesFilter::Const(false);
    }

    let has_listed_value = |(index, key): (usize, &String)| SeriesFilter::Match {
        key: key.clone(),
        pattern: ValuePattern::one_of(groups.iter().map(|values| values[index].clone()).collect()),
    };
    SeriesFilter::And(
        dimensions
            .iter()
            .enumerate()
            .map(has_listed_value)
            .collect(),
    )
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

/// Visits the groups of a table that have a point in a shard group that overlaps the time range.
fn visit_table_groups(
    table: &SourceTable,
    select: &SelectPlan,
    scope: &SelectScope,
    scans: &ScanContext<'_>,
    visit: &mut GroupVisitor<'_>,
) -> Result<(), QueryError> {
    let filter = match for_table(select.condition.as_ref(), table)? {
        TableFilter::MatchNone => return Ok(()),
        TableFilter::MatchAll => None,
        TableFilter::Where(expr) => tag_condition(&expr).map(predicate::translate).transpose()?,
    };
    let time = shard_range(scope.time, table.shard_duration_ns);
    if time.is_empty() {
        return Ok(());
    }

    let scan = Scan {
        table: table.name.clone(),
        time,
        filter,
        dimensions: scope.dimensions.clone(),
        descending: false,
        output: ScanOutput::Aggregates {
            window: None,
            calls: Vec::new(),
        },
    };
    scans.reader.visit_groups(&scan, scans.context, visit)
}

/// The key by which InfluxDB sorts groups: the names of the group's tags, then their values.
fn group_sort_key(dimensions: &[String], values: &[impl AsRef<str>]) -> Vec<u8> {
    let present_tags = || {
        dimensions
            .iter()
            .zip(values.iter().map(AsRef::<str>::as_ref))
            .filter(|(_, value)| !value.is_empty())
    };
    let parts: Vec<&str> = present_tags()
        .map(|(name, _)| name.as_str())
        .chain(present_tags().map(|(_, value)| value))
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
