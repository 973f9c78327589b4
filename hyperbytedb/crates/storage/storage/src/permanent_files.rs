//! The files that belong to a node's directory, and not to its contents.

use std::path::Path;

use crate::ballast::BALLAST_FILE;
use crate::kv::UNFINISHED_RESTORE_FILE;
use crate::lock::LOCK_FILE;

/// Returns true for a file that stays when the WAL, the catalog or the data files around it are replaced.
#[must_use]
pub fn is_permanent_file(path: &Path) -> bool {
    [
        LOCK_FILE,
        BALLAST_FILE,
        secured_marker::FILE_NAME,
        UNFINISHED_RESTORE_FILE,
    ]
    .iter()
    .any(|name| path.ends_with(name))
}
