//! The Raft identity stored on this disk. It is persisted before the node responds to any Raft message.

use std::io::Write;
use std::path::{Path, PathBuf};

use plumbing::files::{AfterPowerCut, replace_file};
use proto::RaftId;
use serde::{Deserialize, Serialize};

use super::error::RaftStoreError;

/// A Raft identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftIdentity {
    raft_id: String,
    /// The seed set of the new cluster if this node is a founding member; empty if it joins an existing cluster.
    pub seeds: String,
}

impl RaftIdentity {
    #[must_use]
    pub fn new(raft_id: u64, seeds: &str) -> Self {
        Self {
            raft_id: RaftId(raft_id).to_string(),
            seeds: seeds.to_string(),
        }
    }

    #[must_use]
    pub fn raft_id(&self) -> u64 {
        self.raft_id.parse::<RaftId>().map_or(0, |id| id.0)
    }

    fn path(directory: &Path) -> PathBuf {
        directory.join("identity")
    }

    /// Reads the identity; `None` if there is none yet.
    ///
    /// # Errors
    /// When the file is unreadable or corrupt. This is not treated as a missing identity, which would be replaced.
    pub fn load(directory: &Path) -> Result<Option<Self>, RaftStoreError> {
        let path = Self::path(directory);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(RaftStoreError::ReadIdentity { path, error }),
        };
        let corrupt = |reason| RaftStoreError::CorruptIdentity {
            path: path.clone(),
            reason,
        };
        let identity: Self =
            serde_json::from_slice(&bytes).map_err(|error| corrupt(error.to_string()))?;
        match identity.raft_id() {
            0 => Err(corrupt("the file contains no Raft id".to_string())),
            _ => Ok(Some(identity)),
        }
    }

    /// Stores the identity durably.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn save(&self, directory: &Path) -> std::io::Result<()> {
        std::fs::create_dir_all(directory)?;
        let json = serde_json::to_vec(self)?;
        replace_file(&Self::path(directory), AfterPowerCut::New, |file| {
            file.write_all(&json)
        })
    }

    /// Removes the identity durably. Callers clear the Raft log next, and an identity that survived a power loss
    /// without its log could vote twice in one term.
    ///
    /// # Errors
    /// When the file cannot be removed.
    pub fn discard(directory: &Path) -> std::io::Result<()> {
        match std::fs::remove_file(Self::path(directory)) {
            Ok(()) => std::fs::File::open(directory)?.sync_all(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_round_trips_and_corrupt_file_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("raft");
        assert_eq!(RaftIdentity::load(&path).unwrap(), None);
        let identity = RaftIdentity::new(0xabc, "a:1,b:1");
        identity.save(&path).unwrap();
        assert_eq!(RaftIdentity::load(&path).unwrap(), Some(identity));
        std::fs::write(path.join("identity"), "{}").unwrap();
        assert!(matches!(
            RaftIdentity::load(&path),
            Err(RaftStoreError::CorruptIdentity { .. })
        ));
        RaftIdentity::discard(&path).unwrap();
        assert_eq!(RaftIdentity::load(&path).unwrap(), None);
        RaftIdentity::discard(&path).unwrap();
    }
}
