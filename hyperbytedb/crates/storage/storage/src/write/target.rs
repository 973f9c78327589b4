//! The database and policy that a write goes to, and the translation of its measurements' names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use points::Batch;

use crate::catalog::database::{Database, Policy};
use crate::catalog::names::MeasurementNames;
use crate::catalog::pin::DatabasePin;
use crate::catalog::record::{PolicyName, TableName};
use crate::clock::Version;
use crate::error::{CorrectionError, Result, StorageError};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::schema::Schema;
use crate::wal::{WalEntry, WriteOrigin};
use crate::write::validate::{RejectedPoints, RejectionKind};

/// The names of float fields, by measurement.
pub type FloatFields = BTreeMap<String, BTreeSet<String>>;

/// How to handle points that use the old name of a renamed measurement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum OldNamePolicy {
    /// Writes them to the new name, for clients that are unaware of the rename.
    #[default]
    Forward,
    /// Rejects them. Used when old points are copied in, because forwarding them would overwrite the renamed data.
    Reject,
}

/// The target of a write. It resolves all names at one instant, so that the whole write happens either before or after
/// a rename. Always look up tables through the target: in the current schema, a name may already mean another table.
pub(crate) struct WriteTarget {
    pub database: String,
    stored_as: Option<String>,
    pub policy: Policy,
    /// The version that created the policy or its database, whichever is later.
    pub created: Version,
    measurements: MeasurementNames,
    /// Whether to store integers as floats if the field already has float values.
    pub widen_integers: bool,
    /// Set if the node writes its own results. See [`crate::WriteOptions::own_totals`].
    pub own_totals: Option<Arc<BTreeSet<String>>>,
    /// See [`crate::WriteOptions::signed_results`].
    pub signed_results: Option<Arc<BTreeSet<String>>>,
    /// The fields that get floats in other batches of the same write.
    pub expected_floats: Option<Arc<FloatFields>>,
    /// The version of the rows, if a migration copies them, or if it was reserved.
    pub earlier_version: Option<Version>,
    /// Whether new series are rejected once the series have filled their memory.
    pub limits_series_memory: bool,
    /// The time of the write, which decides whether old names are still forwarded and which points have expired.
    pub now_ns: i64,
}

/// How points arrive from the server that is being migrated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigratedWrite {
    /// The server forwards a write of one of its clients.
    Forwarded,
    /// A migration run, identified by this version, read the points from the server.
    Run(Version),
}

/// What a reservation gives to its write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReservedWrite {
    pub(crate) version: Version,
    /// The number of renames that the database's measurements had when the version was reserved.
    pub(crate) renames_seen: usize,
}

impl WriteTarget {
    /// The target of a request. An import uses exactly the named database, never one renamed from that name.
    ///
    /// # Errors
    /// When the database or policy does not exist, or the database is not the pinned one.
    pub fn for_request(
        state: &EngineState,
        database: &str,
        policy: Option<&str>,
        origin: WriteOrigin,
        pin: Option<&DatabasePin>,
    ) -> Result<Self> {
        let schema = state.schema.read();
        let now_ns = state.clock.now_ns();
        let record = match origin {
            WriteOrigin::Imported => schema.database(database)?,
            _ => schema.write_target(database, now_ns)?,
        };
        if pin.is_some_and(|pin| !pin.matches(Some(record))) {
            return Err(StorageError::DatabaseReplaced(database.to_string()));
        }
        Self::new(state, record, policy, now_ns)
    }

    /// The target of points that a migration copies.
    ///
    /// # Errors
    /// When the open migration does not copy into this policy, or a later run has begun.
    pub fn for_migration(
        state: &EngineState,
        database: &str,
        policy: Option<&str>,
        write: MigratedWrite,
    ) -> Result<Self> {
        let schema = state.schema.read();
        let migration = schema.open_migration()?;
        let mut target = Self::new(
            state,
            schema.database(database)?,
            policy,
            state.clock.now_ns(),
        )?;
        migration.source_link(database, &target.policy.name)?;
        target.earlier_version = Some(match write {
            MigratedWrite::Forwarded => migration.versions().for_copy(state.clock.next_counted()),
            MigratedWrite::Run(run) => migration.check_run(database, run).map(|()| run)?,
        });
        Ok(target)
    }

