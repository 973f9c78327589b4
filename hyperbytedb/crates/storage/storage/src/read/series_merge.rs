//! A streaming merge over the series of several sources, in key order. It reads and merges a few series at a time, so
//! sources of any size are merged in bounded memory, and in the order in which files are written.

use std::ops::Range;
use std::sync::Arc;

use points::TimeSpan;

use self::batch_tombstones::BatchTombstones;
use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::PAGE_ROWS;
use crate::parquet::access::DataFiles;
use crate::parquet::density::mean_values_per_row;
use crate::parquet::footer::Footer;
use crate::parquet::read::{ReadMode, RowRange, select_series_rows};
use crate::parquet::series_ranges::{SeriesReader, SeriesSpan};
use crate::read::time_cuts::TimeSample;
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::filter_index::FilterIndex;
use crate::table::tombstone::DatabaseTombstone;

mod batch_tombstones;
#[cfg(test)]
mod tests;

/// Returns the key of a series id.
pub type SeriesKeyFn<'a> = &'a dyn Fn(SeriesId) -> Vec<u8>;

/// Returns true if the series with this key is selected.
pub type KeyFilter<'a> = &'a dyn Fn(&[u8]) -> bool;

/// The sources and options of a merge.
pub struct SeriesMergeSpec<'a> {
    pub data_files: &'a DataFiles,
    pub files: &'a [Arc<FileHandle>],
    /// Rows in memory, each with a function that returns the keys of their series.
    pub runs: &'a [(&'a Rows, SeriesKeyFn<'a>)],
    /// Selects the series to merge; `None` selects all.
    pub filter: Option<KeyFilter<'a>>,
    /// The columns of the table, by id.
    pub columns: &'a [ColumnDef],
    /// The tombstones that may hide points of a source.
    pub tombstones: &'a [Arc<DatabaseTombstone>],
    /// Only rows within these bounds are read, both included.
    pub time: TimeSpan,
    /// The approximate number of rows that are read at once.
    pub max_rows: u64,
    /// The approximate memory limit for the rows of one batch, in bytes. It never reduces a batch below `MIN_BATCH_ROWS`
    /// rows. The keys of the batch's series may take as much again, or `MIN_BATCH_KEY_BYTES`.
    pub max_bytes: u64,
}

/// The minimum number of rows that are read at once.
const MIN_BATCH_ROWS: u64 = 256;
/// The same under a strict limit, where a row may have a text of 64 KiB.
const MIN_STRICT_BATCH_ROWS: u64 = 16;
/// The keys of a batch may always take this many bytes, since each further batch decodes some pages again.
const MIN_BATCH_KEY_BYTES: u64 = 1 << 20;

/// Merged rows of some series.
pub struct MergedBatch {
    /// The series keys in ascending order. The first may repeat the last key of the previous batch.
    pub keys: Vec<Vec<u8>>,
    /// Sorted, with each (series, time) once. The id of a series is its position in `keys`.
    pub rows: Rows,
}

/// A merge in progress.
pub struct SeriesMerger<'a> {
    spec: SeriesMergeSpec<'a>,
    sources: Vec<MergeSource<'a>>,
    tombstone_filters: FilterIndex<'a>,
    /// The approximate number of rows in a batch, within both limits of the spec.
    batch_rows: u64,
    /// Whether a batch may have fewer rows than a page.
    cuts_pages: bool,
    /// The remaining slices of a series that is split by time.
    split: Option<SplitSeries>,
}

/// A source, with the current position in it.
enum MergeSource<'a> {
    File {
        file: &'a FileEntry,
        footer: Arc<Footer>,
        columns: Vec<(ColumnId, String)>,
        series: FileSeries,
    },
    Run {
        rows: &'a Rows,
        /// The keys of the series, with the positions of their rows.
        series: Vec<(Vec<u8>, SeriesSpan)>,
        next: usize,
    },
}

/// The series of a file in the order of keys.
enum FileSeries {
    /// The file's series list is already sorted, so it is streamed.
    Sorted(Box<SeriesReader>),
    /// The series of an old, unsorted file, in descending key order, so that the next one can be popped.
    Buffered(Vec<(Vec<u8>, SeriesSpan)>),
}

