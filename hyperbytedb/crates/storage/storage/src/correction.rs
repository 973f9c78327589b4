//! The node's side of a correction: compares the values of a step with the stored ones, and plans its one commit.
//!
//! **A correction touches only the values that it corrects, and a client's simultaneous write or delete wins.** A step
//! achieves that without blocking any write:
//!
//! 1. It reserves a version (`engine::reservation`). In a cluster, it then waits until all writes below that version have
//!    arrived.
//! 2. It reads its values, and skips each change that meets an unexpected content or a higher version.
//! 3. It writes the new values with the reserved version, or commits tombstones that hide only lower versions.
//!
//! Every write below the reserved version has thus been compared, and every write above it wins.
//!
//! Good values are never rewritten. Deleting a range and writing it back loses them to a kill in between. Rewriting
//! them first would replace a client's overwrite, and an S3 mirror would get the tombstone before the rewritten values.

mod batch;
mod description;
mod lookup;
mod parts;
mod verdict;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use correction_protocol::{LookupReport, Step, StepAction, StepReport, TombstoneCount};
use points::Batch;

pub(crate) use self::description::{describe_database, describe_group, policy_id};
use self::lookup::{ColumnChoice, StepLookup};
use self::verdict::{Verdict, is_made, judge};
use crate::catalog::change::SchemaChange;
use crate::catalog::part::{CorrectionChange, RemovalCause, TombstonePart, ValueRemoval};
use crate::catalog::pin::DatabasePin;
use crate::catalog::record::PolicyName;
use crate::clock::Version;
use crate::error::{CorrectionError, Result};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::schema::Schema;

/// The retention policy in which a step runs.
#[derive(Debug, Clone)]
pub struct StepTarget {
    pub database: DatabasePin,
    pub policy: String,
    /// If set, the step is refused unless the policy still has this id of its description.
    pub policy_id: Option<String>,
}

/// A step whose values have been compared. Its effect must be committed before the reservation ends.
#[derive(Debug)]
pub struct PlannedStep {
    pub report: StepReport,
    pub effect: Option<StepEffect>,
}

impl PlannedStep {
    /// Says why the step removes values, if it does.
    #[must_use]
    pub fn with_cause(mut self, cause: RemovalCause) -> Self {
        if let Some(StepEffect::Remove(SchemaChange::Correction(CorrectionChange::Remove(
            removal,
        )))) = &mut self.effect
        {
            removal.cause = cause;
        }
        self
    }
}

#[derive(Debug)]
pub enum StepEffect {
    /// To be imported with the options of the reservation.
    Write(Batch),
    Remove(SchemaChange),
}

/// The tables of a step that exist, by their current names.
pub(crate) struct StepTables<'a> {
    pub tables: BTreeMap<&'a str, Arc<Table>>,
    /// The earliest time that has not expired.
    cutoff: i64,
}

impl StepTarget {
    /// # Errors
    /// When the names no longer mean the same database and policy.
    pub(crate) fn check(&self, schema: &Schema) -> Result<()> {
        let database = schema.database(&self.database.name)?;
        schema.check_pin(&self.database)?;

        let id = policy_id(database, database.policy(Some(&self.policy))?);
        if self.policy_id.as_ref().is_some_and(|known| *known != id) {
            return Err(CorrectionError::OtherPolicy(self.policy.clone()).into());
        }
        Ok(())
    }

    /// # Errors
    /// As [`StepTarget::check`], and when a measurement has been renamed. Its values would seem to be absent.
    pub(crate) fn find_tables<'a>(
        &self,
        state: &EngineState,
        step: &'a Step,
    ) -> Result<StepTables<'a>> {
        let now_ns = state.clock.now_ns();
        let schema = state.schema.read();
        self.check(&schema)?;

        let database = schema.database(&self.database.name)?;
        let policy = PolicyName {
            database: &database.name,
            policy: &self.policy,
        };
        let mut tables = BTreeMap::new();
        for series in &step.series {
            let measurement = series.measurement.as_str();
            if let Some(new_name) = database.measurement_names.forwarded(measurement, now_ns) {
                return Err(CorrectionError::Renamed {
                    old: measurement.to_string(),
                    new: new_name.to_string(),
                }
                .into());
            }
            if let Some(table) = schema.find_table(policy, measurement) {
                tables.insert(measurement, table.clone());
            }
        }

        let cutoff = database.policy(Some(&self.policy))?.cutoff(now_ns);
        Ok(StepTables { tables, cutoff })
    }
}

