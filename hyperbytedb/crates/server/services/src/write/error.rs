//! The errors of writes, with InfluxDB's messages.

use auth::Forbidden;
use http_server::layers::ReceiveError;
use points::line_protocol::InvalidPrecision;
use replication::ReplicationError;
use storage::{DropCause, StorageError};

use super::v3::RejectedLines;
use crate::clients::{LineFault, Problem};

/// Which kind of rejection the message of a partial write reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartialKind {
    /// Lines could not be parsed.
    Malformed,
    /// Points are older than their retention policy keeps them.
    Expired,
    /// Points break another rule.
    Dropped,
}

/// The reason why a write was refused, fully or partially.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error("database is required")]
    DatabaseRequired,
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    #[error("{0}")]
    Precision(#[from] InvalidPrecision),
    #[error(
        "database {old:?} was renamed to {new:?}: write to the new name, or free the old name with DROP DATABASE and \
         create it again"
    )]
    OldName { old: String, new: String },
    #[error("invalid consistency level")]
    InvalidConsistency,
    /// No line could be parsed.
    #[error("{reason}")]
    Parse { reason: String, rejected: usize },
    /// Some points were stored, others rejected. `rejected` counts all rejected points, `dropped` only those that
    /// InfluxDB counts.
    #[error("partial write: {reason} dropped={dropped}")]
    Partial {
        kind: PartialKind,
        reason: String,
        dropped: usize,
        rejected: usize,
        /// The points that the engine dropped, including those that InfluxDB's message omits.
        causes: Vec<DropCause>,
    },
    /// `/api/v3/write_lp` rejected some lines or all of them.
    #[error("{0}")]
    Lines(Box<RejectedLines>),
    #[error(
        "the request has more than {0} points (server.max_points_per_request); send smaller batches"
    )]
    TooManyPoints(usize),
    /// The decoded points find no room in the memory for bodies.
    #[error("{0}")]
    BodyMemory(#[from] ReceiveError),
    #[error("{0}")]
    Storage(#[from] StorageError),
    #[error("{0}")]
    Replication(#[from] ReplicationError),
    #[error("the write was interrupted; its outcome is unknown")]
    Interrupted,
}

impl WriteError {
    /// What the list of clients shows for this error, unless the write's receipt knows more.
    #[must_use]
    pub fn problem(&self) -> Problem {
        match self {
            Self::DatabaseRequired | Self::Storage(StorageError::DatabaseNotFound(_)) => {
                Problem::UnknownDatabase
            }
            Self::Storage(StorageError::PolicyNotFound(_)) => Problem::UnknownPolicy,
            Self::Storage(StorageError::DiskFull(_)) => Problem::DiskFull,
            Self::Forbidden(_) => Problem::MissingRight,
            Self::Precision(_) => Problem::UnknownPrecision,
            Self::OldName { .. } => Problem::RenamedDatabase,
            Self::InvalidConsistency => Problem::Parameters,
            Self::Partial { causes, .. } => causes
                .first()
                .map_or(Problem::Malformed(LineFault::TimeKey), Problem::from),
            Self::Parse { .. } => Problem::BodyFormat,
            Self::Lines(_) => Problem::Malformed(LineFault::Form),
            Self::TooManyPoints(_) => Problem::TooManyPoints,
            Self::BodyMemory(_) | Self::Storage(_) | Self::Replication(_) | Self::Interrupted => {
                Problem::Unavailable
            }
        }
    }
}
