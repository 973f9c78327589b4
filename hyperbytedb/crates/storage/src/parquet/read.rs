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

use super::chunks::Chunks;
use super::column;
use super::footer::{Footer, damaged, unreadable};
use super::page::{PageError, Scratch};
use super::series_ranges::Span;
use crate::catalog::file::{FileEntry, VERSION_COLUMN, value_version_column};
use crate::clock::Version;
use crate::error::{Result, StorageError};
use crate::files::ReadAt;
use crate::rows::{Column, ColumnId, Rows, Versions};
use crate::series::tag_index::SeriesSet;
use crate::series::{SeriesId, SeriesIndex};

/// The maximum number of rows for which memory is reserved before they are read.
const ROWS_RESERVED_MAX: u64 = 1 << 20;

/// The purpose of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// For a query that does not merge rows. All rows get the file's highest version.
    Values,
    /// For a query that merges rows: with their versions.
    Versions,
    /// For background work: with versions, bypassing the page cache.
    Once,
}

/// Rows of one series to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowRange {
    pub series: SeriesId,
    pub first_row: u64,
    pub rows: u64,
    /// The times of the first and the last of them, if known without reading.
    pub times: Option<(i64, i64)>,
}

/// The rows of some series (without a set, of all) whose times may be in the range (both ends included).
pub fn select_rows(
    footer: &Footer,
    time: (i64, i64),
    index: &SeriesIndex,
    wanted: Option<&SeriesSet>,
) -> Vec<RowRange> {
    let mut chosen = Vec::new();
    footer.visit_ranges(index, wanted, &mut |span, series| {
        select_of_series(footer, (span, series), time, &mut chosen);
    });
    chosen
}

/// Adds the rows of one series whose times may be in the range (both ends included).
pub fn select_of_series(
    footer: &Footer,
    (span, series): (Span, SeriesId),
    time: (i64, i64),
    chosen: &mut Vec<RowRange>,
) {
    if span.max_time < time.0 || span.min_time > time.1 {
        return;
    }
    if span.min_time >= time.0 && span.max_time <= time.1 {
        chosen.push(RowRange {
            series,
            first_row: span.first_row,
            rows: span.rows,
            times: Some((span.min_time, span.max_time)),
        });
    } else if let Some((rows, times)) = footer.intervals.rows_in(&span, time) {
        if !rows.is_empty() {
            chosen.push(RowRange {
                series,
                first_row: rows.start,
                rows: rows.end - rows.start,
                times: Some(times),
            });
        }
    } else {
        push_pages(footer, span, series, time, chosen);
    }
}

/// Skips the pages of a series whose times are outside of the range.
fn push_pages(
    footer: &Footer,
    span: Span,
    series: SeriesId,
    time: (i64, i64),
    chosen: &mut Vec<RowRange>,
) {
    let before = chosen.len();
    for (page, rows) in footer.pages_of(span) {
        if page.max_time < time.0 || page.min_time > time.1 {
            continue;
        }
        let first_row = page.first_row.max(span.first_row);
        match chosen.last_mut() {
            Some(last) if chosen_ends_at(last, series, first_row) => last.rows += rows,
            _ => chosen.push(RowRange {
                series,
                first_row,
                rows,
                times: None,
            }),
        }
    }
    if footer.pages.is_empty() && chosen.len() == before {
        chosen.push(RowRange {
            series,
            first_row: span.first_row,
            rows: span.rows,
            times: None,
        });
    }
}

fn chosen_ends_at(last: &RowRange, series: SeriesId, row: u64) -> bool {
    last.series == series && last.first_row + last.rows == row
}

/// Reads the selected rows whose times are in the range (both ends included).
///
/// # Errors
/// When the file is missing or damaged.
pub fn read_rows(
    (path, file): (&Path, Arc<dyn ReadAt>),
    entry: &FileEntry,
    footer: &Footer,
    columns: &[(ColumnId, String)],
    (chosen, time): (&[RowRange], (i64, i64)),
    reading: Reading,
) -> Result<Rows> {
    let mut scratch = Scratch::take();
    let mut reader = FileReader {
        path,
        file,
        footer,
        scratch: &mut scratch,
        again: reading != Reading::Once,
        with_versions: reading != Reading::Values && entry.has_versions,
    };
    let rows = reader.rows(entry, columns, chosen, time);
    scratch.give_back();
    rows
}

