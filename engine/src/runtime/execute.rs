//! Runs one statement: checks and rewrites it, plans its scans and forwards its result. Each gets a new connection, so
//! that no setting outlives it.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use arrow_array::RecordBatch;
use chdb_rust::admin::QueryClass;
use hyperbytedb_engine::addresses;
use hyperbytedb_engine::equivalents::name_equivalents;
use hyperbytedb_engine::error::{self, code, engine_error, read_only};
use hyperbytedb_engine::parameters;
use hyperbytedb_engine::pushdown::{RowProvider, ScanPlan, named_tables};
use hyperbytedb_engine::rewrite::{
    self, Analyzer, AsofRemedy, Circumstances, Corrections, Rewritten,
};
use hyperbytedb_engine::settings::{JOIN_ALGORITHM, fixes_join_order, limits_result};
use hyperbytedb_engine::statement::{Statement, lists_databases};
use sql_protocol::{Done, EngineError, EstimateRows, OpenScan, RowEstimate, Run, Start};
use sql_syntax::tokenize;
use sql_syntax::{StatementParts, quote_string};

use super::attempt::{Attempt, Planning};
use super::catalog::{Catalog, FALLBACK_DATABASE};
use super::connection::Connection;
use super::control::Control;
use super::planning::StatementPlanner;
use super::runner::{PlanningRunner, Shared, scan_error};
use super::scans::{Scans, current_second};
use super::{output, spill, system_error};

pub struct Executor {
    start: Start,
    control: Arc<Control>,
    catalog: Catalog,
    scans: Arc<Scans>,
    shared: Shared,
    /// See [`Circumstances::has_distant_points`]. It is known once the running statement has been planned.
    has_distant_points: bool,
}

impl Executor {
    pub fn new(start: Start, control: Arc<Control>, catalog: Catalog, scans: Arc<Scans>) -> Self {
        Self {
            shared: Shared::new(scans.clone(), control.clone(), start.ignore_costs),
            start,
            control,
            catalog,
            scans,
            has_distant_points: false,
        }
    }

    pub fn execute(&mut self, mut run: Run) -> Done {
        let applied = self.catalog.apply(run.changes.take().unwrap_or_default());
        let must_restart = applied.is_err();
        self.has_distant_points = false;
        let result = applied.and_then(|()| {
            run.parameters = parameters::prepare(&run.text, &run.parameters)?;
            self.run(&run)
        });
        self.scans.finish();
        let must_restart = self.catalog.drop_temporary().is_err() || must_restart;
        Done {
            rows: *result.as_ref().unwrap_or(&0),
            error: result.err().map(|error| self.reword(error, &run)),
            must_restart,
        }
    }

    fn run(&mut self, run: &Run) -> Result<u64, EngineError> {
        let is_standard = Statement::parse(run).is_ok_and(|statement| statement.is_standard);
        let Some(text) = rewrite::enclose_set_operations(&run.text).filter(|_| is_standard) else {
            return self.run_with_corrections(run);
        };

        let enclosed = Run {
            text,
            ..run.clone()
        };
        self.run_with_corrections(&enclosed).or_else(|error| {
            if error.code == code::SYNTAX_ERROR {
                // Its position must be one in the user's text.
                check_read_only(&self.connect(run)?, &run.text)?;
            }
            Err(rewrite::explain_enclosed_error(error, &run.text))
        })
    }

    fn run_with_corrections(&mut self, run: &Run) -> Result<u64, EngineError> {
        let mut error = match self.attempt_with_corrections(run)? {
            Attempt::LacksAsofEquality(error) => error,
            other => return other.into_result(),
        };

        let quote_original = |error| error::quote_original(error, &run.text);
        for remedied in with_asof_remedies(run) {
            match self
                .attempt_with_corrections(&remedied)
                .map_err(quote_original)?
            {
                Attempt::ExceedsHashJoin(cause) => error = quote_original(cause),
                other => return other.into_result().map_err(quote_original),
            }
        }
        Err(error)
    }

