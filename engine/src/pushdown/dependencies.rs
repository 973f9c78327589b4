//! Narrows a large read by the rows of a small one.
//!
//! A join, an `IN` or a comparison with a scalar subquery can make one read, the **target**, depend on another one, its
//! **source**: a row of the target matters only if some row of the source has matching values. `trace` finds these
//! dependencies in the plan. Before the statement runs, `narrow` fetches the rows of a small source from the node, and
//! `matches` turns them into tags, times and values of fields for the target's request.
//!
//! No part of the statement is run for this, and neither its text nor its settings change. The fetched rows include all
//! that the source's filters, limits and groups could choose, whatever the order of the rows or the clock is. The price is
//! that a source which only ClickHouse makes small, such as the five hosts with the highest mean, narrows nothing.

mod keys;
mod lists;
mod matches;
mod narrow;
mod origin;
mod trace;

use std::collections::BTreeSet;

pub use self::narrow::RowProvider;
pub(super) use self::trace::find_dependencies;
use super::step::StepId;
use super::time::Comparison;

/// The statement's result stays the same without the rows of `target` for which no row of `source` meets all `links`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Dependency {
    target: StepId,
    source: Source,
    links: Vec<Link>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    Read(StepId),
    /// A `VALUES` list, whose strings are among these.
    List(BTreeSet<String>),
}

/// Compares a column of the target, on the left, with one of the source that has the same type. Null meets no link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Link {
    column: u32,
    comparison: Comparison,
    source_column: u32,
}
