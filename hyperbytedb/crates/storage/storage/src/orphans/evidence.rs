//! Decides whether an orphan is a copy. Does no I/O.

use std::collections::HashSet;

use crate::clock::Version;
use crate::ids::WalId;
use crate::parquet::origin::{FileOrigin, FlushedEntries, InputFile, Sources};

/// The sources of points that a start has, before any worker changes them.
pub(crate) struct Evidence {
    pub wal_id: WalId,
    /// The flushed position of the catalog.
    pub flushed: u64,
    /// The position and the version of each entry that was replayed, in order.
    pub replayed: Vec<(u64, Version)>,
    /// The files of the catalog, without the missing ones.
    pub files: HashSet<InputFile>,
}

impl Evidence {
    /// Returns true if the node has everything that a file was made from.
    pub fn proves_copy(&self, origin: &FileOrigin) -> bool {
        match &origin.sources {
            Sources::Flush(entries) => origin.wal_id == self.wal_id && self.has_replayed(entries),
            Sources::Compaction { inputs, .. } => {
                inputs.iter().all(|input| self.files.contains(input))
            }
        }
    }

    /// Returns true if an earlier start's proof still holds, although its sources have moved into other files. It does
    /// not if the WAL was lost before its entries were flushed, or beside an older catalog.
    pub fn upholds_copy(&self, origin: &FileOrigin) -> bool {
        let has_moved_on = match &origin.sources {
            Sources::Flush(entries) => entries.through <= self.flushed,
            Sources::Compaction { flushed, .. } => *flushed <= self.flushed,
        };
        origin.wal_id == self.wal_id && has_moved_on
    }

    fn has_replayed(&self, entries: &FlushedEntries) -> bool {
        let count_through = |end: u64| {
            self.replayed
                .partition_point(|(position, _)| *position <= end)
        };

        self.replayed
            .get(count_through(entries.after)..count_through(entries.through))
            .is_some_and(|replayed| {
                replayed.len() as u64 == entries.count
                    && replayed.last() == Some(&(entries.through, entries.version))
            })
    }
}
