//! Resolves the database that a write names, and authorizes the write for that database under the same lock.

use auth::{Forbidden, Identity};
use replication::ConsistencyLevel;
use storage::{
    Action, DatabasePin, MeasurementNames, OldNamePolicy, Reservation, Schema, WriteOptions,
};
use subscriber::ScheduledResult;

use super::error::WriteError;

/// Where the points of a write go.
#[derive(Debug, Clone)]
pub struct WriteDestination {
    pub database: String,
    pub policy: Option<String>,
    pub options: WriteOptions,
    /// The number of nodes that must store the points.
    pub consistency: ConsistencyLevel,
    /// Set if a continuous query or a task has computed the points.
    pub scheduled: Option<ScheduledResult>,
}

impl WriteDestination {
    /// A destination whose names are resolved when the points are stored.
    #[must_use]
    pub fn new(database: String, policy: Option<String>, old_names: OldNamePolicy) -> Self {
        Self {
            database,
            policy,
            options: WriteOptions {
                old_names,
                ..WriteOptions::default()
            },
            consistency: ConsistencyLevel::Configured,
            scheduled: None,
        }
    }

    /// A destination for `SELECT … INTO`. It is pinned to one database, and old names are rejected, not forwarded.
    #[must_use]
    pub fn pinned(pin: DatabasePin, policy: Option<String>) -> Self {
        let mut destination = Self::new(pin.name.clone(), policy, OldNamePolicy::Reject);
        destination.options.pin = Some(pin);
        destination
    }

    /// The destination of an import that gets a reserved version.
    #[must_use]
    pub fn reserved(reservation: &Reservation<'_>) -> Self {
        let target = reservation.target();
        Self {
            options: reservation.write_options(),
            ..Self::pinned(target.database.clone(), Some(target.policy.clone()))
        }
    }

    /// Checks the write against the current privileges and names, and pins the database if necessary.
    ///
    /// # Errors
    /// When the user may not write there, or the write uses an old database name and forwarding is off.
    pub(super) fn authorize(
        &mut self,
        identity: &Identity,
        schema: &Schema,
        now_ns: i64,
    ) -> Result<(), WriteError> {
        let rejects_old_names = self.options.old_names == OldNamePolicy::Reject;
        let identity = identity.refreshed(schema);
        if identity.is_admin() && !rejects_old_names {
            return Ok(());
        }
        let target = schema.write_target(&self.database, now_ns);
        let target = target.ok();
        let current_name = target.map_or(self.database.as_str(), |database| &database.name);
        if !identity.can_write(current_name) {
            let bucket = target.and_then(|database| database.bucket(self.policy.as_deref()));
            let bucket = bucket.filter(|bucket| identity.can_use_bucket(Action::Write, bucket));
            // The error has the requested name, so that it does not reveal the new one.
            let bucket = bucket
                .ok_or_else(|| Forbidden::points(&identity, Action::Write, &self.database))?;
            // Neither another default nor a new policy of this name may get the points.
            self.policy = Some(bucket.policy.name.clone());
            self.options.policy_created = Some(bucket.policy.created);
        }
        if rejects_old_names {
            check_current_name(&self.database, current_name)?;
        }
        self.options
            .pin
            .get_or_insert_with(|| schema.pin(current_name));
        Ok(())
    }

    /// The measurement renames to apply to this write; `None` if there are none.
    pub(super) fn measurement_renames(
        &self,
        schema: &Schema,
        now_ns: i64,
    ) -> Option<MeasurementNames> {
        let database = schema.write_target(&self.database, now_ns).ok()?;
        let names = &database.measurement_names;
        (self.options.old_names == OldNamePolicy::Forward && !names.is_empty())
            .then(|| names.clone())
    }
}

/// Checks that a request refers to a database by its current name.
///
/// # Errors
/// When the request uses an old name.
pub fn check_current_name(requested: &str, current: &str) -> Result<(), WriteError> {
    if requested == current {
        return Ok(());
    }
    Err(WriteError::OldName {
        old: requested.to_string(),
        new: current.to_string(),
    })
}
