//! Blocking access to a bucket.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use s3::{Bucket, BucketFuture, BucketSettings};
use tempfile::{NamedTempFile, TempDir, TempPath};
use tokio::runtime::{Builder, Runtime};

use crate::error::WithPath;
use crate::{Result, StoreError};

/// The number of bytes to read from a bucket at a time.
const PART_BYTES: u64 = 8 << 20;

/// A bucket, with a local directory for files that are written or inspected.
pub struct RemoteBucket {
    pub(crate) bucket: Bucket,
    pub(crate) scratch: TempDir,
    /// `None` only while the bucket is being dropped.
    runtime: Option<Runtime>,
}

impl RemoteBucket {
    pub(crate) fn open(settings: &BucketSettings, scratch: Option<&Path>) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(StoreError::Runtime)?;
        let parent = scratch.map_or_else(std::env::temp_dir, Path::to_path_buf);
        Ok(Self {
            bucket: runtime.block_on(Bucket::open(settings))?,
            scratch: TempDir::new_in(&parent).with_path(&parent)?,
            runtime: Some(runtime),
        })
    }

    pub(crate) fn wait<T>(&self, request: BucketFuture<'_, T>) -> Result<T> {
        let runtime = self.runtime.as_ref().expect("only `drop` takes it");
        Ok(runtime.block_on(request)?)
    }

    pub(crate) fn create_scratch_file(&self) -> Result<TempPath> {
        let scratch = self.scratch.path();
        let file = NamedTempFile::new_in(scratch).with_path(scratch)?;
        Ok(file.into_temp_path())
    }

    pub(crate) fn fetch(&self, key: &str, destination: &Path) -> Result<()> {
        let objects = self.wait(self.bucket.list(key))?;
        let object = objects.into_iter().find(|object| object.key == key);
        let object = object.ok_or_else(|| StoreError::ObjectNotFound(self.bucket.location(key)))?;
        let mut out = File::create(destination).with_path(destination)?;
        for offset in (0..object.bytes).step_by(PART_BYTES as usize) {
            let length = PART_BYTES.min(object.bytes - offset);
            let part = self.wait(self.bucket.get_range(key, offset, length))?;
            out.write_all(&part).with_path(destination)?;
        }
        out.sync_all().with_path(destination)
    }
}

impl Drop for RemoteBucket {
    /// Dropping a runtime in the usual way blocks, which panics in an async task.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
