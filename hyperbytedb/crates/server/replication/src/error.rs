//! Cluster errors, as clients see them.

use std::time::Duration;

use proto::member::MemberState;
use proto::{ClusterError, ErrorCode};
use query::error::{ConflictKind, QueryError};
use storage::StorageError;

/// The reason why a message is not a schema change that this version can apply.
#[derive(Debug, thiserror::Error)]
pub enum ChangeDecodeError {
    #[error("schema change is not known to this version")]
    UnknownChange,
    #[error("this version does not support this kind of schema change")]
    UnsupportedChange,
    #[error("field type is not known to this version")]
    UnknownFieldType,
    #[error("privilege {0} is not known to this version")]
    UnknownPrivilege(i32),
    #[error("backfill step is not known to this version")]
    UnknownBackfillStep,
    #[error("backfill state {0} is not known to this version")]
    UnknownBackfillState(i32),
    #[error("measurement rename is missing its names")]
    MissingNames,
    #[error("invalid migration step: {0}")]
    InvalidMigrationStep(serde_json::Error),
    #[error("invalid change of the organization: {0}")]
    InvalidOrganizationChange(serde_json::Error),
    #[error("the condition of a delete is corrupt: {0}")]
    CorruptDeleteCondition(serde_json::Error),
}

impl ChangeDecodeError {
    /// Returns true if the message is malformed, so that nodes of all versions reject it. Any other may come from a
    /// later version, whose nodes apply it.
    #[must_use]
    pub fn is_malformed(&self) -> bool {
        match self {
            Self::MissingNames => true,
            Self::InvalidMigrationStep(error)
            | Self::InvalidOrganizationChange(error)
            | Self::CorruptDeleteCondition(error) => !error.is_data(),
            Self::UnknownChange
            | Self::UnsupportedChange
            | Self::UnknownFieldType
            | Self::UnknownPrivilege(_)
            | Self::UnknownBackfillStep
            | Self::UnknownBackfillState(_) => false,
        }
    }
}

/// The reason why the cluster did not fulfil a request.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ReplicationError {
    /// The schema rejects the change, or this node cannot apply it.
    #[error("{0}")]
    Storage(#[from] StorageError),
    /// Carries the message of the node that rejected the request.
    #[error("{0}")]
    Rejected(String),
    /// The cluster has rejected a change because of something that exists already.
    #[error("{1}")]
    Conflict(ConflictKind, String),
    #[error(
        "the replicator of this node does not respond ({address}): {message}; start hyperbytedb-replicator. {}",
        service_without_replicator(*state)
    )]
    ReplicatorDown {
        address: String,
        message: String,
        state: MemberState,
    },
    /// A member may not know this kind of change yet.
    #[error("{0}")]
    OlderMember(String),
    /// A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    #[error(
        "this node is in its initial sync ({percent} %); query another node, or set \
         cluster.read_while_syncing"
    )]
    Syncing { percent: u32 },
    #[error("this node's state is {}: {reason}", state.name())]
    NotMember { state: MemberState, reason: String },
    /// The change may have been applied, or may still be.
    #[error("outcome unknown: {0}")]
    OutcomeUnknown(String),
    /// This node has stored the write and is replicating it, but it has not reached the requested number of nodes.
    #[error(
        "outcome unknown: stored on {stored} of {members} nodes after {waited:?}, still replicating to \
         the others; it is safe to retry with the same timestamps"
    )]
    TooFewNodes {
        stored: usize,
        members: usize,
        waited: Duration,
    },
}

fn service_without_replicator(state: MemberState) -> String {
    let name = state.name();
    match state {
        MemberState::Member => "Meanwhile, writes and queries still work".to_string(),
        MemberState::Unjoined => {
            "This node serves no writes or queries until it has joined its cluster".to_string()
        }
        _ => format!("Meanwhile, this node's state remains {name}"),
    }
}

impl From<ClusterError> for ReplicationError {
    fn from(error: ClusterError) -> Self {
        match error.code {
            ErrorCode::SchemaRefused | ErrorCode::MembersRefused | ErrorCode::Malformed => {
                ReplicationError::Rejected(error.message)
            }
            ErrorCode::Protocol => ReplicationError::OlderMember(error.message),
            ErrorCode::OutcomeUnknown => ReplicationError::OutcomeUnknown(error.message),
            _ => ReplicationError::Unavailable(error.message),
        }
    }
}

impl From<ReplicationError> for QueryError {
    fn from(error: ReplicationError) -> Self {
        match error {
            ReplicationError::Storage(error) => error.into(),
            ReplicationError::Rejected(message) => QueryError::Invalid(message),
            ReplicationError::Conflict(kind, message) => QueryError::Conflict(kind, message),
            other => QueryError::Unavailable(other.to_string()),
        }
    }
}
