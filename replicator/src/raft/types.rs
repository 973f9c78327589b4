//! The Raft types. They are stored and sent as MessagePack.

use std::io::Cursor;

use openraft::{CommittedLeaderId, LogId, StoredMembership};
use proto::v1::{ApplyResult, Member, Membership, RaftPosition};
use proto::{ClusterError, ErrorCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A member of the cluster. All nodes use the same address string for it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftNode {
    pub addr: String,
}

/// A proposed schema change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    #[serde(with = "as_bytes")]
    pub request_id: Vec<u8>,
    pub version: u64,
    /// A protobuf `Change`.
    #[serde(with = "as_bytes")]
    pub change: Vec<u8>,
}

/// The result of applying a proposal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposalOutcome {
    pub index: u64,
    pub version: u64,
    pub code: String,
    pub message: String,
}

impl From<ApplyResult> for ProposalOutcome {
    fn from(result: ApplyResult) -> Self {
        Self {
            index: result.index,
            version: result.version,
            code: result.code,
            message: result.message,
        }
    }
}

impl From<ProposalOutcome> for ApplyResult {
    fn from(outcome: ProposalOutcome) -> Self {
        Self {
            index: outcome.index,
            version: outcome.version,
            code: outcome.code,
            message: outcome.message,
        }
    }
}

openraft::declare_raft_types!(
    /// The Raft group that orders schema changes.
    pub TypeConfig:
        D = Proposal,
        R = ProposalOutcome,
        NodeId = u64,
        Node = RaftNode,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = super::runtime::RaftRuntime,
);

pub type Raft = openraft::Raft<TypeConfig>;
pub type Entry = openraft::Entry<TypeConfig>;
pub type RaftMembership = StoredMembership<u64, RaftNode>;

/// Converts a Raft log id to the database's form. Raft indexes start at 0, whereas the database's start at 1 because it
/// uses 0 for none.
#[must_use]
pub fn to_position(log_id: &LogId<u64>) -> RaftPosition {
    RaftPosition {
        index: log_id.index + 1,
        term: log_id.leader_id.term,
        leader: log_id.leader_id.node_id,
    }
}

/// The inverse of [`to_position`].
#[must_use]
pub fn to_log_id(position: &RaftPosition) -> Option<LogId<u64>> {
    let leader = CommittedLeaderId::new(position.term, position.leader);
    Some(LogId::new(leader, position.index.checked_sub(1)?))
}

/// The membership as the database stores it.
///
/// # Errors
/// When the membership cannot be encoded.
pub fn encode_membership(stored: &RaftMembership) -> Result<Membership, ClusterError> {
    Ok(Membership {
        raft: encode(stored)?.into(),
        members: to_members(stored),
    })
}

/// Converts the members to their protobuf form.
#[must_use]
pub fn to_members(stored: &RaftMembership) -> Vec<Member> {
    let voters: Vec<u64> = stored.voter_ids().collect();
    let member = |(id, node): (&u64, &RaftNode)| Member {
        raft_id: *id,
        cluster_addr: node.addr.clone(),
        voter: voters.contains(id),
        ..Member::default()
    };
    stored.nodes().map(member).collect()
}

/// # Errors
/// When the value cannot be encoded.
pub fn encode(value: &impl Serialize) -> Result<Vec<u8>, ClusterError> {
    rmp_serde::to_vec(value)
        .map_err(|error| ClusterError::new(ErrorCode::Internal, error.to_string()))
}

/// # Errors
/// When the bytes do not encode this type.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ClusterError> {
    rmp_serde::from_slice(bytes).map_err(|error| {
        ClusterError::new(
            ErrorCode::Malformed,
            format!("invalid Raft message: {error}"),
        )
    })
}

mod as_bytes {
    use serde::de::{Deserializer, Error, SeqAccess, Visitor};
    use serde::ser::Serializer;

    pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        struct BytesVisitor;
        impl<'de> Visitor<'de> for BytesVisitor {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
                Ok(bytes.to_vec())
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<u8>, A::Error> {
                let mut bytes = Vec::new();
                while let Some(byte) = items.next_element()? {
                    bytes.push(byte);
                }
                Ok(bytes)
            }
        }
        deserializer.deserialize_byte_buf(BytesVisitor)
    }
}

#[cfg(test)]
mod tests;
