//! Expressions whose keys are resolved for one measurement.

use std::cmp::Ordering;
use std::fmt;
use std::rc::Rc;

use correction_protocol::{Content, Tags};
use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::quote_ident;
use points::FieldType;
use points::special::VALUE_FIELD;

use super::number::{Number, Operator};
use super::schema::Schema;
use crate::error::{PointError, StatementError};
use crate::point::{Fields, shorten};

/// Limits the recursion over terms and conditions. A chain of `AND` or `OR` is a balanced tree, and so counts little.
pub const MAX_DEPTH: usize = 200;

/// A part of a point that a statement reads or assigns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Key {
    Measurement,
    Tag(String),
    Field(Rc<str>),
    /// A name that the measurement lacks.
    Absent(String),
}

#[derive(Debug, Clone)]
pub enum Term {
    Literal(Content),
    Tag(String),
    Field(Rc<str>),
    /// A key that the measurement lacks.
    Absent,
    Arithmetic(Operator, Box<Term>, Box<Term>),
    Abs(Box<Term>),
    Round(Box<Term>),
}

/// The value of a term.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Operand<'a> {
    Number(Number),
    Boolean(bool),
    Text(&'a str),
}

impl<'a> Operand<'a> {
    pub fn of(content: &'a Content) -> Self {
        match content {
            Content::Float(value) => Self::Number(Number::Float(*value)),
            Content::Integer(value) => Self::Number(Number::Integer((*value).into())),
            Content::Unsigned(value) => Self::Number(Number::Integer((*value).into())),
            Content::Boolean(value) => Self::Boolean(*value),
            Content::String(text) => Self::Text(text),
        }
    }

    /// The same value in a field's type; `None` if that type cannot represent it.
    pub fn to_content(self, field_type: FieldType) -> Option<Content> {
        match (self, field_type) {
            (Self::Number(number), _) => number.to_content(field_type),
            (Self::Boolean(value), FieldType::Boolean) => Some(Content::Boolean(value)),
            (Self::Text(text), FieldType::String) => Some(Content::String(text.to_string())),
            _ => None,
        }
    }
}

impl fmt::Display for Operand<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(Number::Integer(value)) => write!(out, "{value}"),
            Self::Number(Number::Float(value)) => write!(out, "{value:?}"),
            Self::Boolean(value) => write!(out, "{value}"),
            Self::Text(text) => write!(out, "'{}'", shorten(text)),
        }
    }
}

impl Term {
    /// `None` if the point lacks an operand. In arithmetic, a string or a boolean counts as lacking.
    pub fn evaluate<'a>(
        &'a self,
        tags: &'a Tags,
        fields: &'a Fields,
    ) -> Result<Option<Operand<'a>>, PointError> {
        let number_of = |term: &'a Term| -> Result<Option<Number>, PointError> {
            match term.evaluate(tags, fields)? {
                Some(Operand::Number(number)) => Ok(Some(number)),
                _ => Ok(None),
            }
        };

        let result = match self {
            Self::Literal(content) => return Ok(Some(Operand::of(content))),
            Self::Tag(key) => return Ok(tags.get(key).map(|value| Operand::Text(value))),
            Self::Field(name) => return Ok(fields.get(name).map(Operand::of)),
            Self::Absent => None,
            Self::Arithmetic(operator, left, right) => number_of(left)?
                .zip(number_of(right)?)
                .map(|(left, right)| left.combine(*operator, right))
                .transpose()?,
            Self::Abs(inner) => number_of(inner)?.map(Number::abs).transpose()?,
            Self::Round(inner) => number_of(inner)?.map(Number::round),
        };
        Ok(result.map(Operand::Number))
    }

    /// Returns true if a term without a result would have one, if only the point had a number in the field `value`.
    pub fn lacks_only_value(&self, tags: &Tags, fields: &Fields) -> bool {
        let would_be_number = |term: &Term| {
            matches!(term.evaluate(tags, fields), Ok(Some(Operand::Number(_))))
                || term.lacks_only_value(tags, fields)
        };

        match self {
            Self::Field(name) => &**name == VALUE_FIELD && !fields.contains_key(name),
            Self::Arithmetic(_, left, right) => would_be_number(left) && would_be_number(right),
            Self::Abs(inner) | Self::Round(inner) => would_be_number(inner),
            Self::Literal(_) | Self::Tag(_) | Self::Absent => false,
        }
    }

    /// Appends the tags and the fields that the term reads.
    pub fn add_keys(&self, keys: &mut Vec<Key>) {
        match self {
            Self::Literal(_) | Self::Absent => {}
            Self::Tag(key) => keys.push(Key::Tag(key.clone())),
            Self::Field(name) => keys.push(Key::Field(name.clone())),
            Self::Arithmetic(_, left, right) => {
                left.add_keys(keys);
                right.add_keys(keys);
            }
            Self::Abs(inner) | Self::Round(inner) => inner.add_keys(keys),
        }
    }

    pub fn divides(&self) -> bool {
        match self {
            Self::Arithmetic(operator, left, right) => {
                *operator == Operator::Divide || left.divides() || right.divides()
            }
            Self::Abs(inner) | Self::Round(inner) => inner.divides(),
            _ => false,
        }
    }

    /// Returns true if the term is a string or a boolean in every point.
    pub fn is_never_a_number(&self) -> bool {
        matches!(
            self,
            Self::Tag(_) | Self::Literal(Content::String(_) | Content::Boolean(_))
        )
    }
}

