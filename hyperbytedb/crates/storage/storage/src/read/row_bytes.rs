//! Estimates the memory that rows take once they are read.

use arrow_array::cast::AsArray;
use points::{FieldType, TimeSpan};

use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::memtable::run::SortedRun;
use crate::parquet::density::{VALUE_BYTES, mean_values_per_row};
use crate::read::view::ReadView;
use crate::rows::values::{SPARSE_ROWS_PER_VALUE, are_sparse};
use crate::rows::{ColumnId, Rows};

/// The series and the time of a row.
const KEY_BYTES: u64 = 12;
/// With fewer columns, dense rows are small enough, and it is not worth finding out whether they are sparse.
const MIN_WIDE_COLUMNS: usize = 16;

impl ReadView {
    /// The mean bytes of a row with the given columns, in the source within `time` whose rows are largest. Footers are
    /// read only if a column holds text.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn row_bytes(&self, time: TimeSpan, columns: &[ColumnId]) -> Result<u64> {
        let texts = self.text_columns(columns);
        let mut text_bytes = self.run_text_bytes(time, &texts);
        for file in self.files_within(time) {
            text_bytes = self.file_text_bytes(file, &texts)?.max(text_bytes);
        }
        Ok(fixed_bytes(columns) + text_bytes)
    }

    /// As [`ReadView::row_bytes`], for a plan that may never read some of the files. Evicted and corrupt files do not
    /// count, so that nothing is downloaded, and only a read that needs such a file fails.
    #[must_use]
    pub fn local_row_bytes(&self, time: TimeSpan, columns: &[ColumnId]) -> u64 {
        let texts = self.text_columns(columns);
        let text_bytes = self
            .files_within(time)
            .filter(|file| !self.data_files.is_evicted(file))
            .filter_map(|file| self.file_text_bytes(file, &texts).ok())
            .fold(self.run_text_bytes(time, &texts), u64::max);
        fixed_bytes(columns) + text_bytes
    }

    /// As [`ReadView::row_bytes`], for a reader that makes at most `dense_count` sparse columns dense.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn sparse_row_bytes(
        &self,
        time: TimeSpan,
        columns: &[ColumnId],
        dense_count: usize,
    ) -> Result<u64> {
        let dense_bytes = self.row_bytes(time, columns)?;
        if columns.len() < MIN_WIDE_COLUMNS {
            return Ok(dense_bytes);
        }

        let mut most_values = self
            .runs_within(time)
            .map(SortedRun::most_values_per_row)
            .fold(0.0, f64::max);
        for file in self.files_within(time) {
            if !are_sparse(most_values as usize, columns.len()) {
                // No further footer can lower the estimate.
                return Ok(dense_bytes);
            }

            // The selected series may have all values of the pages that they share with others.
            let selected_share = self.estimate_file_rows(file).max(1) as f64 / file.rows as f64;
            let values = self.data_files.footer_for_rows(file)?.most_values_per_row();
            most_values = most_values.max(values / selected_share);
        }

        // Casts make columns dense, and so does the Parquet library, which reads long texts.
        let dense_columns = dense_count
            + self.multi_type_fields.competing_columns(columns).len()
            + self.text_columns(columns).len();
        // At worst, the other values are spread just so that their columns are dense too.
        let entries = (most_values * SPARSE_ROWS_PER_VALUE as f64).ceil() as usize;
        let absent_entries = columns
            .len()
            .saturating_sub(entries.saturating_add(dense_columns));
        Ok(dense_bytes - VALUE_BYTES * absent_entries as u64)
    }

    /// How many of `field_count` fields a typical row has, judging by the largest source.
    ///
    /// # Errors
    /// When that is a file, and it is missing or corrupt.
    pub fn typical_row_fields(&self, field_count: usize) -> Result<usize> {
        if field_count < MIN_WIDE_COLUMNS {
            return Ok(field_count);
        }

        let run = self.runs.iter().max_by_key(|run| run.rows.len());
        let run_rows = run.map_or(0, |run| run.rows.len() as u64);
        let values = match self.files.iter().max_by_key(|file| file.rows) {
            Some(file) if file.rows >= run_rows => {
                mean_values_per_row(self.data_files.footer_for_rows(file)?.metadata.metadata())
            }
            _ => run.map_or(0.0, |run| values_per_row(&run.rows)),
        };
        Ok(field_count.min(values.round() as usize))
    }

    fn file_text_bytes(&self, file: &FileEntry, texts: &[ColumnId]) -> Result<u64> {
        if texts.is_empty() {
            return Ok(0);
        }

        let footer = self.data_files.footer_for_rows(file)?;
        let projection = self.file_projection(file, texts);
        let lengths = projection.iter().map(|(_, name)| footer.text_bytes(name));
        Ok(lengths.sum())
    }

    /// The mean bytes of a row's texts in the run where they are longest.
    fn run_text_bytes(&self, time: TimeSpan, texts: &[ColumnId]) -> u64 {
        self.runs_within(time)
            .map(|run| {
                let lengths = texts.iter().filter_map(|id| mean_length(&run.rows, *id));
                lengths.sum()
            })
            .fold(0, u64::max)
    }

    fn text_columns(&self, columns: &[ColumnId]) -> Vec<ColumnId> {
        let is_text = |id: &ColumnId| {
            let column = self.columns.get(*id as usize);
            column.is_some_and(|column| column.field_type == FieldType::String)
        };
        columns.iter().copied().filter(is_text).collect()
    }
}

/// The bytes of a row without the contents of its texts.
fn fixed_bytes(columns: &[ColumnId]) -> u64 {
    KEY_BYTES + VALUE_BYTES * columns.len() as u64
}

fn values_per_row(rows: &Rows) -> f64 {
    let values: usize = rows
        .columns
        .iter()
        .map(|column| column.values.value_count())
        .sum();
    values as f64 / rows.len().max(1) as f64
}

fn mean_length(rows: &Rows, column: ColumnId) -> Option<u64> {
    let texts = rows
        .column(column)?
        .values
        .entries()
        .as_string_opt::<i32>()?;
    let offsets = texts.value_offsets();
    let bytes = u64::try_from(offsets.last()? - offsets.first()?).ok()?;
    bytes.checked_div(rows.len() as u64)
}
