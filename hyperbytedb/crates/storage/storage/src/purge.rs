//! The worker that removes files from disk once nobody reads them any more.

use crossbeam_channel::Receiver;

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::PurgeMessage;
use crate::state::EngineState;

/// Removes files until it is stopped. Files left over stay listed as garbage in the catalog until the next startup.
pub(crate) fn purge_loop(state: &EngineState, files: &Receiver<PurgeMessage>) {
    while let Ok(PurgeMessage::File(file)) = files.recv() {
        if let Err(error) = purge(state, &file) {
            tracing::warn!(%error, "cannot remove file; it stays until the next start");
        }
    }
}

fn purge(state: &EngineState, file: &FileEntry) -> Result<()> {
    state.data_files.remove(file)?;
    state.summaries.remove(file)?;
    let mut changes = CatalogTransaction::default();
    changes.remove_garbage(file);
    // Losing this change in a crash is harmless: the next startup finds that the file is already gone.
    state.catalog.prepare(changes)
}
