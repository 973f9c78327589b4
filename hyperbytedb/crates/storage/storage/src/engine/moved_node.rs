//! Notices a `storage.data_dir` that names the parent of a node's three directories, as after `mv data /big/hb`.
//!
//! The node would start without its points and its users, and anybody could then become its administrator.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::catalog::offline::may_hold_used_catalog;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};

/// Call it only if the configured catalog is new.
pub(super) fn check_data_dir_holds_no_node(config: &EngineConfig) -> Result<()> {
    let meta_dir = config.data_dir.join("meta");
    if is_same_directory(&meta_dir, &config.meta_dir) || !may_hold_used_catalog(&meta_dir) {
        return Ok(());
    }

    // The owner may have kept one of the directories elsewhere.
    let sibling_or = |name: &str, configured: &Path| {
        let sibling = config.data_dir.join(name);
        absolute(if sibling.is_dir() {
            &sibling
        } else {
            configured
        })
    };
    Err(StorageError::MovedNode {
        data_dir: sibling_or("files", &config.data_dir),
        wal_dir: sibling_or("wal", &config.wal_dir),
        meta_dir: absolute(&meta_dir),
    })
}

fn is_same_directory(first: &Path, second: &Path) -> bool {
    match (first.metadata(), second.metadata()) {
        (Ok(first), Ok(second)) => (first.dev(), first.ino()) == (second.dev(), second.ino()),
        _ => false,
    }
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf())
}
