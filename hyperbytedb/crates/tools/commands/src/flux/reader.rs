//! Splits the annotated CSV of a Flux result into pages, each with rows of one table.

use std::io;

use crate::csv_records::RecordSplitter;

/// A page ends at this many rows or bytes, so that a long table needs little memory.
const PAGE_ROWS: usize = 1000;
const PAGE_BYTES: usize = 4 << 20;

/// Each record begins with the name of its annotation, the name of its result and the number of its table.
const RESULT: usize = 1;
const TABLE: usize = 2;
const FIRST_COLUMN: usize = 3;

type Record = Vec<String>;

#[derive(Debug, Default)]
pub(super) struct Page {
    /// The annotations, and then the header. The tables of a block share them.
    pub head: Vec<Record>,
    /// Empty for a table without rows.
    pub rows: Vec<Record>,
    pub begins_block: bool,
    pub begins_table: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Column<'a> {
    pub name: &'a str,
    /// As the annotation `#datatype` has it.
    pub data_type: &'a str,
    pub is_key: bool,
    index: usize,
    default: &'a str,
}

impl<'a> Column<'a> {
    /// The value in a row; empty for null.
    pub(super) fn value(self, row: &'a [String]) -> &'a str {
        Some(cell(row, self.index))
            .filter(|text| !text.is_empty())
            .unwrap_or(self.default)
    }
}

fn cell(record: &[String], index: usize) -> &str {
    record.get(index).map_or("", String::as_str)
}

impl Page {
    /// The columns of the table, without `result` and `table`.
    pub(super) fn columns(&self) -> Vec<Column<'_>> {
        (FIRST_COLUMN..self.header().len())
            .map(|index| self.column(index))
            .collect()
    }

    pub(super) fn result_name(&self) -> &str {
        self.key_value(self.column(RESULT))
    }

    /// The value that a column of the group key has in all rows.
    pub(super) fn key_value<'a>(&'a self, column: Column<'a>) -> &'a str {
        column.value(self.rows.first().map_or(&[], Vec::as_slice))
    }

    fn column(&self, index: usize) -> Column<'_> {
        let annotation = |name: &str| {
            let record = self.head.iter().find(|record| cell(record, 0) == name);
            record.map_or("", |record| cell(record, index))
        };
        Column {
            name: cell(self.header(), index),
            data_type: annotation("#datatype"),
            is_key: annotation("#group") == "true",
            index,
            default: annotation("#default"),
        }
    }

    /// Empty until it has arrived.
    fn header(&self) -> &[String] {
        self.head
            .last()
            .filter(|record| !cell(record, 0).starts_with('#'))
            .map_or(&[], Vec::as_slice)
    }
}

#[derive(Debug, Default)]
pub(super) struct PageReader {
    records: RecordSplitter,
    page: Page,
    /// The size of the page's widest row, to which a table pads the others.
    widest_row_bytes: usize,
    failure: Option<String>,
}

type OnPage<'a> = dyn FnMut(&Page) -> io::Result<()> + 'a;

impl PageReader {
    /// Takes the next bytes, and passes on the pages that they complete.
    pub(super) fn push(&mut self, chunk: &[u8], on_page: &mut OnPage<'_>) -> io::Result<()> {
        for &byte in chunk {
            if let Some(cells) = self.records.push(byte) {
                self.add_record(
                    cells.into_iter().map(Option::unwrap_or_default).collect(),
                    on_page,
                )?;
            }
        }
        Ok(())
    }

    /// The error that the node has sent in place of the rest of the result.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Fails unless the response has ended with the empty line that ends a result.
    pub(super) fn finish(mut self) -> io::Result<()> {
        if self.records.finish().is_none() && self.page.head.is_empty() {
            return Ok(());
        }
        Err(io::Error::other(
            "the result is incomplete: the response ends within a table",
        ))
    }

    fn add_record(&mut self, record: Record, on_page: &mut OnPage<'_>) -> io::Result<()> {
        let header = self.page.header();
        let is_error = header
            .get(1..)
            .is_some_and(|names| names == ["error", "reference"]);
        if record == [""] {
            if !header.is_empty() && !is_error {
                on_page(&self.page)?;
            }
            self.page = Page::default();
            self.widest_row_bytes = 0;
        } else if header.is_empty() {
            self.page.head.push(record);
            self.page.begins_block = true;
            self.page.begins_table = true;
        } else if is_error {
            self.failure = Some(cell(&record, 1).to_string());
        } else {
            let rows = &self.page.rows;
            let begins_table = rows
                .last()
                .is_some_and(|last| cell(last, TABLE) != cell(&record, TABLE));
            if begins_table
                || rows.len() == PAGE_ROWS
                || rows.len() * self.widest_row_bytes > PAGE_BYTES
            {
                on_page(&self.page)?;
                self.page.rows.clear();
                self.page.begins_block = false;
                self.page.begins_table = begins_table;
                self.widest_row_bytes = 0;
            }
            self.widest_row_bytes = self
                .widest_row_bytes
                .max(record.iter().map(String::len).sum());
            self.page.rows.push(record);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD: &str = "#datatype,string,long,string\r\n#group,false,false,false\r\n#default,r,,\r\n,result,table,v\r\n";

    /// Returns the values of each page, and the reader.
    fn read(text: &str, chunk_bytes: usize) -> (Vec<Vec<String>>, PageReader) {
        let (mut pages, mut reader) = (Vec::new(), PageReader::default());
        let mut on_page = |page: &Page| {
            pages.push(
                page.rows
                    .iter()
                    .map(|row| page.columns()[0].value(row).to_string())
                    .collect(),
            );
            Ok(())
        };
        for chunk in text.as_bytes().chunks(chunk_bytes) {
            reader.push(chunk, &mut on_page).unwrap();
        }
        (pages, reader)
    }

    #[test]
    fn tables_are_the_same_however_the_response_is_split() {
        let text = format!("{HEAD},,0,\"é,\"\"\r\n\r\n#\"\r\n,,0,\r\n,,1,b\r\n\r\n{HEAD}\r\n");
        for chunk_bytes in 1..text.len() {
            let (pages, reader) = read(&text, chunk_bytes);
            assert_eq!(pages, [vec!["é,\"\r\n\r\n#", ""], vec!["b"], vec![]]);
            assert!(reader.finish().is_ok());
        }
    }

    #[test]
    fn a_late_error_or_a_missing_end_is_a_failure() {
        let rows = format!("{HEAD},,0,a\r\n");
        let error = "\r\n#datatype,string,string\r\n#group,true,true\r\n#default,,\r\n,error,reference\r\n,\"a, b\",\r\n\r\n";
        let (pages, reader) = read(&format!("{rows}{error}"), 7);
        assert_eq!(
            (pages, reader.failure()),
            (vec![vec!["a".to_string()]], Some("a, b"))
        );
        assert!(read(&rows, 7).1.finish().is_err());
    }
}
