//! Decides whether empty cells beyond the header are harmless.
//!
//! Many programs end every row with a delimiter. But if only some rows have an extra cell, an unquoted delimiter has
//! shifted their values, and has pushed an empty last column out of the table. So a row may be longer than the header
//! only if no complete row below that header is shorter.

use std::collections::HashMap;

/// After this many rows, a shorter row at the very end of the file is taken to be cut off.
const TRUSTED_ROWS: u64 = 10;

/// For the line of a header, the number of cells in the shortest row below it. Only has the headers below which the
/// first row is too long, since a single pass finds out about the others in time.
pub(super) type ShortestRows = HashMap<u64, usize>;

/// The lengths of the rows below the current header.
#[derive(Default)]
pub(super) struct RowLengths {
    pub(super) known: ShortestRows,
    header_line: u64,
    /// The number of cells that a row may have; `None` before the first row.
    limit: Option<usize>,
    rows: u64,
}

impl RowLengths {
    /// Applies what an earlier pass has found.
    pub(super) fn resume(&mut self, known: ShortestRows) {
        self.known = known;
        self.start_below(self.header_line);
    }

    pub(super) fn start_below(&mut self, header_line: u64) {
        self.header_line = header_line;
        self.limit = self.known.get(&header_line).copied();
        self.rows = 0;
    }

    /// Records a row with a cell for each named column. Returns true if it is too long.
    pub(super) fn observe(&mut self, cells: usize, columns: usize, is_terminated: bool) -> bool {
        let length = cells.max(columns);
        let limit = self.limit.get_or_insert(length);
        if length < *limit && (is_terminated || self.rows < TRUSTED_ROWS) {
            *limit = length;
            self.known.insert(self.header_line, length);
        }
        self.rows += 1;
        length > *limit
    }
}
