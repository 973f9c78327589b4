//! The planner's last pass: reduces rows as early as possible, without changing any result.
//!
//! An aggregate, a selector, `limit` and the like need only a [condensed](Condenser) input. For each of them, this pass
//! follows the preceding steps back for as long as they treat each row by itself, and makes two changes:
//!
//! - If one of the steps would collect all rows to merge tables, it and the later ones are [fused](FusedSteps), so that
//!   only condensed tables are collected.
//! - If the steps begin at a scan and ignore `_time` and `_value`, storage condenses the points itself.
//!
//! Steps with several consumers are followed too if they can be repeated from a scan on. Each consumer then gets its
//! own copy of them, and the copies of the scan read one snapshot.
//!
//! The operation itself stays in the graph. It gives the right result whether or not its input was condensed, so
//! storage may decline an aggregate.
//!
//! If `min`, `max`, `first` or `last` directly follows a `group` of many series, the reader first finds the series that
//! win, and makes tables only of those. If steps that ignore `_time` and `_value` follow a merge of series with different
//! tags, the aggregates are read up to four times.
//!
//! A stream with several consumers cannot be repeated if it includes a step that needs several rows, writes, reads other
//! tables or calls `system.time`. It is then computed once, and held.

mod aggregates;

use std::cell::Cell;
use std::sync::Arc;

use foldhash::{HashMap, HashMapExt, HashSet};

use self::aggregates::{behind_pivot, with_aggregate};
use super::{source, with_input};
use crate::functions::aggregate_window::{AggregateWindow, WholeRange};
use crate::functions::group::{Group, Grouping};
use crate::functions::listings::{Distinct, ListColumns};
use crate::functions::pivot::Pivot;
use crate::functions::reducers::{Reduce, Reducer};
use crate::functions::rows::{Limit, Sort, Tail, Unique};
use crate::functions::sources::Union;
use crate::functions::to::is_write;
use crate::functions::window::Windowing;
use crate::scan::{Scan, concat_series};
use crate::stream::{
    Concat, Condenser, DeferredMerge, FusedSteps, Operation, PointUse, SortTables, Spans, Stream,
    concat_with_nulls, count_uses, topological_order,
};
use crate::table::{TIME, is_bound};
use crate::value::Name;
use crate::windows::{CommonStep, WindowGrid};

/// A step that reads `_time` or `_value` is repeated for at most this many consumers, since each gets all points.
const MAX_CONSUMERS_OF_POINTS: usize = 8;
/// The most steps to examine in order to repeat them, which bounds the time of planning and the size of the graph.
const MAX_REPEATED_STEPS: usize = 2000;

/// What an operation needs of its input.
#[derive(Clone)]
struct Requirement {
    condenser: Condenser,
    /// Whether the time of a selected row shows in the result.
    needs_times: bool,
    /// Whether the spans are the operation's own windows.
    has_same_windows: bool,
}

impl From<Condenser> for Requirement {
    fn from(condenser: Condenser) -> Self {
        Self {
            condenser,
            needs_times: true,
            has_same_windows: true,
        }
    }
}

/// The state of the pass. Streams are identified by [`Stream::id`].
struct Shortcuts {
    /// The number of consumers of each stream.
    uses: HashMap<usize, usize>,
    /// The streams that write, or that follow one that does.
    writing: HashSet<usize>,
    /// The number of steps that have been examined in order to repeat them.
    repeated_steps: Cell<usize>,
    /// What runs in place of each stream.
    replacements: HashMap<usize, Stream>,
}

/// Returns the streams to run in place of `roots`.
pub(super) fn apply(roots: &[Stream]) -> Vec<Stream> {
    let mut shortcuts = Shortcuts {
        uses: count_uses(roots),
        writing: HashSet::default(),
        repeated_steps: Cell::new(0),
        replacements: HashMap::new(),
    };
    for stream in topological_order(roots) {
        if is_write(stream)
            || stream.operation::<crate::stream::Sending>().is_some()
            || stream
                .inputs
                .iter()
                .any(|input| shortcuts.writing.contains(&input.id()))
        {
            shortcuts.writing.insert(stream.id());
        }
        let replacement = shortcuts.rewrite(stream).unwrap_or_else(|| {
            stream.replaced(
                stream.operation.clone(),
                stream
                    .inputs
                    .iter()
                    .map(|input| shortcuts.replacement(input))
                    .collect(),
            )
        });
        shortcuts.replacements.insert(stream.id(), replacement);
    }
    roots
        .iter()
        .map(|root| shortcuts.replacement(root))
        .collect()
}

/// What a reduction of each window needs. `None` if the input has no range, or no fixed windows fit the grid.
fn window_requirement(
    reduce: &Reduce,
    grid: &WindowGrid,
    input: &Stream,
    needs_times: bool,
) -> Option<Requirement> {
    let bounds = input.bounds?;
    let CommonStep { window, is_exact } = grid.common_step(bounds)?;
    let condenser = Condenser::Reduce(reduce.clone(), Some(Spans { window, bounds }));
    Some(Requirement {
        condenser,
        needs_times,
        has_same_windows: is_exact,
    })
}

