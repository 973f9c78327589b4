//! Ends a response after a number of rows, as InfluxDB's `max-row-limit` does.
//!
//! InfluxDB marks a response as partial only if the limit falls inside a series. Here, the execution continues to the
//! next row, so that a response is marked exactly if something is missing from it.

use query::output::SeriesChunk;

/// The rows that a response may still have.
pub struct RowLimit {
    remaining: usize,
    is_exceeded: bool,
}

impl RowLimit {
    pub fn new(limit: Option<usize>) -> Self {
        Self {
            remaining: limit.unwrap_or(usize::MAX),
            is_exceeded: false,
        }
    }

    /// Returns the part of a chunk that fits into the response.
    pub fn admit(&mut self, chunk: SeriesChunk) -> Option<SeriesChunk> {
        if self.is_reached() {
            // A table without times is part of a result even if it has no rows.
            self.is_exceeded |= chunk.rows() > 0 || chunk.times.is_none();
            return None;
        }
        let rows = chunk.rows().min(self.remaining);
        self.remaining -= rows;
        self.is_exceeded = rows < chunk.rows();
        Some(if self.is_exceeded {
            chunk.slice(0, rows)
        } else {
            chunk
        })
    }

    /// Returns true if the response is full.
    pub fn is_reached(&self) -> bool {
        self.remaining == 0
    }

    /// Returns true if a part of the result was left out.
    pub fn is_exceeded(&self) -> bool {
        self.is_exceeded
    }
}
