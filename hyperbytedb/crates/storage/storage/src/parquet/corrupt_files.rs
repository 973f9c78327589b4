//! Tracks the data files that have been found corrupt or missing, until they are intact again or leave the catalog.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;

use crate::catalog::corruption::{Corruption, FileState};
use crate::catalog::{Catalog, CatalogTransaction};
use crate::error::{Result, StorageError};
use crate::files::{MISMATCH, is_absent};

/// The reason that is recorded for a missing file.
pub const MISSING: &str = "the file is missing";

/// The corrupt files by their paths in the catalog.
#[derive(Default)]
pub struct CorruptFiles {
    files: Mutex<BTreeMap<String, Entry>>,
    /// Only a recovery skips files, so reads need no lock on a node that has started without any.
    had_skipped_files: AtomicBool,
    /// Weak, because a read view may outlive the engine and must not keep its catalog locked.
    catalog: OnceLock<Weak<Catalog>>,
}

struct Entry {
    corruption: Corruption,
    /// True for a mismatch that a reader has reported, or that was found before this start. It may concern a file that
    /// has been replaced since, or a fault of the memory.
    is_unconfirmed: bool,
}

impl Entry {
    fn new(corruption: Corruption) -> Self {
        Self {
            is_unconfirmed: is_mismatch(&corruption),
            corruption,
        }
    }
}

/// Returns true if verifying the file shows the corruption. That is not so for a file that cannot be decoded although
/// it has no checksums, or has those of its damaged bytes.
fn is_mismatch(corruption: &Corruption) -> bool {
    corruption.reason.contains(MISMATCH)
}

/// The state of a file; `None` if it is missing, or cannot be reached.
pub fn file_state(path: &Path) -> Option<FileState> {
    let metadata = std::fs::metadata(path).ok()?;
    Some(FileState {
        inode: metadata.ino(),
        bytes: metadata.len(),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    })
}

/// Describes the corruption that an error shows; `None` for a read error, which may be temporary.
pub fn find_corruption(
    error: &StorageError,
    path: &Path,
    state: Option<FileState>,
) -> Option<Corruption> {
    let reason = match error {
        StorageError::CorruptFile { message, .. } => message.clone(),
        _ if state.is_none() && is_absent(path) => MISSING.to_string(),
        _ => return None,
    };
    Some(Corruption { reason, state })
}

impl CorruptFiles {
    /// Loads the records of a catalog, and keeps them up to date from now on.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn load(&self, catalog: &Arc<Catalog>) -> Result<()> {
        let records = catalog.corruptions()?;
        let has_skipped = records.iter().any(|(_, record)| record.is_skipped());
        self.had_skipped_files.store(has_skipped, Ordering::Relaxed);

        let entries = records
            .into_iter()
            .map(|(path, corruption)| (path, Entry::new(corruption)));
        self.files.lock().extend(entries);
        self.catalog.get_or_init(|| Arc::downgrade(catalog));
        Ok(())
    }

    /// Records and logs a file if the error means that it is corrupt or missing. Each file is logged only once.
    pub fn record(&self, path: &str, local_path: &Path, error: &StorageError) {
        let Some(corruption) = find_corruption(error, local_path, file_state(local_path)) else {
            return;
        };
        let mut files = self.files.lock();
        if !files.contains_key(path) {
            tracing::error!(%error, "cannot read a data file");
            crate::metrics::record_corrupt_file();
            self.save(path, Some(&corruption));
            files.insert(path.to_string(), Entry::new(corruption));
        }
    }

    /// Replaces the record of a file that has been checked again and is still bad.
    pub fn confirm(&self, path: &str, corruption: Corruption) {
        if let Some(entry) = self.files.lock().get_mut(path) {
            self.save(path, Some(&corruption));
            *entry = Entry {
                corruption,
                is_unconfirmed: false,
            };
        }
    }

    /// Forgets a file that is intact or no longer read.
    pub fn forget(&self, path: &str) {
        let mut files = self.files.lock();
        if files.remove(path).is_some() {
            self.save(path, None);
        }
    }

    /// Like [`CorruptFiles::forget`], but leaves the catalog's record.
    pub fn forget_until_restart(&self, path: &str) {
        self.files.lock().remove(path);
    }

    /// Removes the record that [`CorruptFiles::forget_until_restart`] has left, unless the file is corrupt again.
    pub fn remove_stale_record(&self, path: &str) {
        let files = self.files.lock();
        if !files.contains_key(path) {
            self.save(path, None);
        }
    }

    /// Forgets a file that has passed its checksums, unless it is corrupt in another way.
    pub fn forget_mismatch(&self, path: &str) {
        if self
            .get(path)
            .is_some_and(|corruption| is_mismatch(&corruption))
        {
            self.forget(path);
        }
    }

    /// A query must not wait for an fsync, so a power failure may lose the change. The next read then repeats it.
    fn save(&self, path: &str, corruption: Option<&Corruption>) {
        let Some(catalog) = self.catalog.get().and_then(Weak::upgrade) else {
            return;
        };
        let mut transaction = CatalogTransaction::default();
        transaction.set_corruption(path, corruption);
        if let Err(error) = catalog.commit_without_sync(transaction) {
            tracing::warn!(%error, file = path, "cannot record in the catalog whether a file is corrupt");
        }
    }

    pub fn get(&self, path: &str) -> Option<Corruption> {
        Some(self.files.lock().get(path)?.corruption.clone())
    }

    /// Returns true if a file is recorded as corrupt, but may be intact in its current state.
    pub fn needs_check(&self, path: &str, state: Option<FileState>) -> bool {
        let files = self.files.lock();
        files
            .get(path)
            .is_some_and(|entry| entry.is_unconfirmed || entry.corruption.state != state)
    }

    /// Returns the first of some paths whose file a recovery has skipped.
    pub fn first_skipped<'a>(&self, paths: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
        if !self.had_skipped_files.load(Ordering::Relaxed) {
            return None;
        }

        let files = self.files.lock();
        paths.into_iter().find(|path| {
            files
                .get(*path)
                .is_some_and(|entry| entry.corruption.is_skipped())
        })
    }

    /// The paths of all corrupt files, sorted.
    pub fn paths(&self) -> Vec<String> {
        self.files.lock().keys().cloned().collect()
    }
}
