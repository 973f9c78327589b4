//! The state that only cluster nodes have.

use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;

use crate::config::ReplicationConfig;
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
    /// True while this node lacks data and must sync, for example because it joined the cluster empty, quarantined a
    /// file, or found its WAL corrupt.
    pub syncing: AtomicBool,
}

impl ReplicationState {
    pub fn new(config: Option<ReplicationConfig>) -> Self {
        Self {
            source: config.map(ReplicationSource::new),
            watermarks: Mutex::default(),
            syncing: AtomicBool::new(false),
        }
    }
}
