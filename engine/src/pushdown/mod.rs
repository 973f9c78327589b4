//! Finds the columns and rows that a query needs.
//!
//! chDB pushes nothing down into an Arrow stream, so the planner asks it for the query's plan and reads the filters above
//! each scan. chDB applies those filters again when the query runs. A scan may therefore be too wide, but never too
//! narrow: whatever is not understood means "all rows".
//!
//! The plan is made in one call and the query runs in another, so the planner must not rely on a value that can differ
//! between the two. `volatility` finds the functions that give such values, and `subquery` hides the results of
//! scalar subqueries from the plan.

mod constant;
mod plan;
mod rows;
mod sets;
mod subquery;
mod time;
mod value;
mod volatility;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_protocol::{ScanRange, Table};
use sql_syntax::tokenize;

use self::plan::Plan;
use self::rows::RowSet;
use self::value::Scope;
pub use self::volatility::ClockUse;
use crate::statement::is_name;

/// The tables by id.
pub type Tables = BTreeMap<u32, Arc<Table>>;

/// Runs the planner's own queries, under the statement's settings and parameters.
pub trait QueryRunner {
    /// Returns the result as raw text, or `None` if the query fails. The query may read the rows that `scans`
    /// describes, and must fail if it reads a table although `scans` is `None`.
    fn query(&self, sql: &str, scans: Option<&ScanPlan>) -> Option<String>;
}

/// What a statement needs from one table: the union over all its scans.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableScan {
    /// The columns whose values are used.
    pub columns: BTreeSet<u32>,
    /// Columns that chDB reads only to count the rows. Nulls do for these.
    pub placeholders: BTreeSet<u32>,
    rows: RowSet,
}

/// What a statement needs. It needs all rows and columns of a table that is not listed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScanPlan {
    pub tables: BTreeMap<u32, TableScan>,
    pub clock: ClockUse,
}

impl ScanPlan {
    /// The rows to read from a table. `clock_ticked` tells whether the second has changed since planning began.
    #[must_use]
    pub fn ranges(&self, table_id: u32, clock_ticked: bool) -> Vec<ScanRange> {
        let Some(TableScan { rows, .. }) = self.tables.get(&table_id) else {
            return vec![ScanRange::ALL];
        };
        if !self.clock.is_read || !(clock_ticked || self.clock.has_fractions) {
            rows.clone().into_ranges()
        } else if self.clock.is_irregular {
            vec![ScanRange::ALL]
        } else {
            rows.clone().without_upper_bounds().into_ranges()
        }
    }

    fn add(&mut self, table_id: u32, scan: TableScan) {
        let united = self.tables.entry(table_id).or_default();
        united.columns.extend(scan.columns);
        united.placeholders.extend(scan.placeholders);
        united
            .placeholders
            .retain(|column| !united.columns.contains(column));
        united.rows = united.rows.union(&scan.rows);
    }

    fn merge(&mut self, other: Self) {
        for (table_id, scan) in other.tables {
            self.add(table_id, scan);
        }
    }
}

pub struct Planner<'a> {
    pub runner: &'a dyn QueryRunner,
    pub tables: &'a Tables,
    pub parameters: &'a BTreeMap<String, String>,
    /// Whether `session_timezone` is set, so that a time without a zone may not be UTC.
    pub has_session_zone: bool,
    /// Whether a subquery has settings of its own.
    pub has_nested_settings: bool,
    /// Plans columns only.
    pub all_rows: bool,
}

impl Planner<'_> {
    #[must_use]
    pub fn plan(&self, query: &str) -> ScanPlan {
        if !self.names_table(query) {
            return ScanPlan::default();
        }
        let narrows = !self.all_rows
            && !volatility::calls_volatile_function(query)
            && !constant::has_name_like_constant(query, self.parameters);
        let planned =
            subquery::hide_scalars(self, query, narrows).and_then(|(query, mut scans)| {
                scans.merge(self.scans(&self.explain(&query)?, &query, narrows)?);
                Some(scans)
            });
        ScanPlan {
            clock: ClockUse::from_query(query),
            ..planned.unwrap_or_default()
        }
    }

    fn names_table(&self, query: &str) -> bool {
        let names = tokenize(query).filter(is_name).map(|token| token.value());
        let names: BTreeSet<_> = names
            .chain(self.parameters.values().map(Into::into))
            .collect();
        self.tables
            .values()
            .any(|table| names.contains(table.name.as_str()))
    }

    fn explain(&self, query: &str) -> Option<Plan> {
        let settings = subquery::settings_clause(query);
        let sql = format!("EXPLAIN json = 1, actions = 1, header = 1 {query} {settings}");
        Plan::parse(&self.runner.query(&sql, None)?)
    }

    /// Returns `None` if the plan may not show every scan.
    fn scans(&self, plan: &Plan, query: &str, narrows: bool) -> Option<ScanPlan> {
        let mut scope = Scope::new(self.has_session_zone);
        let mut scans = plan.scans(self.tables, &mut scope)?;
        if !narrows {
            for scan in scans.tables.values_mut() {
                scan.rows = RowSet::all();
            }
        } else if scope.has_unknown_set {
            scope.sets = sets::identify(self, query);
            scans = plan.scans(self.tables, &mut scope)?;
        }
        Some(scans)
    }
}
