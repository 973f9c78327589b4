//! Runs a chain of operations that would merge their tables, without holding the rows.
//!
//! Steps such as `keep`, `set`, `map` and `group` treat each row by itself. Each arriving table can therefore pass
//! through all of them alone, as a *part* of the tables that a merge would have built, and be [condensed](Condenser)
//! before it is kept. Two effects of the skipped merges must be reproduced:
//!
//! - They order rows by key. Each part therefore remembers the keys that it had after each step.
//! - They give a part the columns of the other parts with its key, which later steps may notice. If parts with one key
//!   differ in their columns, the fused run is abandoned and the original steps run instead. Nothing has been passed on
//!   by then.
//!
//! For the same reason, a step's error is not reported at once: the step might have succeeded on the merged table. The
//! remaining input still passes through the earlier steps, and the error counts only if their parts do not diverge.

use std::hash::{BuildHasher, Hash, Hasher};
use std::rc::Rc;

use foldhash::fast::RandomState;
use foldhash::{HashMap, HashMapExt};

use super::{
    Bounds, Concat, Condenser, Executor, Input, KeyShape, Merger, Operation, RunContext, Snapshots,
    Stream, Tables, joint_bounds,
};
use crate::error::{Error, ErrorKind, Result};
use crate::functions::group::Group;
use crate::functions::reducers::is_partial;
use crate::memory::Reservation;
use crate::table::{Column, GroupKey, Table};
use crate::vector::Type;

/// The memory of an entry of [`FusedRun::schemas`].
const SCHEMA_BYTES: usize = 40;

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
    /// How many of the steps are followed by one that may notice a difference in columns.
    pub checked_steps: usize,
    /// Whether the last step stands for one that also groups by `_time`, and so merges fewer tables.
    pub splits_by_time: bool,
    pub concat: Concat,
    pub condenser: Condenser,
    /// The stream that this one replaces. Unless `checked_steps` is 0, it must write nothing.
    pub fallback: Stream,
}

/// The state of one execution of [`FusedSteps`].
struct FusedRun<'a> {
    plan: &'a FusedSteps,
    run: RunContext<'a>,
    snapshots: Rc<Snapshots>,
    merger: Merger<'a>,
    /// The hash of the columns for each hash of a step and a key. Colliding keys can only end the attempt needlessly.
    schemas: HashMap<u64, u64>,
    hasher: RandomState,
    reservation: Reservation,
    /// The keys that the current part has had.
    keys: Vec<GroupKey>,
    /// The error of the earliest step that has failed so far.
    failure: Option<StepFailure>,
    /// Whether the result could differ from that of the original steps, which must then run instead.
    has_diverged: bool,
}

struct StepFailure {
    step_index: usize,
    error: Error,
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
        let mut fused = FusedRun {
            plan: self,
            run,
            snapshots: snapshots.clone(),
            merger: Merger::with_concat(run, self.concat, Some(&self.condenser)),
            schemas: HashMap::new(),
            hasher: RandomState::default(),
            reservation: Reservation::new(),
            keys: Vec::new(),
            failure: None,
            has_diverged: false,
        };
        for table in tables.chain(others.into_iter().flatten()) {
            let mut table = table?;
            // Storage aggregates only below steps that keep or drop all rows of a table, but they may drop columns.
            let partials: Vec<_> = table
                .columns
                .extract_if(.., |column| is_partial(&column.name))
                .collect();
            fused.pass(0, table, &partials)?;
            if fused.has_diverged {
                let roots = std::slice::from_ref(&self.fallback);
                return Ok(Executor::with_snapshots(roots, run, snapshots).tables(&self.fallback));
            }
            if let Some(StepFailure { step_index: 0, .. }) = fused.failure {
                break;
            }
        }
        match fused.failure {
            Some(failure) => Err(failure.error),
            None => Ok(fused.merger.finish()),
        }
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        self.fallback.key
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        self.fallback.bounds
    }
}

impl FusedRun<'_> {
    /// Takes a part through the steps from `step_index` on. `partials` are the columns of a partial aggregate, which
    /// bypass the steps.
    fn pass(&mut self, step_index: usize, mut table: Table, partials: &[Column]) -> Result<()> {
        if self.has_diverged
            || self
                .failure
                .as_ref()
                .is_some_and(|failure| step_index >= failure.step_index)
        {
            return Ok(());
        }
        let plan = self.plan;
        let Some(step) = plan.steps.get(step_index) else {
            table
                .columns
                .extend(partials.iter().filter(|_| table.rows > 0).cloned());
            let earlier_keys = self.keys.iter().rev().cloned().collect();
            let last = &plan.steps[step_index - 1];
            return self
                .merger
                .push_after(table, earlier_keys)
                .map_err(|error| error.in_call(last.function, last.span));
        };
        // An empty table gets a key of its own from `group`, which it would not if it were merged with others.
        let is_last = step_index + 1 == plan.steps.len();
        if table.rows == 0
            && step.operation::<Group>().is_some()
            && (step_index > 0 || is_last && plan.splits_by_time)
        {
            self.has_diverged = true;
            return Ok(());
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
            let part = match part.map_err(|error| error.in_call(step.function, step.span)) {
                Err(error) if error.kind() == ErrorKind::Script => {
                    self.failure = Some(StepFailure { step_index, error });
                    break;
                }
                part => part?,
            };
            let is_ordered = !is_last && !plan.condenser.ignores_order();
            let key = (is_ordered || step_index < plan.checked_steps)
                .then(|| GroupKey::from_table(&part));
            if let Some(key) = key.as_ref().filter(|_| step_index < plan.checked_steps) {
                self.check_columns(step_index, key, &part)?;
            }
            self.keys.extend(key.filter(|_| is_ordered));
            crate::with_stack(|| self.pass(step_index + 1, part, partials))?;
            self.keys.truncate(step_index);
        }
        Ok(())
    }

    /// Sets `has_diverged` if an earlier part with this key had other columns after this step.
    fn check_columns(&mut self, step_index: usize, key: &GroupKey, part: &Table) -> Result<()> {
        // A sum drops the tags outside the key, whichever of them its rows have.
        let ignores_tags =
            step_index + 1 == self.plan.steps.len() && self.plan.condenser.ignores_order();
        let is_tag = |column: &Column| {
            column.values.kind() == Type::String
                && !matches!(&self.plan.condenser, Condenser::Reduce(reduce, _) if reduce.column == column.name)
        };
        let mut hasher = self.hasher.build_hasher();
        for column in part
            .columns
            .iter()
            .filter(|column| !(ignores_tags && is_tag(column)))
        {
            (&column.name, column.values.kind()).hash(&mut hasher);
        }
        part.absent_key.hash(&mut hasher);
        let (schema, schemas_before) = (hasher.finish(), self.schemas.len());
        self.has_diverged |= *self
            .schemas
            .entry(self.hasher.hash_one((step_index, key)))
            .or_insert(schema)
            != schema;
        self.reservation
            .add(SCHEMA_BYTES * (self.schemas.len() - schemas_before))
    }
}
