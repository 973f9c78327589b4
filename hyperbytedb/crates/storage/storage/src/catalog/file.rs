//! The catalog's description of a Parquet file.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use points::TimeSpan;
use serde::{Deserialize, Serialize};

use crate::catalog::record::ColumnDef;
use crate::clock::Version;

/// A Parquet file of one measurement and one time partition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FileEntry {
    /// Unique on this node and increasing.
    pub id: u64,
    /// The path below the data directory.
    pub path: String,
    pub rows: u64,
    pub bytes: u64,
    /// Nanoseconds, inclusive.
    pub min_time: i64,
    /// Nanoseconds, inclusive.
    pub max_time: i64,
    pub min_version: Version,
    pub max_version: Version,
    /// True if the file has the column `_version`; otherwise all its rows have the version `max_version`.
    pub has_versions: bool,
    /// The field columns that have a value in the file.
    pub columns: Vec<ColumnDef>,
    /// Maps a column's physical name to the inclusive time ranges in which it has values. A column is listed only if
    /// one of the file's partitions has no values for it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub column_spans: BTreeMap<String, Vec<TimeSpan>>,
    /// The inclusive time ranges in which the file has rows. If it is empty, all its partitions may have rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub row_spans: Vec<TimeSpan>,
    /// Tag columns of the file.
    pub tag_keys: Vec<String>,
    /// Maps a tag key to its column name, if that differs from the default given by [`tag_column`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tag_columns: BTreeMap<String, String>,
    pub series: u64,
    /// Tombstones up to this sequence number hide nothing in the file.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub clean_seq: u64,
    /// Checksums (CRC-32C) of each MiB; empty for older files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub crc32c: Vec<u32>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The version column, present only in files whose rows may have different versions.
pub const VERSION_COLUMN: &str = "_version";

/// The prefix of a tag's column if the tag key clashes with another column name.
pub const TAG_PREFIX: &str = "__tag__";

/// The prefix of a field's column if the field's name has a [reserved prefix](has_reserved_prefix).
pub(crate) const FIELD_PREFIX: &str = "__field__";

/// Returns true if a name begins like the columns of versions or of renamed tags.
pub(crate) fn has_reserved_prefix(name: &str) -> bool {
    name.starts_with(VERSION_COLUMN) || name.starts_with(TAG_PREFIX)
}

/// Returns the name of the column that stores a version for each value of a field that is older than its row.
#[must_use]
pub fn value_version_column(physical_name: &str) -> String {
    format!("{VERSION_COLUMN}:{physical_name}")
}

impl FileEntry {
    /// The times of its first and its last row.
    #[inline]
    #[must_use]
    pub fn time_span(&self) -> TimeSpan {
        TimeSpan::new(self.min_time, self.max_time)
    }

    /// The lowest and the highest version of its values.
    #[must_use]
    pub fn versions(&self) -> (Version, Version) {
        (self.min_version, self.max_version)
    }

    /// The time ranges in which the file may have rows, both ends included.
    #[must_use]
    pub fn time_ranges(&self) -> Vec<TimeSpan> {
        let bounds = self.time_span();
        match self.row_spans.as_slice() {
            [] => vec![bounds],
            spans => spans.iter().map(|span| span.intersect(bounds)).collect(),
        }
    }

    /// Returns true if the file may have rows in a time range (both ends included).
    #[must_use]
    pub fn has_rows(&self, time_range: TimeSpan) -> bool {
        let overlaps = |span: &TimeSpan| span.overlaps(time_range);
        self.time_span().overlaps(time_range)
            && (self.row_spans.is_empty() || self.row_spans.iter().any(overlaps))
    }

    /// Returns true if a column may have a value in a time range (both ends included).
    #[must_use]
    pub fn has_values(&self, physical_name: &str, time_range: TimeSpan) -> bool {
        self.has_rows(time_range)
            && self.column_lookup(1)(physical_name)
            && self.column_spans_overlap(physical_name, time_range)
    }

    /// Like [`FileEntry::has_values`], but assumes that the file has the column and has rows in the time range.
    #[must_use]
    pub fn column_spans_overlap(&self, physical_name: &str, time_range: TimeSpan) -> bool {
        let overlaps = |span: &TimeSpan| span.overlaps(time_range);
        let spans = self.column_spans.get(physical_name);
        spans.is_none_or(|spans| spans.iter().any(overlaps))
    }

    /// Returns a predicate that tests whether the file has a physical column. It is optimised for `calls` lookups.
    pub fn column_lookup(&self, calls: usize) -> impl Fn(&str) -> bool {
        /// For fewer calls, a linear search is faster than building a set.
        const MIN_CALLS_FOR_SET: usize = 32;
        let names = || self.columns.iter().map(|column| column.physical.as_str());
        let set: Option<HashSet<&str>> = (calls >= MIN_CALLS_FOR_SET).then(|| names().collect());
        move |physical_name| match &set {
            Some(set) => set.contains(physical_name),
            None => names().any(|name| name == physical_name),
        }
    }

    /// The column of one of the file's tags.
    #[must_use]
    pub fn tag_column(&self, key: &str) -> String {
        let renamed = self.tag_columns.get(key);
        renamed.map_or_else(|| tag_column(key), Clone::clone)
    }
}

/// Finds the tags whose key clashes with a field's column name, and maps each key to a prefixed column name. If a field
/// existed before a tag of the same name, the field keeps its column name in all files of the table.
#[must_use]
pub fn renamed_tags(tag_keys: &[String], fields: &[ColumnDef]) -> BTreeMap<String, String> {
    let fields: BTreeSet<&str> = fields.iter().map(|field| field.physical.as_str()).collect();
    let renamed = tag_keys.iter().filter(|key| fields.contains(key.as_str()));
    renamed
        .map(|key| (key.clone(), format!("{TAG_PREFIX}{key}")))
        .collect()
}

/// Returns the default column name of a tag. This is the tag key, prefixed if it could clash with the time column or an
/// internal column.
#[must_use]
pub fn tag_column(key: &str) -> String {
    if key == "time" || has_reserved_prefix(key) {
        format!("{TAG_PREFIX}{key}")
    } else {
        key.to_string()
    }
}
