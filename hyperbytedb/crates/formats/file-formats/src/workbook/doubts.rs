//! The cells that may not give the value that they mean. They matter only in a column that is stored.

use std::collections::BTreeMap;
use std::fmt;

use super::cell::CellCount;
use super::limits::MAX_COLUMNS;
use crate::CsvPlan;
use crate::csv::{ColumnRole, shell_quote_item};

const RECALCULATE: &str = "open the workbook in a spreadsheet, recalculate it (Ctrl+Shift+F9 in LibreOffice), and save it";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    NoResult,
    /// Programs that write formulas without calculating them leave 0 as a placeholder.
    OnlyZeros,
    MergedNumber,
    /// The cells may mean the start or the end of their date.
    Midnight,
}

/// Counts cells by their column.
#[derive(Default)]
pub(super) struct CellsByColumn(BTreeMap<u32, CellCount>);

impl CellsByColumn {
    pub(super) fn add(&mut self, (row, column): (u32, u32)) {
        if column < MAX_COLUMNS {
            self.0.entry(column).or_default().add((row, column));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has_column(&self, column: usize) -> bool {
        u32::try_from(column).is_ok_and(|column| self.0.contains_key(&column))
    }

    pub(super) fn doubts(&self, cause: Cause) -> impl Iterator<Item = SheetDoubt> {
        self.0.iter().filter_map(move |(column, cells)| {
            Some(SheetDoubt {
                column: *column as usize,
                cause,
                cells: cells.describe()?,
            })
        })
    }
}

/// Some doubtful cells of one column.
#[derive(Debug, Clone)]
pub struct SheetDoubt {
    pub(super) column: usize,
    cause: Cause,
    cells: String,
}

impl SheetDoubt {
    /// The question to ask before the import, unless the column's role settles it, or `accepted` names the column.
    #[must_use]
    pub fn question(&self, plan: &CsvPlan, accepted: &[String]) -> Option<String> {
        let (name, role, has_type) = plan.column(self.column)?;
        let (matters, reading) = match self.cause {
            Cause::NoResult => (role != ColumnRole::Skipped, "count them as missing"),
            Cause::OnlyZeros => (role != ColumnRole::Skipped && !has_type, "store the zeros"),
            Cause::MergedNumber => (
                role == ColumnRole::Field && plan.is_numeric(name),
                "store the number in each row",
            ),
            Cause::Midnight => (
                role == ColumnRole::Time,
                "read 24 hours as the end, unless the column runs past them",
            ),
        };
        if !matters
            || accepted
                .iter()
                .any(|accepted| accepted.to_lowercase() == name.to_lowercase())
        {
            return None;
        }

        let quoted = shell_quote_item(name);
        let ignore = match role {
            ColumnRole::Time => String::new(),
            _ => format!(", or --ignore {quoted} to leave the column out"),
        };
        Some(format!(
            "column {name:?}: {self}. Otherwise, use --accept {quoted} to {reading}{ignore}"
        ))
    }

    /// Returns true if the cells may be the reason why a table cannot be read.
    #[must_use]
    pub fn lacks_values(&self) -> bool {
        matches!(self.cause, Cause::NoResult | Cause::OnlyZeros)
    }
}

impl fmt::Display for SheetDoubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cells = &self.cells;
        match self.cause {
            Cause::NoResult => write!(f, "formulas have no stored result ({cells}); {RECALCULATE}"),
            Cause::OnlyZeros => write!(
                f,
                "all formulas of the column hold 0, and may never have been calculated ({cells}); {RECALCULATE}"
            ),
            Cause::MergedNumber => write!(
                f,
                "a number that is merged over several rows would count in each of them ({cells}); unmerge the cells"
            ),
            Cause::Midnight => write!(
                f,
                "the rows beside a midnight do not show whether it is the start or the end of its date ({cells}); enter \
                 0:00 or '24:00 there, with the apostrophe"
            ),
        }
    }
}
