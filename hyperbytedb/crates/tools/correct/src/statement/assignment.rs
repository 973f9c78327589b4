//! The `SET` clause, resolved for one measurement.

use std::fmt::Display;

use clap::ValueEnum;
use correction_protocol::{Content, Tags};
use influxql::quote_ident;
use points::FieldType;
use points::special::SPECIAL_FIELD;
use serde::{Deserialize, Serialize};

use super::number::Number;
use super::schema::FieldTypes;
use super::term::{Binder, Key, Operand, Term};
use super::time_move::assigns_time;
use crate::error::{PointError, StatementError};
use crate::point::{Fields, shorten};

/// What happens if a moved value meets a different one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnConflict {
    /// Keep the value that is there, and discard the moved one
    Keep,
    /// Replace the value that is there
    Overwrite,
}

impl OnConflict {
    /// Returns true if the moved value replaces the present one.
    ///
    /// # Errors
    /// When the user has not chosen.
    pub fn prefers_moved(
        choice: Option<Self>,
        key: &str,
        moved: &dyn Display,
        present: &dyn Display,
    ) -> Result<bool, PointError> {
        let choice = choice.ok_or_else(|| PointError::Conflict {
            key: quote_ident(key),
            moved: shorten(&moved.to_string()),
            present: shorten(&present.to_string()),
        })?;
        Ok(choice == Self::Overwrite)
    }
}

#[derive(Debug)]
pub struct Assignment {
    pub key: Key,
    /// `None` removes the key.
    pub term: Option<Term>,
    /// Whether the value comes from a key that the statement removes, and would replace one that the statement does not
    /// read. `SET rpm = speed, speed = NULL` thus meets a conflict, whereas `SET rpm = speed` simply overwrites.
    pub is_move: bool,
}

/// Leaves out an assignment to `time`.
pub fn bind_assignments(
    parsed: &[influxql::Assignment],
    binder: &Binder<'_>,
) -> Result<Vec<Assignment>, StatementError> {
    let mut assignments: Vec<Assignment> = Vec::new();
    for influxql::Assignment { name, cast, value } in parsed.iter().filter(|one| !assigns_time(one))
    {
        let key = binder.key(name, *cast)?;
        if key == Key::Measurement && value.is_none() {
            return Err(StatementError::RemovedName);
        }
        // The node checks the codes of writes, but not those of corrections.
        if name == SPECIAL_FIELD && !matches!(key, Key::Tag(_)) && value.is_some() {
            return Err(StatementError::AssignedSpecialField);
        }
        if assignments.iter().any(|earlier| earlier.key == key) {
            return Err(StatementError::AssignedTwice(quote_ident(name)));
        }

        assignments.push(Assignment {
            key,
            term: value
                .as_ref()
                .map(|value| binder.term(value, 0))
                .transpose()?,
            is_move: false,
        });
    }

    let read: Vec<Key> = assignments.iter().flat_map(Assignment::read_keys).collect();
    let removed: Vec<Key> = assignments
        .iter()
        .filter(|assignment| assignment.term.is_none())
        .map(|assignment| assignment.key.clone())
        .collect();
    for assignment in &mut assignments {
        assignment.is_move = !read.contains(&assignment.key)
            && assignment
                .read_keys()
                .iter()
                .any(|key| removed.contains(key));
    }
    Ok(assignments)
}

impl Assignment {
    pub fn read_keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        if let Some(term) = &self.term {
            term.add_keys(&mut keys);
        }
        keys
    }

    /// Returns true if the assignment can give a point another series.
    pub fn changes_series(&self) -> bool {
        matches!(self.key, Key::Measurement | Key::Tag(_))
    }

    /// Returns true if the point is one of Prometheus' markers, and lacks only `value` to compute this field. The other
    /// assignments must still apply to it, or a series would move without its end.
    pub fn skips_marker(&self, tags: &Tags, fields: &Fields) -> bool {
        matches!(self.key, Key::Field(_))
            && fields.contains_key(SPECIAL_FIELD)
            && self
                .term
                .as_ref()
                .is_some_and(|term| term.lacks_only_value(tags, fields))
    }

    /// Returns true if a result would turn one of Prometheus' markers into a point that all languages return.
    pub fn would_reveal_marker(&self, fields: &Fields) -> bool {
        matches!(self.key, Key::Field(_)) && fields.len() == 1 && fields.contains_key(SPECIAL_FIELD)
    }

    /// The type in which the field `name` stores the result. `old` has the point's fields, and `types` describes the field
    /// in the point's new measurement.
    pub fn result_type(
        &self,
        name: &str,
        result: Operand<'_>,
        old: &Fields,
        types: Option<&FieldTypes>,
        policy: &str,
    ) -> FieldType {
        let replaced = old.get(name).filter(|_| !self.is_move);
        let copied = match &self.term {
            Some(Term::Field(source)) => old.get(source),
            _ => None,
        };
        let given = types
            .and_then(|types| types.declared)
            .or(replaced.or(copied).map(Content::field_type));
        if let Some(field_type) = given {
            return field_type;
        }

        // Quotients are floats even where they are whole, so that a new field gets one type.
        let natural = match result {
            Operand::Number(Number::Integer(_))
                if !self.term.as_ref().is_some_and(Term::divides) =>
            {
                FieldType::Integer
            }
            Operand::Number(_) => FieldType::Float,
            Operand::Boolean(_) => FieldType::Boolean,
            Operand::Text(_) => FieldType::String,
        };
        let existing = types
            .map(|types| types.preferred_in(policy))
            .unwrap_or_default();
        if existing.contains(&natural) {
            return natural;
        }

        let fitting = existing
            .iter()
            .find(|&&one| result.to_content(one).is_some());
        fitting.or(existing.first()).copied().unwrap_or(natural)
    }
}

/// # Errors
/// When the type cannot represent the value.
pub fn convert(
    value: Operand<'_>,
    field: &str,
    field_type: FieldType,
) -> Result<Content, PointError> {
    value
        .to_content(field_type)
        .ok_or_else(|| PointError::WrongType {
            value: value.to_string(),
            field: quote_ident(field),
            field_type,
        })
}

/// # Errors
/// As [`convert`].
pub fn convert_content(
    content: &Content,
    field: &str,
    field_type: FieldType,
) -> Result<Content, PointError> {
    convert(Operand::of(content), field, field_type)
}
