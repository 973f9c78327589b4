//! Finds orphaned files, and catalog records whose file is missing.

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::{CatalogRecords, Inspector};
use crate::error::Result;
use crate::orphans::name::{COPY_SUFFIX, original_path};

/// How long a new file may be absent from the catalog while the other files of its flush are written.
const GRACE_PERIOD: Duration = Duration::from_secs(600);

/// The differences between disk and catalog.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct OrphanReport {
    /// Orphaned files. The next start renames them.
    pub orphans: Vec<String>,
    /// The size of the orphaned files in bytes.
    pub bytes: u64,
    /// Orphaned files that a start has renamed.
    #[serde(rename = "aside")]
    pub renamed: Vec<String>,
    /// Those of the renamed ones that are not known to be copies, and so stay for good.
    pub kept: Vec<String>,
    /// Files so recent that they may be about to enter the catalog.
    #[serde(rename = "young")]
    pub recent: Vec<String>,
    /// Files that are in the catalog but not on disk: their points are lost.
    pub missing: Vec<String>,
}

impl Inspector {
    /// Compares the data directory with the catalog.
    ///
    /// # Errors
    /// When one of them cannot be read.
    pub fn orphans(&self) -> Result<OrphanReport> {
        // List the disk first. A file that is being written is then either in the catalog or reported as recent.
        let mut on_disk = self.store.listing()?;
        let records = CatalogRecords::load(&self.open_catalog()?)?;
        let cataloged: HashSet<&str> = records.paths().collect();
        let garbage: HashSet<&str> = records.garbage.iter().map(String::as_str).collect();
        on_disk.check_readable(records.paths())?;
        on_disk.adopt_spellings(cataloged.union(&garbage).copied());

        let mut report = OrphanReport::default();
        for path in on_disk.paths().map(str::to_string) {
            if original_path(&path) != path {
                if !path.ends_with(COPY_SUFFIX) {
                    report.kept.push(path.clone());
                }
                report.renamed.push(path);
                continue;
            }
            let is_data = path.ends_with(".parquet") || path.ends_with(".parquet.tmp");
            if !is_data || cataloged.contains(path.as_str()) || garbage.contains(path.as_str()) {
                continue;
            }

            // The file may have been removed meanwhile.
            let Ok(metadata) = std::fs::metadata(self.store.path(&path)) else {
                continue;
            };
            let modified = metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH);
            // A file with a time in the future also counts as recent.
            if modified.elapsed().is_ok_and(|age| age >= GRACE_PERIOD) {
                report.bytes += metadata.len();
                report.orphans.push(path);
            } else {
                report.recent.push(path);
            }
        }

        let exists =
            |path: &&str| self.store.path(path).is_file() || self.store.has_eviction_marker(path);
        let missing: Vec<&str> = cataloged
            .iter()
            .filter(|path| !exists(path))
            .copied()
            .collect();
        if !missing.is_empty() {
            // Reload the catalog, because a missing file may just have been compacted away.
            let records = CatalogRecords::load(&self.open_catalog()?)?;
            let cataloged: HashSet<&str> = records.paths().collect();
            let missing = missing.into_iter().filter(|path| cataloged.contains(path));
            report.missing = missing.map(ToString::to_string).collect();
        }

        report.orphans.sort_unstable();
        report.renamed.sort_unstable();
        report.kept.sort_unstable();
        report.recent.sort_unstable();
        report.missing.sort_unstable();
        Ok(report)
    }
}
