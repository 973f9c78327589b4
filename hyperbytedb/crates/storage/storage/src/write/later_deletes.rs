//! Finds the points of another node that were deleted before they arrived here.

use points::Table as PointTable;

use crate::clock::Version;
use crate::series::encode_key;
use crate::series::filter_index::FilterIndex;
use crate::table::TableInner;
use crate::table::tombstone::DatabaseTombstone;

/// The tombstones of a table that hide whole points, and are newer than a version.
pub struct LaterDeletes<'a> {
    tombstones: Vec<&'a DatabaseTombstone>,
    filters: FilterIndex<'a>,
}

impl<'a> LaterDeletes<'a> {
    pub fn new(table: &'a TableInner, version: Version) -> Self {
        let tombstones: Vec<&DatabaseTombstone> = table
            .tombstones
            .iter()
            .map(|resolved| resolved.definition.as_ref())
            .filter(|it| it.hidden_fields().is_none() && it.tombstone.hides_below() > version)
            .collect();

        Self {
            filters: FilterIndex::new(tombstones.iter().map(|it| it.filter())),
            tombstones,
        }
    }

    /// For each row, whether one of the tombstones hides it.
    pub fn hidden_rows(
        &self,
        points: &PointTable,
        row_version: impl Fn(usize) -> Version,
    ) -> Vec<bool> {
        let mut hidden = vec![false; points.times.len()];
        if self.is_empty() {
            return hidden;
        }

        // Series by series, since the matches of all series together can be very many.
        let mut rows: Vec<usize> = (0..hidden.len()).collect();
        rows.sort_by_key(|row| points.series_indexes[*row]);
        for series_rows in
            rows.chunk_by(|a, b| points.series_indexes[*a] == points.series_indexes[*b])
        {
            let tags = &points.series[points.series_indexes[series_rows[0]] as usize];
            for position in self.filters.matching(&encode_key(tags)) {
                for &row in series_rows {
                    hidden[row] |=
                        self.tombstones[position].hides_at(points.times[row], row_version(row));
                }
            }
        }
        hidden
    }

    pub fn is_empty(&self) -> bool {
        self.tombstones.is_empty()
    }
}
