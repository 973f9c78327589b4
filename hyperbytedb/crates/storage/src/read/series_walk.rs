//! Walks over the series of several sources in the order of their keys. For a few series at a time, it reads the rows
//! from all sources and merges them. So sources of any size are merged in bounded memory, and in the order in which
//! files are written.

use std::ops::Range;
use std::sync::Arc;

use crate::catalog::file::FileEntry;
use crate::catalog::record::ColumnDef;
use crate::clock::Version;
use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::PAGE_ROWS;
use crate::parquet::access::DataFiles;
use crate::parquet::footer::Footer;
use crate::parquet::read::{Reading, RowRange, select_of_series};
use crate::parquet::series_ranges::{SeriesReader, Span};
use crate::rows::merge::{Hide, MergeOptions, merge};
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;
use crate::table::tombstone::DatabaseTombstone;

#[cfg(test)]
mod tests;

/// Returns the key of a series id.
pub type KeyOf<'a> = &'a dyn Fn(SeriesId) -> Vec<u8>;

/// Returns true if the series of a key is wanted.
pub type KeyTest<'a> = &'a dyn Fn(&[u8]) -> bool;

/// The sources and options of a merge.
pub struct Walk<'a> {
    pub data: &'a DataFiles,
    pub files: &'a [Arc<FileHandle>],
    /// Rows in memory, each with a function that returns the keys of their series.
    pub runs: &'a [(&'a Rows, KeyOf<'a>)],
    /// All series if absent.
    pub wants: Option<KeyTest<'a>>,
    /// The columns of the table, by id.
    pub columns: &'a [ColumnDef],
    /// The tombstones that may hide points of a source.
    pub tombstones: &'a [Arc<DatabaseTombstone>],
    /// Only rows within these bounds are read, both included.
    pub time: (i64, i64),
    /// The approximate number of rows that are read at once.
    pub rows_max: u64,
    /// The approximate memory for these rows in bytes. A few rows are read in any case.
    pub bytes_max: u64,
}

/// The minimum number of rows that are read at once.
const ROWS_MIN: u64 = 256;

/// Merged rows of some series.
pub struct Portion {
    /// Ascending. The first key may be the last one of the previous batch.
    pub keys: Vec<Vec<u8>>,
    /// Sorted, with each (series, time) once. The id of a series is its position in `keys`.
    pub rows: Rows,
}

/// A merge in progress.
pub struct SeriesWalk<'a> {
    walk: Walk<'a>,
    sources: Vec<Source<'a>>,
    /// The remaining slices of a series that is split by time.
    cut: Option<Cut>,
}

/// A source, with the current position in it.
enum Source<'a> {
    File {
        file: &'a FileEntry,
        footer: Arc<Footer>,
        columns: Vec<(ColumnId, String)>,
        series: FileSeries,
    },
    Run {
        rows: &'a Rows,
        /// The keys of the series, with the positions of their rows.
        series: Vec<(Vec<u8>, Span)>,
        next: usize,
    },
}

/// The series of a file in the order of keys.
enum FileSeries {
    /// In the order of the file's list.
    Sorted(Box<SeriesReader>),
    /// In an old file with another order of series; the next one is last.
    Listed(Vec<(Vec<u8>, Span)>),
}

/// The rows of one series in one source.
#[derive(Clone, Copy)]
struct Found {
    source: usize,
    span: Span,
}

/// A series with more rows than are read at once.
struct Cut {
    key: Vec<u8>,
    found: Vec<Found>,
    /// Slices of time with both ends included; the last one comes first.
    slices: Vec<(i64, i64)>,
}

impl<'a> SeriesWalk<'a> {
    /// Opens the sources.
    ///
    /// # Errors
    /// When a file is missing or damaged.
    pub fn new(mut walk: Walk<'a>) -> Result<Self> {
        let mut sources = Vec::with_capacity(walk.files.len() + walk.runs.len());
        for file in walk.files {
            sources.push(Source::of_file(&walk, file)?);
        }
        for (rows, key_of) in walk.runs {
            sources.push(Source::of_run(rows, key_of));
        }
        let of_row = sources.iter().map(Source::row_bytes).max().unwrap_or(0);
        let fitting = (walk.bytes_max / of_row.max(1)).max(ROWS_MIN);
        walk.rows_max = walk.rows_max.min(fitting);
        Ok(Self {
            walk,
            sources,
            cut: None,
        })
    }

    /// The next rows, or `None` at the end.
    ///
    /// # Errors
    /// When a file is missing or damaged.
    pub fn next_portion(&mut self) -> Result<Option<Portion>> {
        loop {
            let Some((keys, found, time)) = self.next_found()? else {
                return Ok(None);
            };
            let rows = self.merged(&keys, &found, time)?;
            if !rows.is_empty() {
                return Ok(Some(Portion { keys, rows }));
            }
        }
    }

