//! Evaluates the functions of a select list, group by group.

mod pushed;
mod scanned;
mod top;

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{DataType, Fill};

use super::fill::fill;
use super::source::{ScanContext, Want};
use crate::aggregate::{Ending, Function};
use crate::blocks::{GroupKey, Series, directed};
use crate::budget::Budget;
use crate::distinct::Named;
use crate::error::QueryError;
use crate::expression::column::Column;
use crate::plan::Select;
use crate::scan::TimeBounds;
use crate::transform::Transform;
use crate::window::Buckets;

/// A function applied to rows.
#[derive(Debug, Clone, PartialEq)]
pub struct Leaf {
    pub function: Function,
    pub input: Want,
    pub buckets: Buckets,
}

impl Named for Leaf {
    fn name(&self) -> &str {
        &self.input.name
    }
}

/// A function of the select list as a tree. Its leaves are applied to rows.
#[derive(Debug, Clone)]
pub enum Node {
    Leaf(usize),
    /// Replaces times by the starts of their buckets, and fills missing buckets.
    Bucket {
        input: Box<Node>,
        fill: Option<Fill>,
        buckets: Buckets,
    },
    /// The number of values in each bucket.
    Count {
        input: Box<Node>,
        buckets: Buckets,
    },
    Transform {
        input: Box<Node>,
        transform: Transform,
        buckets: Buckets,
    },
}

impl Node {
    /// Computes the function from the values of its leaves. Returns at least the first `max_rows` rows if there are as
    /// many; buckets after these are not filled.
    pub fn evaluate(
        &self,
        leaves: &[Series],
        most: usize,
        budget: &Budget,
    ) -> Result<Series, QueryError> {
        match self {
            Node::Leaf(place) => Ok(leaves
                .get(*place)
                .cloned()
                .unwrap_or_else(|| Series::empty(None, 0))),
            Node::Bucket {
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
                    Some(kind) => fill(series, *kind, buckets, most, budget),
                    None => Ok(series),
                }
            }
            Node::Count { input, buckets } => {
                let series = input.evaluate(leaves, usize::MAX, budget)?;
                let series = series.without_nulls()?;
                Ok(count(&series, buckets))
            }
            Node::Transform {
                input,
                transform,
                buckets,
            } => {
                let mut wanted = match transform.looks_ahead() {
                    true => usize::MAX,
                    false => most.saturating_add(1),
                };
                loop {
                    let series = input.input_of_transform(leaves, wanted, budget)?;
                    let is_all = series.times.len() < wanted;
                    let transformed = transform.apply(&series, buckets, budget)?;
                    // Later rows may still change the last one.
                    if is_all || transformed.times.len() > most {
                        return Ok(transformed);
                    }
                    wanted = wanted.saturating_mul(2);
                }
            }
        }
    }

    /// As [`Node::evaluate`], without the rows that have no value. Transformations skip nulls, so filling buckets with
    /// them would be wasted work.
    fn input_of_transform(
        &self,
        leaves: &[Series],
        most: usize,
        budget: &Budget,
    ) -> Result<Series, QueryError> {
        match self {
            Node::Bucket {
                input,
                fill: Some(Fill::Null),
                buckets,
            } => Node::Bucket {
                input: input.clone(),
                fill: None,
                buckets: *buckets,
            }
            .evaluate(leaves, most, budget),
            other => other.evaluate(leaves, most, budget),
        }
    }
}

fn count(series: &Series, buckets: &Buckets) -> Series {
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
    Series {
        times,
        values: Column::Integer(counts.into()),
        aux: Vec::new(),
    }
}

/// The values of a group: one series for each leaf.
pub struct Group {
    pub key: Arc<GroupKey>,
    pub leaves: Vec<Series>,
}

/// Groups in order.
pub type Groups<'a> = Box<dyn Iterator<Item = Result<Group, QueryError>> + Send + 'a>;

/// The values of some leaves: the indices of the leaves, and a stream with one series for each.
struct Part<'a> {
    places: Vec<usize>,
    groups: Groups<'a>,
}

