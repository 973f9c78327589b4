//! Applies a statement to the points of one table.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::rc::Rc;

use correction_protocol::{Content, Series};
use influxql::{CorrectionStatement, quote_ident};
use points::line_protocol::{FieldValue, write_line};
use points::special::{SPECIAL_FIELD, VALUE_FIELD};
use points::{DecodeOptions, FieldType, TagSet, TimeSpan, decode};

use super::assignment::{Assignment, OnConflict, bind_assignments, convert, convert_content};
use super::condition::{Condition, TagFilter};
use super::schema::{FieldTypes, Schema};
use super::term::{Binder, Key, Operand};
use super::time_move::TimeMove;
use crate::error::{PointError, StatementError};
use crate::point::{Fields, Point};

#[derive(Debug)]
pub struct TableRule {
    pub measurement: String,
    /// No point outside these times is selected.
    pub span: TimeSpan,
    /// The fields that decide whether a point is selected, and what becomes of it.
    pub read_fields: BTreeSet<Rc<str>>,
    policy: String,
    condition: Condition,
    is_delete: bool,
    assignments: Vec<Assignment>,
    time_move: Option<TimeMove>,
    /// Whether the points of one series may get different series.
    has_varying_target: bool,
    on_conflict: Option<OnConflict>,
    schema: Rc<Schema>,
}

pub enum Verdict {
    NotSelected,
    LacksOperand,
    /// The point is as the statement wants it.
    Unchanged,
    Corrected(Corrected),
}

/// What becomes of a point. One without fields is removed.
pub struct Corrected {
    pub series: Rc<Series>,
    pub time: i64,
    pub fields: Fields,
    /// The moved values that have met a different one within the point.
    pub conflicts: u64,
}

impl TableRule {
    pub fn new(
        statement: &CorrectionStatement,
        binder: &Binder<'_>,
        policy: &str,
        on_conflict: Option<OnConflict>,
    ) -> Result<Self, StatementError> {
        let assignments = bind_assignments(&statement.assignments, binder)?;
        let condition = match &statement.condition {
            Some(expression) => Condition::new(expression, binder, 0)?,
            None => Condition::Constant(true),
        };

        let mut read_keys: Vec<Key> = assignments.iter().flat_map(Assignment::read_keys).collect();
        condition.add_keys(&mut read_keys);
        for assignment in assignments.iter().filter(|assignment| assignment.is_move) {
            read_keys.push(assignment.key.clone());
        }
        let read_fields = read_keys
            .into_iter()
            .filter_map(|key| match key {
                Key::Field(name) => Some(name),
                _ => None,
            })
            .collect();

        let has_varying_target = assignments
            .iter()
            .filter(|assignment| assignment.changes_series())
            .flat_map(Assignment::read_keys)
            .any(|key| matches!(key, Key::Field(_)));

        Ok(Self {
            measurement: binder.measurement.to_string(),
            span: condition.span(),
            read_fields,
            policy: policy.to_string(),
            condition,
            is_delete: statement.assignments.is_empty(),
            assignments,
            time_move: TimeMove::find(&statement.assignments)?,
            has_varying_target,
            on_conflict,
            schema: binder.schema.clone(),
        })
    }

    pub fn tag_filter(&self) -> Option<TagFilter> {
        self.condition.tag_filter()
    }

    /// Returns true if a point may get another series or another time.
    pub fn moves_points(&self) -> bool {
        self.time_move.is_some() || self.assignments.iter().any(Assignment::changes_series)
    }

    /// Returns true if a value may get another series, time or field.
    pub fn moves_values(&self) -> bool {
        self.moves_points() || self.assignments.iter().any(|assignment| assignment.is_move)
    }

    /// Returns true if Prometheus' markers must follow the sample before them. They have no `value` of their own for the
    /// condition to test, and a series that moved without them would not end.
    pub fn carries_markers(&self) -> bool {
        let mut keys = Vec::new();
        self.condition.add_keys(&mut keys);
        self.moves_points()
            && keys.contains(&Key::Field(VALUE_FIELD.into()))
            && self
                .schema
                .field(&self.measurement, SPECIAL_FIELD)
                .is_some()
    }

