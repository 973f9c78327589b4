//! Recognizes the steps of a plan that need only the first rows of each series:
//!
//! - `row_number() OVER (PARTITION BY tags ORDER BY column, …) <= N`, and the same with `rank()`
//! - `ORDER BY column, … LIMIT N`, and the same with `BY tags`
//! - `argMax(field, time)`, `argMin`, `max(time)` and `min(time)`, grouped by tags
//! - `DISTINCT` and `GROUP BY` of tags, and aggregates such as `count(DISTINCT tag)`, for which any one row will do
//!
//! A series lies in one partition, so a row cannot be among the first N of that if N rows of its own series come before
//! it. The node may leave such rows out. It keeps all that tie in the first sort key, so further keys do not matter.
//! If `ORDER BY … LIMIT N` sorts first by a field, then N rows of any series suffice to rule a row out.
//! The tag index could not serve the last form, because it does not know at which times a series has points.
//!
//! Nothing else may see the rows that are left out. A window step must therefore compute only the row number, and
//! reach the filter through `Expression` and `Filter` steps alone.
//!
//! `argMax` needs the last row that has its field, so the node reads the whole of a series that never has it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;
use sql_protocol::{ColumnType, Table, TopRows};
use sql_syntax::tokenize;

use super::constant::Constant;
use super::rows::RowSet;
use super::step::{Columns, advance, aggregate_name, column_names, kind, list, text};
use super::time::Comparison;
use super::value::Value;
use crate::schema::TIME_COLUMN;

/// The aggregates that depend only on which values there are, and not on how often or in which order they come.
const SET_AGGREGATES: [&str; 4] = ["min", "max", "uniq", "uniqExact"];

/// A scan of which only the first rows of each series matter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ranking {
    /// One for each direction.
    pub top: Vec<TopRows>,
    /// The rows that are ranked.
    rows: RowSet,
}

/// The column that orders the rows of a series.
#[derive(Debug, Clone, Copy)]
pub(super) struct SortKey {
    column: u32,
    is_ascending: bool,
    /// Whether no tag comes before it.
    is_first: bool,
}

impl SortKey {
    /// The first key of a step that is no tag, if it is the time or a numeric field.
    pub fn from_step(step: &Json, table: &Table, columns: &Columns<'_, Value>) -> Option<Self> {
        let keys = list(step, "Sort Description");
        let position = keys
            .iter()
            .position(|key| !is_tag(&key["Column"], columns))?;
        let key = &keys[position];
        let column = match columns.get(key["Column"].as_str()?)? {
            Value::Time(time) if time.is_column() => TIME_COLUMN,
            Value::Field(column) => *column,
            _ => return None,
        };
        let column_type = table.columns.get(column as usize)?.column_type();
        if matches!(column_type, ColumnType::Boolean | ColumnType::String) {
            return None;
        }

        Some(Self {
            column,
            is_ascending: key["Ascending"].as_bool()?,
            is_first: position == 0,
        })
    }

    pub fn is_nullable(self) -> bool {
        self.column != TIME_COLUMN
    }
}

impl Ranking {
    /// Describes a window step that consumes `rows` of a table, and whose row numbers matter up to `count`.
    pub fn from_window(
        step: &Json,
        count: u32,
        table: &Table,
        columns: &Columns<'_, Value>,
        rows: &RowSet,
    ) -> Option<Self> {
        if !are_tags(list(step, "Partition By"), columns) {
            return None;
        }
        Self::first_rows(SortKey::from_step(step, table, columns)?, count, rows)
    }

    /// Describes a `LimitBy` step that consumes `rows` in the order of `key`.
    pub fn from_limit_by(
        step: &Json,
        key: SortKey,
        columns: &Columns<'_, Value>,
        rows: &RowSet,
    ) -> Option<Self> {
        if !are_tags(step["Columns"].as_array()?, columns) {
            return None;
        }
        let count = (step["Length"].as_u64()?).checked_add(step["Offset"].as_u64()?)?;
        Self::first_rows(key, u32::try_from(count.max(1)).ok()?, rows)
    }

    /// Describes a `Sorting` step that consumes `rows`, if it has a limit. That limit includes the query's offset.
    pub fn from_sorting(step: &Json, key: SortKey, rows: &RowSet) -> Option<Self> {
        let count = u32::try_from(step["Limit"].as_u64()?).ok()?;
        let mut ranking = Self::first_rows(key, count, rows).filter(|_| count > 0)?;
        for top in &mut ranking.top {
            top.is_across_series = key.is_first && key.column != TIME_COLUMN;
        }
        Some(ranking)
    }

