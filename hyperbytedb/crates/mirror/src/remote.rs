//! Blocking reads of files in the bucket, for the threads of the engine.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use config::MirrorSettings;
use metrics::counter;
use s3::Bucket;
use storage::{Answer, Remote};
use tokio::runtime::{Builder, Runtime};

use super::{MirrorError, key_of};

/// The time limit for reading a part of a file, including all retries.
const LIMIT: Duration = Duration::from_secs(30);

/// Bytes of files read from the bucket.
pub const BYTES_READ: &str = "hyperbytedb_bucket_read_bytes_total";

/// Reads files from the bucket.
pub struct BucketFiles {
    bucket: Bucket,
    /// A separate runtime, because the blocked callers may be threads of the runtime that serves clients.
    runtime: Option<Runtime>,
}

impl BucketFiles {
    /// Prepares access without a request to the bucket.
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
                MirrorError::Stopped("cannot start the thread that reads from the bucket")
            })?),
        }))
    }
}

impl Remote for BucketFiles {
    fn ask(&self, path: &str, offset: u64, length: u64) -> Answer {
        let Some(runtime) = &self.runtime else {
            return Box::new(|| Err(io::ErrorKind::BrokenPipe.into()));
        };
        let (answer, answered) = sync_channel(1);
        let (bucket, key) = (self.bucket.clone(), key_of(path));
        let place = bucket.place(&key);
        runtime.spawn(async move {
            // The caller may have given up.
            let _gone = answer.send(bucket.get_range(&key, offset, length).await);
        });
        Box::new(move || match answered.recv_timeout(LIMIT) {
            Ok(Ok(bytes)) => {
                counter!(BYTES_READ).increment(length);
                Ok(bytes)
            }
            Ok(Err(error)) => Err(io::Error::other(error)),
            Err(_) => {
                let message = format!("timed out reading {place}");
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
