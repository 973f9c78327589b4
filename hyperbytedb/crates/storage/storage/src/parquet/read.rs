//! Reads rows of selected series and times from a Parquet file.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{TimestampNanosecondType, UInt64Type};
use arrow_array::{Array, ArrayRef, RecordBatch, TimestampNanosecondArray};
use arrow_select::concat::concat;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReaderBuilder, RowSelection, RowSelector};
use points::TimeSpan;

use super::chunk_reader::FileChunkReader;
use super::column_reader;
use super::footer::{Footer, corruption_error, read_error};
use super::page_reader::{PageBuffers, PageError};
use super::series_ranges::SeriesSpan;
use crate::catalog::file::{FileEntry, VERSION_COLUMN, value_version_column};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::ReadAt;
use crate::rows::convert::expand_texts;
use crate::rows::values::ColumnValues;
use crate::rows::{Column, ColumnId, Rows, Versions};
use crate::series::SeriesId;
use crate::series::moment::SeriesAt;
use crate::series::tag_index::SeriesSet;

/// The maximum number of rows for which memory is reserved before they are read.
const MAX_RESERVED_ROWS: u64 = 1 << 20;

/// The purpose of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadMode {
    /// Reads values only, for a query that does not merge rows. All rows get the file's highest version.
    ValuesOnly,
    /// As [`ReadMode::ValuesOnly`], but texts may come as a dictionary array, for a query that tests them.
    Dictionaries,
    /// Reads values and their versions, for a query that merges rows.
    WithVersions,
    /// Reads values and their versions, and bypasses the page cache. Used by background work.
    Uncached,
    /// As [`ReadMode::Uncached`], for values only.
    UncachedValues,
}

/// Rows of one series to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowRange {
    pub series: SeriesId,
    pub first_row: u64,
    pub rows: u64,
    /// The times of the first and the last row, if known without reading.
    pub times: Option<TimeSpan>,
}

impl RowRange {
    /// Cuts the range into ranges of at most `max_rows` rows, which must not be 0.
    pub fn split(self, max_rows: u64) -> impl Iterator<Item = RowRange> {
        let end = self.first_row + self.rows;
        let times = self.times.filter(|_| self.rows <= max_rows);

        (self.first_row..end)
            .step_by(max_rows as usize)
            .map(move |first_row| RowRange {
                series: self.series,
                first_row,
                rows: max_rows.min(end - first_row),
                times,
            })
    }
}

/// Finds the rows whose times may lie in the inclusive range `time`. A `selection` of `None` means all series.
pub fn select_rows(
    footer: &Footer,
    time: TimeSpan,
    index: &SeriesAt<'_>,
    selection: Option<&SeriesSet>,
) -> Vec<RowRange> {
    let mut ranges = Vec::new();
    footer.visit_spans(index, selection, &mut |span, series| {
        select_series_rows(footer, span, series, time, &mut ranges);
    });
    ranges
}

/// Adds the rows of one series whose times may be in the range (both ends included).
pub fn select_series_rows(
    footer: &Footer,
    span: SeriesSpan,
    series: SeriesId,
    time: TimeSpan,
    ranges: &mut Vec<RowRange>,
) {
    let series_time = span.time();
    if !series_time.overlaps(time) {
        return;
    }
    if time.covers(series_time) {
        ranges.push(RowRange {
            series,
            first_row: span.first_row,
            rows: span.rows,
            times: Some(series_time),
        });
    } else if let Some((rows, times)) = footer.intervals.rows_in(&span, time) {
        if !rows.is_empty() {
            ranges.push(RowRange {
                series,
                first_row: rows.start,
                rows: rows.end - rows.start,
                times: Some(times),
            });
        }
    } else {
        push_pages(footer, span, series, time, ranges);
    }
}

