//! The graph of table operations that a script builds, and the interface that an operation implements.
//!
//! A [`Stream`] is an immutable node of the graph: an [`Operation`] and its inputs. Running it gives an iterator that
//! pulls tables from the inputs, so a pipeline normally holds one table at a time.
//!
//! # Group keys
//!
//! The tables of a stream have distinct group keys. An operation that may change a key must therefore collect all its
//! tables and merge those whose keys have become equal (`merge`). That is what makes a script use much memory, so each
//! stream carries a [`KeyShape`], with which many operations can prove that their keys stay distinct.
//!
//! # What the planner knows
//!
//! The planner recognizes some operations by their type. Of all others, it knows only what they declare in
//! [`Operation::key`], [`Operation::row_wise`], [`Operation::is_repeatable`] and [`Operation::bounds`]. It trusts those
//! declarations, so a wrong one gives wrong results.

mod condenser;
mod execute;
mod fused;
mod layouts;
mod merge;
mod prune;
mod sending;
mod snapshots;
mod sort;

use std::any::Any;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use flux_syntax::Span;

use crate::error::Result;
use crate::limits::Limits;
use crate::machine::CallSite;
use crate::storage::{Budget, Storage};
use crate::table::{Table, is_time_or_value};
use crate::time::Location;
use crate::value::Name;

pub(crate) use condenser::{Condenser, Spans};
pub(crate) use execute::{Executor, count_uses, topological_order};
pub(crate) use fused::{DeferredMerge, FusedSteps};
pub(crate) use merge::{Concat, Merger, concat_with_nulls};
pub(crate) use sending::Sending;
pub(crate) use snapshots::{Snapshots, scanned_times};
pub(crate) use sort::SortTables;

/// The tables of a stream. No two have the same group key.
pub(crate) type Tables<'a> = Box<dyn Iterator<Item = Result<Table>> + 'a>;

/// The options and limits of a whole script.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    pub now_ns: i64,
    pub location: Location,
    pub limits: Limits,
    /// See [`Options::optimize`](crate::Options::optimize).
    pub optimize: bool,
    /// Whether the script mentions `http.post`.
    pub may_send: bool,
    /// Whether `http.post` and `to` do nothing, as in the statements that precede an alert which sends a notice.
    pub is_muted: bool,
}

/// What a running operation can use: the node's storage and budget, and the script's settings.
#[derive(Clone, Copy)]
pub(crate) struct RunContext<'a> {
    pub storage: &'a dyn Storage,
    pub budget: &'a dyn Budget,
    pub settings: &'a Settings,
    /// The calls in progress, if a function of the script waits for these tables.
    pub call_depth: usize,
}

impl<'a> RunContext<'a> {
    /// Fails if the script must stop.
    pub fn check(self) -> Result<()> {
        self.budget.check()
    }
}

/// A time range in nanoseconds since the epoch, from `start` to before `stop`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub start: i64,
    pub stop: i64,
}

/// What is known about the group keys of a stream before it runs. It lets operations pass tables on one by one that
/// they would otherwise have to collect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyShape {
    /// The keys and the order of storage: one table for each series and field, with the same `_start` and `_stop`.
    Series,
    /// No key has `_time` or `_value`.
    Tags,
    /// Nothing is known.
    Any,
}

/// What an operation is given when its first table is wanted.
pub(crate) struct Input<'a> {
    pub run: RunContext<'a>,
    /// The first input; empty for a source.
    pub tables: Tables<'a>,
    /// The further inputs, as of `union` and `join`.
    pub others: Vec<Tables<'a>>,
    /// The key shape of the first input.
    pub key: KeyShape,
    /// The range that covers all inputs; `None` if none has a range.
    pub bounds: Option<Bounds>,
    pub snapshots: Rc<Snapshots>,
}

impl<'a> Input<'a> {
    /// Changes each table in a way that leaves its key alone. `None` drops the table.
    pub fn map(self, mut change: impl FnMut(Table) -> Result<Option<Table>> + 'a) -> Tables<'a> {
        Box::new(
            self.tables
                .filter_map(move |table| table.and_then(&mut change).transpose()),
        )
    }

    /// Changes each table, and then divides and merges the tables by their new keys.
    pub fn regroup(
        self,
        mut change: impl FnMut(Table) -> Result<Option<Table>>,
    ) -> Result<Tables<'a>> {
        let mut merger = Merger::new(self.run);
        for table in self.tables {
            if let Some(table) = change(table?)? {
                merger.add(table)?;
            }
        }
        Ok(merger.finish())
    }

    /// Streams the tables with [`Input::map`] if the keys are sure to stay distinct, and otherwise uses
    /// [`Input::regroup`]. They stay distinct if `change` touches only `_time` and `_value`, and no key has those.
    pub fn rewrite(
        self,
        touches_only_values: bool,
        change: impl FnMut(Table) -> Result<Option<Table>> + 'a,
    ) -> Result<Tables<'a>> {
        if touches_only_values && self.key != KeyShape::Any {
            Ok(self.map(change))
        } else {
            self.regroup(change)
        }
    }
}

/// What the planner may know of an operation that treats each row by itself. Such an operation gives the same rows
/// whether it gets a table whole or in parts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RowWise {
    /// Whether it collects its tables to merge them.
    pub merges: bool,
    pub points: PointUse,
}

