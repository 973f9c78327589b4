//! What a rebuild needs of the WAL. The next start replays all its entries, even the flushed ones.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::old_catalog::OldCatalog;
use super::policies::{OldestByPolicy, OldestPoints};
use super::replacement::{Replacement, Scratch};
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::config::EngineConfig;
use crate::error::{Result, StorageError};
use crate::faults::NoFaults;
use crate::ids::WalId;
use crate::kv::is_mixed;
use crate::wal::{Wal, WalSurvey, decode_entry};

/// The id of a rebuilt WAL. Having one that no catalog knows makes the next start give it a real one, and ignore the
/// positions of other nodes in its entries.
const REBUILT_WAL_ID: WalId = WalId(1);

/// The state in which a rebuild has found the WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WalState {
    Intact,
    /// It had files from different times.
    Mixed,
    /// Only parts of it could be read.
    Unreadable,
}

pub(super) struct OldWal {
    pub state: WalState,
    /// Unless it was intact, this is a new WAL in which the entries have other positions.
    pub wal: Wal,
    /// With the original positions.
    pub survey: WalSurvey,
    replacement: Option<Replacement>,
}

impl OldWal {
    /// # Errors
    /// When the WAL has a read error, or is corrupt on a node whose peers are the better source.
    pub fn open(config: &EngineConfig) -> Result<Self> {
        let wal_dir = &config.wal_dir;
        if is_mixed(wal_dir) {
            return Self::salvage(wal_dir, WalState::Mixed);
        }

        match Self::open_intact(wal_dir) {
            Err(StorageError::UnreadableWal { .. }) if config.replication.is_none() => {
                Self::salvage(wal_dir, WalState::Unreadable)
            }
            result => result,
        }
    }

    fn open_intact(wal_dir: &Path) -> Result<Self> {
        let wal = Wal::open(wal_dir, Arc::new(NoFaults))?;
        Ok(Self {
            state: WalState::Intact,
            survey: wal.survey()?,
            wal,
            replacement: None,
        })
    }

    /// Writes all readable entries to a new WAL.
    fn salvage(wal_dir: &Path, state: WalState) -> Result<Self> {
        let replacement = Replacement::begin(wal_dir)?;
        let wal = Wal::open(replacement.path(), Arc::new(NoFaults))?;

        let mut sequence = 0;
        let survey = Wal::salvage(Scratch::copy_of(wal_dir)?.path(), |entry| {
            sequence += 1;
            wal.append(sequence, std::iter::once(entry), false)
        })?;
        wal.sync()?;
        wal.set_id(REBUILT_WAL_ID, 0)?;

        Ok(Self {
            state,
            wal,
            survey,
            replacement: Some(replacement),
        })
    }

    /// Puts a new WAL in place, and returns the directory of the old one. Call it last, since the lock of an intact WAL
    /// keeps a node from starting.
    pub fn close(self) -> Result<Option<PathBuf>> {
        if !self.survey.has_entries() {
            // Its truncated position would make a start take a rebuilt catalog without databases for a lost one.
            self.wal.set_id(REBUILT_WAL_ID, 0)?;
        }

        drop(self.wal);
        self.replacement.map(Replacement::swap).transpose()
    }
}

/// Returns the (database, policy) pairs that have points in the WAL, or in its entries after a version. They must be
/// recreated, because replay skips entries whose policy does not exist.
pub(super) fn policies(wal: &Wal, after: Option<Version>) -> Result<OldestByPolicy> {
    let mut policies = BTreeMap::new();
    wal.scan(0, |_, bytes| {
        // The next start reports a corrupt entry.
        let Ok(entry) = decode_entry(bytes) else {
            return Ok(true);
        };

        let version = entry.header.stamp.version;
        let times = entry.batch.tables.iter().flat_map(|table| &table.times);
        if Some(version) > after
            && let Some(time_ns) = times.copied().min()
        {
            OldestPoints { version, time_ns }.add_to(&mut policies, (entry.database, entry.policy));
        }
        Ok(true)
    })?;
    Ok(policies)
}

/// The tables that have flushed entries but are not in an intact catalog, each with the version of its last such entry.
/// A flush records every table, so these were dropped, and their tombstones may be gone. The WAL must be the catalog's,
/// with its original positions.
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
