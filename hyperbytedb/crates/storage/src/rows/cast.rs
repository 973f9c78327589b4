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

use crate::rows::convert::convert;
use crate::rows::data_type_of;

/// One value of a field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Scalar<'a> {
    Float(f64),
    /// An integer, signed or not.
    Whole(i128),
    Boolean(bool),
    Text(&'a str),
}

/// The effect of a cast on a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CastEffect {
    Exact,
    /// An integer above 2^53 becomes the nearest float.
    Rounded,
    /// A fraction is cut off, or a number other than 0 and 1 becomes true.
    Changed,
    /// The type has no such value, so the field is absent there.
    Hidden,
}

/// Casts values; those that the type cannot represent become null.
#[must_use]
pub fn cast(values: &ArrayRef, to: FieldType) -> ArrayRef {
    if let Ok(numbers) = convert(values, &data_type_of(to)) {
        return numbers;
    }
    let scalars = (0..values.len()).map(|row| Scalar::at(values, row));
    match to {
        FieldType::Float => Arc::new(Float64Array::from_iter(scalars.map(|own| own?.float()))),
        FieldType::Integer => Arc::new(Int64Array::from_iter(
            scalars.map(|own| own?.whole::<i64>()),
        )),
        FieldType::Unsigned => Arc::new(UInt64Array::from_iter(
            scalars.map(|own| own?.whole::<u64>()),
        )),
        FieldType::Boolean => Arc::new(BooleanArray::from_iter(
            scalars.map(|own| Some(own?.float()? != 0.0)),
        )),
        FieldType::String => Arc::new(StringArray::from_iter(
            scalars.map(|own| Some(own?.to_string())),
        )),
    }
}

impl<'a> Scalar<'a> {
    /// The value of a row, if it has one.
    #[must_use]
    pub fn at(values: &'a ArrayRef, row: usize) -> Option<Self> {
        values.is_valid(row).then(|| match values.data_type() {
            DataType::Float64 => Self::Float(values.as_primitive::<Float64Type>().value(row)),
            DataType::Int64 => Self::Whole(values.as_primitive::<Int64Type>().value(row).into()),
            DataType::UInt64 => Self::Whole(values.as_primitive::<UInt64Type>().value(row).into()),
            DataType::Boolean => Self::Boolean(values.as_boolean().value(row)),
            _ => Self::Text(values.as_string::<i32>().value(row)),
        })
    }

    /// The effect of [`cast`] on the value.
    #[must_use]
    pub fn effect(self, to: FieldType) -> CastEffect {
        match (to, self.number()) {
            (FieldType::String, _) => CastEffect::Exact,
            (_, Self::Text(_)) => CastEffect::Hidden,
            (FieldType::Float, Self::Whole(whole)) if whole as f64 as i128 != whole => {
                CastEffect::Rounded
            }
            (FieldType::Integer, number) if number.whole::<i64>().is_none() => CastEffect::Hidden,
            (FieldType::Unsigned, number) if number.whole::<u64>().is_none() => CastEffect::Hidden,
            (FieldType::Integer | FieldType::Unsigned, Self::Float(float))
                if float.fract() != 0.0 =>
            {
                CastEffect::Changed
            }
            (FieldType::Boolean, number) if !matches!(number.float(), Some(0.0 | 1.0)) => {
                CastEffect::Changed
            }
            _ => CastEffect::Exact,
        }
    }

    /// The number that the value stands for; a text without one stays as it is.
    fn number(self) -> Self {
        let text = match self {
            Self::Text(text) => text.trim(),
            Self::Boolean(is_true) => return Self::Whole(is_true.into()),
            number => return number,
        };
        let is = |words: [&str; 2]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
        match (text.parse(), text.parse::<f64>()) {
            (Ok(whole), _) => Self::Whole(whole),
            (_, Ok(float)) if float.is_finite() => Self::Float(float),
            _ if is(["t", "true"]) => Self::Whole(1),
            _ if is(["f", "false"]) => Self::Whole(0),
            _ => self,
        }
    }

    fn float(self) -> Option<f64> {
        match self.number() {
            Self::Float(float) => Some(float),
            Self::Whole(whole) => Some(whole as f64),
            _ => None,
        }
    }

    fn whole<T: num_traits::NumCast>(self) -> Option<T> {
        match self.number() {
            Self::Float(float) => num_traits::cast(float),
            Self::Whole(whole) => num_traits::cast(whole),
            _ => None,
        }
    }
}

impl fmt::Display for Scalar<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Float(value) => value.fmt(f),
            Self::Whole(value) => value.fmt(f),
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
    fn casts_do_what_their_effects_say() {
        let float = |value: f64| Arc::new(Float64Array::from(vec![value])) as ArrayRef;
        let integer = |value: i64| Arc::new(Int64Array::from(vec![value])) as ArrayRef;
        let text = |value: &str| Arc::new(StringArray::from(vec![value])) as ArrayRef;
        let truth = || Arc::new(BooleanArray::from(vec![true])) as ArrayRef;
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
            (truth(), FieldType::Integer, "1", Exact),
            (truth(), FieldType::String, "true", Exact),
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
            assert_eq!(*result.data_type(), data_type_of(to));
            let found = Scalar::at(&result, 0).map(|value| value.to_string());
            let value = Scalar::at(&values, 0).unwrap();
            assert_eq!(found.unwrap_or_default(), expected, "{value} as {to}");
            assert_eq!(value.effect(to), effect, "{value} as {to}");
        }
    }
}