    /// Returns true if the point is a marker that the sample before it may take along.
    pub fn may_carry(&self, point: &Point) -> bool {
        point.fields.contains_key(SPECIAL_FIELD)
            && self.span.contains(point.time)
            && self.carries_markers()
    }

    /// The time that a selected point gets.
    ///
    /// # Errors
    /// When that is out of range.
    pub fn new_time(&self, time: i64) -> Result<i64, PointError> {
        self.time_move
            .map_or(Ok(time), |time_move| time_move.apply(time))
    }

    /// The new series of a point, and the number of conflicts between its tags.
    fn target(
        &self,
        source: &Rc<Series>,
        results: &[Option<Operand<'_>>],
    ) -> Result<(Rc<Series>, u64), PointError> {
        let mut series = Series::clone(source);
        let mut conflicts = 0;
        for (assignment, result) in self.assignments.iter().zip(results) {
            match (&assignment.key, result) {
                (Key::Field(_), _) | (Key::Absent(_) | Key::Measurement, None) => {}
                (Key::Absent(name), Some(_)) => return Err(PointError::NewKey(quote_ident(name))),
                (Key::Measurement, Some(Operand::Text(name))) => {
                    series.measurement = name.to_string()
                }
                (Key::Tag(key), None) => {
                    series.tags.remove(key);
                }
                (Key::Tag(key), Some(Operand::Text(value))) => {
                    if assignment.is_move
                        && let Some(present) = source.tags.get(key)
                        && present != value
                    {
                        conflicts += 1;
                        if !OnConflict::prefers_moved(self.on_conflict, key, value, present)? {
                            continue;
                        }
                    }
                    series.tags.insert(key.clone(), value.to_string());
                }
                (_, Some(other)) => return Err(PointError::NoString(other.to_string())),
            }
        }

        let assigned_fields =
            self.assignments
                .iter()
                .filter_map(|one| match (&one.key, &one.term) {
                    (Key::Field(name), Some(_)) => Some(name.as_ref()),
                    _ => None,
                });
        for field in assigned_fields {
            check_writable(&series, field)?;
        }
        if series == **source {
            return Ok((source.clone(), conflicts));
        }

        check_writable(&series, "v")?;
        Ok((Rc::new(series), conflicts))
    }

    fn assign_fields(
        &self,
        old: &Fields,
        results: &[Option<Operand<'_>>],
        corrected: &mut Corrected,
    ) -> Result<(), PointError> {
        for (assignment, result) in self.assignments.iter().zip(results) {
            let Key::Field(name) = &assignment.key else {
                continue;
            };
            let Some(result) = *result else {
                if assignment.term.is_none() {
                    corrected.fields.remove(name);
                }
                continue;
            };

            let types = self.schema.field(&corrected.series.measurement, name);
            let is_new_in_field = corrected.series.measurement != self.measurement
                || assignment.is_move
                || !old.contains_key(name);
            let field_type = if is_new_in_field && self.becomes_float(result, types) {
                FieldType::Float
            } else {
                assignment.result_type(name, result, old, types, &self.policy)
            };
            let content = convert(result, name, field_type)?;

            if assignment.is_move
                && let Some(present) = old.get(name)
                && *present != content
            {
                corrected.conflicts += 1;
                if !OnConflict::prefers_moved(self.on_conflict, name, &content, present)? {
                    continue;
                }
            }
            corrected.fields.insert(name.clone(), content);
        }
        Ok(())
    }

    /// Returns true if a number that is new in a field is stored as a float, even in a shard group without that field.
    /// The sensor that writes the floats would otherwise be refused there.
    fn becomes_float(&self, value: Operand<'_>, types: Option<&FieldTypes>) -> bool {
        types.is_some_and(|types| types.has_only_floats(&self.policy))
            && value.to_content(FieldType::Float).is_some()
    }

    /// Gives the values the types of their new measurement. With a declared type, the node would otherwise read them back
    /// with other contents than were written, and so keep the old points.
    fn adopt_types(&self, corrected: &mut Corrected) -> Result<(), PointError> {
        for (name, content) in &mut corrected.fields {
            let types = self.schema.field(&corrected.series.measurement, name);
            if let Some(declared) = types.and_then(|types| types.declared) {
                *content = convert_content(content, name, declared)?;
            } else if self.becomes_float(Operand::of(content), types) {
                *content = convert_content(content, name, FieldType::Float)?;
            }
        }
        Ok(())
    }
}

/// Refuses names with which no client could write the point, and no export could restore it.
fn check_writable(series: &Series, field: &str) -> Result<(), PointError> {
    let tags = TagSet(series.tags.clone().into_iter().collect());
    let fields = [(field, FieldValue::Boolean(true))];
    let mut line = Vec::new();
    write_line(&mut line, &series.measurement, &tags, fields, None)
        .map_err(|error| PointError::Unwritable(error.to_string()))?;

    match decode(&line, &DecodeOptions::default()).error_text() {
        Some(reason) => Err(PointError::Unwritable(reason)),
        None => Ok(()),
    }
}

/// A rule for one series, which remembers where the points of that series go.
pub struct SeriesRule<'a> {
    pub table: &'a TableRule,
    pub series: Rc<Series>,
    target: Option<(Rc<Series>, u64)>,
}

impl<'a> SeriesRule<'a> {
    pub fn new(table: &'a TableRule, series: Rc<Series>) -> Self {
        Self {
            table,
            series,
            target: None,
        }
    }

