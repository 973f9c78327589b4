//! A part of a file: the rows that are read in one step.

use std::ops::Range;
use std::sync::Arc;

use points::TimeSpan;

use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::density::count_nulls;
use crate::parquet::footer::Footer;
use crate::parquet::read::{ReadMode, RowRange};
use crate::read::view::ReadView;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// Whether none, some or all rows of a file have a value in a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColumnPresence {
    /// The file lacks the column.
    None,
    Some,
    All,
}

/// A selection of row ranges in one file.
#[derive(Debug, Clone)]
pub struct FilePart {
    pub(crate) file: Arc<FileHandle>,
    pub(crate) ranges: Vec<RowRange>,
    pub rows: u64,
    /// Inherited from the part that this one was cut from, because a range that is cut no longer knows its times.
    is_within_time_range: bool,
}

impl FilePart {
    /// Creates a part that consists of a single row range.
    pub(crate) fn new(file: Arc<FileHandle>, range: RowRange) -> Self {
        Self {
            file,
            rows: range.rows,
            ranges: vec![range],
            is_within_time_range: range.times.is_some(),
        }
    }

    /// Groups ascending row ranges into parts of about `max_rows` rows. No range is cut.
    pub(crate) fn from_ranges(
        file: &Arc<FileHandle>,
        ranges: Vec<RowRange>,
        max_rows: u64,
    ) -> Vec<Self> {
        let mut parts: Vec<FilePart> = Vec::new();
        for range in ranges {
            match parts.last_mut() {
                Some(part) if part.rows + range.rows <= max_rows => part.push(range),
                _ => parts.push(FilePart::new(file.clone(), range)),
            }
        }
        parts
    }

    #[must_use]
    pub fn file(&self) -> &FileEntry {
        &self.file
    }

    pub(crate) fn push(&mut self, range: RowRange) {
        self.rows += range.rows;
        self.ranges.push(range);
        self.is_within_time_range &= range.times.is_some();
    }

    /// The time range of the part's whole file.
    #[must_use]
    pub fn file_time_span(&self) -> TimeSpan {
        self.file.time_span()
    }

    /// Splits the part into parts of at most `max_rows` rows, which must not be 0. Only longer series are cut.
    #[must_use]
    pub fn split(&self, max_rows: u64) -> Vec<FilePart> {
        let pieces = self.ranges.iter().flat_map(|range| range.split(max_rows));
        let mut parts = Self::from_ranges(&self.file, pieces.collect(), max_rows);
        for part in &mut parts {
            part.is_within_time_range |= self.is_within_time_range;
        }
        parts
    }

    /// The number of series in the part.
    #[must_use]
    pub fn series_count(&self) -> usize {
        self.ranges.chunk_by(|a, b| a.series == b.series).count()
    }

