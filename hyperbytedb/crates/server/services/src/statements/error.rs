//! Errors that fail a whole request. Errors of single statements are part of the response instead.

use auth::Forbidden;
use query::error::QueryError;

/// The error of a whole request.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum StatementError {
    /// The user lacks a privilege; no statement was executed.
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    #[error("{0}")]
    Query(#[from] QueryError),
    /// A statement cannot succeed as it is written, and the format of the response has no place to say so.
    #[error("{0}")]
    Invalid(String),
    #[error("the request's thread has panicked")]
    Panicked,
}
