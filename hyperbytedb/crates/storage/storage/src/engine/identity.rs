//! Pairs the catalog with its WAL at a start.
//!
//! The catalog's flushed position means nothing in another WAL, whose entries up to there would be discarded unread.
//! Such a WAL appears if its disk was mounted late, so that the node has run with a new one in between.

use std::iter::once;
use std::sync::Arc;

use crate::catalog::{CatalogIdentity, CatalogTransaction};
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::ids::{CatalogId, WalId};
use crate::state::EngineState;
use crate::wal::Wal;

/// Which catalog the entries of a WAL were written beside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WalPairing {
    SameCatalog,
    /// The catalog was replaced or rebuilt, so the watermarks in the entries do not apply to it.
    OtherCatalog,
}

/// Reads the ids of the catalog and the WAL, and creates missing ones.
///
/// # Errors
/// When a single node finds entries in another WAL than its catalog names. Both keep their contents then.
pub(super) fn load_or_create_identity(state: &EngineState, flushed: u64) -> Result<WalPairing> {
    let stored = state.catalog.identity()?;
    let mut wal_id = state.wal.id()?;
    let is_wal_empty = state.wal.last().is_none();

    if let Some(stored) = stored
        && Some(stored.wal_id) != wal_id
        && !is_wal_empty
    {
        if state.replication.source.is_some() {
            keep_copy(state, wal_id)?;
        } else if wal_id.is_none() && may_adopt_wal(state, flushed)? {
            state.wal.set_id(stored.wal_id)?;
            wal_id = Some(stored.wal_id);
        } else {
            let path = state.config.wal_dir.clone();
            return Err(StorageError::ForeignWal { path });
        }
    }

    let identity = match stored {
        Some(stored) if Some(stored.wal_id) == wal_id => stored,
        _ => create_identity(state, stored)?,
    };
    *state.identity.write() = identity;

    if stored.map(|stored| stored.wal_id) == wal_id || is_wal_empty {
        Ok(WalPairing::SameCatalog)
    } else {
        Ok(WalPairing::OtherCatalog)
    }
}

/// A bad sector may cost a WAL its id. The node goes on with it if it knows the catalog, or if all of it is replayed.
fn may_adopt_wal(state: &EngineState, flushed: u64) -> Result<bool> {
    Ok(state.catalog.is_complete() || state.wal.first_retained()? > Some(flushed))
}

fn create_identity(
    state: &EngineState,
    stored: Option<CatalogIdentity>,
) -> Result<CatalogIdentity> {
    if stored.is_some() {
        tracing::warn!(
            "the WAL in storage.wal_dir does not belong to the catalog: points that were not in a file yet are lost, \
             unless other nodes have them"
        );
    }

    // A catalog that lost its WAL keeps its id. It gets a new id if the WAL belongs to another catalog.
    let is_wal_empty = state.wal.last().is_none();
    let catalog_id = match stored {
        Some(stored) if is_wal_empty => stored.catalog_id,
        _ => CatalogId::random(),
    };
    let wal_id = WalId::random();
    state.wal.set_id(wal_id)?;

    let identity = CatalogIdentity { catalog_id, wal_id };
    let mut transaction = CatalogTransaction::default();
    transaction.put_identity(&identity);
    transaction.put_lineage(state.catalog.lineage()?);
    transaction.set_new(stored.is_none() && is_wal_empty && state.catalog.databases()?.is_empty());
    state.catalog.commit(transaction)?;
    Ok(identity)
}

/// Copies the entries to a WAL in a subdirectory. It is named after the id, so that a repeated start continues it.
fn keep_copy(state: &EngineState, wal_id: Option<WalId>) -> Result<()> {
    let name = format!("foreign-{}", wal_id.unwrap_or(WalId::UNKNOWN));
    let path = state.config.wal_dir.join(name);
    let copy =
        Wal::open(&path, Arc::new(NoFaults))?.with_buffer_bytes(state.config.wal_buffer_bytes);

    let next = copy.last().map_or(0, |last| last + 1);
    state.wal.scan(next, |sequence, entry| {
        copy.append(sequence, once(entry), false).map(|()| true)
    })?;
    copy.sync()?;

    tracing::warn!(
        copy = %path.display(),
        "the catalog names another WAL than this one, whose writes may have reached no peer. The node keeps a copy \
         of it: read that on a second node as docs/damage.md says, or remove it"
    );
    Ok(())
}
