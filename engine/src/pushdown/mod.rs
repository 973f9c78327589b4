//! Finds the columns and rows that a query needs.
//!
//! chDB pushes nothing down into an Arrow stream, so the planner asks it for the query's plan and reads the filters above
//! each scan. chDB applies those filters again when the query runs. A scan may therefore be too wide, but never too
//! narrow: whatever is not understood means "all rows".
//!
//! The plan is made in one call and the query runs in another, so the planner must not rely on a value that can differ
//! between the two. `volatility` finds the functions that give such values, and `subquery` hides the results of
//! scalar subqueries from the plan.
//!
//! A comparison of a field with a number counts like any other filter, so it never crosses a join, a window or a limit
//! unless ClickHouse itself has moved it.
//!
//! Three shortcuts need more than a scan that is wide enough. The newest rows, and the top rows that `ranking` finds,
//! suffice only if the conditions are known exactly. `partials` replaces rows by aggregates.
//!
//! All reads of one stream get the same rows. Where their needs differ much, `reads` gives each a stream of its own.
//! `dependencies` then narrows a large read by the rows of a small one.
//!
//! The plan also shows what joins need. `asof` narrows the right side of an `ASOF JOIN`, and `join_order` decides which
//! side of another join is kept in memory.

mod aggregation;
mod asof;
mod cells;
mod constant;
mod dependencies;
mod fields;
mod hazards;
mod join_order;
mod partials;
mod pattern;
mod plan;
mod ranking;
mod reads;
mod rows;
mod sets;
mod step;
mod subquery;
mod table_filters;
mod time;
mod value;
mod volatility;
mod zones;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_protocol::{EstimateRows, NewestRows, OpenScan, RowEstimate, ScanRange, Table, TopRows};
use sql_syntax::tokenize;

use self::aggregation::Aggregation;
pub(crate) use self::aggregation::Call;
pub use self::dependencies::RowProvider;
use self::dependencies::{Dependency, find_dependencies};
pub use self::hazards::Hazards;
use self::join_order::JoinSides;
use self::partials::PartialScan;
pub use self::partials::PartialTable;
pub(crate) use self::partials::partial_column_type;
use self::plan::Plan;
use self::ranking::Ranking;
pub use self::reads::Copies;
use self::reads::Read;
use self::rows::RowSet;
pub use self::table_filters::table_filters;
use self::value::Scope;
pub use self::volatility::ClockUse;
use crate::schema::FIRST_TEMPORARY_ID;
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
    /// Of `rows`, only those in all of these can match the rows of other reads. They do not depend on the clock.
    matches: Vec<RowSet>,
    /// Further rows.
    newest: Vec<Newest>,
    /// For each scan, the aggregation that consumes it, if partial aggregates could serve that.
    aggregations: Vec<Option<Aggregation>>,
    /// For each scan, the ranking that consumes it, if the top rows could serve that.
    rankings: Vec<Option<Ranking>>,
}

/// A scan of which only the newest rows that pass its filters matter.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Newest {
    rows: RowSet,
    count: u32,
}

impl TableScan {
    /// All scans of a table get the same rows, so the top rows suffice only if all rank them alike.
    fn top_rows(&self) -> Vec<TopRows> {
        match &self.rankings[..] {
            [Some(first), others @ ..]
                if others.iter().all(|other| other.as_ref() == Some(first)) =>
            {
                first.top.clone()
            }
            _ => Vec::new(),
        }
    }

    /// Asks for all rows of the scans that would do with their newest, unless `keeps` is true for them.
    fn expand_newest(&mut self, keeps: impl Fn(&Newest) -> bool) {
        for newest in self.newest.extract_if(.., |newest| !keeps(newest)) {
            self.rows = self.rows.union(&newest.rows);
        }
    }
}

/// What a statement needs. It needs all rows and columns of a table that is not listed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScanPlan {
    pub tables: BTreeMap<u32, TableScan>,
    pub clock: ClockUse,
    /// The plans of the scalar subqueries, and then that of the statement.
    plans: Vec<Plan>,
    /// The reads in those plans. There are none if they must not be narrowed one by one.
    reads: Vec<Read>,
    dependencies: Vec<Dependency>,
    copies: Copies,
    /// The names and types of the result's columns.
    result: Vec<(String, String)>,
    /// By the id of their partial table.
    partials: BTreeMap<u32, PartialScan>,
    /// For each join, its sides if they may be swapped.
    joins: Vec<Option<JoinSides>>,
    hazards: Hazards,
    /// Whether the scans turn -0.0 into 0.
    pub unites_zeros: bool,
    needs_no_rows: bool,
}

impl ScanPlan {
    /// A plan under which all tables are empty.
    #[must_use]
    pub fn without_rows() -> Self {
        Self {
            needs_no_rows: true,
            ..Self::default()
        }
    }

