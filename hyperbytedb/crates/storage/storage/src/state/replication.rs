//! The state that only cluster nodes have.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use points::TimeSpan;

use super::first_write::FirstWrite;
use crate::catalog::missing::MissingPoints;
use crate::catalog::record::TableName;
use crate::catalog::{Catalog, CatalogTransaction};
use crate::clock::Version;
use crate::config::ReplicationConfig;
use crate::error::Result;
use crate::wal::{EntryRing, Watermarks};

/// The WAL entries that a cluster node replicates to its peers.
pub(crate) struct ReplicationSource {
    pub config: ReplicationConfig,
    pub ring: Mutex<EntryRing>,
    /// Local entries up to this one have reached all other nodes, or are kept for them elsewhere.
    pub acknowledged: AtomicU64,
}

impl ReplicationSource {
    pub fn new(config: ReplicationConfig) -> Self {
        Self {
            config,
            ring: Mutex::new(EntryRing::new(config.ring_bytes_max, 0)),
            acknowledged: AtomicU64::new(0),
        }
    }
}

/// The state of replication to and from peers.
pub(crate) struct ReplicationState {
    /// The entries for other nodes; `None` on a node without a cluster.
    pub source: Option<ReplicationSource>,
    /// The positions up to which the WALs of other nodes have been applied here. Changed only under the `positions`
    /// lock.
    pub watermarks: Mutex<Watermarks>,
    /// Changed only under the `positions` lock, as is the fence.
    pub missing: RwLock<MissingPoints>,
    /// Changes whenever points are found to be missing, so that a sync that began earlier cannot declare them fetched.
    pub syncing_round: AtomicU64,
    /// The position of the WAL at which this process has ended an initial sync. Until that is flushed, the data files
    /// lack some of the fetched points.
    pub synced_position: AtomicU64,
    /// Held while untrusted files are set aside.
    pub setting_aside: Mutex<()>,
    /// Held while the objects of unreadable files are checked.
    pub checking_suspects: Mutex<()>,
    pub fence: RwLock<Option<String>>,
    pub first_write: FirstWrite,
    /// By the current name of the table.
    pub arrivals: Mutex<HashMap<Arc<TableName>, Arrival>>,
    /// By stored name, the newest version of each dropped table, while a new policy of that name may still claim it.
    pub removed_versions: Mutex<HashMap<TableName, Version>>,
    pub runs_settled_ns: AtomicI64,
    /// As stored in the catalog. Held while it is raised.
    pub version_ceiling: Mutex<Version>,
}

/// The points of one table that have arrived from other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arrival {
    /// Their timestamps.
    pub times: TimeSpan,
    /// When the first of them was written to another node, in nanoseconds since 1970.
    pub written_ns: i64,
}

impl ReplicationState {
    pub fn new(config: Option<ReplicationConfig>) -> Self {
        Self {
            source: config.map(ReplicationSource::new),
            watermarks: Mutex::default(),
            missing: RwLock::default(),
            syncing_round: AtomicU64::new(0),
            synced_position: AtomicU64::new(0),
            setting_aside: Mutex::default(),
            checking_suspects: Mutex::default(),
            fence: RwLock::default(),
            first_write: FirstWrite::default(),
            arrivals: Mutex::default(),
            removed_versions: Mutex::default(),
            runs_settled_ns: AtomicI64::new(0),
            version_ceiling: Mutex::default(),
        }
    }

    /// Commits a transaction together with a change to the record of missing points. Call it under the `positions`
    /// lock.
    pub fn commit_missing(
        &self,
        catalog: &Catalog,
        mut transaction: CatalogTransaction,
        change: impl FnOnce(&mut MissingPoints),
    ) -> Result<()> {
        let old = self.missing.read().clone();
        let mut new = old.clone();
        change(&mut new);
        transaction.put_missing_points(&old, &new);
        catalog.commit(transaction)?;
        *self.missing.write() = new;
        Ok(())
    }

    /// Like [`Self::commit_missing`], for a change after which a running sync must begin again.
    pub fn commit_loss(
        &self,
        catalog: &Catalog,
        transaction: CatalogTransaction,
        change: impl FnOnce(&mut MissingPoints),
    ) -> Result<()> {
        self.commit_missing(catalog, transaction, change)?;
        self.syncing_round.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    pub fn record_arrival(&self, table: Arc<TableName>, arrival: Arrival) {
        let mut arrivals = self.arrivals.lock();
        let merged = arrivals.entry(table).or_insert(arrival);
        merged.written_ns = merged.written_ns.min(arrival.written_ns);
        merged.times = TimeSpan::new(
            merged.times.first.min(arrival.times.first),
            merged.times.last.max(arrival.times.last),
        );
    }
}
