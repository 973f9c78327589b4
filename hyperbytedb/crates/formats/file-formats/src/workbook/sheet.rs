//! Writes the cells of a sheet as CSV, in which each row has the line of its number.

use std::io::Write;

use calamine::DataRef;

use super::cell::{format_cell, is_error};
use super::limits::{MAX_COLUMNS, MAX_ROWS};
use super::{Excess, Workbook, WorkbookError, WorkbookLimits, is_blank};
use crate::csv::{SheetShape, excerpt};

/// What the reader of the CSV must know of its sheet.
#[derive(Debug, Clone)]
pub struct ConvertedSheet {
    pub shape: SheetShape,
    /// Tells the user of the cells with an error.
    pub note: Option<String>,
}

pub(super) fn write_csv(
    workbook: &mut Workbook,
    name: &str,
    limits: &WorkbookLimits,
    csv: &mut dyn Write,
) -> Result<ConvertedSheet, WorkbookError> {
    let counts_from_1904 = workbook.has_1904_epoch();
    let mut writer = SheetWriter {
        csv,
        limits,
        last: None,
        columns: 0,
        filled_rows: 0,
        bytes: 0,
    };
    let mut error_count = 0_u64;
    let mut first_error = None;

    let mut cells = workbook.worksheet_cells_reader(name)?;
    while let Some(cell) = cells.next_cell()? {
        let value = cell.get_value();
        if is_blank(value) {
            continue;
        }

        let (row, column) = cell.get_position();
        writer.add(row, column, &format_cell(value, counts_from_1904))?;
        if is_error(value) {
            error_count += 1;
            first_error.get_or_insert_with(|| describe_error(value, row));
        }
    }
    writer.write(b"\n")?;
    writer.csv.flush().map_err(WorkbookError::TemporaryFile)?;

    Ok(ConvertedSheet {
        shape: SheetShape {
            columns: writer.columns as usize,
        },
        note: first_error.map(|example| match error_count {
            1 => format!("1 cell has an error, {example}, and counts as missing"),
            count => {
                format!("{count} cells have an error, such as {example}, and count as missing")
            }
        }),
    })
}

fn describe_error(value: &DataRef<'_>, row: u32) -> String {
    let text = match value {
        DataRef::Error(error) => excerpt(&error.to_string()),
        _ => "#NUM!".to_string(),
    };
    format!("{text:?} (line {})", row + 1)
}

struct SheetWriter<'a> {
    csv: &'a mut dyn Write,
    limits: &'a WorkbookLimits,
    /// The row and the column of the latest cell, from 0.
    last: Option<(u32, u32)>,
    columns: u32,
    filled_rows: u64,
    bytes: u64,
}

impl SheetWriter<'_> {
    fn add(&mut self, row: u32, column: u32, text: &str) -> Result<(), WorkbookError> {
        if row >= MAX_ROWS || self.last.is_some_and(|last| last >= (row, column)) {
            return Err(WorkbookError::unreadable("its cells are out of order"));
        }

        let (last_row, last_column) = self.last.unwrap_or_default();
        let begins_row = self.last.is_none() || row > last_row;
        self.last = Some((row, column));
        self.filled_rows += u64::from(begins_row);
        self.columns = self.columns.max(column.saturating_add(1));

        let limits = self.limits;
        limits.check(self.columns.into(), MAX_COLUMNS.into(), Excess::Columns)?;
        limits.check(
            self.filled_rows * u64::from(self.columns),
            limits.cells,
            Excess::Cells,
        )?;

        if begins_row {
            self.repeat(b'\n', row - last_row)?;
            self.repeat(b',', column)?;
        } else {
            self.repeat(b',', column - last_column)?;
        }
        self.write(text.as_bytes())
    }

    fn repeat(&mut self, byte: u8, count: u32) -> Result<(), WorkbookError> {
        (0..count).try_for_each(|_| self.write(&[byte]))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), WorkbookError> {
        self.bytes += bytes.len() as u64;
        self.limits
            .check(self.bytes, self.limits.csv_bytes, Excess::Text)?;
        self.csv
            .write_all(bytes)
            .map_err(WorkbookError::TemporaryFile)
    }
}
