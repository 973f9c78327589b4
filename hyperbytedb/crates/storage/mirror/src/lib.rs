//! Mirrors the node to a bucket: its data files, unchanged, and a manifest that lists them.
//!
//! Writes never wait for the bucket. Files are written to disk first. A worker then uploads the missing files, followed
//! by the manifest, and later deletes the files that no manifest refers to. The bucket therefore always holds a
//! complete copy of the node as of the last manifest, and `hyperbytedb recover --from s3` restores it. When mirrored
//! files take up too much disk space, the node evicts the local copies, oldest data first, and reads those files from
//! the bucket instead.

mod contents;
mod owner;
mod recover;
mod remote;
mod unreadable;
mod uploads;
mod worker;

use std::fmt;
use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use s3::{Bucket, BucketError};
use storage::StorageError;
use storage::backup::Manifest;

pub use owner::Predecessors;
pub use recover::{MirroredNode, RecoverySummary, find_mirrored_node};
pub use remote::{BYTES_READ, BucketFiles};
pub use worker::{BYTES_SENT, BYTES_WAITING, FAILURES, FILES_WAITING, MirrorStatus, MirrorWorker};

/// The key prefix of data files. The rest of a key is the file's path within the data directory.
const FILES_PREFIX: &str = "data/";
const MANIFEST_KEY: &str = "manifest.json.gz";

/// The number of concurrent transfers.
const CONCURRENT_UPLOADS: usize = 8;

/// An error in mirroring to the bucket, or in restoring from it.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error("{0}")]
    Bucket(#[from] BucketError),
    #[error("{0}")]
    Storage(#[from] StorageError),
    #[error(
        "{location} holds the files of another database: set another storage.s3.prefix to keep both. Otherwise, \
         `hyperbytedb recover --from s3 --force` replaces this node's data with the bucket's, and deleting the \
         object {location}{} lets this node's data replace the bucket's",
        owner::OWNER_KEY
    )]
    OwnedByOther { location: String },
    #[error("{location}: there is no manifest: no node has completed an upload to this location")]
    NoManifest { location: String },
    #[error("{location} is corrupt: {message}")]
    Corrupt { location: String, message: String },
    #[error("{files} file(s) are left out, and all others are uploaded: {first_error}")]
    FilesLeftOut { files: usize, first_error: String },
    #[error("{0}")]
    TaskFailed(&'static str),
}

impl MirrorError {
    /// Returns true if the error persists until somebody fixes its cause.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::OwnedByOther { .. } => true,
            Self::Bucket(error) => error.is_permanent(),
            _ => false,
        }
    }
}

/// The object key of a data file.
#[must_use]
pub fn object_key(path: &str) -> String {
    format!("{FILES_PREFIX}{path}")
}

async fn read_manifest(bucket: &Bucket) -> Result<Option<Manifest>, MirrorError> {
    let Some(compressed) = bucket.get(MANIFEST_KEY).await? else {
        return Ok(None);
    };
    let corrupt = |error: &dyn fmt::Display| MirrorError::Corrupt {
        location: bucket.location(MANIFEST_KEY),
        message: error.to_string(),
    };
    let mut text = Vec::new();
    let decompressed = GzDecoder::new(compressed.as_slice()).read_to_end(&mut text);
    decompressed.map_err(|error| corrupt(&error))?;
    match Manifest::decode(&text) {
        Err(error @ StorageError::CorruptRecord { .. }) => Err(corrupt(&error)),
        manifest => Ok(Some(manifest?)),
    }
}

fn encode_manifest(manifest: &Manifest) -> std::io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&manifest.encode().map_err(std::io::Error::other)?)?;
    encoder.flush()?;
    encoder.finish()
}
