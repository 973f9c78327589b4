//! Tells whether the WAL, or the files that a damaged file has replaced, still have all its points.
//!
//! The damaged file cannot be read, so its entry in the catalog is all that they can be compared with. They **cover**
//! the file if they have, up to its version and within its times, all its fields, its first and its last time, and at
//! least as many distinct rows. Comparing versions alone would not do. A single node records the highest version of a
//! file as its lowest too, so one recent write would vouch for a whole compacted file.
//!
//! Rows in the WAL may also have added a field to older rows, whose other fields only the file has. So the WAL must have
//! every field for every row, unless the file's times are so recent that its rows were first written into this WAL.
//!
//! A wrong "no" only makes the owner use `repair`, whereas a wrong "yes" makes a rebuild drop the file. So whatever
//! cannot be told counts as not covered.

use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use points::TimeSpan;

use super::removals::{FileRemovals, Removals};
use crate::catalog::file::FileEntry;
use crate::catalog::record::TableName;
use crate::clock::Version;
use crate::error::Result;
use crate::files::table_directory_of;
use crate::parquet::access::DataFiles;
use crate::parquet::described::read_columns;
use crate::parquet::series_ranges::SeriesSpan;
use crate::wal::{Wal, decode_entry};

/// The usual delay between a reading and its write, in nanoseconds. Agents send their batches more often than that.
const WRITE_DELAY_NS: i64 = 60_000_000_000;

/// How many of a file's points the WAL has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    Nothing,
    Part,
    Whole,
}

/// A file, with the stored name of its table.
pub(crate) type TableFile<'a> = (&'a TableName, &'a FileEntry);

/// The fields and times of a file that have not been found elsewhere yet.
struct Wanted<'a> {
    file: &'a FileEntry,
    fields: HashSet<&'a str>,
    times: Vec<i64>,
}

impl<'a> Wanted<'a> {
    fn new(file: &'a FileEntry) -> Self {
        Self {
            file,
            fields: file.columns.iter().map(|it| it.name.as_str()).collect(),
            times: vec![file.min_time, file.max_time],
        }
    }

    fn see_time(&mut self, time: i64) {
        self.times.retain(|wanted| *wanted != time);
    }

    fn is_covered_by(&self, distinct_rows: u64) -> bool {
        self.fields.is_empty() && self.times.is_empty() && distinct_rows >= self.file.rows
    }
}

/// The rows of the WAL that may belong to a file.
struct WalRows<'a> {
    wanted: Wanted<'a>,
    removals: FileRemovals<'a>,
    /// The hash of each row's series and time. A collision only lowers the count.
    hashes: Vec<u64>,
    /// For each of the file's fields, the hashes of the rows that have a value of it.
    hashes_by_field: HashMap<&'a str, Vec<u64>>,
    has_rows_before_gap: bool,
}

impl<'a> WalRows<'a> {
    fn new(file: &'a FileEntry, removals: FileRemovals<'a>) -> Self {
        let fields = file.columns.iter().map(|column| column.name.as_str());
        Self {
            wanted: Wanted::new(file),
            removals,
            hashes: Vec::new(),
            hashes_by_field: fields.map(|name| (name, Vec::new())).collect(),
            has_rows_before_gap: false,
        }
    }

    /// Stops counting the rows that were found so far.
    fn begin_after_gap(&mut self) {
        self.has_rows_before_gap |= !self.hashes.is_empty();
        self.wanted = Wanted::new(self.wanted.file);
        self.hashes.clear();
        self.hashes_by_field.values_mut().for_each(Vec::clear);
    }

