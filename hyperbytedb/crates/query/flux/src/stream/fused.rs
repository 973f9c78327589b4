//! Runs a chain of operations that would merge their tables, without holding the rows.
//!
//! Steps such as `keep`, `set`, `map` and `group` treat each row by itself. Each arriving table can therefore pass
//! through all of them alone, as a *part* of the tables that a merge would have built, and be [condensed](Condenser)
//! before it is kept. Two effects of the skipped merges must be reproduced:
//!
//! - They order rows by key. Each part therefore remembers the keys that it had after each step.
//! - They give a part the columns of the other parts with its key, which later steps may notice. If parts with one key
//!   differ in their columns, the run only goes on to learn those, and the input is read again with the parts
//!   [padded](Layouts). Where that cannot help, the original steps run instead. Nothing has been passed on by then.
//!
//! For the same reason, a step's error is not reported at once: the step might have succeeded on the merged table. The
//! remaining input still passes through the earlier steps, and the error counts only if their parts do not diverge.

use std::rc::Rc;

use super::layouts::Layouts;
use super::{
    Bounds, Concat, Condenser, Executor, Input, KeyShape, Merger, Operation, RunContext, Snapshots,
    Stream, Tables, joint_bounds,
};
use crate::error::{Error, ErrorKind, Result};
use crate::functions::aggregate_window::WholeRange;
use crate::functions::group::Group;
use crate::functions::reducers::is_partial;
use crate::table::{Column, GroupKey, START, STOP, Table};
use crate::vector::Type;

/// The most further readings of the input. Each step whose parts are padded costs one or two.
const MAX_FURTHER_RUNS: usize = 3;

/// A step that stands for the merge that a scan has left undone; see
/// [`Scan::defers_merge`](crate::scan::Scan::defers_merge).
pub(crate) struct DeferredMerge;

impl Operation for DeferredMerge {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        Ok(input.tables)
    }
}

/// A chain of row-wise steps, of which the first one merges, as one operation. Its inputs are those of the first step.
pub(crate) struct FusedSteps {
    pub steps: Vec<Stream>,
    /// Whether the result must be as if the input tables had been [sorted](super::SortTables) by key.
    pub sorts_input: bool,
    /// The inputs of this operation, to read them again. Unless `checked_steps` is 0, they must write nothing.
    pub inputs: Vec<Stream>,
    /// How many of the steps are followed by one that may notice a difference in columns.
    pub checked_steps: usize,
    /// Whether the last step stands for one that also groups by `_time`, and so merges fewer tables.
    pub splits_by_time: bool,
    pub concat: Concat,
    pub condenser: Condenser,
    /// The stream that this one replaces. Unless `checked_steps` is 0, it must write nothing.
    pub fallback: Stream,
}

/// The state of one reading of the input of [`FusedSteps`].
struct FusedRun<'a, 'l> {
    plan: &'a FusedSteps,
    run: RunContext<'a>,
    snapshots: Rc<Snapshots>,
    merger: Merger<'a>,
    layouts: &'l mut Layouts,
    /// The earliest step after which parts with one key have differed in their columns. No part goes beyond it.
    uneven_step: Option<usize>,
    /// The key of the current input table, if that decides its order.
    input_key: Option<GroupKey>,
    /// The keys that the current part has had since then.
    keys: Vec<GroupKey>,
    /// The bounds that the last step has added to every part so far, if it is a [`WholeRange`]. They belong behind the
    /// columns of all parts, because the original step would have added them to the merged table.
    added_bounds: Vec<&'static str>,
    /// The error of the earliest step that has failed so far.
    failure: Option<StepFailure>,
    /// Whether the result could differ from that of the original steps, which must then run instead.
    has_diverged: bool,
}

struct StepFailure {
    step_index: usize,
    error: Error,
}

/// How a [`FusedRun`] ends, unless it fails.
enum Outcome<'a> {
    Merged(Tables<'a>),
    /// The parts must be padded after the step with this index.
    Uneven(usize),
    /// The original steps must run instead.
    Diverged,
}

impl FusedSteps {
    /// The columns that the last step adds to a part that lacks them.
    fn bounds_of_last_step(&self) -> Vec<&'static str> {
        let last = self.steps.last();
        match last.and_then(Stream::operation::<WholeRange>) {
            Some(_) => vec![START, STOP],
            None => Vec::new(),
        }
    }
}

impl Operation for FusedSteps {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let Input {
            run,
            tables,
            others,
            snapshots,
            ..
        } = input;
        let mut tables: Tables<'a> = Box::new(tables.chain(others.into_iter().flatten()));
        let mut layouts = Layouts::new();
        for _ in 0..=MAX_FURTHER_RUNS {
            let fused = FusedRun {
                plan: self,
                run,
                snapshots: snapshots.clone(),
                merger: Merger::with_concat(run, self.concat, Some(&self.condenser)),
                layouts: &mut layouts,
                uneven_step: None,
                input_key: None,
                keys: Vec::new(),
                added_bounds: self.bounds_of_last_step(),
                failure: None,
                has_diverged: false,
            };
            let step_index = match fused.read(tables)? {
                Outcome::Merged(merged) => return Ok(merged),
                Outcome::Uneven(step_index) => step_index,
                Outcome::Diverged => break,
            };

            let is_storage_group = self.steps[step_index]
                .operation::<DeferredMerge>()
                .is_some();
            if !layouts.derive_paddings(step_index, is_storage_group)? {
                break;
            }
            let executor = Executor::with_snapshots(&self.inputs, run, snapshots.clone());
            tables = Box::new(
                self.inputs
                    .iter()
                    .flat_map(move |input| executor.tables(input)),
            );
        }
        let roots = std::slice::from_ref(&self.fallback);
        Ok(Executor::with_snapshots(roots, run, snapshots).tables(&self.fallback))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        self.fallback.key
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        self.fallback.bounds
    }
}

