//! Tracks the data files that readers have found to be corrupt or missing, until those files are replaced.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use parking_lot::Mutex;

use crate::error::StorageError;

/// The corrupt files by path.
#[derive(Default)]
pub struct CorruptFiles(Mutex<BTreeMap<String, Corruption>>);

struct Corruption {
    message: String,
    identity: Option<FileIdentity>,
}

/// The inode number and modification time of a file, which change when it is replaced.
type FileIdentity = (u64, i64, i64);

fn file_identity(path: &Path) -> Option<FileIdentity> {
    let metadata = std::fs::metadata(path).ok()?;
    Some((metadata.ino(), metadata.mtime(), metadata.mtime_nsec()))
}

impl CorruptFiles {
    /// Records and logs a file if the error means that it is corrupt or missing. Each file is logged only once. Other
    /// read errors may be temporary, and are ignored.
    pub fn record(&self, path: &str, local_path: &Path, error: &StorageError) {
        let identity = file_identity(local_path);
        if !matches!(error, StorageError::CorruptFile { .. }) && identity.is_some() {
            return;
        }
        let mut files = self.0.lock();
        if files
            .get(path)
            .is_some_and(|corruption| corruption.identity == identity)
        {
            return;
        }
        tracing::error!(%error, "cannot read a data file: restore it from a copy");
        crate::metrics::record_corrupt_file();
        let message = error.to_string();
        files.insert(path.to_string(), Corruption { message, identity });
    }

    /// Forgets a file that is no longer read.
    pub fn forget(&self, path: &str) {
        self.0.lock().remove(path);
    }

    /// The number of corrupt files, with the error of the first. `local_path` returns the local path of a file.
    pub fn count_and_first_error(
        &self,
        local_path: impl Fn(&str) -> std::path::PathBuf,
    ) -> Option<(usize, String)> {
        let mut files = self.0.lock();
        files.retain(|path, corruption| file_identity(&local_path(path)) == corruption.identity);
        let first = files.values().next()?;
        Some((files.len(), first.message.clone()))
    }
}
