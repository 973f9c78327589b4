//! The errors of InfluxDB 2.x: a code, which decides the status, and a message.

use hyper::StatusCode;
use query::error::QueryError;
use replication::ReplicationError;
use services::organization::InvalidBucketName;
use storage::{OrganizationError, StorageError, TaskRefusal};

/// InfluxDB's kinds of errors. The variants must be in the order of the table `CODES`, which they index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCode {
    Invalid,
    Unauthorized,
    Forbidden,
    NotFound,
    MethodNotAllowed,
    TooLarge,
    Unprocessable,
    Conflict,
    /// Somebody else has saved first. InfluxDB has no such error.
    EditConflict,
    Internal,
    NotImplemented,
    Unavailable,
}

/// Each code with its text and status. Of those that share a status, the more general one comes first.
const CODES: [(ErrorCode, &str, StatusCode); 12] = [
    (ErrorCode::Invalid, "invalid", StatusCode::BAD_REQUEST),
    (
        ErrorCode::Unauthorized,
        "unauthorized",
        StatusCode::UNAUTHORIZED,
    ),
    (ErrorCode::Forbidden, "forbidden", StatusCode::FORBIDDEN),
    (ErrorCode::NotFound, "not found", StatusCode::NOT_FOUND),
    (
        ErrorCode::MethodNotAllowed,
        "method not allowed",
        StatusCode::METHOD_NOT_ALLOWED,
    ),
    (
        ErrorCode::TooLarge,
        "request too large",
        StatusCode::PAYLOAD_TOO_LARGE,
    ),
    (
        ErrorCode::Unprocessable,
        "unprocessable entity",
        StatusCode::UNPROCESSABLE_ENTITY,
    ),
    (
        ErrorCode::Conflict,
        "conflict",
        StatusCode::UNPROCESSABLE_ENTITY,
    ),
    (ErrorCode::EditConflict, "conflict", StatusCode::CONFLICT),
    (
        ErrorCode::Internal,
        "internal error",
        StatusCode::INTERNAL_SERVER_ERROR,
    ),
    (
        ErrorCode::NotImplemented,
        "not implemented",
        StatusCode::NOT_IMPLEMENTED,
    ),
    (
        ErrorCode::Unavailable,
        "unavailable",
        StatusCode::SERVICE_UNAVAILABLE,
    ),
];

impl ErrorCode {
    /// The code for an error that has only a status.
    #[must_use]
    pub fn for_status(status: StatusCode) -> Self {
        match CODES.iter().find(|(.., other)| *other == status) {
            // Only the routes of dashboards give this code.
            Some((Self::EditConflict, ..)) => Self::Invalid,
            Some((code, ..)) => *code,
            None if status.is_client_error() => Self::Invalid,
            None => Self::Internal,
        }
    }

    /// The text in the member `code` and in the header `X-Platform-Error-Code`.
    #[must_use]
    pub fn text(self) -> &'static str {
        CODES[self as usize].1
    }

    #[must_use]
    pub fn status(self) -> StatusCode {
        CODES[self as usize].2
    }
}

/// An error as clients of InfluxDB 2.x expect it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: ErrorCode,
    pub message: String,
}

impl ApiError {
    #[must_use]
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Invalid, message)
    }
}

impl From<OrganizationError> for ApiError {
    fn from(error: OrganizationError) -> Self {
        let code = match error {
            OrganizationError::BucketNotFound
            | OrganizationError::TokenNotFound
            | OrganizationError::RemoteNotFound
            | OrganizationError::StreamNotFound
            | OrganizationError::MappingNotFound => ErrorCode::NotFound,
            OrganizationError::InvalidSecretName(_) | OrganizationError::SecretTooLong(..) => {
                ErrorCode::Invalid
            }
            OrganizationError::TooMany(..) => ErrorCode::Unprocessable,
            _ => ErrorCode::Conflict,
        };
        Self::new(code, error.to_string())
    }
}

impl From<StorageError> for ApiError {
    fn from(error: StorageError) -> Self {
        let code = match &error {
            StorageError::Organization(error) => return error.clone().into(),
            StorageError::DatabaseNotFound(_)
            | StorageError::PolicyNotFound(_)
            | StorageError::UserNotFound
            | StorageError::Task(TaskRefusal::NotFound) => ErrorCode::NotFound,
            StorageError::InvalidPolicy(_) => ErrorCode::Invalid,
            StorageError::DatabaseReplaced(_)
            | StorageError::DiskFull(_)
            | StorageError::StoreFailed { .. }
            | StorageError::Stopped(_) => ErrorCode::Unavailable,
            error if error.code().is_some() => ErrorCode::Conflict,
            _ => ErrorCode::Internal,
        };
        Self::new(code, error.to_string())
    }
}

impl From<ReplicationError> for ApiError {
    fn from(error: ReplicationError) -> Self {
        match error {
            ReplicationError::Storage(error) => error.into(),
            ReplicationError::Rejected(message) | ReplicationError::Conflict(_, message) => {
                Self::new(ErrorCode::Conflict, message)
            }
            other => Self::new(ErrorCode::Unavailable, other.to_string()),
        }
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let code = match error {
            QueryError::Invalid(_) | QueryError::Conflict(..) => ErrorCode::Conflict,
            QueryError::DatabaseNotFound(_) => ErrorCode::NotFound,
            QueryError::Internal(_) => ErrorCode::Internal,
            _ => ErrorCode::Unavailable,
        };
        Self::new(code, error.to_string())
    }
}

impl From<InvalidBucketName> for ApiError {
    fn from(error: InvalidBucketName) -> Self {
        Self::invalid(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_of_codes_is_in_the_order_of_the_enum() {
        for (index, (code, ..)) in CODES.into_iter().enumerate() {
            assert_eq!(code as usize, index);
        }
    }
}
