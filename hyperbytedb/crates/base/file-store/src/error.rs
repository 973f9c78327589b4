//! Errors of a store.

use std::io;
use std::path::{Path, PathBuf};

use s3::BucketError;

/// The reason why a file cannot be stored or read.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("invalid location {0:?}: expected a directory or s3://BUCKET/PREFIX")]
    InvalidLocation(String),
    #[error("the bucket name is missing: expected s3://BUCKET/PREFIX")]
    MissingBucketName,
    #[error("{0}: not found")]
    ObjectNotFound(String),
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error(
        "{0} and {1} are one directory, because the disk ignores the case of names: use a disk that tells them apart \
         or, after a rename, a new location"
    )]
    SharedDirectory(String, String),
    #[error("cannot start the S3 client: {0}")]
    Runtime(io::Error),
    #[error(transparent)]
    Bucket(#[from] BucketError),
}

impl StoreError {
    /// Returns true if other files of the store would fail in the same way.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Bucket(error) if error.is_unreachable())
    }
}

pub(crate) trait WithPath<T> {
    /// Names the file in the error.
    fn with_path(self, path: &Path) -> Result<T, StoreError>;
}

impl<T> WithPath<T> for io::Result<T> {
    fn with_path(self, path: &Path) -> Result<T, StoreError> {
        self.map_err(|error| StoreError::Io {
            path: path.to_path_buf(),
            error,
        })
    }
}