    /// Describes a `Distinct` step that consumes `rows`, if only tags leave it and it compares them all.
    pub fn from_distinct(step: &Json, columns: &Columns<'_, Value>, rows: &RowSet) -> Option<Self> {
        let keys = step["Columns"].as_array()?;
        let has_only_keys = column_names(step).all(|name| keys.iter().any(|key| key == name));
        if !has_only_keys || !are_tags(keys, columns) {
            return None;
        }
        Self::any_row(rows)
    }

    /// Describes an `Aggregating` step that consumes `rows`, if it looks only at tags, or only at the ends of series.
    pub fn from_aggregation(
        step: &Json,
        columns: &Columns<'_, Value>,
        rows: &RowSet,
    ) -> Option<Self> {
        if !are_tags(step["Keys"].as_array()?, columns) {
            return None;
        }

        let aggregates = list(step, "Aggregates");
        let is_of_tag_values = |aggregate: &Json| {
            SET_AGGREGATES.contains(&aggregate_name(aggregate))
                && are_tags(list(aggregate, "Arguments"), columns)
        };
        if aggregates.iter().all(is_of_tag_values) {
            return Self::any_row(rows);
        }

        // `argMax` skips the rows in which its field is null. The last row still makes the group exist.
        let mut fields_by_direction: BTreeMap<bool, BTreeSet<u32>> = BTreeMap::new();
        for aggregate in aggregates {
            let (is_ascending, field) = series_end(aggregate, columns)?;
            let fields = fields_by_direction.entry(is_ascending).or_default();
            fields.extend(field);
        }

        let required = rows.required_fields()?;
        let top = fields_by_direction
            .into_iter()
            .map(|(is_ascending, fields)| TopRows {
                column: TIME_COLUMN,
                count: 1,
                is_ascending,
                required_fields: required.iter().copied().collect(),
                sought_fields: fields.into_iter().collect(),
                is_across_series: false,
            });
        Some(Self {
            top: top.collect(),
            rows: rows.clone(),
        })
    }

    /// Asks for the last row of each series, which is the most likely one to be in memory or in a cache.
    fn any_row(rows: &RowSet) -> Option<Self> {
        let key = SortKey {
            column: TIME_COLUMN,
            is_ascending: false,
            is_first: false,
        };
        Self::first_rows(key, 1, rows)
    }

    fn first_rows(key: SortKey, count: u32, rows: &RowSet) -> Option<Self> {
        let top = TopRows {
            column: key.column,
            count,
            is_ascending: key.is_ascending,
            required_fields: rows.required_fields()?.iter().copied().collect(),
            sought_fields: Vec::new(),
            is_across_series: false,
        };
        Some(Self {
            top: vec![top],
            rows: rows.clone(),
        })
    }
}

fn is_tag(name: &Json, columns: &Columns<'_, Value>) -> bool {
    let value = name.as_str().and_then(|name| columns.get(name));
    matches!(value, Some(Value::Tag(_) | Value::TagOrNull(_)))
}

fn are_tags(names: &[Json], columns: &Columns<'_, Value>) -> bool {
    names.iter().all(|name| is_tag(name, columns))
}

/// If an aggregate picks the first or the last row in time, returns whether it is the first, and the field that it
/// takes from there.
fn series_end(aggregate: &Json, columns: &Columns<'_, Value>) -> Option<(bool, Option<u32>)> {
    let name = aggregate_name(aggregate);
    let arguments = list(aggregate, "Arguments").iter();
    let arguments: Vec<&Value> = arguments
        .map(|name| columns.get(name.as_str()?))
        .collect::<Option<_>>()?;
    let (field, time) = match (name, &arguments[..]) {
        ("min" | "max", [Value::Time(time)])
        | ("argMin" | "argMax", [Value::Tag(_), Value::Time(time)]) => (None, time),
        ("argMin" | "argMax", [Value::Field(field), Value::Time(time)]) => (Some(*field), time),
        _ => return None,
    };
    time.is_column()
        .then_some((matches!(name, "min" | "argMin"), field))
}

/// Returns true if a query has the words `NULLS FIRST`.
pub(super) fn has_nulls_first(query: &str) -> bool {
    let words: Vec<_> = tokenize(query).map(|token| token.value()).collect();
    words
        .windows(2)
        .any(|pair| pair[0].eq_ignore_ascii_case("NULLS") && pair[1].eq_ignore_ascii_case("FIRST"))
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
            let call = name.to_ascii_lowercase();
            let is_plain = (call.starts_with("row_number() over (")
                || call.starts_with("rank() over ("))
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
