//! Decides whether a join should build its hash table from its left side.
//!
//! chDB does not know the size of an Arrow stream, so it always keeps the right side in memory. The node can estimate
//! both sides, and a setting swaps them. A wrong swap is as costly as a missed one, so the written order stays unless
//! the right side is clearly the larger one.
//!
//! The setting applies to all joins of a statement, which must therefore have only one. A swap changes the order in
//! which the rows leave the join, so no step above it may compute anything from that order.

use serde_json::Value as Json;
use sql_protocol::{ColumnType, EstimateRows, Table};

use super::rows::RowSet;
use super::step::{aggregate_name, column_names, is_stream, keeps_rows, kind, list, text};
use super::{ScanPlan, TableScan};

/// The right side must have this many times the rows of the left one.
const RATIO_MIN: u64 = 4;
/// A hash table of so many rows takes only a few milliseconds to build.
const FEW_ROWS: u64 = 5000;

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
    column_count: u64,
    /// Whether it reads a string field, whose values may have any length.
    reads_text: bool,
}

impl ScannedRows {
    pub fn new(table: &Table, scan: &TableScan) -> Self {
        let is_text =
            |&index: &u32| table.columns[index as usize].column_type() == ColumnType::String;
        Self {
            table_id: table.id,
            rows: scan.rows.clone(),
            column_count: scan.columns.len() as u64,
            reads_text: scan.columns.iter().any(is_text),
        }
    }
}

/// The scans beneath a join whose sides may be swapped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct JoinSides {
    left: ScannedRows,
    right: ScannedRows,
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
        (is_plain && is_known).then_some(Self { left, right })
    }

    fn is_right_larger(&self, estimate: impl Fn(EstimateRows) -> Option<u64>) -> Option<bool> {
        let count = |table_id: u32, rows: RowSet| {
            estimate(EstimateRows {
                table_id,
                ranges: rows.into_ranges(),
            })
        };
        let right = count(self.right.table_id, self.right.rows.clone())?;
        if right <= FEW_ROWS {
            return Some(false);
        }

        // A few series may have nearly all rows, so the left side counts as if it had no conditions on tags.
        let left = count(self.left.table_id, self.left.rows.without_tags())?;
        // For the same reason, a condition on tags may leave any part of the right side. So may one that only chDB applies.
        let is_right_known = !self.right.rows.is_widened && !self.right.rows.depends_on_tags();
        let is_left_narrow = !self.left.reads_text
            && left * self.left.column_count <= right * self.right.column_count;

        let is_safe = left <= FEW_ROWS || (is_right_known && is_left_narrow);
        Some(is_safe && left <= right / RATIO_MIN)
    }
}

impl ScanPlan {
    /// Returns true if the statement has one join, and should swap its sides. `estimate` asks the node.
    #[must_use]
    pub fn should_swap_join(&self, estimate: impl Fn(EstimateRows) -> Option<u64>) -> bool {
        match &self.joins[..] {
            [Some(sides)] => sides.is_right_larger(estimate) == Some(true),
            _ => false,
        }
    }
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
