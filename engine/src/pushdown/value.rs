//! What the planner knows about a column of a plan, and how functions carry that knowledge along.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use super::constant::{Constant, base_type};
use super::fields::FieldTest;
use super::pattern::regular_expression;
use super::rows::{RowSet, TagTest};
use super::step::{kind, text};
use super::time::{Comparison, TimeExpression};

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) enum Value {
    #[default]
    Unknown,
    Time(TimeExpression),
    /// The tag with this column index.
    Tag(u32),
    /// That tag, but null where it is missing.
    TagOrNull(u32),
    /// The field with this column index.
    Field(u32),
    /// Whether the field with this column index is null.
    IsNull(u32),
    Constant(Constant),
    /// A condition that holds for no row outside this set.
    Condition(RowSet),
    /// The result of `IN` on something other than a tag, with the name of the set.
    Membership(String),
}

impl Value {
    /// The rows for which the value can be true.
    pub fn rows(&self) -> RowSet {
        match self {
            Self::Condition(rows) => rows.clone(),
            _ => RowSet::unknown(),
        }
    }

    fn as_constant(&self) -> Option<&Constant> {
        match self {
            Self::Constant(constant) => Some(constant),
            _ => None,
        }
    }
}

/// What holds for all expressions of a plan.
#[derive(Debug)]
pub(super) struct Scope {
    pub has_session_zone: bool,
    /// Whether the query may have `NULLS FIRST`, which the plan does not show for `ORDER BY`.
    pub may_sort_nulls_first: bool,
    /// The values of sets, by name.
    pub sets: BTreeMap<String, BTreeSet<String>>,
    /// Whether a tag was tested against a set that is not in `sets`.
    pub has_unknown_set: bool,
}

impl Scope {
    pub fn new(has_session_zone: bool) -> Self {
        Self {
            has_session_zone,
            may_sort_nulls_first: true,
            sets: BTreeMap::new(),
            has_unknown_set: false,
        }
    }

    /// The result of a constant or a function in a plan, or `None` if nothing is known about it.
    pub fn compute(&mut self, action: &Json, arguments: &[&Value]) -> Option<Value> {
        let result_type = text(action, "Result Type");
        if kind(action) == "COLUMN" {
            return Constant::parse(text(action, "Result Name"), result_type).map(Value::Constant);
        }
        self.call(text(action, "Function"), arguments, result_type)
    }

