//! The reasons why a request is rejected before its statement runs.

use sql_syntax::SyntaxError;

use crate::exception::{Exception, code};
use crate::frames::FrameError;

/// No message contains a parameter's value, which may be a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error(
        "INSERT is not supported: SQL is read-only. Write line protocol to the node's main port"
    )]
    Insert,
    /// Contains the statement's keyword or the parameter.
    #[error(
        "{0} is not supported: there are no sessions. Send the database and the settings with each request"
    )]
    Session(&'static str),
    #[error("the parameter role is not supported: users have privileges, but no roles")]
    Role,
    #[error(
        "external tables are not supported: put the rows of {0:?} in the statement or in a parameter"
    )]
    ExternalTable(String),
    #[error("{0} is not valid UTF-8")]
    NotUtf8(String),
    #[error("the parameter {0:?} is given twice with different values")]
    ConflictingValues(String),
    #[error("the parameter {0} must be 0 or 1")]
    InvalidFlag(&'static str),
    #[error("the name of a format consists of letters and digits, as in JSONEachRow")]
    InvalidFormatName,
    #[error("the multipart body is malformed")]
    MalformedMultipart,
    #[error("the request body is longer than {0} bytes")]
    BodyTooLarge(usize),
    #[error("cannot decompress the body (decompress=1): {0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Syntax(#[from] SyntaxError),
}

impl From<RequestError> for Exception {
    fn from(error: RequestError) -> Self {
        let code = match error {
            RequestError::Insert => code::READONLY,
            RequestError::Session(_) | RequestError::Role | RequestError::ExternalTable(_) => {
                code::NOT_IMPLEMENTED
            }
            RequestError::NotUtf8(_)
            | RequestError::ConflictingValues(_)
            | RequestError::InvalidFlag(_)
            | RequestError::MalformedMultipart => code::BAD_ARGUMENTS,
            RequestError::InvalidFormatName => code::UNKNOWN_FORMAT,
            RequestError::BodyTooLarge(_) | RequestError::Frame(FrameError::TooLarge(_)) => {
                code::LIMIT_EXCEEDED
            }
            RequestError::Frame(_) => code::CANNOT_DECOMPRESS,
            RequestError::Syntax(_) => code::SYNTAX_ERROR,
        };
        Self {
            code,
            message: error.to_string(),
        }
    }
}