    /// If the point is a marker, the condition sees `last_value` as its `value`.
    ///
    /// # Errors
    /// When the point has no valid result.
    pub fn apply(
        &mut self,
        point: &Point,
        last_value: Option<&Content>,
    ) -> Result<Verdict, PointError> {
        let mut tested = Cow::Borrowed(point);
        if let Some(value) = last_value
            && point.fields.contains_key(SPECIAL_FIELD)
        {
            let fields = &mut tested.to_mut().fields;
            fields
                .entry(VALUE_FIELD.into())
                .or_insert_with(|| value.clone());
        }

        if !self.table.condition.is_true(&self.series.tags, &tested)? {
            return Ok(Verdict::NotSelected);
        }
        self.correct(point)
    }

    /// As [`SeriesRule::apply`], for a point that is known to be selected.
    ///
    /// # Errors
    /// When the point has no valid result.
    pub fn correct(&mut self, point: &Point) -> Result<Verdict, PointError> {
        let table = self.table;
        if table.is_delete {
            return Ok(Verdict::Corrected(Corrected {
                series: self.series.clone(),
                time: point.time,
                fields: Fields::new(),
                conflicts: 0,
            }));
        }

        // `None` stands for NULL, or for an assignment that skips this point.
        let mut results = Vec::with_capacity(table.assignments.len());
        for assignment in &table.assignments {
            results.push(match &assignment.term {
                None => None,
                Some(term) => match term.evaluate(&self.series.tags, &point.fields)? {
                    None if assignment.skips_marker(&self.series.tags, &point.fields) => None,
                    None => return Ok(Verdict::LacksOperand),
                    Some(_) if assignment.would_reveal_marker(&point.fields) => None,
                    result => result,
                },
            });
        }

        let (series, conflicts) = match &self.target {
            Some(target) if !table.has_varying_target => target.clone(),
            _ => self
                .target
                .insert(table.target(&self.series, &results)?)
                .clone(),
        };
        let mut corrected = Corrected {
            series,
            time: table.new_time(point.time)?,
            fields: point.fields.clone(),
            conflicts,
        };
        table.assign_fields(&point.fields, &results, &mut corrected)?;
        if corrected.series.measurement != self.series.measurement {
            table.adopt_types(&mut corrected)?;
        }

        if corrected.series == self.series
            && corrected.time == point.time
            && corrected.fields == point.fields
        {
            return Ok(Verdict::Unchanged);
        }
        Ok(Verdict::Corrected(corrected))
    }
}
