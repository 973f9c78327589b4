//! The rules that a point must satisfy. They are those of the line protocol decoder, on which the storage engine relies.

use points::line_protocol::{MAX_KEY_LENGTH, MAX_TIME, MIN_TIME};
use points::series_key;
use thiserror::Error;

/// InfluxQL's name for the timestamp, which no tag or field can have.
pub(crate) const TIME_KEY: &str = "time";

/// The length of the separator that InfluxDB puts between a series key and a field key.
const FIELD_SEPARATOR_BYTES: usize = 4;

/// The reason why a point cannot be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum PointError {
    #[error("the measurement, a tag or a field has an empty name, or a tag has an empty value")]
    EmptyName,
    #[error("the tag keys are not sorted and unique")]
    UnsortedTags,
    #[error("a tag cannot be named \"time\"")]
    TimeTag,
    #[error("the point has no field, or only one named \"time\", which is not allowed")]
    NoFields,
    #[error("the value is not a finite number")]
    NotFinite,
    #[error("the time is outside the years 1677 to 2262")]
    TimeOutOfRange,
    #[error("the measurement, tags and field name take {0} bytes; the limit is {MAX_KEY_LENGTH}")]
    KeyTooLong(usize),
}

pub(super) fn validate<T: AsRef<str>>(
    measurement: &str,
    tags: &[(T, T)],
    time_ns: i64,
    fields: &[(&str, f64)],
) -> Result<(), PointError> {
    if measurement.is_empty() {
        return Err(PointError::EmptyName);
    }
    if !(MIN_TIME..=MAX_TIME).contains(&time_ns) {
        return Err(PointError::TimeOutOfRange);
    }
    let unescaped_bytes = measurement.len() + validate_tags(tags)?;
    let field_bytes = FIELD_SEPARATOR_BYTES + validate_fields(fields)?;
    // The limit applies to the escaped key. Escaping at most doubles the length, so it rarely needs to be done.
    if 2 * unescaped_bytes + field_bytes > MAX_KEY_LENGTH {
        let bytes = series_key(measurement, tags).len() + field_bytes;
        if bytes > MAX_KEY_LENGTH {
            return Err(PointError::KeyTooLong(bytes));
        }
    }
    Ok(())
}

/// Returns the length of the tags in an unescaped series key.
fn validate_tags<T: AsRef<str>>(tags: &[(T, T)]) -> Result<usize, PointError> {
    let mut bytes = 0;
    let mut previous_key = None;
    for (key, value) in tags {
        let key = key.as_ref();
        let value = value.as_ref();
        if key.is_empty() || value.is_empty() {
            return Err(PointError::EmptyName);
        }
        if key == TIME_KEY {
            return Err(PointError::TimeTag);
        }
        if previous_key.replace(key) >= Some(key) {
            return Err(PointError::UnsortedTags);
        }
        bytes += key.len() + value.len() + 2;
    }
    Ok(bytes)
}

/// Returns the length of the longest field name.
fn validate_fields(fields: &[(&str, f64)]) -> Result<usize, PointError> {
    let mut longest = None;
    for (name, value) in fields.iter().filter(|(name, _)| *name != TIME_KEY) {
        if name.is_empty() {
            return Err(PointError::EmptyName);
        }
        if !value.is_finite() {
            return Err(PointError::NotFinite);
        }
        longest = longest.max(Some(name.len()));
    }
    longest.ok_or(PointError::NoFields)
}
