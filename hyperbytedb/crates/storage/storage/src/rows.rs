//! Sorted rows of one measurement. This is how points are represented in memory at every stage, from a written batch to
//! the output of a merge that goes to the file writer.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::ops::Range;

use arrow_array::{Array, UInt32Array};
use arrow_schema::DataType;
use arrow_select::take::take;
use points::{FieldType, TimeSpan};

use crate::clock::Version;
use crate::error::Result;
use crate::rows::concat::{MIN_AVERAGE_PIECE_ROWS, concat_pieces};
use crate::rows::picks::{Placement, SourceColumn, SourceRows};
use crate::rows::values::{ColumnValues, spread};
use crate::series::SeriesId;

pub mod cast;
mod concat;
pub mod convert;
pub mod hidden;
pub mod merge;
mod picks;
pub mod retyped;
mod stretches;
#[cfg(test)]
mod tests;
pub mod time_spans;
pub mod values;

/// Identifies a field column (a name and a type) within its measurement.
pub type ColumnId = u32;

/// Rows sorted by (series, time), each (series, time) once.
#[derive(Debug, Clone)]
pub struct Rows {
    pub series: Vec<SeriesId>,
    /// Nanoseconds since 1970.
    pub times: Vec<i64>,
    pub versions: Versions,
    /// Sorted by column id.
    pub columns: Vec<Column>,
}

/// The versions of the rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Versions {
    /// All rows have the same version, as those of a single write do.
    Uniform(Version),
    /// One version per row: the highest among the writes that were merged into it.
    PerRow(Vec<Version>),
}

impl Versions {
    fn get(&self, row: usize) -> Version {
        match self {
            Versions::Uniform(version) => *version,
            Versions::PerRow(versions) => versions[row],
        }
    }
}

/// One field of one type.
#[derive(Debug, Clone)]
pub struct Column {
    pub id: ColumnId,
    /// Float64, Int64, UInt64, Utf8 or Boolean.
    pub values: ColumnValues,
    /// The version of each entry of `values`, for rows merged from several writes. Zero means that the value has its
    /// row's version.
    pub value_versions: Option<Vec<Version>>,
}

impl Column {
    /// The same column with an entry for every row.
    #[must_use]
    pub fn into_dense(self) -> Column {
        let Some(rows) = self.values.sparse_rows() else {
            return self;
        };

        let row_count = self.values.len();
        Column {
            id: self.id,
            values: self.values.to_array().into(),
            value_versions: self
                .value_versions
                .map(|versions| spread(versions, rows, row_count)),
        }
    }

    fn slice(&self, rows: Range<usize>) -> Column {
        let value_versions = self
            .value_versions
            .as_ref()
            .map(|versions| versions[self.values.entry_range(rows.clone())].to_vec());

        Column {
            id: self.id,
            values: self.values.slice(rows),
            value_versions,
        }
    }
}

/// The type of the array that holds values of a field.
#[must_use]
pub fn arrow_type(field_type: FieldType) -> DataType {
    match field_type {
        FieldType::Float => DataType::Float64,
        FieldType::Integer => DataType::Int64,
        FieldType::Unsigned => DataType::UInt64,
        FieldType::String => DataType::Utf8,
        FieldType::Boolean => DataType::Boolean,
    }
}

/// Appends a range of rows to an ascending list, extending the last one if they are adjacent.
pub fn push_range(ranges: &mut Vec<Range<usize>>, range: Range<usize>) {
    match ranges.last_mut() {
        _ if range.is_empty() => {}
        Some(last) if last.end == range.start => last.end = range.end,
        _ => ranges.push(range),
    }
}

