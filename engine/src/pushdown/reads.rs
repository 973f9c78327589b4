//! Gives each read of a table a plan of its own.
//!
//! chDB does not tell which of a statement's reads asks for rows, so all reads of a stream get what any of them needs.
//! Where that is much more than they need, `rewrite::copies` lets them name copies of the table instead. A copy is a view
//! with a stream of its own, and the node serves it from the same snapshot as its table.
//!
//! The new text is used only if ClickHouse plans exactly the same steps for it, apart from the names of the streams.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use serde_json::Value as Json;
use sql_protocol::{EstimateRows, OpenScan, RowEstimate};

use super::plan::Plan;
use super::step::{StepId, kind, list};
use super::{Planner, ScanPlan, TableScan, subquery};
use crate::schema::{FIRST_TEMPORARY_ID, stream_name};

/// Copies take a second plan, which costs about a tenth as much as sending this many values.
const SAVED_VALUES_MIN: u64 = 2_000_000;
/// These begin the names that end in a hash of the statement's text, or in a random number.
const HASHED_NAMES: [&str; 2] = ["__set_", "_runtime_filter_"];

/// For the id of each copy, that of its table.
pub type Copies = BTreeMap<u32, u32>;

/// Asks the node.
pub(super) type Estimator<'a> = &'a dyn Fn(EstimateRows) -> Option<RowEstimate>;

/// One step of a plan that reads a table, with what that step alone needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Read {
    pub step: StepId,
    pub table_id: u32,
    pub scan: TableScan,
}

impl ScanPlan {
    /// The ids of the tables whose reads would need far fewer values if each had its own stream.
    #[must_use]
    pub fn tables_worth_copying(&self, planner: &Planner<'_>) -> BTreeSet<u32> {
        // A copy would show in a list of tables, and table filters would not apply to it.
        if !planner.table_filters.is_empty() || !self.plans.iter().all(Plan::has_plain_sources) {
            return BTreeSet::new();
        }

        // Tools ask for the columns of a query in this way, and then hardly a row is read.
        if self.plans.iter().any(|plan| has_limit_of_zero(plan.root())) {
            return BTreeSet::new();
        }

        let is_worthwhile = |table_id: &u32| {
            *table_id < FIRST_TEMPORARY_ID
                && self.reads_of(*table_id).count() > 1
                && (planner.ignores_costs
                    || self.count_saved_values(*table_id, planner) >= Some(SAVED_VALUES_MIN))
        };
        self.tables.keys().copied().filter(is_worthwhile).collect()
    }

    /// Completes the plan of a query that names copies. Returns `None` unless it does the same as `original`.
    #[must_use]
    pub fn with_copies(mut self, original: &Self) -> Option<Self> {
        let shapes = |plan: &Self| -> Vec<String> {
            plan.plans
                .iter()
                .map(|plan| describe(plan.root(), &self.copies))
                .collect()
        };
        // The real name of such a column may quote a subquery, and so the name of a copy.
        let has_unknown_name = self
            .result
            .iter()
            .any(|(name, _)| subquery::is_stand_in(name));
        if has_unknown_name || shapes(&self) != shapes(original) {
            return None;
        }

        self.joins.clone_from(&original.joins);
        self.partials.clone_from(&original.partials);
        Some(self)
    }

    pub(super) fn reads_of(&self, table_id: u32) -> impl Iterator<Item = &Read> {
        self.reads
            .iter()
            .filter(move |read| read.table_id == table_id)
    }

    fn count_saved_values(&self, table_id: u32, planner: &Planner<'_>) -> Option<u64> {
        let count_rows = |scan: &TableScan| {
            let request = self.request_for(table_id, scan, Vec::new(), false);
            estimate_sent_rows(&request, planner.estimate)
        };
        let width = |scan: &TableScan| scan.columns.len().max(1) as u64;

        let shared = self.tables.get(&table_id)?;
        let total = count_rows(shared)? * width(shared) * self.reads_of(table_id).count() as u64;
        if total < SAVED_VALUES_MIN {
            return None;
        }

        self.reads_of(table_id).try_fold(total, |saved, read| {
            let mut rows = count_rows(&read.scan)?;
            // Only a read with a stream of its own can be narrowed by another one.
            if self.has_small_source(read, rows, planner.estimate) {
                rows /= 2;
            }
            Some(saved.saturating_sub(rows * width(&read.scan)))
        })
    }
}

/// Top rows, the newest rows and partial aggregates count as nothing. A condition on a field is taken to pass half of the
/// rows.
pub(super) fn estimate_sent_rows(request: &OpenScan, estimate: Estimator<'_>) -> Option<u64> {
    if request.ranges.is_empty() || !request.top.is_empty() || request.partials.is_some() {
        return Some(0);
    }

    let estimate = estimate(EstimateRows {
        table_id: request.table_id,
        ranges: request.ranges.clone(),
        ..EstimateRows::default()
    })?;
    Some(if request.fields.is_empty() {
        estimate.rows
    } else {
        estimate.rows / 2
    })
}

fn has_limit_of_zero(step: &Json) -> bool {
    (kind(step) == "Limit" && step["Limit"] == 0)
        || list(step, "Plans").iter().any(has_limit_of_zero)
}

/// All that the plan says about a step and those beneath it, in a form that does not tell a copy from its table.
fn describe(step: &Json, copies: &Copies) -> String {
    let mut text = String::new();
    for (key, value) in step.as_object().into_iter().flatten() {
        if key != "Plans" && key != "Node Id" {
            let _ = write!(text, "{key}:{value},");
        }
    }

    for (&copy, &table) in copies {
        text = text.replace(&stream_name(copy), &stream_name(table));
    }
    for beginning in HASHED_NAMES {
        text = without_numbers_after(beginning, &text);
    }

    let mut children: Vec<String> = list(step, "Plans")
        .iter()
        .map(|child| describe(child, copies))
        .collect();
    // The sets follow the main query in the order of their hashes.
    if let ("CreatingSets", [_, sets @ ..]) = (kind(step), children.as_mut_slice()) {
        sets.sort();
    }
    format!("{text}[{}]", children.join(","))
}

fn without_numbers_after(beginning: &str, text: &str) -> String {
    let mut pieces = text.split(beginning);
    let mut shortened = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        shortened.push_str(beginning);
        shortened.push_str(piece.trim_start_matches(|c: char| c.is_ascii_digit() || c == '_'));
    }
    shortened
}