/// The grouping and direction of a statement.
#[derive(Debug, Clone)]
pub struct Grouping {
    pub dimensions: Vec<String>,
    pub ascending: bool,
    pub interval: Option<influxql::Interval>,
    pub ending: Ending,
    /// Restricts the result to these groups if they are known in advance.
    pub groups: Option<Arc<BTreeSet<GroupKey>>>,
}

/// Reads the sources and computes all leaves, group by group.
///
/// The reader computes the leaves that it supports; the others share one scan for each time range. `aux` contains the
/// companions of the selector, which is then the only leaf.
pub fn evaluate_leaves<'a>(
    select: &Select,
    leaves: &[Leaf],
    aux: &[Want],
    grouping: &Grouping,
    scans: &ScanContext<'a>,
) -> Result<Groups<'a>, QueryError> {
    if let [leaf] = leaves
        && top::is_pushable(select, leaf, aux)
    {
        return top::groups(select, leaf, aux, grouping, scans);
    }
    let mut parts = Vec::new();
    let (mut pushed, mut scanned) = (Vec::<Vec<usize>>::new(), Vec::<Vec<usize>>::new());
    let may_push = aux.is_empty() && pushed::has_single_tables(select);
    for (place, leaf) in leaves.iter().enumerate() {
        let pushable = may_push && pushed::is_pushable(select, leaf);
        let sets = if pushable { &mut pushed } else { &mut scanned };
        let time: TimeBounds = leaf.buckets.time;
        match sets
            .iter_mut()
            .find(|set| leaves[set[0]].buckets.time == time)
        {
            Some(set) => set.push(place),
            None => sets.push(vec![place]),
        }
    }
    for places in pushed {
        let set: Vec<&Leaf> = places.iter().map(|place| &leaves[*place]).collect();
        let groups = pushed::groups(select, &set, grouping, scans)?;
        parts.push(Part { places, groups });
    }
    for places in scanned {
        let set: Vec<&Leaf> = places.iter().map(|place| &leaves[*place]).collect();
        let groups = scanned::groups(select, &set, aux, grouping, scans)?;
        parts.push(Part { places, groups });
    }
    let empty: Vec<Series> = leaves
        .iter()
        .map(|leaf| Series::empty(leaf.result_type(), aux.len()))
        .collect();
    Ok(align(parts, empty, grouping.ascending))
}

impl Leaf {
    fn result_type(&self) -> Option<DataType> {
        match self.function {
            Function::Count | Function::CountDistinct => Some(DataType::Integer),
            Function::Mean | Function::Median | Function::Stddev => Some(DataType::Float),
            _ => self.input.data_type,
        }
    }
}

/// Joins the groups of several streams.
fn align(parts: Vec<Part<'_>>, empty: Vec<Series>, ascending: bool) -> Groups<'_> {
    let mut parts: Vec<_> = parts
        .into_iter()
        .map(|part| (part.places, part.groups.peekable()))
        .collect();
    Box::new(std::iter::from_fn(move || {
        let mut first: Option<Arc<GroupKey>> = None;
        for (_, groups) in &mut parts {
            match groups.peek() {
                Some(Ok(group)) => {
                    let earlier = first.as_ref().is_none_or(|key| {
                        directed(group.key.cmp(key), ascending) == Ordering::Less
                    });
                    if earlier {
                        first = Some(Arc::clone(&group.key));
                    }
                }
                Some(Err(_)) => return groups.next(),
                None => {}
            }
        }
        let key = first?;
        let mut leaves = empty.clone();
        for (places, groups) in &mut parts {
            let same = |group: &Result<Group, _>| group.as_ref().is_ok_and(|g| g.key == key);
            if let Some(Ok(group)) = groups.next_if(same) {
                for (place, series) in places.iter().zip(group.leaves) {
                    leaves[*place] = series;
                }
            }
        }
        Some(Ok(Group { key, leaves }))
    }))
}