    #[must_use]
    pub fn hazards(&self) -> Hazards {
        // Only a statement without a plan has no columns.
        if self.result.is_empty() {
            Hazards::UNKNOWN
        } else {
            self.hazards
        }
    }

    /// Asks for the rows before `first_ns` and after 2105 among those that the statement needs of a table, if there can be any.
    #[must_use]
    pub fn distant_rows(&self, table_id: u32, first_ns: i64) -> Option<EstimateRows> {
        let request = self.request(table_id, Vec::new(), false)?;
        let newest = request.newest.iter().flat_map(|rows| &rows.ranges);
        let needed = (request.ranges.iter().chain(newest))
            .map(|range| RowSet::between(range.min_time.into(), range.max_time.into()));

        let distant = RowSet::between(i128::MIN, i128::from(first_ns) - 1)
            .union(&RowSet::between(time::DATE_TIME_END, i128::MAX));
        let ranges = RowSet::union_of_ranges(needed)
            .intersection(&distant)
            .into_ranges();
        (!ranges.is_empty()).then(|| EstimateRows {
            table_id: request.table_id,
            ranges,
            ..EstimateRows::default()
        })
    }

    /// The request for `columns` of a table, which must be ascending, or `None` if no rows are needed. `clock_ticked`
    /// tells whether the second has changed since planning began.
    #[must_use]
    pub fn request(
        &self,
        table_id: u32,
        columns: Vec<u32>,
        clock_ticked: bool,
    ) -> Option<OpenScan> {
        let Some(scan) = self.tables.get(&table_id) else {
            return (!self.needs_no_rows).then(|| self.request_all(table_id, columns));
        };

        let request = self.request_for(table_id, scan, columns, clock_ticked);
        (!request.ranges.is_empty() || !request.newest.is_empty()).then_some(request)
    }

    fn request_all(&self, table_id: u32, columns: Vec<u32>) -> OpenScan {
        OpenScan {
            table_id: self.source_id(table_id),
            columns,
            ranges: vec![ScanRange::ALL],
            ..OpenScan::default()
        }
    }

    /// The id of the table of which this one is a copy, or else its own.
    fn source_id(&self, table_id: u32) -> u32 {
        self.copies.get(&table_id).copied().unwrap_or(table_id)
    }

    fn request_for(
        &self,
        table_id: u32,
        scan: &TableScan,
        columns: Vec<u32>,
        clock_ticked: bool,
    ) -> OpenScan {
        let mut request = self.request_all(table_id, columns);
        let mut scan = scan.clone();

        // The node must count exactly the rows that will pass the filters.
        scan.expand_newest(|newest| !newest.rows.is_widened && !self.clock.is_read);
        if !self.clock.is_read {
            request.top = scan.top_rows();
        }
        let newest = scan.newest.into_iter().map(|newest| NewestRows {
            ranges: newest.rows.into_ranges(),
            count: newest.count,
        });
        request.newest = newest.filter(|rows| !rows.ranges.is_empty()).collect();

        let filtered = if !self.clock.is_read || !(clock_ticked || self.clock.has_fractions) {
            scan.rows
        } else if self.clock.is_irregular {
            RowSet::all()
        } else {
            scan.rows.without_upper_bounds()
        };
        let rows = scan
            .matches
            .iter()
            .fold(filtered, |rows, matching| rows.intersection(matching));
        // The node would apply them to the newest rows too, which another scan needs.
        if request.newest.is_empty() {
            request.fields = rows.field_conditions();
        }
        request.ranges = rows.into_ranges();

        if let Some(partial) = self.partials.get(&table_id) {
            partial.translate(&mut request);
        }
        request
    }

    fn add(&mut self, table_id: u32, scan: TableScan) {
        let united = self.tables.entry(table_id).or_default();
        united.columns.extend(scan.columns);
        united.placeholders.extend(scan.placeholders);
        united
            .placeholders
            .retain(|column| !united.columns.contains(column));
        united.rows = united.rows.union(&scan.rows);
        united.newest.extend(scan.newest);
        united.aggregations.extend(scan.aggregations);
        united.rankings.extend(scan.rankings);
    }

    fn merge(&mut self, other: Self) {
        self.hazards |= other.hazards;
        self.joins.extend(other.joins);
        self.plans.extend(other.plans);
        self.reads.extend(other.reads);
        for (table_id, scan) in other.tables {
            self.add(table_id, scan);
        }
    }
}

