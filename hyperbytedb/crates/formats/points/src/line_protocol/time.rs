//! Reads the timestamp at the end of a line.

use super::line::skip_blanks;
use super::{LineErrorKind, MAX_TIME, MIN_TIME, Precision};
use crate::excerpt::word_excerpt;

/// Reads the text after the fields: the time in nanoseconds, or `None` if the line has no timestamp.
pub(super) fn scan_time(
    line: &[u8],
    position: usize,
    precision: Precision,
) -> Result<Option<i64>, LineErrorKind> {
    let start = skip_blanks(line, position);
    let mut end = start;
    if line.get(end) == Some(&b'-') {
        end += 1;
    }
    while let Some(&byte) = line.get(end) {
        match byte {
            b'0'..=b'9' => end += 1,
            b' ' | b'\n' => break,
            _ => return Err(LineErrorKind::BadTimestamp),
        }
    }
    if start == end {
        return Ok(None);
    }
    let timestamp = parse_timestamp(&line[start..end])?;
    let time = to_nanoseconds(timestamp, precision).ok_or(LineErrorKind::TimeOutsideRange)?;
    if line[end..].iter().any(|&byte| byte != b' ') {
        return Err(LineErrorKind::InvalidPoint);
    }
    Ok(Some(time))
}

fn parse_timestamp(text: &[u8]) -> Result<i64, LineErrorKind> {
    let (negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    if digits.is_empty() {
        return Err(LineErrorKind::TimestampWithoutDigits);
    }
    super::number::parse_integer(negative, digits)
        .ok_or_else(|| LineErrorKind::TimestampTooLarge(word_excerpt(text)))
}

fn to_nanoseconds(timestamp: i64, precision: Precision) -> Option<i64> {
    timestamp
        .checked_mul(precision.nanoseconds())
        .filter(|time| (MIN_TIME..=MAX_TIME).contains(time))
}
