//! Decides whether a join should build its hash table from its left side.
//!
//! chDB does not know the size of an Arrow stream, so it always keeps the right side in memory. The node can estimate
//! both sides, and a setting swaps them. A wrong swap is as costly as a missed one, so the written order stays unless
//! the right side is clearly the larger one.
//!
//! The setting applies to all joins of a statement, which must therefore have only one. A swap changes the order in
//! which the rows leave the join, so no step above it may compute anything from that order.
//!
//! A swap also changes which rows share a block. ClickHouse stores a default value beneath each null, and most functions
//! compute on that value too, unless their whole block is null. In the written order, the unmatched rows of a right or full
//! join often come in blocks of their own, but a swap always mixes them with the others.
//! `toUnixTimestamp(toStartOfDay(a.time, 'Europe/Berlin'))` would then round the start of 1970 down, and overflow. So a
//! second setting makes the functions of such a statement skip their nulls.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use sql_protocol::{ColumnType, EstimateRows, RowEstimate, Table};

use super::constant::base_type;
use super::rows::RowSet;
use super::step::{
    Columns, aggregate_name, column_names, is_stream, join_keys, keeps_rows, kind, list, text,
};
use super::value::Value;
use super::{ScanPlan, TableScan};
use crate::settings::{SKIP_NULLS_FROM_SHARE, SWAP_JOIN};
use crate::statement::Assignment;

/// The right side must have this many times the rows of the left one.
const RATIO_MIN: u64 = 4;
/// A hash table of so many rows takes only a few milliseconds to build.
const FEW_ROWS: u64 = 5000;
/// A row of the hash table is copied for each of its matches, but a row of the other side is not. With larger rows on
/// the left, those copies can cost far more than the swap saves.
const ROW_BYTES_MAX: u64 = 1024;
/// Unless the time is a key, a left row may match whole series, and have very many copies.
const ROW_BYTES_MAX_WITHOUT_TIME: u64 = 200;
/// The beginnings of the names of types whose values have a fixed size.
const FIXED_SIZE_TYPES: [&str; 5] = ["Bool", "Date", "Float", "Int", "UInt"];
/// One null in a block exceeds this share. With 0, ClickHouse would also filter the blocks that have none.
const SHARE_OF_ONE_NULL: &str = "0.000000001";

/// The aggregates whose results do not depend on the order of the rows, apart from the last digits of floats.
const UNORDERED_AGGREGATES: [&str; 16] = [
    "count",
    "sum",
    "avg",
    "min",
    "max",
    "uniq",
    "uniqExact",
    "quantileExact",
    "quantileExactInclusive",
    "quantileExactExclusive",
    "stddevPopStable",
    "stddevSampStable",
    "varPopStable",
    "varSampStable",
    "covarPopStable",
    "corrStable",
];
/// The suffixes that keep that property.
const UNORDERED_COMBINATORS: [&str; 3] = ["If", "OrNull", "Distinct"];

/// The rows of a table that one scan needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ScannedRows {
    pub table_id: u32,
    pub rows: RowSet,
    columns: Vec<u32>,
    /// Whether it reads a string field, whose values may have any length.
    reads_text: bool,
    /// The names that its time has in the step that consumes it.
    time_names: BTreeSet<String>,
    /// The names that its tags have there.
    tag_names: BTreeSet<String>,
}

impl ScannedRows {
    pub fn new(table: &Table, scan: &TableScan, outputs: &Columns<'_, Value>) -> Self {
        let is_text =
            |&index: &u32| table.columns[index as usize].column_type() == ColumnType::String;
        Self {
            table_id: table.id,
            rows: scan.rows.clone(),
            columns: scan.columns.iter().copied().collect(),
            reads_text: scan.columns.iter().any(is_text),
            time_names: matching_column_names(
                outputs,
                |value| matches!(value, Value::Time(time) if time.is_column()),
            ),
            tag_names: matching_column_names(outputs, |value| matches!(value, Value::Tag(_))),
        }
    }

    fn count_values(&self, rows: u64) -> u64 {
        rows * self.columns.len() as u64
    }
}

