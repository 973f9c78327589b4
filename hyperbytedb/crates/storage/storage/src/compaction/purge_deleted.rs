//! Removes deleted points from files, so that reads need not skip them and their tombstones can be removed.

use std::sync::Arc;

use crate::compaction::picker::{CompactionJob, CompactionKind, OutputLayout};
use crate::compaction::rewrite::CompactionError;
use crate::file_records::update_record;
use crate::files::{FileHandle, TimeSlot};
use crate::read::file_tombstones::has_deleted_points;
use crate::state::EngineState;
use crate::table::Table;
use crate::table::early_purge::is_small;
use crate::table::tombstone::DatabaseTombstone;

/// The delay after the last delete before files are checked, in milliseconds. Deletes tend to come in bursts.
const PURGE_DELAY_MS: u64 = 600_000;
/// The maximum delay after the first delete, in milliseconds. It applies even if later deletes have replaced that one.
const MAX_PURGE_DELAY_MS: u64 = 3_600_000;

/// The next step in purging deleted points from a file.
pub(crate) enum PurgeAction {
    /// No tombstone up to this sequence number hides anything in the file.
    MarkClean(Arc<FileHandle>, u64),
    /// The file must be rewritten.
    Rewrite(CompactionJob),
}

/// Finds the next file in which a delete may hide points. Returns `None` if there is none, or if the last delete is too
/// recent, unless the file is small and its table has an early purge.
///
/// # Errors
/// When a file is missing or corrupt.
pub(crate) fn next_action(
    state: &EngineState,
    table: &Table,
    skip_delay: bool,
) -> Result<Option<PurgeAction>, CompactionError> {
    let corrupt_paths = state.compaction.excluded_files(state.monotonic.now());
    let now_ms = state.clock.now_ms();

    let is_due = |file: &FileHandle, tombstones: &[Arc<DatabaseTombstone>]| {
        let delete_times = tombstones
            .iter()
            .map(|tombstone| tombstone.tombstone.version.millis());
        let Some(first) = delete_times.clone().min() else {
            return false;
        };
        let Some(last) = delete_times.max() else {
            return false;
        };
        let since = file.record_delete(first);
        skip_delay
            || now_ms.saturating_sub(last) >= PURGE_DELAY_MS
            || now_ms.saturating_sub(since) >= MAX_PURGE_DELAY_MS
    };

    let (file, tombstones, newest_seq) = {
        let inner = table.read();
        let tombstones_for = |file: &Arc<FileHandle>| -> Vec<Arc<DatabaseTombstone>> {
            let tombstones = inner.tombstones.iter().map(|entry| &entry.definition);
            let tombstones = tombstones.filter(|tombstone| tombstone.applies_to_file(file));
            tombstones.cloned().collect()
        };
        inner.begin_early_purge_if_due(state.monotonic.now());
        let early_seq = inner.early_purges.covered_seq();
        let is_due_early = |file: &FileHandle, tombstones: &[Arc<DatabaseTombstone>]| {
            is_small(file)
                && tombstones
                    .iter()
                    .any(|tombstone| Some(tombstone.tombstone.seq) <= early_seq)
        };

        let mut readable = inner
            .files
            .iter()
            .filter(|file| !corrupt_paths.contains(&file.path));
        let candidate = readable.find_map(|file| {
            let tombstones = tombstones_for(file);
            (is_due(file, &tombstones) || is_due_early(file, &tombstones))
                .then(|| (file.clone(), tombstones))
        });
        let Some((file, tombstones)) = candidate else {
            return Ok(None);
        };
        (file, tombstones, inner.tombstones.newest_seq())
    };

    let needs_rewrite = has_deleted_points(&state.data_files, &file, &tombstones)
        .map_err(|error| CompactionError::unreadable(vec![file.path.clone()], error))?;
    if !needs_rewrite {
        return Ok(Some(PurgeAction::MarkClean(file, newest_seq)));
    }
    Ok(Some(PurgeAction::Rewrite(rewrite_job(state, table, &file))))
}

/// The job that rewrites one file by itself.
pub(crate) fn rewrite_job(state: &EngineState, table: &Table, file: &FileHandle) -> CompactionJob {
    let partition_ns = state.partition_ns(&table.stored_name);
    let slot = TimeSlot::containing(file.time_span(), partition_ns);
    CompactionJob {
        kind: CompactionKind::Purge,
        inputs: vec![file.id],
        layout: OutputLayout::single_file(slot, partition_ns),
        keeps_versions: file.has_versions,
    }
}

/// Records in the catalog that tombstones up to sequence number `seq` hide nothing in the file.
pub(crate) fn mark_clean(
    state: &EngineState,
    table: &Table,
    file: &Arc<FileHandle>,
    seq: u64,
) -> Result<(), CompactionError> {
    // No fsync is needed: the tombstones are removed by a later transaction, so this record becomes durable first. If a
    // crash loses both, the file is checked again.
    if update_record(state, table, file, Some(seq))? {
        Ok(())
    } else {
        Err(CompactionError::InputsChanged)
    }
}
