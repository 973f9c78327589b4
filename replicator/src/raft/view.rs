//! The state of Raft as plain values.

use proto::v1::{Member, RaftPhase, RaftRole};

/// A copy of the Raft state, for tasks outside Raft.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftView {
    pub phase: RaftPhase,
    /// 0 if there is none.
    pub raft_id: u64,
    /// The hash of the seed set that this node's identity was created for; 0 unless the node is a founding member.
    pub founding_hash: u64,
    pub is_rejoining: bool,
    pub term: u64,
    /// 0 if unknown.
    pub leader: u64,
    pub leader_addr: String,
    pub is_leader: bool,
    /// This node was elected, but no majority has responded to it for a while.
    pub lacks_majority: bool,
    /// Milliseconds for which this node may still run continuous queries; 0 if it may not run them.
    pub lease_ms: u64,
    /// The index of the last membership entry.
    pub membership_index: u64,
    pub applied_index: u64,
    pub last_log_index: u64,
    pub members: Vec<Member>,
}

impl RaftView {
    /// The role of the node at an address. A node that has lost its Raft log has a new id, under which it has no role
    /// yet. `raft_id` is `None` for a node that has not been heard from.
    #[must_use]
    pub fn role(&self, address: &str, raft_id: Option<u64>) -> RaftRole {
        let member = self.members.iter().find(|member| {
            member.cluster_addr == address && raft_id.is_none_or(|id| id == member.raft_id)
        });
        match member {
            None => RaftRole::None,
            Some(member) if member.voter => RaftRole::Voter,
            Some(_) => RaftRole::Learner,
        }
    }
}

impl Default for RaftView {
    fn default() -> Self {
        Self {
            phase: RaftPhase::Undecided,
            raft_id: 0,
            founding_hash: 0,
            is_rejoining: false,
            term: 0,
            leader: 0,
            leader_addr: String::new(),
            is_leader: false,
            lacks_majority: false,
            lease_ms: 0,
            membership_index: 0,
            applied_index: 0,
            last_log_index: 0,
            members: Vec::new(),
        }
    }
}
