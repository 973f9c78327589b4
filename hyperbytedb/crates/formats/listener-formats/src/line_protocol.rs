//! Line protocol, as InfluxDB's UDP service accepts it.

use points::{DecodeOptions, Precision, decode};

use crate::{BatchBuilder, ParseReport, Parser};

/// Parses line protocol, and skips invalid lines.
#[derive(Debug, Clone, Copy)]
pub struct LineProtocolParser {
    pub precision: Precision,
    /// Accept unsigned integers such as `42u`.
    pub allow_unsigned: bool,
}

impl Parser for LineProtocolParser {
    fn parse(&mut self, input: &[u8], now_ns: i64, batch: &mut BatchBuilder) -> ParseReport {
        let options = DecodeOptions {
            precision: self.precision,
            default_time_ns: now_ns,
            max_points: usize::MAX,
            allow_unsigned: self.allow_unsigned,
        };
        let decoded = decode(input, &options);
        let report = ParseReport {
            rejected: decoded.failed_lines,
            dropped_points: decoded.dropped.points,
            repaired_lines: decoded.repaired_lines,
            first_error: decoded.error_text(),
        };
        batch.add(decoded.batch);
        report
    }
}
