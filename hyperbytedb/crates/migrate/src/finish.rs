//! `migrate status`, `migrate finish` and `migrate cancel`.

use std::time::{Duration, Instant};

use clap::Args;
use client::connection::{ConnectionError, HttpSession};
use client::output::{CommandError, PartialFailure, format_count, format_time, print, warn};
use client::rows::query_rows;
use influxql::ast::{CreateContinuousQuery, MeasurementName, Source, Statement};
use influxql::{parse_statement, quote_ident};
use migration_protocol::CloseRequest;

use super::node_api::NodeApi;
use super::run::now_ns;
use super::state::{MigrationReport, ReportEntry, StateWriter};
use super::{StateFileArgs, TargetOptions, report};

/// How much earlier backfills start. The snapshot time of a data directory is set a few minutes after InfluxDB's last
/// write, and the margin covers that difference.
const BACKFILL_MARGIN_NS: i64 = 600_000_000_000;
/// How long to wait for backfills that make no progress.
const BACKFILL_STALL_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Args)]
pub struct StatusCommand {
    #[command(flatten)]
    file: StateFileArgs,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Args)]
pub struct FinishCommand {
    #[command(flatten)]
    file: StateFileArgs,
    #[command(flatten)]
    target: TargetOptions,
    /// Finish even if the last run was incomplete, InfluxDB has forwarded writes since, or a continuous query fails
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Clone, Args)]
pub struct CancelCommand {
    #[command(flatten)]
    target: TargetOptions,
}

impl StatusCommand {
    pub fn show(&self) -> Result<(), CommandError> {
        report::print_report(&MigrationReport::read(&self.file.state)?, self.json);
        Ok(())
    }
}

impl CancelCommand {
    pub fn run(&self) -> Result<(), CommandError> {
        let mut api = NodeApi::new(&self.target.connection())?;
        api.status(None)?;
        api.call::<()>("close", &CloseRequest { is_finished: false })?;
        print(
            "migration cancelled; copied data is kept and is now treated as written on this node\n",
        );
        Ok(())
    }
}

impl FinishCommand {
    /// Every step is idempotent. A failed attempt leaves the migration open, so that it can be retried.
    pub fn run(&self) -> Result<(), CommandError> {
        let mut state = self
            .file
            .state
            .exists()
            .then(|| StateWriter::resume(&self.file.state))
            .transpose()?;
        let mut connection = self.target.connection();
        if let Some(endpoints) = state
            .as_ref()
            .and_then(|state| state.report.endpoints.as_ref())
            && self.target.to.is_none()
        {
            connection = connection.with_url(endpoints.to.parse()?);
        }
        let mut api = NodeApi::new(&connection)?;
        let status = api.status(None)?;
        let mut failures = Vec::new();
        match &state {
            _ if status.is_open() => failures = self.finish_on_node(&mut api, &status)?,
            // The runs were made by an older release, so the node has no record of them.
            Some(state) if status.opened_ns.is_none() => {
                let results = state
                    .report
                    .postponed
                    .iter()
                    .map(|statement| query_rows(&mut api.session, statement));
                failures.extend(results.filter_map(|result| Some(redact(&result.err()?))));
            }
            Some(state) if state.report.finished.is_some() => {}
            _ => {
                return Err(
                    format!("no migration is open on {}", connection.redacted_url()).into(),
                );
            }
        }
        failures.iter().for_each(|failure| warn(failure));
        if !failures.is_empty() {
            let advice = if self.force {
                "finished without them"
            } else {
                "fix the errors and retry, or add --force"
            };
            return Err(PartialFailure(format!(
                "{} failed; {advice}",
                format_count(failures.len() as u64, "step")
            ))
            .into());
        }
        if let Some(state) = &mut state {
            state.add(ReportEntry::Finished(now_ns()))?;
        }
        print("migration finished\n");
        Ok(())
    }

    /// Starts the continuous queries and closes the migration. Returns the errors of the queries that failed.
    fn finish_on_node(
        &self,
        api: &mut NodeApi,
        status: &migration_protocol::MigrationStatus,
    ) -> Result<Vec<String>, CommandError> {
        let blockers: Vec<String> = api.call("obstacles", &())?;
        blockers.iter().for_each(|blocker| warn(blocker));
        if !blockers.is_empty() && !self.force {
            return Err(
                "stop InfluxDB and run `hyperbytedb migrate run` one last time, or add --force"
                    .into(),
            );
        }
        for (name, database) in &status.databases {
            let Some(run) = database.run.filter(|_| !database.is_dropped_by_client) else {
                continue;
            };
            if !run.is_from_directory {
                let as_of = format_time(run.as_of_ns);
                warn(&format!(
                    "note: {name:?} matches InfluxDB as of {as_of}; later changes in InfluxDB are not migrated"
                ));
            }
            if run.is_partial {
                warn(&format!(
                    "note: only the selected policies and time range of {name:?} are migrated"
                ));
            }
        }
        let failures = start_continuous_queries(&mut api.session, status)?;
        if failures.is_empty() || self.force {
            api.call::<()>("close", &CloseRequest { is_finished: true })?;
        }
        Ok(failures)
    }
}

fn redact(error: &ConnectionError) -> String {
    observability::secrets::redact_urls_in(&error.to_string())
}

