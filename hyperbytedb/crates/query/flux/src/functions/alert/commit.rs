//! `_commit`, which hands the new state of an alert to the node, and then writes its snapshot.

use std::sync::{Arc, OnceLock};

use super::step::{Decision, SharedDecision, Step};
use crate::alert::AlertOutcome;
use crate::alert::snapshot::{RUN_MEASUREMENT, SnapshotStore, TASK_TAG, run_fields};
use crate::alert::state::Delivery;
use crate::error::Result;
use crate::storage::{BucketRef, MEASUREMENT, RequestTally};
use crate::stream::{Bounds, Input, KeyShape, Operation, RunContext, Tables};
use crate::table::{Column, TIME, Table};
use crate::value::Value;
use crate::vector::{Cell, Vector};

/// Its first input is the result of `send`. The second is the step, which must run even if `send` ignores it.
pub(crate) struct Commit {
    /// The bucket for the state, which the alert both reads and writes.
    pub bucket: BucketRef,
    decision: SharedDecision,
    /// Kept because `findRecord` and the results may each ask for it.
    output: OnceLock<Table>,
}

/// The rows that `send` has returned. A script's own `send` may set `_sent` to a text or a boolean, or not at all.
#[derive(Default)]
struct Receipts {
    accepted: usize,
    refused: usize,
    rows: usize,
}

impl Receipts {
    fn count(tables: Tables<'_>) -> Result<Self> {
        let mut receipts = Self::default();
        for table in tables {
            let table = table?;
            receipts.rows += table.rows;
            let Some(sent) = table.find("_sent") else {
                continue;
            };

            for row in 0..table.rows {
                match sent.values.cell(row) {
                    Cell::String("true") | Cell::Bool(true) => receipts.accepted += 1,
                    Cell::String(_) | Cell::Bool(false) => receipts.refused += 1,
                    _ => {}
                }
            }
        }
        Ok(receipts)
    }

    /// Where `_sent` says nothing, the `requests` of `send` decide. A `send` that makes none, or has one receiver that
    /// works, must not repeat each message for ever.
    fn delivery(&self, requests: RequestTally) -> Delivery {
        let is_confirmed = self.rows > 0 && self.accepted == self.rows;
        let have_all_failed = requests.attempted > 0 && requests.delivered == 0;
        let has_failed = self.refused > 0 || (have_all_failed && !is_confirmed);

        if has_failed && requests.sent > 0 {
            Delivery::Unconfirmed
        } else if has_failed {
            Delivery::NotSent
        } else if self.rows == 0 {
            Delivery::Withheld
        } else {
            Delivery::Accepted
        }
    }
}

impl Commit {
    pub(super) fn new(step: &Step) -> Self {
        Self {
            bucket: step.bucket.clone(),
            decision: step.decision.clone(),
            output: OnceLock::new(),
        }
    }

    fn run(&self, input: Input<'_>) -> Result<Table> {
        for message in input.others.into_iter().flatten() {
            message?;
        }
        let receipts = Receipts::count(input.tables)?;

        match self.decision.get().and_then(Option::as_ref) {
            Some(decision) => self.commit(decision, &receipts, input.run),
            None => {
                let skipped = Column::new("skipped", Vector::Constant(Value::Bool(true)));
                Ok(Table::new(vec![skipped], 1))
            }
        }
    }

    /// Returns the point `alert_run` as a table.
    fn commit(
        &self,
        decision: &Decision,
        receipts: &Receipts,
        run: RunContext<'_>,
    ) -> Result<Table> {
        let transition = &decision.transition;
        let mut state = transition.state.clone();
        if transition.message.is_some() {
            let requests = run.storage.requests().since(decision.earlier_requests);
            state.settle(receipts.delivery(requests));
        }

        // The message has left, so the node must remember that even if the write fails.
        let outcome = AlertOutcome {
            state: Arc::new(state.for_next_run()),
            is_stored: false,
            lacks_series: decision.lacks_series,
            warning: decision.warning.clone(),
        };
        run.storage.keep_alert(outcome.clone());

        let store = SnapshotStore {
            run,
            bucket: &self.bucket,
            task: &decision.task.id,
        };
        store.write(&state, transition.series_count)?;
        run.storage.keep_alert(AlertOutcome {
            is_stored: true,
            ..outcome
        });

        let mut columns = vec![
            Column::key(MEASUREMENT, RUN_MEASUREMENT.into()),
            Column::key(TASK_TAG, decision.task.id.as_str().into()),
            Column::new(TIME, Vector::Constant(Value::Time(state.time_ns))),
        ];
        for (name, value) in run_fields(&state, transition.series_count) {
            columns.push(Column::new(name, Vector::Constant(value)));
        }
        Ok(Table::new(columns, 1))
    }
}

impl Operation for Commit {
    fn open<'a>(&'a self, input: Input<'a>) -> Result<Tables<'a>> {
        let table = match self.output.get() {
            Some(table) => table,
            None => {
                let table = self.run(input)?;
                self.output.get_or_init(|| table)
            }
        };
        Ok(Box::new(std::iter::once(Ok(table.clone()))))
    }

    fn key(&self, _: KeyShape) -> KeyShape {
        KeyShape::Tags
    }

    fn bounds(&self, _: Option<Bounds>) -> Option<Bounds> {
        None
    }
}
