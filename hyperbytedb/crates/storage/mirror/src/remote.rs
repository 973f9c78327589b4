//! Blocking reads of files in the bucket, for the storage engine's threads.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use metrics::counter;
use ownership::Writer;
use s3::Bucket;
use storage::{FileEntry, PendingBytes, RemoteStore};
use storage_settings::MirrorSettings;
use tokio::runtime::{Builder, Runtime};

use super::owner::Owner;
use super::{MirrorError, list_data_files, object_key, read_manifest};

/// The time limit for reading a part of a file, including all retries.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit for looking at the owner. A comparison of nodes waits for it during an outage.
const OWNER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for a listing, which may have a million objects.
const LIST_TIMEOUT: Duration = Duration::from_secs(500);

/// Bytes of files read from the bucket.
pub const BYTES_READ: &str = "hyperbytedb_bucket_read_bytes_total";

/// Reads files from the bucket.
pub struct BucketFiles {
    bucket: Bucket,
    /// A separate runtime, because the blocked callers may be threads of the runtime that serves clients.
    runtime: Option<Runtime>,
}

impl BucketFiles {
    /// Creates the reader without contacting the bucket.
    ///
    /// # Errors
    /// When the settings are invalid.
    pub async fn open(settings: &MirrorSettings) -> Result<Arc<Self>, MirrorError> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("bucket")
            .enable_all()
            .build();
        Ok(Arc::new(Self {
            bucket: Bucket::open(&settings.bucket).await?,
            runtime: Some(runtime.map_err(|_| {
                MirrorError::TaskFailed("cannot start the thread that reads from the bucket")
            })?),
        }))
    }

    fn wait<T: Send + 'static>(
        &self,
        request: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let runtime = self.runtime.as_ref().ok_or(io::ErrorKind::BrokenPipe)?;
        let (sender, receiver) = sync_channel(1);
        runtime.spawn(async move { sender.send(request.await).is_ok() });
        receiver.recv().map_err(io::Error::other)?
    }
}

impl RemoteStore for BucketFiles {
    fn request_range(&self, path: &str, offset: u64, length: u64) -> PendingBytes {
        let Some(runtime) = &self.runtime else {
            return Box::new(|| Err(io::ErrorKind::BrokenPipe.into()));
        };
        let (sender, receiver) = sync_channel(1);
        let bucket = self.bucket.clone();
        let key = object_key(path);
        let location = bucket.location(&key);
        runtime.spawn(async move {
            // The caller may have given up.
            let _sent = sender.send(bucket.get_range(&key, offset, length).await);
        });
        Box::new(move || match receiver.recv_timeout(READ_TIMEOUT) {
            Ok(Ok(bytes)) => {
                counter!(BYTES_READ).increment(length);
                Ok(bytes)
            }
            Ok(Err(error)) => Err(io::Error::other(error)),
            Err(_) => {
                let message = format!("timed out reading {location}");
                Err(io::Error::new(io::ErrorKind::TimedOut, message))
            }
        })
    }

    fn list_owned(&self, prefix: &str, node: &Writer) -> io::Result<HashMap<String, u64>> {
        self.wait(list_if_owned(
            self.bucket.clone(),
            prefix.to_string(),
            node.clone(),
        ))
    }

    fn list_mirrored(&self) -> io::Result<Vec<FileEntry>> {
        self.wait(list_manifest_files(self.bucket.clone()))
    }
}

async fn list_manifest_files(bucket: Bucket) -> io::Result<Vec<FileEntry>> {
    let manifest = tokio::time::timeout(LIST_TIMEOUT, read_manifest(&bucket))
        .await?
        .map_err(io::Error::other)?;

    let files = manifest
        .into_iter()
        .flat_map(|manifest| manifest.tables)
        .flat_map(|table| table.files);
    Ok(files.collect())
}

/// A service that is being started or failed over may briefly show an empty bucket, so the owner is checked twice.
async fn list_if_owned(
    bucket: Bucket,
    prefix: String,
    node: Writer,
) -> io::Result<HashMap<String, u64>> {
    check_owner(&bucket, &node).await?;
    let listing = tokio::time::timeout(LIST_TIMEOUT, list_data_files(&bucket, &prefix)).await?;
    check_owner(&bucket, &node).await?;
    listing.map_err(io::Error::other)
}

/// A cluster node that was reset has another id than its bucket's owner until it has caught up.
async fn check_owner(bucket: &Bucket, node: &Writer) -> io::Result<()> {
    let owner = tokio::time::timeout(OWNER_TIMEOUT, Owner::read(bucket)).await?;
    let is_node = |owner: Owner| {
        owner.catalog_id == node.catalog_id
            || owner
                .beat
                .is_some_and(|beat| beat.writer.origin == node.origin)
    };
    if owner.map_err(io::Error::other)?.is_some_and(is_node) {
        return Ok(());
    }
    Err(io::Error::other("the bucket does not belong to this node"))
}

impl Drop for BucketFiles {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
