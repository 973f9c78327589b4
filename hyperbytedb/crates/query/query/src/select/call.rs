//! Evaluates the functions of a select list, group by group.

mod fold;
mod followed;
mod from_rows;
mod pushdown;
mod top;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{DataType, Fill};

use super::fill::fill;
use super::source::{ColumnRequest, ScanContext};
use crate::aggregate::ReduceFunction;
use crate::blocks::{GroupKey, GroupSeries, apply_direction};
use crate::distinct::Named;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::memory_budget::{MemoryBudget, Reservation};
use crate::plan::SelectPlan;
use crate::scan::TimeSpan;
use crate::transform::Transform;
use crate::window::TimeBuckets;

/// A function that is applied directly to scanned rows. It is a leaf of the call tree.
#[derive(Debug, Clone, PartialEq)]
pub struct LeafCall {
    pub function: ReduceFunction,
    pub input: ColumnRequest,
    pub buckets: TimeBuckets,
}

impl Named for LeafCall {
    fn name(&self) -> &str {
        &self.input.name
    }
}

/// A function of the select list as a tree. Its leaves are applied to rows.
#[derive(Debug, Clone)]
pub enum CallNode {
    Leaf(usize),
    /// Replaces times by the starts of their buckets, and fills missing buckets.
    Bucket {
        input: Box<CallNode>,
        fill: Option<Fill>,
        buckets: TimeBuckets,
    },
    /// The number of values in each bucket.
    Count {
        input: Box<CallNode>,
        buckets: TimeBuckets,
    },
    Transform {
        input: Box<CallNode>,
        transform: Transform,
        buckets: TimeBuckets,
        /// If set, the results at other times are dropped.
        kept_times: Option<TimeSpan>,
    },
}

impl CallNode {
    /// Computes the function from the values of its leaves. Returns at least the first `max_rows` rows if that many
    /// exist; later buckets are not filled.
    pub fn evaluate(
        &self,
        leaves: &[GroupSeries],
        max_rows: usize,
        budget: &MemoryBudget,
    ) -> Result<GroupSeries, QueryError> {
        match self {
            CallNode::Leaf(index) => Ok(leaves
                .get(*index)
                .cloned()
                .unwrap_or_else(|| GroupSeries::empty(None, 0))),
            CallNode::Bucket {
                input,
                fill: kind,
                buckets,
            } => {
                let mut series = input.evaluate(leaves, usize::MAX, budget)?;
                if !buckets.are_consecutive(&series.times) {
                    for time in &mut series.times {
                        *time = buckets.label(*time);
                    }
                }
                match kind {
                    Some(kind) => fill(series, *kind, buckets, max_rows, budget),
                    None => Ok(series),
                }
            }
            CallNode::Count { input, buckets } => {
                let series = input.evaluate(leaves, usize::MAX, budget)?;
                let series = series.without_nulls()?;
                Ok(count_per_bucket(&series, buckets))
            }
            CallNode::Transform {
                input,
                transform,
                buckets,
                kept_times,
            } => {
                let mut input_rows = if transform.depends_on_later_rows() {
                    usize::MAX
                } else {
                    max_rows.saturating_add(1)
                };
                loop {
                    let series = input.evaluate_transform_input(leaves, input_rows, budget)?;
                    let is_exhausted = series.times.len() < input_rows;
                    let mut transformed = transform.apply(&series, buckets, budget)?;
                    if let Some(times) = kept_times {
                        transformed = transformed.within(*times)?;
                    }
                    // More input could still change the last output row, so one extra row is required.
                    if is_exhausted || transformed.times.len() > max_rows {
                        return Ok(transformed);
                    }
                    // The repetitions of nested transformations multiply.
                    budget.check()?;
                    input_rows = input_rows.saturating_mul(2);
                }
            }
        }
    }

    /// Like [`CallNode::evaluate`], but does not add null rows for empty buckets. Transformations skip nulls, so that
    /// would be wasted work.
    fn evaluate_transform_input(
        &self,
        leaves: &[GroupSeries],
        max_rows: usize,
        budget: &MemoryBudget,
    ) -> Result<GroupSeries, QueryError> {
        match self {
            CallNode::Bucket {
                input,
                fill: Some(Fill::Null),
                buckets,
            } => CallNode::Bucket {
                input: input.clone(),
                fill: None,
                buckets: *buckets,
            }
            .evaluate(leaves, max_rows, budget),
            other => other.evaluate(leaves, max_rows, budget),
        }
    }

