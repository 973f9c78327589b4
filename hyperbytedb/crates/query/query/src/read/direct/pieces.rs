//! Reads a unit in pieces if its rows are large, or the memory limit is small.
//!
//! Units are sized in rows, for the processor's cache. The rows that a thread is reading are not reserved, so their
//! bytes must stay a small part of the memory limit.

use std::sync::Arc;

use storage::{ColumnId, ReadView, Rows, TimeSpan};

use super::units::{ScanUnit, ScanUnits};
use crate::context::QueryContext;
use crate::error::QueryError;

/// All threads of a scan together read this fraction of the memory limit at a time. Decoding takes about as much again.
const LIMIT_DIVISOR: usize = 8;
const MIN_PIECE_BYTES: usize = 1 << 20;
/// The pieces of a time slice are this many times larger, because each of them may decode the same pages.
const SLICE_FACTOR: u64 = 4;
/// From this size of a row on, it costs little to read the times of a slice first, in order to cut it evenly.
const LARGE_ROW_BYTES: u64 = 256;

/// Receives rows that are sorted by series and time.
pub type RowVisitor<'a> = dyn FnMut(&Rows) -> Result<(), QueryError> + 'a;

impl ScanUnits {
    /// The number of rows that a thread may read at once from the sources of `view` within `time`. At least 1.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn piece_rows(
        &self,
        view: &ReadView,
        time: TimeSpan,
        context: &QueryContext,
    ) -> Result<u64, QueryError> {
        self.piece_rows_for_columns(view, &self.layout.column_ids(), time, context)
    }

    /// As [`ScanUnits::piece_rows`], for a read of only some columns.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn piece_rows_for_columns(
        &self,
        view: &ReadView,
        columns: &[ColumnId],
        time: TimeSpan,
        context: &QueryContext,
    ) -> Result<u64, QueryError> {
        let bytes = context.max_memory_bytes / LIMIT_DIVISOR / self.threads.max(1);
        let row_bytes = self.row_bytes(view, time, columns)?;
        Ok((bytes.max(MIN_PIECE_BYTES) as u64).div_ceil(row_bytes))
    }

    /// Passes the rows of one unit that are in the view's time range and match the filter to `visit`, piece by piece.
    /// `view` is that of the unit's list, or a selection of its series.
    ///
    /// # Errors
    /// When a file is missing or corrupt, the query must stop, or `visit` fails.
    pub fn visit(
        &self,
        view: &ReadView,
        unit: &ScanUnit,
        context: &QueryContext,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), QueryError> {
        let mut visit_all = |rows: Arc<Rows>| visit(&rows).map(|()| true);
        self.visit_while(view, unit, context, &mut visit_all)
            .map(drop)
    }

    /// As [`ScanUnits::visit`], but stops and returns false as soon as `visit` does.
    ///
    /// # Errors
    /// As [`ScanUnits::visit`].
    pub fn visit_while(
        &self,
        view: &ReadView,
        unit: &ScanUnit,
        context: &QueryContext,
        visit: &mut dyn FnMut(Arc<Rows>) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        let pieces = self.split(view, unit, context)?;
        for piece in pieces.as_deref().unwrap_or(std::slice::from_ref(unit)) {
            if pieces.is_some() {
                context.check()?;
            }
            for rows in self.read_piece(view, piece, &context.scan_budget)? {
                if !visit(rows)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns `None` if the unit is small enough.
    fn split(
        &self,
        view: &ReadView,
        unit: &ScanUnit,
        context: &QueryContext,
    ) -> Result<Option<Vec<ScanUnit>>, QueryError> {
        let (time, rows) = match unit {
            ScanUnit::File(part) => (part.file_time_span(), part.rows),
            ScanUnit::Merge(part) => (part.source_time_span(), part.max_rows()),
            ScanUnit::Run(part) => (part.run.time_span(), part.rows),
            ScanUnit::Slice(slice) => (*slice, view.estimate_slice_rows(*slice) / SLICE_FACTOR),
        };
        let max_rows = self.piece_rows(view, time, context)?;
        if rows <= max_rows {
            return Ok(None);
        }
        Ok(Some(match unit {
            ScanUnit::File(part) => map(part.split(max_rows), ScanUnit::File),
            ScanUnit::Merge(part) => map(view.split_merge_part(part, max_rows)?, ScanUnit::Merge),
            ScanUnit::Run(part) => map(part.split(max_rows), ScanUnit::Run),
            ScanUnit::Slice(slice) => {
                let slices = self.split_slice(&view.within(*slice), rows, max_rows)?;
                map(slices, ScanUnit::Slice)
            }
        }))
    }

    /// Cuts the time of a view that has up to [`SLICE_FACTOR`] times `rows` rows.
    fn split_slice(
        &self,
        view: &ReadView,
        rows: u64,
        max_rows: u64,
    ) -> Result<Vec<TimeSpan>, QueryError> {
        if view.row_bytes(view.time, &self.layout.column_ids())? >= LARGE_ROW_BYTES {
            return Ok(view.split_by_rows(max_rows * SLICE_FACTOR)?);
        }

        let rows = rows.min(view.estimated_rows() / SLICE_FACTOR);
        Ok(view.split_time_range(rows / max_rows + 1))
    }
}

fn map<T>(parts: Vec<T>, unit: fn(T) -> ScanUnit) -> Vec<ScanUnit> {
    parts.into_iter().map(unit).collect()
}
