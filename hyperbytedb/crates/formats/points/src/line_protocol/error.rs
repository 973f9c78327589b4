//! The reasons for rejecting a line, in InfluxDB's words.

use std::fmt;

use thiserror::Error;

use super::{MAX_KEY_LENGTH, MAX_TIME, MIN_TIME};

/// A line that was rejected. Prints as `unable to parse '<line>': <reason>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineError {
    /// An [excerpt](crate::excerpt::excerpt) of the line, without the blanks before it.
    pub line: String,
    /// Where the line begins in the body, in bytes.
    pub offset: usize,
    pub reason: LineErrorKind,
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unable to parse '{}': {}", self.line, self.reason)
    }
}

impl std::error::Error for LineError {}

/// The reason of a [`LineError`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LineErrorKind {
    #[error("missing measurement")]
    MissingMeasurement,
    #[error("missing tag key")]
    MissingTagKey,
    #[error("missing tag value")]
    MissingTagValue,
    #[error("invalid tag format")]
    InvalidTagFormat,
    #[error("duplicate tags")]
    DuplicateTags,
    #[error("max key length exceeded: {0} > {MAX_KEY_LENGTH}")]
    KeyTooLong(usize),
    #[error("missing fields")]
    MissingFields,
    #[error("missing field key")]
    MissingFieldKey,
    /// InfluxDB overlooks a missing key behind a tab or a NUL, as in `m <tab>=1`.
    #[error("missing field key")]
    EmptyFieldKey,
    #[error("missing field value")]
    MissingFieldValue,
    #[error("invalid field format")]
    InvalidFieldFormat,
    #[error("invalid value: field-key={0}")]
    FieldWithoutValue(String),
    #[error("unbalanced quotes")]
    UnbalancedQuotes,
    #[error("invalid number")]
    InvalidNumber,
    #[error("invalid float")]
    InvalidFloat,
    #[error("invalid boolean")]
    InvalidBoolean,
    #[error("unable to parse integer {0}: strconv.ParseInt: parsing \"{0}\": value out of range")]
    IntegerOutOfRange(String),
    #[error("unable to parse unsigned {0}: strconv.ParseUint: parsing \"{0}\": value out of range")]
    UnsignedOutOfRange(String),
    #[error("bad timestamp")]
    BadTimestamp,
    #[error("strconv.ParseInt: parsing \"-\": invalid syntax")]
    TimestampWithoutDigits,
    #[error("strconv.ParseInt: parsing \"{0}\": value out of range")]
    TimestampTooLarge(String),
    #[error("time outside range {MIN_TIME} - {MAX_TIME}")]
    TimeOutsideRange,
    #[error("point is invalid")]
    InvalidPoint,
    /// In a measurement, a key or a tag value, where a repair could merge two series. Also for a character directly
    /// behind a string, as in `v="a"é`, which InfluxDB cuts in half.
    #[error("invalid UTF-8")]
    InvalidUtf8,
}

impl LineErrorKind {
    /// Returns true if InfluxDB accepts such a line. It must then never cost the other lines of its write.
    pub fn is_stored_by_influxdb(&self) -> bool {
        matches!(self, Self::EmptyFieldKey | Self::InvalidUtf8)
    }
}
