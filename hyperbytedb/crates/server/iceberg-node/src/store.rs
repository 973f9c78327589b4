//! Access to `iceberg.location`.

use std::path::PathBuf;
use std::sync::OnceLock;

use config::Config;
use file_store::{FileStore, StoreError};
use storage_settings::bucket_settings;

/// The directory for files that are being uploaded.
pub(crate) fn scratch_dir(config: &Config) -> PathBuf {
    config.scratch_dir("iceberg")
}

/// Opens the location on first use, since that may fail or take long.
pub(crate) struct LazyStore {
    config: Config,
    store: OnceLock<FileStore>,
}

impl LazyStore {
    pub fn new(config: &Config) -> Self {
        Self {
            config: config.clone(),
            store: OnceLock::new(),
        }
    }

    /// May block.
    pub fn get(&self) -> Result<&FileStore, StoreError> {
        if let Some(store) = self.store.get() {
            return Ok(store);
        }
        let config = &self.config;
        let path = scratch_dir(config);
        if let Err(error) = std::fs::create_dir_all(&path) {
            return Err(StoreError::Io { path, error });
        }
        let store = FileStore::open(
            &config.iceberg.location,
            |bucket, prefix| bucket_settings(config, bucket, prefix),
            Some(&path),
        )?;
        Ok(self.store.get_or_init(|| store))
    }
}
