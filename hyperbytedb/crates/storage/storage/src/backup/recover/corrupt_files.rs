//! Finds the corrupt files of the old catalog that a rebuild can do without.

use std::collections::HashMap;

use super::old_catalog::OldCatalog;
use crate::damage::coverage::{TableFile, covered_files};
use crate::damage::find_damage;
use crate::error::Result;
use crate::files::DirectoryListing;
use crate::orphans::name::is_finished_data_file;
use crate::parquet::access::DataFiles;
use crate::wal::Wal;

/// The files on the disk that have the wrong length, or that the node has found corrupt.
#[derive(Default)]
pub(super) struct CorruptFiles {
    /// By path, what is wrong with those that the WAL or the files which they have replaced cover.
    pub covered: HashMap<String, String>,
    /// The number of the others, which only `repair` can mend.
    pub uncovered_count: usize,
}

impl CorruptFiles {
    /// # Errors
    /// When the WAL or a covered file cannot be read.
    pub fn find(
        data: &DataFiles,
        listing: &DirectoryListing,
        old: &OldCatalog,
        wal: &Wal,
    ) -> Result<Self> {
        let suspects: Vec<TableFile<'_>> = old
            .files
            .values()
            .filter(|(_, file)| {
                listing
                    .length(&file.path)
                    .is_some_and(|length| length != file.bytes || old.corrupt.contains(&file.path))
            })
            .map(|(table, file)| (table, file))
            .collect();

        // A node with evicted files cannot rebuild its catalog.
        let candidates = if listing.evicted_files().is_empty() {
            let unlisted: Vec<&str> = listing
                .paths()
                .filter(|path| is_finished_data_file(path) && !old.files.contains_key(*path))
                .collect();
            covered_files(wal, &old.removals()?, data, &suspects, &unlisted)?
        } else {
            Vec::new()
        };

        let mut covered = HashMap::new();
        for file in &candidates {
            // The owner may have put the file back since the node recorded it.
            if let Some(damage) = find_damage(data, file, true)? {
                covered.insert(file.path.clone(), damage.reason);
            }
        }
        Ok(Self {
            covered,
            uncovered_count: suspects.len() - candidates.len(),
        })
    }
}