fn matching_column_names(
    outputs: &Columns<'_, Value>,
    is_wanted: impl Fn(&Value) -> bool,
) -> BTreeSet<String> {
    outputs
        .iter()
        .filter(|(_, value)| is_wanted(value))
        .map(|(name, _)| (*name).to_string())
        .collect()
}

/// The scans beneath a join whose sides may be swapped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct JoinSides {
    left: ScannedRows,
    right: ScannedRows,
    keeps_unmatched_right_rows: bool,
    /// If so, a left row matches at most one row of each series.
    has_time_as_key: bool,
    /// Whether the left side gives the join only tags and values of a fixed size.
    has_bounded_left_values: bool,
}

impl JoinSides {
    /// Describes a plain inner or outer join, given the last scan beneath each of its sides. The left side must have at
    /// most the rows of its scan, and the right side all of them that pass its filters.
    pub fn from_step(join: &Json, left: ScannedRows, right: ScannedRows) -> Option<Self> {
        let [left_step, right_step] = list(join, "Plans") else {
            return None;
        };
        let is_plain = text(join, "Strictness") == "ALL"
            && matches!(text(join, "Type"), "INNER" | "LEFT" | "RIGHT" | "FULL")
            && text(join, "Clauses").starts_with("[(");
        let is_known =
            leads_to_scan(left_step, adds_no_rows) && leads_to_scan(right_step, only_filters);

        (is_plain && is_known && gains_from_swap(join, &right)).then(|| Self {
            has_time_as_key: has_right_key(join, &right.time_names),
            has_bounded_left_values: list(left_step, "Header")
                .iter()
                .all(is_tag_or_of_fixed_size),
            left,
            right,
            keeps_unmatched_right_rows: matches!(text(join, "Type"), "RIGHT" | "FULL"),
        })
    }

    fn is_right_larger(
        &self,
        estimate: impl Fn(EstimateRows) -> Option<RowEstimate>,
    ) -> Option<bool> {
        let count = |table_id: u32, rows: RowSet| {
            let request = EstimateRows {
                table_id,
                ranges: rows.into_ranges(),
                ..EstimateRows::default()
            };
            estimate(request).map(|estimate| estimate.rows)
        };
        let right = count(self.right.table_id, self.right.rows.clone())?;
        if right <= FEW_ROWS {
            return Some(false);
        }

        // A few series may have nearly all rows, so the left side counts as if it had no conditions on tags.
        let left = count(self.left.table_id, self.left.rows.without_tags())?;
        // For the same reason, a condition on tags may leave any part of the right side. So may one that only chDB applies.
        let is_right_known = !self.right.rows.is_widened && !self.right.rows.depends_on_tags();
        let is_left_narrow =
            !self.left.reads_text && self.left.count_values(left) <= self.right.count_values(right);

        let is_safe = left <= FEW_ROWS || (is_right_known && is_left_narrow);
        Some(is_safe && left <= right / RATIO_MIN)
    }

    fn are_left_rows_small(&self, estimate: impl Fn(EstimateRows) -> Option<RowEstimate>) -> bool {
        let max_bytes = if self.has_time_as_key {
            ROW_BYTES_MAX
        } else if self.has_bounded_left_values {
            ROW_BYTES_MAX_WITHOUT_TIME
        } else {
            // The node knows only the mean length of a text, and nothing of a computed value. The copies of one long value
            // could exceed the memory when rows have already been sent, and it is too late to try the written order.
            return false;
        };

        let request = EstimateRows {
            table_id: self.left.table_id,
            ranges: self.left.rows.clone().into_ranges(),
            columns: self.left.columns.clone(),
            ..EstimateRows::default()
        };
        estimate(request).is_some_and(|estimate| estimate.row_bytes <= max_bytes)
    }
}

impl ScanPlan {
    /// The settings that swap the sides of the statement's only join, or `None` if the written order should stay.
    /// `estimate` asks the node.
    #[must_use]
    pub fn swap_settings(
        &self,
        estimate: impl Fn(EstimateRows) -> Option<RowEstimate>,
    ) -> Option<Vec<Assignment>> {
        let [Some(sides)] = &self.joins[..] else {
            return None;
        };
        if !sides.is_right_larger(&estimate)? || !sides.are_left_rows_small(&estimate) {
            return None;
        }

        let mut settings = vec![Assignment::new(SWAP_JOIN, "true")];
        if sides.keeps_unmatched_right_rows {
            settings.push(Assignment::new(SKIP_NULLS_FROM_SHARE, SHARE_OF_ONE_NULL));
        }
        Some(settings)
    }
}

