//! The worker that removes files from disk once nobody reads them any more.

use crossbeam_channel::{Receiver, bounded};

use crate::catalog::CatalogTransaction;
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::PurgeMessage;
use crate::state::EngineState;
use crate::worker::watch_queue;

/// The number of files whose removals may share their directory syncs.
const MAX_BATCH_FILES: usize = 1024;

/// Removes files until it is stopped. Files left over stay listed as garbage in the catalog until the next startup.
pub(crate) fn purge_loop(state: &EngineState, queue: &Receiver<PurgeMessage>) {
    let mut is_stopped = false;
    while !is_stopped {
        watch_queue(queue).ready();
        let _job = state.worker_gate.begin_job();

        let mut files = Vec::new();
        let mut barriers = Vec::new();
        for message in queue.try_iter().take(MAX_BATCH_FILES) {
            match message {
                PurgeMessage::File(file) => files.push(*file),
                PurgeMessage::Barrier(barrier) => barriers.push(barrier),
                PurgeMessage::Stop => is_stopped = true,
            }
        }

        for file in state.data_files.discard(files.iter()) {
            if let Err(error) = forget(state, file) {
                tracing::warn!(%error, "the record of a removed file stays until the next start");
            }
        }
        drop(barriers);
    }
}

/// A place in the purger's queue. It does not keep the engine open, so a wait for it delays no stop.
#[must_use]
pub struct PurgeBarrier(Receiver<()>);

impl PurgeBarrier {
    pub(crate) fn new(state: &EngineState) -> Self {
        let (barrier, passed) = bounded(0);
        // If the purger has ended, the error contains the barrier, which is dropped with it.
        drop(state.inventory.purge.send(PurgeMessage::Barrier(barrier)));
        Self(passed)
    }

    /// Waits until the purger is done with the files that were queued before, or has ended.
    pub fn wait(self) {
        let _disconnected = self.0.recv();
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
