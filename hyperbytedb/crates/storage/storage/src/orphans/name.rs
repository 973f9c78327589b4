//! The suffixes that record what a start has found an orphan to be.

use crate::error::Result;
use crate::files::{LocalStore, with_next_file_id};

/// An orphan that is known to be a copy.
pub const COPY_SUFFIX: &str = ".copy.orphan";
/// An orphan that may have the only copy of its points.
pub const KEPT_SUFFIX: &str = ".kept";
/// Earlier releases gave this suffix to every orphan.
const UNJUDGED_SUFFIX: &str = ".orphan";
/// The first one that matches is the whole suffix.
pub const ORPHAN_SUFFIXES: [&str; 3] = [KEPT_SUFFIX, COPY_SUFFIX, UNJUDGED_SUFFIX];

/// The path that a file had before it became an orphan.
pub fn original_path(path: &str) -> &str {
    ORPHAN_SUFFIXES
        .iter()
        .find_map(|suffix| path.strip_suffix(suffix))
        .unwrap_or(path)
}

/// Returns true if one of the node's files is a finished data file, or an orphan under any of its names.
#[must_use]
pub fn is_finished_data_file(path: &str) -> bool {
    original_path(path).ends_with(".parquet")
}

/// Gives a file its original name with a suffix, and another id if that name is taken. Returns the new path.
pub fn rename(store: &LocalStore, path: &str, suffix: &str) -> Result<String> {
    let mut name = original_path(path).to_string();
    loop {
        let target = format!("{name}{suffix}");
        if target == path || store.rename_if_free(path, &target)? {
            return Ok(target);
        }
        name = with_next_file_id(&name);
    }
}
