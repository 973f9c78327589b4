//! The record of what a cluster node may lack. Any source may add to it. Only a repair or an operator takes from it.
//!
//! The kind `Syncing` also lists the tables with losses. Older catalogs have only that list, so it is the only durable
//! record of a loss that they have noted, and must be kept up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use super::file::FileEntry;
use super::kind::RecordKind;
use super::record::TableName;
use super::{Catalog, CatalogTransaction, decode};
use crate::clock::Version;
use crate::error::Result;
use crate::ids::WalId;

/// The points that a node must fetch from the other members. Gaps that a WAL's origin declares are kept with the
/// watermarks instead, because they arrive in the WAL.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MissingPoints {
    /// Any table may lack points: the node joined empty, was reset, or has lost a part of its WAL.
    pub anywhere: bool,
    /// The points of lost files. With each comes the file's entry, if the operator may put the file back on this node.
    pub lost: BTreeMap<Arc<LostPoints>, Option<Arc<FileEntry>>>,
    /// Lost points that may have reached no node that is left, or that the owner of a single node has given up. They
    /// affect neither reads nor probes. On the node that had the file, each has its path.
    pub warnings: BTreeMap<LostPoints, Option<String>>,
    /// By node and WAL id, the position up to which a peer has entries that their origin may never deliver. An
    /// entry for this node's own WAL stands for values that a drop has removed by mistake.
    pub undelivered: BTreeMap<(u64, WalId), u64>,
    /// Values below this version may have been deleted while the node was away, and have yet to be set aside.
    pub untrusted_below: Option<Version>,
}

/// Describes the points of a lost file in terms that are the same on all nodes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LostPoints {
    /// The stored name.
    pub table: TableName,
    /// When the table's policy was created, which tells it from a later one with the same name.
    pub created: Version,
    pub times: Vec<TimeSpan>,
    /// The lowest and the highest version.
    pub versions: (Version, Version),
}

impl LostPoints {
    /// Returns true if the two may have a value in common.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        let is_shared = |span: &TimeSpan| other.times.iter().any(|time| time.overlaps(*span));
        self.versions.0 <= other.versions.1
            && other.versions.0 <= self.versions.1
            && self.table == other.table
            && self.times.iter().any(is_shared)
    }

    /// Returns true if these points were written before a purge, and so had reached all members of that time.
    #[must_use]
    pub fn predates(&self, purged_below: Version) -> bool {
        // The version of a migrated value does not say when it arrived.
        !self.versions.0.is_migrated() && self.versions.1 < purged_below
    }
}

impl MissingPoints {
    /// The stored names of the tables that have lost files.
    #[must_use]
    pub fn tables(&self) -> BTreeSet<&TableName> {
        self.lost.keys().map(|lost| &lost.table).collect()
    }

    /// The files that an operator may put back.
    pub fn lost_files(&self) -> impl Iterator<Item = (&Arc<LostPoints>, &Arc<FileEntry>)> {
        let lost = self.lost.iter();
        lost.filter_map(|(lost, file)| Some((lost, file.as_ref()?)))
    }
}

impl Catalog {
    /// Returns the record, and the tables in which an older catalog notes a loss without describing it.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn missing_points(&self) -> Result<(MissingPoints, BTreeSet<TableName>)> {
        let description = "the missing points";
        let mut missing = MissingPoints::default();
        self.scan_kind(RecordKind::LostFile, |key, value| {
            let file: Option<FileEntry> = decode(description, value)?;
            let lost = Arc::new(decode(description, &key[1..])?);
            missing.lost.insert(lost, file.map(Arc::new));
            Ok(())
        })?;
        self.scan_kind(RecordKind::LossWarning, |key, value| {
            let lost = decode(description, &key[1..])?;
            missing.warnings.insert(lost, decode(description, value)?);
            Ok(())
        })?;
        if let Some(value) = self.kv.get(&RecordKind::Undelivered.key())? {
            let positions: Vec<((u64, WalId), u64)> = decode(description, &value)?;
            missing.undelivered.extend(positions);
        }
        if let Some(value) = self.kv.get(&RecordKind::Untrusted.key())? {
            missing.untrusted_below = decode(description, &value)?;
        }
        let mut tables = BTreeSet::new();
        match self.kv.get(&RecordKind::Syncing.key())? {
            None => {}
            Some(value) if value.is_empty() => missing.anywhere = true,
            Some(value) => tables = decode(description, &value)?,
        }
        missing.anywhere |= missing.untrusted_below.is_some();
        let described = missing.tables();
        tables.retain(|table| !described.contains(table));
        Ok((missing, tables))
    }
}

impl CatalogTransaction {
    /// Replaces the record `old` by `new`.
    pub fn put_missing_points(&mut self, old: &MissingPoints, new: &MissingPoints) {
        for lost in old.lost.keys().filter(|lost| !new.lost.contains_key(*lost)) {
            self.remove_lost(RecordKind::LostFile, lost);
        }
        for (lost, file) in &new.lost {
            if old.lost.get(lost) != Some(file) {
                self.put_lost(RecordKind::LostFile, lost, &file.as_deref());
            }
        }
        if old.warnings != new.warnings {
            for lost in old.warnings.keys() {
                self.remove_lost(RecordKind::LossWarning, lost);
            }
            for (lost, path) in &new.warnings {
                self.put_lost(RecordKind::LossWarning, lost, path);
            }
        }
        if old.undelivered != new.undelivered {
            let positions: Vec<_> = new.undelivered.iter().collect();
            self.put(RecordKind::Undelivered.key(), &positions);
        }
        if old.untrusted_below != new.untrusted_below {
            self.put(RecordKind::Untrusted.key(), &new.untrusted_below);
        }
        if new.anywhere {
            self.batch.put(RecordKind::Syncing.key(), []);
        } else if new.lost.is_empty() {
            self.batch.delete(RecordKind::Syncing.key());
        } else {
            self.put(RecordKind::Syncing.key(), &new.tables());
        }
    }

    fn put_lost(&mut self, kind: RecordKind, lost: &LostPoints, value: &impl Serialize) {
        if let Some(name) = self.encode(lost) {
            self.put([kind.key().to_vec(), name].concat(), value);
        }
    }

    fn remove_lost(&mut self, kind: RecordKind, lost: &LostPoints) {
        if let Some(name) = self.encode(lost) {
            self.batch.delete([kind.key().to_vec(), name].concat());
        }
    }
}
