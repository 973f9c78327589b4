//! Blocking reads of files in the bucket, for the storage engine's threads.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use metrics::counter;
use s3::Bucket;
use storage::{PendingBytes, RemoteStore};
use storage_settings::MirrorSettings;
use tokio::runtime::{Builder, Runtime};

use super::{MirrorError, object_key};

/// The time limit for reading a part of a file, including all retries.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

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
}

impl RemoteStore for BucketFiles {
    fn request_range(&self, path: &str, offset: u64, length: u64) -> PendingBytes {
        let Some(runtime) = &self.runtime else {
            return Box::new(|| Err(io::ErrorKind::BrokenPipe.into()));
        };
        let (sender, receiver) = sync_channel(1);
        let (bucket, key) = (self.bucket.clone(), object_key(path));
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
}

impl Drop for BucketFiles {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
