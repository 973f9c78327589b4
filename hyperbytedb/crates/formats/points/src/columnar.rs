//! Columnar MessagePack: a batch in columns, for clients that work with arrays.
//!
//! ```text
//! body   = table | [table…] | one
//! table  = {measurement: str, tags?: {key: tag}, fields: {name: column}, timestamps?: ints}
//! one    = {measurement: str, tags?: {key: str}, field: str, values: column, timestamps?: ints}
//! tag    = str                                   the same for all rows
//!        | [str…]                                one per row; empty: the row lacks the tag
//!        | {values: [str…], index: ints}         indexes into `values`
//! column = [value|nil…]                          of one type; integers mixed with floats become floats
//!        | {type: "f64"|"i64"|"u64"|"bool"|"str", data: bin | [value…], valid?: bin}
//! ints   = [int…] | bin                          bin: 64 bits each, little-endian
//! ```
//!
//! `data` as `bin` has eight bytes per value, or one for `bool`. Bit 0 of the first byte of `valid` tells whether row 0
//! has a value. numpy's `tobytes` and JavaScript's typed arrays produce this format. Times are in the unit of the
//! request. Without `timestamps`, all rows get the same time.
//!
//! Lengths are compared with the remaining bytes of the body before memory is allocated for them, so memory is limited
//! to a multiple of the body's length, even for hostile input.

mod column;
mod encode;
mod reader;
mod rows;
mod table;
mod tags;

#[cfg(test)]
mod tests;

use thiserror::Error;

use crate::batch::Batch;
use crate::line_protocol::Precision;
pub use encode::ColumnarEncoder;
use reader::{MsgpackItem, MsgpackReader};
pub use rows::decode_rows;

/// The options for reading a body.
#[derive(Debug, Clone, Copy)]
pub struct ColumnarOptions {
    /// The unit of times.
    pub precision: Precision,
    /// The time of rows without one, in nanoseconds since 1970.
    pub default_time_ns: i64,
    /// The maximum number of rows in all tables.
    pub max_points: usize,
    /// The memory that the series' copies of their tags may take, beyond a multiple of the body's size.
    pub copied_tag_bytes_max: usize,
    /// Whether unsigned integers are stored as such; otherwise they are rejected.
    pub allow_unsigned: bool,
    /// Whether names may be empty, and fields be called `time`. Remote write and `INTO` can store such names, so a
    /// restore must be able to send them.
    pub allow_stored_names: bool,
}

/// The reason why a body is rejected.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ColumnarError {
    /// There are more rows than a request may have.
    #[error("more than {0} points")]
    TooManyPoints(usize),
    /// The body is invalid; `path` locates the error.
    #[error("unable to parse columnar msgpack: {path}{message}")]
    Malformed { path: String, message: String },
}

impl ColumnarError {
    fn new(message: impl Into<String>) -> Self {
        ColumnarError::Malformed {
            path: String::new(),
            message: message.into(),
        }
    }

    /// Prepends the enclosing element to the error's path.
    fn with_context(self, outer: &str) -> Self {
        match self {
            ColumnarError::Malformed { path, message } => {
                let path = match path.as_str() {
                    "" => format!("{outer}: "),
                    inner if inner.starts_with('[') => format!("{outer}{inner}"),
                    inner => format!("{outer}.{inner}"),
                };
                ColumnarError::Malformed { path, message }
            }
            other => other,
        }
    }
}

type Result<T> = std::result::Result<T, ColumnarError>;

/// Decodes a body.
///
/// # Errors
/// When the body is malformed or has too many rows; the whole body is then rejected.
pub fn decode(body: &[u8], options: &ColumnarOptions) -> Result<Batch> {
    let mut reader = MsgpackReader::new(body);
    let mut batch = Batch::default();
    let mut budget = tags::TagSetBudget::for_body(body, options.copied_tag_bytes_max);
    match reader.read_item()? {
        MsgpackItem::Map(length) => {
            batch.tables.push(table::read_table(
                &mut reader,
                length,
                options,
                &mut budget,
            )?);
        }
        MsgpackItem::Array(length) => {
            for index in 0..length {
                let result = reader.read_map_len().and_then(|length| {
                    table::read_table(&mut reader, length, options, &mut budget)
                });
                let table =
                    result.map_err(|error| error.with_context(&format!("tables[{index}]")))?;
                batch.tables.push(table);
            }
        }
        other => return Err(other.unexpected("a map of columns")),
    }
    match reader.remaining() {
        0 => {}
        remaining => {
            return Err(ColumnarError::new(format!(
                "{remaining} trailing bytes after the body"
            )));
        }
    }
    if batch.rows() > options.max_points {
        Err(ColumnarError::TooManyPoints(options.max_points))
    } else {
        Ok(batch)
    }
}
