//! The errors of an SQL statement.

use std::path::PathBuf;

use auth::Forbidden;
use query::error::QueryError;
use sql_protocol::CHDB_VERSION;
use sql_syntax::SyntaxError;

#[derive(Debug, Clone, thiserror::Error)]
pub enum SqlError {
    #[error(
        "SQL is turned off on this node (sql.enabled); it is off by default with less than 768 MiB of memory"
    )]
    Disabled,
    #[error(
        "SQL needs the program hyperbytedb-engine, which is neither next to this node's program nor on its PATH. The \
         packages, the archive and the full image include it; see docs/reference/install.md"
    )]
    EngineMissing,
    #[error(
        "SQL needs libchdb.so from chDB {CHDB_VERSION}, which is neither next to hyperbytedb-engine nor in {}; see \
         docs/reference/install.md",
        .0.display()
    )]
    LibraryMissing(PathBuf),
    /// The engine cannot work on this machine, for example because there is no sandbox or the processor is too old.
    #[error("SQL is unavailable: {0}")]
    Unsupported(String),
    #[error("cannot start the SQL engine: {0}")]
    Start(String),
    #[error(
        "{0} SQL statements are already waiting for an engine process (sql.processes_max); try again later"
    )]
    Busy(usize),
    /// The process died, was stopped or broke the protocol.
    #[error("the SQL engine {0}; the next statement starts a new one")]
    EngineFailed(String),
    #[error("the statement is longer than {0} bytes")]
    TooLong(usize),
    #[error("the statement reads more than {0} tables at once; split it")]
    TooManyScans(usize),
    #[error("{0}")]
    Syntax(#[from] SyntaxError),
    /// The engine rejected the statement or could not finish it.
    #[error("{message}")]
    Statement { code: u32, message: String },
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    #[error("{0}")]
    Query(#[from] QueryError),
}

/// ClickHouse's error codes, which its clients act on.
mod code {
    pub const LOGICAL_ERROR: u32 = 49;
    pub const SYNTAX_ERROR: u32 = 62;
    pub const UNKNOWN_DATABASE: u32 = 81;
    pub const TIMEOUT_EXCEEDED: u32 = 159;
    pub const READONLY: u32 = 164;
    pub const TOO_MANY_SIMULTANEOUS_QUERIES: u32 = 202;
    pub const ABORTED: u32 = 236;
    pub const LIMIT_EXCEEDED: u32 = 290;
    pub const SUPPORT_IS_DISABLED: u32 = 344;
    pub const QUERY_WAS_CANCELLED: u32 = 394;
    pub const ACCESS_DENIED: u32 = 497;
}

impl SqlError {
    /// The ClickHouse error code that comes closest.
    #[must_use]
    pub fn code(&self) -> u32 {
        match self {
            Self::Statement { code, .. } => *code,
            Self::Disabled
            | Self::EngineMissing
            | Self::LibraryMissing(_)
            | Self::Unsupported(_) => code::SUPPORT_IS_DISABLED,
            Self::Busy(_) => code::TOO_MANY_SIMULTANEOUS_QUERIES,
            Self::TooLong(_) | Self::TooManyScans(_) => code::LIMIT_EXCEEDED,
            Self::Syntax(_) => code::SYNTAX_ERROR,
            Self::Forbidden(_) => code::ACCESS_DENIED,
            Self::Query(QueryError::DatabaseNotFound(_)) => code::UNKNOWN_DATABASE,
            Self::Query(QueryError::Timeout) => code::TIMEOUT_EXCEEDED,
            Self::Query(QueryError::Killed) => code::QUERY_WAS_CANCELLED,
            Self::Start(_) | Self::EngineFailed(_) | Self::Query(QueryError::Unavailable(_)) => {
                code::ABORTED
            }
            Self::Query(_) => code::LOGICAL_ERROR,
        }
    }

    /// Returns true if the text is not a query. It may then be a statement with a password, which must not be recorded.
    #[must_use]
    pub fn is_not_a_query(&self) -> bool {
        matches!(self.code(), code::SYNTAX_ERROR | code::READONLY)
    }

    pub(crate) fn protocol(violation: impl std::fmt::Display) -> Self {
        Self::EngineFailed(format!("sent an invalid message ({violation})"))
    }
}