pub struct Planner<'a> {
    pub runner: &'a dyn QueryRunner,
    pub tables: &'a Tables,
    pub copies: &'a Copies,
    pub parameters: &'a BTreeMap<String, String>,
    /// Whether `session_timezone` is set, so that a time without a zone may not be UTC.
    pub has_session_zone: bool,
    /// Whether a subquery has settings of its own.
    pub has_nested_settings: bool,
    /// Plans columns only.
    pub all_rows: bool,
    /// Narrows reads even where that costs more than it saves.
    pub ignores_costs: bool,
    /// Whether the result tells how many rows there were before a limit or an aggregation.
    pub counts_rows: bool,
    /// The conditions that [`table_filters()`] has found.
    pub table_filters: &'a str,
    /// The time zones whose days earlier statements have found to begin on the hour.
    pub hourly_zones: &'a RefCell<BTreeSet<String>>,
    /// Asks the node.
    pub estimate: &'a dyn Fn(EstimateRows) -> Option<RowEstimate>,
}

impl Planner<'_> {
    #[must_use]
    pub fn plan(&self, query: &str) -> ScanPlan {
        if named_tables(self.tables, query, self.parameters).is_empty() {
            return ScanPlan::default();
        }

        let mut plan = self.plan_scans(query);
        zones::check_zones(&mut plan, self);
        plan
    }

    /// Plans a query that is known to read tables. Unlike [`Self::plan`], this does not check its time zones.
    #[must_use]
    pub fn plan_scans(&self, query: &str) -> ScanPlan {
        let text = self.with_filters(query);
        let narrows = !self.all_rows
            && !volatility::calls_volatile_function(&text)
            && !constant::has_name_like_constant(&text, self.parameters);
        let clock = ClockUse::from_query(&text);
        let planned =
            subquery::hide_scalars(self, query, narrows).and_then(|(query, mut scans)| {
                let plan = self.explain(&query)?;
                scans.merge(self.scans(&plan, &query, narrows)?);
                let is_fragile = |plan: &Plan| asof::has_asof_join_of_repeated_rows(plan.root());
                if scans.plans.iter().any(is_fragile) {
                    scans.reads.clear();
                }

                let columns = plan.result_columns();
                scans.result = columns.map(|(a, b)| (a.into(), b.into())).collect();

                // With an irregular clock, a source would be fetched without its conditions, and then read again with them.
                let may_depend = scans.reads.len() > 1 || !scans.joins.is_empty();
                if narrows && may_depend && !clock.is_irregular {
                    scans.dependencies = find_dependencies(&scans.plans, self.tables, &text);
                }
                Some(scans)
            });
        ScanPlan {
            clock,
            copies: self.copies.clone(),
            ..planned.unwrap_or_default()
        }
    }

    /// All text from which the plan of a query is made.
    fn with_filters(&self, query: &str) -> String {
        format!("{query}\n{}", self.table_filters)
    }

    fn explain(&self, query: &str) -> Option<Plan> {
        let settings = subquery::settings_clause(query);
        let sql = format!("EXPLAIN json = 1, actions = 1, header = 1 {query} {settings}");
        Plan::parse(&self.runner.query(&sql, None)?)
    }

    /// Returns `None` if the plan may not show every scan.
    fn scans(&self, plan: &Plan, query: &str, narrows: bool) -> Option<ScanPlan> {
        let mut scope = Scope::new(self.has_session_zone);
        scope.may_sort_nulls_first = ranking::has_nulls_first(query);
        let mut scans = plan.scans(self.tables, &mut scope)?;
        if narrows && scope.has_unknown_set {
            scope.sets = sets::identify(self, &self.with_filters(query));
            scans = plan.scans(self.tables, &mut scope)?;
        }
        scans.plans.push(plan.clone());
        scans.copies.clone_from(self.copies);
        if !narrows {
            scans.joins.fill(None);
            scans.reads.clear();
        }
        // Table filters would not apply to a partial table, which has another name. Cells assume that a time without
        // a zone is UTC.
        let may_aggregate =
            !self.counts_rows && !self.has_session_zone && self.table_filters.is_empty();
        for scan in scans.tables.values_mut() {
            scan.expand_newest(|_| narrows && !self.counts_rows);
            if !narrows {
                scan.rows = RowSet::all();
            }
            if !narrows || self.counts_rows {
                scan.rankings.fill(None);
            }
            if !narrows || !may_aggregate {
                scan.aggregations.fill(None);
            }
        }
        Some(scans)
    }
}

/// The ids of the tables whose names a query or its parameters have.
#[must_use]
pub fn named_tables(
    tables: &Tables,
    query: &str,
    parameters: &BTreeMap<String, String>,
) -> Vec<u32> {
    let names = tokenize(query).filter(is_name).map(|token| token.value());
    let names: BTreeSet<_> = names.chain(parameters.values().map(Into::into)).collect();
    (tables.values())
        .filter(|table| table.id < FIRST_TEMPORARY_ID && names.contains(table.name.as_str()))
        .map(|table| table.id)
        .collect()
}
