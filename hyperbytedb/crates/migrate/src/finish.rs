//! `migrate status`, `migrate finish` and `migrate cancel`.

use std::time::{Duration, Instant};

use clap::Args;
use client::connection::{ConnectionError, Session};
use client::output::{Failed, Partly, count, print, time, warn};
use client::rows::rows;
use influxql::ast::{CreateContinuousQuery, MeasurementName, Source, Statement};
use influxql::{parse_statement, quote_ident};
use migration_protocol::CloseRequest;

use super::node_api::NodeApi;
use super::run::now;
use super::state::{Report, State, Step};
use super::{StateFile, TargetOptions, report};

/// A data directory's snapshot time is a few minutes after InfluxDB's last write.
const BACKFILL_MARGIN_NS: i64 = 600_000_000_000;
/// How long backfills may make no progress.
const BACKFILL_STALL: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Args)]
pub struct Status {
    #[command(flatten)]
    file: StateFile,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Args)]
pub struct Finish {
    #[command(flatten)]
    file: StateFile,
    #[command(flatten)]
    target: TargetOptions,
    /// Finish even if the last run was incomplete, InfluxDB has forwarded writes since, or a continuous query fails
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Clone, Args)]
pub struct Cancel {
    #[command(flatten)]
    target: TargetOptions,
}

impl Status {
    pub fn show(&self) -> Result<(), Failed> {
        report::show(&Report::read(&self.file.state)?, self.json);
        Ok(())
    }
}

impl Cancel {
    pub fn run(&self) -> Result<(), Failed> {
        let mut api = NodeApi::new(&self.target.connection())?;
        api.status(None)?;
        api.call::<()>("close", &CloseRequest { is_finished: false })?;
        print(
            "migration cancelled; copied data is kept and is now treated as written on this node\n",
        );
        Ok(())
    }
}

impl Finish {
    /// Every step can be repeated, so a failed attempt leaves the migration open.
    pub fn run(&self) -> Result<(), Failed> {
        let mut state = self
            .file
            .state
            .exists()
            .then(|| State::resume(&self.file.state))
            .transpose()?;
        let mut connection = self.target.connection();
        if let Some(begun) = state.as_ref().and_then(|state| state.report.begun.as_ref())
            && self.target.to.is_none()
        {
            connection = connection.at(begun.to.parse()?);
        }
        let mut api = NodeApi::new(&connection)?;
        let status = api.status(None)?;
        let mut failures = Vec::new();
        match &state {
            _ if status.is_open() => failures = self.finish_on_node(&mut api, &status)?,
            // An earlier version performed the runs, so the node has no record of them.
            Some(state) if status.opened_ns.is_none() => {
                let results = state
                    .report
                    .postponed
                    .iter()
                    .map(|statement| rows(&mut api.session, statement));
                failures.extend(results.filter_map(|result| Some(redact(&result.err()?))));
            }
            Some(state) if state.report.finished.is_some() => {}
            _ => return Err(format!("no migration is open on {}", connection.name()).into()),
        }
        failures.iter().for_each(|failure| warn(failure));
        if !failures.is_empty() {
            let advice = if self.force {
                "finished without them"
            } else {
                "fix the errors and retry, or add --force"
            };
            return Err(Partly(format!(
                "{} failed; {advice}",
                count(failures.len() as u64, "step")
            ))
            .into());
        }
        if let Some(state) = &mut state {
            state.add(Step::Finished(now()))?;
        }
        print("migration finished\n");
        Ok(())
    }

    /// Returns the failures of continuous queries.
    fn finish_on_node(
        &self,
        api: &mut NodeApi,
        status: &migration_protocol::Status,
    ) -> Result<Vec<String>, Failed> {
        let obstacles: Vec<String> = api.call("obstacles", &())?;
        obstacles.iter().for_each(|obstacle| warn(obstacle));
        if !obstacles.is_empty() && !self.force {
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
                let as_of = time(run.as_of_ns);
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
        let failures = start_queries(&mut api.session, status)?;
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
fn start_queries(
    session: &mut Session,
    status: &migration_protocol::Status,
) -> Result<Vec<String>, Failed> {
    let databases = status
        .databases
        .values()
        .filter(|database| !database.is_dropped_by_client);
    let databases: Vec<_> = databases
        .filter(|database| database.run.is_some())
        .collect();
    // A query may read any database, and clients may have written into it since it exists.
    let times = databases
        .iter()
        .flat_map(|database| [database.created_ns, database.run.map(|run| run.as_of_ns)]);
    let since_ns = times
        .flatten()
        .chain(status.opened_ns)
        .min()
        .unwrap_or_else(now)
        - BACKFILL_MARGIN_NS;
    let (mut failures, mut created) = (Vec::new(), Vec::new());
    for statement in databases.iter().flat_map(|database| &database.queries) {
        match (rows(session, statement), parse_statement(statement)) {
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
    let number = created.len();
    created.retain(CreateContinuousQuery::computes_intervals);
    // A backfill only waits for those that exist when it starts, so queries that read no other's results go first.
    let mut waiting: Vec<&CreateContinuousQuery> = created.iter().collect();
    while !waiting.is_empty() {
        let is_blocked = |query: &CreateContinuousQuery| {
            waiting
                .iter()
                .any(|other| *other != query && feeds(other, query))
        };
        let (mut blocked, mut ready): (Vec<_>, Vec<_>) =
            waiting.iter().partition(|query| is_blocked(query));
        if ready.is_empty() {
            ready = std::mem::take(&mut blocked);
        }
        for query in ready {
            let error = rows(session, &backfill_statement(query, since_ns))
                .err()
                .map(|error| redact(&error));
            // An interrupted `finish` has started it.
            failures.extend(error.filter(|error| !error.contains("is being backfilled already")));
        }
        waiting = blocked;
    }
    failures.extend(wait_for_backfills(session, &created)?);
    print(&format!(
        "continuous queries: {number} created, {} backfilled\n",
        created.len()
    ));
    Ok(failures)
}

/// Returns true if one query writes into a policy that another reads. Stored queries name both in full.
fn feeds(writer: &CreateContinuousQuery, reader: &CreateContinuousQuery) -> bool {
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

const STALLED: &str = "is stalled: are continuous queries enabled on the node?";

/// Waits until no backfill of the queries runs. Returns the reasons of those that are not finished.
fn wait_for_backfills(
    session: &mut Session,
    queries: &[CreateContinuousQuery],
) -> Result<Vec<String>, Failed> {
    let (mut progress, mut progressed_at) = (Vec::new(), Instant::now());
    loop {
        let mut backfills = rows(session, "SHOW BACKFILLS")?;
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
            && progressed_at.elapsed() < BACKFILL_STALL
        {
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        let failures = backfills
            .iter()
            .filter(|row| row.text("state") != "finished")
            .map(|row| {
                let (name, state) = (row.text("name"), row.text("state"));
                let reason = if is_running(state) {
                    STALLED.to_string()
                } else {
                    format!("is {state}")
                };
                format!(
                    "{}the backfill of {name:?} on {:?} {reason}",
                    prefix(row.text("error")),
                    row.series
                )
            });
        return Ok(failures.collect());
    }
}

fn prefix(error: &str) -> String {
    if error.is_empty() {
        String::new()
    } else {
        format!("{error}: ")
    }
}
