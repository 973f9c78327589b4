//! The catalog's position in the Raft log of schema changes, and the results of the most recent ones.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::clock::Version;

/// The number of results retained, so that a retried request gets its original result and is not executed twice.
pub const MAX_RETAINED_RESULTS: u64 = 1024;

/// The last change of the Raft log that the catalog contains.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LastApplied {
    /// Its index in the Raft log; 0 before the first change.
    pub index: u64,
    /// The Raft index of the last change that affects the schema.
    #[serde(default)]
    pub schema_index: u64,
    pub term: u64,
    /// The cluster member that was leader at that time.
    pub leader: u64,
    /// The version of the last change.
    pub version: Version,
    /// Tombstones older than this version are purged, because no node still has points that they hide. From then on,
    /// points older than this version can only arrive in files.
    #[serde(default)]
    pub purged_below: Version,
    /// No purged tombstone has a higher version. It is absent in older records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_purged: Option<Version>,
    /// The members at that time, in the encoding of the consensus layer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<String>,
    /// The cluster that the Raft log belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Information on the members, in the encoding of the consensus layer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<String>,
    /// The Raft index at which a correction has last removed values, or tried to. It is 0 if corrections have only
    /// written, and `None` if the cluster has had no correction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_removal: Option<u64>,
    /// Whether the log has told all members that the cluster has required credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_secured: bool,
}

impl LastApplied {
    /// An upper bound for the versions of the purged tombstones.
    #[must_use]
    pub fn newest_purged(&self) -> Version {
        self.newest_purged.unwrap_or(self.purged_below)
    }

    /// Returns true if a delete may lie between this position and a `later` one that has already purged it. A purge
    /// waits for all members, so this happens only to a node that was reset to an earlier state.
    #[must_use]
    pub fn has_missed_purged_delete(&self, later: &Self) -> bool {
        later.schema_index > self.schema_index
            && later.newest_purged() > self.version.max(self.purged_below)
    }
}

/// The result of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedResult {
    pub index: u64,
    /// The id of the request that proposed the change.
    pub request_id: String,
    /// The reason for a rejection, the same on every node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "refused")]
    pub rejection: Option<ChangeRejection>,
}

/// The reason why a change was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRejection {
    /// A short name of the kind of error, the same in all versions of HyperbyteDB.
    pub code: String,
    pub message: String,
}

/// The last applied change and the recent results, in memory.
pub struct AppliedState {
    inner: Mutex<AppliedStateInner>,
    /// Publishes the Raft index. Each change is visible to all readers before its index is published.
    index: watch::Sender<u64>,
    schema_index: AtomicU64,
}

#[derive(Default)]
struct AppliedStateInner {
    applied: LastApplied,
    /// By request id.
    results: HashMap<String, AppliedResult>,
}

impl Default for AppliedState {
    fn default() -> Self {
        Self {
            inner: Mutex::new(AppliedStateInner::default()),
            index: watch::Sender::new(0),
            schema_index: AtomicU64::new(0),
        }
    }
}

impl AppliedState {
    #[must_use]
    pub fn last_applied(&self) -> LastApplied {
        self.inner.lock().applied.clone()
    }

    /// The Raft index of the last applied change.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.inner.lock().applied.index
    }

    #[must_use]
    pub fn has_cluster_id(&self) -> bool {
        self.inner.lock().applied.cluster_id.is_some()
    }

    /// The Raft index of the last schema change.
    #[must_use]
    pub fn schema_index(&self) -> u64 {
        self.schema_index.load(Ordering::Acquire)
    }

    /// Subscribes to changes of the applied Raft index.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.index.subscribe()
    }

    /// The result of a request, if it is still retained.
    #[must_use]
    pub fn result(&self, request_id: &str) -> Option<AppliedResult> {
        self.inner.lock().results.get(request_id).cloned()
    }

    /// The retained results, sorted by Raft index.
    #[must_use]
    pub fn results(&self) -> Vec<AppliedResult> {
        let mut results: Vec<_> = self.inner.lock().results.values().cloned().collect();
        results.sort_by_key(|result| result.index);
        results
    }

    /// Replaces the state with that of another node. Call [`AppliedState::notify_waiters`] afterwards.
    pub fn replace(&self, applied: LastApplied, results: impl IntoIterator<Item = AppliedResult>) {
        self.inner.lock().results.clear();
        self.set(applied, results);
    }

    /// Updates the state to match the catalog. Call [`AppliedState::notify_waiters`] afterwards.
    pub fn set(&self, applied: LastApplied, results: impl IntoIterator<Item = AppliedResult>) {
        let index = applied.index;
        self.schema_index
            .store(applied.schema_index, Ordering::Release);
        let mut inner = self.inner.lock();
        inner.applied = applied;
        for result in results {
            inner.results.insert(result.request_id.clone(), result);
        }
        inner
            .results
            .retain(|_, result| result.index + MAX_RETAINED_RESULTS > index);
    }

    /// Wakes the tasks that wait for a Raft index. Call this only after the changes are in the schema. Otherwise a task
    /// could find a database missing and skip its entries for good.
    pub fn notify_waiters(&self) {
        let index = self.index();
        self.index.send_replace(index);
    }
}