impl Rows {
    #[must_use]
    pub fn len(&self) -> usize {
        self.times.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Returns true if the rows are sorted by series and time, with each point once, and the columns by id.
    pub(crate) fn is_sorted(&self) -> bool {
        let points = self.series.iter().zip(&self.times);
        points.is_sorted_by(|a, b| a < b) && self.columns.is_sorted_by(|a, b| a.id < b.id)
    }

    /// The version of a row.
    #[must_use]
    pub fn version(&self, row: usize) -> Version {
        self.versions.get(row)
    }

    /// The version of one value, which may be older than the version of its row.
    #[must_use]
    pub fn value_version(&self, column: &Column, row: usize) -> Version {
        if column.value_versions.is_some()
            && let Some(entry) = column.values.find_entry(row)
        {
            return self.entry_version(column, row, entry);
        }
        self.version(row)
    }

    /// As [`Rows::value_version`], for a caller that knows the entry of the value.
    #[must_use]
    pub fn entry_version(&self, column: &Column, row: usize, entry: usize) -> Version {
        match &column.value_versions {
            Some(value_versions) if value_versions[entry] != Version::ZERO => value_versions[entry],
            _ => self.version(row),
        }
    }

    /// The column with a given id.
    #[must_use]
    pub fn column(&self, id: ColumnId) -> Option<&Column> {
        self.columns
            .binary_search_by_key(&id, |column| column.id)
            .ok()
            .map(|index| &self.columns[index])
    }

    /// The projected columns, or all without a projection, in id order.
    pub(crate) fn select_columns(
        &self,
        projection: Option<&[ColumnId]>,
    ) -> impl Iterator<Item = &Column> {
        let projection: Option<Cow<'_, [ColumnId]>> = projection.map(|ids| {
            let mut ids = Cow::Borrowed(ids);
            if !ids.is_sorted() {
                ids.to_mut().sort_unstable();
            }
            ids
        });
        let is_projected = move |id| {
            projection
                .as_ref()
                .is_none_or(|ids| ids.binary_search(&id).is_ok())
        };
        self.columns
            .iter()
            .filter(move |column| is_projected(column.id))
    }

    /// The lowest and highest version of any value.
    #[must_use]
    pub fn version_bounds(&self) -> (Version, Version) {
        let (mut low, high) = match &self.versions {
            Versions::Uniform(version) => (*version, *version),
            Versions::PerRow(versions) => (
                versions.iter().copied().min().unwrap_or_default(),
                versions.iter().copied().max().unwrap_or_default(),
            ),
        };
        for value_versions in self
            .columns
            .iter()
            .filter_map(|column| column.value_versions.as_ref())
        {
            for version in value_versions
                .iter()
                .filter(|version| **version != Version::ZERO)
            {
                low = low.min(*version);
            }
        }
        (low, high)
    }

    /// The approximate size in memory in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let columns: usize = self
            .columns
            .iter()
            .map(|column| {
                column.values.bytes()
                    + column
                        .value_versions
                        .as_ref()
                        .map_or(0, |value_versions| value_versions.len() * 8)
            })
            .sum();
        let versions = match &self.versions {
            Versions::Uniform(_) => 0,
            Versions::PerRow(versions) => versions.len() * 8,
        };
        self.len() * 12 + versions + columns + 256
    }

    /// The size of the rows' data in bytes, regardless of buffers shared with other rows. Sparse columns count as dense
    /// ones, because many readers make them dense.
    #[must_use]
    pub fn data_bytes(&self) -> usize {
        let column_bytes = |column: &Column| {
            let absent_rows = self.len() - column.values.entries().len();
            column.values.data_bytes() + absent_rows * 8
        };
        self.len() * 12 + self.columns.iter().map(column_bytes).sum::<usize>()
    }

    /// The size of the texts in a range of rows, in bytes.
    pub(crate) fn text_bytes(&self, rows: Range<usize>) -> usize {
        self.columns
            .iter()
            .map(|column| column.values.text_bytes(rows.clone()))
            .sum()
    }

    /// The series in the order of the rows, each with its rows.
    pub fn by_series(&self) -> impl Iterator<Item = (SeriesId, Range<usize>)> + '_ {
        self.by_series_in(0..self.len())
    }

    /// As [`Rows::by_series`], for a range of rows.
    pub fn by_series_in(
        &self,
        rows: Range<usize>,
    ) -> impl Iterator<Item = (SeriesId, Range<usize>)> + '_ {
        let mut from = rows.start;
        std::iter::from_fn(move || {
            let rest = &self.series[from..rows.end];
            let series = *rest.first()?;
            // Ranges are short or very long, so the end is found by exponential search.
            let mut step = 1;
            while step < rest.len() && rest[step] == series {
                step *= 2;
            }
            let confirmed = step / 2;
            let candidates = &rest[confirmed..step.min(rest.len())];
            let rows =
                from..from + confirmed + candidates.partition_point(|other| *other == series);
            from = rows.end;
            Some((series, rows))
        })
    }

    /// Splits the rows into the longest ranges that each have one series and rising times.
    pub fn sorted_ranges(&self) -> impl Iterator<Item = Range<usize>> + '_ {
        let mut start = 0;
        std::iter::from_fn(move || {
            let series = *self.series.get(start)?;
            let steps = self.times[start..]
                .windows(2)
                .zip(&self.series[start + 1..]);
            let steps = steps.take_while(|(times, next)| **next == series && times[0] < times[1]);
            let range = start..start + 1 + steps.count();
            start = range.end;
            Some(range)
        })
    }

    /// The part of one of the [`Rows::sorted_ranges`] that lies in a time range.
    #[must_use]
    pub fn clip_to_time(&self, rows: Range<usize>, time: TimeSpan) -> Range<usize> {
        let times = &self.times[rows.clone()];
        let start = times.partition_point(|it| *it < time.first);
        let length = times[start..].partition_point(|it| *it <= time.last);
        rows.start + start..rows.start + start + length
    }

    /// Returns the rows in the given sorted, disjoint ranges. Only the projected columns are kept (all if `projection`
    /// is `None`), and all-null columns are left out. If there is a single range, its values are not copied.
    ///
    /// # Errors
    /// When a column cannot be built.
    pub fn take_ranges(
        &self,
        ranges: &[Range<usize>],
        projection: Option<&[ColumnId]>,
    ) -> Result<Rows> {
        debug_assert!(
            ranges
                .iter()
                .filter(|range| !range.is_empty())
                .is_sorted_by(|a, b| a.end <= b.start)
        );
        let row_count: usize = ranges.iter().map(ExactSizeIterator::len).sum();
        match ranges {
            [] => Ok(self.slice(0..0, projection)),
            [range] => Ok(self.slice(range.clone(), projection)),
            ranges if row_count >= ranges.len() * MIN_AVERAGE_PIECE_ROWS => {
                let pieces: Vec<SourceRows> = ranges
                    .iter()
                    .cloned()
                    .map(|rows| SourceRows { source: 0, rows })
                    .collect();
                concat_pieces(&[self], &pieces, projection)
            }
            ranges => {
                let rows = ranges.iter().cloned().flatten();
                let indices: Vec<u32> = rows.map(|row| row as u32).collect();
                self.take(&indices, projection)
            }
        }
    }

    /// Concatenates the rows of the given ranges, which need not be sorted.
    ///
    /// # Errors
    /// When a column cannot be built.
    pub fn take_unsorted_ranges(&self, ranges: &[Range<usize>]) -> Result<Rows> {
        if ranges.is_sorted_by_key(|range| range.start) {
            self.take_ranges(ranges, None)
        } else {
            let rows = ranges.iter().cloned().flatten();
            let indices: Vec<u32> = rows.map(|row| row as u32).collect();
            self.take(&indices, None)
        }
    }

    fn slice(&self, range: Range<usize>, projection: Option<&[ColumnId]>) -> Rows {
        let columns = self
            .select_columns(projection)
            .filter(|column| range.is_empty() || column.values.count_values(range.clone()) > 0)
            .map(|column| column.slice(range.clone()));

        Rows {
            series: self.series[range.clone()].to_vec(),
            times: self.times[range.clone()].to_vec(),
            versions: match &self.versions {
                Versions::Uniform(version) => Versions::Uniform(*version),
                Versions::PerRow(versions) => Versions::PerRow(versions[range.clone()].to_vec()),
            },
            columns: columns.collect(),
        }
    }

    /// The rows at `positions`, in that order, with all columns or the projected ones. No position may occur twice.
    /// Columns without a value in these rows are left out.
    ///
    /// # Errors
    /// When a column cannot be built.
    pub fn take(&self, positions: &[u32], projection: Option<&[ColumnId]>) -> Result<Rows> {
        let mut result = Rows {
            series: take_items(&self.series, positions),
            times: take_items(&self.times, positions),
            versions: match &self.versions {
                Versions::Uniform(version) => Versions::Uniform(*version),
                Versions::PerRow(versions) => Versions::PerRow(take_items(versions, positions)),
            },
            columns: Vec::new(),
        };

        let indices = UInt32Array::from(positions.to_vec());
        let placement = LazyCell::new(|| Placement::in_order(1, &consecutive_rows(positions)));
        for column in self.select_columns(projection) {
            let taken = if column.values.is_sparse() {
                let found = SourceColumn {
                    source: 0,
                    rows: self,
                    column,
                };
                placement.copy_column(&[found], &result)
            } else {
                take_dense(column, &indices)
            };
            result.columns.extend(taken?);
        }
        Ok(result)
    }

    /// The earliest and latest time; `None` without rows.
    #[must_use]
    pub fn time_bounds(&self) -> Option<TimeSpan> {
        let min = self.times.iter().min()?;
        let max = self.times.iter().max()?;
        Some(TimeSpan::new(*min, *max))
    }
}

fn take_items<T: Copy>(items: &[T], positions: &[u32]) -> Vec<T> {
    positions.iter().map(|row| items[*row as usize]).collect()
}

/// Returns `None` if none of the rows has a value.
fn take_dense(column: &Column, indices: &UInt32Array) -> Result<Option<Column>> {
    let values = take(column.values.entries(), indices, None)?;
    if values.null_count() == values.len() {
        return Ok(None);
    }

    let value_versions = column.value_versions.as_ref();
    Ok(Some(Column {
        id: column.id,
        values: values.into(),
        value_versions: value_versions.map(|versions| take_items(versions, indices.values())),
    }))
}

/// The positions as ranges of the only source.
fn consecutive_rows(positions: &[u32]) -> Vec<SourceRows> {
    positions
        .chunk_by(|a, b| a + 1 == *b)
        .map(|rows| SourceRows {
            source: 0,
            rows: rows[0] as usize..rows[0] as usize + rows.len(),
        })
        .collect()
}
