//! Plans the scans of a statement, and lets it read temporary tables where the node then has less to send.

use std::cell::RefCell;
use std::collections::BTreeSet;

use hyperbytedb_engine::pushdown::{Planner, ScanPlan, table_filters};
use hyperbytedb_engine::rewrite;
use hyperbytedb_engine::settings::{counts_rows, prevents_planning};
use hyperbytedb_engine::statement::Statement;
use sql_protocol::Run;

use super::catalog::Catalog;
use super::connection::Connection;
use super::control::Control;
use super::execute::check_read_only;
use super::runner::PlanningRunner;
use super::scans::Scans;

pub struct StatementPlanner<'a> {
    pub connection: &'a Connection,
    pub statement: &'a Statement<'a>,
    pub run: &'a Run,
    pub catalog: &'a mut Catalog,
    pub scans: &'a Scans,
    pub control: &'a Control,
    /// See [`Planner::hourly_zones`].
    pub hourly_zones: &'a RefCell<BTreeSet<String>>,
    /// See [`Planner::ignores_costs`].
    pub ignores_costs: bool,
}

/// A query and its plan.
struct Planned {
    query: String,
    plan: ScanPlan,
}

impl StatementPlanner<'_> {
    /// Returns the plan, and the text to run if that reads temporary tables.
    pub fn plan(mut self) -> Option<(ScanPlan, Option<String>)> {
        if self.statement.setting_names().any(prevents_planning) {
            return None;
        }
        let query = self.statement.query()?;

        let written = Planned {
            query: query.to_owned(),
            plan: self.with_planner(|planner| planner.plan(query))?,
        };
        let merging = self.merge_partials(&written).unwrap_or(written);
        let best = self.name_copies(&merging).unwrap_or(merging);

        let body = if best.query == query {
            None
        } else {
            Some(self.body(&best.query)?)
        };
        Some((best.plan, body))
    }

    fn merge_partials(&mut self, original: &Planned) -> Option<Planned> {
        let (query, partials) = rewrite::merge_partials(
            &original.query,
            &self.run.database,
            self.catalog.tables(),
            &original.plan,
            self.statement.is_standard,
            self.catalog.temporary_ids(),
        )?;
        for partial in &partials {
            self.catalog.add_temporary(partial.table.clone()).ok()?;
        }

        let plan = self
            .plan_again(&query)?
            .with_partials(&original.plan, &partials)?;
        Some(Planned { query, plan })
    }

    fn name_copies(&mut self, original: &Planned) -> Option<Planned> {
        let ids = self.with_planner(|planner| original.plan.tables_worth_copying(planner))?;
        if ids.is_empty() {
            return None;
        }

        let tables = self.catalog.tables();
        let (query, copies) = rewrite::name_copies(
            &original.query,
            &self.run.database,
            ids.iter()
                .filter_map(|id| tables.get(id))
                .map(AsRef::as_ref),
            self.catalog.temporary_ids(),
        )?;
        for copy in copies {
            self.catalog.add_copy(copy).ok()?;
        }

        let plan = self.plan_again(&query)?.with_copies(&original.plan)?;
        Some(Planned { query, plan })
    }

    fn plan_again(&self, query: &str) -> Option<ScanPlan> {
        // The text that runs must be a text that was checked.
        check_read_only(self.connection, &self.body(query)?).ok()?;
        self.with_planner(|planner| planner.plan_scans(query))
    }

    /// The statement's body with another query in place of its own.
    fn body(&self, query: &str) -> Option<String> {
        let start = self.statement.body.strip_suffix(self.statement.query()?)?;
        Some(format!("{start}{query}"))
    }

    /// Returns `None` if the statement has table filters that cannot be planned.
    fn with_planner<T>(&self, action: impl FnOnce(&Planner<'_>) -> T) -> Option<T> {
        let statement = self.statement;
        Some(action(&Planner {
            runner: &PlanningRunner {
                connection: self.connection,
                scans: self.scans,
                catalog: self.catalog,
            },
            tables: self.catalog.tables(),
            copies: self.catalog.copies(),
            parameters: &self.run.parameters,
            has_session_zone: statement
                .setting_names()
                .any(|name| name == "session_timezone"),
            has_nested_settings: !statement.nested_settings.is_empty(),
            all_rows: self.run.skip_pushdown,
            ignores_costs: self.ignores_costs,
            counts_rows: statement.setting_names().any(counts_rows),
            table_filters: &table_filters(statement)?,
            hourly_zones: self.hourly_zones,
            estimate: &|request| self.control.estimate_rows(request).ok(),
        }))
    }
}
