//! Computes only the first buckets of a statement with a `LIMIT`, without reading the rows of the others. Returning the
//! first five minutes of a day then reads only five minutes of data.

use influxql::ast::Fill;

use super::SelectScope;
use super::call::{CallNode, GroupValues, Grouping, LeafCall, evaluate_leaves};
use super::source::{ScanContext, tables_by_name};
use crate::aggregate::ReduceFunction;
use crate::error::QueryError;
use crate::plan::{PlanSource, SelectPlan};
use crate::scan::TimeSpan;
use crate::window::{MAX_TIME, MIN_TIME, TimeBuckets};

/// With more buckets than this, reading all rows is about as fast.
const MAX_BUCKETS: u64 = 1_000;
/// The whole range must be this many times longer than the buckets shown; otherwise all rows are read at once.
const MIN_RANGE_RATIO: i128 = 4;

/// Computes only the buckets that the statement returns. Returns `None` if that requires reading all rows.
///
/// This works only if the values in a bucket do not depend on other buckets. Filling is one such dependency: InfluxDB
/// fills empty buckets only if the function has a value somewhere in the time range. Each function must therefore have
/// a value in the rows read here.
///
/// # Errors
/// Fails if a scan fails.
pub fn compute_groups(
    select: &SelectPlan,
    scope: &SelectScope,
    nodes: &[CallNode],
    leaves: &[LeafCall],
    grouping: &Grouping,
    scans: &ScanContext<'_>,
) -> Result<Option<Vec<GroupValues>>, QueryError> {
    let is_independent = |node: &CallNode| match node {
        CallNode::Bucket { input, .. } => matches!(**input, CallNode::Leaf(_)),
        _ => false,
    };
    let is_table = |source: &PlanSource| matches!(source, PlanSource::Table(_));
    if select.limit == 0
        || !scope.dimensions.is_empty()
        || !matches!(scope.fill, Fill::None | Fill::Null | Fill::Number(_))
        || !nodes.iter().all(is_independent)
        || !leaves.iter().all(|leaf| always_has_value(&leaf.function))
        || !select.sources.iter().all(is_table)
    {
        return Ok(None);
    }

    let bucket_count = select.offset.saturating_add(select.limit);
    let Some(buckets) = leaves.first().map(|leaf| &leaf.buckets) else {
        return Ok(None);
    };
    let has_start = buckets.time.first > MIN_TIME;
    let Some(time) = narrow_time_range(buckets, bucket_count) else {
        return Ok(None);
    };

    let narrow = |leaf: &LeafCall| LeafCall {
        buckets: TimeBuckets {
            time,
            ..leaf.buckets
        },
        ..leaf.clone()
    };
    let leaves: Vec<LeafCall> = leaves.iter().map(narrow).collect();
    let groups = evaluate_leaves(select, &leaves, &[], grouping, scans)?;
    let groups = groups.collect::<Result<Vec<GroupValues>, _>>()?;

    let min_values = match scope.fill {
        Fill::Null | Fill::Number(_) if has_start => 1,
        // Without a lower bound, filling starts at the first point, which may be outside the range read here. With
        // `fill(none)`, empty buckets do not count towards the limit. In both cases every bucket needs a value.
        _ => usize::try_from(bucket_count).unwrap_or(usize::MAX),
    };
    let is_complete = |group: &GroupValues| {
        group
            .leaves
            .iter()
            .all(|leaf| leaf.times.len() >= min_values)
    };
    let measurement_count = tables_by_name(select, true).len();
    let all_complete = groups.len() == measurement_count && groups.iter().all(is_complete);
    Ok((all_complete || scans.reader.is_plan_only()).then_some(groups))
}

/// Returns true if the function has a value in every bucket in which the field has one. A function that follows its series
/// counts too, because it looks before any range by itself.
fn always_has_value(function: &ReduceFunction) -> bool {
    matches!(
        function,
        ReduceFunction::Count
            | ReduceFunction::CountDistinct
            | ReduceFunction::Sum
            | ReduceFunction::Mean
            | ReduceFunction::Median
            | ReduceFunction::Min
            | ReduceFunction::Max
            | ReduceFunction::First
            | ReduceFunction::Last
            | ReduceFunction::Spread
            | ReduceFunction::Followed(_)
    )
}

/// The time range of the first `count` buckets in the statement's order; `None` if that is a large part of all buckets.
fn narrow_time_range(buckets: &TimeBuckets, count: u64) -> Option<TimeSpan> {
    let min = buckets.time.first;
    let max = buckets.time.last;
    let (first, is_open) = if buckets.ascending {
        (min, min <= MIN_TIME)
    } else {
        (max, max >= MAX_TIME)
    };
    if buckets.every == 0 || is_open || count > MAX_BUCKETS {
        return None;
    }
    let start = buckets.window(first).0;
    let last = (1..count).fold(start, |start, _| buckets.next(start));
    let (from, end) = buckets.window(last);
    let time = if buckets.ascending {
        TimeSpan::new(min, max.min(end.saturating_sub(1)))
    } else {
        TimeSpan::new(min.max(from), max)
    };
    let length = |time: TimeSpan| i128::from(time.last) - i128::from(time.first);
    (length(time) * MIN_RANGE_RATIO <= length(buckets.time)).then_some(time)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn buckets(ascending: bool, min: i64, max: i64) -> TimeBuckets {
        TimeBuckets {
            every: 10,
            offset: 3,
            months: 0,
            timezone: None,
            time: TimeSpan::new(min, max),
            ascending,
        }
    }

    #[test]
    fn narrowed_range_covers_first_buckets_within_bounds() {
        let time = |ascending, min, max, count| {
            narrow_time_range(&buckets(ascending, min, max), count)
                .map(|time| (time.first, time.last))
        };
        // Buckets begin at 3, 13 and so on.
        assert_eq!(time(true, 5, 1_000, 1), Some((5, 12)));
        assert_eq!(time(true, 5, 1_000, 3), Some((5, 32)));
        assert_eq!(time(false, 5, 1_000, 1), Some((993, 1_000)));
        assert_eq!(time(false, 5, 1_000, 3), Some((973, 1_000)));
        assert_eq!(time(true, 5, 1_000, 30), None);
        assert_eq!(time(true, MIN_TIME, 1_000, 1), None);
        assert_eq!(time(false, MIN_TIME, 1_000, 1), Some((993, 1_000)));
        assert_eq!(time(false, 5, MAX_TIME, 1), None);
    }
}
