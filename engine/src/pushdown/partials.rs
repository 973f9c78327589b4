//! Lets the node compute partial aggregates, which the statement then merges.
//!
//! The statement's own plan shows which [aggregations](super::aggregation) qualify. `rewrite::partials` replaces their
//! tables by streams of partial aggregates, and their calls by merges. Conditions and keys stay as they are, so
//! ClickHouse still decides which cells count and to which group they belong. The new text is planned as well, and is
//! used only if its plan does the same as the first and gives the same columns.
//!
//! The text is matched to the plan only by tables and calls. If two queries have the same calls of one table, both are
//! therefore rewritten. If one of them does not qualify, the new plan is refused, and the whole statement gets rows.

use std::collections::BTreeSet;

use sql_protocol::{
    Column, ColumnType, EstimateRows, OpenScan, PartialCall, PartialFunction, Partials, ScanRange,
    Table,
};

use super::aggregation::{Aggregation, Call};
use super::cells::Cells;
use super::{Planner, ScanPlan, subquery};
use crate::schema::sql_type;

const COLUMN_PREFIX: &str = "_partial_";

/// Planning costs as much as sending several times this many rows, which allows for an estimate that is too low.
const FEW_ROWS: u64 = 10_000;
/// The longest range that can count as having [`FEW_ROWS`].
const FEW_ROWS_NS: u64 = 86_400_000_000_000;

/// A table with a further column for each partial aggregate.
#[derive(Debug, Clone, PartialEq)]
pub struct PartialTable {
    /// It has an id of its own, which the node does not know.
    pub table: Table,
    source_id: u32,
    parts: Vec<PartialCall>,
    /// Whether means of integers are exact, instead of wrapping around as ClickHouse's do.
    has_exact_means: bool,
}

impl PartialTable {
    pub(crate) fn new(
        id: u32,
        source: &Table,
        calls: &BTreeSet<Call>,
        has_exact_means: bool,
    ) -> Self {
        let parts = calls.iter().flat_map(|call| call.parts(has_exact_means));
        let parts: BTreeSet<_> = parts.collect();
        let column = |part: &PartialCall| {
            let column_type = part_type(*part, source);
            Column {
                name: column_name(*part, column_type),
                column_type: column_type.into(),
            }
        };
        let mut table = Table {
            id,
            ..source.clone()
        };
        table.columns.extend(parts.iter().map(column));
        Self {
            table,
            source_id: source.id,
            parts: parts.into_iter().collect(),
            has_exact_means,
        }
    }

    /// The expression that replaces a call.
    pub(crate) fn merge_expression(&self, call: Call) -> String {
        let name = |part| column_name(part, part_type(part, &self.table));
        let names: Vec<_> = call.parts(self.has_exact_means).map(name).collect();
        call.merge_expression(&names)
    }

    /// The partial aggregates with the indexes of their columns.
    fn part_columns(&self) -> impl Iterator<Item = (PartialCall, u32)> {
        let first = (self.table.columns.len() - self.parts.len()) as u32;
        self.parts.iter().copied().zip(first..)
    }

    /// Returns true if `merged` computes from this table what `original` computes from the source.
    fn is_equivalent(&self, merged: &Aggregation, original: &Aggregation) -> bool {
        let merge = |part: PartialCall| {
            let (_, column) = self.part_columns().find(|(known, _)| *known == part)?;
            Some(Call::merging(part, column))
        };
        let parts = original
            .calls
            .iter()
            .flat_map(|call| call.parts(self.has_exact_means));
        let merges: Option<BTreeSet<_>> = parts.map(merge).collect();
        merges.as_ref() == Some(&merged.calls)
            && merged.cells == original.cells
            && merged.rows == original.rows
    }
}

fn part_type(part: PartialCall, source: &Table) -> ColumnType {
    match part.function() {
        PartialFunction::Points | PartialFunction::Count => ColumnType::Integer,
        PartialFunction::FloatSum => ColumnType::Float,
        _ => source.columns[part.column as usize].column_type(),
    }
}

/// The name ends with the type, so that the text of a merge tells whether it adds up integers.
fn column_name(part: PartialCall, column_type: ColumnType) -> String {
    let name = format!("{:?}_{}_{column_type:?}", part.function(), part.column);
    format!("{COLUMN_PREFIX}{}", name.to_lowercase())
}

/// Returns `None` for a column that is no partial aggregate, and an empty type for one whose sum cannot overflow.
pub(crate) fn partial_column_type(name: &str) -> Option<&'static str> {
    let parts: Vec<_> = name.strip_prefix(COLUMN_PREFIX)?.split('_').collect();
    Some(match parts[..] {
        ["sum", _, "integer"] => sql_type(ColumnType::Integer),
        ["sum", _, "unsigned"] => sql_type(ColumnType::Unsigned),
        _ => "",
    })
}

