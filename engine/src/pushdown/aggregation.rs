//! Recognizes the aggregations in a plan that partial aggregates can serve.
//!
//! The scan must reach the aggregation through `Expression` and `Filter` steps alone. Every condition and key must have
//! one value in each [cell](super::cells), and every aggregate must be a simple function of a field. Beside those,
//! `min(time)` and `max(time)` are allowed. Alone, they need only the [ends of the series](super::ranking).
//!
//! `field IS NOT NULL` is allowed too, if all aggregates are of that field. They skip the rows without it anyway, so the
//! condition only removes the groups that have no value. It does the same to the partial aggregates, in which the node
//! gives the field a value exactly if one of the cell's points has one.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use sql_protocol::{ColumnType, PartialCall, PartialFunction, Table};

use super::cells::{Cells, Variation};
use super::rows::RowSet;
use super::step::{
    Columns, advance, aggregate_name, column_names, is_stream, keeps_rows, kind, list,
};
use crate::schema::{TIME_COLUMN, parse_stream_column_name};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Function {
    Count,
    Sum,
    Avg,
    /// `avg` of an integer field.
    IntegerAvg,
    Min,
    Max,
}

/// A simple aggregate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call {
    function: Function,
    /// The index of a field or the time; `None` in `count()`.
    column: Option<u32>,
}

impl Call {
    /// `name` is in lower case. Returns `None` unless the node can compute the call's parts.
    pub fn new(name: &str, column: Option<u32>, table: &Table) -> Option<Self> {
        let column_type = match column {
            Some(index) => Some(table.columns.get(index as usize)?.column_type()),
            None => None,
        };
        let function = match name {
            "count" => Function::Count,
            "sum" => Function::Sum,
            "avg" if column_type == Some(ColumnType::Float) => Function::Avg,
            "avg" => Function::IntegerAvg,
            "min" => Function::Min,
            "max" => Function::Max,
            _ => return None,
        };
        let is_simple = match column_type {
            Some(ColumnType::Time) => matches!(function, Function::Min | Function::Max),
            Some(ColumnType::Tag) => false,
            Some(ColumnType::Float | ColumnType::Integer | ColumnType::Unsigned) => true,
            Some(ColumnType::Boolean | ColumnType::String) | None => function == Function::Count,
        };
        is_simple.then_some(Self { function, column })
    }

    /// The partial aggregates from which the call follows.
    pub fn parts(self, has_exact_means: bool) -> impl Iterator<Item = PartialCall> {
        let functions: &[PartialFunction] = match (self.function, self.column) {
            (_, None) => &[PartialFunction::Points],
            (Function::Count, _) => &[PartialFunction::Count],
            (Function::Sum, _) => &[PartialFunction::Sum],
            (Function::IntegerAvg, _) if has_exact_means => &[
                PartialFunction::WrappingSum,
                PartialFunction::Count,
                PartialFunction::FloatSum,
            ],
            (Function::Avg | Function::IntegerAvg, _) => {
                &[PartialFunction::Sum, PartialFunction::Count]
            }
            (Function::Min, Some(TIME_COLUMN)) => &[PartialFunction::FirstTime],
            (Function::Max, Some(TIME_COLUMN)) => &[PartialFunction::LastTime],
            (Function::Min, _) => &[PartialFunction::Min],
            (Function::Max, _) => &[PartialFunction::Max],
        };
        functions.iter().map(move |&function| PartialCall {
            function: function.into(),
            column: self.column.unwrap_or(0),
        })
    }

    /// The call that merges a partial aggregate, which is in the given column.
    pub fn merging(part: PartialCall, column: u32) -> Self {
        let function = match part.function() {
            PartialFunction::Points
            | PartialFunction::Count
            | PartialFunction::Sum
            | PartialFunction::WrappingSum
            | PartialFunction::FloatSum => Function::Sum,
            PartialFunction::Min | PartialFunction::FirstTime => Function::Min,
            PartialFunction::Max | PartialFunction::LastTime => Function::Max,
        };
        Self {
            function,
            column: Some(column),
        }
    }

    /// An expression with the call's value and type, given the names of the columns that hold its [parts](Self::parts).
    pub fn merge_expression(self, names: &[String]) -> String {
        let first = &names[0];
        match self.function {
            Function::Count => format!("toUInt64(ifNull(sum({first}), 0))"),
            Function::Sum => format!("sum({first})"),
            Function::Avg | Function::IntegerAvg => {
                let total = match names {
                    [sum, _, float_sum] => exact_sum(sum, float_sum),
                    _ => format!("sum({first})"),
                };
                format!("toFloat64({total}) / sum({})", names[1])
            }
            Function::Min => format!("min({first})"),
            Function::Max => format!("max({first})"),
        }
    }
}

