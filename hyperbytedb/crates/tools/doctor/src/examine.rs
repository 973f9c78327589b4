//! Sends the same queries to both servers, stage by stage.
//!
//! | file | contents |
//! |---|---|
//! | `server_pair.rs` | sends requests, with a rate limit and a guard against writes |
//! | `check.rs`, `judge.rs` | sends one request to both, and decides whether the responses are comparable |
//! | `ties.rs`, `policies.rs` | whether equal timestamps, or other retention policies, explain a difference |
//! | `connectivity.rs`, `schema.rs`, `data.rs` | compares reachability, schema and points |
//! | `clients.rs`, `dashboards.rs`, `queries.rs` | replays clients, dashboards, continuous queries and an access log |

mod check;
mod clients;
mod connectivity;
mod dashboards;
mod data;
mod judge;
mod placeholders;
mod policies;
mod queries;
mod schema;
mod server_pair;
mod ties;

use std::time::Duration;

use serde::Serialize;

use crate::access_log::AccessLog;
use crate::dashboard::Dashboards;
use crate::report::{ExaminationResults, Report};
use crate::request::{Request, Response};
use crate::skipped::SkippedInput;
use crate::verdict::Verdict;

pub use check::Finding;
use schema::Schema;
use server_pair::ServerPair;
pub use server_pair::Side;

#[cfg(test)]
mod tests;

/// Queries end this long before the current time, so that points that are still being written are not compared.
const GRACE_PERIOD: Duration = Duration::from_secs(60);
/// Larger responses are not compared; a [`Server`] rejects them.
pub const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// The user agent of an examination, which identifies its requests in an access log.
pub const DOCTOR_USER_AGENT: &str = "hyperbytedb-doctor";
/// The name prefix of the temporary databases that an examination writes to.
pub const SCRATCH_PREFIX: &str = "_doctor_";

/// One of the two servers.
pub trait Server {
    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    /// When the response times out, or is larger than [`MAX_RESPONSE_BYTES`].
    fn send(&mut self, request: &Request) -> Result<Response, RequestFailure>;
}

/// The reason why there is no response to compare.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RequestFailure {
    /// After several of these in a row, the server is considered unreachable.
    #[error("{0}")]
    NoResponse(String),
    #[error("the response is larger than {} MiB", MAX_RESPONSE_BYTES >> 20)]
    ResponseTooLarge,
    #[error("the request might modify data")]
    WriteBlocked,
}

/// The clock, cancellation and progress reporting.
pub trait Environment {
    /// In nanoseconds since 1970.
    fn now(&self) -> i64;
    fn sleep(&mut self, duration: Duration);
    /// Once this returns true, the examination drops its temporary databases and reports the results so far.
    fn is_cancelled(&self) -> bool {
        false
    }
    /// Reports how many checks are about to run.
    fn report_progress(&mut self, _stage: Stage, _check_count: usize) {}
}

/// Why an examination was aborted.
#[derive(Debug, thiserror::Error)]
pub enum ExamineError {
    #[error("the {side} server is unreachable: {reason}")]
    Unreachable { side: Side, reason: RequestFailure },
    #[error("the {side} server rejected {statement}: {reason}")]
    Rejected {
        side: Side,
        statement: String,
        /// The HTTP status. It is 200 if the error was in a statement's result, and 0 if there was no response.
        status: u16,
        reason: String,
    },
    #[error("a built-in table of client requests is invalid: {0}")]
    InvalidProbes(#[from] toml::de::Error),
    #[error("--only {name} matches no client; the clients are {available}")]
    UnknownClient { name: String, available: String },
    #[error("the {side} server has no database {name:?}; SHOW DATABASES lists them")]
    DatabaseNotFound { side: Side, name: String },
}

/// A part of the examination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    #[serde(rename = "reach")]
    Connectivity,
    Schema,
    Data,
    Clients,
    Dashboards,
    /// Continuous queries, and the queries in an access log.
    Queries,
}

