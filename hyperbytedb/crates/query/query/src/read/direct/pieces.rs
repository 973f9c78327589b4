//! Reads a unit in pieces if its rows are large, or the memory limit is small.
//!
//! Units are sized in rows, for the processor's cache. The rows that a thread is reading are not reserved, so their
//! bytes must stay a small part of the memory limit.

use storage::{ReadView, Rows, TimeSpan};

use super::first_last::read_file_ends;
use super::units::{ScanUnit, ScanUnits};
use crate::context::QueryContext;
use crate::error::QueryError;

/// All threads of a scan together read this fraction of the memory limit at a time. Decoding takes about as much again.
const LIMIT_DIVISOR: usize = 8;
const MIN_PIECE_BYTES: usize = 1 << 20;
/// The pieces of a time slice are this many times larger, because each of them may decode the same pages.
const SLICE_FACTOR: u64 = 4;

/// Receives rows that are sorted by series and time.
pub type RowVisitor<'a> = dyn FnMut(&Rows) -> Result<(), QueryError> + 'a;

impl ScanUnits {
    /// The number of rows that a thread may read at once from the sources within `time`. At least 1.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn piece_rows(&self, time: TimeSpan, context: &QueryContext) -> Result<u64, QueryError> {
        let bytes = context.max_memory_bytes / LIMIT_DIVISOR / self.threads.max(1);
        let row_bytes = self.view.row_bytes(time, &self.layout.column_ids())?;
        Ok((bytes.max(MIN_PIECE_BYTES) as u64).div_ceil(row_bytes))
    }

    /// As [`ScanUnits::read`], but passes the rows to `visit` piece by piece.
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
        let budget = &context.scan_budget;
        let pieces = self.split(view, unit, context)?;
        // One row of a long series is usually enough for `first` and `last`, which is less than one of each piece.
        if let (Some(_), Some(end), ScanUnit::File(part)) = (&pieces, self.end(), unit)
            && let Some(rows) = read_file_ends(view, part, end, &self.layout.column_ids())?
        {
            budget.add(rows.len() as u64, rows.data_bytes() as u64);
            return visit(&rows);
        }
        for piece in pieces.as_deref().unwrap_or(std::slice::from_ref(unit)) {
            if pieces.is_some() {
                context.check()?;
            }
            let row_sets = self.read(view, piece, budget)?;
            row_sets.iter().try_for_each(|rows| visit(rows))?;
        }
        Ok(())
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
            ScanUnit::Merge(part) => (part.file_time_span(), part.rows),
            ScanUnit::Run(part) => (part.run.time_span(), part.rows),
            ScanUnit::Slice(slice) => (*slice, view.estimate_slice_rows(*slice) / SLICE_FACTOR),
        };
        let max_rows = self.piece_rows(time, context)?;
        if rows <= max_rows {
            return Ok(None);
        }
        Ok(Some(match unit {
            ScanUnit::File(part) => map(part.split(max_rows), ScanUnit::File),
            ScanUnit::Merge(part) => map(part.split(max_rows), ScanUnit::Merge),
            ScanUnit::Run(part) => map(part.split(max_rows), ScanUnit::Run),
            ScanUnit::Slice(slice) => {
                let view = view.within(*slice);
                let rows = rows.min(view.estimated_rows() / SLICE_FACTOR);
                map(view.split_time_range(rows / max_rows + 1), ScanUnit::Slice)
            }
        }))
    }
}

fn map<T>(parts: Vec<T>, unit: fn(T) -> ScanUnit) -> Vec<ScanUnit> {
    parts.into_iter().map(unit).collect()
}
