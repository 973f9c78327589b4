//! Verifies every file, to find corruption before a query does.

use std::sync::Arc;

use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use serde::Serialize;

use super::{Inspector, Records};
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::{ReadAt, first_damaged};
use crate::parquet::chunks::Chunks;

/// The result of reading a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Verified {
    pub database: String,
    pub policy: String,
    pub measurement: String,
    /// The path below the data directory.
    pub path: String,
    pub bytes: u64,
    #[serde(flatten)]
    pub verdict: Verdict,
}

/// The condition of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum Verdict {
    Good,
    /// The file has no checksums, but all of it can be read.
    Readable,
    Damaged {
        message: String,
    },
    /// The file is in the catalog but does not exist.
    Missing,
}

impl Inspector {
    /// Reads all files and passes each result to `visit`, until it returns false.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn verify(&self, visit: &mut dyn FnMut(Verified) -> bool) -> Result<()> {
        for (name, table) in Records::of(&self.open_catalog()?)?.tables {
            for file in table.files {
                let Some(verdict) = self.verdict(&file)? else {
                    continue;
                };
                let goes_on = visit(Verified {
                    database: name.database.clone(),
                    policy: name.policy.clone(),
                    measurement: name.measurement.clone(),
                    path: file.path,
                    bytes: file.bytes,
                    verdict,
                });
                if !goes_on {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns `None` if the file was compacted or removed since.
    fn verdict(&self, file: &FileEntry) -> Result<Option<Verdict>> {
        let Ok(open) = self.store.open_file(&file.path) else {
            let records = Records::of(&self.open_catalog()?)?;
            let is_named = records.paths().any(|path| path == file.path);
            return Ok(is_named.then_some(Verdict::Missing));
        };
        let damaged = |message: String| Verdict::Damaged { message };
        if file.crc32c.is_empty() {
            return Ok(Some(match read_all(open) {
                Ok(()) => Verdict::Readable,
                Err(message) => damaged(message),
            }));
        }
        Ok(Some(match first_damaged(open.as_ref(), &file.crc32c) {
            Ok(None) => Verdict::Good,
            Ok(Some(at)) => damaged(format!("checksum mismatch at byte {at}")),
            Err(error) => damaged(format!("cannot be read: {error}")),
        }))
    }
}

/// Decodes all rows.
fn read_all(file: Arc<dyn ReadAt>) -> std::result::Result<(), String> {
    let chunks = Chunks::new(file).map_err(|error| error.to_string())?;
    // The library panics on a corrupt Arrow schema.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(chunks, options)
        .and_then(|builder| builder.build())
        .map_err(|error| error.to_string())?;
    for batch in reader {
        batch.map_err(|error| error.to_string())?;
    }
    Ok(())
}
