//! Removes deleted points from files, so that reads need not skip them any more and their tombstones can be forgotten.

use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::compaction::merge::Stopped;
use crate::compaction::picker::{Cut, Job, Kind};
use crate::error::Result;
use crate::files::{FileHandle, Slot};
use crate::state::EngineState;
use crate::table::Table;
use crate::table::tombstone::DatabaseTombstone;

/// Milliseconds after the last delete until files are checked: deletes come in groups.
const WAIT_MS: u64 = 600_000;
/// The maximum of that time after the first delete, even if later deletes have replaced it. Milliseconds.
const WAIT_MAX_MS: u64 = 3_600_000;

/// The work that the deletes of a table leave for one file.
pub(crate) enum Cleaning {
    /// No delete up to this number hides anything in the file.
    Clean(Arc<FileHandle>, u64),
    /// The file must be rewritten.
    Rewrite(Job),
}

/// Finds the next file in which a delete may hide points. Returns `None` if there is none, or if the last delete is too
/// recent.
///
/// # Errors
/// When a file is missing or corrupt.
pub(crate) fn next(
    state: &EngineState,
    table: &Table,
    at_once: bool,
) -> std::result::Result<Option<Cleaning>, Stopped> {
    let damaged = state.compaction.damaged(state.monotonic.now());
    let now_ms = state.clock.now_ms();
    let is_due = |file: &FileHandle, stones: &[Arc<DatabaseTombstone>]| {
        let given = stones.iter().map(|stone| stone.tombstone.version.millis());
        let (Some(first), Some(last)) = (given.clone().min(), given.max()) else {
            return false;
        };
        let since = file.deleted_since(first);
        at_once
            || now_ms.saturating_sub(last) >= WAIT_MS
            || now_ms.saturating_sub(since) >= WAIT_MAX_MS
    };
    let (file, stones, newest) = {
        let inner = table.read();
        let met_by = |file: &Arc<FileHandle>| -> Vec<Arc<DatabaseTombstone>> {
            let stones = inner.tombstones.iter().map(|held| &held.stone);
            let stones = stones.filter(|stone| stone.concerns_file(file));
            stones.cloned().collect()
        };
        let readable = inner.files.iter();
        let mut readable = readable.filter(|file| !damaged.contains(&file.path));
        let found = readable.find_map(|file| {
            let stones = met_by(file);
            is_due(file, &stones).then(|| (file.clone(), stones))
        });
        let Some((file, stones)) = found else {
            return Ok(None);
        };
        (file, stones, inner.tombstones.newest_seq())
    };
    let holds_deleted = holds_deleted(state, &file, &stones);
    let holds_deleted = holds_deleted.map_err(|error| Stopped::Damaged {
        files: vec![file.path.clone()],
        error,
    })?;
    if !holds_deleted {
        return Ok(Some(Cleaning::Clean(file, newest)));
    }
    let partition_ns = state.partition_ns(&table.stored);
    let slot = Slot::of((file.min_time, file.max_time), partition_ns);
    Ok(Some(Cleaning::Rewrite(Job {
        kind: Kind::Clean,
        inputs: vec![file.id],
        cut: Cut::whole(slot, partition_ns),
    })))
}

/// Returns true if a delete matches a series of the file in its time range, as far as the footer shows.
fn holds_deleted(
    state: &EngineState,
    file: &FileHandle,
    stones: &[Arc<DatabaseTombstone>],
) -> Result<bool> {
    let footer = state.data.footer_once(file)?;
    let mut series = state.data.series_reader(file, &footer)?;
    while let Some((key, span)) = series.current() {
        let is_met = stones.iter().any(|stone| {
            span.min_time <= stone.tombstone.max_time
                && span.max_time >= stone.tombstone.min_time
                && stone.filter().matches_key(key)
        });
        if is_met {
            return Ok(true);
        }
        let advanced = series.advance();
        advanced.ok_or_else(|| state.data.damaged_series(file))?;
    }
    Ok(false)
}

/// Records in the catalog that deletes up to a number hide nothing in a file.
pub(crate) fn note(
    state: &EngineState,
    table: &Table,
    file: &Arc<FileHandle>,
    seq: u64,
) -> std::result::Result<(), Stopped> {
    // Under this lock no file can be replaced between the check and the commit.
    let _positions = state.positions.lock();
    let is_there = {
        let inner = table.read();
        inner.files.iter().any(|own| Arc::ptr_eq(own, file))
    };
    if table.is_dropped() || !is_there {
        return Err(Stopped::Changed);
    }
    let mut entry = (***file).clone();
    entry.clean_seq = seq;
    let mut changes = CatalogTransaction::default();
    changes.replace_files(&table.stored, std::iter::empty(), std::iter::once(&entry));
    // The tombstones are forgotten only by a later transaction, so this record is durable first. If a crash loses both,
    // the file is checked again.
    state.catalog.prepare(changes)?;
    file.raise_clean_seq(seq);
    Ok(())
}
