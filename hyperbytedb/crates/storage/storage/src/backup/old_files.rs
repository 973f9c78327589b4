//! Tells apart the files in a node's old directories, for a merge that reads them. Nothing here writes to them.

use std::collections::HashSet;
use std::path::Path;

use super::recover::UNREADABLE_SUFFIX;
use crate::catalog::Catalog;
use crate::compaction::set_aside::UNTRUSTED_SUFFIX;
use crate::error::Result;
use crate::files::{EVICTED_SUFFIX, LocalStore};
use crate::orphans::name::{COPY_SUFFIX, KEPT_SUFFIX, is_finished_data_file};
use crate::quarantine::QUARANTINE_SUFFIX;

/// What the name of a data file says about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OldFileKind {
    /// A catalog may list it.
    Ordinary,
    /// An orphan whose points the node had elsewhere.
    Duplicate,
    /// A `.kept` orphan, or an `.untrusted` file.
    SetAside,
    /// A node or a rebuild has found it corrupt.
    Corrupt,
    /// The marker of a file that is only in S3.
    Evicted,
}

/// A file in a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldFile {
    /// Relative to the data directory.
    pub path: String,
    pub kind: OldFileKind,
}

impl OldFile {
    /// The path without the suffix that a rebuild would not read, or that marks an eviction.
    #[must_use]
    pub fn data_path(&self) -> &str {
        [UNTRUSTED_SUFFIX, EVICTED_SUFFIX]
            .iter()
            .find_map(|suffix| self.path.strip_suffix(suffix))
            .unwrap_or(&self.path)
    }
}

/// Lists the data files below a directory, sorted by their paths. Unfinished files are left out.
///
/// # Errors
/// When the directory, or one within it, cannot be read.
pub fn list_old_files(data_dir: &Path) -> Result<Vec<OldFile>> {
    let listing = LocalStore::open_read_only(data_dir)?.listing()?;
    listing.check_readable(listing.others().iter().filter_map(|path| path.to_str()))?;
    let evicted = listing.evicted_files();

    let mut files: Vec<OldFile> = listing
        .paths()
        .filter_map(|path| {
            Some(OldFile {
                path: path.to_string(),
                kind: classify(path, &evicted)?,
            })
        })
        .collect();
    files.sort_unstable_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

/// Returns true if a merge reads a file only with `--set-aside`.
#[must_use]
pub fn is_set_aside(path: &str) -> bool {
    path.ends_with(KEPT_SUFFIX) || path.ends_with(UNTRUSTED_SUFFIX)
}

fn classify(path: &str, evicted: &HashSet<String>) -> Option<OldFileKind> {
    if let Some(file) = path.strip_suffix(EVICTED_SUFFIX) {
        evicted.contains(file).then_some(OldFileKind::Evicted)
    } else if is_set_aside(path) {
        Some(OldFileKind::SetAside)
    } else if path.ends_with(COPY_SUFFIX) {
        Some(OldFileKind::Duplicate)
    } else if path.ends_with(QUARANTINE_SUFFIX) || path.ends_with(UNREADABLE_SUFFIX) {
        Some(OldFileKind::Corrupt)
    } else {
        is_finished_data_file(path).then_some(OldFileKind::Ordinary)
    }
}

/// The paths that a catalog knows, as live files or as garbage. `scratch` is an empty directory for temporary files.
///
/// # Errors
/// When the catalog cannot be read.
pub fn cataloged_paths(meta_dir: &Path, scratch: &Path) -> Result<HashSet<String>> {
    let paths = Catalog::open_read_only(meta_dir, scratch)?.file_paths()?;
    Ok(paths.into_iter().collect())
}
