//! Runs the queries with which a statement is rewritten and planned.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use hyperbytedb_engine::error::{code, engine_error, is_type_error, may_depend_on_rows};
use hyperbytedb_engine::pushdown::{Planner, QueryRunner, ScanPlan, table_filters};
use hyperbytedb_engine::rewrite::Analyzer;
use hyperbytedb_engine::settings::{counts_rows, prevents_planning};
use hyperbytedb_engine::statement::{Statement, inspected_query};
use sql_protocol::{EngineError, Run, Table};

use super::catalog::Catalog;
use super::connection::Connection;
use super::control::Control;
use super::scans::{Scans, current_second};

/// What the planning of all statements has in common.
pub struct Shared {
    scans: Arc<Scans>,
    control: Arc<Control>,
    /// See [`Planner::hourly_zones`].
    hourly_zones: RefCell<BTreeSet<String>>,
    /// See [`Planner::ignores_costs`].
    ignores_costs: bool,
}

impl Shared {
    pub fn new(scans: Arc<Scans>, control: Arc<Control>, ignores_costs: bool) -> Self {
        Self {
            scans,
            control,
            hourly_zones: RefCell::default(),
            ignores_costs,
        }
    }

    pub fn session<'a>(
        &'a self,
        connection: &'a Connection,
        statement: &'a Statement<'a>,
        run: &'a Run,
    ) -> Session<'a> {
        Session {
            connection,
            statement,
            run,
            shared: self,
        }
    }
}

/// What the queries about one statement have in common.
#[derive(Clone, Copy)]
pub struct Session<'a> {
    pub connection: &'a Connection,
    pub statement: &'a Statement<'a>,
    pub run: &'a Run,
    shared: &'a Shared,
}

pub struct PlanningRunner<'a> {
    pub session: Session<'a>,
    pub catalog: &'a Catalog,
    /// Whether type errors are expected. They are then not put down to the empty tables.
    pub is_rehearsal: bool,
}

impl PlanningRunner<'_> {
    /// The query may read the rows that `plan` describes. Also returns whether it has begun to.
    fn run(&self, sql: &str, plan: Option<&ScanPlan>) -> (Result<String, EngineError>, bool) {
        let scans = &self.session.shared.scans;
        if let Some(plan) = plan {
            scans.allow(plan.clone(), current_second());
        }

        let result = self.session.connection.query(sql);
        let has_read = scans.has_begun();
        match scans.finish() {
            Some(failure) => (Err(scan_error(failure)), has_read),
            None => (result, has_read),
        }
    }

    /// Returns `None` if the statement has settings or table filters that cannot be planned.
    pub fn with_planner<T>(&self, action: impl FnOnce(&Planner<'_>) -> T) -> Option<T> {
        let Session {
            statement,
            run,
            shared,
            ..
        } = self.session;
        if statement.setting_names().any(prevents_planning) {
            return None;
        }

        Some(action(&Planner {
            runner: self,
            tables: self.catalog.tables(),
            copies: self.catalog.copies(),
            parameters: &run.parameters,
            has_session_zone: statement
                .setting_names()
                .any(|name| name == "session_timezone"),
            has_nested_settings: !statement.nested_settings.is_empty(),
            all_rows: run.skip_pushdown,
            ignores_costs: shared.ignores_costs,
            counts_rows: statement.setting_names().any(counts_rows),
            table_filters: &table_filters(statement)?,
            hourly_zones: &shared.hourly_zones,
            estimate: &|request| shared.control.estimate_rows(request).ok(),
        }))
    }
}

impl Analyzer for PlanningRunner<'_> {
    fn answer(&self, sql: &str) -> Option<String> {
        self.query(sql, None)
    }

    fn analyze(&self, sql: &str) -> Result<String, EngineError> {
        // ClickHouse runs scalar subqueries even to analyze a statement, and one may divide by a count.
        let (result, has_read) = self.run(sql, Some(&ScanPlan::without_rows()));
        let needs_rows = result.as_ref().is_err_and(|error| {
            has_read && may_depend_on_rows(error) && !(self.is_rehearsal && is_type_error(error))
        });
        if !needs_rows {
            return result;
        }

        let plan =
            inspected_query(sql).and_then(|it| self.with_planner(|planner| planner.plan(it)));
        self.run(sql, Some(&plan.unwrap_or_default())).0
    }

    fn table(&self, database: Option<&str>, name: &str) -> Option<&Table> {
        let database = database.unwrap_or(&self.session.run.database);
        let mut tables = self.catalog.tables().values().map(AsRef::as_ref);
        tables.find(|table: &&Table| table.name == name && table.database == database)
    }

    fn aggregate_functions(&self) -> Result<&BTreeSet<String>, EngineError> {
        self.catalog.aggregate_functions()
    }
}

impl QueryRunner for PlanningRunner<'_> {
    fn query(&self, sql: &str, scans: Option<&ScanPlan>) -> Option<String> {
        self.run(sql, scans).0.ok()
    }
}

pub fn scan_error(cause: impl Display) -> EngineError {
    engine_error(
        code::CANNOT_READ_ALL_DATA,
        format!("cannot read rows from the node: {cause}"),
    )
}
