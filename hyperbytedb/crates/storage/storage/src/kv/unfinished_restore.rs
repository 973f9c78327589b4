//! Keeps the stores closed while a restore has replaced only a part of the node.

use plumbing::files::is_visible;

use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// The file beside the catalog that exists until the restore has finished. `backup::unfinished` has its content.
pub const UNFINISHED_RESTORE_FILE: &str = "unfinished-restore.json";

/// Whatever changes the catalog must call this first, because the repeated restore takes its credentials from that file.
///
/// # Errors
/// When a restore was interrupted.
pub fn check_no_restore_interrupted(config: &EngineConfig) -> Result<()> {
    let path = config.meta_dir.join(UNFINISHED_RESTORE_FILE);
    if is_visible(&path) {
        return Err(StorageError::InterruptedRestore { path });
    }
    Ok(())
}
