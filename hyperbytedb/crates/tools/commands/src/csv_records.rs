//! Splits the CSV of a response into records as its bytes arrive.

use std::mem::take;

/// The cells of a line. An empty cell without quotes is `None`.
pub(crate) type Record = Vec<Option<String>>;

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum CellState {
    #[default]
    Unquoted,
    InQuotes,
    /// After a quote that either ends the cell or is the first of a doubled quote.
    AfterQuote,
}

#[derive(Debug, Default)]
pub(crate) struct RecordSplitter {
    state: CellState,
    cell: Vec<u8>,
    record: Record,
}

impl RecordSplitter {
    /// Takes the next byte, and returns the record that it completes.
    pub(crate) fn push(&mut self, byte: u8) -> Option<Record> {
        match (self.state, byte) {
            (CellState::InQuotes, b'"') => self.state = CellState::AfterQuote,
            (CellState::InQuotes, _) => self.cell.push(byte),
            (CellState::Unquoted, b'"') => self.state = CellState::InQuotes,
            (CellState::AfterQuote, b'"') => {
                self.cell.push(byte);
                self.state = CellState::InQuotes;
            }
            (_, b'\r') => {}
            (_, b',') => self.end_cell(),
            (_, b'\n') => return Some(self.end_record()),
            _ => self.cell.push(byte),
        }
        None
    }

    /// Returns the last record, if no line end has followed it.
    pub(crate) fn finish(&mut self) -> Option<Record> {
        let is_open =
            self.state != CellState::Unquoted || !self.cell.is_empty() || !self.record.is_empty();
        is_open.then(|| self.end_record())
    }

    fn end_cell(&mut self) {
        let is_null = take(&mut self.state) == CellState::Unquoted && self.cell.is_empty();
        self.record
            .push((!is_null).then(|| String::from_utf8_lossy(&self.cell).into_owned()));
        self.cell.clear();
    }

    fn end_record(&mut self) -> Record {
        self.end_cell();
        take(&mut self.record)
    }
}
