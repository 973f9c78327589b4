//! Verifies every file, to find corruption before a query does.

use std::path::Path;
use std::sync::Arc;

use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use serde::Serialize;

use super::{CatalogRecords, Inspector};
use crate::catalog::file::FileEntry;
use crate::error::{Result, StorageError};
use crate::files::{ReadAt, first_corrupt_offset, mismatch_message};
use crate::parquet::chunk_reader::FileChunkReader;

/// The result of reading a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FileVerification {
    pub database: String,
    pub policy: String,
    pub measurement: String,
    /// The path below the data directory.
    pub path: String,
    pub bytes: u64,
    #[serde(flatten)]
    pub verdict: FileVerdict,
}

/// The condition of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum FileVerdict {
    Good,
    /// The file has no checksums, but all of it can be read.
    Readable,
    #[serde(rename = "damaged")]
    Corrupt {
        message: String,
    },
    /// The file is in the catalog but does not exist.
    Missing,
    /// The file cannot be opened or read, and may well be intact.
    Unreadable {
        message: String,
    },
    /// The file is only in the S3 bucket, so it was not checked.
    Evicted,
}

impl Inspector {
    /// Reads all files and passes each result to `visit`, until it returns false.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn verify(&self, visit: &mut dyn FnMut(FileVerification) -> bool) -> Result<()> {
        for (name, table) in CatalogRecords::load(&self.open_catalog()?)?.tables {
            for file in table.files {
                let Some(verdict) = self.verify_file(&file)? else {
                    continue;
                };
                let should_continue = visit(FileVerification {
                    database: name.database.clone(),
                    policy: name.policy.clone(),
                    measurement: name.measurement.clone(),
                    path: file.path,
                    bytes: file.bytes,
                    verdict,
                });
                if !should_continue {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns `None` if the file was compacted or removed in the meantime.
    fn verify_file(&self, file: &FileEntry) -> Result<Option<FileVerdict>> {
        let unreadable = |message: String| FileVerdict::Unreadable { message };
        let opened = self.store.open_file(&file.path);
        if let Err(error) = &opened
            && !self.store.lacks(&file.path)
        {
            return Ok(Some(unreadable(error.to_string())));
        }

        let Ok(reader) = opened else {
            if self.store.has_eviction_marker(&file.path) {
                return Ok(Some(FileVerdict::Evicted));
            }
            let records = CatalogRecords::load(&self.open_catalog()?)?;
            let is_in_catalog = records.paths().any(|path| path == file.path);
            return Ok(is_in_catalog.then_some(FileVerdict::Missing));
        };
        let corrupt = |message: String| FileVerdict::Corrupt { message };
        if file.crc32c.is_empty() {
            return Ok(Some(match read_all(&self.store.path(&file.path), reader) {
                Ok(()) => FileVerdict::Readable,
                Err(StorageError::CorruptFile { message, .. }) => corrupt(message),
                Err(error) => unreadable(error.to_string()),
            }));
        }
        Ok(Some(
            match first_corrupt_offset(reader.as_ref(), &file.crc32c) {
                Ok(None) => FileVerdict::Good,
                Ok(Some(offset)) => corrupt(mismatch_message(offset)),
                Err(error) => unreadable(format!("cannot be read: {error}")),
            },
        ))
    }
}

/// Decodes all rows.
pub(crate) fn read_all(path: &Path, file: Arc<dyn ReadAt>) -> Result<()> {
    let chunks = FileChunkReader::new(file)
        .map_err(|error| StorageError::io("cannot read file", path, error))?;
    let read_error = chunks.read_error().clone();

    // The library panics on a corrupt Arrow schema.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(chunks, options)
        .and_then(|builder| builder.build())
        .map_err(|error| read_error.to_storage_error(path, error))?;
    for batch in reader {
        batch.map_err(|error| read_error.to_storage_error(path, error))?;
    }
    Ok(())
}