    fn add(&mut self, table: &points::Table, version: Version) {
        let file = self.wanted.file;
        let rows: Vec<usize> = (0..table.rows())
            .filter(|row| file.has_rows(TimeSpan::new(table.times[*row], table.times[*row])))
            .filter(|row| !self.removals.hides_row(table, *row, version))
            .collect();

        let first_hash = self.hashes.len();
        for row in &rows {
            let series = &table.series[table.series_indexes[*row] as usize];
            let time = table.times[*row];
            self.hashes
                .push(FixedState::default().hash_one((series, time)));
            self.wanted.see_time(time);
        }

        for field in &table.fields {
            let Some(field_hashes) = self.hashes_by_field.get_mut(field.name.as_str()) else {
                continue;
            };

            let present = rows
                .iter()
                .zip(&self.hashes[first_hash..])
                .filter(|(row, _)| field.is_present(**row))
                .map(|(_, hash)| *hash);
            field_hashes.extend(present);
            if !field_hashes.is_empty() {
                self.wanted.fields.remove(field.name.as_str());
            }
        }
    }

    /// `wal_start_ns` is the time at which the WAL's oldest entry was written.
    fn coverage(self, wal_start_ns: i64) -> Coverage {
        let file = self.wanted.file;
        // The times of a forecast say nothing about when its rows were first written.
        let is_recent = file.min_time.saturating_add(WRITE_DELAY_NS) >= wal_start_ns
            && file.max_time.saturating_sub(WRITE_DELAY_NS) <= file.max_version.time_ns();
        let has_whole_rows = is_recent
            || self
                .hashes_by_field
                .into_values()
                .all(|hashes| count_distinct(hashes) >= file.rows);

        let distinct_rows = count_distinct(self.hashes);
        if distinct_rows == 0 && !self.has_rows_before_gap {
            Coverage::Nothing
        } else if has_whole_rows && self.wanted.is_covered_by(distinct_rows) {
            Coverage::Whole
        } else {
            Coverage::Part
        }
    }
}

fn count_distinct(mut hashes: Vec<u64>) -> u64 {
    hashes.sort_unstable();
    hashes.dedup();
    hashes.len() as u64
}

