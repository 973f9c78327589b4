//! Small result tables, for the `SHOW …` statements that the server executes.

use std::sync::Arc;

use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;
use crate::output::{SeriesChunk, SeriesKey};

/// Builds a result series row by row.
#[derive(Debug, Default)]
pub struct TableBuilder {
    key: SeriesKey,
    columns: Vec<String>,
    rows: Vec<Vec<Value>>,
}

impl TableBuilder {
    /// Creates an empty table. An empty name is left out of the result.
    #[must_use]
    pub fn new(name: &str, columns: &[&str]) -> Self {
        Self {
            key: SeriesKey {
                name: name.to_string(),
                tags: Vec::new(),
            },
            columns: columns.iter().map(ToString::to_string).collect(),
            rows: Vec::new(),
        }
    }

    /// Adds a tag to the series.
    #[must_use]
    pub fn with_tag(mut self, key: &str, value: &str) -> Self {
        self.key.tags.push((key.to_string(), value.to_string()));
        self
    }

    /// Adds a row with one value for each column.
    pub fn push(&mut self, row: Vec<Value>) {
        self.rows.push(row);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the table as a chunk. If the table has no rows, the chunk has no value columns. Encoders take that as
    /// the signal to write the header even though there are no rows.
    #[must_use]
    pub fn finish(self) -> SeriesChunk {
        let width = if self.rows.is_empty() {
            0
        } else {
            self.columns.len()
        };
        let column = |index: usize| {
            let cells = self.rows.iter().map(|row| row.get(index));
            if cells
                .clone()
                .any(|cell| matches!(cell, Some(Value::StringList(_))))
            {
                return Column::Mixed(
                    cells
                        .map(|cell| cell.cloned().unwrap_or(Value::Null))
                        .collect(),
                );
            }
            let mut builder = ColumnBuilder::new(None);
            for cell in cells {
                builder.push(cell.unwrap_or(&Value::Null));
            }
            builder.finish()
        };
        SeriesChunk {
            values: (0..width).map(column).collect(),
            key: Arc::new(self.key),
            columns: Arc::new(self.columns),
            times: None,
        }
    }
}

/// A text cell.
pub fn text_cell(value: impl Into<String>) -> Value {
    Value::String(value.into())
}

/// A count as a cell, capped at `i64::MAX`.
pub fn count_cell(value: u64) -> Value {
    Value::Integer(i64::try_from(value).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode::json::JsonEncoder;
    use crate::encode::msgpack::MsgpackEncoder;
    use crate::encode::{Encode, EncodeOptions};

    fn encode_tables(
        mut encoder: impl Encode,
        tables: Vec<TableBuilder>,
        single_document: bool,
    ) -> Vec<u8> {
        let mut out = Vec::new();
        encoder.begin_statement(0, None, &[], &mut out);
        if single_document {
            encoder.disable_chunking();
        }
        for table in tables {
            encoder.write_chunk(&table.finish(), &mut out);
        }
        encoder.end_statement(None, &mut out);
        encoder.finish(&mut out);
        out
    }

    fn table(name: &str, rows: u64) -> TableBuilder {
        let mut table = TableBuilder::new(name, &["a", "b"]);
        for row in 0..rows {
            table.push(vec![count_cell(row), text_cell("x")]);
        }
        table
    }

    fn chunked() -> EncodeOptions {
        EncodeOptions {
            chunk_rows: Some(1),
            ..EncodeOptions::default()
        }
    }

    #[test]
    fn empty_table_still_has_columns() {
        let json = encode_tables(
            JsonEncoder::new(EncodeOptions::default()),
            vec![table("", 0)],
            true,
        );
        assert_eq!(
            String::from_utf8(json).unwrap(),
            "{\"results\":[{\"statement_id\":0,\"series\":[{\"columns\":[\"a\",\"b\"]}]}]}\n"
        );
    }

    #[test]
    fn disabled_chunking_writes_single_document() {
        let tables = || vec![table("m", 2), table("n", 0), table("o", 1)];
        let documents = |single_document: bool| {
            let json = encode_tables(JsonEncoder::new(chunked()), tables(), single_document);
            String::from_utf8(json).unwrap()
        };
        assert_eq!(
            documents(true),
            "{\"results\":[{\"statement_id\":0,\"series\":[\
             {\"name\":\"m\",\"columns\":[\"a\",\"b\"],\"values\":[[0,\"x\"],[1,\"x\"]]},\
             {\"name\":\"n\",\"columns\":[\"a\",\"b\"]},\
             {\"name\":\"o\",\"columns\":[\"a\",\"b\"],\"values\":[[0,\"x\"]]}]}]}\n"
        );
        assert_eq!(documents(false).lines().count(), 3);
    }

    #[test]
    fn msgpack_series_is_marked_partial_only_when_it_continues() {
        let count_partial = |single_document: bool| {
            let bytes = encode_tables(
                MsgpackEncoder::new(chunked()),
                vec![table("m", 3)],
                single_document,
            );
            let markers = bytes.windows(9).filter(|part| part == b"\xa7partial\xc3");
            markers.count()
        };
        // Two of the three documents are partial. Each has two markers: one on its series and one on its result.
        assert_eq!(count_partial(false), 4);
        assert_eq!(count_partial(true), 0);
    }
}
