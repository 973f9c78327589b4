//! Translates Flux predicates into conditions of the reader, and evaluates them on Arrow arrays.
//!
//! A Flux predicate tests one field's value at a time, while a condition of the reader keeps or drops a point with all
//! its fields. If the fields need different tests, the scan gets their disjunction, and [`matching_values`] then
//! filters each field exactly.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{Array, ArrayRef, ArrowPrimitiveType};
use arrow_buffer::BooleanBuffer;
use arrow_schema::DataType;
use flux::{FieldValue, PatternForm, Predicate, TextTest};
use query::scan::{self, Condition, FieldComparison, FieldRef, Number, RowTest, TestInput};
use storage::{SeriesFilter, ValuePattern};

use crate::selection::{SelectedField, TableSelection};

/// A filter that keeps every point in which some field matches. It keeps no others if the table
/// [has one filter](TableSelection::has_one_filter).
pub fn scan_filter(table: &TableSelection) -> Option<scan::Predicate> {
    let fields = if table.has_one_filter() {
        &table.fields[..1]
    } else {
        &table.fields[..]
    };
    let matches_all = |field: &SelectedField| field.predicate == Predicate::Constant(true);
    let mut conditions = Vec::new();
    if !matches!(table.tags.filter, SeriesFilter::Const(true)) {
        conditions.push(Condition::Tags(table.tags.filter.clone()));
    }
    if !fields.iter().any(matches_all) {
        let each_field = fields
            .iter()
            .map(|selected| translate(&selected.predicate, &selected.field));
        match Condition::any(each_field.collect()) {
            Condition::All(parts) => conditions.extend(parts),
            other => conditions.push(other),
        }
    }
    (!conditions.is_empty()).then(|| Condition::all(conditions).into())
}

/// Translates a predicate that tests no values.
pub fn series_filter(predicate: &Predicate) -> SeriesFilter {
    match predicate {
        Predicate::And(operands) => SeriesFilter::And(operands.iter().map(series_filter).collect()),
        Predicate::Or(operands) => SeriesFilter::Or(operands.iter().map(series_filter).collect()),
        Predicate::Tag { key, test } => tag_filter(key, test),
        other => SeriesFilter::Const(*other == Predicate::Constant(true)),
    }
}

/// Translates a predicate that was [specialized](Predicate::for_field) for this field.
fn translate(predicate: &Predicate, field: &FieldRef) -> Condition {
    let parts =
        |operands: &[Predicate]| operands.iter().map(|part| translate(part, field)).collect();
    let compare = |comparison: &flux::Comparison, number| {
        Condition::Field(FieldComparison {
            field: field.clone(),
            operator: operator(*comparison),
            number,
        })
    };
    match predicate {
        Predicate::Constant(value) => Condition::Tags(SeriesFilter::Const(*value)),
        Predicate::And(operands) => Condition::all(parts(operands)),
        Predicate::Or(operands) => Condition::any(parts(operands)),
        Predicate::Tag { key, test } => Condition::Tags(tag_filter(key, test)),
        Predicate::Value(comparison, FieldValue::Float(value)) => {
            compare(comparison, Number::Float(*value))
        }
        Predicate::Value(comparison, FieldValue::Int(value)) => {
            compare(comparison, Number::Integer(*value))
        }
        Predicate::Value(comparison, FieldValue::UInt(value)) => {
            compare(comparison, Number::Unsigned(*value))
        }
        Predicate::Value(_, FieldValue::Bool(_)) | Predicate::Text(_) => {
            Condition::Computed(Arc::new(ValueTest {
                input: [TestInput::Field(field.clone())],
                predicate: predicate.clone(),
            }))
        }
    }
}

fn tag_filter(key: &str, test: &TextTest) -> SeriesFilter {
    let key = key.to_owned();
    let filter = match test {
        TextTest::Equal(value) | TextTest::NotEqual(value) => SeriesFilter::Equal {
            key,
            value: value.to_string(),
        },
        TextTest::Matches(pattern) | TextTest::NotMatches(pattern) => SeriesFilter::Match {
            key,
            pattern: match pattern.form() {
                PatternForm::Regex(regex) => ValuePattern::new(regex.clone()),
                PatternForm::List(texts) => ValuePattern::one_of(texts.to_vec()),
            },
        },
        TextTest::OneOf(values) | TextTest::NoneOf(values) => SeriesFilter::Match {
            key,
            pattern: ValuePattern::one_of(values.iter().map(ToString::to_string).collect()),
        },
    };
    filter.negated_unless(matches!(
        test,
        TextTest::Equal(_) | TextTest::Matches(_) | TextTest::OneOf(_)
    ))
}

