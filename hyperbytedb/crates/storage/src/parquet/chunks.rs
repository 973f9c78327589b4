//! An adapter that lets the Parquet library read an open data file.

use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parquet::errors::Result;
use parquet::file::reader::{ChunkReader, Length};

use super::footer::{damaged, unreadable};
use crate::error::StorageError;
use crate::files::ReadAt;

/// The number of bytes read at once when the caller gives no length.
const READ_BYTES: usize = 64 << 10;

/// Keeps the first failed read, since the library's own errors do not always tell that reading failed.
#[derive(Clone, Default)]
pub struct Failures(Arc<OnceLock<io::Error>>);

impl Failures {
    fn note(&self, read: io::Result<()>) -> io::Result<()> {
        read.inspect_err(|error| {
            let copy = io::Error::new(error.kind(), error.to_string());
            let _first = self.0.set(copy);
        })
    }

    /// Converts an error of the library: distinguishes a corrupt file from a failed read.
    pub fn explain(&self, path: &Path, error: impl Display) -> StorageError {
        match self.0.get() {
            Some(failed) => unreadable(path, failed),
            None => damaged(path, error),
        }
    }
}

/// A data file with a known length.
pub struct Chunks {
    file: Arc<dyn ReadAt>,
    length: u64,
    failures: Failures,
}

impl Chunks {
    /// # Errors
    /// When the file is gone.
    pub fn new(file: Arc<dyn ReadAt>) -> io::Result<Self> {
        let length = file.length()?;
        Ok(Self {
            file,
            length,
            failures: Failures::default(),
        })
    }

    #[must_use]
    pub fn failures(&self) -> &Failures {
        &self.failures
    }
}

impl Length for Chunks {
    fn len(&self) -> u64 {
        self.length
    }
}

impl ChunkReader for Chunks {
    type T = io::BufReader<From>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        let from = From {
            file: self.file.clone(),
            at: start,
            end: self.length,
            failures: self.failures.clone(),
        };
        Ok(io::BufReader::with_capacity(READ_BYTES, from))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut bytes = vec![0; length];
        let read = self.file.read_exact_at(&mut bytes, start);
        self.failures.note(read)?;
        Ok(bytes.into())
    }
}

/// A data file, read from an offset on.
pub struct From {
    file: Arc<dyn ReadAt>,
    at: u64,
    end: u64,
    failures: Failures,
}

impl Read for From {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end.saturating_sub(self.at)).unwrap_or(usize::MAX);
        let count = out.len().min(left);
        let read = self.file.read_exact_at(&mut out[..count], self.at);
        self.failures.note(read)?;
        self.at += count as u64;
        Ok(count)
    }
}