/// How to ask the node for the rows of a [`PartialTable`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PartialScan {
    source_id: u32,
    part_columns: Vec<(PartialCall, u32)>,
    cells: Cells,
}

impl PartialScan {
    /// Turns a request for columns of the partial table into one for its source. The columns must be ascending.
    pub fn translate(&self, request: &mut OpenScan) {
        let parts = self.part_columns.iter();
        let requested = parts.filter(|(_, column)| request.columns.contains(column));
        let calls: Vec<_> = requested.map(|(part, _)| *part).collect();
        (request.columns).truncate(request.columns.len() - calls.len());
        request.table_id = self.source_id;
        request.partials = Some(Partials {
            calls,
            periods: self.cells.periods(),
        });
    }
}

impl ScanPlan {
    /// The aggregations of a table that qualify.
    fn aggregations(&self, table_id: u32) -> impl Iterator<Item = &Aggregation> {
        self.tables
            .get(&table_id)
            .into_iter()
            .flat_map(|scan| scan.aggregations.iter().flatten())
            .filter(|aggregation| aggregation.skips_filtered_nulls())
    }

    /// Returns true if the statement reads so few rows that sending them costs less than planning it a second time. Over
    /// a long range, even a few rows can lie in many files, which summaries spare.
    #[must_use]
    pub fn reads_few_rows(&self, planner: &Planner<'_>) -> bool {
        let is_small = |&table_id: &u32| {
            let Some(request) = self.request(table_id, Vec::new(), false) else {
                return true;
            };
            let is_short =
                |range: &ScanRange| range.max_time.abs_diff(range.min_time) <= FEW_ROWS_NS;
            if !request.newest.is_empty() || !request.ranges.iter().all(is_short) {
                return false;
            }

            let estimate = (planner.estimate)(EstimateRows {
                table_id: request.table_id,
                ranges: request.ranges,
                ..EstimateRows::default()
            });
            estimate.is_some_and(|estimate| estimate.rows < FEW_ROWS)
        };
        !planner.ignores_costs && self.tables.keys().all(is_small)
    }

    /// Returns true if a table has an aggregation that qualifies, and that needs no other calls than these.
    pub(crate) fn can_merge(&self, table_id: u32, calls: &BTreeSet<Call>) -> bool {
        // The ends of cells must not move between planning and running.
        !self.clock.is_read
            && (self.aggregations(table_id)).any(|aggregation| aggregation.calls.is_subset(calls))
    }

    /// Completes the plan of a rewritten query. Returns `None` unless it does the same as `original`.
    #[must_use]
    pub fn with_partials(mut self, original: &Self, partials: &[PartialTable]) -> Option<Self> {
        let mut names = self.result.iter().map(|(name, _)| name);
        if self.result != original.result || names.any(|name| subquery::is_stand_in(name)) {
            return None;
        }
        // The node knows no partial table, and so could not estimate its rows.
        self.joins.clone_from(&original.joins);
        // Each serves once, or a query that only looks like a qualifying one could pass for it.
        let mut unmatched: Vec<(u32, &Aggregation)> = original
            .tables
            .keys()
            .flat_map(|&id| original.aggregations(id).map(move |found| (id, found)))
            .collect();
        for partial in partials {
            let scan = self.tables.get(&partial.table.id)?;
            let mut cells = Cells::default();
            for merged in &scan.aggregations {
                let merged = merged.as_ref()?;
                let position = unmatched.iter().position(|(id, original)| {
                    *id == partial.source_id && partial.is_equivalent(merged, original)
                })?;
                unmatched.swap_remove(position);
                cells.refine(&merged.cells);
            }
            let part_columns: Vec<_> = partial.part_columns().collect();
            let is_served = |&index: &u32| {
                let column_type = partial.table.columns[index as usize].column_type();
                match column_type {
                    ColumnType::Time | ColumnType::Tag => true,
                    ColumnType::Boolean | ColumnType::String => false,
                    ColumnType::Float | ColumnType::Integer | ColumnType::Unsigned => {
                        cells.required_fields.contains(&index)
                            || part_columns.iter().any(|(_, column)| *column == index)
                    }
                }
            };
            if !scan.columns.iter().all(is_served) || !cells.are_worthwhile() {
                return None;
            }
            let scan = PartialScan {
                source_id: partial.source_id,
                part_columns,
                cells,
            };
            self.partials.insert(partial.table.id, scan);
        }
        Some(self)
    }
}