/// The contents that the values of a step have now.
pub(crate) fn look_up_contents(
    state: &EngineState,
    tables: &StepTables<'_>,
    step: &Step,
) -> Result<LookupReport> {
    let lookup = StepLookup::read(state, tables, step, ColumnChoice::Listed, None)?;
    let contents = lookup.values.into_iter().map(|value| value.visible);
    Ok(LookupReport {
        contents: contents.collect(),
    })
}

/// Reads what a step will read, if some of it is only in an S3 bucket. The step then finds it in the cache, and flushes
/// need not wait for the downloads.
pub(crate) fn fetch_evicted(
    state: &EngineState,
    tables: &StepTables<'_>,
    step: &Step,
    action: StepAction,
) -> Result<()> {
    let has_evicted_files = tables
        .tables
        .values()
        .flat_map(|table| table.files())
        .any(|file| state.data_files.is_evicted(&file));
    if has_evicted_files {
        StepLookup::read(state, tables, step, action.into(), None)?;
    }
    Ok(())
}

/// A valid step within its reservation.
pub(crate) struct ReservedStep<'a> {
    pub target: &'a StepTarget,
    pub step: &'a Step,
    pub action: StepAction,
    pub version: Version,
    /// When the step gives up reading.
    pub deadline: Option<Instant>,
}

impl ReservedStep<'_> {
    pub fn plan(&self, state: &EngineState, tables: &StepTables<'_>) -> Result<PlannedStep> {
        let step = self.step;
        // A removal records its index and shows its tombstones under this lock.
        let positions = state.positions.lock();
        let read_at_index = state.applied.index();
        drop(positions);

        let lookup = StepLookup::read(state, tables, step, self.action.into(), self.deadline)?;

        let mut report = StepReport::default();
        // The values that change, each with what was found there.
        let mut changed = Vec::new();
        let mut remaining = lookup.values.as_slice();
        for (index, change) in step.changes.iter().enumerate() {
            let found;
            (found, remaining) = remaining.split_at(change.len());
            match judge(change, found, self.version, tables.cutoff) {
                Verdict::Make => {
                    changed.extend(change.iter().zip(found));
                    if is_made(change, found) {
                        report.unchanged.push(index);
                    }
                }
                Verdict::MadeAlready => report.unchanged.push(index),
                Verdict::Skip => report.skipped.push(index),
                Verdict::Expired => report.expired.push(index),
            }
        }
        changed.retain(|(value, _)| !value.is_condition());

        let effect = match self.action {
            StepAction::Write => {
                let batch = batch::new_values(step, changed.into_iter().map(|(value, _)| value));
                (batch.rows() > 0).then_some(StepEffect::Write(batch))
            }
            StepAction::Remove => {
                let present = changed
                    .into_iter()
                    .filter(|(value, found)| found.has(value.old.as_ref()))
                    .map(|(value, _)| value);
                let removal = ValueRemoval {
                    database: self.target.database.name.clone(),
                    policy: self.target.policy.clone(),
                    read_at_index,
                    cause: RemovalCause::Move,
                    tables: parts::table_removals(step, tables, &lookup, present, self.version)?,
                };
                removal_effect(state, removal)?
            }
        };
        Ok(PlannedStep { report, effect })
    }
}

fn removal_effect(state: &EngineState, removal: ValueRemoval) -> Result<Option<StepEffect>> {
    if removal.tables.is_empty() {
        return Ok(None);
    }

    let spare = spare_tombstones(&state.schema.read());
    if !count_parts(removal.parts()).fits_into(spare) {
        return Err(CorrectionError::TooManyTombstones.into());
    }

    let change = SchemaChange::Correction(CorrectionChange::Remove(removal));
    Ok(Some(StepEffect::Remove(change)))
}

/// What the node can take beside the tombstones of earlier corrections.
fn spare_tombstones(schema: &Schema) -> TombstoneCount {
    let used = count_parts(stored_parts(schema));
    let limit = TombstoneCount::MAX_PER_NODE;
    TombstoneCount {
        tombstones: limit.tombstones.saturating_sub(used.tombstones),
        spans: limit.spans.saturating_sub(used.spans),
    }
}

pub(crate) fn stored_parts(schema: &Schema) -> impl Iterator<Item = &TombstonePart> {
    schema
        .stored_names()
        .flat_map(|database| schema.tombstones(database))
        .filter_map(|tombstone| tombstone.tombstone.part.as_ref())
}

fn count_parts<'a>(parts: impl Iterator<Item = &'a TombstonePart>) -> TombstoneCount {
    let mut count = TombstoneCount::default();
    for part in parts {
        count.tombstones += 1;
        count.spans += part.spans.as_slice().len() as u64;
    }
    count
}
