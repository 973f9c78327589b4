//! The whole schema at one index of the Raft log.

use serde::{Deserialize, Serialize};

use crate::catalog::applied::{AppliedResult, LastApplied};
use crate::catalog::database::Database;
use crate::catalog::job_ledger::{JobId, JobLedger};
use crate::catalog::migration::Migration;
use crate::catalog::organization::Organization;
use crate::catalog::record::{Tombstone, User};

/// All state that is derived from the Raft log. It is identical on all nodes at the same Raft index.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SchemaSnapshot {
    pub applied: LastApplied,
    /// Sorted by name.
    pub databases: Vec<Database>,
    /// In the order in which they were created.
    pub users: Vec<User>,
    /// Each tombstone with the stored name of its database, sorted by version. The node-local `seq` and `wal_position`
    /// are 0.
    pub tombstones: Vec<(String, Tombstone)>,
    /// Sorted by Raft index.
    pub results: Vec<AppliedResult>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<Migration>,
    #[serde(default, skip_serializing_if = "Organization::is_unused")]
    pub organization: Organization,
    /// Sorted by job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub job_ledgers: Vec<(JobId, JobLedger)>,
}
