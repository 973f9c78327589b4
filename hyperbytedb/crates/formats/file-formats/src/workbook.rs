//! Converts a sheet of an Excel workbook (`.xlsx`) to CSV, so that all options and checks of CSV apply to it.
//!
//! Any writer can upload a workbook to a node, and a few kilobytes of it can describe gigabytes. So `package` measures
//! all that `calamine` would keep in memory before that sees the file, and the cells are read one by one.

mod cell;
mod clocks;
mod doubts;
mod formulas;
mod limits;
mod merged;
mod midnights;
mod package;
mod sheet;

#[cfg(test)]
mod tests;

use std::io::{self, Read, Write};
use std::sync::{Mutex, PoisonError};

use calamine::{DataRef, Reader, SheetType, Xlsx, XlsxError};
use thiserror::Error;

pub use doubts::SheetDoubt;
pub use limits::{Excess, WorkbookLimits};
use merged::MergedCells;
use package::CheckedPackage;
pub use sheet::ConvertedSheet;

use crate::csv::{excerpt, shell_quote};

const SHOWN_SHEETS: usize = 20;

/// A process converts one workbook at a time, so that the limits of memory and of disk space hold for all uploads
/// together.
static CONVERSION: Mutex<()> = Mutex::new(());

type Workbook = Xlsx<CheckedPackage>;

/// Why a workbook cannot be imported.
#[derive(Debug, Error)]
pub enum WorkbookError {
    #[error(
        "the workbook cannot be read ({0}); open it in a spreadsheet, and save it again as .xlsx"
    )]
    Unreadable(String),
    #[error("{excess}; {advice}")]
    TooLarge {
        excess: Excess,
        advice: &'static str,
    },
    #[error(
        "cannot use a temporary file for the workbook: {0}; set TMPDIR to a directory with free space"
    )]
    TemporaryFile(io::Error),
    #[error(transparent)]
    Read(io::Error),
    #[error("the workbook has no cells with values")]
    Empty,
    #[error("several sheets have data; choose one with {}", list_choices(.0))]
    SeveralSheets(Vec<String>),
    #[error("the workbook has no sheet {name:?}; choose one with {}", list_choices(.sheets))]
    UnknownSheet { name: String, sheets: Vec<String> },
}

impl WorkbookError {
    fn unreadable(cause: impl ToString) -> Self {
        Self::Unreadable(excerpt(&cause.to_string()))
    }
}

impl From<XlsxError> for WorkbookError {
    fn from(error: XlsxError) -> Self {
        Self::unreadable(error)
    }
}

fn list_choices(sheets: &[String]) -> String {
    let choices: Vec<String> = sheets
        .iter()
        .take(SHOWN_SHEETS)
        .map(|name| format!("--sheet {}", shell_quote(name)))
        .collect();
    choices.join(" or ")
}

/// Writes a sheet to `csv`. Without a name, it is the only sheet that has data.
///
/// # Errors
/// When the file is no intact workbook, exceeds a limit, or the sheet is unknown.
pub fn convert_sheet(
    source: &mut dyn Read,
    sheet: Option<&str>,
    limits: &WorkbookLimits,
    csv: &mut dyn Write,
) -> Result<ConvertedSheet, WorkbookError> {
    let _only_conversion = CONVERSION.lock().unwrap_or_else(PoisonError::into_inner);

    let package = package::check(package::copy(source, limits)?, limits)?;
    let features = package.features;
    let mut workbook = Xlsx::new(package)?;
    let (name, other_sheets) = choose_sheet(&mut workbook, sheet)?;

    let formula_doubts = if features.has_formulas {
        formulas::check(&mut workbook, &name)?
    } else {
        Vec::new()
    };
    let ranges = if features.has_merged_cells {
        workbook.merge_cells_by_sheet_name(&name)?
    } else {
        Vec::new()
    };

    let mut sheet = sheet::write_csv(&mut workbook, &name, MergedCells::new(ranges), limits, csv)?;
    sheet.doubts.splice(..0, formula_doubts);
    sheet.other_sheets = other_sheets;
    Ok(sheet)
}

/// Also returns the other sheets that have data, beginning with the next one.
fn choose_sheet(
    workbook: &mut Workbook,
    wanted: Option<&str>,
) -> Result<(String, Vec<String>), WorkbookError> {
    let mut sheets: Vec<String> = workbook
        .sheets_metadata()
        .iter()
        .filter(|sheet| sheet.typ == SheetType::WorkSheet)
        .map(|sheet| sheet.name.clone())
        .collect();
    if sheets.is_empty() {
        return Err(WorkbookError::unreadable("it has no worksheet"));
    }

    if let Some(name) = wanted {
        // As in Excel, names differ in more than their case.
        let is_wanted = |sheet: &String| sheet.to_lowercase() == name.to_lowercase();
        let Some(index) = sheets.iter().position(is_wanted) else {
            let name = name.to_string();
            return Err(WorkbookError::UnknownSheet { name, sheets });
        };
        sheets.rotate_left(index);
        let chosen = sheets.remove(0);
        // A damaged sheet must not keep the user from the chosen one.
        sheets.retain(|name| has_data(workbook, name).unwrap_or(true));
        return Ok((chosen, sheets));
    }

    let mut with_data = Vec::new();
    for name in sheets {
        if has_data(workbook, &name)? {
            with_data.push(name);
        }
    }
    if with_data.len() > 1 {
        return Err(WorkbookError::SeveralSheets(with_data));
    }
    Ok((with_data.pop().ok_or(WorkbookError::Empty)?, Vec::new()))
}

fn has_data(workbook: &mut Workbook, sheet: &str) -> Result<bool, XlsxError> {
    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    while let Some(cell) = cells.next_cell()? {
        if !is_blank(cell.get_value()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn is_blank(value: &DataRef<'_>) -> bool {
    match value {
        DataRef::Empty => true,
        DataRef::String(text) => text.trim().is_empty(),
        DataRef::SharedString(text) => text.trim().is_empty(),
        _ => false,
    }
}
