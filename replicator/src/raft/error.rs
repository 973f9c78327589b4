//! Errors of the state that Raft keeps on disk.

use std::io;
use std::path::PathBuf;

use proto::ClusterError;

const REJOIN_HINT: &str = "remove the directory to join the cluster as a new member";

/// The reason why the Raft log or the Raft identity cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum RaftStoreError {
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// A record of the log cannot be encoded or decoded.
    #[error(transparent)]
    Record(ClusterError),
    #[error("cannot read {}: {error}", path.display())]
    ReadIdentity { path: PathBuf, error: io::Error },
    #[error("{}: {reason}; {REJOIN_HINT}", path.display())]
    CorruptIdentity { path: PathBuf, reason: String },
    #[error("cannot write the Raft identity to {}: {error}", directory.display())]
    WriteIdentity {
        directory: PathBuf,
        error: io::Error,
    },
}