/// Returns false for the outer joins that can be slower after a swap. The join must then note which rows of its hash table
/// have passed its conditions, which costs time for each pair of rows with equal keys.
///
/// There are many such pairs if the keys are only tags, or only the time. With any other key, such as a rounded time, the
/// written order would instead need a hash table with very many keys.
fn gains_from_swap(join: &Json, right: &ScannedRows) -> bool {
    let compares_sides = !text(join, "Residual filter").is_empty();
    let tests_one_side = text(join, "Clauses").contains(") AND ");
    let are_all_keys = |names: &BTreeSet<String>| {
        join_keys(join).is_none_or(|(_, keys)| keys.split(", ").all(|key| names.contains(key)))
    };

    match text(join, "Type") {
        // Such a pair costs six times as much.
        "LEFT" if compares_sides => {
            !are_all_keys(&right.tag_names) && !are_all_keys(&right.time_names)
        }
        "LEFT" | "FULL" if tests_one_side => !are_all_keys(&right.tag_names),
        _ => true,
    }
}

fn has_right_key(join: &Json, names: &BTreeSet<String>) -> bool {
    join_keys(join)
        .is_some_and(|(_, right_keys)| right_keys.split(", ").any(|key| names.contains(key)))
}

fn is_tag_or_of_fixed_size(column: &Json) -> bool {
    let data_type = text(column, "Type");
    data_type.starts_with("LowCardinality(")
        || FIXED_SIZE_TYPES
            .iter()
            .any(|beginning| base_type(data_type).starts_with(beginning))
}

/// Returns true for every kind of step that joins two sets of rows.
pub(super) fn is_join(step: &Json) -> bool {
    kind(step).contains("Join") && kind(step) != "ArrayJoin"
}

/// Returns true if no step between `step` and the joins beneath it depends on the order of their rows.
pub(super) fn ignores_order_of_joins(step: &Json) -> bool {
    is_join(step)
        || !has_join(step)
        || (ignores_order(step) && list(step, "Plans").iter().all(ignores_order_of_joins))
}

fn has_join(step: &Json) -> bool {
    is_join(step) || list(step, "Plans").iter().any(has_join)
}

/// A limit may choose other rows among those that tie, as it may from one run to the next. Functions of a row's
/// position are found by `volatility`.
fn ignores_order(step: &Json) -> bool {
    match kind(step) {
        "Expression" | "Filter" | "Sorting" | "Limit" | "Offset" | "Union" | "Rollup" | "Cube"
        | "TotalsHaving" | "CreatingSet" | "CreatingSets" => true,
        "Aggregating" => list(step, "Aggregates").iter().all(is_unordered_aggregate),
        // Any further column would get its value from the first row of each group.
        "Distinct" => {
            column_names(step).all(|name| list(step, "Columns").iter().any(|key| key == name))
        }
        _ => false,
    }
}

fn is_unordered_aggregate(aggregate: &Json) -> bool {
    let mut name = aggregate_name(aggregate);
    while let Some(inner) = UNORDERED_COMBINATORS
        .iter()
        .find_map(|suffix| name.strip_suffix(suffix))
    {
        name = inner;
    }
    UNORDERED_AGGREGATES.contains(&name)
}

/// Returns true if `step` gets its rows from one scan, through steps that all pass the test.
fn leads_to_scan(step: &Json, test: fn(&Json) -> bool) -> bool {
    match list(step, "Plans") {
        [] => is_stream(step),
        [child] => test(step) && leads_to_scan(child, test),
        _ => false,
    }
}

fn only_filters(step: &Json) -> bool {
    matches!(kind(step), "Expression" | "Filter" | "BuildRuntimeFilter") && keeps_rows(step)
}

fn adds_no_rows(step: &Json) -> bool {
    only_filters(step)
        || matches!(
            kind(step),
            "Sorting" | "Limit" | "LimitBy" | "Distinct" | "Aggregating" | "Window"
        )
}