    fn attempt_with_corrections(&mut self, run: &Run) -> Result<Attempt, EngineError> {
        let attempt = self.attempt(run, &Corrections::new())?;
        if let Attempt::TypeError(_, made) = &attempt
            && let Some(faulty) =
                rewrite::faulty_corrections(made, |dropped| self.rehearse(run, dropped).err())
        {
            return self.attempt(run, &faulty);
        }

        Ok(attempt)
    }

    fn attempt(&mut self, run: &Run, dropped: &Corrections) -> Result<Attempt, EngineError> {
        let (first_error, planning) = match self.attempt_once(run, dropped, Planning::Full)? {
            Attempt::Misplanned(error, planning) => (error, planning),
            other => return Ok(other),
        };

        match self.attempt_once(run, dropped, planning) {
            // The written order is likely to be too large, which must not hide a mistake in the statement.
            Err(error)
                if planning == Planning::WithoutSwap
                    && error.code == code::MEMORY_LIMIT_EXCEEDED =>
            {
                Err(first_error)
            }
            other => other,
        }
    }

    /// Plans the statement without the `dropped` corrections, and runs only its scalar subqueries.
    fn rehearse(&mut self, run: &Run, dropped: &Corrections) -> Result<(), EngineError> {
        let mut connection = self.connect(run)?;
        let statement = Statement::parse(run)?;
        self.configure(&mut connection, &statement, run, dropped)?;

        let rewritten = self.rewrite(&connection, &statement, run, dropped, true)?;
        let rewritten = self.checked(&connection, &statement, rewritten.text)?;
        let body = rewritten.as_deref().unwrap_or(statement.body);
        let sql = if statement.is_query() {
            format!("EXPLAIN PIPELINE {}", body.trim_end_matches(','))
        } else {
            body.to_owned()
        };

        let runner = self.runner(&connection, &statement, run, true);
        runner.analyze(&sql).map(drop)
    }

    /// Gives the connection the statement's parameters, and those of its settings that apply to planning.
    fn configure(
        &self,
        connection: &mut Connection,
        statement: &Statement<'_>,
        run: &Run,
        dropped: &Corrections,
    ) -> Result<(), EngineError> {
        connection.bind(&run.parameters);

        let implied = rewrite::implied_settings(statement, dropped, self.has_distant_points);
        let own = (statement.settings.iter()).filter(|setting| !limits_result(&setting.name));
        connection.set(implied.iter().chain(own))
    }

    fn connect(&mut self, run: &Run) -> Result<Connection, EngineError> {
        let is_checked = !self.start.skip_statement_checks;
        self.catalog.connect(current_database(run), is_checked)
    }

    fn attempt_once(
        &mut self,
        run: &Run,
        dropped: &Corrections,
        planning: Planning,
    ) -> Result<Attempt, EngineError> {
        let is_checked = !self.start.skip_statement_checks;
        let mut connection = self.connect(run)?;
        if is_checked {
            check_read_only(&connection, &run.text)?;
        } else if connection.classify(&run.text)?.class != QueryClass::ReadOnly {
            return connection
                .execute(&run.text)
                .map(|rows| Attempt::Finished { rows });
        }
        let statement = Statement::parse(run)?;
        if is_checked {
            self.check_parts(&connection, &statement, run)?;
        }
        if lists_databases(&run.text) {
            self.catalog
                .hide_internal_databases(current_database(run))?;
        }
        self.configure(&mut connection, &statement, run, dropped)?;

        let rewritten = self.rewrite(&connection, &statement, run, dropped, false)?;
        self.plan_and_run(connection, statement, rewritten, run, dropped, planning)
    }

