//! The worker that removes files from disk once nobody reads them any more.

use std::iter::once;

use crossbeam_channel::Receiver;

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::PurgeMessage;
use crate::state::EngineState;

/// The number of files whose removals may share their directory syncs.
const MAX_BATCH_FILES: usize = 1024;

/// Removes files until it is stopped. Files left over stay listed as garbage in the catalog until the next startup.
pub(crate) fn purge_loop(state: &EngineState, queue: &Receiver<PurgeMessage>) {
    let mut is_stopped = false;
    while !is_stopped && let Ok(first) = queue.recv() {
        let mut files = Vec::new();
        for message in once(first).chain(queue.try_iter()).take(MAX_BATCH_FILES) {
            match message {
                PurgeMessage::File(file) => files.push(*file),
                PurgeMessage::Stop => is_stopped = true,
            }
        }

        for file in state.data_files.discard(files.iter()) {
            if let Err(error) = forget(state, file) {
                tracing::warn!(%error, "the record of a removed file stays until the next start");
            }
        }
    }
}

/// The removal must be durable: without its record, a file that came back would be an orphan that stays for good.
fn forget(state: &EngineState, file: &FileEntry) -> Result<()> {
    state.summaries.remove(file)?;
    let mut changes = CatalogTransaction::default();
    changes.remove_garbage(file);
    // Losing this change in a crash is harmless: the next startup finds that the file is already gone.
    state.catalog.commit_without_sync(changes)
}
