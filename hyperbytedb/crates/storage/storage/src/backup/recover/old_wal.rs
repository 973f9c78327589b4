//! What a rebuild needs of the WAL. The next start replays all its entries, even the flushed ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::old_catalog::OldCatalog;
use super::replacement::{Replacement, Scratch};
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::error::Result;
use crate::faults::NoFaults;
use crate::wal::{Wal, decode_entry, decode_header, decode_names};

/// The id of a rebuilt WAL. Having one that no catalog knows makes the next start give it a real one, and ignore the
/// positions of other nodes in its entries.
const REBUILT_WAL_ID: u64 = 1;

/// Writes the entries of all the times in a mixed WAL to a new one.
pub(super) fn unmix(wal_dir: &Path) -> Result<Replacement> {
    let replacement = Replacement::begin(wal_dir)?;
    let wal = Wal::open(replacement.path(), Arc::new(NoFaults))?;

    let mut sequence = 0;
    Wal::salvage(Scratch::copy_of(wal_dir)?.path(), |entry| {
        sequence += 1;
        wal.append(sequence, std::iter::once(entry), false)
    })?;
    wal.sync()?;
    wal.set_id(REBUILT_WAL_ID)?;
    Ok(replacement)
}

/// Returns the (database, policy) pairs that have points in the WAL. They must be recreated, because replay skips
/// entries whose policy does not exist.
pub(super) fn policies(wal: &Wal) -> Result<BTreeSet<(String, String)>> {
    let mut policies = BTreeSet::new();
    wal.scan(0, |_, bytes| {
        // Skip marker entries, which have no names, and corrupt entries, which the next startup reports.
        let names = decode_names(bytes).filter(|(database, _)| !database.is_empty());
        policies.extend(names.map(|(database, policy)| (database.to_owned(), policy.to_owned())));
        Ok(true)
    })?;
    Ok(policies)
}

/// The version of the last entry.
pub(super) fn newest_version(wal: &Wal) -> Result<Version> {
    let mut newest = Version::ZERO;
    wal.scan(wal.last().unwrap_or(0), |_, bytes| {
        newest = decode_header(bytes).map_or(newest, |header| header.stamp.version);
        Ok(true)
    })?;
    Ok(newest)
}

/// The tables that have flushed entries but are not in an intact catalog, each with the version of its last such entry.
/// A flush records every table, so these were dropped, and their tombstones may be gone.
pub(super) fn dropped_tables(wal: &Wal, old: &OldCatalog) -> Result<BTreeMap<TableName, Version>> {
    let mut dropped = BTreeMap::new();
    wal.scan(0, |sequence, bytes| {
        if sequence > old.flushed {
            return Ok(false);
        }
        let Ok(entry) = decode_entry(bytes) else {
            return Ok(true);
        };

        for table in &entry.batch.tables {
            let name = TableName {
                database: entry.database.clone(),
                policy: entry.policy.clone(),
                measurement: table.measurement.to_string(),
            };
            if !old.tables.contains_key(&name) {
                let newest: &mut Version = dropped.entry(name).or_default();
                *newest = entry.header.stamp.version.max(*newest);
            }
        }
        Ok(true)
    })?;
    Ok(dropped)
}