    /// The series in the order of their rows, each with its number of rows.
    pub fn series_rows(&self) -> impl Iterator<Item = (SeriesId, u64)> + '_ {
        let by_series = self.ranges.chunk_by(|a, b| a.series == b.series);
        by_series.map(|ranges| {
            (
                ranges[0].series,
                ranges.iter().map(|range| range.rows).sum(),
            )
        })
    }

    /// The first or last rows of each series. `rows` tells how many, given the series and the number that it has.
    /// The time of a single such row is known from the footer if the whole series is within the query's time range.
    #[must_use]
    pub fn end_rows(&self, from_end: bool, rows: impl Fn(SeriesId, u64) -> u64) -> FilePart {
        let mut ranges = Vec::new();
        for series_ranges in self.ranges.chunk_by(|a, b| a.series == b.series) {
            let start = ranges.len();
            let total = series_ranges.iter().map(|range| range.rows).sum();
            let mut remaining = rows(series_ranges[0].series, total);
            let mut take = |range: &RowRange| {
                let count = range.rows.min(remaining);
                remaining -= count;
                if count > 0 {
                    ranges.push(first_or_last_rows(range, from_end, count));
                }
            };
            if from_end {
                series_ranges.iter().rev().for_each(&mut take);
            } else {
                series_ranges.iter().for_each(&mut take);
            }
            if from_end {
                ranges[start..].reverse();
            }
        }
        self.with_ranges(ranges)
    }

    /// Restricts the part to the given series.
    #[must_use]
    pub fn for_series(&self, series: &SeriesSet) -> FilePart {
        let ranges = self.ranges.iter();
        let selected = ranges.filter(|range| series.contains(range.series));
        self.with_ranges(selected.copied().collect())
    }

    /// Returns true if all rows are in the query's time range, so that reading returns each of them.
    #[must_use]
    pub fn is_within_time_range(&self) -> bool {
        self.is_within_time_range
    }

    /// Restricts the part to the rows at `positions`, which are ascending indexes into the part's rows. `times` holds
    /// the timestamps of all rows of the part.
    #[must_use]
    pub fn rows_at(&self, positions: &[u32], times: &[i64]) -> FilePart {
        debug_assert!(positions.is_sorted());
        let mut selected: Vec<RowRange> = Vec::new();
        let mut ranges = self.ranges.iter();
        let mut range_start = 0;
        let mut current = ranges.next();
        for position in positions.iter().map(|position| *position as usize) {
            while let Some(range) = current
                && position >= range_start + range.rows as usize
            {
                range_start += range.rows as usize;
                current = ranges.next();
            }
            let Some(range) = current else {
                break;
            };
            let row = range.first_row + (position - range_start) as u64;
            match selected.last_mut() {
                Some(last) if last.series == range.series && last.first_row + last.rows == row => {
                    last.rows += 1;
                    last.times = last
                        .times
                        .map(|span| TimeSpan::new(span.first, times[position]));
                }
                _ => selected.push(RowRange {
                    series: range.series,
                    first_row: row,
                    rows: 1,
                    times: Some(TimeSpan::new(times[position], times[position])),
                }),
            }
        }
        self.with_ranges(selected)
    }

    /// The smallest range of the file's rows that contains the part.
    pub(crate) fn row_span(&self) -> Range<u64> {
        let starts = self.ranges.iter().map(|range| range.first_row);
        let ends = self.ranges.iter().map(|range| range.first_row + range.rows);
        starts.min().unwrap_or(0)..ends.max().unwrap_or(0)
    }

    /// Restricts the part to the given rows of the file, which must be ascending and disjoint.
    pub(crate) fn within_rows(&self, rows: &[Range<u64>]) -> FilePart {
        debug_assert!(rows.is_sorted_by(|a, b| a.end <= b.start));
        let mut selected = Vec::new();
        for range in &self.ranges {
            let end = range.first_row + range.rows;
            let from = rows.partition_point(|kept| kept.end <= range.first_row);
            for kept in rows[from..].iter().take_while(|kept| kept.start < end) {
                let first_row = kept.start.max(range.first_row);
                let count = kept.end.min(end) - first_row;
                selected.push(RowRange {
                    series: range.series,
                    first_row,
                    rows: count,
                    times: if count == range.rows {
                        range.times
                    } else {
                        None
                    },
                });
            }
        }
        self.with_ranges(selected)
    }

    /// Restricts the part to the rows that are in at least one of `parts`, which must be parts of the same file.
    #[must_use]
    pub fn within_any(&self, parts: &[FilePart]) -> FilePart {
        let ranges = parts.iter().flat_map(|part| &part.ranges);
        let mut rows: Vec<Range<u64>> = ranges
            .map(|range| range.first_row..range.first_row + range.rows)
            .collect();
        rows.sort_unstable_by_key(|rows| rows.start);
        rows.dedup_by(|next, previous| {
            let is_joined = next.start <= previous.end;
            if is_joined {
                previous.end = previous.end.max(next.end);
            }
            is_joined
        });
        self.within_rows(&rows)
    }

    fn with_ranges(&self, ranges: Vec<RowRange>) -> FilePart {
        FilePart {
            file: self.file.clone(),
            rows: ranges.iter().map(|range| range.rows).sum(),
            is_within_time_range: self.is_within_time_range
                || ranges.iter().all(|range| range.times.is_some()),
            ranges,
        }
    }

    /// Splits off the series that can be counted without being read, because all their rows are inside the query's time
    /// range and outside the `windows`. Returns those series with their row counts, and a part with the remaining rows.
    #[must_use]
    pub fn split_countable(
        &self,
        windows: &[TimeSpan],
    ) -> (Vec<(SeriesId, u64)>, Option<FilePart>) {
        let mut counts = Vec::new();
        let mut rest: Option<FilePart> = None;
        let overlaps_window = |time| windows.iter().any(|window| window.overlaps(time));
        for range in &self.ranges {
            match (range.times, &mut rest) {
                (Some(time), _) if !overlaps_window(time) => {
                    counts.push((range.series, range.rows));
                }
                (_, Some(rest)) => rest.push(*range),
                (_, slot) => *slot = Some(FilePart::new(self.file.clone(), *range)),
            }
        }
        (counts, rest)
    }
}

/// The first or the last `rows` rows of a range.
fn first_or_last_rows(range: &RowRange, from_end: bool, rows: u64) -> RowRange {
    let times = match (range.times, from_end) {
        (times, _) if rows == range.rows => times,
        (Some(span), true) if rows == 1 => Some(TimeSpan::new(span.last, span.last)),
        (Some(span), false) if rows == 1 => Some(TimeSpan::new(span.first, span.first)),
        _ => None,
    };
    let skipped = if from_end { range.rows - rows } else { 0 };
    RowRange {
        series: range.series,
        first_row: range.first_row + skipped,
        rows,
        times,
    }
}