/// The rows of one series in one source.
#[derive(Clone, Copy)]
struct SourceSpan {
    source: usize,
    span: SeriesSpan,
}

/// A series that has too many rows for one batch, and is therefore read in time slices.
struct SplitSeries {
    key: Vec<u8>,
    spans: Vec<SourceSpan>,
    /// The remaining time slices (both ends included) in descending order, so that the next one can be popped.
    slices: Vec<TimeSpan>,
}

impl<'a> SeriesMerger<'a> {
    /// Opens the sources.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn new(spec: SeriesMergeSpec<'a>) -> Result<Self> {
        let mut sources = Vec::with_capacity(spec.files.len() + spec.runs.len());
        for file in spec.files {
            sources.push(MergeSource::from_file(&spec, file)?);
        }
        for (rows, series_key) in spec.runs {
            sources.push(MergeSource::from_run(rows, series_key));
        }

        Ok(Self {
            batch_rows: batch_rows(&spec, &sources, Footer::row_bytes, MIN_BATCH_ROWS),
            tombstone_filters: FilterIndex::new(spec.tombstones.iter().map(|it| it.filter())),
            spec,
            sources,
            cuts_pages: false,
            split: None,
        })
    }

    /// Allows larger batches, for a caller that does not make sparse columns dense.
    #[must_use]
    pub fn keeping_sparse_columns(mut self) -> Self {
        self.batch_rows = batch_rows(
            &self.spec,
            &self.sources,
            Footer::sparse_row_bytes,
            MIN_BATCH_ROWS,
        );
        self
    }

    /// Estimates the most text that a batch reads from files, in bytes. Without a strict limit, it may exceed its
    /// number of rows by a page of each.
    #[must_use]
    pub fn batch_text_bytes(&self) -> u64 {
        let mut in_pages = 0;
        let mut in_batch = 0;
        for source in &self.sources {
            if let MergeSource::File { file, footer, .. } = source {
                let row_bytes = footer.row_text_bytes();
                in_pages += row_bytes * file.rows.min(PAGE_ROWS as u64);
                in_batch = (row_bytes * file.rows.min(self.batch_rows)).max(in_batch);
            }
        }
        in_pages + in_batch
    }

    /// The mean number of values in a row of the files.
    #[must_use]
    pub fn values_per_file_row(&self) -> f64 {
        let mut rows = 0;
        let mut values = 0.0;
        for source in &self.sources {
            if let MergeSource::File { file, footer, .. } = source {
                rows += file.rows;
                values += file.rows as f64 * mean_values_per_row(footer.metadata.metadata());
            }
        }
        values / rows.max(1) as f64
    }

    /// Lowers the memory limit of a batch, and keeps to it even if a page of large rows must be decoded several times.
    #[must_use]
    pub fn with_strict_limit(self, max_bytes: u64) -> Self {
        self.limit_strictly(max_bytes, Footer::row_bytes)
    }

    /// As [`SeriesMerger::with_strict_limit`], for a caller that does not make a whole batch dense.
    #[must_use]
    pub fn with_strict_sparse_limit(self, max_bytes: u64) -> Self {
        self.limit_strictly(max_bytes, Footer::sparse_row_bytes)
    }

    fn limit_strictly(mut self, max_bytes: u64, file_row_bytes: fn(&Footer) -> u64) -> Self {
        self.spec.max_bytes = self.spec.max_bytes.min(max_bytes);
        self.batch_rows = batch_rows(
            &self.spec,
            &self.sources,
            file_row_bytes,
            MIN_STRICT_BATCH_ROWS,
        );
        self.cuts_pages = self.batch_rows < PAGE_ROWS as u64;
        self
    }

    /// The next rows, or `None` at the end.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn next_batch(&mut self) -> Result<Option<MergedBatch>> {
        loop {
            let Some((keys, spans, time)) = self.plan_next_batch()? else {
                return Ok(None);
            };
            let rows = self.merge_batch(&keys, &spans, time)?;
            if !rows.is_empty() {
                return Ok(Some(MergedBatch { keys, rows }));
            }
        }
    }

    /// Chooses the series and the time range of the next batch, and locates their rows in the sources.
    fn plan_next_batch(&mut self) -> Result<Option<BatchPlan>> {
        if let Some(split) = &mut self.split {
            if let Some(slice) = split.slices.pop() {
                let spans = split.spans.iter().map(|span| (0, *span)).collect();
                return Ok(Some((vec![split.key.clone()], spans, slice)));
            }
            self.split = None;
        }

        let max_key_bytes = self.spec.max_bytes.max(MIN_BATCH_KEY_BYTES);
        let mut keys = Vec::new();
        let mut spans = Vec::new();
        let mut rows = 0;
        let mut key_bytes = 0;
        while let Some(key) = self.next_key() {
            let key_spans = self.spans_for_key(&key);
            let is_selected = self.spec.filter.is_none_or(|filter| filter(&key));
            let series_rows = if is_selected {
                self.rows_to_read(&key_spans)
            } else {
                0
            };
            if series_rows == 0 {
                for entry in &key_spans {
                    self.sources[entry.source].advance(self.spec.data_files)?;
                }
                continue;
            }

            // Where each series has only a few rows, long keys take far more memory than those do.
            let is_full = rows + series_rows > self.batch_rows || key_bytes >= max_key_bytes;
            if is_full && !keys.is_empty() {
                break;
            }

            for entry in &key_spans {
                self.sources[entry.source].advance(self.spec.data_files)?;
            }
            if series_rows > self.batch_rows {
                let slices = if self.cuts_pages {
                    self.slices_within_pages(&key_spans)?
                } else {
                    self.time_slices(&key_spans)
                };
                self.split = Some(SplitSeries {
                    key,
                    spans: key_spans,
                    slices,
                });
                return self.plan_next_batch();
            }

            let id = keys.len() as SeriesId;
            spans.extend(key_spans.into_iter().map(|entry| (id, entry)));
            key_bytes += key.len() as u64;
            keys.push(key);
            rows += series_rows;
        }

        Ok((!keys.is_empty()).then_some((keys, spans, self.spec.time)))
    }

    /// At least the number of a series' rows that must be read for the time range.
    fn rows_to_read(&self, spans: &[SourceSpan]) -> u64 {
        let time = self.spec.time;
        let count_rows = |entry: &SourceSpan| match &self.sources[entry.source] {
            MergeSource::File { footer, .. } if !time.covers(entry.span.time()) => {
                let mut ranges = Vec::new();
                select_series_rows(footer, entry.span, 0, time, &mut ranges);
                ranges.iter().map(|range| range.rows).sum()
            }
            _ => entry.span.rows,
        };
        spans.iter().map(count_rows).sum()
    }

    /// The lowest key that has not been merged yet.
    fn next_key(&self) -> Option<Vec<u8>> {
        let series = self.sources.iter().filter_map(MergeSource::current);
        series.map(|(key, _)| key).min().map(<[u8]>::to_vec)
    }

    fn spans_for_key(&self, key: &[u8]) -> Vec<SourceSpan> {
        let sources = self.sources.iter().enumerate();
        let spans = sources.filter_map(|(source, input)| {
            let (current_key, span) = input.current()?;
            (current_key == key).then_some(SourceSpan { source, span })
        });
        spans.collect()
    }

    /// Splits the time range of a series at page boundaries, into slices of about `max_rows` rows.
    fn time_slices(&self, spans: &[SourceSpan]) -> Vec<TimeSpan> {
        let mut pages: Vec<(i64, u64)> = Vec::new();
        for entry in spans {
            self.sources[entry.source].add_pages(entry.span, &mut pages);
        }
        pages.sort_unstable();
        let mut from = self.spec.time.first;
        let to = self.spec.time.last;
        let mut slices = Vec::new();
        let mut rows = 0;
        for (max_time, page_rows) in pages {
            rows += page_rows;
            if rows >= self.batch_rows && max_time >= from && max_time < to {
                slices.push(TimeSpan::new(from, max_time));
                from = max_time + 1;
                rows = 0;
            }
        }
        slices.push(TimeSpan::new(from, to));
        slices.reverse();
        slices
    }

    /// As [`SeriesMerger::time_slices`], but reads the times in order to cut between any rows.
    fn slices_within_pages(&self, spans: &[SourceSpan]) -> Result<Vec<TimeSpan>> {
        let mut sample = TimeSample::new(self.batch_rows);
        for entry in spans {
            self.sources[entry.source].sample(&self.spec, entry.span, &mut sample)?;
        }

        let mut slices = sample.into_slices(self.spec.time);
        slices.reverse();
        Ok(slices)
    }

    fn merge_batch(
        &self,
        keys: &[Vec<u8>],
        spans: &[(SeriesId, SourceSpan)],
        time: TimeSpan,
    ) -> Result<Rows> {
        let mut by_source: Vec<Vec<(SeriesId, SeriesSpan)>> = vec![Vec::new(); self.sources.len()];
        for (id, entry) in spans {
            by_source[entry.source].push((*id, entry.span));
        }
        let mut inputs = Vec::new();
        for (source, series) in self.sources.iter().zip(by_source) {
            if !series.is_empty() {
                inputs.push(source.read(self.spec.data_files, &series, time)?);
            }
        }
        let sources: Vec<&Rows> = inputs.iter().filter(|rows| !rows.is_empty()).collect();
        let tombstones = BatchTombstones::new(&self.spec, &self.tombstone_filters, keys);
        merge(
            &sources,
            &MergeOptions {
                time,
                tombstones: &tombstones,
                ..MergeOptions::default()
            },
        )
    }
}