/// Adds the pages of a series that overlap the time range.
fn push_pages(
    footer: &Footer,
    span: SeriesSpan,
    series: SeriesId,
    time: TimeSpan,
    ranges: &mut Vec<RowRange>,
) {
    let previous_len = ranges.len();
    for (page, rows) in footer.pages_in_span(span) {
        if page.max_time < time.first || page.min_time > time.last {
            continue;
        }
        let first_row = page.first_row.max(span.first_row);
        match ranges.last_mut() {
            Some(last) if range_ends_at(last, series, first_row) => last.rows += rows,
            _ => ranges.push(RowRange {
                series,
                first_row,
                rows,
                times: None,
            }),
        }
    }
    if footer.pages.is_empty() && ranges.len() == previous_len {
        ranges.push(RowRange {
            series,
            first_row: span.first_row,
            rows: span.rows,
            times: None,
        });
    }
}

fn range_ends_at(last: &RowRange, series: SeriesId, row: u64) -> bool {
    last.series == series && last.first_row + last.rows == row
}

/// An open file.
pub struct FileReader<'a> {
    path: &'a Path,
    file: Arc<dyn ReadAt>,
    entry: &'a FileEntry,
    footer: &'a Footer,
    buffers: PageBuffers,
    /// Whether the same rows are likely to be read again soon.
    use_cache: bool,
    keeps_dictionaries: bool,
    with_versions: bool,
}

impl<'a> FileReader<'a> {
    #[must_use]
    pub fn new(
        path: &'a Path,
        file: Arc<dyn ReadAt>,
        entry: &'a FileEntry,
        footer: &'a Footer,
        mode: ReadMode,
    ) -> Self {
        Self {
            path,
            file,
            entry,
            footer,
            buffers: PageBuffers::acquire(),
            use_cache: !matches!(mode, ReadMode::Uncached | ReadMode::UncachedValues),
            keeps_dictionaries: mode == ReadMode::Dictionaries,
            with_versions: matches!(mode, ReadMode::WithVersions | ReadMode::Uncached)
                && entry.has_versions,
        }
    }

    /// Reads the selected rows whose times are in the range (both ends included).
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn read(
        mut self,
        projection: &[(ColumnId, String)],
        ranges: &[RowRange],
        time: TimeSpan,
    ) -> Result<Rows> {
        let rows = self.read_rows(projection, ranges, time);
        self.buffers.release();
        rows
    }

    fn read_rows(
        &mut self,
        projection: &[(ColumnId, String)],
        ranges: &[RowRange],
        time: TimeSpan,
    ) -> Result<Rows> {
        let (ranges, times) = self.narrow_to_time_range(ranges, time)?;
        let mut series = Vec::with_capacity(times.len());
        for range in &ranges {
            series.extend(std::iter::repeat_n(range.series, range.rows as usize));
        }

        let mut names: Vec<String> = projection.iter().map(|(_, name)| name.clone()).collect();
        if self.with_versions {
            names.push(VERSION_COLUMN.to_string());
            names.extend(
                projection
                    .iter()
                    .map(|(_, name)| value_version_column(name)),
            );
        }
        let arrays = self.read_columns(&names, &ranges)?;
        let (values, versions) = arrays.split_at(projection.len());

        let version_column = |index: usize| versions.get(index)?.as_ref();
        let mut columns = Vec::with_capacity(projection.len());
        for (index, ((id, _), values)) in projection.iter().zip(values).enumerate() {
            columns.extend(values.clone().map(|values| Column {
                id: *id,
                value_versions:
                    version_column(1 + index).and_then(|it| entry_versions(it, &values)),
                values,
            }));
        }
        let versions = version_column(0)
            .and_then(row_versions)
            .map_or(Versions::Uniform(self.entry.max_version), Versions::PerRow);
        columns.sort_by_key(|column| column.id);

        Ok(Rows {
            series,
            times,
            versions,
            columns,
        })
    }

