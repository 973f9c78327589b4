//! What the engine records about this node's place in its cluster: the fence, its identity, and settled runs.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::catalog::record::TableName;
use crate::catalog::{CatalogIdentity, CatalogTransaction};
use crate::clock::Version;
use crate::engine::Engine;
use crate::error::Result;
use crate::ids::{CatalogId, WalId};
use crate::state::Arrival;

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
        let is_in_initial_sync = replication.missing.read().anywhere;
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
        self.record_missing_anywhere()?;
        let identity = CatalogIdentity {
            catalog_id: CatalogId::random(),
            wal_id: WalId::random(),
        };
        self.state.wal.set_id(identity.wal_id, 0)?;
        let mut transaction = CatalogTransaction::default();
        transaction.put_identity(&identity);
        transaction.put_lineage(self.state.catalog.lineage()?);
        self.state.catalog.commit(transaction)?;
        *self.state.identity.write() = identity;
        if let Some(stream) = &self.state.replication.source {
            // No other node has entries of a WAL with the new id.
            stream.acknowledged.store(0, Ordering::Release);
        }
        Ok(())
    }

    /// Records that this node has applied all changes that a majority had committed at some time after its start.
    ///
    /// # Errors
    /// When the catalog cannot be written; the call must then be repeated.
    pub fn confirm_schema(&self) -> Result<()> {
        self.state.confirm_schema()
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
        self.state.catalog.commit_without_sync(transaction)
    }
}
