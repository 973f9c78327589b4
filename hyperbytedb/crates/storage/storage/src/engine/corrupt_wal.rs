//! Startup with a corrupt WAL: the readable entries are replayed, and the missing ones are reported.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

use rocksdb_files::CORRUPT_COPY_SUFFIX;

use crate::catalog::CatalogTransaction;

use crate::config::SyncPolicy;
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// The entries that are missing in the middle of the WAL.
#[derive(Debug, Default)]
pub(super) struct MissingEntries {
    count: u64,
    /// The last entry before the first gap, and the next one after the last gap.
    bounds: Option<(EntryPosition, EntryPosition)>,
}

/// An entry of the WAL: its number, and the time when it was created in milliseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub(super) struct EntryPosition {
    pub sequence: u64,
    pub millis: u64,
}

impl MissingEntries {
    /// Records that `next` was read after `last`.
    pub fn record_step(&mut self, last: EntryPosition, next: EntryPosition) {
        let missing = next.sequence.saturating_sub(last.sequence + 1);
        if missing > 0 {
            self.count += missing;
            let first = self.bounds.map_or(last, |(first, _)| first);
            self.bounds = Some((first, next));
        }
    }
}

/// Reports lost entries after the replay. A corrupt WAL file is copied when the WAL is opened, so the loss is detected
/// even if a command or an interrupted startup opened it first. A cluster node fetches the missing entries from its
/// peers.
///
/// # Errors
/// When the directory of the WAL cannot be read, or the catalog cannot be written.
pub(super) fn report(state: &EngineState, missing: &MissingEntries) -> Result<()> {
    let copies = corrupt_copies(state)
        .map_err(|error| StorageError::io("cannot list directory", &state.config.wal_dir, error))?;
    if copies.is_empty() {
        return Ok(());
    }
    let (first, next) = missing.bounds.unzip();
    tracing::error!(
        entries = missing.count,
        after = first.map(|entry| entry.sequence),
        after_ms = first.map(|entry| entry.millis),
        before = next.map(|entry| entry.sequence),
        before_ms = next.map(|entry| entry.millis),
        ?copies,
        "the WAL is corrupt, or was at an earlier startup: the missing entries, and possibly its last ones, \
         cannot be read"
    );
    let lost = &state.wal_entries_lost;
    lost.store(missing.count, Ordering::Relaxed);
    if needs_operator(state) {
        return Ok(());
    }
    if state.replication.source.is_some() {
        let transaction = CatalogTransaction::default();
        state
            .replication
            .commit_loss(&state.catalog, transaction, |missing| {
                missing.anywhere = true
            })?;
    }
    for copy in copies {
        std::fs::remove_file(&copy)
            .map_err(|error| StorageError::io("cannot remove", &copy, error))?;
    }
    Ok(())
}

/// Returns true if an operator must acknowledge the loss: no peer can supply the entries, and the sync policy promised
/// durability.
fn needs_operator(state: &EngineState) -> bool {
    state.replication.source.is_none() && state.config.sync == SyncPolicy::Always
}

/// Returns the saved copy of a corrupt WAL file if no peer can supply the lost entries. The copy is kept until an
/// operator removes it.
pub(super) fn retained_copy(state: &EngineState) -> Option<PathBuf> {
    let copies = needs_operator(state).then(|| corrupt_copies(state));
    copies?.ok()?.into_iter().next()
}

fn corrupt_copies(state: &EngineState) -> io::Result<Vec<PathBuf>> {
    let mut copies = Vec::new();
    for entry in std::fs::read_dir(&state.config.wal_dir)? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(CORRUPT_COPY_SUFFIX) {
            copies.push(path);
        }
    }
    Ok(copies)
}