/// Creates the continuous queries, and backfills the period in which InfluxDB received only some writes, or none.
fn start_continuous_queries(
    session: &mut HttpSession,
    status: &migration_protocol::MigrationStatus,
) -> Result<Vec<String>, CommandError> {
    let databases = status
        .databases
        .values()
        .filter(|database| !database.is_dropped_by_client);
    let databases: Vec<_> = databases
        .filter(|database| database.run.is_some())
        .collect();
    // Start from the earliest time of all databases: a query may read any of them, and clients may have been writing to
    // each one since it was created.
    let times = databases
        .iter()
        .flat_map(|database| [database.created_ns, database.run.map(|run| run.as_of_ns)]);
    let since_ns = times
        .flatten()
        .chain(status.opened_ns)
        .min()
        .unwrap_or_else(now_ns)
        - BACKFILL_MARGIN_NS;
    let (mut failures, mut created) = (Vec::new(), Vec::new());
    for statement in databases.iter().flat_map(|database| &database.queries) {
        match (query_rows(session, statement), parse_statement(statement)) {
            (Ok(_), Ok(Statement::CreateContinuousQuery(query))) => created.push(query),
            (Ok(_), _) => {}
            (Err(error), _)
                if error
                    .to_string()
                    .ends_with("continuous query already exists") =>
            {
                warn(&format!(
                    "a client already created a different query with this name, which is kept: {statement}"
                ));
            }
            (Err(error), _) => failures.push(redact(&error)),
        }
    }
    let created_count = created.len();
    created.retain(CreateContinuousQuery::aggregates_by_time);
    // A backfill waits only for backfills that already exist, so start a query before those that read its output.
    let mut pending: Vec<&CreateContinuousQuery> = created.iter().collect();
    while !pending.is_empty() {
        let is_blocked = |query: &CreateContinuousQuery| {
            pending
                .iter()
                .any(|other| *other != query && writes_input_for(other, query))
        };
        let (mut blocked, mut ready): (Vec<_>, Vec<_>) =
            pending.iter().partition(|query| is_blocked(query));
        if ready.is_empty() {
            ready = std::mem::take(&mut blocked);
        }
        for query in ready {
            let error = query_rows(session, &backfill_statement(query, since_ns))
                .err()
                .map(|error| redact(&error));
            // Ignore a backfill that an interrupted `finish` has already started.
            failures.extend(error.filter(|error| !error.contains("is being backfilled already")));
        }
        pending = blocked;
    }
    failures.extend(wait_for_backfills(session, &created)?);
    print(&format!(
        "continuous queries: {created_count} created, {} backfilled\n",
        created.len()
    ));
    Ok(failures)
}

/// Returns true if `reader` may read what `writer` writes. Stored queries always name the database and the policy.
fn writes_input_for(writer: &CreateContinuousQuery, reader: &CreateContinuousQuery) -> bool {
    let Some(target) = &writer.select.target else {
        return false;
    };
    reader.select.sources.iter().any(|source| match source {
        Source::Measurement(source) => {
            (&source.database, &source.retention_policy)
                == (&target.database, &target.retention_policy)
                && (source.name == target.name
                    || !matches!(
                        (&source.name, &target.name),
                        (MeasurementName::Name(_), MeasurementName::Name(_))
                    ))
        }
        Source::Subquery(_) => true,
    })
}

fn backfill_statement(query: &CreateContinuousQuery, since_ns: i64) -> String {
    let resample = query
        .resample_for
        .map(|period| format!(" - {period}"))
        .unwrap_or_default();
    format!(
        "BACKFILL CONTINUOUS QUERY {} ON {} WHERE time >= {since_ns}{resample}",
        quote_ident(&query.name),
        quote_ident(&query.database)
    )
}

const STALLED_MESSAGE: &str = "is stalled: are continuous queries enabled on the node?";
/// Part of the error of a backfill whose results would all have expired. The migration has lost nothing in that case.
const TOO_OLD_ERROR: &str = "too old for the target's retention policy";

/// Waits until none of the queries' backfills is running. Returns an error message for each unfinished one.
fn wait_for_backfills(
    session: &mut HttpSession,
    queries: &[CreateContinuousQuery],
) -> Result<Vec<String>, CommandError> {
    let (mut progress, mut progressed_at) = (Vec::new(), Instant::now());
    loop {
        let mut backfills = query_rows(session, "SHOW BACKFILLS")?;
        backfills.retain(|row| {
            queries
                .iter()
                .any(|query| query.database == row.series && query.name == row.text("name"))
        });
        let current: Vec<String> = backfills
            .iter()
            .map(|row| row.text("computed_until").to_string())
            .collect();
        if current != progress {
            (progress, progressed_at) = (current, Instant::now());
        }
        let is_running = |state: &str| matches!(state, "waiting" | "running");
        if backfills.iter().any(|row| is_running(row.text("state")))
            && progressed_at.elapsed() < BACKFILL_STALL_TIMEOUT
        {
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        let failures = backfills
            .iter()
            .filter(|row| row.text("state") != "finished")
            .filter(|row| !row.text("error").contains(TOO_OLD_ERROR))
            .map(|row| {
                let (name, state) = (row.text("name"), row.text("state"));
                let reason = if is_running(state) {
                    STALLED_MESSAGE.to_string()
                } else {
                    format!("is {state}")
                };
                format!(
                    "{}the backfill of {name:?} on {:?} {reason}",
                    error_prefix(row.text("error")),
                    row.series
                )
            });
        return Ok(failures.collect());
    }
}

fn error_prefix(error: &str) -> String {
    if error.is_empty() {
        String::new()
    } else {
        format!("{error}: ")
    }
}
