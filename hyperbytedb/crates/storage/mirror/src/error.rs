//! Errors of the mirror.

use ownership::Refusal;
use s3::BucketError;
use storage::{StorageError, recover_command};

use super::FILES_PREFIX;
use super::owner::{BEAT_KEY, OWNER_KEY};

/// An error in mirroring to the bucket, or in restoring from it.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error("{0}")]
    Bucket(#[from] BucketError),
    /// A node serves although its own bucket has become read-only.
    #[error("{0}")]
    BeatRejected(BucketError),
    #[error("{0}")]
    Storage(#[from] StorageError),
    #[error(
        "{location} holds the files of another database. {}",
        remedies(location, *is_member)
    )]
    OwnedByOther { location: String, is_member: bool },
    #[error(
        "{location} {}, or was itself put back by more than 30 days. So this node leaves it unchanged. {}",
        Refusal::Diverged,
        remedies(location, *is_member)
    )]
    Diverged { location: String, is_member: bool },
    #[error(
        "{location} belongs to a node that is still running. If this one replaces it, stop that node and then start \
         this one again. Otherwise use another storage.s3.prefix; for a trial, copy the objects to it"
    )]
    OwnerIsAlive { location: String },
    #[error(
        "the owner of {location} has run again since this node was recovered from it. If this node is to replace it, \
         stop it and repeat {}",
        recover_command("--from s3 --force")
    )]
    OwnerReturned { location: String },
    #[error(
        "{location} was written by an earlier state of this node, which takes it back once that has been silent for a \
         while, and this node has begun its initial sync or all members have confirmed that it lacks no points"
    )]
    AwaitingCluster { location: String },
    #[error(
        "{location} may have points that no node has, and this member takes it back only after it has saved their \
         files. That has failed, and is tried again: {cause}. Deleting the object {location}{OWNER_KEY} gives those \
         points up"
    )]
    NotSaved {
        location: String,
        cause: Box<MirrorError>,
    },
    /// Without the first step of the remedy, the mark would make the node look reset again.
    #[error(
        "{location} has no owner, and lacks files that this node has only in S3, such as \
         {FILES_PREFIX}{first}. Check storage.s3, or copy them there. To go on without them, delete the \
         object {location}{BEAT_KEY} if it exists, and then create the object {location}{OWNER_KEY} with the text \
         {catalog_id}; the files that this node does not know are then deleted"
    )]
    EvictedFilesMissing {
        location: String,
        first: String,
        catalog_id: String,
    },
    /// Repeats the message of an earlier refusal.
    #[error("{0}")]
    StillRefused(String),
    #[error("{location} has changed hands or was put back, and is listed again")]
    ListingOutdated { location: String },
    #[error(
        "{location} is missing or has another length, so its local copy stays and is uploaded again"
    )]
    ObjectLost { location: String },
    #[error("the manifest cannot be encoded: {0}; report this as a bug")]
    UnencodableManifest(std::io::Error),
    #[error("{location}: there is no manifest: no node has completed an upload to this location")]
    NoManifest { location: String },
    #[error("{location} is corrupt: {message}")]
    Corrupt { location: String, message: String },
    #[error("{files} file(s) are left out, and all others are uploaded: {first_error}")]
    FilesLeftOut { files: usize, first_error: String },
    #[error("timed out waiting for {location}")]
    TimedOut { location: String },
    #[error("{0}")]
    TaskFailed(&'static str),
}

/// The ways to end a refusal, each with its cost. The harmless one comes first.
fn remedies(location: &str, is_member: bool) -> String {
    // A recovery would take a member out of its cluster.
    let way_back = if is_member {
        "If no node has the bucket's points any more, see \"A cluster has lost all its disks\" in docs/cluster/lost-disks.md"
            .to_string()
    } else {
        format!(
            "{} does the opposite, and moves aside the points that only this node has",
            recover_command("--from s3 --force")
        )
    };

    format!(
        "To keep both, set another storage.s3.prefix, after copying to it the objects under {FILES_PREFIX} that this \
         node has only in S3. Otherwise, deleting the object {location}{OWNER_KEY} replaces the bucket's data with this \
         node's, and deletes the points that only the bucket has; first stop every other node that uses it. {way_back}"
    )
}

impl MirrorError {
    pub(super) fn refused(refusal: Refusal, location: String, is_member: bool) -> Self {
        match refusal {
            Refusal::Diverged => Self::Diverged {
                location,
                is_member,
            },
            Refusal::OtherOwner => Self::OwnedByOther {
                location,
                is_member,
            },
        }
    }

    /// Returns true if the bucket has answered, and this node must not change it.
    pub(super) fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::OwnedByOther { .. }
                | Self::Diverged { .. }
                | Self::OwnerIsAlive { .. }
                | Self::OwnerReturned { .. }
                | Self::AwaitingCluster { .. }
                | Self::NotSaved { .. }
                | Self::EvictedFilesMissing { .. }
                | Self::StillRefused(_)
        )
    }

    /// Returns true if the node was configured with a bucket that it cannot use.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::OwnedByOther { .. } | Self::OwnerReturned { .. } => true,
            Self::Bucket(error) => error.is_permanent(),
            _ => false,
        }
    }
}