/// An open file.
struct FileReader<'a> {
    path: &'a Path,
    file: Arc<dyn ReadAt>,
    footer: &'a Footer,
    scratch: &'a mut Scratch,
    /// Whether the same rows are likely to be read again soon.
    again: bool,
    with_versions: bool,
}

impl FileReader<'_> {
    fn rows(
        &mut self,
        entry: &FileEntry,
        wanted: &[(ColumnId, String)],
        chosen: &[RowRange],
        time: (i64, i64),
    ) -> Result<Rows> {
        let (chosen, times) = self.narrowed(chosen, time)?;
        let mut series = Vec::with_capacity(times.len());
        for chosen in &chosen {
            series.extend(std::iter::repeat_n(chosen.series, chosen.rows as usize));
        }
        let mut names: Vec<String> = wanted.iter().map(|(_, name)| name.clone()).collect();
        if self.with_versions {
            names.push(VERSION_COLUMN.to_string());
            names.extend(wanted.iter().map(|(_, name)| value_version_column(name)));
        }
        let arrays = self.arrays(&names, &chosen)?;
        let (values, versions) = arrays.split_at(wanted.len());
        let read_versions = |index: usize| versions.get(index)?.as_ref().and_then(versions_of);
        let mut columns = Vec::with_capacity(wanted.len());
        for (index, ((id, _), values)) in wanted.iter().zip(values).enumerate() {
            columns.extend(values.clone().map(|values| Column {
                id: *id,
                values,
                value_versions: read_versions(1 + index),
            }));
        }
        let versions = read_versions(0).map_or(Versions::One(entry.max_version), Versions::Each);
        columns.sort_by_key(|column| column.id);
        Ok(Rows {
            series,
            times,
            versions,
            columns,
        })
    }

    /// The selected rows that are in the time range, and their times.
    fn narrowed(
        &mut self,
        chosen: &[RowRange],
        time: (i64, i64),
    ) -> Result<(Vec<RowRange>, Vec<i64>)> {
        let is_unknown = |chosen: &&RowRange| !self.is_known(chosen);
        let unknown: Vec<RowRange> = chosen.iter().filter(is_unknown).copied().collect();
        let read = self.read_times(&unknown)?;
        let mut unknown = read.as_ref().map_or(&[][..], |read| read.values());
        let mut narrowed = Vec::with_capacity(chosen.len());
        let rows: u64 = chosen.iter().map(|chosen| chosen.rows).sum();
        let mut times = Vec::with_capacity(rows.min(ROWS_RESERVED_MAX) as usize);
        for chosen in chosen {
            let start = times.len();
            if !self.append_known(chosen, &mut times) {
                let (own, others) = unknown.split_at(chosen.rows as usize);
                times.extend_from_slice(own);
                unknown = others;
            }
            // The rows belong to one series, so their times are ascending.
            let from = times[start..].partition_point(|at| *at < time.0);
            let to = times[start..].partition_point(|at| *at <= time.1);
            times.truncate(start + to);
            times.drain(start..start + from);
            if from < to {
                narrowed.push(RowRange {
                    series: chosen.series,
                    first_row: chosen.first_row + from as u64,
                    rows: (to - from) as u64,
                    times: None,
                });
            }
        }
        Ok((narrowed, times))
    }

    /// Returns true if the footer contains the times of the rows.
    fn is_known(&self, chosen: &RowRange) -> bool {
        single_time(chosen).is_some() || self.footer.intervals.know(chosen.first_row)
    }

    /// Appends the times of the rows if the footer contains them.
    fn append_known(&self, chosen: &RowRange, times: &mut Vec<i64>) -> bool {
        if let Some(time) = single_time(chosen) {
            times.push(time);
            return true;
        }
        let rows = chosen.first_row..chosen.first_row + chosen.rows;
        self.footer.intervals.append_times(rows, times)
    }

    /// Reads the times of the rows from the column; `None` if there are no rows.
    fn read_times(&mut self, chosen: &[RowRange]) -> Result<Option<TimestampNanosecondArray>> {
        let expected: u64 = chosen.iter().map(|chosen| chosen.rows).sum();
        if expected == 0 {
            return Ok(None);
        }
        let Some(array) = self.arrays(&["time".to_string()], chosen)?.pop().flatten() else {
            return Err(damaged(self.path, "time column is missing"));
        };
        let times = array
            .as_primitive_opt::<TimestampNanosecondType>()
            .ok_or_else(|| damaged(self.path, "time column does not have a timestamp type"))?;
        if times.len() as u64 != expected {
            let message = "row count is lower than the series list declares";
            return Err(damaged(self.path, message));
        }
        Ok(Some(times.clone()))
    }

    /// The selected rows of the columns; `None` for columns that the file lacks.
    fn arrays(&mut self, names: &[String], chosen: &[RowRange]) -> Result<Vec<Option<ArrayRef>>> {
        let mut rows: Vec<Range<u64>> = Vec::with_capacity(chosen.len());
        for chosen in chosen {
            let end = chosen.first_row + chosen.rows;
            match rows.last_mut() {
                Some(last) if last.end == chosen.first_row => last.end = end,
                _ => rows.push(chosen.first_row..end),
            }
        }
        if rows.is_empty() {
            return Ok(vec![None; names.len()]);
        }
        let mut arrays = Vec::with_capacity(names.len());
        let mut others = Vec::new();
        for (at, name) in names.iter().enumerate() {
            arrays.push(None);
            let Some(leaf) = self.footer.leaf(name) else {
                continue;
            };
            let read = column::read(
                self.file.as_ref(),
                self.footer,
                leaf,
                &rows,
                self.again,
                self.scratch,
            );
            let read = read.map_err(|error| match error {
                PageError::Io(error) => unreadable(self.path, &error),
                PageError::Damaged(_) => damaged(self.path, error),
            });
            match read? {
                Some(array) => arrays[at] = Some(array),
                None => others.push((at, leaf)),
            }
        }
        if !others.is_empty() {
            // The batches have their columns in the order of the file.
            others.sort_unstable_by_key(|(_, leaf)| *leaf);
            let leaves = others.iter().map(|(_, leaf)| *leaf).collect();
            let batches = self.batches(leaves, &rows)?;
            for (index, same) in others.chunk_by(|a, b| a.1 == b.1).enumerate() {
                let array = concat_column(self.path, &batches, index)?;
                for (at, _) in same {
                    arrays[*at].clone_from(&array);
                }
            }
        }
        Ok(arrays)
    }

    /// Reads columns with the Parquet library.
    fn batches(&self, leaves: Vec<usize>, rows: &[Range<u64>]) -> Result<Vec<RecordBatch>> {
        let file = Chunks::new(self.file.clone())
            .map_err(|error| StorageError::io("cannot read", self.path, error))?;
        let failures = file.failures().clone();
        let builder =
            ParquetRecordBatchReaderBuilder::new_with_metadata(file, self.footer.metadata.clone());
        let projection = ProjectionMask::leaves(builder.parquet_schema(), leaves);
        let count: u64 = rows.iter().map(|rows| rows.end - rows.start).sum();
        let reader = builder
            .with_projection(projection)
            .with_row_selection(selected(rows))
            .with_batch_size(
                usize::try_from(count)
                    .unwrap_or(usize::MAX)
                    .clamp(1, 65_536),
            )
            .build()
            .map_err(|error| failures.explain(self.path, error))?;
        reader
            .collect::<std::result::Result<Vec<_>, _>>()
            .map_err(|error| failures.explain(self.path, error))
    }
}