/// The sum of integers as an `Int128`. The partial sums wrap around, so they give only its lower 64 bits. The sums as
/// floats are rounded, but tell how often it has wrapped.
fn exact_sum(sum: &str, float_sum: &str) -> String {
    let wrapped = format!("sumWithOverflow({sum})");
    let wraps = format!("round((sum({float_sum}) - {wrapped}) / exp2(64))");
    format!("toInt128({wrapped}) + toInt128({wraps}) * toInt128(exp2(64))")
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Aggregation {
    pub calls: BTreeSet<Call>,
    pub cells: Cells,
    pub rows: RowSet,
}

impl Aggregation {
    /// Returns true if every call skips the rows that a filter removes because they lack a field.
    pub fn skips_filtered_nulls(&self) -> bool {
        let is_skipped = |field: &u32| self.calls.iter().all(|call| call.column == Some(*field));
        self.cells.required_fields.iter().all(is_skipped)
    }

    /// Returns true if it has `min(time)` or `max(time)`.
    pub fn has_call_of_time(&self) -> bool {
        self.calls
            .iter()
            .any(|call| call.column == Some(TIME_COLUMN))
    }

    /// Describes a step that consumes `rows` of a table, if it is such an aggregation.
    pub fn from_step(step: &Json, table: &Table, rows: &RowSet) -> Option<Self> {
        if kind(step) != "Aggregating" {
            return None;
        }
        let [child] = list(step, "Plans") else {
            return None;
        };
        let mut cells = Cells::default();
        let columns = trace(child, table, &mut cells)?;
        for key in step["Keys"].as_array()? {
            cells.make_uniform(columns.get(key.as_str()?)?)?;
        }

        // The node marks the cells that have a field with its minimum, which only numbers have.
        let is_number = |&field: &u32| {
            let column_type = table.columns[field as usize].column_type();
            !matches!(column_type, ColumnType::String | ColumnType::Boolean)
        };
        if !cells.required_fields.iter().all(is_number) {
            return None;
        }

        let call = |aggregate: &Json| {
            let argument = match list(aggregate, "Arguments") {
                [] => None,
                [name] => Some(columns.get(name.as_str()?)?),
                _ => return None,
            };
            match (aggregate_name(aggregate), argument) {
                (name, None) => Call::new(name, None, table),
                // It merges the parts of an exact mean. One in the user's text is never replaced.
                ("sumWithOverflow", Some(Variation::Field(column))) => {
                    Call::new("sum", Some(*column), table)
                }
                (name, Some(Variation::Field(column))) => Call::new(name, Some(*column), table),
                (name, Some(Variation::Time(1))) => Call::new(name, Some(TIME_COLUMN), table),
                // ClickHouse turns `count` into this if nothing else uses the field.
                ("sum", Some(Variation::HasValue(column))) => {
                    Call::new("count", Some(*column), table)
                }
                _ => None,
            }
        };
        let calls = list(step, "Aggregates").iter().map(call);
        let calls = calls.collect::<Option<BTreeSet<_>>>()?;
        let needs_all_points = calls.iter().any(|call| call.column != Some(TIME_COLUMN));
        (needs_all_points && cells.are_worthwhile()).then(|| Self {
            calls,
            cells,
            rows: rows.clone(),
        })
    }
}

/// Follows the columns from the scan up to `step`, and shrinks the cells until each filter treats a cell as a whole.
fn trace<'p>(step: &'p Json, table: &Table, cells: &mut Cells) -> Option<Columns<'p, Variation>> {
    if is_stream(step) {
        let column = |name: &'p str| {
            let (_, index) = parse_stream_column_name(name)?;
            let variation = match table.columns.get(index as usize)?.column_type() {
                ColumnType::Time if index == TIME_COLUMN => Variation::Time(1),
                ColumnType::Tag => Variation::Uniform,
                _ => Variation::Field(index),
            };
            Some((name, variation))
        };
        return column_names(step).map(column).collect();
    }
    let child = list(step, "Plans").first()?;
    if !keeps_rows(step) {
        return None;
    }
    let inputs = trace(child, table, cells)?;
    let (columns, condition) = advance(step, &inputs, |action, arguments| {
        cells.compute(action, arguments)
    });
    if let Some(condition) = condition {
        cells.fit_filter(&condition)?;
    }
    Some(columns)
}