    /// # Errors
    /// When a measurement was renamed during the reservation, so that a name may mean values that nobody has compared.
    pub fn use_reserved_version(&mut self, reserved: ReservedWrite) -> Result<()> {
        if self.measurements.len() != reserved.renames_seen {
            return Err(CorrectionError::Overtaken.into());
        }

        self.earlier_version = Some(reserved.version);
        Ok(())
    }

    /// Forwards or rejects the points of measurements with old names.
    pub fn resolve_old_names(
        &self,
        batch: &mut Batch,
        old_names: OldNamePolicy,
        rejected: &mut RejectedPoints,
    ) {
        rejected.retain_tables(batch, |rejected, position, part| {
            let Some(new_name) = self.measurements.forwarded(&part.measurement, self.now_ns) else {
                return true;
            };
            if old_names == OldNamePolicy::Forward {
                part.measurement = new_name.to_string();
                return true;
            }
            let reason = || {
                format!(
                    "measurement {:?} was renamed to {new_name:?}: write to the new name, or free the old name with DROP \
                     MEASUREMENT",
                    part.measurement
                )
            };
            rejected.add(RejectionKind::OldName, reason, part.times.len());
            rejected
                .numbers
                .reject_rows(position, 0..part.rows(), RejectionKind::OldName);
            false
        });
    }

    /// The target of an entry. Translates the stored names in its batch back to the current names.
    ///
    /// # Errors
    /// When the database or policy does not exist.
    pub fn for_entry(state: &EngineState, entry: &mut WalEntry) -> Result<Self> {
        let schema = state.schema.read();
        let database = schema.stored_database(&entry.database);
        let database =
            database.ok_or_else(|| StorageError::DatabaseNotFound(entry.database.clone()))?;
        let mut target = Self::new(state, database, Some(&entry.policy), state.clock.now_ns())?;
        target.earlier_version = entry.header.earlier_version;

        // A client may have dropped the policy and created it again.
        match target.earlier_version {
            Some(version) if version.is_migrated() => {
                schema
                    .open_migration()?
                    .source_link(&database.name, &entry.policy)?;
            }
            Some(version) if version < target.created => {
                return Err(StorageError::DatabaseReplaced(database.name.clone()));
            }
            _ => {}
        }

        target.translate(&mut entry.batch, MeasurementNames::current);
        Ok(target)
    }

    fn new(
        state: &EngineState,
        database: &Database,
        policy: Option<&str>,
        now_ns: i64,
    ) -> Result<Self> {
        let policy = database.policy(policy)?.clone();
        Ok(Self {
            database: database.name.clone(),
            stored_as: database.stored_as.clone(),
            created: policy.created.max(database.created),
            policy,
            measurements: database.measurement_names.clone(),
            widen_integers: state.config.widen_integers,
            own_totals: None,
            signed_results: None,
            expected_floats: None,
            earlier_version: None,
            limits_series_memory: false,
            now_ns,
        })
    }

    /// The stored names of the database and the policy.
    fn stored_names(&self) -> PolicyName<'_> {
        PolicyName {
            database: self.stored_as.as_ref().unwrap_or(&self.database),
            policy: &self.policy.name,
        }
    }

    /// The table of a measurement, if it exists.
    pub fn table<'a>(&self, schema: &'a Schema, measurement: &str) -> Option<&'a Arc<Table>> {
        schema.find_stored_table(self.stored_names(), self.measurements.stored(measurement))
    }

    /// The table of a measurement, or an empty stand-in with its declared types.
    pub fn table_or_empty(&self, schema: &Schema, measurement: &str) -> Arc<Table> {
        self.table(schema, measurement).cloned().unwrap_or_else(|| {
            let PolicyName { database, policy } = self.stored_names();
            Arc::new(schema.empty_table(TableName {
                database: database.to_string(),
                policy: policy.to_string(),
                measurement: self.measurements.stored(measurement).to_string(),
            }))
        })
    }

    /// Gives the measurements of a batch their stored names, and returns those of the database and the policy.
    pub fn use_stored_names(&self, batch: &mut Batch) -> PolicyName<'_> {
        self.translate(batch, MeasurementNames::stored);
        self.stored_names()
    }

    fn translate(
        &self,
        batch: &mut Batch,
        map_name: impl for<'a> Fn(&'a MeasurementNames, &'a str) -> &'a str,
    ) {
        if self.measurements.is_empty() {
            return;
        }
        for part in &mut batch.tables {
            part.measurement = map_name(&self.measurements, &part.measurement).to_string();
        }
    }
}