    fn plan_and_run(
        &mut self,
        connection: Connection,
        statement: Statement<'_>,
        Rewritten { text, corrections }: Rewritten,
        run: &Run,
        dropped: &Corrections,
        planning: Planning,
    ) -> Result<Attempt, EngineError> {
        let rewritten = match self.checked(&connection, &statement, text) {
            Err(error) if error::is_type_error(&error) => {
                return Ok(Attempt::TypeError(error, corrections));
            }
            other => other?,
        };
        let original = statement.body;
        let statement = Statement {
            body: rewritten.as_deref().unwrap_or(original),
            ..statement
        };

        let planned_at = current_second();
        let (mut plan, planned_body) = (planning != Planning::Off)
            .then(|| self.plan(&connection, &statement, run))
            .flatten()
            .unwrap_or_default();
        if !self.has_distant_points && self.narrows_distant_points(&statement, run, &plan)? {
            self.has_distant_points = true;
            drop(connection);
            return self.attempt_once(run, dropped, planning);
        }
        let statement = Statement {
            body: planned_body.as_deref().unwrap_or(statement.body),
            ..statement
        };
        let corrected = self.correct_planned(&connection, &statement, run, &mut plan)?;
        let statement = Statement {
            body: corrected.as_deref().unwrap_or(statement.body),
            ..statement
        };
        let fitted = self.fit_to_format(&connection, &statement, run)?;
        let statement = Statement {
            body: fitted.as_deref().unwrap_or(statement.body),
            ..statement
        };
        connection
            .set((statement.settings.iter()).filter(|setting| limits_result(&setting.name)))?;

        let is_swapped =
            planning == Planning::Full && self.order_join(&connection, &statement, &plan)?;
        // This comes last, since any other query would close the scans that it opens.
        if !statement.setting_names().any(fixes_join_order) {
            plan.narrow_dependent_reads(self, self.start.ignore_costs);
        }

        let planned_tables: Vec<u32> = plan.tables.keys().copied().collect();
        self.scans.allow(plan, planned_at);
        if statement.explains_plan() {
            for table in planned_tables
                .iter()
                .filter_map(|id| self.catalog.tables().get(id))
            {
                self.scans.touch(table).map_err(scan_error)?;
            }
        }
        let sql = statement.with_output_clause(&output::clause(&run.format));
        let may_be_repeated = is_swapped || error::has_asof_join(original);
        let execute = || {
            output::forward(&self.control, &run.format, may_be_repeated, move || {
                connection.execute(&sql)
            })
        };
        let (result, bytes) = spill::watch(&self.control, &self.start, execute)
            .flatten()
            .map_err(|error| system_error("forward the result", error))?;
        // Whatever chDB has made of it, a scan that failed fails the statement.
        if let Some(failure) = self.scans.finish() {
            return Err(scan_error(failure));
        }
        let error = match result {
            Ok(rows) => return Ok(Attempt::Finished { rows }),
            Err(error) if statement.body != original => error::quote_original(error, original),
            Err(error) => error,
        };
        if bytes > 0 {
            return Err(error);
        }
        let has_plan = !planned_tables.is_empty();
        Attempt::after_error(error, original, corrections, has_plan, is_swapped)
    }

    fn rewrite(
        &self,
        connection: &Connection,
        statement: &Statement<'_>,
        run: &Run,
        dropped: &Corrections,
        is_rehearsal: bool,
    ) -> Result<Rewritten, EngineError> {
        let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
        let circumstances = Circumstances {
            parameters: &run.parameters,
            now: i64::try_from(elapsed.unwrap_or_default().as_nanos()).unwrap_or(i64::MAX),
            dropped,
            has_distant_points: self.has_distant_points,
            is_rehearsal,
        };
        let runner = self.runner(connection, statement, run, is_rehearsal);
        rewrite::rewrite(statement, &circumstances, &runner)
    }

    /// Lets the statement's join keep its left side in memory, if that is the smaller one. Returns true if it does.
    fn order_join(
        &self,
        connection: &Connection,
        statement: &Statement<'_>,
        plan: &ScanPlan,
    ) -> Result<bool, EngineError> {
        if statement.setting_names().any(fixes_join_order) {
            return Ok(false);
        }
        let Some(settings) = plan.swap_settings(|request| self.control.estimate_rows(request).ok())
        else {
            return Ok(false);
        };

        connection.set(settings.iter())?;
        Ok(true)
    }

