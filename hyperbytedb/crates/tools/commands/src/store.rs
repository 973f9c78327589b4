//! Opens the location of a backup or an export.

use std::path::Path;

use client::output::CommandError;
use config::Config;
pub use file_store::FileStore;
use storage_settings::bucket_settings;

use crate::node_directories::warn_if_inside;

/// Opens a directory, which need not exist, or a bucket. The endpoint and credentials of a bucket come from
/// `storage.s3` in the configuration, or from the environment.
///
/// # Errors
/// When the location, the configuration or its TLS settings are invalid.
pub fn open_store(location: &str, config: Option<&Path>) -> Result<FileStore, CommandError> {
    if location.starts_with("s3://") {
        return open_store_with_config(location, &config::load(config)?);
    }
    file_store::check_location(location)?;
    Ok(FileStore::Directory(location.into()))
}

/// Like [`open_store`], for a command that writes a copy of a node's points there.
///
/// # Errors
/// See [`open_store`].
pub fn open_destination(location: &str, config: Option<&Path>) -> Result<FileStore, CommandError> {
    let store = open_store(location, config)?;
    if let FileStore::Directory(place) = &store {
        warn_if_inside(place, config);
    }
    Ok(store)
}

/// Like [`open_store`], but takes a loaded configuration.
///
/// # Errors
/// When the location or the TLS settings are invalid.
pub fn open_store_with_config(location: &str, config: &Config) -> Result<FileStore, CommandError> {
    let settings = |bucket: &str, prefix: &str| bucket_settings(config, bucket, prefix);
    Ok(FileStore::open(location, settings, None)?)
}
