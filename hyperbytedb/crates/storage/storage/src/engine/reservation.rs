//! Reserves a version, so that a caller can read values and then change them as if no time had passed in between.
//!
//! Clients go on writing and deleting meanwhile. They get higher versions, and so they win. Until the reservation ends:
//!
//! - [`Engine::write_position`] reports the reserved version, so that neither the cursor of a stream nor the purge of
//!   tombstones passes it.
//! - A delete keeps its tombstone even if it matches nothing yet.
//! - A single node does not flush. Its files keep no version for each row, so a flush would raise the versions of the
//!   values that have been read.

use std::time::Duration;

use parking_lot::MutexGuard;

use crate::clock::Version;
use crate::correction::StepTarget;
use crate::engine::{Engine, WriteOptions};
use crate::error::{CorrectionError, Result};
use crate::write::backpressure::{Waiter, has_memory, wait_for_capacity};
use crate::write::target::{OldNamePolicy, ReservedWrite};

/// The longest wait for another reservation to end, and then for a flush.
const TURN_TIMEOUT: Duration = Duration::from_secs(20);

/// A reserved version. The reservation ends when this is dropped.
pub struct Reservation<'a> {
    pub(super) engine: &'a Engine,
    target: StepTarget,
    write: ReservedWrite,
    policy_created: Version,
    /// Released in the reverse order.
    guards: Vec<MutexGuard<'a, ()>>,
}

impl Engine {
    /// Returns true if some points of a database are only in an S3 bucket. A caller should then read what it needs once
    /// before its reservation, which fills the cache.
    #[must_use]
    pub fn has_evicted_files(&self, database: &str) -> bool {
        let data_files = &self.state.data_files;
        data_files.remote().is_some()
            && (self
                .with_schema(|schema| schema.tables(Some(database)))
                .iter())
            .flat_map(|table| table.files())
            .any(|file| data_files.is_evicted(&file))
    }

    /// Waits until the memtables can take a write. Call it before a reservation that is going to write.
    /// Within the reservation, it would wait for the flush that the reservation holds up.
    ///
    /// # Errors
    /// When the memtables stay full. A full disk is no error yet, because there may be nothing to write.
    pub async fn wait_for_memory(&self) -> Result<()> {
        if has_memory(&self.state) {
            return Ok(());
        }
        wait_for_capacity(&self.state, Waiter::Repair).await
    }

    /// Reserves a version for a change in one policy. Blocks while another reservation or a flush is running.
    ///
    /// # Errors
    /// When that takes too long, or the policy is gone.
    pub fn reserve_version(&self, target: &StepTarget) -> Result<Reservation<'_>> {
        let state = &self.state;
        let mut locks = vec![&state.reservation.turn];
        if !state.config.layout.keep_versions {
            locks.push(&state.flush.running);
        }
        let guards = locks
            .into_iter()
            .map(|lock| lock.try_lock_for(TURN_TIMEOUT))
            .collect::<Option<Vec<_>>>()
            .ok_or(CorrectionError::Busy)?;

        let _positions = state.positions.lock();
        let schema = state.schema.read();
        target.check(&schema)?;
        let database = schema.database(&target.database.name)?;
        let policy_created = database.policy(Some(&target.policy))?.created;

        let version = state.clock.next();
        *state.reservation.version.lock() = Some(version);
        Ok(Reservation {
            engine: self,
            target: target.clone(),
            write: ReservedWrite {
                version,
                renames_seen: database.measurement_names.len(),
            },
            policy_created,
            guards,
        })
    }
}

impl Reservation<'_> {
    #[must_use]
    pub fn version(&self) -> Version {
        self.write.version
    }

    #[must_use]
    pub fn target(&self) -> &StepTarget {
        &self.target
    }

    /// The options of an import that gets the reserved version. It must end before the reservation does.
    #[must_use]
    pub fn write_options(&self) -> WriteOptions {
        WriteOptions {
            pin: Some(self.target.database.clone()),
            policy_created: Some(self.policy_created),
            old_names: OldNamePolicy::Reject,
            reserved: Some(self.write),
            ..WriteOptions::default()
        }
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        *self.engine.state.reservation.version.lock() = None;

        // A flush that is waiting comes before the next reservation.
        while let Some(guard) = self.guards.pop() {
            MutexGuard::unlock_fair(guard);
        }
    }
}