    /// The selected rows that are in the time range, and their times.
    fn narrow_to_time_range(
        &mut self,
        ranges: &[RowRange],
        time: TimeSpan,
    ) -> Result<(Vec<RowRange>, Vec<i64>)> {
        let needs_time_column = |range: &&RowRange| !self.has_footer_times(range);
        let irregular_ranges: Vec<RowRange> =
            ranges.iter().filter(needs_time_column).copied().collect();
        let time_array = self.read_times(&irregular_ranges)?;
        let mut stored_times = time_array.as_ref().map_or(&[][..], |array| array.values());
        let mut narrowed = Vec::with_capacity(ranges.len());
        let rows: u64 = ranges.iter().map(|range| range.rows).sum();
        let mut times = Vec::with_capacity(rows.min(MAX_RESERVED_ROWS) as usize);
        for range in ranges {
            let start = times.len();
            if !self.append_footer_times(range, &mut times) {
                let (range_times, rest) = stored_times.split_at(range.rows as usize);
                times.extend_from_slice(range_times);
                stored_times = rest;
            }
            // The rows belong to one series, so their times are ascending.
            let from = times[start..].partition_point(|row_time| *row_time < time.first);
            let to =
                from + times[start + from..].partition_point(|row_time| *row_time <= time.last);
            times.truncate(start + to);
            times.drain(start..start + from);
            if from < to {
                narrowed.push(RowRange {
                    series: range.series,
                    first_row: range.first_row + from as u64,
                    rows: (to - from) as u64,
                    times: None,
                });
            }
        }
        Ok((narrowed, times))
    }

    /// Returns true if the footer contains the times of the rows.
    fn has_footer_times(&self, range: &RowRange) -> bool {
        single_time(range).is_some() || self.footer.intervals.is_regular(range.first_row)
    }

    /// Appends the times of the rows if the footer contains them.
    fn append_footer_times(&self, range: &RowRange, times: &mut Vec<i64>) -> bool {
        if let Some(time) = single_time(range) {
            times.push(time);
            return true;
        }
        let rows = range.first_row..range.first_row + range.rows;
        self.footer.intervals.append_times(rows, times)
    }

    /// Reads the times of the rows from the column; `None` if there are no rows.
    fn read_times(&mut self, ranges: &[RowRange]) -> Result<Option<TimestampNanosecondArray>> {
        let expected: u64 = ranges.iter().map(|range| range.rows).sum();
        if expected == 0 {
            return Ok(None);
        }
        let Some(array) = self
            .read_columns(&["time".to_string()], ranges)?
            .pop()
            .flatten()
        else {
            return Err(corruption_error(self.path, "time column is missing"));
        };
        let array = array.to_array();
        let times = array
            .as_primitive_opt::<TimestampNanosecondType>()
            .ok_or_else(|| {
                corruption_error(self.path, "time column does not have a timestamp type")
            })?;
        if times.len() as u64 != expected {
            let message = "row count is lower than the series list declares";
            return Err(corruption_error(self.path, message));
        }
        Ok(Some(times.clone()))
    }

    /// The selected rows of the columns; `None` for columns that the file lacks.
    fn read_columns(
        &mut self,
        names: &[String],
        ranges: &[RowRange],
    ) -> Result<Vec<Option<ColumnValues>>> {
        let mut rows: Vec<Range<u64>> = Vec::with_capacity(ranges.len());
        for range in ranges {
            let end = range.first_row + range.rows;
            match rows.last_mut() {
                Some(last) if last.end == range.first_row => last.end = end,
                _ => rows.push(range.first_row..end),
            }
        }
        if rows.is_empty() {
            return Ok(vec![None; names.len()]);
        }

        let mut arrays = Vec::with_capacity(names.len());
        let mut fallback_columns = Vec::new();
        for (position, name) in names.iter().enumerate() {
            arrays.push(None);
            let Some(leaf) = self.footer.column_index(name) else {
                continue;
            };

            let result = column_reader::read(
                self.file.as_ref(),
                self.footer,
                leaf,
                &rows,
                self.use_cache,
                &mut self.buffers,
            );
            let result = result.map_err(|error| match error {
                PageError::Io(error) => read_error(self.path, &error),
                PageError::Corrupt(_) => corruption_error(self.path, error),
            });
            let array = match result? {
                Some(values) if !self.keeps_dictionaries => expand_texts(values.entries())
                    .ok()
                    .map(|texts| values.with_entries(texts)),
                array => array,
            };
            match array {
                Some(array) => arrays[position] = Some(array),
                None => fallback_columns.push((position, leaf)),
            }
        }

        if !fallback_columns.is_empty() {
            // The batches have their columns in the order of the file.
            fallback_columns.sort_unstable_by_key(|(_, leaf)| *leaf);
            let leaves = fallback_columns.iter().map(|(_, leaf)| *leaf).collect();
            let batches = self.read_batches(leaves, &rows)?;
            for (index, duplicates) in fallback_columns.chunk_by(|a, b| a.1 == b.1).enumerate() {
                let array = concat_column(&batches, index)?.map(ColumnValues::from);
                for (position, _) in duplicates {
                    arrays[*position].clone_from(&array);
                }
            }
        }

        Ok(arrays)
    }

