//! Query errors, with InfluxDB's messages.

use influxql::ast::Statement;
use storage::StorageError;

use crate::kind::statement_kind;

/// The error of one statement. The client sees its message in the result.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum QueryError {
    #[error("database name required")]
    DatabaseRequired,
    #[error("database not found: {0}")]
    DatabaseNotFound(String),
    #[error("retention policy not found: {0}")]
    PolicyNotFound(String),
    /// The statement cannot be executed as written.
    #[error("{0}")]
    Invalid(String),
    /// The statement is invalid because of something that exists already.
    #[error("{1}")]
    Conflict(ConflictKind, String),
    /// A sum does not fit the type of its integers. It names the stored field, if it is of one.
    #[error("{}", describe_sum_overflow(.field.as_deref()))]
    SumOverflow { field: Option<String> },
    /// The result of this operator or function does not fit the type of its integers.
    #[error("the result of {0} does not fit 64 bits: add ::float to the field, as in bytes::float")]
    IntegerOverflow(&'static str),
    /// Some points that the statement writes are rejected, and a retry would not help. All other points are written.
    #[error("{0}")]
    WriteRejected(String),
    #[error("query interrupted: it ran longer than the limit (server.query_timeout_secs)")]
    Timeout,
    #[error("query interrupted")]
    Killed,
    #[error(
        "query stopped: it needs more than {limit_bytes} bytes of memory (query.memory_max_mb); narrow the time range or the select list"
    )]
    MemoryLimit { limit_bytes: usize },
    #[error("max-select-buckets limit exceeded: ({buckets}/{limit})")]
    BucketLimit { buckets: usize, limit: usize },
    /// The statement reads too much to run inline on the current thread. The caller restarts it on another.
    #[error("the query reads too many rows to run inline")]
    ScanLimit,
    /// A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The engine or the storage failed; the message names the file or the cause.
    #[error("{0}")]
    Internal(String),
}

fn describe_sum_overflow(field: Option<&str>) -> String {
    let (subject, example) = match field {
        Some(field) => (format!("the field {field:?}"), influxql::quote_ident(field)),
        None => ("these integers".to_owned(), "bytes".to_owned()),
    };
    format!(
        "the sum of {subject} does not fit 64 bits: add ::float to the field, as in sum({example}::float)"
    )
}

/// How a change conflicts with the schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictKind {
    /// The name is taken.
    AlreadyExists,
    /// The database has another default policy.
    DefaultPolicy,
    /// A `REVOKE` has taken effect, but the user has the right from another source. Later statements still run.
    RightRemains,
}

impl ConflictKind {
    /// The conflict that a [`StorageError::code`] stands for, if any. A cluster keeps only the code of a rejection.
    #[must_use]
    pub fn from_code(code: &str) -> Option<Self> {
        match code {
            "continuous_query_exists"
            | "database_exists"
            | "policy_conflict"
            | "subscription_exists"
            | "user_exists" => Some(Self::AlreadyExists),
            "policy_not_default" => Some(Self::DefaultPolicy),
            _ => None,
        }
    }
}

impl QueryError {
    /// The error for a statement that was routed to the wrong executor; see [`crate::kind`].
    #[must_use]
    pub fn wrong_executor(statement: &Statement) -> Self {
        let name = statement_kind(statement).name;
        QueryError::Internal(format!("statement {name} was sent to the wrong executor"))
    }
}

impl From<StorageError> for QueryError {
    fn from(error: StorageError) -> Self {
        match error {
            StorageError::DatabaseNotFound(name) => QueryError::DatabaseNotFound(name),
            StorageError::PolicyNotFound(name) => QueryError::PolicyNotFound(name),
            StorageError::InvalidPolicy(message) => QueryError::Invalid(message),
            StorageError::ConcurrentRename(_)
            | StorageError::ChangedDuringRead(_)
            | StorageError::DatabaseReplaced(_)
            | StorageError::WritesMissing { .. }
            | StorageError::StoreFailed { .. }
            | StorageError::TableIncomplete(_) => QueryError::Unavailable(error.to_string()),
            other => match other.code().map(ConflictKind::from_code) {
                Some(Some(kind)) => QueryError::Conflict(kind, other.to_string()),
                Some(None) => QueryError::Invalid(other.to_string()),
                None => QueryError::Internal(other.to_string()),
            },
        }
    }
}
