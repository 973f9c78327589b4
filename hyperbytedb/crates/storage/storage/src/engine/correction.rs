//! The engine's methods for corrections. They read files, so they block.

use std::time::Duration;

use correction_protocol::{DatabaseDescription, GroupDescription, LookupReport, Step, StepAction};

use crate::correction::{self, PlannedStep, ReservedStep, StepTables, StepTarget};
use crate::engine::{Engine, Reservation};
use crate::error::{CorrectionError, Result};

/// How long a step may read. A single node cannot flush meanwhile, and its memtables must not fill up.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

impl Engine {
    /// # Errors
    /// When there is no such database.
    pub fn describe_for_correction(&self, database: &str) -> Result<DatabaseDescription> {
        correction::describe_database(&self.state, database)
    }

    /// The types of a measurement's fields in the shard group of a time.
    ///
    /// # Errors
    /// When the target is gone, or only a file can tell a type and cannot be read.
    pub fn describe_group(
        &self,
        target: &StepTarget,
        measurement: &str,
        time: i64,
    ) -> Result<GroupDescription> {
        correction::describe_group(&self.state, target, measurement, time)
    }

    #[must_use]
    pub fn has_correction_tombstones(&self) -> bool {
        self.with_schema(|schema| correction::stored_parts(schema).next().is_some())
    }

    /// The contents that the values of a valid step have now.
    ///
    /// # Errors
    /// When the target is gone, or the node cannot read all its points.
    pub fn look_up_step(&self, target: &StepTarget, step: &Step) -> Result<LookupReport> {
        let tables = self.find_step_tables(target, step)?;
        correction::look_up_contents(&self.state, &tables, step)
    }

    /// Does what a valid step can do before its reservation: it refuses early, and fetches evicted files.
    ///
    /// # Errors
    /// As [`Engine::look_up_step`], and when a migration is open.
    pub fn prepare_step(&self, target: &StepTarget, step: &Step, action: StepAction) -> Result<()> {
        self.check_no_migration()?;
        let tables = self.find_step_tables(target, step)?;
        correction::fetch_evicted(&self.state, &tables, step, action)
    }

    /// A migration may still bring values with any lower version, which a step cannot compare.
    fn check_no_migration(&self) -> Result<()> {
        if self.state.schema.read().open_migration().is_ok() {
            return Err(CorrectionError::MigrationOpen.into());
        }
        Ok(())
    }

    fn find_step_tables<'a>(&self, target: &StepTarget, step: &'a Step) -> Result<StepTables<'a>> {
        if self.state.replication.source.is_some() {
            self.check_nothing_missing()?;
        }

        let tables = target.find_tables(&self.state, step)?;
        for table in tables.tables.values() {
            self.check_complete(table)?;
        }
        Ok(tables)
    }
}

impl Reservation<'_> {
    /// Compares the values of a valid step, and returns what is to be committed. In a cluster, all writes below the
    /// reserved version must have arrived.
    ///
    /// # Errors
    /// As [`Engine::prepare_step`], and when the step reads too long, or the node has too many tombstones.
    pub fn plan_step(&self, step: &Step, action: StepAction) -> Result<PlannedStep> {
        let engine = self.engine;
        engine.check_no_migration()?;
        let tables = engine.find_step_tables(self.target(), step)?;

        // A client can halve any other step.
        let deadline =
            (step.changes.len() > 1).then(|| engine.state.monotonic.now() + READ_TIMEOUT);
        let reserved = ReservedStep {
            target: self.target(),
            step,
            action,
            version: self.version(),
            deadline,
        };
        reserved.plan(&engine.state, &tables)
    }
}