/// What the WAL has of each of these files.
///
/// # Errors
/// When the WAL cannot be read.
pub(crate) fn wal_coverage(
    wal: &Wal,
    removals: &Removals,
    files: &[TableFile<'_>],
) -> Result<Vec<Coverage>> {
    if files.is_empty() {
        return Ok(Vec::new());
    }

    let mut indexes_by_table: HashMap<&TableName, Vec<usize>> = HashMap::new();
    let mut found = Vec::new();
    for (index, (table, file)) in files.iter().enumerate() {
        indexes_by_table.entry(*table).or_default().push(index);
        found.push(WalRows::new(file, removals.before(table, file)));
    }

    let mut wal_start_ns = i64::MAX;
    let mut newest_version = Version::ZERO;
    let mut previous_position = None;
    wal.scan(0, |position, bytes| {
        let previous = previous_position.replace(position);
        if previous.is_some_and(|previous| previous + 1 != position) {
            discount_unfinished(&mut found, newest_version);
        }

        // A corrupt entry gives no points back.
        let Ok(entry) = decode_entry(bytes) else {
            return Ok(true);
        };
        wal_start_ns = wal_start_ns.min(entry.header.stamp.version.time_ns());
        newest_version = newest_version.max(entry.header.row_version());

        for table in &entry.batch.tables {
            let name = TableName {
                database: entry.database.clone(),
                policy: entry.policy.clone(),
                measurement: table.measurement.clone(),
            };
            for index in indexes_by_table.get(&name).into_iter().flatten() {
                let rows = &mut found[*index];
                let version = entry.header.row_version();
                if version <= rows.wanted.file.max_version {
                    rows.add(table, version);
                }
            }
        }
        Ok(true)
    })?;
    discount_unfinished(&mut found, newest_version);

    Ok(found
        .into_iter()
        .map(|rows| rows.coverage(wal_start_ns))
        .collect())
}

/// The WAL keeps the entries that it had when a file was found damaged, and truncates later ones. Where its entries break off
/// before they have reached the version of a file, their rows may be those of older files with the same times.
fn discount_unfinished(found: &mut [WalRows<'_>], newest_version: Version) {
    for rows in found {
        if newest_version < rows.wanted.file.max_version {
            rows.begin_after_gap();
        }
    }
}

/// Those of `files` that the WAL covers, or the files at the paths `unlisted`, which the catalog does not list.
///
/// # Errors
/// When the WAL cannot be read.
pub(crate) fn covered_files<'a>(
    wal: &Wal,
    removals: &Removals,
    data: &DataFiles,
    files: &[TableFile<'a>],
    unlisted: &[&str],
) -> Result<Vec<&'a FileEntry>> {
    let covered = files
        .iter()
        .zip(wal_coverage(wal, removals, files)?)
        .filter(|((_, file), in_wal)| {
            *in_wal == Coverage::Whole || is_covered_by_files(data, file, unlisted)
        })
        .map(|((_, file), _)| *file);
    Ok(covered.collect())
}

/// Reads only footers, since a start waits for it.
fn is_covered_by_files(data: &DataFiles, file: &FileEntry, unlisted: &[&str]) -> bool {
    let others = unlisted
        .iter()
        .filter(|path| table_directory_of(path) == table_directory_of(&file.path))
        .filter_map(|path| read_footer(data, path))
        .filter(|(other, _)| other.max_version <= file.max_version);

    let mut wanted = Wanted::new(file);
    let mut spans = Vec::new();
    for (other, mut series) in others {
        series.retain(|(_, span)| file.time_span().covers(span.time()));
        if series.is_empty() {
            continue;
        }

        for column in &other.columns {
            wanted.fields.remove(column.name.as_str());
        }
        for (_, span) in &series {
            wanted.see_time(span.min_time);
            wanted.see_time(span.max_time);
        }
        spans.extend(series);
    }
    wanted.is_covered_by(min_distinct_rows(spans))
}

/// The hash of a series' key, and the rows that one file has of that series.
type HashedSpan = (u64, SeriesSpan);

/// The columns, versions and series of a file; `None` if it is unreadable, and so has no points to give.
fn read_footer(data: &DataFiles, path: &str) -> Option<(FileEntry, Vec<HashedSpan>)> {
    let mut file = FileEntry {
        path: path.to_string(),
        ..FileEntry::default()
    };
    let footer = data.footer_uncached(&file).ok()?;
    read_columns(&mut file, &footer).ok()?;

    let mut series = footer.series_reader()?;
    let mut spans = Vec::new();
    while let Some((key, span)) = series.current() {
        spans.push((FixedState::default().hash_one(key), span));
        series.advance()?;
    }
    Some((file, spans))
}

/// The most rows in spans of which no two overlap. Spans of one series that overlap may have the same rows.
fn min_distinct_rows(mut spans: Vec<HashedSpan>) -> u64 {
    spans.sort_unstable_by_key(|(series, span)| (*series, span.max_time));

    // The result for each number of leading spans.
    let mut best = vec![0];
    for (index, (series, span)) in spans.iter().enumerate() {
        let ended_before = spans[..index].partition_point(|(other, earlier)| {
            (other, earlier.max_time) < (series, span.min_time)
        });
        best.push(best[index].max(best[ended_before] + span.rows));
    }
    best[spans.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(series: u64, min_time: i64, max_time: i64, rows: u64) -> HashedSpan {
        let span = SeriesSpan {
            first_row: 0,
            rows,
            min_time,
            max_time,
        };
        (series, span)
    }

    #[test]
    fn rows_of_overlapping_spans_add_up_only_in_different_series() {
        let consecutive = [span(1, 0, 9, 10), span(1, 10, 19, 10)];
        let with = |other| min_distinct_rows([&consecutive[..], &[other]].concat());

        assert_eq!(with(span(1, 5, 5, 1)), 20);
        assert_eq!(with(span(1, 19, 20, 2)), 20);
        assert_eq!(with(span(1, 0, 30, 31)), 31);
        assert_eq!(with(span(2, 5, 5, 1)), 21);
        assert_eq!(min_distinct_rows(Vec::new()), 0);
    }
}
