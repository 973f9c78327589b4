//! Tells which values of the WAL were removed before a damaged file was written, so that the file never had them.
//!
//! They must not count for its coverage. A rename leaves each row in the WAL twice, for example, and so would vouch for as
//! many older rows that only the file has.

use std::collections::HashMap;

use points::TagSet;

use crate::catalog::Catalog;
use crate::catalog::file::FileEntry;
use crate::catalog::record::{TableName, Tombstone};
use crate::clock::Version;
use crate::error::Result;
use crate::series::encode_key;
use crate::table::tombstone::DatabaseTombstone;

/// The tombstones of a node, each with the stored name of its database.
pub(crate) struct Removals {
    in_force: Vec<(String, DatabaseTombstone)>,
    purged: Vec<(String, DatabaseTombstone)>,
}

impl Removals {
    /// # Errors
    /// When a tombstone has an invalid regular expression.
    pub fn new(
        in_force: Vec<(String, Tombstone)>,
        purged: Vec<(String, Tombstone)>,
    ) -> Result<Self> {
        let compile = |tombstones: Vec<(String, Tombstone)>| {
            tombstones
                .into_iter()
                .map(|(database, tombstone)| Ok((database, DatabaseTombstone::new(tombstone)?)))
                .collect::<Result<_>>()
        };
        Ok(Self {
            in_force: compile(in_force)?,
            purged: compile(purged)?,
        })
    }

    /// # Errors
    /// When a record cannot be read.
    pub fn read(catalog: &Catalog) -> Result<Self> {
        Self::new(catalog.tombstones()?, catalog.purged_tombstones()?)
    }

    /// Those that hide nothing in a file. The file still has the rows of the others, so those rows count.
    pub(super) fn before(&self, table: &TableName, file: &FileEntry) -> FileRemovals<'_> {
        let applied = self
            .in_force
            .iter()
            .filter(|(_, tombstone)| !tombstone.applies_to_entry(file, file.clean_seq));
        let tombstones = applied
            .chain(&self.purged)
            .filter(|(database, tombstone)| {
                *database == table.database && tombstone.applies_to_table(table)
            })
            .map(|(_, tombstone)| tombstone);

        FileRemovals {
            tombstones: tombstones.collect(),
            by_series: HashMap::new(),
        }
    }
}

pub(super) struct FileRemovals<'a> {
    tombstones: Vec<&'a DatabaseTombstone>,
    /// A correction may leave thousands of tombstones, of which each series has only a few.
    by_series: HashMap<Vec<u8>, Vec<&'a DatabaseTombstone>>,
}

impl FileRemovals<'_> {
    /// Returns true if all values of a row, which was written with `version`, were removed.
    pub fn hides_row(&mut self, table: &points::Table, row: usize, version: Version) -> bool {
        if self.tombstones.is_empty() {
            return false;
        }

        let tombstones = self.of_series(&table.series[table.series_indexes[row] as usize]);
        let is_hidden = |field: &str| {
            tombstones.iter().any(|tombstone| {
                tombstone.hides_at(table.times[row], version) && tombstone.applies_to_field(field)
            })
        };
        table
            .fields
            .iter()
            .all(|field| !field.is_present(row) || is_hidden(&field.name))
    }

    fn of_series(&mut self, series: &TagSet) -> &[&DatabaseTombstone] {
        self.by_series
            .entry(encode_key(series))
            .or_insert_with_key(|key| {
                let mut matching = self.tombstones.clone();
                matching.retain(|tombstone| tombstone.filter().matches_key(key));
                matching
            })
    }
}