    /// Makes a subquery's transformation of raw points drop its results outside the range of the outer statement.
    ///
    /// Such a transformation inherits the outer `GROUP BY time`, and so reads one more bucket. The outer statement would
    /// count those results too. They are dropped here and not in the scan, so that the first point in the range still has
    /// its predecessor.
    pub fn keep_raw_results_within(&mut self, outer: TimeSpan, leaves: &[LeafCall]) {
        let CallNode::Transform {
            input,
            transform,
            kept_times,
            ..
        } = self
        else {
            return;
        };

        if !transform.needs_previous_bucket() {
            // A running total of differences must not begin before the range either.
            input.keep_raw_results_within(outer, leaves);
        } else if input.has_times_of_raw_points(leaves) {
            *kept_times = Some(outer);
        }
    }

    /// Returns true for a field, and for transformations of a field that have a result for each point.
    fn has_times_of_raw_points(&self, leaves: &[LeafCall]) -> bool {
        match self {
            CallNode::Leaf(index) => leaves[*index].function == ReduceFunction::Rows,
            CallNode::Transform {
                input, transform, ..
            } => transform.keeps_times() && input.has_times_of_raw_points(leaves),
            CallNode::Bucket { .. } | CallNode::Count { .. } => false,
        }
    }
}

fn count_per_bucket(series: &GroupSeries, buckets: &TimeBuckets) -> GroupSeries {
    let mut times: Vec<i64> = Vec::new();
    let mut counts: Vec<i64> = Vec::new();
    for time in &series.times {
        let start = buckets.window(*time).0;
        match (times.last(), counts.last_mut()) {
            (Some(last), Some(count)) if *last == start => *count += 1,
            _ => {
                times.push(start);
                counts.push(1);
            }
        }
    }
    GroupSeries {
        times,
        values: Column::Integer(counts.into()),
        aux: Vec::new(),
    }
}

/// The values of a group: one series for each leaf.
pub struct GroupValues {
    pub key: Arc<GroupKey>,
    pub leaves: Vec<GroupSeries>,
}

/// Groups in order.
pub type GroupStream<'a> = Box<dyn Iterator<Item = Result<GroupValues, QueryError>> + Send + 'a>;

/// The results of a subset of the leaves. Each group in `groups` has one series for each entry of `leaf_indices`.
struct LeafStream<'a> {
    leaf_indices: Vec<usize>,
    groups: GroupStream<'a>,
}

/// The grouping and direction of a statement.
#[derive(Debug, Clone)]
pub struct Grouping {
    /// The range of the statement. The leaves of a transformation may read beyond it.
    pub time: TimeSpan,
    pub dimensions: Vec<String>,
    pub ascending: bool,
    pub interval: Option<influxql::Interval>,
    /// Restricts the result to these groups if they are known in advance.
    pub groups: Option<Arc<BTreeSet<GroupKey>>>,
}

