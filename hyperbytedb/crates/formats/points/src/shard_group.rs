//! Shard groups, and the type that a value gets in one if the node writes it itself.
//!
//! A shard group with two types of one field can be read, but an import, a roll-up and a subscriber would each reject one of
//! the two. So the results of continuous queries, backfills and corrections all pass through [`adopted_type`].

use crate::calendar::DAY_NS;
use crate::{FieldType, TimeSpan, Values};

/// Above this, a float skips integers, so that a whole float may be a rounded result.
const MAX_EXACT_FLOAT: f64 = (1_u64 << 53) as f64;

/// Returns the inclusive time range of the shard group that contains `time`. Groups are `duration` nanoseconds long. As
/// in InfluxDB, they are aligned to Go's zero time, the start of year 1, which was a Monday.
#[must_use]
pub fn shard_group(time: i64, duration: i64) -> TimeSpan {
    const DAYS_TO_1970: i128 = 719_162;
    // This Monday is a whole number of weeks after Go's zero time. Most durations divide a week evenly, so they can be
    // aligned to it, which is much faster than the 128-bit arithmetic below.
    const MONDAY_NS: i64 = -3 * DAY_NS;
    let duration = duration.max(1);
    let offset = match 7 * DAY_NS % duration {
        0 => time.saturating_sub(MONDAY_NS).rem_euclid(duration),
        _ => {
            let since_year_one = i128::from(time) + DAYS_TO_1970 * i128::from(DAY_NS);
            // The remainder is less than the duration.
            since_year_one.rem_euclid(i128::from(duration)) as i64
        }
    };
    let start = time.saturating_sub(offset);
    TimeSpan::new(start, start.saturating_add(duration - 1))
}

/// The value of a numeric field. Signed and unsigned integers are one kind, which is wide enough for both.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum FieldNumber {
    Integer(i128),
    Float(f64),
}

impl FieldNumber {
    /// The number in one row of a column; `None` for strings and booleans.
    #[must_use]
    pub fn from_row(values: &Values, row: usize) -> Option<Self> {
        match values {
            Values::Float(values) => Some(Self::Float(values[row])),
            Values::Integer(values) => Some(Self::Integer(values[row].into())),
            Values::Unsigned(values) => Some(Self::Integer(values[row].into())),
            Values::Boolean(_) | Values::String(_) => None,
        }
    }

    /// The float that is exactly this number.
    #[must_use]
    pub fn to_float(self) -> Option<f64> {
        match self {
            Self::Float(value) => Some(value),
            Self::Integer(value) => {
                // The cast back saturates, so it would confirm the float above the largest integer.
                Some(value as f64).filter(|float| *float as i128 == value && value != i128::MAX)
            }
        }
    }

    /// The integer that is exactly this number.
    #[must_use]
    pub fn to_integer<T: TryFrom<i128>>(self) -> Option<T> {
        match self {
            Self::Integer(value) => value.try_into().ok(),
            Self::Float(value) if value.fract() == 0.0 && value.abs() <= MAX_EXACT_FLOAT => {
                (value as i128).try_into().ok()
            }
            Self::Float(_) => None,
        }
    }

    fn fits(self, field_type: FieldType) -> bool {
        match field_type {
            FieldType::Float => self.to_float().is_some(),
            FieldType::Integer => self.to_integer::<i64>().is_some(),
            FieldType::Unsigned => self.to_integer::<u64>().is_some(),
            FieldType::String | FieldType::Boolean => false,
        }
    }
}

/// The type in which the node stores a value of the type `own`, if its field has the `existing` types in that shard group.
/// `number` is the value, unless that is a string or a boolean.
///
/// # Errors
/// The type of the field, if it cannot represent the value exactly.
pub fn adopted_type(
    own: FieldType,
    number: Option<FieldNumber>,
    existing: &[FieldType],
) -> Result<FieldType, FieldType> {
    let Some(&first) = existing.first().filter(|_| !existing.contains(&own)) else {
        return Ok(own);
    };

    let fits = |field_type: &FieldType| number.is_some_and(|number| number.fits(*field_type));
    existing.iter().copied().find(fits).ok_or(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FieldType::{Boolean, Float, Integer, Unsigned};

    #[test]
    fn value_takes_a_type_of_its_shard_group_only_if_that_has_exactly_the_same_number() {
        let float = |value| (Float, Some(FieldNumber::Float(value)));
        let integer = |value| (Integer, Some(FieldNumber::Integer(value)));

        for ((own, number), existing, expected) in [
            (float(2.5), &[][..], Ok(Float)),
            (float(2.0), &[Integer], Ok(Integer)),
            (float(2.5), &[Integer], Err(Integer)),
            (float(1e18), &[Integer], Err(Integer)),
            (integer(1 << 60), &[Float], Ok(Float)),
            (integer((1 << 53) + 1), &[Float], Err(Float)),
            (integer(i64::MAX.into()), &[Float], Err(Float)),
            (integer(1), &[Float, Integer], Ok(Integer)),
            (integer(1), &[Unsigned], Ok(Unsigned)),
            (integer(-1), &[Unsigned], Err(Unsigned)),
            (integer(1), &[Boolean], Err(Boolean)),
            ((Boolean, None), &[Integer], Err(Integer)),
        ] {
            assert_eq!(
                adopted_type(own, number, existing),
                expected,
                "{number:?} in {existing:?}"
            );
        }
    }
}
