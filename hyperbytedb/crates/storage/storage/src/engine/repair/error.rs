//! Why a step of a repair is refused.

use crate::error::{StorageError, recover_command};

/// The failure of a step of a repair.
#[derive(Debug, thiserror::Error)]
pub enum RepairError {
    #[error(
        "this node is a member of a cluster, and fetches the points of a damaged file from its peers by itself. If no \
         node has them, put the file back or give them up with `hyperbytedb cluster accept-loss`: see \"A member's data \
         file is corrupt\" in docs/cluster/corrupt-file.md"
    )]
    Member,
    #[error("the node knows of no damaged file with the path {0:?}: run the repair again")]
    NotDamaged(String),
    #[error(
        "the upload of {path} does not continue at byte {offset}, because the node has restarted or another repair is \
         running: run the repair again"
    )]
    UnexpectedOffset { path: String, offset: u64 },
    #[error("the uploaded copy of {path} is not intact, so nothing was changed: {reason}")]
    BadCopy { path: String, reason: String },
    #[error(
        "the disk of storage.data_dir has no room for the {bytes} bytes of {path} besides storage.disk_min_free_mb, so \
         nothing was changed: free space, and run the repair again"
    )]
    NoRoom { path: String, bytes: u64 },
    #[error("{path} cannot be given up: {obstacle}")]
    Obstructed { path: String, obstacle: Obstacle },
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A better source of a damaged file's points, because of which the file must not be given up.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error(
        "the WAL still has its points. To get them back, stop the node and run {}, after which Parquet and Iceberg \
         exports need --take-over or a new location. Deleted points may return from orphans, or if an earlier release \
         has purged them",
        recover_command("--from files")
    )]
    CoveredByWal,
    #[error("the S3 bucket may have it intact, but {0}. Correct that, and run the repair again")]
    MayBeInBucket(String),
    #[error(
        "the S3 mirror keeps older files in its place. To get their points back, stop the node and run {}, which moves \
         aside what the mirror lacks, and says how to get that back",
        recover_command("--from s3 --force")
    )]
    OlderFilesInMirror,
}