    /// Reads columns with the Parquet library.
    fn read_batches(&self, leaves: Vec<usize>, rows: &[Range<u64>]) -> Result<Vec<RecordBatch>> {
        let file = FileChunkReader::new(self.file.clone())
            .map_err(|error| StorageError::io("cannot read", self.path, error))?;
        let read_error = file.read_error().clone();
        let builder =
            ParquetRecordBatchReaderBuilder::new_with_metadata(file, self.footer.metadata.clone());
        let projection = ProjectionMask::leaves(builder.parquet_schema(), leaves);
        let count: u64 = rows.iter().map(|rows| rows.end - rows.start).sum();
        let reader = builder
            .with_projection(projection)
            .with_row_selection(row_selection(rows))
            .with_batch_size(
                usize::try_from(count)
                    .unwrap_or(usize::MAX)
                    .clamp(1, 65_536),
            )
            .build()
            .map_err(|error| read_error.to_storage_error(self.path, error))?;
        reader
            .collect::<std::result::Result<Vec<_>, _>>()
            .map_err(|error| read_error.to_storage_error(self.path, error))
    }
}

/// The timestamp of a single-row range, if it is known without reading the time column.
fn single_time(range: &RowRange) -> Option<i64> {
    let TimeSpan { first, last } = range.times?;
    (range.rows == 1 && first == last).then_some(first)
}

fn row_selection(rows: &[Range<u64>]) -> RowSelection {
    let mut selectors = Vec::with_capacity(rows.len() * 2);
    let mut position = 0;
    for rows in rows {
        if rows.start > position {
            selectors.push(RowSelector::skip((rows.start - position) as usize));
        }
        selectors.push(RowSelector::select((rows.end - rows.start) as usize));
        position = rows.end;
    }
    RowSelection::from(selectors)
}

fn concat_column(batches: &[RecordBatch], index: usize) -> Result<Option<ArrayRef>> {
    let parts: Vec<&dyn Array> = batches
        .iter()
        .filter_map(|batch| batch.columns().get(index))
        .map(AsRef::as_ref)
        .collect();
    match parts.as_slice() {
        [] => Ok(None),
        // Too much text for one array is no fault of the file.
        parts => Ok(Some(concat(parts)?)),
    }
}

fn row_versions(versions: &ColumnValues) -> Option<Vec<Version>> {
    let array = versions.to_array();
    let numbers = array.as_primitive_opt::<UInt64Type>()?;

    Some(numbers.iter().map(|it| Version(it.unwrap_or(0))).collect())
}

/// The version of each entry of `values`; `None` if all values have that of their row.
fn entry_versions(versions: &ColumnValues, values: &ColumnValues) -> Option<Vec<Version>> {
    let numbers = versions.entries().as_primitive_opt::<UInt64Type>()?;
    if versions.value_count() == 0 {
        return None;
    }

    let mut by_entry = vec![Version::ZERO; values.entries().len()];
    versions.visit(0..versions.len().min(values.len()), |row, version_entry| {
        if let Some(entry) = values.find_entry(row) {
            by_entry[entry] = Version(numbers.value(version_entry));
        }
    });
    Some(by_entry)
}
