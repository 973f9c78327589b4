//! What is known about a column of a plan: which read its values come from, or which comparisons it stands for.

use serde_json::Value as Json;
use sql_protocol::ColumnType;

use crate::pushdown::constant::Constant;
use crate::pushdown::step::{StepId, kind, text};
use crate::pushdown::subquery::opaque_number;
use crate::pushdown::time::Comparison;
use crate::schema::sql_type;

/// Each value of a column is null, or is that of a column of a read in one of its rows.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    pub read: StepId,
    /// Whether the read is that of a `VALUES` list, whose strings count as tags.
    pub is_list: bool,
    pub column: u32,
    pub column_type: ColumnType,
    /// Whether `min` or `max` has chosen the value. The columns of one read come from the same row of it, except that two
    /// chosen values may come from different rows.
    pub is_chosen: bool,
    /// Whether the steps so far have treated each row of the read by itself. Leaving one out then only removes the rows
    /// that have its values, and changes no other.
    pub is_row_wise: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) enum Trace {
    #[default]
    Unknown,
    Column(Origin),
    Tuple(Vec<Option<Origin>>),
    Constant(Constant),
    /// The index in what stands for the scalar subquery with this number.
    OpaqueIndex(usize),
    /// The result of a scalar subquery.
    Scalar(Origin),
    /// A condition that is true only if all of these are.
    Condition(Vec<Requirement>),
}

#[derive(Debug, Clone)]
pub(super) enum Requirement {
    /// Compares two columns of one row.
    Columns(Origin, Comparison, Origin),
    /// Compares a column with the result of a scalar subquery.
    Scalar(Origin, Comparison, Origin),
    /// The columns are a row of the result of a subquery.
    Membership(Vec<Option<Origin>>),
}

impl Trace {
    pub fn origin(&self) -> Option<Origin> {
        match self {
            Self::Column(origin) => Some(*origin),
            _ => None,
        }
    }

    pub fn requirements(&self) -> &[Requirement] {
        match self {
            Self::Condition(requirements) => requirements,
            _ => &[],
        }
    }

    /// The result of a constant or a function in a plan. `scalars` are the results of the scalar subqueries.
    pub fn compute(action: &Json, arguments: &[&Self], scalars: &[Option<Origin>]) -> Option<Self> {
        let function = text(action, "Function");
        let result_type = text(action, "Result Type");
        if kind(action) == "COLUMN" {
            return Constant::parse(text(action, "Result Name"), result_type).map(Self::Constant);
        }
        if let Some(comparison) = Comparison::from_function(function) {
            return compare(comparison, arguments).map(|found| Self::Condition(vec![found]));
        }

        match (function, arguments) {
            ("and", _) => {
                let all = arguments.iter().flat_map(|part| part.requirements());
                Some(Self::Condition(all.cloned().collect()))
            }
            ("tuple", _) => Some(Self::Tuple(
                arguments.iter().map(|part| part.origin()).collect(),
            )),
            ("in", [value, Self::Constant(Constant::Set(name))]) if is_set_of_subquery(name) => {
                let columns = match value {
                    Self::Column(origin) => vec![Some(*origin)],
                    Self::Tuple(columns) => columns.clone(),
                    _ => return None,
                };
                Some(Self::Condition(vec![Requirement::Membership(columns)]))
            }
            ("materialize" | "toNullable" | "toLowCardinality", [value]) => Some((*value).clone()),
            ("CAST" | "_CAST", [Self::Column(origin), _]) => {
                let is_same_type =
                    plain_type(result_type) == plain_type(sql_type(origin.column_type));
                is_same_type.then_some(Self::Column(*origin))
            }
            ("rand", [Self::Constant(Constant::String(seed))]) => {
                opaque_number(seed).map(Self::OpaqueIndex)
            }
            ("modulo", [Self::OpaqueIndex(number), _]) => Some(Self::OpaqueIndex(*number)),
            ("arrayElement", [_, Self::OpaqueIndex(number)]) => {
                scalars.get(*number)?.map(Self::Scalar)
            }
            _ => None,
        }
    }
}

fn compare(comparison: Comparison, arguments: &[&Trace]) -> Option<Requirement> {
    Some(match arguments {
        [Trace::Column(left), Trace::Column(right)] => {
            Requirement::Columns(*left, comparison, *right)
        }
        [Trace::Column(column), Trace::Scalar(scalar)] => {
            Requirement::Scalar(*column, comparison, *scalar)
        }
        [Trace::Scalar(scalar), Trace::Column(column)] => {
            Requirement::Scalar(*column, comparison.flipped(), *scalar)
        }
        _ => return None,
    })
}

/// The name of a set of constants has their type before the hash.
pub(super) fn is_set_of_subquery(name: &str) -> bool {
    name.strip_prefix("__set_")
        .is_some_and(|hash| hash.starts_with(|c: char| c.is_ascii_digit()))
}

/// A type with its arguments, but without `Nullable`, `LowCardinality` and the closing brackets.
fn plain_type(data_type: &str) -> &str {
    data_type
        .trim_start_matches("LowCardinality(")
        .trim_start_matches("Nullable(")
        .trim_end_matches(')')
}
