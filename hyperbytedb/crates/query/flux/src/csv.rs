//! Writes results as annotated CSV, the response format of Flux.
//!
//! Each row begins with a cell for the name of an annotation, which is empty in data rows, and with the columns
//! `result` and `table`. Consecutive tables with the same columns share their annotations and header; otherwise an
//! empty line and a new header separate them. An empty table always gets a header of its own.
//!
//! The output is sent in chunks that end with a whole line, so that an error table can follow any of them.

mod dialect;

use std::borrow::Cow;

use crate::error::Result;
use crate::memory::check_memory;
use crate::storage::Budget;
use crate::stream::Tables;
use crate::table::Table;
use crate::text::{TimePrinter, push_float};
use crate::value::Name;
use crate::vector::{Cell, Type, Vector};

pub use dialect::{Annotation, Dialect};

/// The size at which buffered output is sent. A script that fails before that can still get an HTTP error status.
const CHUNK_BYTES: usize = 64 << 10;
const NEWLINE: &[u8] = b"\r\n";

/// What the annotations and the header say about one column.
struct ColumnHeader<'a> {
    name: &'a str,
    kind: Type,
    in_key: bool,
    /// The cell in the annotation `#default`.
    default: Cell<'a>,
}

impl<'a> ColumnHeader<'a> {
    /// A column outside the group key.
    fn new(name: &'a str, kind: Type, default: Cell<'a>) -> Self {
        Self {
            name,
            kind,
            in_key: false,
            default,
        }
    }
}

/// Formats and quotes cells for one dialect.
struct CellWriter<'a> {
    dialect: &'a Dialect,
    delimiter: String,
    /// Whether the delimiter can occur in a number, a boolean or a time, so that those may need quotes too.
    quotes_anything: bool,
    times: TimePrinter,
}

impl<'a> CellWriter<'a> {
    fn new(dialect: &'a Dialect) -> Self {
        let quotes_anything =
            dialect.delimiter.is_ascii_alphanumeric() || "+-.:".contains(dialect.delimiter);
        Self {
            dialect,
            delimiter: dialect.delimiter.to_string(),
            quotes_anything,
            times: TimePrinter::default(),
        }
    }

    /// Writes a string, quoted if necessary. As in InfluxDB, the line breaks within a cell become CR LF too.
    fn write_text(&self, out: &mut Vec<u8>, text: &str) {
        match points::csv::quote(text, self.dialect.delimiter) {
            Cow::Borrowed(plain) => out.extend_from_slice(plain.as_bytes()),
            Cow::Owned(quoted) => {
                out.extend_from_slice(quoted.replace('\r', "").replace('\n', "\r\n").as_bytes())
            }
        }
    }

    /// Writes a delimiter and a cell.
    #[inline]
    fn write_cell(&mut self, out: &mut Vec<u8>, cell: Cell<'_>) {
        out.extend_from_slice(self.delimiter.as_bytes());
        let start = out.len();
        match cell {
            Cell::Null => {}
            Cell::String(text) => return self.write_text(out, text),
            Cell::Bool(value) => out.extend_from_slice(if value { b"true" } else { b"false" }),
            Cell::Int(number) => {
                out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes())
            }
            Cell::UInt(number) => {
                out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes())
            }
            Cell::Float(number) => push_float(out, number),
            Cell::Time(time) => self.times.push(out, time),
        }
        if self.quotes_anything {
            let plain = out.split_off(start);
            self.write_text(out, &String::from_utf8_lossy(&plain));
        }
    }

    /// Writes one line. `first` is the name of an annotation, or empty.
    fn write_line<'c>(
        &mut self,
        out: &mut Vec<u8>,
        first: &str,
        cells: impl IntoIterator<Item = Cell<'c>>,
    ) {
        self.write_text(out, first);
        cells
            .into_iter()
            .for_each(|cell| self.write_cell(out, cell));
        out.extend_from_slice(NEWLINE);
    }

    /// Writes the annotations and the header, as far as the dialect asks for them.
    fn write_header(&mut self, out: &mut Vec<u8>, columns: &[ColumnHeader<'_>]) {
        let type_name = |kind| match kind {
            Type::Bool => "boolean",
            Type::Int => "long",
            Type::UInt => "unsignedLong",
            Type::Float => "double",
            Type::String => "string",
            Type::Time => "dateTime:RFC3339",
        };
        for annotation in &self.dialect.annotations {
            let columns = columns.iter();
            match annotation {
                Annotation::Datatype => self.write_line(
                    out,
                    "#datatype",
                    columns.map(|column| Cell::String(type_name(column.kind))),
                ),
                Annotation::Group => self.write_line(
                    out,
                    "#group",
                    columns.map(|column| Cell::Bool(column.in_key)),
                ),
                Annotation::Default => {
                    self.write_line(out, "#default", columns.map(|column| column.default))
                }
            }
        }
        if self.dialect.header {
            self.write_line(
                out,
                "",
                columns.iter().map(|column| Cell::String(column.name)),
            );
        }
    }
}

