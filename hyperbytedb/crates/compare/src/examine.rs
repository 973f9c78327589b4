//! Asks both servers the same questions, stage by stage.
//!
//! | file | asks |
//! |---|---|
//! | `sides.rs` | a server: how fast, and whether it may |
//! | `question.rs` | one question of both, and what came of it |
//! | `ties.rs` | whether points of the same time explain a difference |
//! | `reach.rs`, `schema.rs`, `data.rs` | whether they answer, what they hold |
//! | `clients.rs`, `dashboards.rs`, `queries.rs` | what clients, dashboards, continuous queries and an access log ask |

mod clients;
mod dashboards;
mod data;
mod names;
mod queries;
mod question;
mod reach;
mod schema;
mod sides;
mod ties;

use std::time::Duration;

use serde::Serialize;

use crate::access_log::LoggedQuery;
use crate::dashboard::Dashboard;
use crate::report::Report;
use crate::request::{Reply, Request};

pub use question::Finding;
use schema::Schema;
pub use sides::Side;
use sides::Sides;

#[cfg(test)]
mod tests;

/// How long before now the questions end, so that points on their way do not count.
const SETTLED: Duration = Duration::from_secs(60);
/// Answers above this size are not compared; a [`Server`] refuses them.
pub const ANSWER_BYTES_MAX: usize = 32 << 20;

/// The user agent of an examination, by which its requests are told from others in a log.
pub const AGENT: &str = "hyperbytedb-doctor";
/// The beginning of the names of databases that take an examination's writes.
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
    /// After some of them in a row the server counts as gone.
    #[error("{0}")]
    Silent(String),
    #[error("the answer is longer than {} MiB", ANSWER_BYTES_MAX >> 20)]
    TooLong,
    #[error("it was not asked, since that would write")]
    Writes,
}

/// The time, and the user.
pub trait Surroundings {
    /// In nanoseconds since 1970.
    fn now(&self) -> i64;
    fn wait(&mut self, time: Duration);
    /// After this the examination drops its databases and reports what it knows.
    fn is_stopped(&self) -> bool {
        false
    }
    /// Hears how many questions follow.
    fn hear(&mut self, _stage: Stage, _questions: usize) {}
}

/// Why an examination came to no end.
#[derive(Debug, thiserror::Error)]
pub enum ExamineError {
    #[error("the {side} server does not answer: {reason}")]
    Unreachable { side: Side, reason: NoReply },
    #[error(
        "the {side} server refuses {statement}: {reason}; give a user who may read all databases"
    )]
    Refused {
        side: Side,
        statement: String,
        reason: String,
    },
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
    /// The clients whose questions are asked; all if empty.
    pub clients: Vec<String>,
    /// Requests a second that the old server gets at most.
    pub rate: u32,
    /// The name of a database that may be created on both servers, and is dropped at the end. Without it nothing is
    /// written.
    pub scratch: Option<String>,
    pub dashboards: Vec<Dashboard>,
    pub logged: Vec<LoggedQuery>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            databases: Vec::new(),
            last: Duration::from_secs(24 * 3600),
            clients: Vec::new(),
            rate: 20,
            scratch: None,
            dashboards: Vec::new(),
            logged: Vec::new(),
        }
    }
}

/// Examines whether `new` can take the place of `old`. Without an old server the new one is held against what clients
/// expect.
///
/// # Errors
/// When a server does not answer, or does not show its databases.
pub fn examine<'a>(
    old: Option<&'a mut dyn Server>,
    new: &'a mut dyn Server,
    surroundings: &'a mut dyn Surroundings,
    options: &Options,
) -> Result<Report, ExamineError> {
    let instant = surroundings.now() - SETTLED.as_nanos() as i64;
    let mut examination = Examination {
        sides: Sides::new(old, new, surroundings, options),
        instant,
        schema: Schema::default(),
        clocks_agree: true,
        findings: Vec::new(),
        notes: Vec::new(),
    };
    let versions = examination.reach()?;
    examination.compare_schemas(options)?;
    examination.compare_data(options)?;
    examination.ask_as_clients(options)?;
    examination.ask_as_dashboards(options)?;
    examination.ask_queries(options)?;
    let is_complete = !examination.sides.surroundings.is_stopped();
    let (findings, notes) = (examination.findings, examination.notes);
    Ok(Report::new(versions, findings, notes, is_complete))
}

struct Examination<'a> {
    sides: Sides<'a>,
    /// The end of all questions about points.
    instant: i64,
    /// Of the old server, or of the new one if there is no other.
    schema: Schema,
    clocks_agree: bool,
    findings: Vec<Finding>,
    /// Skipped checks, with the reasons.
    notes: Vec<String>,
}
