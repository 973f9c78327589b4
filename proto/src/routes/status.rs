//! `/cluster/metrics`, `/cluster/nodes` and `/cluster/leader`.

use serde::{Deserialize, Serialize};

use super::states::{NodeState, RaftRole, ReplicatorState, ReportedMemberState};

/// `/cluster/metrics`: a node's view of its peers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Metrics {
    pub mode: String,
    pub node_id: u32,
    pub node_addr: String,
    pub state: NodeState,
    /// `None` from early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_state: Option<ReportedMemberState>,
    pub replicator: ReplicatorState,
    /// Empty if it is not known, as is `replicator_version`.
    #[serde(default)]
    pub database_version: String,
    #[serde(default)]
    pub replicator_version: String,
    pub membership_version: u64,
    pub schema_index: u64,
    pub clock_offset_ms: i64,
    /// A description of each current problem of the node itself.
    pub degraded: Vec<String>,
    /// The result of [`Metrics::list_problems`], for the console. `None` from early releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problems: Option<Vec<String>>,
    pub peer_count: usize,
    pub peers: Vec<PeerMetrics>,
}

impl Metrics {
    /// What `cluster status` and the console report: the node's own problems, and why replication to a peer fails
    /// unless one of them says so.
    #[must_use]
    pub fn list_problems(&self) -> Vec<String> {
        let mut problems = self.degraded.clone();
        for peer in &self.peers {
            let addr = &peer.addr;
            let error = peer.error.trim_start_matches(&format!("{addr}: "));
            if !error.is_empty() && !problems.contains(&format!("{addr}: {error}")) {
                problems.push(format!("cannot replicate to {addr}: {error}"));
            }
        }
        problems
    }
}

/// The progress of replication to a peer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PeerMetrics {
    /// 0 if the peer has not responded since this node started.
    pub node_id: u32,
    pub addr: String,
    pub state: NodeState,
    /// Empty if it is not known, as is `replicator_version`.
    #[serde(default)]
    pub database_version: String,
    #[serde(default)]
    pub replicator_version: String,
    pub lag_entries: u64,
    pub lag_bytes: u64,
    pub lag_seconds: f64,
    pub hint_bytes: u64,
    pub hint_age_seconds: f64,
    pub clock_offset_ms: i64,
    /// Why replication to the peer fails; empty if it works.
    pub error: String,
}

/// `/cluster/nodes`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeList {
    /// Present only while the replicator is down. The list then has only the node itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicator: Option<ReplicatorState>,
    pub nodes: Vec<Node>,
}

/// An entry of [`NodeList`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub node_id: u32,
    pub addr: String,
    pub replicator_addr: String,
    pub state: NodeState,
    #[serde(rename = "self")]
    pub is_self: bool,
    /// Milliseconds since 1970; 0 if there was none.
    pub last_heartbeat: u64,
    pub raft: RaftRole,
    /// In hexadecimal.
    pub db_id: String,
    /// Whether the node has neither a cluster nor a schema. Only a database without a replicator says so, for peers
    /// that are about to found a cluster without it.
    #[serde(rename = "empty", default, skip_serializing_if = "Option::is_none")]
    pub is_empty: Option<bool>,
}

/// `/cluster/leader`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    pub leader_id: Option<u32>,
    pub leader_addr: Option<String>,
    pub this_node_id: u32,
    pub is_leader: bool,
    pub term: u64,
}
