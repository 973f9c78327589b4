//! Recognizes `row_number() OVER (PARTITION BY tags ORDER BY column, …) <= N` in a plan.
//!
//! A series lies in one partition, so a row cannot be among the first N of that if N rows of its own series come before
//! it. The node may leave such rows out. It keeps all that tie in the first sort key, so further keys do not matter.
//!
//! Nothing else may see the rows that are left out. The window step must therefore compute only the row number, and
//! reach the filter through `Expression` and `Filter` steps alone.

use serde_json::Value as Json;
use sql_protocol::{ColumnType, Table, TopRows};

use super::constant::Constant;
use super::rows::RowSet;
use super::step::{Columns, advance, kind, list, text};
use super::time::Comparison;
use super::value::Value;

/// A scan of which only the first rows of each series matter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ranking {
    pub top: TopRows,
    /// Exactly the rows that are numbered.
    rows: RowSet,
}

impl Ranking {
    /// Describes a window step that consumes `rows` of a table, and whose row numbers matter up to `count`.
    pub fn from_step(
        step: &Json,
        count: u32,
        table: &Table,
        columns: &Columns<'_, Value>,
        rows: &RowSet,
    ) -> Option<Self> {
        let value = |name: &Json| columns.get(name.as_str()?);
        let key = list(step, "Sort Description").first()?;
        let column = match value(&key["Column"])? {
            Value::Time(time) if time.is_column() => 0,
            Value::Field(column) => *column,
            _ => return None,
        };
        let column_type = table.columns.get(column as usize)?.column_type();
        let is_number = !matches!(column_type, ColumnType::Boolean | ColumnType::String);
        let mut partition = list(step, "Partition By").iter();
        let keeps_series = partition.all(|name| matches!(value(name), Some(Value::Tag(_))));
        let top = TopRows {
            column,
            count,
            is_ascending: key["Ascending"].as_bool()?,
        };
        (is_number && keeps_series && !rows.is_widened).then(|| Self {
            top,
            rows: rows.clone(),
        })
    }
}

/// What is known about a column above a window step.
#[derive(Debug, Clone, Copy, Default)]
enum Numbering {
    #[default]
    Unknown,
    RowNumber,
    Integer(i128),
    /// A condition that holds for no higher row number.
    AtMost(i128),
}

/// If a filter passes only the first row numbers of a window step below it, returns that step and their count.
pub(super) fn limited_window(filter: &Json) -> Option<(&Json, u32)> {
    let (window, _, Some(Numbering::AtMost(count))) = trace(filter)? else {
        return None;
    };
    Some((window, u32::try_from(count.max(1)).ok()?))
}

/// Follows the row number from its window step up to `step`. Returns the window step, the columns that leave `step`,
/// and its condition.
fn trace(step: &Json) -> Option<(&Json, Columns<'_, Numbering>, Option<Numbering>)> {
    match (kind(step), list(step, "Plans"), list(step, "Functions")) {
        // A function that is both selected and used in `QUALIFY` is listed twice.
        ("Window", _, [function, others @ ..]) if others.iter().all(|other| other == function) => {
            let name = function.as_str()?;
            // Only the function's name shows where nulls go. By default they come last, in either direction.
            let is_plain = name.to_ascii_lowercase().starts_with("row_number() over (")
                && !name.contains("NULLS FIRST");
            is_plain.then(|| (step, Columns::from([(name, Numbering::RowNumber)]), None))
        }
        ("Expression" | "Filter", [child], _) => {
            let (window, inputs, _) = trace(child)?;
            let (columns, condition) = advance(step, &inputs, compute);
            Some((window, columns, condition))
        }
        _ => None,
    }
}

fn compute(action: &Json, arguments: &[&Numbering]) -> Option<Numbering> {
    if kind(action) == "COLUMN" {
        return match Constant::parse(text(action, "Result Name"), text(action, "Result Type"))? {
            Constant::Integer(value) => Some(Numbering::Integer(value)),
            _ => None,
        };
    }
    let function = text(action, "Function");
    if function == "and" {
        let counts = arguments.iter().filter_map(|argument| match argument {
            Numbering::AtMost(count) => Some(*count),
            _ => None,
        });
        return counts.min().map(Numbering::AtMost);
    }
    let comparison = Comparison::from_function(function)?;
    let (comparison, bound) = match arguments {
        [Numbering::RowNumber, Numbering::Integer(bound)] => (comparison, *bound),
        [Numbering::Integer(bound), Numbering::RowNumber] => (comparison.flipped(), *bound),
        _ => return None,
    };
    match comparison {
        Comparison::Less => Some(Numbering::AtMost(bound - 1)),
        Comparison::LessOrEqual | Comparison::Equal => Some(Numbering::AtMost(bound)),
        Comparison::GreaterOrEqual | Comparison::Greater => None,
    }
}
