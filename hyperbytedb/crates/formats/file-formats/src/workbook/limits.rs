//! The limits of a workbook. `docs/reference/workbooks.md` states them.

use thiserror::Error;

use super::WorkbookError;

const MIB: u64 = 1 << 20;

pub(super) const MAX_COLUMNS: u32 = 2_000;
/// That of Excel.
pub(super) const MAX_ROWS: u32 = 1 << 20;

/// The limits that are lower on a node than in a command, which has only its own memory to lose.
#[derive(Debug, Clone, Copy)]
pub struct WorkbookLimits {
    pub(super) unpacked_bytes: u64,
    /// The XML of the shared strings, all of which are kept in memory.
    pub(super) string_bytes: u64,
    /// An estimate of the memory for the styles, the names, the merged ranges and the list of sheets.
    pub(super) definition_bytes: u64,
    /// The sheet as CSV. Many cells can repeat one long shared string.
    pub(super) csv_bytes: u64,
    /// The rows that have values, times the columns.
    pub(super) cells: u64,
    pub(super) advice: &'static str,
}

impl WorkbookLimits {
    pub const COMMAND: Self = Self {
        unpacked_bytes: 4096 * MIB,
        string_bytes: 256 * MIB,
        definition_bytes: 256 * MIB,
        csv_bytes: 2048 * MIB,
        cells: 200_000_000,
        advice: "copy the table into a workbook of its own, divide it, or save it as CSV",
    };

    pub(super) const UPLOAD: Self = Self {
        unpacked_bytes: 256 * MIB,
        string_bytes: 16 * MIB,
        definition_bytes: 64 * MIB,
        csv_bytes: 32 * MIB,
        cells: 10_000_000,
        advice: "use `hyperbytedb import`, which takes larger workbooks, or save the table as CSV",
    };

    /// The limits on a node that lets a request's body expand to `body_bytes`.
    #[must_use]
    pub fn for_upload(body_bytes: u64) -> Self {
        let most = Self::UPLOAD;
        Self {
            string_bytes: most.string_bytes.min(body_bytes),
            definition_bytes: most.definition_bytes.min(body_bytes.saturating_mul(4)),
            csv_bytes: most.csv_bytes.min(body_bytes),
            ..most
        }
    }

    /// Fails with `excess` if `amount` is more than `limit`.
    pub(super) fn check(
        &self,
        amount: u64,
        limit: u64,
        excess: fn(u64) -> Excess,
    ) -> Result<(), WorkbookError> {
        if amount <= limit {
            return Ok(());
        }
        Err(WorkbookError::TooLarge {
            excess: excess(limit),
            advice: self.advice,
        })
    }
}

/// A limit that a workbook exceeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Excess {
    #[error("the workbook unpacks to more than {} MiB", .0 / MIB)]
    Unpacked(u64),
    #[error("the workbook's shared strings have more than {} MiB", .0 / MIB)]
    Strings(u64),
    #[error("the workbook's styles, names and merged cells need more than {} MiB", .0 / MIB)]
    Definitions(u64),
    #[error("a cell or another item of the workbook has more than {} MiB", .0 / MIB)]
    Item(u64),
    #[error("the workbook has more than {0} parts or sheets")]
    Parts(u64),
    #[error("the sheet has values in more than {0} columns")]
    Columns(u64),
    #[error("the sheet's table has more than {0} cells")]
    Cells(u64),
    #[error("the sheet has more than {} MiB of text", .0 / MIB)]
    Text(u64),
}
