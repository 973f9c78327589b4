//! Sends the same queries to both servers, stage by stage.
//!
//! | file | contents |
//! |---|---|
//! | `server_pair.rs` | sends requests, with a rate limit and a guard against writes |
//! | `check.rs`, `judge.rs` | sends one request to both, and decides whether the responses are comparable |
//! | `ties.rs`, `policies.rs` | whether equal timestamps, or other retention policies, explain a difference |
//! | `connectivity.rs`, `schema.rs`, `data.rs` | compares reachability, schema and points |
//! | `clients.rs`, `dashboards.rs`, `queries.rs` | replays clients, dashboards, continuous queries and an access log |

mod clients;
mod dashboards;
mod data;
mod judge;
mod names;
mod policies;
mod queries;
mod question;
mod reach;
mod schema;
mod sides;
mod ties;

use std::time::Duration;

use serde::Serialize;

use crate::access_log::AccessLog;
use crate::dashboard::Dashboards;
use crate::report::{Evidence, Report};
use crate::request::{Reply, Request};
use crate::skipped::Skipped;
use crate::verdict::Verdict;

pub use question::Finding;
use schema::Schema;
pub use sides::Side;
use sides::Sides;

#[cfg(test)]
mod tests;

/// How long before now the queries end, so that points in flight are not compared.
const SETTLED: Duration = Duration::from_secs(60);
/// Larger responses are not compared; a [`Server`] rejects them.
pub const ANSWER_BYTES_MAX: usize = 32 << 20;

/// The user agent of an examination, which identifies its requests in an access log.
pub const AGENT: &str = "hyperbytedb-doctor";
/// The name prefix of the temporary databases that an examination writes to.
pub const SCRATCH: &str = "_doctor_";

/// One of the two servers.
pub trait Server {
    /// Sends a request and reads the whole reply.
    ///
    /// # Errors
    /// When there is no reply in time, or one above [`ANSWER_BYTES_MAX`].
    fn ask(&mut self, request: &Request) -> Result<Reply, NoReply>;
}

/// The reason why there is no reply to compare.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NoReply {
    /// After several of these in a row, the server is considered unreachable.
    #[error("{0}")]
    Silent(String),
    #[error("the response is larger than {} MiB", ANSWER_BYTES_MAX >> 20)]
    TooLong,
    #[error("the request might modify data")]
    Writes,
}

/// The clock, cancellation and progress reporting.
pub trait Surroundings {
    /// In nanoseconds since 1970.
    fn now(&self) -> i64;
    fn wait(&mut self, time: Duration);
    /// Once this is true, the examination drops its databases and reports the results so far.
    fn is_stopped(&self) -> bool {
        false
    }
    /// Reports how many checks are about to run.
    fn hear(&mut self, _stage: Stage, _questions: usize) {}
}

/// Why an examination was aborted.
#[derive(Debug, thiserror::Error)]
pub enum ExamineError {
    #[error("the {side} server is unreachable: {reason}")]
    Unreachable { side: Side, reason: NoReply },
    #[error("the {side} server rejected {statement}: {reason}")]
    Refused {
        side: Side,
        statement: String,
        /// The HTTP status; 200 for the error of a statement, 0 without a response.
        status: u16,
        reason: String,
    },
    #[error("a built-in table of client requests is invalid: {0}")]
    Probes(#[from] toml::de::Error),
    #[error("--only {name} matches no client; the clients are {known}")]
    UnknownClient { name: String, known: String },
    #[error("the {side} server has no database {name:?}; SHOW DATABASES lists them")]
    NoDatabase { side: Side, name: String },
}

/// A part of the examination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    Reach,
    Schema,
    Data,
    Clients,
    Dashboards,
    /// Continuous queries, and those of an access log.
    Queries,
}

impl Stage {
    pub const ALL: [Stage; 6] = [
        Self::Reach,
        Self::Schema,
        Self::Data,
        Self::Clients,
        Self::Dashboards,
        Self::Queries,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Reach => "reach",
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
pub struct Options {
    /// All but `_internal` if empty.
    pub databases: Vec<String>,
    /// How far back points are counted.
    pub last: Duration,
    /// The clients whose requests are sent; all if empty.
    pub clients: Vec<String>,
    /// The maximum number of requests per second to the old server.
    pub rate: u32,
    /// The name of a database that may be created on both servers, and is dropped at the end. Without it nothing is
    /// written.
    pub scratch: Option<String>,
    pub dashboards: Option<Dashboards>,
    pub access_log: Option<AccessLog>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            databases: Vec::new(),
            last: Duration::from_secs(24 * 3600),
            clients: Vec::new(),
            rate: 20,
            scratch: None,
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
    surroundings: &'a mut dyn Surroundings,
    options: &Options,
) -> Result<Report, ExamineError> {
    let clients = clients::selected(&options.clients)?;
    let instant = surroundings.now() - SETTLED.as_nanos() as i64;
    let mut examination = Examination {
        sides: Sides::new(old, new, surroundings, options),
        instant,
        schema: Schema::default(),
        clocks_agree: true,
        findings: Vec::new(),
        notes: Vec::new(),
        gaps: Vec::new(),
    };
    let versions = examination.reach()?;
    examination.compare_schemas(options)?;
    examination.compare_data(options)?;
    examination.ask_as_clients(&clients, options)?;
    examination.ask_as_dashboards(options)?;
    examination.ask_continuous_queries()?;
    examination.replay_access_log(options)?;
    Ok(Report::new(Evidence {
        versions,
        has_old: examination.sides.has_old(),
        is_complete: !examination.sides.surroundings.is_stopped(),
        findings: examination.findings,
        notes: examination.notes,
        gaps: examination.gaps,
    }))
}

struct Examination<'a> {
    sides: Sides<'a>,
    /// The time at which all queries for points end.
    instant: i64,
    /// Of the old server, or of the new one if there is no other.
    schema: Schema,
    clocks_agree: bool,
    findings: Vec<Finding>,
    /// Remarks that do not affect the conclusion.
    notes: Vec<String>,
    /// The parts of the examination in which nothing was compared.
    gaps: Vec<String>,
}

impl Examination<'_> {
    /// Records something that should have been compared and cannot be.
    fn skip(&mut self, stage: Stage, skipped: Skipped) {
        let verdict = Verdict::Skipped(skipped.reason);
        let finding = Finding::untimed(stage, skipped.name, skipped.query, verdict);
        self.findings.push(finding);
    }

    /// Returns true if any finding from index `first` on is a real comparison.
    fn has_compared_since(&self, first: usize) -> bool {
        let mut findings = self.findings[first..].iter();
        findings.any(|finding| finding.verdict.is_compared())
    }

    /// Records `gap` unless a finding from index `first` on is a real comparison.
    fn require_comparison(&mut self, first: usize, gap: &str) {
        if !self.has_compared_since(first) {
            self.gaps.push(gap.to_string());
        }
    }
}