/// The number of rows that fit into a batch. `file_row_bytes` estimates the memory of a file's row.
fn batch_rows(
    spec: &SeriesMergeSpec<'_>,
    sources: &[MergeSource<'_>],
    file_row_bytes: fn(&Footer) -> u64,
    min_rows: u64,
) -> u64 {
    let row_bytes = |source: &MergeSource<'_>| match source {
        MergeSource::File { footer, .. } => file_row_bytes(footer),
        MergeSource::Run { rows, .. } => (rows.data_bytes() / rows.len().max(1)) as u64,
    };
    let largest_row_bytes = sources.iter().map(row_bytes).max().unwrap_or(0);

    let rows_in_budget = (spec.max_bytes / largest_row_bytes.max(1)).max(min_rows);
    spec.max_rows.min(rows_in_budget)
}

/// What one batch reads: its series keys, the positions of their rows in the sources, and its time range.
type BatchPlan = (Vec<Vec<u8>>, Vec<(SeriesId, SourceSpan)>, TimeSpan);

impl<'a> MergeSource<'a> {
    fn from_file(spec: &SeriesMergeSpec<'a>, file: &'a FileEntry) -> Result<Self> {
        let footer = spec.data_files.footer_uncached(file)?;
        let has_column = file.column_lookup(spec.columns.len());
        let columns = (0..)
            .zip(spec.columns)
            .filter(|(_, column)| has_column(&column.physical));
        let columns = columns.map(|(id, column)| (id, column.physical.clone()));
        let mut reader = spec.data_files.series_reader(file, &footer)?;
        let series = if footer.is_sorted() {
            FileSeries::Sorted(Box::new(reader))
        } else {
            let mut entries = Vec::new();
            while let Some((key, span)) = reader.current() {
                entries.push((key.to_vec(), span));
                let advanced = reader.advance();
                advanced.ok_or_else(|| spec.data_files.corrupt_series_error(file))?;
            }
            entries.sort_unstable_by(|a, b| b.0.cmp(&a.0));
            FileSeries::Buffered(entries)
        };
        Ok(Self::File {
            file,
            columns: columns.collect(),
            footer,
            series,
        })
    }

