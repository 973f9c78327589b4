//! What a store looks like while a rebuild exchanges it for a new one.
//!
//! The files move one by one, since the directory may be a mount point. `CURRENT` leaves first and arrives last, so a
//! store that has this file is whole. Meanwhile the old files lie in a subdirectory, whose name tells the phase.

use std::path::{Path, PathBuf};

use plumbing::files::{is_visible, may_exist};

use super::CURRENT_FILE;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// How far the exchange of a store has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SwapPhase {
    /// All files that are left in the store are old ones.
    RemovingOld,
    /// All files in the store are new ones.
    AddingNew,
}

impl SwapPhase {
    /// The phase of an exchange that has not ended, if there is one.
    #[must_use]
    pub fn find(store: &Path) -> Option<Self> {
        [Self::RemovingOld, Self::AddingNew]
            .into_iter()
            .find(|phase| is_visible(phase.old_files(store)))
    }

    /// The subdirectory that has the old files in this phase.
    #[must_use]
    pub fn old_files(self, store: &Path) -> PathBuf {
        store.join(match self {
            Self::RemovingOld => "rebuilding-3",
            Self::AddingNew => "rebuilding-4",
        })
    }
}

/// Call it before the stores are opened, which would create a new one in a directory that is empty just then.
///
/// # Errors
/// When the WAL or the catalog is only partly in place.
pub fn check_no_swap_interrupted(config: &EngineConfig) -> Result<()> {
    for store in [&config.meta_dir, &config.wal_dir] {
        if SwapPhase::find(store).is_some() && !may_exist(store.join(CURRENT_FILE)) {
            let path = store.clone();
            return Err(StorageError::InterruptedRebuild { path });
        }
    }
    Ok(())
}
