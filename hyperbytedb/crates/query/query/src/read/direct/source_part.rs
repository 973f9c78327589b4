//! What parts of files and of runs have in common, for the readers that begin at one end of each series.

use storage::{
    ColumnId, ColumnPresence, FilePart, PAGE_ROWS, ReadView, Rows, RunPart, SeriesId, SeriesSet,
    TimeSpan,
};

use crate::error::QueryError;

/// A subset of the series and rows of one source.
pub trait SourcePart: Sized {
    fn series_rows(&self) -> Vec<(SeriesId, u64)>;
    /// The first or last rows of each series. `rows` tells how many, given the series and the number that it has.
    fn end_rows(&self, last: bool, rows: impl Fn(SeriesId, u64) -> u64) -> Self;
    fn for_series(&self, series: &SeriesSet) -> Self;
    fn split(&self, max_rows: u64) -> Vec<Self>;
    /// The time range of the whole source.
    fn source_time_span(&self) -> TimeSpan;
    /// Returns false if the source has no value in a column.
    fn has_column(&self, view: &ReadView, column: ColumnId) -> Result<bool, QueryError>;
    /// Leaves out rows that are known to have no value in any of the columns.
    fn skip_nulls(self, view: &ReadView, columns: &[ColumnId]) -> Result<Self, QueryError>;
    /// Reads its rows that need no merging.
    fn read(&self, view: &ReadView, columns: &[ColumnId]) -> Result<Rows, QueryError>;
}

impl SourcePart for FilePart {
    fn series_rows(&self) -> Vec<(SeriesId, u64)> {
        self.series_rows().collect()
    }

    fn end_rows(&self, last: bool, rows: impl Fn(SeriesId, u64) -> u64) -> Self {
        self.end_rows(last, rows)
    }

    fn for_series(&self, series: &SeriesSet) -> Self {
        self.for_series(series)
    }

    fn split(&self, max_rows: u64) -> Vec<Self> {
        self.split(max_rows)
    }

    fn source_time_span(&self) -> TimeSpan {
        self.file_time_span()
    }

    fn has_column(&self, view: &ReadView, column: ColumnId) -> Result<bool, QueryError> {
        Ok(view.column_presence(self.file(), column)? != ColumnPresence::None)
    }

    fn skip_nulls(self, view: &ReadView, columns: &[ColumnId]) -> Result<Self, QueryError> {
        if self.rows <= PAGE_ROWS as u64 {
            return Ok(self);
        }

        let mut kept = Vec::new();
        for &column in columns {
            let part = view.retain_pages(&self, column, &|_| true)?;
            if part.rows == self.rows {
                return Ok(self);
            }
            kept.push(part);
        }
        Ok(self.within_any(&kept))
    }

    fn read(&self, view: &ReadView, columns: &[ColumnId]) -> Result<Rows, QueryError> {
        let rows = view.read_part(self, columns)?;
        Ok(if view.windows.is_empty() {
            rows
        } else {
            view.outside_windows(rows)?
        })
    }
}

impl SourcePart for RunPart {
    fn series_rows(&self) -> Vec<(SeriesId, u64)> {
        self.series_rows()
    }

    fn end_rows(&self, last: bool, rows: impl Fn(SeriesId, u64) -> u64) -> Self {
        self.end_rows(last, rows)
    }

    fn for_series(&self, series: &SeriesSet) -> Self {
        self.for_series(series)
    }

    fn split(&self, max_rows: u64) -> Vec<Self> {
        self.split(max_rows)
    }

    fn source_time_span(&self) -> TimeSpan {
        self.run.time_span()
    }

    fn has_column(&self, _: &ReadView, column: ColumnId) -> Result<bool, QueryError> {
        Ok(self.run.rows.column(column).is_some())
    }

    fn skip_nulls(self, _: &ReadView, _: &[ColumnId]) -> Result<Self, QueryError> {
        // Columns with few values are sparse in memory, so their nulls cost nothing.
        Ok(self)
    }

    fn read(&self, _: &ReadView, columns: &[ColumnId]) -> Result<Rows, QueryError> {
        Ok(self.read(columns)?)
    }
}