    /// The next series with the positions of its rows, and their range of time.
    fn next_found(&mut self) -> Result<Option<NextFound>> {
        if let Some(cut) = &mut self.cut {
            if let Some(slice) = cut.slices.pop() {
                let found = cut.found.iter().map(|of| (0, *of)).collect();
                return Ok(Some((vec![cut.key.clone()], found, slice)));
            }
            self.cut = None;
        }
        let (mut keys, mut found, mut rows) = (Vec::new(), Vec::new(), 0);
        while let Some(key) = self.next_key() {
            let of_key = self.found_of(&key);
            if self.walk.wants.is_some_and(|wants| !wants(&key)) {
                for of in &of_key {
                    self.sources[of.source].advance(self.walk.data)?;
                }
                continue;
            }
            let more: u64 = of_key.iter().map(|of| of.span.rows).sum();
            if !keys.is_empty() && rows + more > self.walk.rows_max {
                break;
            }
            for of in &of_key {
                self.sources[of.source].advance(self.walk.data)?;
            }
            if more > self.walk.rows_max {
                let slices = self.slices(&of_key);
                self.cut = Some(Cut {
                    key,
                    found: of_key,
                    slices,
                });
                return self.next_found();
            }
            let id = keys.len() as SeriesId;
            found.extend(of_key.into_iter().map(|of| (id, of)));
            keys.push(key);
            rows += more;
        }
        Ok((!keys.is_empty()).then_some((keys, found, self.walk.time)))
    }

    /// The lowest key that has not been merged yet.
    fn next_key(&self) -> Option<Vec<u8>> {
        let series = self.sources.iter().filter_map(Source::current);
        series.map(|(key, _)| key).min().map(<[u8]>::to_vec)
    }

    fn found_of(&self, key: &[u8]) -> Vec<Found> {
        let sources = self.sources.iter().enumerate();
        let found = sources.filter_map(|(source, of)| {
            let (own, span) = of.current()?;
            (own == key).then_some(Found { source, span })
        });
        found.collect()
    }

    /// Splits the times of a series along the bounds of its pages, into slices with about as many rows as are read at
    /// once.
    fn slices(&self, found: &[Found]) -> Vec<(i64, i64)> {
        let mut pages: Vec<(i64, u64)> = Vec::new();
        for of in found {
            self.sources[of.source].add_pages(of.span, &mut pages);
        }
        pages.sort_unstable();
        let (mut from, to) = self.walk.time;
        let (mut slices, mut rows) = (Vec::new(), 0);
        for (max_time, more) in pages {
            rows += more;
            if rows >= self.walk.rows_max && max_time >= from && max_time < to {
                slices.push((from, max_time));
                (from, rows) = (max_time + 1, 0);
            }
        }
        slices.push((from, to));
        slices.reverse();
        slices
    }

    fn merged(
        &self,
        keys: &[Vec<u8>],
        found: &[(SeriesId, Found)],
        time: (i64, i64),
    ) -> Result<Rows> {
        let mut by_source: Vec<Vec<(SeriesId, Span)>> = vec![Vec::new(); self.sources.len()];
        for (id, of) in found {
            by_source[of.source].push((*id, of.span));
        }
        let mut read = Vec::new();
        for (source, series) in self.sources.iter().zip(by_source) {
            if !series.is_empty() {
                read.push(source.read(self.walk.data, &series, time)?);
            }
        }
        let sources: Vec<&Rows> = read.iter().filter(|rows| !rows.is_empty()).collect();
        let hidden = Hidden::new(&self.walk, keys);
        Ok(merge(
            &sources,
            &MergeOptions {
                time,
                hide: &hidden,
                ..MergeOptions::default()
            },
        ))
    }
}

/// Keys of series, the positions of their rows, and their range of time.
type NextFound = (Vec<Vec<u8>>, Vec<(SeriesId, Found)>, (i64, i64));

impl<'a> Source<'a> {
    fn of_file(walk: &Walk<'a>, file: &'a FileEntry) -> Result<Self> {
        let footer = walk.data.footer_once(file)?;
        let has_column = file.column_test(walk.columns.len());
        let columns = (0..)
            .zip(walk.columns)
            .filter(|(_, column)| has_column(&column.physical));
        let columns = columns.map(|(id, column)| (id, column.physical.clone()));
        let mut reader = walk.data.series_reader(file, &footer)?;
        let series = match footer.is_sorted() {
            true => FileSeries::Sorted(Box::new(reader)),
            false => {
                let mut listed = Vec::new();
                while let Some((key, span)) = reader.current() {
                    listed.push((key.to_vec(), span));
                    let advanced = reader.advance();
                    advanced.ok_or_else(|| walk.data.damaged_series(file))?;
                }
                listed.sort_unstable_by(|a, b| b.0.cmp(&a.0));
                FileSeries::Listed(listed)
            }
        };
        Ok(Self::File {
            file,
            columns: columns.collect(),
            footer,
            series,
        })
    }

    fn of_run(rows: &'a Rows, key_of: KeyOf<'_>) -> Self {
        let span_of = |range: Range<usize>| Span {
            first_row: range.start as u64,
            rows: range.len() as u64,
            min_time: rows.times[range.start],
            max_time: rows.times[range.end - 1],
        };
        let series = rows.by_series();
        let series = series.map(|(id, range)| (key_of(id), span_of(range)));
        let mut series: Vec<(Vec<u8>, Span)> = series.collect();
        series.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        Self::Run {
            rows,
            series,
            next: 0,
        }
    }

