//! Rows of a file that are read at once.

use std::sync::Arc;

use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::FileHandle;
use crate::parquet::footer::Footer;
use crate::parquet::read::{Reading, RowRange};
use crate::read::view::ReadView;
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// Tells which rows of a file have a value of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The file lacks the column.
    None,
    Some,
    All,
}

/// Some rows of some series of a file.
#[derive(Debug, Clone)]
pub struct FilePart {
    pub(crate) file: Arc<FileHandle>,
    pub(crate) chosen: Vec<RowRange>,
    pub rows: u64,
}

impl FilePart {
    /// Selects only these rows of one series.
    pub(crate) fn new(file: Arc<FileHandle>, chosen: RowRange) -> Self {
        Self {
            file,
            rows: chosen.rows,
            chosen: vec![chosen],
        }
    }

    pub(crate) fn push(&mut self, chosen: RowRange) {
        self.rows += chosen.rows;
        self.chosen.push(chosen);
    }

    /// The number of series in the part.
    #[must_use]
    pub fn series(&self) -> usize {
        self.chosen.chunk_by(|a, b| a.series == b.series).count()
    }

    /// The series in the order of their rows, each with its number of rows.
    pub fn series_rows(&self) -> impl Iterator<Item = (SeriesId, u64)> + '_ {
        let by_series = self.chosen.chunk_by(|a, b| a.series == b.series);
        by_series.map(|of| (of[0].series, of.iter().map(|chosen| chosen.rows).sum()))
    }

    /// The first `rows` rows of each series, or the last. The footer contains the time of a single one if all rows of
    /// the series are in the time of the query.
    #[must_use]
    pub fn ends(&self, last: bool, rows: u64) -> FilePart {
        let mut chosen = Vec::new();
        for of_series in self.chosen.chunk_by(|a, b| a.series == b.series) {
            let start = chosen.len();
            let mut left = rows;
            let mut take = |range: &RowRange| {
                let taken = range.rows.min(left);
                left -= taken;
                if taken > 0 {
                    chosen.push(end_of(range, last, taken));
                }
            };
            match last {
                true => of_series.iter().rev().for_each(&mut take),
                false => of_series.iter().for_each(&mut take),
            }
            if last {
                chosen[start..].reverse();
            }
        }
        self.with(chosen)
    }

    /// The rows of some of its series.
    #[must_use]
    pub fn of(&self, series: &SeriesSet) -> FilePart {
        let own = self.chosen.iter();
        let chosen = own.filter(|chosen| series.contains(chosen.series));
        self.with(chosen.copied().collect())
    }

    /// Returns true if all rows are in the time of the query, so that reading returns each of them.
    #[must_use]
    pub fn is_within(&self) -> bool {
        self.chosen.iter().all(|chosen| chosen.times.is_some())
    }

    /// Selects some of the rows: `places` are their ascending positions in the part, and `times` the times of all its
    /// rows.
    #[must_use]
    pub fn rows_at(&self, places: &[u32], times: &[i64]) -> FilePart {
        let mut chosen: Vec<RowRange> = Vec::new();
        let (mut own, mut begins) = (self.chosen.iter(), 0);
        let mut current = own.next();
        for place in places.iter().map(|place| *place as usize) {
            while let Some(range) = current
                && place >= begins + range.rows as usize
            {
                begins += range.rows as usize;
                current = own.next();
            }
            let Some(range) = current else {
                break;
            };
            let row = range.first_row + (place - begins) as u64;
            match chosen.last_mut() {
                Some(last) if last.series == range.series && last.first_row + last.rows == row => {
                    last.rows += 1;
                    last.times = last.times.map(|(first, _)| (first, times[place]));
                }
                _ => chosen.push(RowRange {
                    series: range.series,
                    first_row: row,
                    rows: 1,
                    times: Some((times[place], times[place])),
                }),
            }
        }
        self.with(chosen)
    }

    fn with(&self, chosen: Vec<RowRange>) -> FilePart {
        FilePart {
            file: self.file.clone(),
            rows: chosen.iter().map(|chosen| chosen.rows).sum(),
            chosen,
        }
    }

    /// Separates the series that can be counted without reading them: all their rows are in the time of the query and
    /// in none of the `windows`. Returns these with their row counts, and the remaining rows.
    #[must_use]
    pub fn counted(&self, windows: &[(i64, i64)]) -> (Vec<(SeriesId, u64)>, Option<FilePart>) {
        let mut counted = Vec::new();
        let mut rest: Option<FilePart> = None;
        let is_met = |first: i64, last: i64| {
            let met = |(from, to): &(i64, i64)| *from <= last && first <= *to;
            windows.iter().any(met)
        };
        for chosen in &self.chosen {
            match (chosen.times, &mut rest) {
                (Some((first, last)), _) if !is_met(first, last) => {
                    counted.push((chosen.series, chosen.rows));
                }
                (_, Some(rest)) => rest.push(*chosen),
                (_, none) => *none = Some(FilePart::new(self.file.clone(), *chosen)),
            }
        }
        (counted, rest)
    }
}

