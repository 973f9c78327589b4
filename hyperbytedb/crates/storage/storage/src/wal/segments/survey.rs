//! What a WAL says about itself, even if only parts of it are readable, or its files are from different times.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;
use std::path::Path;

use roaring::RoaringTreemap;

use super::{CATALOG_KEY, CatalogCheckpoint, IDENTITY_KEY, TRUNCATED_KEY, Wal, decode_sequence};
use crate::clock::Version;
use crate::error::Result;
use crate::ids::{CatalogId, WalId};
use crate::kv::salvage_wal_records;
use crate::wal::decode_header;

/// The records of a WAL, without the contents of its entries.
#[derive(Default)]
pub struct WalSurvey {
    /// A mixture may have several.
    ids: HashSet<WalId>,
    /// The highest transaction count of each catalog.
    commit_counts: HashMap<CatalogId, u64>,
    truncated: u64,
    positions: RoaringTreemap,
    /// The highest version of any entry. With peers, that need not be the last one's.
    pub newest_version: Version,
}

impl WalSurvey {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        if let Some(position) = decode_sequence(key) {
            self.add_entry(position, value);
        } else if key == IDENTITY_KEY {
            self.ids.extend(decode_sequence(value).map(WalId));
        } else if key == TRUNCATED_KEY
            && let Some(through) = decode_sequence(value)
        {
            self.truncated = self.truncated.max(through);
        } else if key == CATALOG_KEY
            && let Some(checkpoint) = CatalogCheckpoint::from_bytes(value)
        {
            let count = self.commit_counts.entry(checkpoint.catalog_id).or_default();
            *count = checkpoint.commit_count.max(*count);
        }
    }

    fn add_entry(&mut self, position: u64, entry: &[u8]) {
        self.positions.insert(position);
        if let Some(header) = decode_header(entry) {
            self.newest_version = self.newest_version.max(header.stamp.version);
        }
    }

    /// Returns false if its id is unreadable.
    #[must_use]
    pub fn has_another_id(&self, id: WalId) -> bool {
        !self.ids.is_empty() && !self.has_id(id)
    }

    #[must_use]
    pub fn has_id(&self, id: WalId) -> bool {
        self.ids.contains(&id)
    }

    /// Returns true if the WAL has recorded the transactions of more than one catalog, as a mixture may have. Its records do
    /// not show which of those catalogs is the latest.
    #[must_use]
    pub fn knows_several_catalogs(&self) -> bool {
        self.commit_counts.len() > 1
    }

    #[must_use]
    pub fn has_entries(&self) -> bool {
        !self.positions.is_empty()
    }

    /// The number of transactions that the WAL has recorded and a catalog lacks; `None` if it does not know the catalog.
    #[must_use]
    pub fn missing_commits(&self, catalog: CatalogCheckpoint) -> Option<u64> {
        let recorded = self.commit_counts.get(&catalog.catalog_id)?;
        Some(recorded.saturating_sub(catalog.commit_count))
    }

    /// The positions after `flushed` that the WAL once had, and has no more.
    #[must_use]
    pub fn holes(&self, flushed: u64) -> Vec<RangeInclusive<u64>> {
        let mut holes = Vec::new();
        let mut next = flushed + 1;
        for position in self.positions.iter().chain([self.truncated + 1]) {
            if position > next {
                holes.push(next..=position - 1);
            }
            next = next.max(position + 1);
        }
        holes
    }
}

impl Wal {
    /// Reads the whole WAL.
    ///
    /// # Errors
    /// When any part of it cannot be read.
    pub fn survey(&self) -> Result<WalSurvey> {
        let mut survey = WalSurvey::default();
        for key in [IDENTITY_KEY, TRUNCATED_KEY, CATALOG_KEY] {
            if let Some(value) = self.kv.get(key)? {
                survey.add(key, &value);
            }
        }

        self.scan(0, |position, entry| {
            survey.add_entry(position, entry);
            Ok(true)
        })?;
        Ok(survey)
    }

    /// Calls `visit` with every entry in the files of a WAL that cannot be opened, once and in no particular order. It
    /// changes those files, so `path` must be a copy.
    ///
    /// # Errors
    /// When a file cannot be read, or when `visit` fails.
    pub fn salvage(path: &Path, mut visit: impl FnMut(&[u8]) -> Result<()>) -> Result<WalSurvey> {
        let mut survey = WalSurvey::default();
        let mut seen = HashSet::new();
        salvage_wal_records(path, |key, value| {
            survey.add(key, value);

            // Two runs from the same state give their entries the same numbers.
            let is_new_entry = decode_sequence(key)
                .zip(decode_header(value))
                .is_some_and(|(sequence, header)| seen.insert((sequence, header.stamp.version)));
            if is_new_entry { visit(value) } else { Ok(()) }
        })?;
        Ok(survey)
    }
}
