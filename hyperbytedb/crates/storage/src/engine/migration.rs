//! The engine's methods for verifying a migration. They read files, so they block.

use std::collections::{BTreeMap, HashMap};

use points::{Batch, TimeSpan};

use crate::catalog::CatalogTransaction;
use crate::clock::Version;
use crate::engine::Engine;
use crate::error::Result;
use crate::migration::{
    self, BatchComparison, FieldFinding, OriginDigests, VerifiedRange, VerifyScope,
};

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

    /// Returns true if the migration has stored values in a scope that are newer than the scope's source snapshot.
    ///
    /// # Errors
    /// See [`Engine::migration_digests`].
    pub fn has_later_copies(&self, scope: &VerifyScope) -> Result<bool> {
        migration::has_later_copies(&self.state, scope)
    }

    /// Records on this node that a range of a policy is verified.
    ///
    /// # Errors
    /// When the run is not the latest one, or the catalog cannot be written.
    pub fn record_verified(&self, names: (&str, &str), range: &VerifiedRange) -> Result<()> {
        let _positions = self.state.positions.lock();
        self.state
            .schema
            .read()
            .open_migration()?
            .check_run(names.0, range.run)?;
        let mut transaction = CatalogTransaction::default();
        transaction.put_verified_range(names, self.policy_version(names)?, range);
        // If a crash loses the record, the range is copied again.
        self.state.catalog.prepare(transaction)
    }

    /// Returns the record of a verified range. Returns `None` if the migration has since written or removed anything in
    /// that range, or if a file is lost.
    ///
    /// # Errors
    /// See [`Engine::migration_digests`].
    pub fn verified_range(
        &self,
        names: (&str, &str),
        time: TimeSpan,
    ) -> Result<Option<VerifiedRange>> {
        let catalog = &self.state.catalog;
        let range = catalog.verified_range(names, self.policy_version(names)?, time.first)?;
        let Some(range) = range.filter(|range| range.time == time) else {
            return Ok(None);
        };
        let schema = self.state.schema.read();
        let tombstones = schema.tombstones(schema.database(names.0)?.stored_name());
        let is_replaced =
            tombstones
                .iter()
                .map(|tombstone| &tombstone.tombstone)
                .any(|tombstone| {
                    tombstone.is_replacement()
                        && tombstone.hides_version(range.run)
                        && tombstone.policy.as_deref() == Some(names.1)
                        && tombstone.time_span().overlaps(time)
                });
        drop(schema);
        let scope = VerifyScope {
            database: names.0.to_string(),
            policy: names.1.to_string(),
            time,
            source: Some(range.run),
        };
        let is_stale = is_replaced
            || migration::has_lost_files(&self.state, &scope)?
            || self.has_later_copies(&scope)?;
        Ok((!is_stale).then_some(range))
    }

    fn policy_version(&self, (database, policy): (&str, &str)) -> Result<Version> {
        let schema = self.state.schema.read();
        Ok(schema.database(database)?.policy(Some(policy))?.created)
    }
}
