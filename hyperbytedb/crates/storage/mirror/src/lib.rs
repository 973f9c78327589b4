//! Mirrors the node to a bucket: its data files, unchanged, and a manifest that lists them.
//!
//! Writes never wait for the bucket. Files are written to disk first. A worker then uploads the missing files, followed
//! by the manifest, and later deletes the files that no manifest refers to. The bucket therefore always holds a
//! complete copy of the node as of the last manifest, and `hyperbytedb recover --from s3` restores it. When mirrored
//! files take up too much disk space, the node evicts the local copies, oldest data first, and reads those files from
//! the bucket instead.
//!
//! A bucket may lose objects, or be put back to a snapshot. So it is listed again daily, and whenever it shows a beat
//! that this process has not just written.
//!
//! Reading order: `worker` (when passes run), `pass` (one pass), `eviction`, `claim`, `judgement` and `owner` (who may
//! change the bucket), `succession` and `saved_files` (a member that is replaced), `recover`.

mod claim;
mod contents;
mod error;
mod eviction;
mod judgement;
mod owner;
mod pass;
mod price;
mod recover;
mod refused;
mod remote;
mod saved_files;
mod status;
mod succession;
mod transfer;
mod unreadable;
mod uploads;
mod worker;

use std::collections::HashMap;
use std::fmt;
use std::io::{Read, Write};
use std::sync::Arc;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use s3::Bucket;
use storage::backup::Manifest;
use storage::{Engine, StorageError};

pub use claim::ClusterProbe;
pub use error::MirrorError;
pub use owner::Predecessors;
pub use pass::{BYTES_WAITING, FILES_WAITING};
pub use recover::{MirroredNode, OwnerEnd, Recovery, find_mirrored_node};
pub use remote::{BYTES_READ, BucketFiles};
pub use status::MirrorStatus;
pub use succession::ClusterFacts;
pub use transfer::BYTES_SENT;
pub use worker::{FAILURES, Mirror};

/// The key prefix of data files. The rest of a key is the file's path within the data directory.
const FILES_PREFIX: &str = "data/";
const MANIFEST_KEY: &str = "manifest.json.gz";

/// The number of concurrent transfers.
const CONCURRENT_UPLOADS: usize = 8;

/// The object key of a data file.
#[must_use]
pub fn object_key(path: &str) -> String {
    format!("{FILES_PREFIX}{path}")
}

/// Calls the storage engine on a thread that may block.
async fn run_blocking<T: Send + 'static>(
    engine: &Arc<Engine>,
    call: impl FnOnce(&Engine) -> Result<T, StorageError> + Send + 'static,
) -> Result<T, MirrorError> {
    let engine = engine.clone();
    let result = tokio::task::spawn_blocking(move || call(&engine)).await;
    Ok(result.map_err(|_| MirrorError::TaskFailed("a call of the storage engine failed"))??)
}

/// The data files whose paths begin with `prefix`, with their lengths, whether the manifest lists them or not.
async fn list_data_files(
    bucket: &Bucket,
    prefix: &str,
) -> Result<HashMap<String, u64>, MirrorError> {
    let objects = bucket.list(&object_key(prefix)).await?.into_iter();
    let files = objects.filter_map(|object| {
        let path = object.key.strip_prefix(FILES_PREFIX)?;
        Some((path.to_string(), object.bytes))
    });
    Ok(files.collect())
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