/// What an operation does to `_time` and `_value`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PointUse {
    /// It neither reads nor sets them, so it treats all rows of a series alike. It may drop them.
    Ignores { keeps_time: bool },
    /// It only converts `_value` to float.
    ToFloat,
    /// It may read or change them in any way.
    Any,
}

impl PointUse {
    /// For an operation that drops no column, and reads or sets these.
    pub fn for_columns<'n>(names: impl IntoIterator<Item = &'n Name>) -> Self {
        if names.into_iter().any(|name| is_time_or_value(name)) {
            Self::Any
        } else {
            Self::Ignores { keeps_time: true }
        }
    }
}

impl RowWise {
    /// For an operation that uses [`Input::rewrite`].
    pub fn rewrite(touches_only_values: bool, input: KeyShape, points: PointUse) -> Self {
        Self {
            merges: !touches_only_values || input == KeyShape::Any,
            points,
        }
    }
}

/// What a table function does.
pub(crate) trait Operation: Any + Send + Sync {
    /// Starts the operation when its first table is wanted. One that merges tables may consume all its input here.
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>>;

    /// The keys of the output. An operation that can change a key must override this.
    fn key(&self, input: KeyShape) -> KeyShape {
        input
    }

    /// `None` unless the operation treats each row by itself.
    fn row_wise(&self, _input: KeyShape) -> Option<RowWise> {
        None
    }

    /// Returns true if it may run once for each consumer: it writes nothing, and the same input gives the same output.
    fn is_repeatable(&self) -> bool {
        false
    }

    /// Returns true if it is known to put no NaN into a column that had none.
    fn adds_no_nan(&self) -> bool {
        false
    }

    /// The range of the output.
    fn bounds(&self, input: Option<Bounds>) -> Option<Bounds> {
        input
    }
}

/// An operation that changes each table without changing its key, and that the planner need not know.
pub(crate) struct EachTable<F>(F);

/// Wraps a function of one table as an operation. It fails if the function replaces a column of the group key.
pub(crate) fn each_table<F>(change: F) -> EachTable<F>
where
    F: Fn(Table, RunContext<'_>) -> Result<Table> + Send + Sync + 'static,
{
    EachTable(change)
}

impl<F> Operation for EachTable<F>
where
    F: Fn(Table, RunContext<'_>) -> Result<Table> + Send + Sync + 'static,
{
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let run = input.run;
        Ok(input.map(move |table| {
            let key = table.key_columns().count();
            let changed = (self.0)(table, run)?;
            if changed
                .key_columns()
                .filter(|column| column.values.constant().is_some())
                .count()
                < key
            {
                return Err(crate::Error::script(
                    "the result would replace a column of the group key",
                ));
            }
            Ok(Some(changed))
        }))
    }
}

/// An operation with its inputs.
#[derive(Clone)]
pub(crate) struct Stream(Arc<StreamNode>);

/// The contents of a [`Stream`].
pub(crate) struct StreamNode {
    pub operation: Arc<dyn Operation>,
    pub inputs: Vec<Stream>,
    /// The call that the script wrote, for errors.
    pub function: &'static str,
    pub span: Span,
    /// See [`Value::depth`](crate::value::Value::depth).
    pub depth: usize,
    pub key: KeyShape,
    pub bounds: Option<Bounds>,
}

impl Stream {
    /// Adds a node to the graph, and derives its key shape and range from those of the inputs.
    pub fn new(
        operation: Arc<dyn Operation>,
        inputs: Vec<Self>,
        CallSite { function, span }: CallSite,
        depth: usize,
    ) -> Self {
        let key = operation.key(inputs.first().map_or(KeyShape::Any, |input| input.key));
        let bounds = operation.bounds(joint_bounds(&inputs));
        Self(Arc::new(StreamNode {
            operation,
            inputs,
            function,
            span,
            depth,
            key,
            bounds,
        }))
    }

    /// A stream with another operation or other inputs, whose errors are attributed to the same call.
    pub fn replaced(&self, operation: Arc<dyn Operation>, inputs: Vec<Self>) -> Self {
        Self::new(
            operation,
            inputs,
            CallSite {
                function: self.function,
                span: self.span,
            },
            self.depth,
        )
    }

    /// The operation, if it is a `T`.
    pub fn operation<T: Operation>(&self) -> Option<&T> {
        let operation: &dyn Any = &*self.0.operation;
        operation.downcast_ref()
    }

    /// The keys of the first input.
    pub fn input_key(&self) -> KeyShape {
        self.inputs.first().map_or(KeyShape::Any, |input| input.key)
    }

    pub fn row_wise(&self) -> Option<RowWise> {
        self.0.operation.row_wise(self.input_key())
    }

    /// The address of the node. It identifies the stream only for as long as the stream exists.
    pub fn id(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }
}

impl Deref for Stream {
    type Target = StreamNode;

    fn deref(&self) -> &StreamNode {
        &self.0
    }
}

/// The smallest range that covers those of the inputs.
fn joint_bounds(inputs: &[Stream]) -> Option<Bounds> {
    let all = inputs.iter().filter_map(|input| input.bounds);
    all.reduce(|one, other| Bounds {
        start: one.start.min(other.start),
        stop: one.stop.max(other.stop),
    })
}