impl<'a> FusedRun<'a, '_> {
    fn read(mut self, tables: Tables<'a>) -> Result<Outcome<'a>> {
        for table in tables {
            let mut table = table?;
            // Storage aggregates only below steps that keep or drop all rows of a table, but they may drop columns.
            let partials: Vec<_> = table
                .columns
                .extract_if(.., |column| is_partial(&column.name))
                .collect();
            if self.plan.sorts_input {
                self.input_key = Some(GroupKey::from_table(&table));
            }
            self.pass(0, table, &partials)?;
            if self.has_diverged {
                return Ok(Outcome::Diverged);
            }
            if let Some(StepFailure { step_index: 0, .. }) = self.failure {
                break;
            }
        }
        match (self.failure, self.uneven_step) {
            (Some(failure), uneven) if uneven.is_none_or(|uneven| failure.step_index <= uneven) => {
                Err(failure.error)
            }
            (_, Some(uneven)) => Ok(Outcome::Uneven(uneven)),
            (_, None) => {
                let added_bounds = self.added_bounds;
                let merged = self.merger.finish().map(move |table| {
                    let mut table = table?;
                    for bound in &added_bounds {
                        table.move_column_last(bound);
                    }
                    Ok(table)
                });
                Ok(Outcome::Merged(Box::new(merged)))
            }
        }
    }

    /// Takes a part through the steps from `step_index` on. `partials` are the columns of a partial aggregate, which
    /// bypass the steps.
    fn pass(&mut self, step_index: usize, mut table: Table, partials: &[Column]) -> Result<()> {
        if self.has_diverged
            || self
                .failure
                .as_ref()
                .is_some_and(|failure| step_index >= failure.step_index)
            || self.uneven_step.is_some_and(|uneven| step_index > uneven)
        {
            return Ok(());
        }

        let plan = self.plan;
        let Some(step) = plan.steps.get(step_index) else {
            table
                .columns
                .extend(partials.iter().filter(|_| table.rows > 0).cloned());
            let earlier_keys = if plan.condenser.ignores_order() {
                Vec::new()
            } else {
                self.keys
                    .iter()
                    .rev()
                    .chain(&self.input_key)
                    .cloned()
                    .collect()
            };
            let last = &plan.steps[step_index - 1];
            return self
                .merger
                .push_after(table, earlier_keys)
                .map_err(|error| error.in_call(last.function, last.span));
        };

        // An empty table gets a key of its own from `group`, which it would not if it were merged with others. Without
        // columns, it has the empty key either way.
        let is_last = step_index + 1 == plan.steps.len();
        if table.rows == 0
            && !table.columns.is_empty()
            && step.operation::<Group>().is_some()
            && (step_index > 0 || is_last && plan.splits_by_time)
        {
            self.has_diverged = true;
            return Ok(());
        }

        if is_last {
            // As the only step, it has no merge before it.
            self.added_bounds
                .retain(|bound| step_index > 0 && table.find(bound).is_none());
        }

        let parts = step.operation.open(Input {
            run: self.run,
            tables: Box::new(std::iter::once(Ok(table))),
            others: Vec::new(),
            key: step.input_key(),
            bounds: joint_bounds(&step.inputs),
            snapshots: self.snapshots.clone(),
        });
        for part in parts.unwrap_or_else(|error| Box::new(std::iter::once(Err(error)))) {
            let mut part = match part.map_err(|error| error.in_call(step.function, step.span)) {
                Err(error) if error.kind() == ErrorKind::Script => {
                    self.failure = Some(StepFailure { step_index, error });
                    break;
                }
                part => part?,
            };

            let is_ordered = !is_last && !plan.condenser.ignores_order();
            let key = (is_ordered || step_index < plan.checked_steps)
                .then(|| GroupKey::from_table(&part));
            if let Some(key) = &key
                && step_index < plan.checked_steps
            {
                self.check_columns(step_index, key, &mut part)?;
            }

            if !is_last {
                self.keys.extend(key);
            }
            crate::with_stack(|| self.pass(step_index + 1, part, partials))?;
            self.keys.truncate(step_index);
        }
        Ok(())
    }

    /// Pads a part, and notes if an earlier one with this key had other columns after this step.
    fn check_columns(&mut self, step_index: usize, key: &GroupKey, part: &mut Table) -> Result<()> {
        let plan = self.plan;
        let table = self.layouts.merged_table(step_index, key);
        self.layouts.pad(table, part);

        // A sum drops the tags outside the key, whichever of them its rows have.
        let is_last = step_index + 1 == plan.steps.len();
        let ignores_tags = is_last && plan.condenser.ignores_order();
        let is_tag = |column: &Column| {
            column.values.kind() == Type::String
                && !matches!(&plan.condenser, Condenser::Reduce(reduce, _) if reduce.column == column.name)
        };
        let matters = |column: &Column| !(ignores_tags && is_tag(column));
        if self.layouts.record(
            table,
            part,
            self.keys.last().or(self.input_key.as_ref()),
            matters,
        )? {
            return Ok(());
        }

        if is_last {
            // The step stands for one that also groups by time, and each time has the columns of its own rows.
            self.has_diverged = true;
        } else {
            self.uneven_step = Some(step_index);
        }
        Ok(())
    }
}
