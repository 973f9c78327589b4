//! Mirrors the node to a bucket: its data files, unchanged, and a manifest that lists them.
//!
//! Writes never wait for the bucket. Files are written to disk first. A worker then uploads the missing files, followed
//! by the manifest, and later deletes the files that no manifest refers to. The bucket therefore always holds a
//! complete node, as described by the last manifest, and `hyperbytedb recover --from s3` restores it. When mirrored
//! files take up too much disk space, the node deletes its local copies of those with the oldest points and reads them
//! from the bucket.

mod contents;
mod owner;
mod recover;
mod remote;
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
pub use recover::{Found, Recovered, find};
pub use remote::{BYTES_READ, BucketFiles};
pub use worker::{BYTES_SENT, BYTES_WAITING, FAILURES, FILES_WAITING, Mirror, MirrorStatus};

/// Prefix of the data files, whose keys follow their paths in the data directory.
const FILES: &str = "data/";
const MANIFEST: &str = "manifest.json.gz";

/// The number of concurrent transfers.
const TRANSFERS: usize = 8;

/// The reason why the bucket is incomplete, or why no node can be restored from it.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error("{0}")]
    Bucket(#[from] BucketError),
    #[error("{0}")]
    Storage(#[from] StorageError),
    #[error(
        "{place} holds the files of another database: set another storage.s3.prefix to keep both. Otherwise, \
         `hyperbytedb recover --from s3 --force` replaces this node's data with the bucket's, and deleting the \
         object {place}{} lets this node's data replace the bucket's",
        owner::OWNER
    )]
    Taken { place: String },
    #[error("{place}: there is no manifest: no node has completed an upload to this location")]
    Empty { place: String },
    #[error("{place} is corrupt: {message}")]
    Damaged { place: String, message: String },
    #[error("{0}")]
    Stopped(&'static str),
}

impl MirrorError {
    /// Returns true if the error persists until somebody fixes its cause.
    #[must_use]
    pub fn is_final(&self) -> bool {
        match self {
            Self::Taken { .. } => true,
            Self::Bucket(error) => error.is_final(),
            _ => false,
        }
    }
}

/// The object key of a data file.
#[must_use]
pub fn key_of(path: &str) -> String {
    format!("{FILES}{path}")
}

async fn read_manifest(bucket: &Bucket) -> Result<Option<Manifest>, MirrorError> {
    let Some(packed) = bucket.get(MANIFEST).await? else {
        return Ok(None);
    };
    let damaged = |error: &dyn fmt::Display| MirrorError::Damaged {
        place: bucket.place(MANIFEST),
        message: error.to_string(),
    };
    let mut text = Vec::new();
    let unpacked = GzDecoder::new(packed.as_slice()).read_to_end(&mut text);
    unpacked.map_err(|error| damaged(&error))?;
    let manifest: Manifest = serde_json::from_slice(&text).map_err(|error| damaged(&error))?;
    manifest.check()?;
    Ok(Some(manifest))
}

fn pack(manifest: &Manifest) -> std::io::Result<Vec<u8>> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    serde_json::to_writer(&mut packed, manifest)?;
    packed.flush()?;
    packed.finish()
}