    fn call(&mut self, function: &str, arguments: &[&Value], result_type: &str) -> Option<Value> {
        let conditions = || arguments.iter().map(|argument| argument.rows());
        if let Some(comparison) = Comparison::from_function(function) {
            return match arguments {
                // ClickHouse leaves this in a correlated subquery that it has turned into a join.
                [Value::Tag(left), Value::Tag(right)]
                    if left == right && comparison == Comparison::Equal =>
                {
                    Some(Value::Condition(RowSet::all()))
                }
                [value, Value::Constant(constant)] => compare(value, comparison, constant),
                [Value::Constant(constant), value] => {
                    compare(value, comparison.flipped(), constant)
                }
                _ => None,
            };
        }

        if let Some(positive) = negated_function(function) {
            let value = self.call(positive, arguments, result_type)?;
            return Some(Value::Condition(value.rows().negation()));
        }

        match (function, arguments) {
            ("nullIf", [Value::Tag(column), Value::Constant(Constant::String(text))]) => {
                text.is_empty().then_some(Value::TagOrNull(*column))
            }
            ("isNull", [Value::TagOrNull(column)]) => {
                self.call("empty", &[&Value::Tag(*column)], result_type)
            }
            ("isNotNull", [Value::TagOrNull(column)]) => {
                self.call("notEmpty", &[&Value::Tag(*column)], result_type)
            }
            ("isNull", [Value::Field(column)]) => Some(Value::IsNull(*column)),
            // ClickHouse turns `isNull` into this if nothing else uses the field.
            (
                "getSubcolumn",
                [
                    Value::Field(column),
                    Value::Constant(Constant::String(name)),
                ],
            ) => (name == "null").then_some(Value::IsNull(*column)),
            ("isNotNull", [Value::Field(column)]) | ("not", [Value::IsNull(column)]) => {
                Some(Value::Condition(RowSet::with_value(*column)))
            }
            // A join drops some of the series early that it would drop anyway.
            ("__applyFilter", [_, Value::Tag(_)]) => Some(Value::Condition(RowSet::all())),
            ("not", [value]) => Some(Value::Condition(value.rows().negation())),
            ("and", _) => conditions()
                .reduce(|a, b| a.intersection(&b))
                .map(Value::Condition),
            // ClickHouse leaves this of a chain that it has turned into a set.
            (
                "or",
                [
                    value @ (Value::Condition(_) | Value::Membership(_)),
                    Value::Constant(Constant::Integer(0)),
                ],
            ) => Some((*value).clone()),
            ("or", _) => conditions()
                .reduce(|a, b| a.union(&b))
                .map(Value::Condition),
            ("materialize" | "toNullable" | "toLowCardinality", [value]) => Some((*value).clone()),
            ("CAST" | "_CAST" | "toString", [Value::Tag(column), ..]) => {
                (base_type(result_type) == "String").then_some(Value::Tag(*column))
            }
            ("CAST" | "_CAST", [value @ (Value::Condition(_) | Value::Membership(_)), _]) => {
                matches!(base_type(result_type), "UInt8" | "Bool").then(|| (*value).clone())
            }
            ("in", [Value::Tag(column), Value::Constant(Constant::Set(name))]) => {
                let values = self.sets.get(name);
                self.has_unknown_set |= values.is_none();
                Some(Value::Condition(RowSet::with_tag(*column, values?.clone())))
            }
            ("in", [_, Value::Constant(Constant::Set(name))]) => {
                Some(Value::Membership(name.clone()))
            }
            ("empty", [tag @ Value::Tag(_)]) => {
                compare(tag, Comparison::Equal, &Constant::String(String::new()))
            }
            (_, [Value::Tag(column), Value::Constant(Constant::String(text))]) => {
                let test = TagTest::Matches(regular_expression(function, text)?);
                Some(Value::Condition(RowSet::with_test(*column, test)))
            }
            ("dateTrunc", [unit, Value::Time(time), rest @ ..]) => apply(
                *time,
                function,
                std::iter::once(unit).chain(rest),
                result_type,
            ),
            (_, [Value::Time(time), rest @ ..]) => apply(*time, function, rest.iter(), result_type),
            _ => None,
        }
    }
}

/// The function whose opposite this one is.
fn negated_function(function: &str) -> Option<&'static str> {
    Some(match function {
        "notEquals" => "equals",
        "notIn" => "in",
        "notLike" => "like",
        "notEmpty" => "empty",
        _ => return None,
    })
}

fn apply<'a>(
    time: TimeExpression,
    function: &str,
    others: impl Iterator<Item = &'a &'a Value>,
    result_type: &str,
) -> Option<Value> {
    if matches!(function, "CAST" | "_CAST") {
        // The argument only repeats the type.
        return time.apply(function, &[], result_type).map(Value::Time);
    }
    let constants: Vec<_> = others
        .map(|value| value.as_constant())
        .collect::<Option<_>>()?;
    time.apply(function, &constants, result_type)
        .map(Value::Time)
}

fn compare(value: &Value, comparison: Comparison, constant: &Constant) -> Option<Value> {
    let rows = match (value, comparison, constant) {
        (Value::Time(time), _, _) => time.compare(comparison, constant)?,
        (Value::Tag(column), Comparison::Equal, Constant::String(text)) => {
            RowSet::with_tag(*column, BTreeSet::from([text.clone()]))
        }
        (Value::Field(column), _, _) => {
            RowSet::with_field_test(FieldTest::new(*column, comparison, constant)?)
        }
        _ => return None,
    };
    Some(Value::Condition(rows))
}
