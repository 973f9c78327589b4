//! Writes the cells of a sheet as CSV, in which each row has the line of its number.

use std::io::Write;

use calamine::DataRef;

use super::cell::{format_cell, is_error};
use super::clocks::Clocks;
use super::limits::{MAX_COLUMNS, MAX_ROWS};
use super::merged::{MergedCells, Row};
use super::{Excess, SheetDoubt, Workbook, WorkbookError, WorkbookLimits, is_blank};
use crate::csv::{EPOCH_FROM_1900, EPOCH_FROM_1904, SheetShape, excerpt};

/// What the reader of the CSV must know of its sheet.
#[derive(Debug, Clone)]
pub struct ConvertedSheet {
    pub name: String,
    /// The other sheets that have data, beginning with the next one.
    pub other_sheets: Vec<String>,
    pub shape: SheetShape,
    /// The size of the CSV.
    pub bytes: u64,
    /// Tell the user of the cells that do not simply give their value.
    pub notes: Vec<String>,
    pub doubts: Vec<SheetDoubt>,
}

pub(super) fn write_csv(
    workbook: &mut Workbook,
    name: &str,
    merged: MergedCells,
    limits: &WorkbookLimits,
    csv: &mut dyn Write,
) -> Result<ConvertedSheet, WorkbookError> {
    let epoch = if workbook.has_1904_epoch() {
        EPOCH_FROM_1904
    } else {
        EPOCH_FROM_1900
    };
    let mut writer = SheetWriter {
        csv,
        limits,
        merged,
        last: None,
        cells: Row::new(),
        pending_bytes: 0,
        written_row: 0,
        columns: 0,
        filled_rows: 0,
        bytes: 0,
    };
    let mut error_count = 0_u64;
    let mut first_error = None;
    let mut clocks = Clocks::find(workbook, name, epoch)?;

    let mut cells = workbook.worksheet_cells_reader(name)?;
    while let Some((cell, style)) = cells.next_cell_with_style_id()? {
        let value = cell.get_value();
        if is_blank(value) {
            continue;
        }

        let (row, column) = cell.get_position();
        let text = clocks
            .format((row, column), value, style)
            .unwrap_or_else(|| format_cell(value, epoch));
        writer.add(row, column, text)?;
        if is_error(value) {
            error_count += 1;
            first_error.get_or_insert_with(|| describe_error(value, row));
        }
    }
    writer.write_row()?;
    writer.write(b"\n")?;
    writer.csv.flush().map_err(WorkbookError::TemporaryFile)?;

    let error_note = first_error.map(|example| match error_count {
        1 => format!("1 cell has an error, {example}, and counts as missing"),
        count => format!("{count} cells have an error, such as {example}, and count as missing"),
    });
    let notes = error_note
        .into_iter()
        .chain(clocks.note())
        .chain(writer.merged.note());

    Ok(ConvertedSheet {
        name: name.to_string(),
        other_sheets: Vec::new(),
        shape: SheetShape {
            columns: writer.columns as usize,
            epoch,
        },
        bytes: writer.bytes,
        notes: notes.collect(),
        doubts: clocks.doubts().chain(writer.merged.doubts()).collect(),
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
    /// The cells of that row, which are not yet written.
    cells: Row,
    pending_bytes: u64,
    written_row: u32,
    merged: MergedCells,
    columns: u32,
    filled_rows: u64,
    bytes: u64,
}

impl SheetWriter<'_> {
    fn add(&mut self, row: u32, column: u32, text: String) -> Result<(), WorkbookError> {
        if row >= MAX_ROWS || self.last.is_some_and(|last| last >= (row, column)) {
            return Err(WorkbookError::unreadable("its cells are out of order"));
        }

        let begins_row = self.last.is_none_or(|(last_row, _)| row > last_row);
        if begins_row {
            self.write_row()?;
        }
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

        self.pending_bytes += text.len() as u64;
        self.cells.push((column, text));
        limits.check(
            self.bytes + self.pending_bytes,
            limits.csv_bytes,
            Excess::Text,
        )
    }

    fn write_row(&mut self) -> Result<(), WorkbookError> {
        let Some((row, _)) = self.last else {
            return Ok(());
        };
        let mut cells = std::mem::take(&mut self.cells);
        self.pending_bytes = 0;
        self.merged.fill(row, &mut cells);

        self.repeat(b'\n', row - self.written_row)?;
        self.written_row = row;
        let mut last_column = 0;
        for (column, text) in cells {
            self.repeat(b',', column - last_column)?;
            self.write(text.as_bytes())?;
            last_column = column;
        }
        Ok(())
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