    fn from_run(rows: &'a Rows, series_key: SeriesKeyFn<'_>) -> Self {
        let to_span = |range: Range<usize>| SeriesSpan {
            first_row: range.start as u64,
            rows: range.len() as u64,
            min_time: rows.times[range.start],
            max_time: rows.times[range.end - 1],
        };
        let series = rows.by_series();
        let series = series.map(|(id, range)| (series_key(id), to_span(range)));
        let mut series: Vec<(Vec<u8>, SeriesSpan)> = series.collect();
        series.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Self::Run {
            rows,
            series,
            next: 0,
        }
    }

    /// The next series of the source.
    fn current(&self) -> Option<(&[u8], SeriesSpan)> {
        let entry = match self {
            MergeSource::File {
                series: FileSeries::Sorted(reader),
                ..
            } => return reader.current(),
            MergeSource::File {
                series: FileSeries::Buffered(entries),
                ..
            } => entries.last(),
            MergeSource::Run { series, next, .. } => series.get(*next),
        };
        entry.map(|(key, span)| (key.as_slice(), *span))
    }

    /// Moves on to the following series.
    fn advance(&mut self, data_files: &DataFiles) -> Result<()> {
        match self {
            MergeSource::File { file, series, .. } => match series {
                FileSeries::Sorted(reader) => {
                    let advanced = reader.advance();
                    return advanced.ok_or_else(|| data_files.corrupt_series_error(file));
                }
                FileSeries::Buffered(entries) => drop(entries.pop()),
            },
            MergeSource::Run { next, .. } => *next += 1,
        }
        Ok(())
    }

