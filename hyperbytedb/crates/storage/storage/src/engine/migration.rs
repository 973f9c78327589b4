//! The engine's methods for verifying a migration. They read files, so they block.

use std::collections::{BTreeMap, HashMap};

use points::Batch;

use crate::engine::Engine;
use crate::error::Result;
use crate::migration::{self, BatchComparison, FieldFinding, OriginDigests, VerifyScope};

impl Engine {
    /// The digests of the values in a scope, by measurement.
    ///
    /// # Errors
    /// When the policy does not exist, or a file is missing or corrupt.
    pub fn migration_digests(
        &self,
        scope: &VerifyScope,
    ) -> Result<BTreeMap<String, OriginDigests>> {
        migration::digests(&self.state, scope)
    }

    /// Passes the unexpired points of a scope to `visit`, until it returns false. If the scope has a source version,
    /// they have only the values that the migration has copied up to that version. A table may have no rows.
    ///
    /// # Errors
    /// See [`Engine::migration_digests`].
    pub fn visit_migration_scope(
        &self,
        scope: &VerifyScope,
        visit: &mut dyn FnMut(points::Table) -> bool,
    ) -> Result<()> {
        migration::visit_values(&self.state, scope, visit)
    }

    /// Looks up each value of a batch from the source server.
    ///
    /// # Errors
    /// See [`Engine::migration_digests`].
    pub fn compare_migrated(&self, scope: &VerifyScope, batch: &Batch) -> Result<BatchComparison> {
        migration::compare(&self.state, scope, batch)
    }

    /// Lists some fields of a measurement that have more migrated values than were matched against the source.
    ///
    /// # Errors
    /// See [`Engine::migration_digests`].
    pub fn migrated_surplus(
        &self,
        scope: &VerifyScope,
        measurement: &str,
        matched: HashMap<u64, u64>,
    ) -> Result<Vec<FieldFinding>> {
        migration::find_surplus(&self.state, scope, measurement, matched)
    }
}