impl Stage {
    pub const ALL: [Stage; 6] = [
        Self::Connectivity,
        Self::Schema,
        Self::Data,
        Self::Clients,
        Self::Dashboards,
        Self::Queries,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connectivity => "reach",
            Self::Schema => "schema",
            Self::Data => "data",
            Self::Clients => "clients",
            Self::Dashboards => "dashboards",
            Self::Queries => "queries",
        }
    }
}

/// The scope of an examination.
#[derive(Debug, Clone)]
pub struct ExamineOptions {
    /// The databases to compare. If empty, all databases except `_internal` are compared.
    pub databases: Vec<String>,
    /// How far back points are counted.
    pub lookback: Duration,
    /// The clients whose requests are sent; all if empty.
    pub clients: Vec<String>,
    /// The maximum number of requests per second to the old server.
    pub rate_limit: u32,
    /// The name of a database that may be created on both servers, and is dropped at the end. Without it nothing is
    /// written.
    pub scratch_database: Option<String>,
    pub dashboards: Option<Dashboards>,
    pub access_log: Option<AccessLog>,
}

impl Default for ExamineOptions {
    fn default() -> Self {
        Self {
            databases: Vec::new(),
            lookback: Duration::from_secs(24 * 3600),
            clients: Vec::new(),
            rate_limit: 20,
            scratch_database: None,
            dashboards: None,
            access_log: None,
        }
    }
}

/// Examines whether `new` can replace `old`. Without an old server, the new one is checked against what clients
/// expect.
///
/// # Errors
/// When a server is unreachable, or does not list its databases.
pub fn examine<'a>(
    old: Option<&'a mut dyn Server>,
    new: &'a mut dyn Server,
    environment: &'a mut dyn Environment,
    options: &ExamineOptions,
) -> Result<Report, ExamineError> {
    let clients = clients::select_clients(&options.clients)?;
    let cutoff = environment.now() - GRACE_PERIOD.as_nanos() as i64;
    let mut examination = Examination {
        servers: ServerPair::new(old, new, environment, options),
        cutoff,
        schema: Schema::default(),
        clocks_agree: true,
        findings: Vec::new(),
        notes: Vec::new(),
        coverage_gaps: Vec::new(),
    };
    let versions = examination.check_connectivity()?;
    examination.compare_schemas(options)?;
    examination.compare_data(options)?;
    examination.check_clients(&clients, options)?;
    examination.check_dashboards(options)?;
    examination.check_continuous_queries()?;
    examination.replay_access_log(options)?;
    Ok(Report::new(ExaminationResults {
        versions,
        has_old: examination.servers.has_old(),
        is_complete: !examination.servers.environment.is_cancelled(),
        findings: examination.findings,
        notes: examination.notes,
        coverage_gaps: examination.coverage_gaps,
    }))
}

struct Examination<'a> {
    servers: ServerPair<'a>,
    /// The upper time bound of every query that reads points.
    cutoff: i64,
    /// The schema of the old server, or of the new one if there is no old server.
    schema: Schema,
    clocks_agree: bool,
    findings: Vec<Finding>,
    /// Remarks that do not affect the conclusion.
    notes: Vec<String>,
    /// The parts of the examination in which nothing was compared.
    coverage_gaps: Vec<String>,
}

impl Examination<'_> {
    /// Records something that should have been compared and cannot be.
    fn skip(&mut self, stage: Stage, skipped: SkippedInput) {
        let verdict = Verdict::Skipped(skipped.reason);
        let finding = Finding::untimed(stage, skipped.name, skipped.query, verdict);
        self.findings.push(finding);
    }

    /// Returns true if at least one finding from `start_index` onward actually compared results.
    fn has_compared_since(&self, start_index: usize) -> bool {
        let mut findings = self.findings[start_index..].iter();
        findings.any(|finding| finding.verdict.is_compared())
    }

    /// Records `gap` as a coverage gap if no finding from `start_index` onward actually compared results.
    fn require_comparison(&mut self, start_index: usize, gap: &str) {
        if !self.has_compared_since(start_index) {
            self.coverage_gaps.push(gap.to_string());
        }
    }
}