/// The time of a single row, if the row is known to be in the time range of the query.
fn single_time(chosen: &RowRange) -> Option<i64> {
    let (first, last) = chosen.times?;
    (chosen.rows == 1 && first == last).then_some(first)
}

fn selected(rows: &[Range<u64>]) -> RowSelection {
    let mut selectors = Vec::with_capacity(rows.len() * 2);
    let mut at = 0;
    for rows in rows {
        if rows.start > at {
            selectors.push(RowSelector::skip((rows.start - at) as usize));
        }
        selectors.push(RowSelector::select((rows.end - rows.start) as usize));
        at = rows.end;
    }
    RowSelection::from(selectors)
}

fn concat_column(path: &Path, batches: &[RecordBatch], index: usize) -> Result<Option<ArrayRef>> {
    let parts: Vec<&dyn Array> = batches
        .iter()
        .filter_map(|batch| batch.columns().get(index))
        .map(AsRef::as_ref)
        .collect();
    match parts.as_slice() {
        [] => Ok(None),
        parts => concat(parts)
            .map(Some)
            .map_err(|error| damaged(path, error)),
    }
}

fn versions_of(array: &ArrayRef) -> Option<Vec<Version>> {
    let array = array.as_primitive_opt::<UInt64Type>()?;
    let versions = array.iter().map(|version| Version(version.unwrap_or(0)));
    Some(versions.collect())
}
