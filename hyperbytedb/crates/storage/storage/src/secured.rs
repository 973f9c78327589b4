//! Whether the node has ever required credentials; see the crate `secured-marker`.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// The node's markers, and what they say.
pub(crate) struct Secured {
    directories: [PathBuf; 2],
    is_set: AtomicBool,
    /// The node runs with authentication, but has yet to write the markers.
    is_pending: AtomicBool,
}

impl Secured {
    /// # Errors
    /// When a directory cannot be read, which must not count as an open node.
    pub fn load(config: &EngineConfig) -> Result<Self> {
        let directories = [config.meta_dir.clone(), config.data_dir.clone()];

        let mut is_set = false;
        for directory in &directories {
            is_set |= secured_marker::exists(directory)
                .map_err(|error| StorageError::io("cannot read", directory, error))?;
        }

        Ok(Self {
            directories,
            is_set: AtomicBool::new(is_set),
            is_pending: AtomicBool::new(false),
        })
    }

    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    pub fn is_pending(&self) -> bool {
        self.is_pending.load(Ordering::Acquire)
    }

    pub fn set_pending(&self, is_pending: bool) {
        self.is_pending.store(is_pending, Ordering::Release);
    }

    /// # Errors
    /// When a marker cannot be written. The fact then holds at least until the process ends.
    pub fn set(&self) -> Result<()> {
        self.is_set.store(true, Ordering::Release);
        self.directories
            .iter()
            .try_for_each(|directory| create_marker(directory))
    }
}

fn create_marker(directory: &Path) -> Result<()> {
    secured_marker::create(directory).map_err(|error| {
        let path = directory.join(secured_marker::FILE_NAME);
        StorageError::io("cannot create file", path, error)
    })
}
