//! Pairs the catalog with its WAL at a start.
//!
//! The catalog's flushed position means nothing in another WAL, whose entries up to there would be discarded unread.
//! Such a WAL appears if its disk was mounted late, so that the node has run with a new one in between.
//!
//! The directory beneath the mount point may also hold an old copy of the WAL, with the same id. New entries there would
//! take the positions of the real WAL's unflushed ones. So a single node gives such a copy a new id, which makes the real
//! WAL another one when it returns. The copy is not refused, since a copy of a running node looks the same.

use std::iter::once;
use std::sync::Arc;

use plumbing::shell::shell_flag;

use crate::catalog::{CatalogIdentity, CatalogTransaction};
use crate::config::SyncPolicy;
use crate::engine::{corrupt_wal, missing_wal};
use crate::error::{Result, StorageError, merge_command};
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

/// Returns true if the WAL is the one that the catalog names, and no old copy of it. No id changes then.
pub(super) fn is_current_wal(state: &EngineState, flushed: u64) -> Result<bool> {
    let named = state.catalog.identity()?.map(|stored| stored.wal_id);
    Ok(state.wal.id()? == named && !is_old_copy(state, flushed)?)
}

/// In a cluster, the peers notice that a WAL has gone back.
fn is_old_copy(state: &EngineState, flushed: u64) -> Result<bool> {
    let reached = state.catalog.wal_reached()?.max(flushed);
    Ok(state.replication.source.is_none() && state.wal.end()? < reached)
}

/// Reads the ids of the catalog and the WAL, and creates missing ones.
///
/// # Errors
/// When a single node finds entries in another WAL than its catalog names. Both keep their contents then.
pub(super) fn load_or_create_identity(state: &EngineState, flushed: u64) -> Result<WalPairing> {
    let stored = state.catalog.identity()?;
    let wal_id = state.wal.id()?;
    let has_entries = state.wal.last().is_some();
    let is_single_node = state.replication.source.is_none();

    if let Some(stored) = stored {
        let has_lost_id =
            is_single_node && has_entries && wal_id.is_none() && may_adopt_wal(state, flushed)?;
        if wal_id == Some(stored.wal_id) || has_lost_id {
            let identity = continue_wal(state, stored, flushed)?;
            *state.identity.write() = identity;
            return Ok(WalPairing::SameCatalog);
        }

        if has_entries {
            if is_single_node {
                let path = state.config.wal_dir.clone();
                return Err(StorageError::ForeignWal { path });
            }
            keep_copy(state, wal_id)?;
        }
        missing_wal::report_unflushed(state, flushed)?;
    }

    let identity = create_identity(state, stored, flushed)?;
    *state.identity.write() = identity;

    let predates_ids = stored.is_none() && wal_id.is_none();
    if has_entries && !predates_ids {
        Ok(WalPairing::OtherCatalog)
    } else {
        Ok(WalPairing::SameCatalog)
    }
}

/// Goes on with the catalog's WAL, which may have lost its id, or be an old copy.
fn continue_wal(
    state: &EngineState,
    stored: CatalogIdentity,
    flushed: u64,
) -> Result<CatalogIdentity> {
    if is_old_copy(state, flushed)? {
        return renew_wal_id(state, stored, flushed);
    }

    if state.wal.id()?.is_none() {
        state.wal.set_id(stored.wal_id, flushed)?;
    }
    Ok(stored)
}

/// The catalog keeps its own id, since that owns the mirror.
///
/// A crash must not leave two different WAL ids, which a start would refuse. In between, the WAL therefore has none, but
/// knows the catalog. The next start adopts it.
fn renew_wal_id(
    state: &EngineState,
    stored: CatalogIdentity,
    flushed: u64,
) -> Result<CatalogIdentity> {
    tracing::warn!(
        "the WAL in storage.wal_dir ends too early, so the latest points may be missing: it is an old copy, or a \
         power failure has cost its unsynced entries. If its disk is not mounted, stop the node and mount it"
    );
    // With another policy, the owner expects a power failure to cost entries. A corrupt WAL has its own report.
    if state.config.sync == SyncPolicy::Always && corrupt_wal::retained_copy(state).is_none() {
        missing_wal::report_unflushed(state, flushed)?;
    }

    if let Some(checkpoint) = state.catalog.checkpoint() {
        state.wal.set_catalog_checkpoint(checkpoint)?;
    }
    state.wal.erase_id()?;

    let identity = CatalogIdentity {
        wal_id: WalId::random(),
        ..stored
    };
    let mut transaction = CatalogTransaction::default();
    transaction.put_identity(&identity);
    transaction.put_wal_reached(0);
    state.catalog.commit(transaction)?;

    state.wal.set_id(identity.wal_id, flushed)?;
    Ok(identity)
}

/// A bad sector may cost a WAL its id. The node goes on with it if it knows the catalog, or if all of it is replayed.
fn may_adopt_wal(state: &EngineState, flushed: u64) -> Result<bool> {
    Ok(state.catalog.is_complete() || state.wal.first_retained()? > Some(flushed))
}

fn create_identity(
    state: &EngineState,
    stored: Option<CatalogIdentity>,
    flushed: u64,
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
    state.wal.set_id(wal_id, flushed)?;

    let identity = CatalogIdentity { catalog_id, wal_id };
    let mut transaction = CatalogTransaction::default();
    transaction.put_identity(&identity);
    transaction.put_wal_reached(0);
    transaction.put_lineage(state.catalog.lineage()?);
    if stored.is_none()
        && let Some(backup_ns) = state.catalog.restored_ns()?
    {
        transaction.put_restored_ns(backup_ns.max(state.clock.now_ns()));
    }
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
         of it: get its points with {}, or remove it. See \"A member's WAL or catalog is damaged\" in \
         docs/cluster/wal-or-catalog.md",
        merge_command(&shell_flag("from", &path.to_string_lossy()))
    );
    Ok(())
}
