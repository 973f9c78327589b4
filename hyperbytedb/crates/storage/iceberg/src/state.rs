//! The exporter's record of one version of a table. It is stored as JSON next to the table's metadata.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::columns::{ColumnId, TableColumns};
use crate::retention::{Provenance, is_before};
use crate::source::TableName;

/// The format of [`TableState`].
pub const STATE_FORMAT: u32 = 1;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableState {
    pub format: u32,
    pub name: TableName,
    pub provenance: Provenance,
    pub columns: TableColumns,
    /// By day since 1970.
    pub days: BTreeMap<i64, DayState>,
    /// The manifest list and the manifest of the current snapshot.
    pub manifests: Vec<String>,
    /// The files that only old snapshots use, with the time of their replacement in milliseconds.
    pub replaced: BTreeMap<String, i64>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct DayState {
    /// The node's fingerprint for the exported rows, if it had one.
    pub fingerprint: Option<u64>,
    /// See [`crate::columns::FieldTypes`].
    pub field_types: u64,
    /// Earlier points have been old enough to expire, whatever the policy says now.
    pub expired_before_ns: Option<i64>,
    /// `None` if the day turned out to have no points.
    pub file: Option<DataFile>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DataFile {
    pub path: String,
    pub bytes: u64,
    pub content: FileContent,
    /// The columns in the file, with or without values.
    pub columns: ColumnSet,
    pub added_in: SnapshotId,
}

/// Describes the rows of a file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FileContent {
    pub rows: u64,
    pub min_time_us: i64,
    pub max_time_us: i64,
    /// A hash of all values that does not depend on the order of the rows.
    pub digest: u64,
    /// The columns that have a value in some row.
    pub used_columns: ColumnSet,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotId {
    pub id: i64,
    /// The version of the metadata that added the snapshot.
    pub sequence_number: u64,
}

/// Column ids as inclusive ranges, which keeps the state of a wide table small.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ColumnSet(Vec<(ColumnId, ColumnId)>);

impl ColumnSet {
    pub fn new(ids: &BTreeSet<ColumnId>) -> Self {
        let mut ranges: Vec<(ColumnId, ColumnId)> = Vec::new();
        for &id in ids {
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == id => *last = id,
                _ => ranges.push((id, id)),
            }
        }
        Self(ranges)
    }

    pub fn ids(&self) -> impl Iterator<Item = ColumnId> {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }
}

impl DayState {
    /// The time before which the day's points stay, given the policy's current cutoff.
    pub fn cutoff_ns(&self, policy_cutoff_ns: i64) -> i64 {
        policy_cutoff_ns.max(self.expired_before_ns.unwrap_or(i64::MIN))
    }

    pub fn has_expired_points(&self, policy_cutoff_ns: i64) -> bool {
        let cutoff_ns = self.cutoff_ns(policy_cutoff_ns);
        (self.file.as_ref()).is_some_and(|file| is_before(file.content.min_time_us, cutoff_ns))
    }
}

impl TableState {
    pub fn new(name: TableName) -> Self {
        Self {
            format: STATE_FORMAT,
            name,
            provenance: Provenance::default(),
            columns: TableColumns::default(),
            days: BTreeMap::new(),
            manifests: Vec::new(),
            replaced: BTreeMap::new(),
        }
    }

    pub fn data_files(&self) -> impl Iterator<Item = &DataFile> {
        self.days.values().filter_map(|day| day.file.as_ref())
    }

    pub fn is_empty(&self) -> bool {
        self.data_files().next().is_none()
    }

    /// Returns true if the table has no points, not even in an old snapshot.
    pub fn is_obsolete(&self) -> bool {
        self.is_empty() && self.replaced.is_empty()
    }

    /// The paths of the files that the current snapshot consists of.
    pub fn current_paths(&self) -> BTreeSet<&str> {
        let data = self.data_files().map(|file| &file.path);
        data.chain(&self.manifests).map(String::as_str).collect()
    }
}