impl ReadView {
    /// Reads the selected series of one file in the view's time range, without merging. Valid only outside the windows.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn read_file(&self, file: &FileEntry, columns: &[ColumnId]) -> Result<Rows> {
        let (footer, ranges) = self.rows_in_file(file, self.time)?;
        self.read_ranges(file, &footer, &ranges, columns, ReadMode::ValuesOnly)
    }

    fn read_ranges(
        &self,
        file: &FileEntry,
        footer: &Footer,
        ranges: &[RowRange],
        columns: &[ColumnId],
        mode: ReadMode,
    ) -> Result<Rows> {
        let projection =
            self.file_projection(file, &self.multi_type_fields.source_columns(columns));
        // If the file stores a field in several types, versions are needed to decide which value is the latest.
        let is_projected = |column| projection.iter().any(|(id, _)| *id == column);
        let mode = if self.multi_type_fields.has_competing_columns(is_projected) {
            ReadMode::WithVersions
        } else {
            mode
        };
        let rows = self
            .data_files
            .read(file, footer, &projection, ranges, self.time, mode)?;
        Ok(self.multi_type_fields.resolve(rows, columns))
    }

    /// The selected rows of a file, split into parts of about `max_rows` rows that can be
    /// read one by one.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn file_parts(&self, file: &Arc<FileHandle>, max_rows: u64) -> Result<Vec<FilePart>> {
        let (_, ranges) = self.rows_in_file(file, self.time)?;
        Ok(FilePart::from_ranges(file, ranges, max_rows))
    }

    /// Reads one part in the view's time range, without merging. Valid only outside the windows.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn read_part(&self, part: &FilePart, columns: &[ColumnId]) -> Result<Rows> {
        let footer = self.data_files.footer_for_rows(&part.file)?;
        self.read_ranges(
            &part.file,
            &footer,
            &part.ranges,
            columns,
            ReadMode::ValuesOnly,
        )
    }

    /// Like [`ReadView::read_part`], but texts may come as a dictionary array, so that a filter can test each of them
    /// once. [`convert`](crate::rows::convert::convert) turns such a column into texts.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn read_part_to_filter(&self, part: &FilePart, columns: &[ColumnId]) -> Result<Rows> {
        // Casts take plain texts.
        if !self.multi_type_fields.is_empty() {
            return self.read_part(part, columns);
        }
        let footer = self.data_files.footer_for_rows(&part.file)?;
        self.read_ranges(
            &part.file,
            &footer,
            &part.ranges,
            columns,
            ReadMode::Dictionaries,
        )
    }

    /// Like [`ReadView::read_part`], but returns the columns as stored, without casts, and with versions for merging.
    /// `time` must lie within the view's time range.
    pub(crate) fn read_part_to_merge(
        &self,
        part: &FilePart,
        time: TimeSpan,
        columns: &[ColumnId],
    ) -> Result<Rows> {
        let footer = self.data_files.footer_for_rows(&part.file)?;
        let file = &part.file;
        let projection = self.file_projection(file, columns);
        let data = &self.data_files;
        data.read(
            file,
            &footer,
            &projection,
            &part.ranges,
            time,
            ReadMode::WithVersions,
        )
    }

    /// Returns whether none, some or all rows of a file have a value in a column, according to the footer.
    ///
    /// # Errors
    /// When the file is missing or corrupt.
    pub fn column_presence(&self, file: &FileEntry, column: ColumnId) -> Result<ColumnPresence> {
        if self.needs_cast(file, &[column]) {
            return Ok(ColumnPresence::Some);
        }
        let footer = self.data_files.footer_for_rows(file)?;
        let definition = &self.columns[column as usize];
        // In a file without the field, a tag column may have the same name.
        let mut tags = file.tag_keys.iter();
        let is_field = footer.column_index(&definition.physical).is_some()
            && !tags.any(|key| file.tag_column(key) == definition.physical);
        if !is_field || self.is_field_dropped(file, &definition.name) {
            return Ok(ColumnPresence::None);
        }
        Ok(match has_no_nulls(&footer, &definition.physical) {
            Some(true) => ColumnPresence::All,
            _ => ColumnPresence::Some,
        })
    }
}

/// Returns true if every row of a file has a value of the column; `None` if the footer does not say.
pub(crate) fn has_no_nulls(footer: &Footer, name: &str) -> Option<bool> {
    let leaf = footer.column_index(name)?;
    Some(count_nulls(footer.metadata.metadata(), leaf)? == 0)
}