impl Dialect {
    /// The table that ends a response which failed after some of it was sent.
    #[must_use]
    pub fn error_table(&self, message: &str) -> Vec<u8> {
        let mut out = NEWLINE.to_vec();
        let with_header = Self {
            header: true,
            ..self.clone()
        };
        let mut cells = CellWriter::new(&with_header);
        cells.write_header(
            &mut out,
            &["error", "reference"].map(|name| ColumnHeader {
                name,
                kind: Type::String,
                in_key: true,
                default: Cell::Null,
            }),
        );
        cells.write_line(&mut out, "", [Cell::String(message), Cell::Null]);
        out.extend_from_slice(NEWLINE);
        out
    }
}

/// Buffers the CSV of a script's results, and passes it to `send` in chunks.
pub(crate) struct CsvWriter<'a> {
    cells: CellWriter<'a>,
    budget: &'a dyn Budget,
    send: &'a mut dyn FnMut(Vec<u8>) -> Result<()>,
    out: Vec<u8>,
}

impl<'a> CsvWriter<'a> {
    pub fn new(
        dialect: &'a Dialect,
        budget: &'a dyn Budget,
        send: &'a mut dyn FnMut(Vec<u8>) -> Result<()>,
    ) -> Self {
        Self {
            cells: CellWriter::new(dialect),
            budget,
            send,
            out: Vec::new(),
        }
    }

    /// Writes one result, and returns the number of its rows.
    pub fn write_result(&mut self, name: &str, tables: Tables<'_>) -> Result<u64> {
        // The columns of the last header, if more rows may follow it.
        let mut open: Option<Vec<(Name, Type, bool)>> = None;
        let mut rows = 0;
        for (number, table) in (0..).zip(tables) {
            let table = table?;
            let columns = || {
                table
                    .columns
                    .iter()
                    .map(|column| (&column.name, column.values.kind(), column.in_key))
            };
            let continues = open.as_ref().is_some_and(|open| {
                open.iter()
                    .map(|(name, kind, key)| (name, *kind, *key))
                    .eq(columns())
            });
            if !continues || table.rows == 0 {
                if number > 0 {
                    self.out.extend_from_slice(NEWLINE);
                }
                self.write_header(name, number, &table);
                open = (table.rows > 0).then(|| {
                    columns()
                        .map(|(name, kind, key)| (name.clone(), kind, key))
                        .collect()
                });
            }
            self.write_rows(name, number, &table)?;
            self.send_if_full()?;
            rows += table.rows as u64;
        }
        self.out.extend_from_slice(NEWLINE);
        Ok(rows)
    }

    /// Writes the header for a table. An empty table has no row to show its number and key, so they go into `#default`.
    fn write_header(&mut self, name: &str, number: i64, table: &Table) {
        let default = |has_default: bool, cell| {
            if has_default && table.rows == 0 {
                cell
            } else {
                Cell::Null
            }
        };
        let mut columns = vec![
            ColumnHeader::new("result", Type::String, Cell::String(name)),
            ColumnHeader::new("table", Type::Int, default(true, Cell::Int(number))),
        ];
        for column in &table.columns {
            let key = column
                .values
                .constant()
                .and_then(|value| value.cell())
                .unwrap_or(Cell::Null);
            columns.push(ColumnHeader {
                name: &column.name,
                kind: column.values.kind(),
                in_key: column.in_key,
                default: default(column.in_key, key),
            });
        }
        self.cells.write_header(&mut self.out, &columns);
    }

    fn write_rows(&mut self, name: &str, number: i64, table: &Table) -> Result<()> {
        // A row is built whole, and its columns may all refer to one long string.
        let texts = table
            .columns
            .iter()
            .map(|column| column.values.longest_string());
        check_memory(2 * texts.sum::<usize>())?;
        // What all rows share is formatted once: the text before each varying column, and after the last.
        let mut varying: Vec<(Vec<u8>, &Vector)> = Vec::new();
        let mut shared = Vec::with_capacity(128);
        let has_default = self
            .cells
            .dialect
            .annotations
            .contains(&Annotation::Default);
        self.cells.write_cell(
            &mut shared,
            Cell::String(if has_default { "" } else { name }),
        );
        self.cells.write_cell(&mut shared, Cell::Int(number));
        for column in &table.columns {
            match &column.values {
                values @ Vector::Varying(_) if table.rows > 1 => {
                    varying.push((std::mem::take(&mut shared), values))
                }
                values if table.rows > 0 => self.cells.write_cell(&mut shared, values.cell(0)),
                _ => {}
            }
        }
        shared.extend_from_slice(NEWLINE);
        for row in 0..table.rows {
            for (before, values) in &varying {
                self.out.extend_from_slice(before);
                self.cells.write_cell(&mut self.out, values.cell(row));
            }
            self.out.extend_from_slice(&shared);
            self.send_if_full()?;
        }
        Ok(())
    }

    #[inline]
    fn send_if_full(&mut self) -> Result<()> {
        if self.out.len() < CHUNK_BYTES {
            return Ok(());
        }
        self.budget.check()?;
        (self.send)(std::mem::replace(
            &mut self.out,
            Vec::with_capacity(CHUNK_BYTES + 1024),
        ))
    }

    /// Sends the rest of the output. Dropping the writer discards it instead.
    pub fn finish(self) -> Result<()> {
        (self.send)(self.out)
    }
}
