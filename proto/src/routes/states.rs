//! The states that the responses name. Each is displayed as it is spelt in JSON.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::member::MemberState;
use crate::v1;

/// The state of a node, as a replicator sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    Joining,
    Syncing,
    Active,
    Disconnected,
    Draining,
    Leaving,
    Moved,
    Excluded,
    Removed,
    /// A state of a later release.
    #[serde(untagged)]
    Unknown(String),
}

impl From<v1::NodeState> for NodeState {
    fn from(state: v1::NodeState) -> Self {
        match state {
            v1::NodeState::Unspecified | v1::NodeState::Joining => Self::Joining,
            v1::NodeState::Syncing => Self::Syncing,
            v1::NodeState::Active => Self::Active,
            v1::NodeState::Disconnected => Self::Disconnected,
            v1::NodeState::Draining => Self::Draining,
            v1::NodeState::Leaving => Self::Leaving,
            v1::NodeState::Moved => Self::Moved,
            v1::NodeState::Excluded => Self::Excluded,
            v1::NodeState::Removed => Self::Removed,
        }
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The member state that a database reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ReportedMemberState {
    Known(MemberState),
    /// A state of a later release.
    Unknown(String),
}

impl fmt::Display for ReportedMemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A node's part in Raft.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RaftRole {
    None,
    Learner,
    Voter,
    /// A role of a later release.
    #[serde(untagged)]
    Unknown(String),
}

impl From<v1::RaftRole> for RaftRole {
    fn from(role: v1::RaftRole) -> Self {
        match role {
            v1::RaftRole::None => Self::None,
            v1::RaftRole::Learner => Self::Learner,
            v1::RaftRole::Voter => Self::Voter,
        }
    }
}

/// Whether a database's replicator responds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplicatorState {
    Up,
    Down,
    /// A state of a later release.
    #[serde(untagged)]
    Unknown(String),
}