    /// Returns true if the statement converts or rounds times, and may read one that would wrap around.
    fn narrows_distant_points(
        &self,
        statement: &Statement<'_>,
        run: &Run,
        plan: &ScanPlan,
    ) -> Result<bool, EngineError> {
        let first_ns = rewrite::first_narrow_time(statement, &run.parameters);
        let Some(first_ns) = first_ns.filter(|_| statement.is_standard) else {
            return Ok(false);
        };

        let mut tables: Vec<_> = plan.tables.keys().copied().collect();
        if tables.is_empty() {
            tables = named_tables(self.catalog.tables(), statement.body, &run.parameters);
        }
        for request in tables
            .into_iter()
            .filter_map(|id| plan.distant_rows(id, first_ns))
        {
            let estimate = self.control.estimate_rows(request).map_err(scan_error)?;
            if estimate.rows > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn correct_planned(
        &self,
        connection: &Connection,
        statement: &Statement<'_>,
        run: &Run,
        plan: &mut ScanPlan,
    ) -> Result<Option<String>, EngineError> {
        if !statement.is_standard {
            return Ok(None);
        }

        plan.unites_zeros = plan.hazards().has_float_keys;
        let runner = self.runner(connection, statement, run, false);
        let corrected = rewrite::correct_planned(statement, plan.hazards(), &runner)?;
        self.checked(connection, statement, corrected)
    }

    fn fit_to_format(
        &self,
        connection: &Connection,
        statement: &Statement<'_>,
        run: &Run,
    ) -> Result<Option<String>, EngineError> {
        let fitted = if run.cast_to_timestamps && statement.is_query() {
            let runner = self.runner(connection, statement, run, false);
            rewrite::cast_to_timestamps(statement.body, &runner)
        } else {
            addresses::guard_raw_result(statement, &run.format)
        };
        self.checked(connection, statement, fitted)
    }

    /// The text that runs must be a text that was checked.
    fn checked(
        &self,
        connection: &Connection,
        statement: &Statement<'_>,
        rewritten: Option<String>,
    ) -> Result<Option<String>, EngineError> {
        if !self.start.skip_statement_checks
            && let Some(body) = rewritten.as_deref()
        {
            check_read_only(connection, body)?;
            let statement = Statement {
                body,
                ..statement.clone()
            };
            statement.refuse_file_functions()?;
        }
        Ok(rewritten)
    }

    fn runner<'a>(
        &'a self,
        connection: &'a Connection,
        statement: &'a Statement<'a>,
        run: &'a Run,
        is_rehearsal: bool,
    ) -> PlanningRunner<'a> {
        PlanningRunner {
            session: self.shared.session(connection, statement, run),
            catalog: &self.catalog,
            is_rehearsal,
        }
    }

    fn check_parts(
        &mut self,
        connection: &Connection,
        statement: &Statement<'_>,
        run: &Run,
    ) -> Result<(), EngineError> {
        if statement.body.len() < run.text.trim_end().len() {
            check_read_only(connection, statement.body)?;
        }
        statement.refuse_file_functions()?;
        statement.refuse_sampling()?;
        addresses::refuse_raw_rows(statement, run.parameters.values())?;
        if !statement.nested_settings.is_empty() {
            let mut scratch = self.catalog.connect("system", true)?;
            scratch.bind(&run.parameters);
            // One at a time, or a later value would hide an earlier one.
            for setting in &statement.nested_settings {
                scratch.set(std::iter::once(setting))?;
            }
        }
        Ok(())
    }

    fn plan(
        &mut self,
        connection: &Connection,
        statement: &Statement<'_>,
        run: &Run,
    ) -> Option<(ScanPlan, Option<String>)> {
        let planner = StatementPlanner {
            session: self.shared.session(connection, statement, run),
            catalog: &mut self.catalog,
        };
        planner.plan()
    }

