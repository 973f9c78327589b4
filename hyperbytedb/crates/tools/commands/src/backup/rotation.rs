//! Chooses the reused files that a backup verifies, so that a file which rots in the location is noticed.
//!
//! Each file belongs to one of seven shares, and each backup verifies the next share. The location records which share is
//! next. Neither the date nor the number of manifests could tell that, because a job may run once a week, and `--keep`
//! removes manifests.

use client::output::{CommandError, warn};
use storage::{FileEntry, encode_name};

use super::StoredBackup;
use crate::store::FileStore;

/// Nightly backups thus read every file once a week.
const SHARES: u64 = 7;
/// No database has a directory of this name, since a leading dot is encoded.
const RECORD_NAME: &str = ".next-share";

/// The files that one backup verifies.
pub struct Share {
    number: u64,
    /// Where the number of the next share is recorded.
    key: String,
}

impl Share {
    /// The share that is due in the directory which a backup shares with others.
    ///
    /// # Errors
    /// When the location cannot be read.
    pub fn due(
        store: &FileStore,
        backup: &StoredBackup,
        directory: &str,
    ) -> Result<Self, CommandError> {
        // The backups of single databases take their own turns, or they would use up those of the other files.
        let key = match &backup.manifest.database {
            None => format!("{directory}/{RECORD_NAME}"),
            Some(name) => format!("{directory}/{RECORD_NAME}-{}", encode_name(name)),
        };

        // A round may begin with any share, so a missing or corrupt record only starts a new round.
        let number = store
            .read(&key)?
            .and_then(|text| String::from_utf8_lossy(&text).trim().parse().ok())
            .map_or(0, |number: u64| number % SHARES);
        Ok(Self { number, key })
    }

    pub fn contains(&self, file: &FileEntry) -> bool {
        file.id % SHARES == self.number
    }

    /// Leaves the next share to the next backup. Call it only once the damaged files of this share are replaced.
    pub fn pass_on(&self, store: &FileStore) {
        let next = (self.number + 1) % SHARES;
        // The backup is complete by now, also in a location whose files cannot be replaced.
        if let Err(error) = store.write(&self.key, format!("{next}\n").as_bytes()) {
            warn(&format!(
                "warning: the next backup will verify the same files as this one, so check the others with \
                 `hyperbytedb backup verify`. The cause is: {error}"
            ));
        }
    }
}
