//! Casts of values between the types of fields, as `ALTER FIELD … TYPE` defines them.

use std::fmt;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array,
};
use arrow_schema::DataType;
use points::FieldType;

use crate::rows::arrow_type;
use crate::rows::convert::convert;

/// One value of a field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Scalar<'a> {
    Float(f64),
    /// An integer, signed or not.
    Integer(i128),
    Boolean(bool),
    Text(&'a str),
}

/// What a cast does to a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CastEffect {
    Exact,
    /// An integer above 2^53 becomes the nearest float.
    Rounded,
    /// A fraction is truncated, or a number other than 0 and 1 becomes true.
    Changed,
    /// The type cannot represent the value, so it becomes null.
    Hidden,
}

/// Casts values; those that the type cannot represent become null.
#[must_use]
pub fn cast(values: &ArrayRef, to: FieldType) -> ArrayRef {
    if let Ok(numbers) = convert(values, &arrow_type(to)) {
        return numbers;
    }
    let scalars = (0..values.len()).map(|row| Scalar::from_row(values, row));
    match to {
        FieldType::Float => Arc::new(Float64Array::from_iter(
            scalars.map(|scalar| scalar?.to_float()),
        )),
        FieldType::Integer => Arc::new(Int64Array::from_iter(
            scalars.map(|scalar| scalar?.to_integer::<i64>()),
        )),
        FieldType::Unsigned => Arc::new(UInt64Array::from_iter(
            scalars.map(|scalar| scalar?.to_integer::<u64>()),
        )),
        FieldType::Boolean => Arc::new(BooleanArray::from_iter(
            scalars.map(|scalar| Some(scalar?.to_float()? != 0.0)),
        )),
        FieldType::String => Arc::new(StringArray::from_iter(
            scalars.map(|scalar| Some(scalar?.to_string())),
        )),
    }
}

impl<'a> Scalar<'a> {
    /// The value of a row, if it has one.
    #[must_use]
    pub fn from_row(values: &'a ArrayRef, row: usize) -> Option<Self> {
        values.is_valid(row).then(|| match values.data_type() {
            DataType::Float64 => Self::Float(values.as_primitive::<Float64Type>().value(row)),
            DataType::Int64 => Self::Integer(values.as_primitive::<Int64Type>().value(row).into()),
            DataType::UInt64 => {
                Self::Integer(values.as_primitive::<UInt64Type>().value(row).into())
            }
            DataType::Boolean => Self::Boolean(values.as_boolean().value(row)),
            _ => Self::Text(values.as_string::<i32>().value(row)),
        })
    }

    /// Returns whether [`cast`] would keep, round, change or hide the value.
    #[must_use]
    pub fn effect(self, to: FieldType) -> CastEffect {
        match (to, self.to_number()) {
            (FieldType::String, _) => CastEffect::Exact,
            (_, Self::Text(_)) => CastEffect::Hidden,
            (FieldType::Float, Self::Integer(integer)) if integer as f64 as i128 != integer => {
                CastEffect::Rounded
            }
            (FieldType::Integer, number) if number.to_integer::<i64>().is_none() => {
                CastEffect::Hidden
            }
            (FieldType::Unsigned, number) if number.to_integer::<u64>().is_none() => {
                CastEffect::Hidden
            }
            (FieldType::Integer | FieldType::Unsigned, Self::Float(float))
                if float.fract() != 0.0 =>
            {
                CastEffect::Changed
            }
            (FieldType::Boolean, number) if !matches!(number.to_float(), Some(0.0 | 1.0)) => {
                CastEffect::Changed
            }
            _ => CastEffect::Exact,
        }
    }

    /// Converts the value to a number; a non-numeric string is returned unchanged.
    fn to_number(self) -> Self {
        let text = match self {
            Self::Text(text) => text.trim(),
            Self::Boolean(is_true) => return Self::Integer(is_true.into()),
            number => return number,
        };
        let is_any_of = |words: [&str; 2]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
        match (text.parse(), text.parse::<f64>()) {
            (Ok(integer), _) => Self::Integer(integer),
            (_, Ok(float)) if float.is_finite() => Self::Float(float),
            _ if is_any_of(["t", "true"]) => Self::Integer(1),
            _ if is_any_of(["f", "false"]) => Self::Integer(0),
            _ => self,
        }
    }

    fn to_float(self) -> Option<f64> {
        match self.to_number() {
            Self::Float(float) => Some(float),
            Self::Integer(integer) => Some(integer as f64),
            _ => None,
        }
    }

    fn to_integer<T: num_traits::NumCast>(self) -> Option<T> {
        match self.to_number() {
            Self::Float(float) => num_traits::cast(float),
            Self::Integer(integer) => num_traits::cast(integer),
            _ => None,
        }
    }
}

impl fmt::Display for Scalar<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Float(value) => value.fmt(f),
            Self::Integer(value) => value.fmt(f),
            Self::Boolean(value) => value.fmt(f),
            Self::Text(value) => value.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CastEffect::{Changed, Exact, Hidden, Rounded};
    use super::*;

    #[test]
    fn each_cast_gives_the_expected_value_and_effect() {
        let float = |value: f64| Arc::new(Float64Array::from(vec![value])) as ArrayRef;
        let integer = |value: i64| Arc::new(Int64Array::from(vec![value])) as ArrayRef;
        let text = |value: &str| Arc::new(StringArray::from(vec![value])) as ArrayRef;
        let boolean = || Arc::new(BooleanArray::from(vec![true])) as ArrayRef;
        for (values, to, expected, effect) in [
            (integer(7), FieldType::Float, "7", Exact),
            (
                integer((1 << 53) + 1),
                FieldType::Float,
                "9007199254740992",
                Rounded,
            ),
            (integer(-1), FieldType::Unsigned, "", Hidden),
            (integer(2), FieldType::Boolean, "true", Changed),
            (float(-3.0), FieldType::Integer, "-3", Exact),
            (float(-3.7), FieldType::Integer, "-3", Changed),
            (float(1e19), FieldType::Integer, "", Hidden),
            (float(0.0), FieldType::Boolean, "false", Exact),
            (float(0.1), FieldType::String, "0.1", Exact),
            (boolean(), FieldType::Integer, "1", Exact),
            (boolean(), FieldType::String, "true", Exact),
            (text(" 21.5 "), FieldType::Float, "21.5", Exact),
            (
                text("9007199254740993"),
                FieldType::Integer,
                "9007199254740993",
                Exact,
            ),
            (text("1e3"), FieldType::Unsigned, "1000", Exact),
            (text("False"), FieldType::Boolean, "false", Exact),
            (text("NaN"), FieldType::Float, "", Hidden),
            (text("unavailable"), FieldType::Boolean, "", Hidden),
        ] {
            let result = cast(&values, to);
            assert_eq!(*result.data_type(), arrow_type(to));
            let actual = Scalar::from_row(&result, 0).map(|value| value.to_string());
            let value = Scalar::from_row(&values, 0).unwrap();
            assert_eq!(actual.unwrap_or_default(), expected, "{value} as {to}");
            assert_eq!(value.effect(to), effect, "{value} as {to}");
        }
    }
}
