//! The member state of a node, and what a node may serve in each state.
//!
//! The rule is that a node which says that it is ready gives the cluster's answers. Every probe, route and worker asks
//! this module instead of deciding for itself. The state follows from facts that the database stores, so it does not
//! change while the replicator restarts.

use serde::{Deserialize, Serialize};

use crate::v1::{Fence, FenceKind, StateResponse};

/// The relation of a node to its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// The node has not received the schema of a cluster.
    Unjoined,
    /// The node is in its initial sync.
    Syncing,
    Member,
    /// The members know the node by another address, so their writes do not reach it.
    Moved,
    /// The node is handing its points to the other members.
    Leaving,
    /// The node belongs to a cluster that yields to another one, or is a duplicate of another node.
    Excluded,
    Removed,
}

/// Something that clients ask of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    ReadPoints,
    ReadSchema,
    WritePoints,
    ChangeSchema,
}

impl MemberState {
    pub const ALL: [Self; 7] = [
        Self::Unjoined,
        Self::Syncing,
        Self::Member,
        Self::Moved,
        Self::Leaving,
        Self::Excluded,
        Self::Removed,
    ];

    /// Decides the state. A fence of a kind that a later release has stored excludes the node.
    #[must_use]
    pub fn new(has_cluster_id: bool, is_syncing: bool, fence: Option<&Fence>) -> Self {
        match fence.map(Fence::kind) {
            _ if !has_cluster_id => Self::Unjoined,
            None if is_syncing => Self::Syncing,
            None => Self::Member,
            Some(FenceKind::Moved) => Self::Moved,
            Some(FenceKind::Leaving) => Self::Leaving,
            Some(FenceKind::Removed) => Self::Removed,
            Some(FenceKind::Outranked | FenceKind::Duplicate | FenceKind::Unspecified) => {
                Self::Excluded
            }
        }
    }

    /// The state of a database that has described itself.
    #[must_use]
    pub fn of(database: &StateResponse) -> Self {
        Self::new(
            !database.cluster_id.is_empty(),
            database.syncing && !database.lacks_only_files,
            database.fence.as_ref(),
        )
    }

    /// Whether a node in this state performs a duty.
    #[must_use]
    pub fn allows(self, duty: Duty) -> bool {
        match self {
            Self::Member => true,
            Self::Syncing => duty != Duty::ReadPoints,
            // Its own writes still reach the members.
            Self::Moved => matches!(duty, Duty::WritePoints | Duty::ChangeSchema),
            // A change waits for the cluster to form.
            Self::Unjoined => duty == Duty::ChangeSchema,
            Self::Leaving | Self::Excluded | Self::Removed => false,
        }
    }

    /// The name in responses and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unjoined => "unjoined",
            Self::Syncing => "syncing",
            Self::Member => "member",
            Self::Moved => "moved",
            Self::Leaving => "leaving",
            Self::Excluded => "excluded",
            Self::Removed => "removed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_reads_points_and_no_node_on_its_way_out_takes_writes() {
        let states_that_allow = |duty| {
            let states = MemberState::ALL.into_iter();
            let allowed = states.filter(|state| state.allows(duty));
            allowed.map(MemberState::name).collect::<Vec<_>>()
        };
        assert_eq!(states_that_allow(Duty::ReadPoints), ["member"]);
        assert_eq!(states_that_allow(Duty::ReadSchema), ["syncing", "member"]);
        assert_eq!(
            states_that_allow(Duty::WritePoints),
            ["syncing", "member", "moved"]
        );
    }

    #[test]
    fn fence_of_an_unknown_kind_excludes_the_node() {
        let fence = Fence {
            kind: 99,
            ..Fence::default()
        };
        let state = |has_cluster_id| MemberState::new(has_cluster_id, true, Some(&fence));
        assert_eq!(state(true), MemberState::Excluded);
        assert_eq!(state(false), MemberState::Unjoined);
    }
}
