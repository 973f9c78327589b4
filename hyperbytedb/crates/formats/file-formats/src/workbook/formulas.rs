//! Finds the formulas that no spreadsheet has calculated, as in a workbook that a program has written.
//!
//! The workbook's flags prove nothing, since a spreadsheet may remove them and keep the placeholders.

use calamine::DataRef;

use super::doubts::{Cause, CellsByColumn, SheetDoubt};
use super::limits::MAX_COLUMNS;
use super::{Workbook, WorkbookError};
use crate::csv::is_number_or_time;

/// No number or time is longer.
const MAX_VALUE_BYTES: usize = 100;

#[derive(Default)]
struct Formulas {
    without_result: CellsByColumn,
    zeros: CellsByColumn,
    other_results: CellsByColumn,
    typed_numbers: CellsByColumn,
}

impl Formulas {
    fn add(&mut self, position: (u32, u32), cause: Option<Cause>) {
        match cause {
            Some(Cause::NoResult) => self.without_result.add(position),
            Some(_) => self.zeros.add(position),
            None => self.other_results.add(position),
        }
    }
}

/// Judges the formulas in the rows that have a number or a time of their own. The others are titles and totals.
pub(super) fn check(
    workbook: &mut Workbook,
    sheet: &str,
) -> Result<Vec<SheetDoubt>, WorkbookError> {
    let mut formulas = Formulas::default();
    // The formulas of the current row, while it is unknown whether that has data.
    let mut pending = Vec::new();
    let mut current_row = None;
    let mut has_data = false;

    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    while let Some(cell) = cells.next_cell_with_formula_metadata()? {
        if current_row.replace(cell.pos.0) != Some(cell.pos.0) {
            pending.clear();
            has_data = false;
        }

        let cause = match &cell.value {
            _ if cell.formula.is_none() => None,
            DataRef::Empty => Some(Cause::NoResult),
            DataRef::Int(0) | DataRef::Float(0.0) => Some(Cause::OnlyZeros),
            DataRef::DateTime(time) if time.as_f64() == 0.0 => Some(Cause::OnlyZeros),
            _ => None,
        };
        if cell.formula.is_some() && pending.len() < MAX_COLUMNS as usize {
            pending.push((cell.pos, cause));
        }

        if cell.formula.is_none() && matches!(cell.value, DataRef::Int(_) | DataRef::Float(_)) {
            formulas.typed_numbers.add(cell.pos);
        }

        // A calculated date makes a row of data too, but a calculated sum does not.
        has_data = has_data
            || match &cell.value {
                DataRef::Int(_) | DataRef::Float(_) => cell.formula.is_none(),
                DataRef::DateTime(_) | DataRef::DateTimeIso(_) => cause.is_none(),
                DataRef::String(text) => is_value(text),
                DataRef::SharedString(text) => is_value(text),
                _ => false,
            };
        if has_data {
            for (position, cause) in pending.drain(..) {
                formulas.add(position, cause);
            }
        }
    }

    let zeros = formulas.zeros.doubts(Cause::OnlyZeros);
    let zeros = zeros.filter(|doubt| {
        // In a sheet that has been calculated, a formula among typed numbers is a correction by hand.
        let is_by_hand =
            formulas.typed_numbers.has_column(doubt.column) && !formulas.other_results.is_empty();
        !is_by_hand && !formulas.other_results.has_column(doubt.column)
    });
    Ok(formulas
        .without_result
        .doubts(Cause::NoResult)
        .chain(zeros)
        .collect())
}

/// Many cells can share one long text, and no limit would count the work of examining it again for each.
fn is_value(text: &str) -> bool {
    text.len() <= MAX_VALUE_BYTES && is_number_or_time(text.trim())
}
