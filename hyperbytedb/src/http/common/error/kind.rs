//! Fixed names for errors. Unlike a message, they quote nothing of a request, so metrics and the log can use them.

use api_v2::{ApiError, ErrorCode};
use auth::AuthError;
use http_server::layers::{HeadError, ReceiveError};
use query::error::QueryError;
use services::statements::{FluxError, PromqlError};
use services::write::{PartialKind, WriteError};
use sql::SqlError;
use storage::StorageError;

use super::HttpError;

/// An extension of an error's response, for the log of refused writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorKind(pub &'static str);

impl ErrorKind {
    pub const OTHER: Self = Self("other");
    pub const QUERY_TIMEOUT: Self = Self("query_timeout");
    /// A remote write was stored, except for what is never stored, such as exemplars.
    pub const UNSUPPORTED_VALUES: Self = Self("unsupported_values");
}

impl HttpError {
    /// Returns true if the client is known, but not allowed what it has asked for.
    #[must_use]
    pub fn is_missing_right(&self) -> bool {
        matches!(
            self,
            HttpError::Auth(AuthError::AdminRequired { .. } | AuthError::FirstAdminMustBeLocal)
                | HttpError::Forbidden(_)
                | HttpError::ForgedReplicationHeader(_)
                | HttpError::Flux(FluxError::Forbidden(_))
                | HttpError::Promql(PromqlError::Forbidden(_))
                | HttpError::Sql(SqlError::Forbidden(_))
                | HttpError::V2(ApiError {
                    code: ErrorCode::Forbidden | ErrorCode::Unauthorized,
                    ..
                })
                | HttpError::Write(WriteError::Forbidden(_))
        )
    }

    /// Names the limit or check that rejected the request. Used as the `reason` label of the rejection metric.
    pub(super) fn rejection_reason(&self) -> Option<&'static str> {
        Some(match self {
            _ if self.is_missing_right() => "privileges",
            HttpError::Auth(_) => "credentials",
            HttpError::Origin(_) | HttpError::Proxied => "origin",
            HttpError::Head(HeadError::Timeout(_)) => "head_too_slow",
            HttpError::Head(_) => "head",
            HttpError::RateLimited(_) => "rate_limit",
            HttpError::Overloaded(_) | HttpError::Sql(SqlError::Busy(_)) => "overloaded",
            HttpError::OutcomeUnknown(_) => "timeout",
            HttpError::BodyTooLarge
            | HttpError::BodyTooLargeForRoute(_)
            | HttpError::BodyOverSetting(_)
            | HttpError::Receive(ReceiveError::TooLarge) => "body_too_large",
            HttpError::Receive(ReceiveError::Timeout) => "body_too_slow",
            HttpError::Receive(ReceiveError::MemoryLimit)
            | HttpError::Write(WriteError::BodyMemory(_)) => "body_memory",
            HttpError::Receive(ReceiveError::ReadFailed(_)) => "body_broken",
            _ => return None,
        })
    }

    pub(super) fn kind(&self) -> ErrorKind {
        if let Some(reason) = self.rejection_reason() {
            return ErrorKind(reason);
        }
        if self.is_database_not_found() {
            return ErrorKind("unknown_database");
        }

        match self {
            HttpError::Write(error) | HttpError::PartialV2(error) => write_kind(error),
            HttpError::Parameter(_) | HttpError::Bucket(_) => ErrorKind("parameters"),
            HttpError::Body(_)
            | HttpError::Prometheus(_)
            | HttpError::UnsupportedMediaType(_)
            | HttpError::UnsupportedEncoding(_) => ErrorKind("body_format"),
            HttpError::Promql(PromqlError::Query(QueryError::Timeout)) => ErrorKind::QUERY_TIMEOUT,
            HttpError::Cluster(_) | HttpError::Replication(_) => ErrorKind("cluster"),
            _ => ErrorKind::OTHER,
        }
    }
}

fn write_kind(error: &WriteError) -> ErrorKind {
    ErrorKind(match error {
        WriteError::Parse { .. } => "malformed_lines",
        WriteError::Lines(lines) if !lines.invalid.is_empty() => "malformed_lines",
        WriteError::Lines(_) => "rejected_points",
        WriteError::Partial { kind, .. } => match kind {
            PartialKind::Malformed => "malformed_lines",
            PartialKind::Expired => "expired_points",
            PartialKind::Dropped => "rejected_points",
        },
        WriteError::DatabaseRequired
        | WriteError::Precision(_)
        | WriteError::InvalidConsistency => "parameters",
        WriteError::OldName { .. } => "renamed_database",
        WriteError::TooManyPoints(_) => "too_many_points",
        WriteError::Replication(_) => "cluster",
        WriteError::Storage(StorageError::PolicyNotFound(_)) => "unknown_policy",
        WriteError::Storage(StorageError::DiskFull(_)) => "disk_full",
        WriteError::Storage(StorageError::WriteBufferFull { .. }) => "memtables_full",
        WriteError::Storage(_) => "storage",
        _ => return ErrorKind::OTHER,
    })
}
