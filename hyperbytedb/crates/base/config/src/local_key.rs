//! The key with which root and the node's user take and restore backups in a container, where InfluxDB asks for no password.
//!
//! Whoever can read its file can read the node's directories too. The file is not among those, so that no backup or archive of
//! the volume has it, and every start replaces it.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Write};
use std::os::unix::fs::fchown;
use std::path::PathBuf;

use crate::Config;
use crate::volume::{account_after_root, is_in_image};

/// The name that goes with the key, which serves as the password.
pub const USER: &str = "_local";

fn path(config: &Config) -> io::Result<PathBuf> {
    let mut hasher = DefaultHasher::new();
    std::path::absolute(&config.storage.meta_dir)?.hash(&mut hasher);
    Ok(std::env::temp_dir().join(format!("hyperbytedb-{:016x}.key", hasher.finish())))
}

/// Stores the key of a node that is starting. Returns false outside our images, where a node has none.
///
/// # Errors
/// When the temporary directory cannot be written, as in a container with a read-only root.
pub fn store(config: &Config, key: &str) -> io::Result<bool> {
    if !is_in_image() {
        return Ok(false);
    }

    // If the rest fails, commands must not prefer the last key to a password. A new node has none.
    let _ignored = std::fs::remove_file(path(config)?);

    // Such a file is private from the start, and its rename follows no link.
    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(key.as_bytes())?;
    if let Some(account) = account_after_root(config) {
        // The node must replace the file after a first start as root. A node that cannot give it away stays root.
        let _ignored = fchown(&file, Some(account.user), Some(account.group));
    }
    file.persist(path(config)?)?;
    Ok(true)
}

/// Returns the key of the node with this configuration, if it has one and this user may read it.
#[must_use]
pub fn read(config: &Config) -> Option<String> {
    path(config)
        .and_then(std::fs::read_to_string)
        .ok()
        .filter(|_| is_in_image())
}
