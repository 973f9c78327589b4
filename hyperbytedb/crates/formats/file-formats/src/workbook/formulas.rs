//! Finds the formulas that no spreadsheet has calculated, as in a workbook that a program has written.

use calamine::DataRef;

use super::cell::CellCount;
use super::package::Calculation;
use super::{RECALCULATE, Workbook, WorkbookError};

/// Returns a note if formulas have no result, or may have a placeholder for one. Fails if they surely have.
pub(super) fn check(
    workbook: &mut Workbook,
    sheet: &str,
    calculation: Calculation,
) -> Result<Option<String>, WorkbookError> {
    let mut without_result = CellCount::default();
    let mut zeros = CellCount::default();
    let mut has_other_result = false;

    let mut cells = workbook.worksheet_cells_reader(sheet)?;
    while let Some(cell) = cells.next_cell_with_formula_metadata()? {
        match cell.value {
            _ if cell.formula.is_none() => {}
            DataRef::Empty => without_result.add(cell.pos),
            DataRef::Int(0) | DataRef::Float(0.0) => zeros.add(cell.pos),
            DataRef::DateTime(time) if time.as_f64() == 0.0 => zeros.add(cell.pos),
            _ => has_other_result = true,
        }
    }

    if let Some(example) = zeros.first_name()
        && calculation == Calculation::OnLoad
        && !has_other_result
    {
        return Err(WorkbookError::Uncalculated(example));
    }

    let may_have_placeholders = match calculation {
        Calculation::OnChange => false,
        Calculation::OnLoad => true,
        Calculation::Manual => !has_other_result,
    };
    let placeholders = zeros
        .describe()
        .filter(|_| may_have_placeholders)
        .map(|cells| format!("a formula that holds 0 may never have been calculated ({cells})"));
    let missing = without_result
        .describe()
        .map(|cells| format!("a formula without a stored result counts as missing ({cells})"));

    let findings: Vec<String> = missing.into_iter().chain(placeholders).collect();
    Ok((!findings.is_empty()).then(|| {
        format!(
            "{}; to get the results, {RECALCULATE}",
            findings.join(", and ")
        )
    }))
}
