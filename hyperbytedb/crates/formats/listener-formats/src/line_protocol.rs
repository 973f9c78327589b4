//! Line protocol, as InfluxDB's UDP service accepts it.

use points::{DecodeOptions, Precision, decode};

use crate::{BatchBuilder, InputErrorKind, ParseReport, Parser, PointError};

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

        let mut report = ParseReport {
            rejected: decoded.failed_lines,
            dropped_points: decoded.dropped.points,
            repaired_lines: decoded.repaired_lines,
            time_fields: decoded.time_fields,
            line_error: decoded.errors.first().cloned(),
            ..ParseReport::default()
        };
        for error in &decoded.errors {
            report.add_error(InputErrorKind::from_variant(&error.reason), error);
        }
        // This also covers a point whose only field is named `time`.
        if let Some(reason) = &decoded.dropped.reason {
            report.add_error(InputErrorKind::from_variant(&PointError::TimeTag), reason);
        }

        batch.add(decoded.batch);
        report
    }
}
