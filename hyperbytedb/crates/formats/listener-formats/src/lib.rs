//! Parses what the listeners receive: line protocol, Graphite's text protocol and collectd's binary protocol.
//!
//! All parsers append to a [`BatchBuilder`], so that many small messages become one write. Senders are not
//! authenticated and get no response, so no input may cause a panic, and everything that is rejected is counted.

mod builder;
pub mod collectd;
pub mod graphite;
mod line_protocol;

pub use builder::{BatchBuilder, PointError};
pub use line_protocol::LineProtocolParser;

/// The parser of one socket or connection.
pub trait Parser: Send {
    /// Appends the points of `input` to `batch`. The input is a datagram, or whole lines of which the last may lack its
    /// newline. Points without a timestamp get `now_ns`.
    fn parse(&mut self, input: &[u8], now_ns: i64, batch: &mut BatchBuilder) -> ParseReport;
}

/// The parts of an input that did not become points.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct ParseReport {
    /// The number of lines, value lists or datagrams that are malformed or not authorized.
    pub rejected: usize,
    /// The number of well-formed points that cannot be stored, such as those whose value is NaN.
    pub dropped_points: usize,
    /// The number of lines with a string in which bytes that are not UTF-8 were replaced.
    pub repaired_lines: usize,
    /// The reason for the first rejection.
    pub first_error: Option<String>,
}

impl ParseReport {
    pub fn reject(&mut self, reason: &dyn std::fmt::Display) {
        self.rejected += 1;
        self.first_error.get_or_insert_with(|| reason.to_string());
    }
}
