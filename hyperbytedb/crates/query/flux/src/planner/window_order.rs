//! Merges the tables of windows in InfluxDB's order, which decides the order of the merged rows.
//!
//! Unless its storage computes them, InfluxDB collects the tables of `window`, and those of an `aggregateWindow` other
//! than a count, a sum or a mean, and passes them on sorted by key. Here they stream in the order of storage. They are
//! sorted only before a step that merges them, and so collects them anyway.

use std::sync::Arc;

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use super::direct_scan;
use crate::functions::aggregate_window::{AggregateWindow, WholeRange};
use crate::functions::pivot::Pivot;
use crate::functions::reducers::Reduce;
use crate::functions::rows::Range;
use crate::functions::window::Windowing;
use crate::stream::{KeyShape, SortTables, Stream, count_uses, topological_order};
use crate::table::VALUE;
use crate::windows::WindowGrid;

/// What a step means for the order of tables.
enum OrderEffect {
    /// InfluxDB's version of the step sorts its output tables. Ours passes them on unsorted.
    OmitsSort,
    /// It passes its tables on in the order of their arrival.
    Keeps,
    /// It merges tables in the order of their arrival.
    NeedsSort,
    /// Its result is the same in either order.
    Ignores,
}

/// Returns the streams to run in place of `roots`.
pub(super) fn apply(roots: &[Stream]) -> Vec<Stream> {
    let uses = count_uses(roots);
    let mut unsorted = HashSet::new();
    let mut replacements: HashMap<usize, Stream> = HashMap::new();

    for stream in topological_order(roots) {
        let mut inputs: Vec<_> = stream
            .inputs
            .iter()
            .map(|input| replacements[&input.id()].clone())
            .collect();

        if let [input] = &stream.inputs[..] {
            let is_only_consumer = uses[&input.id()] == 1;
            let is_input_unsorted = unsorted.contains(&input.id());
            match (
                order_effect(stream, input, is_only_consumer),
                is_input_unsorted,
            ) {
                (OrderEffect::OmitsSort, _) | (OrderEffect::Keeps, true) => {
                    unsorted.insert(stream.id());
                }
                (OrderEffect::NeedsSort, true) => {
                    inputs = vec![stream.replaced(Arc::new(SortTables), inputs)];
                }
                _ => {}
            }
        }

        replacements.insert(
            stream.id(),
            stream.replaced(stream.operation.clone(), inputs),
        );
    }

    roots
        .iter()
        .map(|root| replacements[&root.id()].clone())
        .collect()
}

fn order_effect(stream: &Stream, input: &Stream, is_only_consumer: bool) -> OrderEffect {
    if let Some(windowing) = stream.operation::<Windowing>() {
        return if windowing.streams(input.key) {
            OrderEffect::OmitsSort
        } else {
            OrderEffect::Ignores
        };
    }

    // A reducer that is part of a pipeline already has a sort behind it.
    if let Some(windows) = stream.operation::<AggregateWindow>()
        && input.key == KeyShape::Series
        && !windows.is_part_of_pipeline
        && !windows.reduce.reducer.is_additive()
        && !is_computed_in_storage(&windows.reduce, &windows.grid, input)
    {
        return OrderEffect::OmitsSort;
    }

    if let Some(reduce) = stream.operation::<Reduce>()
        && let Some(windowing) = input.operation::<Windowing>()
        && is_only_consumer
        && windowing.has_default_columns()
        && is_computed_in_storage(reduce, &windowing.grid, &input.inputs[0])
    {
        return OrderEffect::Ignores;
    }

    // The fields of one series, and the windows of one field, are in the same order either way.
    if let Some(pivot) = stream.operation::<Pivot>() {
        return if pivot.makes_field_columns() {
            OrderEffect::Ignores
        } else {
            OrderEffect::NeedsSort
        };
    }
    if !stream.row_wise().is_some_and(|step| step.merges) {
        OrderEffect::Keeps
    } else if stream.operation::<WholeRange>().is_some() || stream.operation::<Range>().is_some() {
        OrderEffect::Ignores
    } else {
        OrderEffect::NeedsSort
    }
}

/// Returns true if InfluxDB's storage would reduce these windows of `input`.
fn is_computed_in_storage(reduce: &Reduce, grid: &WindowGrid, input: &Stream) -> bool {
    direct_scan(input).is_some()
        && grid.is_consecutive_in_utc()
        && reduce.reducer.in_storage().is_some()
        && &*reduce.column == VALUE
}
