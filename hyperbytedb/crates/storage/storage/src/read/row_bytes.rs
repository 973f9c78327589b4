//! Estimates the memory that rows take once they are read.

use arrow_array::cast::AsArray;
use points::{FieldType, TimeSpan};

use crate::error::Result;
use crate::read::view::ReadView;
use crate::rows::{ColumnId, Rows};

/// The series and the time of a row.
const KEY_BYTES: u64 = 12;
/// Eight bytes for a number, and one for its null flag.
const VALUE_BYTES: u64 = 9;

impl ReadView {
    /// The mean bytes of a row with the given columns, in the source within `time` whose rows are largest. Footers are
    /// read only if a column holds text.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn row_bytes(&self, time: TimeSpan, columns: &[ColumnId]) -> Result<u64> {
        let is_text = |id: &ColumnId| {
            let column = self.columns.get(*id as usize);
            column.is_some_and(|column| column.field_type == FieldType::String)
        };
        let texts: Vec<ColumnId> = columns.iter().copied().filter(is_text).collect();
        let mut text_bytes = 0;
        if !texts.is_empty() {
            for file in self.files_within(time) {
                let footer = self.data_files.footer_for_rows(file)?;
                let projection = self.file_projection(file, &texts);
                let lengths = projection.iter().map(|(_, name)| footer.text_bytes(name));
                text_bytes = lengths.sum::<u64>().max(text_bytes);
            }
            for run in self.runs_within(time) {
                let lengths = texts.iter().filter_map(|id| mean_length(&run.rows, *id));
                text_bytes = lengths.sum::<u64>().max(text_bytes);
            }
        }
        Ok(KEY_BYTES + VALUE_BYTES * columns.len() as u64 + text_bytes)
    }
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
