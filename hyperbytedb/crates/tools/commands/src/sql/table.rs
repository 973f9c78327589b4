//! Turns the node's CSV into a table, page by page.
//!
//! CSV is the source because it keeps every digit of every numeric type, allows two columns of the same name, and has a
//! header even if there are no rows. Strings are always quoted in it, so an empty cell without quotes is null.

use client::output::{format_table, format_value};
use serde_json::Value;

use crate::csv_records::{Record, RecordSplitter};

/// Each page has its own header and column widths.
const PAGE_ROWS: usize = 1000;
/// A page ends early at about this size, because all of its rows are padded to the widest one.
const PAGE_BYTES: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct TablePager {
    records: RecordSplitter,
    /// The header, followed by the rows of the current page.
    page: Vec<Vec<String>>,
    widest_row_bytes: usize,
    has_full_page: bool,
}

impl TablePager {
    /// Takes the next bytes of CSV, and returns the pages that they complete.
    pub(super) fn push(&mut self, chunk: &[u8]) -> String {
        let mut pages = String::new();
        for &byte in chunk {
            if let Some(record) = self.records.push(byte) {
                pages.push_str(&self.add_row(record));
            }
        }
        pages
    }

    /// Returns the last page.
    pub(super) fn finish(mut self) -> String {
        let last = self.records.finish();
        let mut pages = last.map(|record| self.add_row(record)).unwrap_or_default();
        if self.page.len() > 1 || !self.has_full_page {
            pages.push_str(&self.take_page());
        }
        pages
    }

    /// Returns the page if this row fills it, and otherwise the empty string.
    fn add_row(&mut self, record: Record) -> String {
        let cells = record
            .into_iter()
            .map(|cell| cell.unwrap_or_else(|| format_value(&Value::Null)));
        let row: Vec<String> = cells.collect();
        let row_bytes: usize = row.iter().map(String::len).sum();
        self.widest_row_bytes = self.widest_row_bytes.max(row_bytes);
        self.page.push(row);
        let rows = self.page.len() - 1;
        if rows < PAGE_ROWS && rows * self.widest_row_bytes < PAGE_BYTES {
            return String::new();
        }
        self.has_full_page = true;
        self.take_page()
    }

    fn take_page(&mut self) -> String {
        let text = format_table(&self.page) + "\n";
        self.page.truncate(1);
        self.widest_row_bytes = 0;
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(csv: &str, chunk_bytes: usize) -> String {
        let mut pager = TablePager::default();
        let chunks = csv.as_bytes().chunks(chunk_bytes);
        let pages: String = chunks.map(|chunk| pager.push(chunk)).collect();
        pages + &pager.finish()
    }

    #[test]
    fn cells_keep_their_text_wherever_chunks_end() {
        let csv = "\"s\",\"n\"\n\"ä,\"\"\n\",18446744073709551615\n\"\",\n";
        for chunk_bytes in 1..=csv.len() {
            assert_eq!(
                table(csv, chunk_bytes),
                "s      n\nä,\"\\n  18446744073709551615\n       -\n\n"
            );
        }
    }

    #[test]
    fn empty_result_has_a_header_and_empty_line_is_null() {
        assert_eq!(table("\"v\"\n", 8), "v\n\n");
        assert_eq!(table("\"v\"\n\n1", 8), "v\n-\n1\n\n");
    }

    #[test]
    fn full_page_is_returned_before_the_result_ends() {
        let rows = "1\n".repeat(PAGE_ROWS);
        let mut pager = TablePager::default();
        let csv = format!("\"v\"\n{rows}");
        assert_eq!(pager.push(csv.as_bytes()), format!("v\n{rows}\n"));
        assert_eq!(pager.finish(), "");
        assert_eq!(table(&(csv + "2\n"), 64), format!("v\n{rows}\nv\n2\n\n"));
    }

    #[test]
    fn very_wide_row_ends_its_page() {
        let cell = "x".repeat(PAGE_BYTES);
        let text = table(&format!("v\n{cell}\n1\n"), 4096);
        assert!(text == format!("v\n{cell}\n\nv\n1\n\n"));
    }
}
