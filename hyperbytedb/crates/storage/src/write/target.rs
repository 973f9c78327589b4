//! The database and policy that a write goes to, and the translation of its measurements' names.

use points::Batch;

use crate::catalog::database::{Database, Policy};
use crate::catalog::names::MeasurementNames;
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::state::EngineState;
use crate::wal::{Entry, Origin};

/// The target of a write. It fixes all names at one moment, so that a write lies before or after a rename as a whole.
pub(crate) struct Target {
    pub database: String,
    stored_as: Option<String>,
    pub policy: Policy,
    /// The version that created the policy or its database, whichever is later.
    pub created: Version,
    measurements: MeasurementNames,
}

impl Target {
    /// The target of a request. Old names in writes of clients are replaced by the current ones; a migration means the
    /// names that it gives.
    ///
    /// # Errors
    /// When the database or policy does not exist.
    pub fn of_request(
        state: &EngineState,
        (database, policy): (&str, Option<&str>),
        origin: Origin,
        batch: &mut Batch,
    ) -> Result<Self> {
        let schema = state.schema.read();
        if origin == Origin::Imported {
            return Self::new(schema.database(database)?, policy);
        }
        let now_ns = state.clock.now_ns();
        let target = Self::new(schema.write_target(database, now_ns)?, policy)?;
        target.translate(batch, |names, name| {
            names.forwarded(name, now_ns).unwrap_or(name)
        });
        Ok(target)
    }

    /// The target of an entry. Its batch gets the current names again.
    ///
    /// # Errors
    /// When the database or policy does not exist.
    pub fn of_entry(state: &EngineState, entry: &mut Entry) -> Result<Self> {
        let schema = state.schema.read();
        let database = schema.stored_database(&entry.database);
        let database =
            database.ok_or_else(|| StorageError::DatabaseNotFound(entry.database.clone()))?;
        let target = Self::new(database, Some(&entry.policy))?;
        target.translate(&mut entry.batch, MeasurementNames::current);
        Ok(target)
    }

    fn new(database: &Database, policy: Option<&str>) -> Result<Self> {
        let policy = database.policy(policy)?.clone();
        Ok(Self {
            database: database.name.clone(),
            stored_as: database.stored_as.clone(),
            created: policy.created.max(database.created),
            policy,
            measurements: database.measurement_names.clone(),
        })
    }

    /// Gives the measurements of a batch their stored names, and returns those of the database and the policy.
    pub fn use_stored_names(&self, batch: &mut Batch) -> (&str, &str) {
        self.translate(batch, MeasurementNames::stored);
        (
            self.stored_as.as_ref().unwrap_or(&self.database),
            &self.policy.name,
        )
    }

    fn translate(
        &self,
        batch: &mut Batch,
        name_of: impl for<'a> Fn(&'a MeasurementNames, &'a str) -> &'a str,
    ) {
        if self.measurements.is_empty() {
            return;
        }
        for part in &mut batch.tables {
            part.measurement = name_of(&self.measurements, &part.measurement).to_string();
        }
    }
}