fn operator(comparison: flux::Comparison) -> scan::Comparison {
    match comparison {
        flux::Comparison::Equal => scan::Comparison::Equal,
        flux::Comparison::NotEqual => scan::Comparison::NotEqual,
        flux::Comparison::Less => scan::Comparison::Less,
        flux::Comparison::LessOrEqual => scan::Comparison::LessOrEqual,
        flux::Comparison::Greater => scan::Comparison::Greater,
        flux::Comparison::GreaterOrEqual => scan::Comparison::GreaterOrEqual,
    }
}

/// A test of a string or boolean field, for which the reader has no condition of its own.
#[derive(Debug)]
struct ValueTest {
    input: [TestInput; 1],
    predicate: Predicate,
}

impl RowTest for ValueTest {
    fn inputs(&self) -> &[TestInput] {
        &self.input
    }

    fn evaluate(&self, inputs: &[ArrayRef], _rows: usize) -> BooleanBuffer {
        matching_values(&self.predicate, &inputs[0])
    }
}

/// Returns which values exist and meet a predicate that tests no tags.
pub fn matching_values(predicate: &Predicate, values: &dyn Array) -> BooleanBuffer {
    let mask = mask(predicate, values);
    match values.logical_nulls() {
        Some(nulls) => &mask & nulls.inner(),
        None => mask,
    }
}

fn mask(predicate: &Predicate, values: &dyn Array) -> BooleanBuffer {
    let all = BooleanBuffer::new_set;
    let none = BooleanBuffer::new_unset;
    let rows = values.len();
    match (predicate, values.data_type()) {
        (Predicate::Constant(true), _) => all(rows),
        (Predicate::And(operands), _) => operands
            .iter()
            .fold(all(rows), |both, operand| &both & &mask(operand, values)),
        (Predicate::Or(operands), _) => operands.iter().fold(none(rows), |either, operand| {
            &either | &mask(operand, values)
        }),
        (Predicate::Text(test), DataType::Utf8) => {
            let texts = values.as_string::<i32>();
            BooleanBuffer::collect_bool(rows, |row| test.accepts(texts.value(row)))
        }
        (Predicate::Value(comparison, literal), _) => {
            compare(values, *comparison, *literal).unwrap_or_else(|| none(rows))
        }
        _ => none(rows),
    }
}

/// `None` if the literal does not fit the type of the values.
fn compare(
    values: &dyn Array,
    comparison: flux::Comparison,
    literal: FieldValue,
) -> Option<BooleanBuffer> {
    fn numbers<T: ArrowPrimitiveType>(
        values: &dyn Array,
        comparison: flux::Comparison,
        order: impl Fn(T::Native) -> Option<Ordering>,
    ) -> Option<BooleanBuffer> {
        let values = values.as_primitive_opt::<T>()?.values();
        let accepts = |row: usize| comparison.accepts(order(values[row]));
        Some(BooleanBuffer::collect_bool(values.len(), accepts))
    }
    match literal {
        FieldValue::Float(number) => {
            let order = |value: f64| value.partial_cmp(&number);
            numbers::<Float64Type>(values, comparison, order)
                .or_else(|| numbers::<Int64Type>(values, comparison, |value| order(value as f64)))
                .or_else(|| numbers::<UInt64Type>(values, comparison, |value| order(value as f64)))
        }
        FieldValue::Int(number) => {
            numbers::<Int64Type>(values, comparison, |value| Some(value.cmp(&number)))
        }
        FieldValue::UInt(number) => {
            numbers::<UInt64Type>(values, comparison, |value| Some(value.cmp(&number)))
        }
        FieldValue::Bool(flag) => {
            let flags = values.as_boolean_opt()?;
            let accepts = |row: usize| comparison.accepts(Some(flags.value(row).cmp(&flag)));
            Some(BooleanBuffer::collect_bool(flags.len(), accepts))
        }
    }
}
