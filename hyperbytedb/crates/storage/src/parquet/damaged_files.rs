//! Data files that readers have found damaged or missing, until they are replaced.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use parking_lot::Mutex;

use crate::error::StorageError;

/// The damaged files by path.
#[derive(Default)]
pub struct DamagedFiles(Mutex<BTreeMap<String, Damage>>);

struct Damage {
    message: String,
    file: Option<Identity>,
}

/// A replacement for a file has another inode number or time.
type Identity = (u64, i64, i64);

fn identity(path: &Path) -> Option<Identity> {
    let found = std::fs::metadata(path).ok()?;
    Some((found.ino(), found.mtime(), found.mtime_nsec()))
}

impl DamagedFiles {
    /// Records and logs the file at `place`, once, if the error means that it is damaged or missing. A file that merely
    /// could not be read now may be intact.
    pub fn note(&self, path: &str, place: &Path, error: &StorageError) {
        let file = identity(place);
        if !matches!(error, StorageError::Damaged { .. }) && file.is_some() {
            return;
        }
        let mut damaged = self.0.lock();
        if damaged.get(path).is_some_and(|held| held.file == file) {
            return;
        }
        tracing::error!(%error, "cannot read a data file: restore it from a copy");
        crate::metrics::file_damaged();
        let message = error.to_string();
        damaged.insert(path.to_string(), Damage { message, file });
    }

    /// Forgets a file that is no longer read.
    pub fn forget(&self, path: &str) {
        self.0.lock().remove(path);
    }

    /// The number of corrupt files, with the error of the first. `place_of` returns the local path of a file.
    pub fn first(&self, place_of: impl Fn(&str) -> std::path::PathBuf) -> Option<(usize, String)> {
        let mut damaged = self.0.lock();
        damaged.retain(|path, held| identity(&place_of(path)) == held.file);
        let first = damaged.values().next()?;
        Some((damaged.len(), first.message.clone()))
    }
}