/// The first or the last `rows` rows of a range.
fn end_of(range: &RowRange, last: bool, rows: u64) -> RowRange {
    let times = match (range.times, last) {
        (times, _) if rows == range.rows => times,
        (Some((_, time)), true) if rows == 1 => Some((time, time)),
        (Some((time, _)), false) if rows == 1 => Some((time, time)),
        _ => None,
    };
    let skipped = if last { range.rows - rows } else { 0 };
    RowRange {
        series: range.series,
        first_row: range.first_row + skipped,
        rows,
        times,
    }
}

impl ReadView {
    /// Rows of one file, unmerged, of the selected series and in the view's time. For times outside of the windows.
    ///
    /// # Errors
    /// When the file is missing or damaged.
    pub fn read_file(&self, file: &FileEntry, columns: &[ColumnId]) -> Result<Rows> {
        let (footer, chosen) = self.rows_in_file(file, self.time)?;
        self.read_ranges(file, &footer, &chosen, columns)
    }

    fn read_ranges(
        &self,
        file: &FileEntry,
        footer: &Footer,
        chosen: &[RowRange],
        columns: &[ColumnId],
    ) -> Result<Rows> {
        let wanted = self.in_file(file, &self.retyped.sources_of(columns));
        // Versions decide between the values of one field in several types.
        let is_wanted = |column| wanted.iter().any(|(id, _)| *id == column);
        let reading = if self.retyped.has_competing(is_wanted) {
            Reading::Versions
        } else {
            Reading::Values
        };
        let rows = self
            .data
            .read(file, footer, &wanted, (chosen, self.time), reading)?;
        Ok(self.retyped.resolve(rows, columns))
    }

    /// The selected rows of a file, split into parts of about `rows_max` rows that can be
    /// read one by one.
    ///
    /// # Errors
    /// When the file is missing or damaged.
    pub fn file_parts(&self, file: &Arc<FileHandle>, rows_max: u64) -> Result<Vec<FilePart>> {
        let (_, chosen) = self.rows_in_file(file, self.time)?;
        let mut parts: Vec<FilePart> = Vec::new();
        for chosen in chosen {
            match parts.last_mut() {
                Some(part) if part.rows + chosen.rows <= rows_max => part.push(chosen),
                _ => parts.push(FilePart::new(file.clone(), chosen)),
            }
        }
        Ok(parts)
    }

    /// Rows of one part in the view's time, unmerged. For times outside of the windows.
    ///
    /// # Errors
    /// When the file is missing or damaged.
    pub fn read_part(&self, part: &FilePart, columns: &[ColumnId]) -> Result<Rows> {
        let footer = self.data.footer(&part.file)?;
        self.read_ranges(&part.file, &footer, &part.chosen, columns)
    }

    /// As [`ReadView::read_part`], for stored columns, with the versions that merging needs.
    pub(crate) fn read_part_to_merge(&self, part: &FilePart, columns: &[ColumnId]) -> Result<Rows> {
        let footer = self.data.footer(&part.file)?;
        let (file, wanted) = (&part.file, self.in_file(&part.file, columns));
        let data = &self.data;
        data.read(
            file,
            &footer,
            &wanted,
            (&part.chosen, self.time),
            Reading::Versions,
        )
    }

    /// Tells which rows of the part's file have a value of a column, as far as the footer shows.
    ///
    /// # Errors
    /// When the file is missing or damaged.
    pub fn presence(&self, part: &FilePart, column: ColumnId) -> Result<Presence> {
        if self.needs_cast(&part.file, &[column]) {
            return Ok(Presence::Some);
        }
        let footer = self.data.footer(&part.file)?;
        let definition = &self.columns[column as usize];
        // A tag may have taken the name in a file without the field.
        let mut tags = part.file.tag_keys.iter();
        let is_field = footer.leaf(&definition.physical).is_some()
            && !tags.any(|key| part.file.tag_column(key) == definition.physical);
        if !is_field || self.has_dropped(&part.file, &definition.name) {
            return Ok(Presence::None);
        }
        Ok(match is_complete(&footer, &definition.physical) {
            Some(true) => Presence::All,
            _ => Presence::Some,
        })
    }
}

/// Returns true if every row of a file has a value of the column; `None` if the footer does not say.
pub(crate) fn is_complete(footer: &Footer, name: &str) -> Option<bool> {
    let metadata = footer.metadata.metadata();
    let leaf = footer.leaf(name)?;
    let nulls = metadata.row_groups().iter().map(|group| {
        let statistics = group.column(leaf).statistics()?;
        statistics.null_count_opt()
    });
    let nulls: Option<u64> = nulls.sum();
    Some(nulls? == 0)
}
