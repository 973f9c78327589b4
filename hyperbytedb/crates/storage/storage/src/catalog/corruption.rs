//! The records of corrupt data files. They are separate from the files' own records, which summaries and the S3 mirror
//! rely on never to change.

use serde::{Deserialize, Serialize};

use super::kind::RecordKind;
use super::transaction::database_key;
use super::{Catalog, CatalogTransaction, decode, split_name, truncated_key_error};
use crate::error::Result;

/// The reason for a file whose series are not in the catalog, because a recovery could not read it. It is stored, and
/// must not change.
const SKIPPED: &str =
    "the recovery from S3 has skipped it, because its object was missing or corrupt";

/// What is known about a data file that is corrupt or missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Corruption {
    /// What is wrong with the file.
    pub reason: String,
    /// The state in which the file was found to be bad; `None` if it was missing.
    pub state: Option<FileState>,
}

impl Corruption {
    /// The record of a file that a recovery has skipped.
    #[must_use]
    pub fn skipped() -> Self {
        Self {
            reason: SKIPPED.to_string(),
            state: None,
        }
    }

    #[must_use]
    pub fn is_skipped(&self) -> bool {
        self.reason == SKIPPED
    }
}

/// Changes when a file is replaced or written to, even by a tool that keeps its inode and its modification time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileState {
    pub inode: u64,
    pub bytes: u64,
    /// The time of the last change to the inode, in seconds and nanoseconds.
    pub changed: (i64, i64),
}

impl CatalogTransaction {
    /// Records the corruption of the file at a path, or removes the record.
    pub fn set_corruption(&mut self, path: &str, corruption: Option<&Corruption>) {
        let key = database_key(RecordKind::Corruption, path);
        match corruption {
            Some(corruption) => self.put(key, corruption),
            None => self.batch.delete(key),
        }
    }
}

impl Catalog {
    /// The corrupt files, by path.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn corruptions(&self) -> Result<Vec<(String, Corruption)>> {
        let description = "a corrupt file";
        let mut corruptions = Vec::new();
        self.scan_kind(RecordKind::Corruption, |key, value| {
            let (path, _) =
                split_name(&key[1..]).ok_or_else(|| truncated_key_error(description))?;
            corruptions.push((path.to_string(), decode(description, value)?));
            Ok(())
        })?;
        Ok(corruptions)
    }
}
