//! The content and the time of one value, and their forms as text.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use points::{FieldColumn, FieldNumber, FieldType, Values};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// What a field has at one time.
///
/// As text, it is spelt as in line protocol: `21.5`, `21i`, `21u`, `true` or `"on"`. Nothing is escaped between the
/// quotes of a string.
#[derive(Debug, Clone)]
pub enum Content {
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    String(String),
}

impl Content {
    /// The content of a column in one row; `None` if the row lacks the field.
    #[must_use]
    pub fn from_row(column: &FieldColumn, row: usize) -> Option<Self> {
        if !column.is_present(row) {
            return None;
        }

        Some(match &column.values {
            Values::Float(values) => Self::Float(values[row]),
            Values::Integer(values) => Self::Integer(values[row]),
            Values::Unsigned(values) => Self::Unsigned(values[row]),
            Values::Boolean(values) => Self::Boolean(values[row]),
            Values::String(texts) => Self::String(String::from_utf8_lossy(texts.get(row)).into()),
        })
    }

    #[must_use]
    pub fn field_type(&self) -> FieldType {
        match self {
            Self::Float(_) => FieldType::Float,
            Self::Integer(_) => FieldType::Integer,
            Self::Unsigned(_) => FieldType::Unsigned,
            Self::Boolean(_) => FieldType::Boolean,
            Self::String(_) => FieldType::String,
        }
    }

    /// `None` for a string or a boolean.
    #[must_use]
    pub fn number(&self) -> Option<FieldNumber> {
        match *self {
            Self::Float(value) => Some(FieldNumber::Float(value)),
            Self::Integer(value) => Some(FieldNumber::Integer(value.into())),
            Self::Unsigned(value) => Some(FieldNumber::Integer(value.into())),
            Self::Boolean(_) | Self::String(_) => None,
        }
    }

    /// Appends the content to a column.
    ///
    /// # Panics
    /// If the column has another type.
    pub fn push_to(&self, column: &mut Values) {
        match (self, column) {
            (Self::Float(value), Values::Float(values)) => values.push(*value),
            (Self::Integer(value), Values::Integer(values)) => values.push(*value),
            (Self::Unsigned(value), Values::Unsigned(values)) => values.push(*value),
            (Self::Boolean(value), Values::Boolean(values)) => values.push(*value),
            (Self::String(text), Values::String(texts)) => texts.push(text.as_bytes()),
            (_, column) => panic!("{self} does not fit a {} column", column.field_type()),
        }
    }
}

/// Contents are equal if they are stored alike. So `1` differs from `1i`, and `0` from `-0`.
impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Float(one), Self::Float(other)) => one.to_bits() == other.to_bits(),
            (Self::Integer(one), Self::Integer(other)) => one == other,
            (Self::Unsigned(one), Self::Unsigned(other)) => one == other,
            (Self::Boolean(one), Self::Boolean(other)) => one == other,
            (Self::String(one), Self::String(other)) => one == other,
            _ => false,
        }
    }
}

impl Eq for Content {}

impl fmt::Display for Content {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Unlike `Display`, this form has an exponent instead of hundreds of zeros.
            Self::Float(value) => write!(out, "{value:?}"),
            Self::Integer(value) => write!(out, "{value}i"),
            Self::Unsigned(value) => write!(out, "{value}u"),
            Self::Boolean(value) => write!(out, "{value}"),
            Self::String(text) => write!(out, "\"{text}\""),
        }
    }
}

/// A text that is no content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a value must be spelt like 21.5, 21i, 21u, true or \"on\"")]
pub struct InvalidContent;

impl FromStr for Content {
    type Err = InvalidContent;

    fn from_str(text: &str) -> Result<Self, InvalidContent> {
        let content = if let Some(quoted) = text.strip_prefix('"') {
            quoted
                .strip_suffix('"')
                .map(|text| Self::String(text.to_string()))
        } else if let Some(digits) = text.strip_suffix('i') {
            digits.parse().map(Self::Integer).ok()
        } else if let Some(digits) = text.strip_suffix('u') {
            digits.parse().map(Self::Unsigned).ok()
        } else if let Ok(value) = text.parse() {
            Some(Self::Boolean(value))
        } else {
            text.parse().map(Self::Float).ok()
        };
        content.ok_or(InvalidContent)
    }
}

impl Serialize for Content {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Content {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(TextVisitor(PhantomData))
    }
}

/// A time in nanoseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub i64);

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_str(TextVisitor(PhantomData))
            .map(Self)
    }
}

/// Parses a string without copying it first.
struct TextVisitor<T>(PhantomData<T>);

impl<T: FromStr<Err: fmt::Display>> de::Visitor<'_> for TextVisitor<T> {
    type Value = T;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn contents() -> impl Strategy<Value = Content> {
        prop_oneof![
            any::<f64>().prop_map(Content::Float),
            any::<i64>().prop_map(Content::Integer),
            any::<u64>().prop_map(Content::Unsigned),
            any::<bool>().prop_map(Content::Boolean),
            "[\"\\\\iu1\n°]{0,4}".prop_map(Content::String),
        ]
    }

    proptest! {
        #[test]
        fn content_is_the_same_after_its_trip_through_json(content in contents()) {
            let json = serde_json::to_string(&content).unwrap();
            prop_assert_eq!(serde_json::from_str::<Content>(&json).unwrap(), content);
        }
    }

    #[test]
    fn text_that_line_protocol_would_not_take_for_a_value_is_refused() {
        for text in ["", "\"", "on", "1.5i", "-1u", "9223372036854775808i"] {
            assert_eq!(text.parse::<Content>(), Err(InvalidContent), "{text}");
        }
    }
}
