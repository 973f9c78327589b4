//! The cursors of peers, saved for a restart. Stale cursors are harmless, because peers skip entries that they already
//! have.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};

use plumbing::files::{AfterPowerCut, replace_file};
use proto::WalId;
use serde::{Deserialize, Serialize};

use crate::replication::state::PeerCursor;

/// The saved cursor of a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedCursor {
    #[serde(rename = "answered")]
    pub confirmed: u64,
    #[serde(default)]
    #[serde(rename = "seen")]
    pub scanned_through: u64,
    #[serde(default)]
    #[serde(rename = "owes_gap")]
    pub has_pending_gap: bool,
    #[serde(default)]
    pub gap_end: u64,
    #[serde(default)]
    pub dropped_through: u64,
}

/// Cursors by WAL id (16 hexadecimal digits) and peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CursorFile {
    #[serde(rename = "logs")]
    pub wals: BTreeMap<String, BTreeMap<String, SavedCursor>>,
    /// By WAL id: when the cluster was founded in which the WAL was written, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub founded_ms: BTreeMap<String, u64>,
}

impl CursorFile {
    fn path(directory: &Path) -> PathBuf {
        directory.join("cursors.json")
    }

    /// Reads the cursors. If the file is missing or unreadable, there are none, and all entries are sent again.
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
        let json = serde_json::to_vec(self)?;
        replace_file(&Self::path(directory), AfterPowerCut::Anything, |file| {
            file.write_all(&json)
        })
    }

    #[must_use]
    pub fn for_wal(&self, wal_id: WalId) -> BTreeMap<String, SavedCursor> {
        self.wals
            .get(&wal_id.to_string())
            .cloned()
            .unwrap_or_default()
    }
}

impl From<&PeerCursor> for SavedCursor {
    fn from(cursor: &PeerCursor) -> Self {
        Self {
            confirmed: cursor.confirmed,
            scanned_through: cursor.scanned_through,
            has_pending_gap: cursor.has_pending_gap,
            gap_end: cursor.gap_end,
            dropped_through: cursor.dropped_through,
        }
    }
}

impl From<&SavedCursor> for PeerCursor {
    fn from(saved: &SavedCursor) -> Self {
        Self {
            confirmed: saved.confirmed,
            scanned_through: saved.scanned_through,
            has_pending_gap: saved.has_pending_gap,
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
    fn cursors_are_reloaded_from_file_or_reset_if_it_is_corrupt() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(CursorFile::load(directory.path()), CursorFile::default());
        let mut cursors = CursorFile::default();
        let saved = SavedCursor {
            confirmed: 7,
            ..SavedCursor::default()
        };
        let peer_cursors = BTreeMap::from([("a:1".to_string(), saved)]);
        cursors.wals.insert(WalId(1).to_string(), peer_cursors);
        cursors.save(directory.path()).unwrap();
        let loaded = CursorFile::load(directory.path());
        assert_eq!(loaded, cursors);
        assert_eq!(loaded.for_wal(WalId(1))["a:1"].confirmed, 7);
        std::fs::write(directory.path().join("cursors.json"), "{").unwrap();
        assert_eq!(CursorFile::load(directory.path()), CursorFile::default());
    }
}
