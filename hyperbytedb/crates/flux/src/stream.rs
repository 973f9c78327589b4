//! The graph of table operations that a script builds, and what an operation can use while it runs.

mod execute;
mod merge;

use std::any::Any;
use std::ops::Deref;
use std::sync::Arc;

use flux_syntax::Span;

use crate::error::Result;
use crate::limits::Limits;
use crate::storage::{Budget, Storage};
use crate::table::Table;
use crate::time::Location;

pub(crate) use execute::{Executor, count_uses, upstream_first};
pub(crate) use merge::Merger;

/// The tables of a stream. No two have the same group key.
pub(crate) type Tables<'a> = Box<dyn Iterator<Item = Result<Table>> + 'a>;

/// What holds for a whole script.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    pub now_ns: i64,
    pub location: Location,
    pub limits: Limits,
    pub speed_ups: bool,
}

/// A running script's view of the node.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub storage: &'a dyn Storage,
    pub budget: &'a dyn Budget,
    pub settings: &'a Settings,
    /// The calls in progress, if a function of the script waits for these tables.
    pub call_depth: usize,
}

impl<'a> Run<'a> {
    /// Fails if the script must stop.
    pub fn check(self) -> Result<()> {
        self.budget.check()
    }

    pub fn hold(self) -> Hold<'a> {
        Hold {
            budget: self.budget,
            bytes: 0,
        }
    }

    /// Fails unless there is room for `bytes` beside what is held.
    pub fn afford(self, bytes: usize) -> Result<()> {
        self.hold().add(bytes)
    }
}

/// Memory that counts against the budget until this is dropped.
pub(crate) struct Hold<'a> {
    budget: &'a dyn Budget,
    bytes: usize,
}

impl Hold<'_> {
    pub fn add(&mut self, bytes: usize) -> Result<()> {
        // An absurd estimate must not overflow the budget's counter.
        let bytes = bytes.min(usize::MAX >> 8);
        self.bytes += bytes;
        self.budget.reserve(bytes)
    }

    pub fn release(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.budget.release(bytes);
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

/// The range of a stream: from `start` to before `stop`.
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
    Any,
}

/// What an operation is given when its first table is wanted.
pub(crate) struct Input<'a> {
    pub run: Run<'a>,
    /// The first input; empty for a source.
    pub tables: Tables<'a>,
    pub others: Vec<Tables<'a>>,
    /// Of the first input.
    pub key: KeyShape,
    /// Of all inputs together.
    pub bounds: Option<Bounds>,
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

    /// [`Input::map`] if `touches_only_values`, that is `_time` and `_value`, proves that no key changes; otherwise
    /// [`Input::regroup`].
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

/// What a table function does.
pub(crate) trait Operation: Any + Send + Sync {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>>;

    /// The keys of the output. An operation that can change a key must override this.
    fn key(&self, input: KeyShape) -> KeyShape {
        input
    }

    /// The range of the output.
    fn bounds(&self, input: Option<Bounds>) -> Option<Bounds> {
        input
    }
}

/// An operation that changes each table without changing its key, and that the planner need not know.
pub(crate) struct EachTable<F>(F);

pub(crate) fn each_table<F>(change: F) -> EachTable<F>
where
    F: Fn(Table, Run<'_>) -> Result<Table> + Send + Sync + 'static,
{
    EachTable(change)
}

impl<F> Operation for EachTable<F>
where
    F: Fn(Table, Run<'_>) -> Result<Table> + Send + Sync + 'static,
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
pub(crate) struct Stream(Arc<Node>);

pub(crate) struct Node {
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
    pub fn new(
        operation: Arc<dyn Operation>,
        inputs: Vec<Self>,
        (function, span): (&'static str, Span),
        depth: usize,
    ) -> Self {
        let key = operation.key(inputs.first().map_or(KeyShape::Any, |input| input.key));
        let bounds = operation.bounds(joint_bounds(&inputs));
        Self(Arc::new(Node {
            operation,
            inputs,
            function,
            span,
            depth,
            key,
            bounds,
        }))
    }

    /// Another operation or other inputs for the same call.
    pub fn replaced(&self, operation: Arc<dyn Operation>, inputs: Vec<Self>) -> Self {
        Self::new(operation, inputs, (self.function, self.span), self.depth)
    }

    /// The operation, if it is a `T`.
    pub fn operation<T: Operation>(&self) -> Option<&T> {
        let operation: &dyn Any = &*self.0.operation;
        operation.downcast_ref()
    }

    /// Tells streams apart for as long as they exist.
    pub fn id(&self) -> usize {
        Arc::as_ptr(&self.0).addr()
    }
}

impl Deref for Stream {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.0
    }
}

fn joint_bounds(inputs: &[Stream]) -> Option<Bounds> {
    let all = inputs.iter().filter_map(|input| input.bounds);
    all.reduce(|one, other| Bounds {
        start: one.start.min(other.start),
        stop: one.stop.max(other.stop),
    })
}
