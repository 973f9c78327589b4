//! `/cluster/replicas`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// How the data of the peers compares with a node's own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replicas {
    pub schema_index: u64,
    /// The version below which writes were compared. It is text, because the number is too large for some readers of
    /// JSON. The commands refuse a response without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// What this node knows that it lacks; empty if nothing.
    #[serde(default)]
    pub missing: String,
    pub peers: Vec<PeerComparison>,
    /// `None` without `flush=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft: Option<RaftCheck>,
}

/// Whether there is a leader, and every node votes under its current Raft id and has applied the Raft log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftCheck {
    /// The index that the nodes had to have applied; 0 if no leader has named one.
    pub committed_index: u64,
    /// Empty if all of that holds.
    pub problems: Vec<String>,
}

/// The comparison with one peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerComparison {
    pub node_id: u32,
    pub addr: String,
    pub state: ComparisonState,
    /// Why there is no result; empty if there is one.
    pub error: String,
    /// Why new writes would not reach the peer, or not leave it; empty if they would.
    #[serde(default)]
    pub delivery_error: String,
    /// What the peer knows that it lacks; empty if nothing.
    #[serde(default)]
    pub missing: String,
    pub measurements: u64,
    /// The number of hours that were left out because they still receive writes.
    pub busy_hours: u64,
    pub differing: Vec<DifferingDay>,
    pub last_session: LastSession,
}

/// The result of the comparison with a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ComparisonState {
    Equal,
    Differs,
    /// Nothing differs, but the peer knows that it lacks points.
    Incomplete,
    #[serde(rename = "unknown")]
    NotCompared,
    /// A state of a later release.
    #[serde(untagged)]
    Other(String),
}

impl fmt::Display for ComparisonState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A day of a table in which two nodes differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferingDay {
    pub database: String,
    pub policy: String,
    pub measurement: String,
    /// As `2026-01-31`; `None` if it is beyond the calendar.
    pub day: Option<String>,
    pub values_here: u64,
    pub values_there: u64,
}

/// The last anti-entropy session with a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastSession {
    /// Milliseconds since 1970; 0 if there was none.
    pub at_ms: u64,
    pub took_ms: u64,
    pub rows: u64,
    pub was_equal: bool,
    pub error: String,
}
