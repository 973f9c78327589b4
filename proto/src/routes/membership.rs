//! The routes that change a cluster.

use serde::{Deserialize, Serialize};

/// `/cluster/membership/add-node`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedNode {
    pub node_id: u32,
    pub addr: String,
    pub added_as_learner: bool,
    pub promoted_to_voter: bool,
    pub leader_id: u32,
    /// Whether the node has responded.
    #[serde(rename = "heard")]
    pub is_heard: bool,
}

/// `/cluster/membership/remove-node`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Removal {
    /// The client must repeat its request.
    InProgress {
        node_id: u32,
        progress: String,
    },
    Finished(RemovedNode),
}

/// The outcome of a removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedNode {
    pub node_id: u32,
    pub removed_from_voters: bool,
    pub leader_id: u32,
    pub remaining_voters: Vec<u32>,
    /// What may have been lost.
    pub warning: Option<String>,
    /// Set if only an unused address was removed, and the node is a member at this one.
    pub member_addr: Option<String>,
}

/// `/cluster/accept-loss`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcceptedLosses {
    /// A description of each.
    pub accepted: Vec<String>,
}

/// `/internal/drain`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    /// The number of entries that have not reached every peer.
    pub remaining: u64,
}
