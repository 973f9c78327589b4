//! The positions of peers, saved for a restart. They need not be current, because peers skip entries that they already
//! have.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use proto::LogId;
use serde::{Deserialize, Serialize};

use crate::feed::state::Cursor;

/// The saved cursor of a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedCursor {
    pub answered: u64,
    #[serde(default)]
    pub seen: u64,
    #[serde(default)]
    pub owes_gap: bool,
    #[serde(default)]
    pub gap_end: u64,
    #[serde(default)]
    pub dropped_through: u64,
}

/// Cursors by WAL id (16 hexadecimal digits) and peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursors {
    pub logs: BTreeMap<String, BTreeMap<String, SavedCursor>>,
}

impl Cursors {
    fn path(directory: &Path) -> PathBuf {
        directory.join("cursors.json")
    }

    /// Reads the cursors. Without them, all entries are sent again.
    #[must_use]
    pub fn load(directory: &Path) -> Self {
        let path = Self::path(directory);
        match std::fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).unwrap_or_else(|error| {
                tracing::warn!(path = %path.display(), %error, "the cursor file is corrupt; resending all entries");
                Self::default()
            }),
            Err(error) => {
                if error.kind() != std::io::ErrorKind::NotFound {
                    tracing::warn!(path = %path.display(), %error, "cannot read cursors");
                }
                Self::default()
            }
        }
    }

    /// Replaces the file.
    ///
    /// # Errors
    /// When the file cannot be written. The old file is kept.
    pub fn save(&self, directory: &Path) -> std::io::Result<()> {
        std::fs::create_dir_all(directory)?;
        let path = Self::path(directory);
        let beside = path.with_extension("new");
        std::fs::write(&beside, serde_json::to_vec(self)?)?;
        std::fs::rename(beside, path)
    }

    #[must_use]
    pub fn of(&self, log: LogId) -> BTreeMap<String, SavedCursor> {
        self.logs.get(&log.to_string()).cloned().unwrap_or_default()
    }
}

impl From<&Cursor> for SavedCursor {
    fn from(cursor: &Cursor) -> Self {
        Self {
            answered: cursor.answered,
            seen: cursor.seen,
            owes_gap: cursor.owes_gap,
            gap_end: cursor.gap_end,
            dropped_through: cursor.dropped_through,
        }
    }
}

impl From<&SavedCursor> for Cursor {
    fn from(saved: &SavedCursor) -> Self {
        Self {
            answered: saved.answered,
            seen: saved.seen,
            owes_gap: saved.owes_gap,
            gap_end: saved.gap_end,
            dropped_through: saved.dropped_through,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_are_read_as_they_were_written_and_damage_begins_anew() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(Cursors::load(directory.path()), Cursors::default());
        let mut cursors = Cursors::default();
        let saved = SavedCursor {
            answered: 7,
            ..SavedCursor::default()
        };
        let of_log = BTreeMap::from([("a:1".to_string(), saved)]);
        cursors.logs.insert(LogId(1).to_string(), of_log);
        cursors.save(directory.path()).unwrap();
        let read = Cursors::load(directory.path());
        assert_eq!(read, cursors);
        assert_eq!(read.of(LogId(1))["a:1"].answered, 7);
        std::fs::write(directory.path().join("cursors.json"), "{").unwrap();
        assert_eq!(Cursors::load(directory.path()), Cursors::default());
    }
}
