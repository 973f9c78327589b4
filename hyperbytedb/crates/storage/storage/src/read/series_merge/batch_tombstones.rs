//! Resolves tombstones for a batch of a merge, whose series have ids of their own.

use std::collections::BTreeMap;

use super::SeriesMergeSpec;
use crate::rows::hidden::{Hidden, TombstoneFilter};
use crate::rows::{ColumnId, Rows};
use crate::series::filter_index::FilterIndex;
use crate::series::tag_index::SeriesSet;
use crate::table::tombstone::DatabaseTombstone;
use crate::table::tombstone::search::{self, Match};

/// The tombstones that hide points of a batch, with the series that they match and the columns of their fields.
pub struct BatchTombstones<'a>(Vec<(&'a DatabaseTombstone, SeriesSet, Vec<ColumnId>)>);

impl<'a> BatchTombstones<'a> {
    /// `filters` are those of the spec's tombstones.
    pub fn new(spec: &SeriesMergeSpec<'a>, filters: &FilterIndex<'_>, keys: &[Vec<u8>]) -> Self {
        let mut series_by_tombstone: BTreeMap<usize, SeriesSet> = BTreeMap::new();
        for (id, key) in (0..).zip(keys) {
            for position in filters.matching(key) {
                series_by_tombstone.entry(position).or_default().insert(id);
            }
        }

        let resolved = series_by_tombstone.into_iter().map(|(position, series)| {
            let tombstone = spec.tombstones[position].as_ref();
            let fields = tombstone.hidden_fields().unwrap_or_default();
            let columns = (0..)
                .zip(spec.columns)
                .filter(|(_, column)| fields.contains(&column.name))
                .map(|(id, _)| id)
                .collect();
            (tombstone, series, columns)
        });
        Self(resolved.collect())
    }
}

impl TombstoneFilter for BatchTombstones<'_> {
    fn find_hidden(&self, rows: &Rows) -> Hidden {
        let matches = self.0.iter().map(|(tombstone, series, columns)| Match {
            tombstone,
            series,
            columns,
        });
        search::find_hidden(rows, matches)
    }

    fn may_hide(&self) -> bool {
        !self.0.is_empty()
    }
}
