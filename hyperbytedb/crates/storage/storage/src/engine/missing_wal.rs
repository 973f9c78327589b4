//! Startup without the WAL that has the latest points, because it was removed or its disk is not mounted.
//!
//! The node starts, as it does with a corrupt WAL. A member fetches the points from its peers. A single node leaves a file,
//! and fails its health check until the owner removes that. The file lies in the WAL's directory, so it disappears when
//! the right disk is mounted there.

use std::fs::File;
use std::path::PathBuf;

use plumbing::files::is_visible;

use crate::catalog::CatalogTransaction;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// The name of that file.
pub const MISSING_WAL_FILE: &str = "wal-was-missing";

/// Reports a loss if the catalog's own WAL had entries after `flushed`. Call it before the catalog adopts another WAL.
///
/// # Errors
/// When the catalog cannot be used, or the file cannot be created.
pub(super) fn report_unflushed(state: &EngineState, flushed: u64) -> Result<()> {
    if state.catalog.wal_reached()? <= flushed {
        return Ok(());
    }

    tracing::error!(
        after_ms = state.catalog.flush_position()?.version.millis(),
        "the WAL is missing from storage.wal_dir, and with it the writes since the last flush. If its disk is not \
         mounted, stop the node and mount it"
    );
    if state.replication.source.is_some() {
        let transaction = CatalogTransaction::default();
        return state
            .replication
            .commit_loss(&state.catalog, transaction, |missing| {
                missing.anywhere = true;
            });
    }

    let directory = &state.config.wal_dir;
    let path = directory.join(MISSING_WAL_FILE);
    File::create(&path)
        .and_then(|_| File::open(directory)?.sync_all())
        .map_err(|error| StorageError::io("cannot create file", path, error))
}

impl Engine {
    /// The file which says that this single node has started without unflushed points, until its owner removes it.
    #[must_use]
    pub fn missing_wal_file(&self) -> Option<PathBuf> {
        let path = self.state.config.wal_dir.join(MISSING_WAL_FILE);
        is_visible(&path).then_some(path)
    }
}