impl Shortcuts {
    fn replacement(&self, stream: &Stream) -> Stream {
        self.replacements[&stream.id()].clone()
    }

    /// The operation, if it is a `T` with only one consumer.
    fn unshared<'s, T: Operation>(&self, stream: &'s Stream) -> Option<&'s T> {
        let operation = stream.operation::<T>()?;
        if self.uses[&stream.id()] != 1 {
            return None;
        }
        Some(operation)
    }

    /// Returns true if a stream consists of a scan and of row-wise steps that may run once for each consumer.
    fn can_repeat(&self, mut stream: &Stream) -> bool {
        while let ([input], Some(step)) = (&stream.inputs[..], stream.row_wise()) {
            self.repeated_steps.update(|count| count + 1);
            let is_cheap =
                step.points != PointUse::Any || self.uses[&stream.id()] <= MAX_CONSUMERS_OF_POINTS;
            if !is_cheap
                || self.repeated_steps.get() > MAX_REPEATED_STEPS
                || !stream.operation.is_repeatable()
            {
                return false;
            }
            stream = input;
        }
        stream.operation::<Scan>().is_some()
    }

    /// The same operation on a condensed input; `None` if it needs all rows.
    fn rewrite(&self, stream: &Stream) -> Option<Stream> {
        let input = stream.inputs.first()?;
        let behind = |requirement: Requirement| {
            Some(with_input(stream, self.condensed(input, &requirement)))
        };
        let behind_input = |requirement: Requirement| {
            Some(with_input(
                stream,
                with_input(input, self.condensed(&input.inputs[0], &requirement)),
            ))
        };

        if let Some(reduce) = stream
            .operation::<Reduce>()
            .filter(|reduce| reduce.reducer.can_condense())
        {
            if let Some(sort) = self.unshared::<Sort>(input)
                && matches!(reduce.reducer, Reducer::First | Reducer::Last)
            {
                let condenser = Condenser::SortedEnd {
                    selector: reduce.clone(),
                    columns: sort.columns.clone(),
                    descending: sort.descending,
                };
                return behind_input(condenser.into());
            }
            match self
                .unshared::<Windowing>(input)
                .filter(|windowing| windowing.has_default_columns() && !is_bound(&reduce.column))
            {
                Some(windowing) => {
                    behind_input(window_requirement(reduce, &windowing.grid, input, true)?)
                }
                None => behind(Condenser::Reduce(reduce.clone(), None).into()),
            }
        } else if let Some(windows) = stream
            .operation::<AggregateWindow>()
            .filter(|windows| windows.reduce.reducer.can_condense())
        {
            behind(window_requirement(
                &windows.reduce,
                &windows.grid,
                input,
                false,
            )?)
        } else if let Some(limit) = stream.operation::<Limit>() {
            // A table must not become empty, since that decides whether it stays.
            let count = limit.count.max(1).saturating_add(limit.offset);
            match self.unshared::<Sort>(input) {
                Some(sort) => behind_input(
                    Condenser::First {
                        count,
                        columns: sort.columns.clone(),
                        descending: sort.descending,
                    }
                    .into(),
                ),
                None => behind(
                    Condenser::First {
                        count,
                        columns: Vec::new(),
                        descending: false,
                    }
                    .into(),
                ),
            }
        } else if let Some(tail) = stream.operation::<Tail>() {
            behind(Condenser::Last(tail.count.max(1).saturating_add(tail.offset)).into())
        } else if let Some(Distinct(column)) = stream.operation() {
            behind(Condenser::Distinct(column.clone()).into())
        } else if let Some(Unique(column)) = stream.operation() {
            behind(Condenser::Unique(column.clone()).into())
        } else {
            stream
                .operation::<ListColumns>()
                .and_then(|_| behind(Condenser::Columns.into()))
        }
    }

    /// The longest chain of row-wise steps that ends in `stream` and that its consumer may have to itself, in the order
    /// in which they run. Only the first may have several inputs.
    fn row_wise_steps<'s>(&self, mut stream: &'s Stream) -> Vec<&'s Stream> {
        let mut steps = Vec::new();
        let mut is_shared = false;
        while stream.row_wise().is_some() {
            if !is_shared && self.uses[&stream.id()] > 1 {
                if !self.can_repeat(stream) {
                    break;
                }
                is_shared = true;
            }
            steps.push(stream);
            let [input] = &stream.inputs[..] else { break };
            stream = input;
        }
        steps.reverse();
        steps
    }

    /// A replacement for `stream` that may have fewer rows, but still meets the requirement.
    fn condensed(&self, stream: &Stream, requirement: &Requirement) -> Stream {
        let steps = self.row_wise_steps(stream);
        let below = steps.first().map_or(stream, |first| &first.inputs[0]);

        if let Some((union, rest)) = steps
            .split_first()
            .filter(|(first, _)| first.operation::<Union>().is_some())
        {
            if rest
                .iter()
                .all(|step| step.operation::<WholeRange>().is_some())
            {
                // The union only appends tables, and they may have the same windows as others.
                let requirement = Requirement {
                    has_same_windows: false,
                    ..requirement.clone()
                };
                let inputs = union
                    .inputs
                    .iter()
                    .map(|input| crate::with_stack(|| self.condensed(input, &requirement)));
                let union = union.replaced(union.operation.clone(), inputs.collect());
                return rest
                    .iter()
                    .fold(union, |input, step| with_input(step, input));
            }

            let inputs = union
                .inputs
                .iter()
                .map(|input| self.replacement(input))
                .collect();
            return self.fuse(
                stream,
                steps.into_iter().cloned().collect(),
                inputs,
                requirement,
            );
        }

        let first_merge = steps
            .iter()
            .position(|step| step.row_wise().is_some_and(|step| step.merges));
        let scan = below
            .operation::<Scan>()
            .map(|scan| with_aggregate(scan, &steps, first_merge.is_some(), requirement));
        if let Some(scan) = scan.clone().filter(|scan| scan.group.is_some()) {
            let series = source(
                below,
                Scan {
                    defers_merge: true,
                    ..scan
                },
            );
            let merge = below.replaced(Arc::new(DeferredMerge), vec![series.clone()]);
            return self.fuse(
                stream,
                std::iter::once(merge)
                    .chain(steps.into_iter().cloned())
                    .collect(),
                vec![series],
                requirement,
            );
        }

        let (leading, merging) = steps.split_at(first_merge.unwrap_or(steps.len()));
        let input = match scan {
            Some(scan) => source(below, scan),
            None => condensed_pivot(below, &steps, requirement)
                .unwrap_or_else(|| self.replacement(below)),
        };
        let input = leading
            .iter()
            .fold(input, |input, step| with_input(step, input));

        if merging.is_empty() {
            return input;
        }
        self.fuse(
            stream,
            merging.iter().copied().cloned().collect(),
            vec![input],
            requirement,
        )
    }

    /// Replaces `steps`, which end in `stream`, by one [`FusedSteps`]. Steps are not fused if their fallback could
    /// repeat a write.
    fn fuse(
        &self,
        stream: &Stream,
        mut steps: Vec<Stream>,
        inputs: Vec<Stream>,
        requirement: &Requirement,
    ) -> Stream {
        let mut condenser = requirement.condenser.clone();
        // A table for each time would cost far more than a row, so the rows are reduced first.
        let without_time = stream.operation().and_then(group_without_time);
        let splits_by_time = match (without_time, &mut condenser, steps.last_mut()) {
            (Some(group), Condenser::Reduce(_, spans @ None), Some(last)) => {
                *spans = Some(Spans::INSTANTS);
                *last = last.replaced(Arc::new(group), last.inputs.clone());
                true
            }
            _ => false,
        };

        let ends_in_range = steps.len() > 1 && stream.operation::<WholeRange>().is_some();
        let checked_steps =
            steps.len() + usize::from(splits_by_time) - 1 - usize::from(ends_in_range);
        if checked_steps > 0 && self.writing.contains(&stream.id()) {
            return self.replacement(stream);
        }

        let is_storage_group = steps.len() == 1 && steps[0].operation::<DeferredMerge>().is_some();
        let concat: Concat = if is_storage_group {
            concat_series
        } else {
            concat_with_nulls
        };

        // A sort would hold all rows, so the fused steps reproduce its order instead.
        let (inputs, sorts_input) = match &inputs[..] {
            [input] if input.operation::<SortTables>().is_some() => (input.inputs.clone(), true),
            _ => (inputs, false),
        };
        let operation = FusedSteps {
            steps,
            sorts_input,
            inputs: inputs.clone(),
            checked_steps,
            splits_by_time,
            concat,
            condenser,
            fallback: stream.clone(),
        };

        let merged = stream.replaced(Arc::new(operation), inputs);
        if splits_by_time {
            with_input(stream, merged)
        } else {
            merged
        }
    }
}

/// If `stream` is the usual pivot of a scan, and `steps` follow it, the pivot of only the points that are required.
fn condensed_pivot(
    stream: &Stream,
    steps: &[&Stream],
    requirement: &Requirement,
) -> Option<Stream> {
    let pivot = stream.operation::<Pivot>()?;
    let input = &stream.inputs[0];
    let scan = input.operation::<Scan>()?;
    if !pivot.is_by_time_and_field() || scan.group.is_some() {
        return None;
    }

    let scan = Scan {
        aggregate: Some(behind_pivot(steps, &requirement.condenser)?),
        ..scan.clone()
    };
    Some(with_input(stream, source(input, scan)))
}

/// The same grouping without `_time`, if it has that.
fn group_without_time(Group(grouping): &Group) -> Option<Group> {
    let Grouping::By(names) = grouping else {
        return None;
    };
    let others: Vec<Name> = names
        .iter()
        .filter(|name| &***name != TIME)
        .cloned()
        .collect();
    (others.len() < names.len()).then_some(Group(Grouping::By(others)))
}
