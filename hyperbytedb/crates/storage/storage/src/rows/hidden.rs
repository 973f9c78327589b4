//! The rows and values of one source that tombstones hide.

use std::ops::Range;

use crate::clock::Version;
use crate::rows::{ColumnId, Rows, push_range};
use crate::series::SeriesId;

/// The tombstones of one measurement, resolved against its series.
pub trait TombstoneFilter {
    /// Finds what is deleted in `rows`.
    fn find_hidden(&self, rows: &Rows) -> Hidden;
    /// Returns false if nothing can be hidden.
    fn may_hide(&self) -> bool;
}

/// Hides nothing.
pub struct NoTombstones;

impl TombstoneFilter for NoTombstones {
    fn find_hidden(&self, _rows: &Rows) -> Hidden {
        Hidden::default()
    }

    fn may_hide(&self) -> bool {
        false
    }
}

/// What is deleted in one [`Rows`].
#[derive(Debug, Default)]
pub struct Hidden {
    /// The rows that are deleted with all their fields, sorted and disjoint.
    pub rows: Vec<Range<usize>>,
    /// For each column that has other deleted values, a flag for each row.
    values: Vec<(ColumnId, Vec<bool>)>,
    /// Whether a tombstone names fields. Readers skip the column of a dropped one, so rows may have no value left.
    pub has_dropped_fields: bool,
}

impl Hidden {
    /// Asks `hides` about every row, with no column, and about every value.
    pub fn test_each(
        rows: &Rows,
        hides: impl Fn(Option<ColumnId>, SeriesId, i64, Version) -> bool,
    ) -> Self {
        let mut hidden = Self::default();
        for row in 0..rows.len() {
            let series = rows.series[row];
            let time = rows.times[row];
            if hides(None, series, time, rows.version(row)) {
                push_range(&mut hidden.rows, row..row + 1);
                continue;
            }

            for column in &rows.columns {
                if hides(
                    Some(column.id),
                    series,
                    time,
                    rows.value_version(column, row),
                ) {
                    hidden.values_mut(column.id, rows.len())[row] = true;
                }
            }
        }
        hidden
    }

    /// The flags of a column's values; `None` if none of them is hidden.
    #[must_use]
    pub fn values(&self, column: ColumnId) -> Option<&[bool]> {
        let index = self.values.binary_search_by_key(&column, |(id, _)| *id);
        Some(&self.values[index.ok()?].1)
    }

    /// The flags of a column's values, which are created if necessary.
    pub fn values_mut(&mut self, column: ColumnId, row_count: usize) -> &mut [bool] {
        let index = self.values.binary_search_by_key(&column, |(id, _)| *id);
        let index = index.unwrap_or_else(|index| {
            self.values.insert(index, (column, vec![false; row_count]));
            index
        });
        &mut self.values[index].1
    }

    /// Returns true if each row is either hidden or stays as it is.
    #[must_use]
    pub fn affects_only_whole_rows(&self) -> bool {
        self.values.is_empty() && !self.has_dropped_fields
    }

    /// Calls `visit` with the parts of a range of rows that are not hidden.
    pub fn visit_visible(&self, rows: Range<usize>, mut visit: impl FnMut(Range<usize>)) {
        let first = self.rows.partition_point(|hidden| hidden.end <= rows.start);
        let within = self.rows[first..].iter();

        let mut start = rows.start;
        for hidden in within.take_while(|hidden| hidden.start < rows.end) {
            if start < hidden.start {
                visit(start..hidden.start);
            }
            start = hidden.end;
        }
        if start < rows.end {
            visit(start..rows.end);
        }
    }
}
