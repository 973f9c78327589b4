//! An adapter that lets the Parquet library read an open data file.

use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parquet::errors::Result;
use parquet::file::reader::{ChunkReader, Length};

use super::footer::{corruption_error, read_error};
use crate::error::StorageError;
use crate::files::ReadAt;

/// The number of bytes read at once when the caller gives no length.
const READ_BYTES: usize = 64 << 10;

/// Keeps the first failed read, since the library's own errors do not always reveal an I/O failure.
#[derive(Clone, Default)]
pub struct FirstReadError(Arc<OnceLock<io::Error>>);

impl FirstReadError {
    fn record(&self, result: io::Result<()>) -> io::Result<()> {
        result.inspect_err(|error| {
            let copy = io::Error::new(error.kind(), error.to_string());
            let _first = self.0.set(copy);
        })
    }

    /// Converts an error from the Parquet library, distinguishing a corrupt file from a failed read.
    pub fn to_storage_error(&self, path: &Path, error: impl Display) -> StorageError {
        match self.0.get() {
            Some(io_error) => read_error(path, io_error),
            None => corruption_error(path, error),
        }
    }
}

/// A data file with a known length.
pub struct FileChunkReader {
    file: Arc<dyn ReadAt>,
    length: u64,
    read_error: FirstReadError,
}

impl FileChunkReader {
    /// # Errors
    /// When the file is gone.
    pub fn new(file: Arc<dyn ReadAt>) -> io::Result<Self> {
        let length = file.length()?;
        Ok(Self {
            file,
            length,
            read_error: FirstReadError::default(),
        })
    }

    #[must_use]
    pub fn read_error(&self) -> &FirstReadError {
        &self.read_error
    }
}

impl Length for FileChunkReader {
    fn len(&self) -> u64 {
        self.length
    }
}

impl ChunkReader for FileChunkReader {
    type T = io::BufReader<FileCursor>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        let cursor = FileCursor {
            file: self.file.clone(),
            offset: start,
            end: self.length,
            read_error: self.read_error.clone(),
        };
        Ok(io::BufReader::with_capacity(READ_BYTES, cursor))
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        let mut bytes = vec![0; length];
        let result = self.file.read_exact_at(&mut bytes, start);
        self.read_error.record(result)?;
        Ok(bytes.into())
    }
}

/// A data file, read from an offset on.
pub struct FileCursor {
    file: Arc<dyn ReadAt>,
    offset: u64,
    end: u64,
    read_error: FirstReadError,
}

impl Read for FileCursor {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let remaining = usize::try_from(self.end.saturating_sub(self.offset)).unwrap_or(usize::MAX);
        let count = out.len().min(remaining);
        let result = self.file.read_exact_at(&mut out[..count], self.offset);
        self.read_error.record(result)?;
        self.offset += count as u64;
        Ok(count)
    }
}
