//! Graphite's text protocol, as InfluxDB 1.x reads it: lines of `name value [seconds]`.
//!
//! The rules are those of InfluxDB's `services/graphite/parser.go`, including its quirks, because a sender must keep
//! writing to the same series after a migration. One difference is that a line that is not UTF-8 is rejected.

mod entry;
mod filter;
mod number;
mod template;

#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use memchr::memchr_iter;
use points::calendar::SECOND_NS;
use thiserror::Error;

pub use entry::TemplateError;
use number::parse_float;
use template::{ResolvedName, TemplateSet};

use crate::builder::PointError;
use crate::{BatchBuilder, InputErrorKind, ParseReport, Parser};

/// The accepted times: from the start of 1901-12-13 to the start of 2038-01-19.
const TIME_RANGE_NS: RangeInclusive<i64> = -2_147_558_400 * SECOND_NS..=2_147_472_000 * SECOND_NS;

/// An error message quotes at most this many bytes of a line.
const MAX_QUOTED_BYTES: usize = 200;

/// Parses Graphite lines. Clones share the templates.
#[derive(Debug, Clone)]
pub struct GraphiteParser {
    templates: Arc<TemplateSet>,
    resolved: ResolvedName,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
enum LineError {
    #[error("it is not UTF-8")]
    InvalidUtf8,
    #[error("expected a name, a value and an optional timestamp")]
    WordCount,
    #[error("the value is not a number")]
    InvalidValue,
    #[error("the timestamp is not a number")]
    InvalidTime,
    #[error("the timestamp must be in seconds, between 1901-12-13 and 2038-01-19")]
    TimeOutOfRange,
    #[error(transparent)]
    Point(#[from] PointError),
}

impl LineError {
    fn kind(self) -> InputErrorKind {
        match self {
            Self::Point(error) => InputErrorKind::from_variant(&error),
            other => InputErrorKind::from_variant(&other),
        }
    }
}

/// What became of a valid line.
enum LineOutcome {
    Added,
    Blank,
    /// Senders report a missing value as NaN, so it is not an error.
    NotANumber,
}

impl GraphiteParser {
    /// Takes a listener's settings. `separator` joins the parts of a name; if it is empty, a dot is used. `tags` are
    /// `key=value` pairs, and `templates` are entries of the form `[filter] template [key=value,…]`.
    ///
    /// # Errors
    /// When a tag or a template is invalid.
    pub fn new(
        separator: &str,
        tags: &[String],
        templates: &[String],
    ) -> Result<Self, TemplateError> {
        Ok(Self {
            templates: Arc::new(TemplateSet::new(separator, tags, templates)?),
            resolved: ResolvedName::default(),
        })
    }

    fn parse_line(
        &mut self,
        line: &[u8],
        now_ns: i64,
        batch: &mut BatchBuilder,
    ) -> Result<LineOutcome, LineError> {
        let line = str::from_utf8(line).map_err(|_| LineError::InvalidUtf8)?;
        let (name, value, seconds) = match first_words(line) {
            [None, ..] => return Ok(LineOutcome::Blank),
            [Some(name), Some(value), seconds, None] => (name, value, seconds),
            _ => return Err(LineError::WordCount),
        };
        let value = parse_float(value).ok_or(LineError::InvalidValue)?;
        if value.is_nan() {
            return Ok(LineOutcome::NotANumber);
        }
        let time_ns = seconds.map_or(Ok(now_ns), |seconds| parse_time(seconds, now_ns))?;
        self.templates.resolve(name, &mut self.resolved);
        let resolved = &self.resolved;
        let fields = [(resolved.field.as_str(), value)];
        batch.add_point(&resolved.measurement, resolved.tags(), time_ns, &fields)?;
        Ok(LineOutcome::Added)
    }
}

impl Parser for GraphiteParser {
    fn parse(&mut self, input: &[u8], now_ns: i64, batch: &mut BatchBuilder) -> ParseReport {
        let mut report = ParseReport::default();
        let mut start = 0;
        // InfluxDB reads the clock for each line, so lines without a timestamp never overwrite each other.
        let line_ends = memchr_iter(b'\n', input).chain([input.len()]);
        for (end, line_index) in line_ends.zip(0..) {
            let line = &input[start..end];
            start = end + 1;
            match self.parse_line(line, now_ns.saturating_add(line_index), batch) {
                Ok(LineOutcome::Added | LineOutcome::Blank) => {}
                Ok(LineOutcome::NotANumber) => report.drop_unsupported_values(1),
                Err(error) => {
                    report.reject(error.kind(), &RejectedLine { line, error });
                    report.has_time_out_of_range |= error == LineError::TimeOutOfRange;
                    if error == LineError::Point(PointError::NotFinite) {
                        report.unsupported_values += 1;
                    }
                }
            }
        }
        report
    }
}

/// The first four words of a line. Any Unicode white space separates words.
fn first_words(line: &str) -> [Option<&str>; 4] {
    // Splitting bytes is faster than splitting characters, but does not count the vertical tab as white space.
    let is_unusual = |seen: bool, byte: u8| seen | !byte.is_ascii() | (byte == 0x0b);
    if line.bytes().fold(false, is_unusual) {
        let mut words = line.split_whitespace();
        std::array::from_fn(|_| words.next())
    } else {
        let mut words = line.split_ascii_whitespace();
        std::array::from_fn(|_| words.next())
    }
}

/// Converts seconds to nanoseconds. As in Graphite, -1 means now.
fn parse_time(seconds: &str, now_ns: i64) -> Result<i64, LineError> {
    let seconds = parse_float(seconds).ok_or(LineError::InvalidTime)?;
    if seconds == -1.0 {
        return Ok(now_ns);
    }
    // This is InfluxDB's arithmetic, so that the same line gives the same nanosecond. It turns -2.25 into -1.25.
    let fraction_ns = ((seconds - seconds.floor()) * 1e9) as i64;
    let whole_ns = (seconds as i64).saturating_mul(SECOND_NS);
    Some(whole_ns.saturating_add(fraction_ns))
        .filter(|time_ns| !seconds.is_nan() && TIME_RANGE_NS.contains(time_ns))
        .ok_or(LineError::TimeOutOfRange)
}

/// Prints the start of the line with its control characters escaped, since the message goes to the log.
struct RejectedLine<'a> {
    line: &'a [u8],
    error: LineError,
}

impl fmt::Display for RejectedLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (start, ellipsis) = match self.line.split_at_checked(MAX_QUOTED_BYTES) {
            Some((start, [_, ..])) => (start, "..."),
            _ => (self.line, ""),
        };
        let start = String::from_utf8_lossy(start);
        write!(f, "invalid line {start:?}{ellipsis}: {}", self.error)
    }
}
