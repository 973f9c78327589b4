//! Parses what the listeners receive: line protocol, Graphite's text protocol and collectd's binary protocol.
//!
//! All parsers append to a [`BatchBuilder`], so that many small messages become one write. Senders are not
//! authenticated and get no response, so no input may cause a panic, and everything that is rejected is counted.

mod builder;
pub mod collectd;
pub mod graphite;
mod line_protocol;

use std::any::TypeId;
use std::hash::{DefaultHasher, Hash, Hasher};

use points::line_protocol::{LineError, TimeFields};

pub use builder::{BatchBuilder, PointError, SenderRows};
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
    /// The number of those lines and points whose only fault is a value that is never stored, such as NaN or infinity.
    /// Healthy senders produce them.
    pub unsupported_values: usize,
    /// The number of lines with a string in which bytes that are not UTF-8 were replaced.
    pub repaired_lines: usize,
    pub time_fields: TimeFields,
    /// The first error of each kind.
    pub errors: Vec<InputError>,
    /// The first line that is not line protocol.
    pub line_error: Option<LineError>,
    /// True if a line of Graphite has a time that cannot be in seconds.
    pub has_time_out_of_range: bool,
}

/// The reason why a part of an input did not become a point.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InputError {
    pub kind: InputErrorKind,
    pub reason: String,
}

/// Equal for errors that differ only in their details, such as the line that they quote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InputErrorKind(u64);

impl InputErrorKind {
    /// The kind that stands for the variant of an enum.
    fn from_variant<E: 'static>(error: &E) -> Self {
        let mut hasher = DefaultHasher::new();
        (TypeId::of::<E>(), std::mem::discriminant(error)).hash(&mut hasher);
        Self(hasher.finish())
    }
}

impl ParseReport {
    /// The number of lines, value lists, datagrams and points that a sender would want to have stored.
    #[must_use]
    pub fn losses(&self) -> usize {
        self.rejected + self.dropped_points - self.unsupported_values
    }

    fn reject(&mut self, kind: InputErrorKind, reason: &dyn std::fmt::Display) {
        self.rejected += 1;
        self.add_error(kind, reason);
    }

    fn add_error(&mut self, kind: InputErrorKind, reason: &dyn std::fmt::Display) {
        if self.errors.iter().all(|error| error.kind != kind) {
            let reason = reason.to_string();
            self.errors.push(InputError { kind, reason });
        }
    }

    fn drop_unsupported_values(&mut self, points: usize) {
        self.dropped_points += points;
        self.unsupported_values += points;
    }
}