    /// The approximate memory of a row in bytes.
    fn row_bytes(&self) -> u64 {
        match self {
            Source::File { footer, .. } => footer.row_bytes(),
            Source::Run { rows, .. } => (rows.data_bytes() / rows.len().max(1)) as u64,
        }
    }

    /// The next series of the source.
    fn current(&self) -> Option<(&[u8], Span)> {
        let listed = match self {
            Source::File {
                series: FileSeries::Sorted(reader),
                ..
            } => return reader.current(),
            Source::File {
                series: FileSeries::Listed(listed),
                ..
            } => listed.last(),
            Source::Run { series, next, .. } => series.get(*next),
        };
        listed.map(|(key, span)| (key.as_slice(), *span))
    }

    /// Moves on to the following series.
    fn advance(&mut self, data: &DataFiles) -> Result<()> {
        match self {
            Source::File { file, series, .. } => match series {
                FileSeries::Sorted(reader) => {
                    let advanced = reader.advance();
                    return advanced.ok_or_else(|| data.damaged_series(file));
                }
                FileSeries::Listed(listed) => drop(listed.pop()),
            },
            Source::Run { next, .. } => *next += 1,
        }
        Ok(())
    }

    /// Adds the pages of a series: the last time of each, and its number of rows.
    fn add_pages(&self, span: Span, pages: &mut Vec<(i64, u64)>) {
        match self {
            Source::File { footer, .. } => {
                let of_span = footer.pages_of(span);
                // A page may also contain times of other series.
                pages.extend(of_span.map(|(page, rows)| (page.max_time.min(span.max_time), rows)));
                if footer.pages.is_empty() {
                    pages.push((span.max_time, span.rows));
                }
            }
            Source::Run { rows, .. } => {
                let times = &rows.times[range_of(span)];
                let of_times = times.chunks(PAGE_ROWS);
                let last = of_times.filter_map(|page| Some((*page.last()?, page.len() as u64)));
                pages.extend(last);
            }
        }
    }

    /// Reads the rows of some series, under the given ids.
    fn read(
        &self,
        data: &DataFiles,
        series: &[(SeriesId, Span)],
        time: (i64, i64),
    ) -> Result<Rows> {
        match self {
            Source::File {
                file,
                footer,
                columns,
                ..
            } => {
                let mut spans = series.to_vec();
                // In old files, the order of keys differs from the order of rows.
                spans.sort_unstable_by_key(|(_, span)| span.first_row);
                let mut chosen: Vec<RowRange> = Vec::new();
                for (id, span) in spans {
                    select_of_series(footer, (span, id), time, &mut chosen);
                }
                data.read(file, footer, columns, (&chosen, time), Reading::Once)
            }
            Source::Run { rows, .. } => {
                let within = |(_, span): &(SeriesId, Span)| {
                    let own = range_of(*span);
                    let times = &rows.times[own.clone()];
                    let from = times.partition_point(|of| *of < time.0);
                    let to = times.partition_point(|of| *of <= time.1);
                    own.start + from..own.start + to.max(from)
                };
                let ranges: Vec<_> = series.iter().map(within).collect();
                let mut read = rows.in_order(&ranges);
                read.series.clear();
                for ((id, _), range) in series.iter().zip(&ranges) {
                    read.series.extend(std::iter::repeat_n(*id, range.len()));
                }
                Ok(read)
            }
        }
    }
}

/// The positions of rows in memory.
fn range_of(span: Span) -> Range<usize> {
    span.first_row as usize..(span.first_row + span.rows) as usize
}

/// The tombstones that hide points of a batch, with the series that they match.
struct Hidden<'a> {
    tombstones: Vec<(&'a DatabaseTombstone, SeriesSet)>,
    columns: &'a [ColumnDef],
}

impl<'a> Hidden<'a> {
    fn new(walk: &Walk<'a>, keys: &[Vec<u8>]) -> Self {
        let met = walk.tombstones.iter().map(|stone| {
            let met = (0..)
                .zip(keys)
                .filter(|(_, key)| stone.filter().matches_key(key));
            let met: SeriesSet = met.map(|(id, _)| id).collect();
            (stone.as_ref(), met)
        });
        Self {
            tombstones: met.filter(|(_, met)| !met.is_empty()).collect(),
            columns: walk.columns,
        }
    }
}

impl Hide for Hidden<'_> {
    fn hides(&self, series: SeriesId, time: i64, version: Version) -> bool {
        let mut stones = self.tombstones.iter();
        stones.any(|(stone, met)| {
            stone.fields().is_none() && stone.hides_at(time, version) && met.contains(series)
        })
    }

    fn hides_value(&self, column: ColumnId, series: SeriesId, time: i64, version: Version) -> bool {
        let mut stones = self.tombstones.iter();
        stones.any(|(stone, met)| {
            stone.hides_at(time, version)
                && stone.has_field(&self.columns[column as usize].name)
                && met.contains(series)
        })
    }

    fn any(&self) -> bool {
        !self.tombstones.is_empty()
    }
}