/// `None` unless both contents are numbers.
pub fn compare_numbers(one: &Content, other: &Content) -> Option<Ordering> {
    match (Operand::of(one), Operand::of(other)) {
        (Operand::Number(one), Operand::Number(other)) => one.compare(other),
        _ => None,
    }
}

pub fn is_measurement_key(name: &str, cast: Option<DataType>) -> bool {
    name == "_name" && cast.is_none()
}

/// Resolves names for one measurement.
pub struct Binder<'a> {
    pub schema: &'a Rc<Schema>,
    pub measurement: &'a str,
    /// The value of `now()`, in nanoseconds.
    pub now: i64,
    /// The name of the zone of dates that have none; UTC by default.
    pub zone: Option<&'a str>,
}

impl Binder<'_> {
    /// With a cast, the result may be a tag or a field that the measurement does not have yet.
    pub fn key(&self, name: &str, cast: Option<DataType>) -> Result<Key, StatementError> {
        if is_measurement_key(name, cast) {
            return Ok(Key::Measurement);
        }

        let has = |kind| self.schema.has_key(self.measurement, name, Some(kind));
        match (cast, has(DataType::Tag), has(DataType::AnyField)) {
            (Some(DataType::Tag), ..) | (None, true, false) => Ok(Key::Tag(name.to_string())),
            (Some(DataType::AnyField), ..) | (None, false, true) => Ok(Key::Field(name.into())),
            (Some(_), ..) => Err(StatementError::Cast(quote_ident(name))),
            (None, false, false) => Ok(Key::Absent(name.to_string())),
            (None, true, true) => Err(StatementError::AmbiguousKey {
                key: quote_ident(name),
                measurement: quote_ident(self.measurement),
            }),
        }
    }

    pub fn term(&self, expression: &Expr, depth: usize) -> Result<Term, StatementError> {
        if depth > MAX_DEPTH {
            return Err(StatementError::TooDeep);
        }

        let expression = expression.without_parentheses();
        let unsupported = || StatementError::Unsupported(expression.to_string());
        let number = |operand: &Expr| {
            let term = self.term(operand, depth + 1)?;
            if term.is_never_a_number() {
                return Err(StatementError::NoNumber(expression.to_string()));
            }
            Ok(Box::new(term))
        };

        Ok(match expression {
            Expr::Number(value) => Term::Literal(Content::Float(*value)),
            Expr::Integer(value) => Term::Literal(Content::Integer(*value)),
            Expr::Unsigned(value) => Term::Literal(Content::Unsigned(*value)),
            Expr::Boolean(value) => Term::Literal(Content::Boolean(*value)),
            Expr::String(text) => Term::Literal(Content::String(text.clone())),
            Expr::VarRef { name, cast } if !expression.is_time() => self.reference(name, *cast)?,
            Expr::Binary { op, lhs, rhs } => {
                let operator = match op {
                    BinaryOp::Add => Operator::Add,
                    BinaryOp::Sub => Operator::Subtract,
                    BinaryOp::Mul => Operator::Multiply,
                    BinaryOp::Div => Operator::Divide,
                    _ => return Err(unsupported()),
                };
                Term::Arithmetic(operator, number(lhs)?, number(rhs)?)
            }
            Expr::Call { name, args } => match (name.as_str(), args.as_slice()) {
                ("abs", [argument]) => Term::Abs(number(argument)?),
                ("round", [argument]) => Term::Round(number(argument)?),
                _ => return Err(unsupported()),
            },
            _ => return Err(unsupported()),
        })
    }

    fn reference(&self, name: &str, cast: Option<DataType>) -> Result<Term, StatementError> {
        let exists = self.schema.has_key(self.measurement, name, cast);
        Ok(match self.key(name, cast)? {
            Key::Measurement => Term::Literal(Content::String(self.measurement.to_string())),
            Key::Tag(key) if exists => Term::Tag(key),
            Key::Field(name) if exists => Term::Field(name),
            _ => Term::Absent,
        })
    }
}
