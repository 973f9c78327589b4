//! What the engine records about this node's place in its cluster: missing points, the fence, and its identity.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::membership::MissingPoints;
use crate::catalog::record::TableName;
use crate::catalog::{CatalogIdentity, CatalogTransaction};
use crate::clock::Version;
use crate::engine::Engine;
use crate::engine::recovery::random_id;
use crate::error::{Result, StorageError};
use crate::state::Arrival;
use crate::table::Table;

/// The facts from which the member state of a node follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberFacts {
    pub has_cluster_id: bool,
    /// Any table may lack points.
    pub is_in_initial_sync: bool,
    /// In the encoding of the consensus layer.
    pub fence: Option<String>,
}

impl Engine {
    /// `None` for a standalone node.
    #[must_use]
    pub fn member_facts(&self) -> Option<MemberFacts> {
        let replication = &self.state.replication;
        replication.source.as_ref()?;
        let has_cluster_id = self.state.applied.has_cluster_id();
        let is_in_initial_sync = *replication.missing.read() == MissingPoints::Anywhere;
        Some(MemberFacts {
            has_cluster_id,
            is_in_initial_sync,
            fence: replication.fence.read().clone(),
        })
    }

    /// Durably stores or lifts the fence.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn set_fence(&self, fence: Option<String>) -> Result<()> {
        let _positions = self.state.positions.lock();
        let mut transaction = CatalogTransaction::default();
        transaction.put_fence(fence.as_deref());
        self.state.catalog.commit(transaction)?;
        *self.state.replication.fence.write() = fence;
        Ok(())
    }

    /// Returns true if this node must fetch points from all other members, because it joined empty or has lost files.
    /// A node that merely has gaps in its peers' WALs does not count, since it still has its earlier data.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        *self.state.replication.missing.read() != MissingPoints::None
    }

    /// A number that changes whenever this node finds that it lacks points.
    #[must_use]
    pub fn syncing_round(&self) -> u64 {
        self.state.replication.syncing_round.load(Ordering::Relaxed)
    }

    /// Records durably that this node needs an initial sync.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn start_syncing(&self) -> Result<()> {
        let _positions = self.state.positions.lock();
        self.set_missing(MissingPoints::Anywhere)
    }

    /// Records durably that this node has fetched the points that it lacked in `round`. If it has lost more since, it
    /// keeps syncing.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn finish_syncing(&self, round: u64) -> Result<()> {
        let _positions = self.state.positions.lock();
        if round != self.syncing_round() {
            return Ok(());
        }
        self.set_missing(MissingPoints::None)
    }

    fn set_missing(&self, missing: MissingPoints) -> Result<()> {
        let mut transaction = CatalogTransaction::default();
        // The cluster existed before this node joined it.
        transaction.set_new(false);
        let state = &self.state;
        state
            .replication
            .commit_missing(&state.catalog, transaction, missing)
    }

    /// The tables that have lost files whose points have not been fetched yet, by their current names.
    #[must_use]
    pub fn incomplete_tables(&self) -> Vec<Arc<TableName>> {
        let replication = &self.state.replication;
        let missing = replication.missing.read().clone();
        let (MissingPoints::InTables(names), Some(_)) = (missing, &replication.source) else {
            return Vec::new();
        };
        let schema = self.state.schema.read();
        let tables = names.iter().filter_map(|name| schema.stored_table(name));
        tables.map(|table| table.name()).collect()
    }

    /// Checks that a table may be read.
    ///
    /// # Errors
    /// When it has lost a file whose points have not been fetched yet.
    pub fn check_complete(&self, table: &Table) -> Result<()> {
        let replication = &self.state.replication;
        let source = replication.source.as_ref();
        if source.is_none_or(|source| source.config.reads_incomplete_tables) {
            return Ok(());
        }
        let is_incomplete = match &*replication.missing.read() {
            MissingPoints::InTables(names) => names.contains(&table.stored_name),
            MissingPoints::None | MissingPoints::Anywhere => false,
        };
        if is_incomplete {
            return Err(StorageError::TableIncomplete(table.name()));
        }
        Ok(())
    }

    /// The version below which this node may have forgotten deletes. Outside a cluster, every flush forgets them.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn purged_below(&self) -> Result<Version> {
        let applied = self.last_applied();
        match applied.index {
            0 => Ok(self.state.catalog.flush_position()?.version),
            _ => Ok(applied.purged_below),
        }
    }

    /// Gives this catalog and its WAL new ids, and schedules an initial sync. This is needed after the disks were
    /// rolled back to an earlier state, because peers then have entries that this node's own WAL has lost.
    ///
    /// # Errors
    /// When the catalog or the WAL cannot be written; the call must then be retried.
    pub fn reset_identity(&self) -> Result<()> {
        let _positions = self.state.positions.lock();
        // This comes first: once the ids have changed, nothing else shows that data is missing.
        self.set_missing(MissingPoints::Anywhere)?;
        let identity = CatalogIdentity {
            db_id: random_id(),
            wal_id: random_id(),
        };
        self.state.wal.set_id(identity.wal_id)?;
        let mut transaction = CatalogTransaction::default();
        transaction.put_identity(&identity);
        self.state.catalog.commit(transaction)?;
        *self.state.identity.write() = identity;
        if let Some(stream) = &self.state.replication.source {
            // No other node has entries of a WAL with the new id.
            stream.acknowledged.store(0, Ordering::Release);
        }
        Ok(())
    }

    /// Returns the points that have arrived from other nodes since the last call, by table.
    #[must_use]
    pub fn take_arrivals(&self) -> HashMap<Arc<TableName>, Arrival> {
        std::mem::take(&mut self.state.replication.arrivals.lock())
    }

    /// Runs of continuous queries that were due before this time have read the points of all members. Nanoseconds since
    /// 1970, or 0 if nothing is known.
    #[must_use]
    pub fn runs_settled_ns(&self) -> i64 {
        let settled = &self.state.replication.runs_settled_ns;
        settled.load(Ordering::Relaxed)
    }

    /// Advances [`Engine::runs_settled_ns`]. A power failure may undo this, which only makes runs repeat.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn settle_runs(&self, time_ns: i64) -> Result<()> {
        let settled = &self.state.replication.runs_settled_ns;
        if settled.fetch_max(time_ns, Ordering::Relaxed) >= time_ns {
            return Ok(());
        }
        let mut transaction = CatalogTransaction::default();
        transaction.put_runs_settled(time_ns);
        self.state.catalog.prepare(transaction)
    }
}