    /// Removes what the user did not write, and adds the next step.
    fn reword(&self, error: EngineError, run: &Run) -> EngineError {
        let error = error::explain_checked_cast(error, &run.text);
        let explained = error::explain_cause(error, &self.start);
        let asof_advice = error::advice_on_asof_join(&explained, &run.text);

        let is_about_times = error::is_type_error(&explained) && explained.message.contains("Date");

        let EngineError { code, mut message } = explained;
        message = message.replace(&format!(" {}", output::clause(&run.format)), "");
        if let Ok(directory) = std::env::current_dir() {
            message = message.replace(&format!("{}/", directory.display()), "");
        }
        if let Some(advice) = asof_advice {
            message = format!("{message}; {advice}");
        }
        if self.has_distant_points && is_about_times {
            message = format!("{message}; {}", error::WIDE_TIMES_ADVICE);
        }
        if code == code::MEMORY_LIMIT_EXCEEDED && rewrite::has_exact_quantile(&run.text) {
            message = format!("{message}; {}", error::QUANTILE_MEMORY_ADVICE);
        }
        if code == code::UNKNOWN_TABLE && run.database.is_empty() {
            message = message.replace(&format!("{FALLBACK_DATABASE}."), "");
            message.push_str(". No database is selected: choose one, or write database.table");
        }
        name_equivalents(EngineError { code, message }, &run.text)
    }
}

impl RowProvider for Executor {
    fn estimate(&self, request: EstimateRows) -> Option<RowEstimate> {
        self.control.estimate_rows(request).ok()
    }

    fn fetch(&self, request: OpenScan, rows_max: u64) -> Option<Vec<RecordBatch>> {
        self.scans.prefetch(request, rows_max)
    }
}

/// The same request in the forms that run an `ASOF JOIN` without an equality; none if the user has chosen an algorithm.
fn with_asof_remedies(run: &Run) -> Vec<Run> {
    let Ok(statement) = Statement::parse(run) else {
        return Vec::new();
    };
    if statement.setting_names().any(|name| name == JOIN_ALGORITHM) {
        return Vec::new();
    }

    let apply = |remedy| {
        let mut remedied = run.clone();
        match remedy {
            AsofRemedy::ConstantKeys(text) => remedied.text = text,
            AsofRemedy::Algorithms(algorithms) => {
                remedied
                    .settings
                    .insert(JOIN_ALGORITHM.into(), algorithms.into());
            }
        }
        remedied
    };
    let end = tokenize(&run.text).find(|token| token.is_symbol(';'));
    let body = &run.text[..end.map_or(run.text.len(), |semicolon| semicolon.offset)];
    rewrite::asof_remedies(body)
        .into_iter()
        .map(apply)
        .collect()
}

fn current_database(run: &Run) -> &str {
    match run.database.as_str() {
        // The current database must exist, and so would be listed.
        "" if lists_databases(&run.text) => "system",
        "" => FALLBACK_DATABASE,
        database => database,
    }
}

/// Accepts one statement that only reads. This runs none of the text.
pub fn check_read_only(connection: &Connection, text: &str) -> Result<(), EngineError> {
    let analysis = connection.classify(text)?;
    match analysis.class {
        QueryClass::ReadOnly if analysis.statement_count == 1 => Ok(()),
        QueryClass::ReadOnly | QueryClass::Unknown => Err(syntax_error(connection, text)),
        _ => Err(read_only(
            "only SELECT, SHOW, DESCRIBE, EXISTS and EXPLAIN are accepted, without INTO OUTFILE",
        )),
    }
}

/// Finds out why `text` is not one statement, which the classification does not tell.
fn syntax_error(connection: &Connection, text: &str) -> EngineError {
    if let Err(error) = StatementParts::split(text) {
        return engine_error(code::SYNTAX_ERROR, error.to_string());
    }
    match connection.query(&format!("SELECT formatQuery({})", quote_string(text))) {
        Err(error) => error::locate_syntax_error(&error, text),
        Ok(_) => read_only("send one SELECT, SHOW, DESCRIBE, EXISTS or EXPLAIN per request"),
    }
}
