//! The storage side of anti-entropy: digests that replicas compare, and the rows that they exchange where the digests
//! differ. The replicator's module `anti_entropy` runs the protocol.
//!
//! # Digests
//!
//! Replicas flush and compact independently, so their files differ even when their data is the same, and file checksums
//! cannot be compared. Instead, each visible value is hashed with its series, field, timestamp and version. A digest is
//! the count and the sum of these hashes. Addition ignores order and grouping, so a digest does not depend on how
//! values are split into files, and the digest of a long time range (a `DigestCell`) is the sum of its hourly digests.
//!
//! Digests cover only files. Points in memory are usually still being replicated and would show up as false
//! differences, so their hours are reported as busy, and routine comparisons skip them.
//!
//! Computing a digest reads every value, so digests are cached. The cache key is derived from the files and tombstones
//! that a digest depends on. If a file shares its hours with no other file, its digests are also stored in the catalog,
//! so that they survive a restart. A tombstone that matches none of a file's series leaves both valid.
//!
//! # Repair
//!
//! Rows travel as WAL entries that keep the version of each value. The receiver commits, flushes and merges them like
//! any other write; there is no second way into the data files. A repair is thus idempotent, cannot replace a newer
//! value, and cannot undo a delete. Files are verified against their checksums before their rows are hashed or sent, so
//! that corruption does not spread to other nodes.

mod cells;
mod chunks;
mod rows;
mod spans;
mod stored_digests;

pub use cells::{DigestCell, DigestQuery};
pub(crate) use cells::{busy_hours, digest_cells, series_digests};
pub(crate) use rows::visit_rows;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use points::TimeSpan;
use points::calendar::HOUR_NS;

use crate::error::Result;
use crate::files::FileHandle;
use crate::quarantine;
use crate::read::file_tombstones::matching_tombstones;
use crate::read::point_batch::CHUNK_LIMITS;
use crate::read::series_merge::{KeyFilter, SeriesMergeSpec, SeriesMerger};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::column_list::ColumnList;
use crate::table::tombstone::DatabaseTombstone;

/// Converts an inclusive range of hours to a time range in nanoseconds.
fn hours_to_time_range(hours: (i64, i64)) -> TimeSpan {
    let end = hours.1.saturating_add(1).saturating_mul(HOUR_NS);
    TimeSpan::new(hours.0.saturating_mul(HOUR_NS), end.saturating_sub(1))
}

/// A snapshot of a table's files and tombstones.
pub(crate) struct FlushedTable<'a> {
    state: &'a EngineState,
    table: &'a Table,
    files: Vec<Arc<FileHandle>>,
    columns: ColumnList,
    tombstones: Vec<Arc<DatabaseTombstone>>,
    /// Keeps a request from waiting for an unreachable bucket once for each file.
    has_unreadable_footer: AtomicBool,
}

impl<'a> FlushedTable<'a> {
    pub fn new(table: &'a Table, state: &'a EngineState) -> Self {
        let inner = table.read();
        let tombstones = inner
            .tombstones
            .iter()
            .filter(|tombstone| {
                inner
                    .files
                    .iter()
                    .any(|file| tombstone.applies_to_file(file))
            })
            .map(|tombstone| tombstone.definition.clone())
            .collect();
        // Nodes compare and exchange values as they were written, without casts.
        let (columns, _) = inner.read_columns();
        Self {
            state,
            table,
            files: inner.files.clone(),
            columns,
            tombstones,
            has_unreadable_footer: AtomicBool::new(false),
        }
    }

    /// Merges the rows of `files` in a time range (nanoseconds, both ends included).
    fn merge_rows<'w>(
        &'w self,
        files: &'w [Arc<FileHandle>],
        time_range: TimeSpan,
        key_filter: Option<KeyFilter<'w>>,
    ) -> Result<SeriesMerger<'w>> {
        SeriesMerger::new(SeriesMergeSpec {
            filter: key_filter,
            ..self.merge_spec(files, time_range)
        })
    }

    fn merge_spec<'w>(
        &'w self,
        files: &'w [Arc<FileHandle>],
        time_range: TimeSpan,
    ) -> SeriesMergeSpec<'w> {
        SeriesMergeSpec {
            data_files: &self.state.data_files,
            files,
            runs: &[],
            filter: None,
            columns: &self.columns,
            tombstones: &self.tombstones,
            time: time_range,
            max_rows: CHUNK_LIMITS.0,
            max_bytes: CHUNK_LIMITS.1,
        }
    }

    /// The sequence numbers of the tombstones that may hide points of a file.
    fn tombstone_seqs(&self, file: &FileHandle) -> Vec<u64> {
        if !self.has_unreadable_footer.load(Ordering::Relaxed)
            && let Ok(seqs) = matching_tombstones(&self.state.data_files, file, &self.tombstones)
        {
            return seqs;
        }

        // In doubt all count. Computing the digests then reports the error, if it lasts.
        self.has_unreadable_footer.store(true, Ordering::Relaxed);
        self.tombstones
            .iter()
            .filter(|tombstone| tombstone.applies_to_file(file))
            .map(|tombstone| tombstone.tombstone.seq)
            .collect()
    }

    /// Fails if any of the files is corrupt, so that wrong values do not spread to other nodes.
    fn verify(&self, files: &[Arc<FileHandle>]) -> Result<()> {
        let mut files = files.iter();
        files.try_for_each(|file| quarantine::verify(self.state, file))
    }

    /// The files that may have rows in a time range.
    fn files_within(&self, time_range: TimeSpan) -> Vec<Arc<FileHandle>> {
        let overlaps = |file: &&Arc<FileHandle>| file.time_span().overlaps(time_range);
        self.files.iter().filter(overlaps).cloned().collect()
    }
}