/// Reads the sources and computes all leaves, group by group.
///
/// Leaves are pushed down to the reader if it supports them. Those that follow each series share one pass per time range,
/// and so do all others. `aux` holds the auxiliary columns of a selector; if it is not empty, that selector is the only leaf.
pub fn evaluate_leaves<'a>(
    select: &SelectPlan,
    leaves: &[LeafCall],
    aux: &[ColumnRequest],
    grouping: &Grouping,
    scan_context: &ScanContext<'a>,
) -> Result<GroupStream<'a>, QueryError> {
    if let [leaf] = leaves
        && top::is_pushable(select, leaf, aux)
    {
        return top::compute_groups(select, leaf, aux, grouping, scan_context);
    }

    // Leaves that are read in the same way and over the same time range share a scan.
    let mut streams = Vec::new();
    let mut pushdown_sets = Vec::<Vec<usize>>::new();
    let mut scan_sets = Vec::<Vec<usize>>::new();
    let mut followed_sets = Vec::<Vec<usize>>::new();
    let can_push_down = aux.is_empty() && pushdown::has_one_table_per_measurement(select);
    for (index, leaf) in leaves.iter().enumerate() {
        let sets = if matches!(leaf.function, ReduceFunction::Followed(_)) {
            &mut followed_sets
        } else if can_push_down && pushdown::is_pushable(select, leaf) {
            &mut pushdown_sets
        } else {
            &mut scan_sets
        };
        let time: TimeSpan = leaf.buckets.time;
        match sets
            .iter_mut()
            .find(|set| leaves[set[0]].buckets.time == time)
        {
            Some(set) => set.push(index),
            None => sets.push(vec![index]),
        }
    }

    let memory = reserve_passes(
        select,
        pushdown_sets.len() + scan_sets.len() + followed_sets.len(),
        &scan_context.budget,
    )?;
    for leaf_indices in pushdown_sets {
        let set: Vec<&LeafCall> = leaf_indices.iter().map(|index| &leaves[*index]).collect();
        let groups = pushdown::compute_groups(select, &set, grouping, scan_context)?;
        streams.push(LeafStream {
            leaf_indices,
            groups,
        });
    }
    for leaf_indices in scan_sets {
        let set: Vec<&LeafCall> = leaf_indices.iter().map(|index| &leaves[*index]).collect();
        let groups = from_rows::compute_groups(select, &set, aux, grouping, scan_context)?;
        streams.push(LeafStream {
            leaf_indices,
            groups,
        });
    }
    for leaf_indices in followed_sets {
        let set: Vec<&LeafCall> = leaf_indices.iter().map(|index| &leaves[*index]).collect();
        let groups = followed::compute_groups(select, &set, grouping, scan_context);
        streams.push(LeafStream {
            leaf_indices,
            groups,
        });
    }

    let empty: Vec<GroupSeries> = leaves
        .iter()
        .map(|leaf| GroupSeries::empty(leaf.result_type(), aux.len()))
        .collect();
    let groups = join_streams(streams, empty, grouping.ascending);
    Ok(match memory {
        Some(memory) => Box::new(memory.attach(groups)),
        None => groups,
    })
}

/// Reserves memory for further passes over a statement's sources, if there are any. Each pass runs all
/// subqueries again, so their number can double with each level.
fn reserve_passes(
    select: &SelectPlan,
    passes: usize,
    budget: &MemoryBudget,
) -> Result<Option<Reservation>, QueryError> {
    /// Ordinary statements make this many passes over their tables, and keep all their memory for the rows.
    const FREE_TABLE_PASSES: usize = 4;

    let free_passes = if select.subquery_count() == 0 {
        FREE_TABLE_PASSES
    } else {
        1
    };
    if passes <= free_passes {
        return Ok(None);
    }

    budget.check()?;
    let mut memory = budget.reservation();
    memory.grow((passes - free_passes).saturating_mul(select.pass_bytes()))?;
    Ok(Some(memory))
}

impl LeafCall {
    fn result_type(&self) -> Option<DataType> {
        self.function.result_type(self.input.data_type)
    }
}

/// Joins the groups of several streams.
fn join_streams(
    streams: Vec<LeafStream<'_>>,
    empty: Vec<GroupSeries>,
    ascending: bool,
) -> GroupStream<'_> {
    let mut streams: Vec<_> = streams
        .into_iter()
        .map(|part| (part.leaf_indices, part.groups.peekable()))
        .collect();
    Box::new(std::iter::from_fn(move || {
        let mut first_key: Option<Arc<GroupKey>> = None;
        for (_, groups) in &mut streams {
            match groups.peek() {
                Some(Ok(group)) => {
                    let is_earlier = first_key.as_ref().is_none_or(|key| {
                        apply_direction(group.key.cmp(key), ascending) == Ordering::Less
                    });
                    if is_earlier {
                        first_key = Some(Arc::clone(&group.key));
                    }
                }
                Some(Err(_)) => return groups.next(),
                None => {}
            }
        }
        let key = first_key?;
        let mut leaves = empty.clone();
        for (leaf_indices, groups) in &mut streams {
            let is_same_group =
                |group: &Result<GroupValues, _>| group.as_ref().is_ok_and(|g| g.key == key);
            if let Some(Ok(group)) = groups.next_if(is_same_group) {
                for (index, series) in leaf_indices.iter().zip(group.leaves) {
                    leaves[*index] = series;
                }
            }
        }
        Some(Ok(GroupValues { key, leaves }))
    }))
}
