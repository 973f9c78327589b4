//! Checked arithmetic. That of `influxql::reduce` does not fit, because it wraps around, and turns a division by zero into 0.

use std::cmp::Ordering;

use correction_protocol::Content;
use points::{FieldNumber, FieldType};

use crate::error::PointError;

/// Signed and unsigned integers are one kind, which is wide enough for both.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Number {
    Integer(i128),
    Float(f64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    Add,
    Subtract,
    Multiply,
    Divide,
}

impl Number {
    fn to_float(self) -> f64 {
        match self {
            Self::Integer(value) => value as f64,
            Self::Float(value) => value,
        }
    }

    /// Adding zero turns -0 into 0, which is what a user expects of `0 * -1`.
    fn computed(value: f64) -> Self {
        Self::Float(value + 0.0)
    }

    /// Integers give an integer, unless a division has a remainder.
    pub fn combine(self, operator: Operator, other: Self) -> Result<Self, PointError> {
        if operator == Operator::Divide && other.to_float() == 0.0 {
            return Err(PointError::DivisionByZero);
        }

        if let (Self::Integer(left), Self::Integer(right)) = (self, other)
            && (operator != Operator::Divide || left.checked_rem(right) == Some(0))
        {
            let result = match operator {
                Operator::Add => left.checked_add(right),
                Operator::Subtract => left.checked_sub(right),
                Operator::Multiply => left.checked_mul(right),
                Operator::Divide => left.checked_div(right),
            };
            return result.map(Self::Integer).ok_or(PointError::Overflow);
        }

        let left = self.to_float();
        let right = other.to_float();
        let result = match operator {
            Operator::Add => left + right,
            Operator::Subtract => left - right,
            Operator::Multiply => left * right,
            Operator::Divide => left / right,
        };
        if !result.is_finite() {
            return Err(PointError::Overflow);
        }
        Ok(Self::computed(result))
    }

    pub fn abs(self) -> Result<Self, PointError> {
        match self {
            Self::Integer(value) => value
                .checked_abs()
                .map(Self::Integer)
                .ok_or(PointError::Overflow),
            Self::Float(value) => Ok(Self::Float(value.abs())),
        }
    }

    /// Halves round away from zero, as in InfluxQL.
    pub fn round(self) -> Self {
        match self {
            Self::Integer(_) => self,
            Self::Float(value) => Self::computed(value.round()),
        }
    }

    /// Compares exactly, also an integer that no float can represent.
    pub fn compare(self, other: Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Integer(left), Self::Integer(right)) => Some(left.cmp(&right)),
            (Self::Float(left), Self::Float(right)) => left.partial_cmp(&right),
            (Self::Integer(left), Self::Float(right)) => {
                let rounded = (left as f64).partial_cmp(&right)?;
                Some(rounded.then(left.cmp(&(right as i128))))
            }
            (Self::Float(_), Self::Integer(_)) => other.compare(self).map(Ordering::reverse),
        }
    }

    /// The same number in a field's type; `None` if that type cannot represent it.
    pub fn to_content(self, field_type: FieldType) -> Option<Content> {
        let number = match self {
            Self::Integer(value) => FieldNumber::Integer(value),
            Self::Float(value) => FieldNumber::Float(value),
        };
        match field_type {
            FieldType::Float => number.to_float().map(Content::Float),
            FieldType::Integer => number.to_integer().map(Content::Integer),
            FieldType::Unsigned => number.to_integer().map(Content::Unsigned),
            FieldType::String | FieldType::Boolean => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ODD_GIANT: Number = Number::Integer((1 << 53) + 1);

    #[test]
    fn integer_that_no_float_represents_is_compared_exactly_and_fits_no_float_field() {
        let nearest = Number::Float((1_u64 << 53) as f64);
        assert_eq!(ODD_GIANT.compare(nearest), Some(Ordering::Greater));
        assert_eq!(nearest.compare(ODD_GIANT), Some(Ordering::Less));
        assert_eq!(ODD_GIANT.to_content(FieldType::Float), None);
    }

    #[test]
    fn division_of_integers_stays_exact_unless_it_has_a_remainder() {
        let divide = |left: Number, right| left.combine(Operator::Divide, Number::Integer(right));
        assert_eq!(
            divide(ODD_GIANT, 3),
            Ok(Number::Integer(3_002_399_751_580_331))
        );
        assert_eq!(divide(Number::Integer(5), 2), Ok(Number::Float(2.5)));
        assert_eq!(
            divide(Number::Float(5.0), 0),
            Err(PointError::DivisionByZero)
        );
    }

    #[test]
    fn number_fits_an_integer_field_only_if_it_is_whole_exact_and_in_range() {
        let fits = |number: Number, field_type| number.to_content(field_type).is_some();
        assert!(fits(Number::Float(2.0), FieldType::Integer));
        assert!(!fits(Number::Float(2.5), FieldType::Integer));
        assert!(!fits(Number::Float(1e18), FieldType::Integer));
        assert!(!fits(Number::Integer(1 << 63), FieldType::Integer));
        assert!(fits(Number::Integer(1 << 63), FieldType::Unsigned));
        assert!(!fits(Number::Integer(-1), FieldType::Unsigned));
    }
}
