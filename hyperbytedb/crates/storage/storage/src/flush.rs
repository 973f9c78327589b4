//! The flush: writes everything that is in memory at one position of the WAL into files.
//!
//! A flush freezes all memtables at one position, merges the runs of each table a few series at a time, and writes
//! files that are split by time. One catalog transaction then records the files, the new series and columns, and the
//! position. Only after that transaction may the WAL be truncated.
//!
//! If a file cannot be written, the flush removes the files that it has written so far. The points stay in memory and
//! in the WAL, the health check reports the error, and the flush is retried. If the transaction fails, the files
//! stay, since it may have reached the disk. No further flush begins until the next start has read the catalog.

mod commit;
mod freeze;
mod helper_thread;
pub(crate) mod merger;
mod new_series;
mod pieces;
pub(crate) mod schedule;
pub(crate) mod truncate;
pub(crate) mod worker;
mod write;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::catalog::file::FileEntry;
use crate::config::SyncPolicy;
use crate::disk::free_bytes;
use crate::error::{Result, StorageError};
use crate::flush::freeze::FrozenTable;
use crate::parquet::origin::FileOrigin;
use crate::state::EngineState;

/// A flush of at least this many tables writes them in parallel, with `FLUSH_THREADS` threads.
const MIN_TABLES_FOR_PARALLEL_FLUSH: usize = 8;
const FLUSH_THREADS: usize = 4;

/// The disk space that must be left after the files are written, because the catalog often shares their disk.
const COMMIT_SPACE_BYTES: u64 = 1 << 20;

/// Flushes everything that is in memory now and truncates the WAL.
///
/// # Errors
/// When a file or the catalog cannot be written; memory and WAL then stay as they are.
pub(crate) fn flush_all(state: &EngineState) -> Result<()> {
    let _guard = state.flush.running.lock();
    let started = state.monotonic.now();
    let result = tracing::debug_span!("flush").in_scope(|| flush_locked(state));
    crate::metrics::record_flush(state.elapsed_since(started), result.is_ok());
    state
        .flush
        .has_failed
        .store(result.is_err(), Ordering::Relaxed);
    if result.is_err() {
        // Restart the age timer of the unflushed points, so that the flush is retried.
        let now = state.monotonic.now();
        state.flush.oldest_unflushed.lock().get_or_insert(now);
    }
    *state.flush.error.lock() = result.as_ref().err().map(ToString::to_string);
    state.flush.done.notify_waiters();
    state.compaction.signal.notify();
    result
}

fn flush_locked(state: &EngineState) -> Result<()> {
    state.catalog.check_writable()?;
    state.check_flush_target()?;
    let (wal_state, frozen) = freeze::freeze(state);
    if state.replication.source.is_some() && state.config.sync != SyncPolicy::Always {
        sync_for_peers(state)?;
    }

    let written = write_all(state, frozen, &wal_state.origin)?;
    let files: Vec<&FileEntry> = written.iter().flat_map(|(_, files)| files).collect();
    if let Err(error) = prepare_commit(state, &files) {
        state.data_files.discard(files.into_iter());
        return Err(error);
    }

    commit::commit(state, &wal_state, &written)?;
    if state.wal.check_writable().is_err() {
        // A failed WAL stays as it is. The next start skips its flushed entries, and numbers new ones after them.
        return Ok(());
    }
    truncate::truncate(state)
}

/// Other nodes must still be able to get the flushed points from the WAL, so its entries become durable first. That is
/// pointless if the WAL was replaced: its successor has another id, and tells them of a gap.
fn sync_for_peers(state: &EngineState) -> Result<()> {
    match state.sync_wal() {
        Err(_) if !state.is_wal_in_place()? => Ok(()),
        result => result,
    }
}

/// Makes the names of new files durable, and fails if their commit would. Until it is tried, they can still be removed.
fn prepare_commit(state: &EngineState, files: &[&FileEntry]) -> Result<()> {
    let data_dir = &state.config.data_dir;
    if !files.is_empty() && free_bytes(data_dir).is_ok_and(|free| free < COMMIT_SPACE_BYTES) {
        let cause = "the new files leave no space to record them";
        return Err(StorageError::io("cannot flush to", data_dir, cause));
    }

    let names = files.iter().map(|file| file.path.as_str());
    state.data_files.store().sync_directories(names)?;
    state.check_flush_target()?;
    state.catalog.check_writable()
}

/// Writes the files of all tables.
fn write_all(
    state: &EngineState,
    frozen: Vec<FrozenTable>,
    origin: &FileOrigin,
) -> Result<Vec<(FrozenTable, Vec<FileEntry>)>> {
    let next_index = AtomicUsize::new(0);
    let has_failed = AtomicBool::new(false);
    let results: Vec<Mutex<Result<Vec<FileEntry>>>> =
        frozen.iter().map(|_| Mutex::new(Ok(Vec::new()))).collect();

    let write_tables = || {
        while !has_failed.load(Ordering::Relaxed) {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            let Some(frozen) = frozen.get(index) else {
                return;
            };
            let result = write::write_frozen(state, frozen, origin);
            has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
            *results[index].lock() = result;
        }
    };

    // Use several threads, since writing many small files mostly waits for the disk.
    if frozen.len() >= MIN_TABLES_FOR_PARALLEL_FLUSH {
        std::thread::scope(|scope| {
            for _ in 0..FLUSH_THREADS {
                scope.spawn(write_tables);
            }
        });
    } else {
        write_tables();
    }

    let results = results.into_iter().map(Mutex::into_inner);
    let mut written = Vec::with_capacity(frozen.len());
    let mut outcome = Ok(());
    for (frozen, result) in frozen.into_iter().zip(results) {
        match result {
            Ok(files) => written.push((frozen, files)),
            Err(error) => outcome = Err(error),
        }
    }

    match outcome {
        Ok(()) => Ok(written),
        Err(error) => {
            state
                .data_files
                .discard(written.iter().flat_map(|(_, files)| files));
            Err(error)
        }
    }
}
