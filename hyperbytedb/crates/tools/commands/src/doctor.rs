//! `hyperbytedb doctor`: sends the same queries to an InfluxDB and to a node, and reports whether clients can switch.

mod adapters;
mod directory;
mod grafana;

use std::fs::File;
use std::io::{BufReader, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use client::connection::{Connection, is_access_denied};
use client::influx_login::InfluxLogin;
use client::output::{
    CommandError, EXIT_DATA_MISMATCH, EXIT_PARTIAL, print, print_json, report_outcome,
};
use client::server_url::{parse_database_url, parse_grafana_url};
use doctor::access_log;
use doctor::examine::{ExamineError, ExamineOptions, SCRATCH_PREFIX, Server, Side, examine};
use doctor::report::{Conclusion, Report};
use influxql::parse_duration;
use url::Url;

use adapters::{HttpServer, TerminalEnvironment};

/// Compare query results between InfluxDB 1.x and a node, and report whether clients can switch.
///
/// Compares the schema, point counts, continuous queries and the responses to requests of common clients. Can also
/// replay the queries in your Grafana dashboards and access log. Nothing is written without --write-test.
///
/// Exit status: 0 if clients can switch, 5 if results differ, 3 if the comparison is inconclusive (no differences, but
/// queries were rejected or skipped, or there was no data).
#[derive(Debug, Clone, Args)]
pub struct DoctorCommand {
    /// InfluxDB URL. If omitted, only checks that the node responds as clients expect
    #[arg(long, value_parser = parse_database_url)]
    from: Option<Url>,
    #[command(flatten)]
    login: InfluxLogin,
    /// URL of the node (default: --url)
    #[arg(long, value_parser = parse_database_url)]
    to: Option<Url>,
    /// Database to compare; may be repeated (default: all except _internal)
    #[arg(long = "db", visible_alias = "database", value_name = "DATABASE")]
    databases: Vec<String>,
    /// Time window for comparing point counts, ending now
    #[arg(long, default_value = "24h", value_parser = parse_positive_duration)]
    last: Duration,
    /// Clients to simulate, such as telegraf,grafana (default: all)
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Grafana URL; the queries of its dashboards are replayed
    #[arg(long, conflicts_with = "dashboards", value_parser = parse_grafana_url)]
    grafana: Option<Url>,
    /// File with a Grafana service account token that can read the dashboards
    #[arg(long, requires = "grafana")]
    grafana_token_file: Option<PathBuf>,
    /// Exported Grafana dashboards to replay: a JSON file, or a directory with its subdirectories
    #[arg(long)]
    dashboards: Option<PathBuf>,
    /// InfluxDB access log to replay queries from
    #[arg(long)]
    access_log: Option<PathBuf>,
    /// Also test writes, in a temporary database on both servers
    #[arg(long)]
    write_test: bool,
    /// Maximum number of requests per second to InfluxDB
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Write the full report as JSON to this file (`-` prints it instead of the text report)
    #[arg(long)]
    json: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

fn parse_positive_duration(text: &str) -> Result<Duration, String> {
    let nanoseconds = parse_duration(text).map_err(|error| error.to_string())?;
    let nanoseconds = u64::try_from(nanoseconds).ok().filter(|length| *length > 0);
    let nanoseconds = nanoseconds.ok_or("the duration must be positive")?;
    Ok(Duration::from_nanos(nanoseconds))
}

/// Runs the command.
pub fn run(command: &DoctorCommand) -> ExitCode {
    let outcome = command.examine().and_then(|report| {
        command.write_report(&report)?;
        Ok(report.conclusion)
    });
    match outcome {
        Ok(Conclusion::Passed) => ExitCode::SUCCESS,
        Ok(Conclusion::Different) => ExitCode::from(EXIT_DATA_MISMATCH),
        Ok(Conclusion::Inconclusive) => ExitCode::from(EXIT_PARTIAL),
        Err(error) => report_outcome(Err::<(), _>(error)),
    }
}

impl DoctorCommand {
    fn examine(&self) -> Result<Report, CommandError> {
        let options = self.options()?;
        let node = match &self.to {
            Some(url) => self.connection.clone().with_url(url.clone()),
            None => self.connection.clone(),
        };
        let influxdb = self
            .from
            .as_ref()
            .map(|url| self.login.connection(url.as_str()));
        let influxdb = influxdb.transpose()?;
        if influxdb
            .as_ref()
            .is_some_and(|influxdb| influxdb.redacted_url() == node.redacted_url())
        {
            let url = node.redacted_url();
            return Err(format!(
                "{url} is the URL of both InfluxDB and the node; specify the node's URL with --to"
            )
            .into());
        }
        let mut node_server = HttpServer::new(&node)?;
        let mut influxdb_server = influxdb.as_ref().map(HttpServer::new).transpose()?;
        let influxdb_server = influxdb_server
            .as_mut()
            .map(|server| server as &mut dyn Server);
        let mut environment = TerminalEnvironment::new(self.write_test)?;
        examine(
            influxdb_server,
            &mut node_server,
            &mut environment,
            &options,
        )
        .map_err(|error| add_server_context(error, influxdb.as_ref().unwrap_or(&node), &node))
    }

    fn options(&self) -> Result<ExamineOptions, CommandError> {
        let access_log = self.access_log.as_ref().map(|path| {
            File::open(path)
                .and_then(|file| access_log::read_access_log(BufReader::new(file)))
                .map_err(|error| format!("{}: {error}", path.display()))
        });
        let dashboards = match (&self.grafana, &self.dashboards) {
            (Some(url), _) => Some(grafana::fetch_dashboards(
                url,
                self.grafana_token_file.as_deref(),
            )?),
            (None, Some(path)) => Some(directory::load_dashboards(path)?),
            (None, None) => None,
        };
        Ok(ExamineOptions {
            databases: self.databases.clone(),
            lookback: self.last,
            clients: self.only.clone(),
            rate_limit: self.rate,
            scratch_database: self.write_test.then(scratch_database_name),
            dashboards,
            access_log: access_log.transpose()?,
        })
    }

    fn write_report(&self, report: &Report) -> Result<(), CommandError> {
        match &self.json {
            Some(path) if path.as_os_str() == "-" => print_json(report),
            Some(path) => {
                print(&report.to_string());
                let text = serde_json::to_vec_pretty(report)?;
                let write_result = File::create(path).and_then(|mut file| file.write_all(&text));
                write_result.map_err(|error| format!("{}: {error}", path.display()))?;
            }
            None => print(&report.to_string()),
        }
        Ok(())
    }
}

/// A random name for the temporary database.
fn scratch_database_name() -> String {
    let random = std::hash::BuildHasher::hash_one(&foldhash::fast::RandomState::default(), 0);
    format!("{SCRATCH_PREFIX}{random:016x}")
}

/// Adds the server's URL to an error. If the server denied access, also names the options that set its credentials.
fn add_server_context(
    error: ExamineError,
    influxdb: &Connection,
    node: &Connection,
) -> CommandError {
    let connection = |side: &Side| if *side == Side::Old { influxdb } else { node };
    match &error {
        ExamineError::Unreachable { side, reason } => {
            connection(side).unreachable_error(reason).into()
        }
        ExamineError::Rejected {
            side,
            status,
            reason,
            ..
        } if is_access_denied(*status) => connection(side).rejection_error(*status, reason).into(),
        ExamineError::Rejected { side, .. } | ExamineError::DatabaseNotFound { side, .. } => {
            format!("{}: {error}", connection(side).redacted_url()).into()
        }
        ExamineError::InvalidProbes(_) | ExamineError::UnknownClient { .. } => error.into(),
    }
}
