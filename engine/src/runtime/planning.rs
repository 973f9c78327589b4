//! Plans the scans of a statement, and lets it read temporary tables where the node then has less to send.

use hyperbytedb_engine::pushdown::{Planner, ScanPlan};
use hyperbytedb_engine::rewrite;

use super::catalog::Catalog;
use super::execute::check_read_only;
use super::runner::{PlanningRunner, Session};

pub struct StatementPlanner<'a> {
    pub session: Session<'a>,
    pub catalog: &'a mut Catalog,
}

/// A query and its plan.
struct Planned {
    query: String,
    plan: ScanPlan,
}

impl StatementPlanner<'_> {
    /// Returns the plan, and the text to run if that reads temporary tables.
    pub fn plan(mut self) -> Option<(ScanPlan, Option<String>)> {
        let query = self.session.statement.query()?;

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
            &self.session.run.database,
            self.catalog.tables(),
            &original.plan,
            self.session.statement.is_standard,
            self.catalog.temporary_ids(),
        )?;
        if self.with_planner(|planner| original.plan.reads_few_rows(planner))? {
            return None;
        }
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
            &self.session.run.database,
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
        check_read_only(self.session.connection, &self.body(query)?).ok()?;
        self.with_planner(|planner| planner.plan_scans(query))
    }

    /// The statement's body with another query in place of its own.
    fn body(&self, query: &str) -> Option<String> {
        let start = self
            .session
            .statement
            .body
            .strip_suffix(self.session.statement.query()?)?;
        Some(format!("{start}{query}"))
    }

    fn with_planner<T>(&self, action: impl FnOnce(&Planner<'_>) -> T) -> Option<T> {
        let runner = PlanningRunner {
            session: self.session,
            catalog: self.catalog,
            is_rehearsal: false,
        };
        runner.with_planner(action)
    }
}
