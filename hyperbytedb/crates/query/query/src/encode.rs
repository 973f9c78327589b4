//! Encodes results as JSON, CSV and MessagePack, as InfluxDB writes them.
//!
//! An encoder receives statements and their chunks, and appends bytes to the caller's buffer. The caller may send and
//! clear the buffer at any time, after the encoder's [pieces](Encode::take_pieces).

pub mod csv;
pub mod json;
pub mod msgpack;
mod number;
mod pieces;
mod time;

use time_zones::Zone;

use crate::output::SeriesChunk;

/// The unit of the times in a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Epoch {
    /// RFC 3339 text in JSON, a timestamp in MessagePack, nanoseconds in CSV.
    #[default]
    Rfc3339,
    /// RFC 3339 text in every format.
    Text,
    Nanoseconds,
    Microseconds,
    Milliseconds,
    Seconds,
    Minutes,
    Hours,
}

impl Epoch {
    /// Parses the `epoch` parameter. Unknown values mean nanoseconds, as in InfluxDB.
    #[must_use]
    pub fn parse(parameter: &str) -> Epoch {
        match parameter {
            "" => Epoch::Rfc3339,
            "u" => Epoch::Microseconds,
            "ms" => Epoch::Milliseconds,
            "s" => Epoch::Seconds,
            "m" => Epoch::Minutes,
            "h" => Epoch::Hours,
            _ => Epoch::Nanoseconds,
        }
    }

    /// Nanoseconds per unit.
    fn divisor(self) -> i64 {
        match self {
            Epoch::Rfc3339 | Epoch::Text | Epoch::Nanoseconds => 1,
            Epoch::Microseconds => 1_000,
            Epoch::Milliseconds => 1_000_000,
            Epoch::Seconds => 1_000_000_000,
            Epoch::Minutes => 60_000_000_000,
            Epoch::Hours => 3_600_000_000_000,
        }
    }
}

/// A message to the client that accompanies the result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResultMessage {
    pub level: String,
    pub text: String,
}

/// The output options of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EncodeOptions {
    pub epoch: Epoch,
    /// Indents JSON by four spaces.
    pub pretty: bool,
    /// Rows per document with `chunked=true`; `None` writes a single document.
    pub chunk_rows: Option<usize>,
}

/// Encodes the results of a request. Statements arrive in order; each is begun, receives its chunks, and then ends with
/// or without an error.
pub trait Encode: Send {
    /// The media type of the response.
    fn content_type(&self) -> &'static str;
    /// Begins the result of a statement. Times are printed in `timezone`, or in UTC without one.
    fn begin_statement(
        &mut self,
        id: usize,
        timezone: Option<Zone>,
        messages: &[ResultMessage],
        out: &mut Vec<u8>,
    );
    /// Writes the current statement to a single document, regardless of [`EncodeOptions::chunk_rows`]. InfluxDB chunks
    /// only the results of `SELECT` and of statements that it rewrites to a `SELECT`.
    fn disable_chunking(&mut self) {}
    /// Appends rows.
    fn write_chunk(&mut self, chunk: &SeriesChunk, out: &mut Vec<u8>);
    /// Marks the last series as partial, because the response ends before the result does. No rows may follow.
    fn mark_partial(&mut self) {}
    /// Ends the result of the statement, with its error message if it failed.
    fn end_statement(&mut self, error: Option<&str>, out: &mut Vec<u8>);
    /// Returns false if the format has no place for the error of a statement.
    fn shows_errors(&self) -> bool {
        true
    }
    /// Ends the response after the last statement.
    fn finish(&mut self, out: &mut Vec<u8>);
    /// Takes the output that was too large to be copied into the caller's buffer. It precedes all that is in the buffer.
    fn take_pieces(&mut self) -> Vec<Vec<u8>> {
        Vec::new()
    }
    /// The size of the output that is held back because its document is not complete, in bytes.
    fn held_bytes(&self) -> usize {
        0
    }
    /// How many of the last bytes that were written belong to a document that is not complete.
    fn open_document_bytes(&self) -> usize {
        0
    }
}
