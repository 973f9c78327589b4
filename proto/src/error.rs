//! The table of all errors that the processes of a cluster return to each other. Each error has a code, which is sent
//! as text, a gRPC status and an HTTP status.

use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// The gRPC metadata key that holds the error code. A status without it was created by tonic itself.
pub const CODE_HEADER: &str = "x-hyperbytedb-code";

/// Ends the message for a schema change that was given up before any node could have logged it.
pub const NOT_CHANGED: &str = "the change was not made, and will not be made later";

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $text:literal, $grpc:ident, $http:literal;)*) => {
        /// The kind of an error.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum ErrorCode {
            $($(#[$doc])* $name,)*
        }

        impl ErrorCode {
            /// All codes.
            pub const ALL: &[ErrorCode] = &[$(ErrorCode::$name,)*];

            /// The text form of the code, as used in messages, headers and logs.
            #[must_use]
            pub fn text(self) -> &'static str {
                match self {
                    $(ErrorCode::$name => $text,)*
                }
            }

            /// The gRPC status.
            #[must_use]
            pub fn grpc(self) -> Code {
                match self {
                    $(ErrorCode::$name => Code::$grpc,)*
                }
            }

            /// The HTTP status.
            #[must_use]
            pub fn http(self) -> u16 {
                match self {
                    $(ErrorCode::$name => $http,)*
                }
            }
        }
    };
}

codes! {
    /// No leader is known, or it cannot be reached.
    NoLeader = "no_leader", Unavailable, 503;
    /// The request was forwarded; it is unknown whether it was or will be carried out.
    OutcomeUnknown = "outcome_unknown", Aborted, 503;
    /// The receiver is not the leader.
    NotLeader = "not_leader", FailedPrecondition, 503;
    /// The other process of the node is unreachable.
    DatabaseDown = "database_down", Unavailable, 503;
    ReplicatorDown = "replicator_down", Unavailable, 503;
    /// The receiver is not ready yet: retry.
    NotReady = "not_ready", Unavailable, 503;
    /// The clock of the leader is not trusted.
    ClockWrong = "clock_wrong", Unavailable, 503;
    /// The sender belongs to another cluster.
    OtherCluster = "other_cluster", PermissionDenied, 403;
    /// Two addresses have the same node id, or a disk was cloned.
    SameNodeId = "same_node_id", PermissionDenied, 403;
    /// The node was removed from the cluster and may not rejoin in its current state.
    Removed = "removed", PermissionDenied, 403;
    /// The request is meant for another raft_id or address.
    WrongTarget = "wrong_target", FailedPrecondition, 409;
    /// The shared secrets differ, or the certificate that replaces them is missing.
    WrongSecret = "wrong_secret", Unauthenticated, 403;
    /// The configured sets of nodes differ.
    SeedSetsDiffer = "seed_sets_differ", FailedPrecondition, 409;
    /// The two nodes have no common version of the protocol.
    Protocol = "protocol", Unimplemented, 505;
    /// The WAL id does not belong to the receiver's database.
    OtherLog = "other_log", FailedPrecondition, 409;
    /// The receiver lacks entries that precede the ones in the request: `after` is above its watermark.
    Behind = "behind", OutOfRange, 409;
    /// This call was cancelled because a newer call of the same kind replaced it.
    Superseded = "superseded", Cancelled, 409;
    /// A message violates the protocol.
    Malformed = "malformed", InvalidArgument, 400;
    /// The requested membership change is not possible.
    MembersRefused = "members_refused", FailedPrecondition, 400;
    /// A schema change was rejected, for instance because a database, policy or user already exists or is missing.
    SchemaRefused = "schema_refused", FailedPrecondition, 400;
    /// This version does not support the kind of schema change.
    UnknownChange = "unknown_change", Unimplemented, 400;
    /// A disk failed.
    Storage = "storage", DataLoss, 500;
    Internal = "internal", Internal, 500;
}

impl ErrorCode {
    /// Parses the text form of a code.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.text() == text)
    }
}

/// An error code with a message that says what is affected and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ClusterError {
    pub code: ErrorCode,
    pub message: String,
}

impl ClusterError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }
}

impl From<ClusterError> for Status {
    fn from(error: ClusterError) -> Self {
        let mut status = Status::new(error.code.grpc(), error.message);
        let code = MetadataValue::from_static(error.code.text());
        status.metadata_mut().insert(CODE_HEADER, code);
        status
    }
}

impl From<Status> for ClusterError {
    fn from(status: Status) -> Self {
        let code_text = status.metadata().get(CODE_HEADER);
        let code_text = code_text.and_then(|code| code.to_str().ok());
        let code = match (code_text.and_then(ErrorCode::parse), status.code()) {
            (Some(code), _) => code,
            // The connection may have broken after the request was sent.
            (None, Code::DeadlineExceeded | Code::Cancelled | Code::Aborted | Code::Unknown) => {
                ErrorCode::OutcomeUnknown
            }
            (None, Code::Unavailable) => ErrorCode::NotReady,
            (None, Code::Unimplemented) => ErrorCode::Protocol,
            (None, Code::Unauthenticated) => ErrorCode::WrongSecret,
            (None, Code::InvalidArgument | Code::ResourceExhausted | Code::OutOfRange) => {
                ErrorCode::Malformed
            }
            (None, _) => ErrorCode::Internal,
        };
        Self::new(code, status.message())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_round_trips_through_grpc() {
        for code in ErrorCode::ALL {
            let error = ClusterError::new(*code, "node2 does not answer");
            let status = Status::from(error.clone());
            assert_eq!(status.code(), code.grpc());
            assert_eq!(ClusterError::from(status), error);
            assert_eq!(ErrorCode::parse(code.text()), Some(*code));
            assert!((400..600).contains(&code.http()));
        }
    }

    #[test]
    fn plain_grpc_status_maps_to_error_code() {
        let code = |code| ClusterError::from(Status::new(code, "")).code;
        assert_eq!(code(Code::Unavailable), ErrorCode::NotReady);
        assert_eq!(code(Code::DeadlineExceeded), ErrorCode::OutcomeUnknown);
        assert_eq!(code(Code::Unknown), ErrorCode::OutcomeUnknown);
        assert_eq!(code(Code::NotFound), ErrorCode::Internal);
    }
}