    /// Appends the last timestamp and the row count of each page of a series.
    fn add_pages(&self, span: SeriesSpan, pages: &mut Vec<(i64, u64)>) {
        match self {
            MergeSource::File { footer, .. } => {
                let span_pages = footer.pages_in_span(span);
                // A page may also contain times of other series.
                pages.extend(
                    span_pages.map(|(page, rows)| (page.max_time.min(span.max_time), rows)),
                );
                if footer.pages.is_empty() {
                    pages.push((span.max_time, span.rows));
                }
            }
            MergeSource::Run { rows, .. } => {
                let times = &rows.times[row_range(span)];
                let time_pages = times.chunks(PAGE_ROWS);
                let page_ends =
                    time_pages.filter_map(|page| Some((*page.last()?, page.len() as u64)));
                pages.extend(page_ends);
            }
        }
    }

    /// Adds the times of a series to a sample.
    fn sample(
        &self,
        spec: &SeriesMergeSpec<'_>,
        span: SeriesSpan,
        sample: &mut TimeSample,
    ) -> Result<()> {
        match self {
            MergeSource::File { file, footer, .. } => {
                let mut ranges = Vec::new();
                select_series_rows(footer, span, 0, spec.time, &mut ranges);
                for range in ranges
                    .iter()
                    .flat_map(|range| range.split(PAGE_ROWS as u64))
                {
                    let rows = spec.data_files.read(
                        file,
                        footer,
                        &[],
                        &[range],
                        spec.time,
                        ReadMode::UncachedValues,
                    )?;
                    sample.add(&rows.times);
                }
            }
            MergeSource::Run { rows, .. } => sample.add(&rows.times[row_range(span)]),
        }
        Ok(())
    }

    /// Reads the rows in the given spans, and labels each row with the series id that is paired with its span.
    fn read(
        &self,
        data_files: &DataFiles,
        series: &[(SeriesId, SeriesSpan)],
        time: TimeSpan,
    ) -> Result<Rows> {
        match self {
            MergeSource::File {
                file,
                footer,
                columns,
                ..
            } => {
                let mut spans = series.to_vec();
                // In old files, the order of keys differs from the order of rows.
                spans.sort_unstable_by_key(|(_, span)| span.first_row);
                let mut ranges: Vec<RowRange> = Vec::new();
                for (id, span) in spans {
                    select_series_rows(footer, span, id, time, &mut ranges);
                }
                data_files.read(file, footer, columns, &ranges, time, ReadMode::Uncached)
            }
            MergeSource::Run { rows, .. } => {
                let rows_in_time = |(_, span): &(SeriesId, SeriesSpan)| {
                    let range = row_range(*span);
                    let times = &rows.times[range.clone()];
                    let from = times.partition_point(|row_time| *row_time < time.first);
                    let to = times.partition_point(|row_time| *row_time <= time.last);
                    range.start + from..range.start + to.max(from)
                };
                let ranges: Vec<_> = series.iter().map(rows_in_time).collect();
                let mut result = rows.take_unsorted_ranges(&ranges)?;
                result.series.clear();
                for ((id, _), range) in series.iter().zip(&ranges) {
                    result.series.extend(std::iter::repeat_n(*id, range.len()));
                }
                Ok(result)
            }
        }
    }
}

/// The positions of rows in memory.
fn row_range(span: SeriesSpan) -> Range<usize> {
    span.first_row as usize..(span.first_row + span.rows) as usize
}
