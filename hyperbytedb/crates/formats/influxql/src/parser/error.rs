//! Parse errors.

use crate::lexer::{Lexeme, Position};
use crate::params::MAX_REPEATED_MIB;

/// The reason why a text is not valid InfluxQL. `Display` prints the text that follows `error parsing query: ` in
/// InfluxDB.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("found {found}, expected {} at {position}", expected.join(", "))]
    Unexpected {
        found: String,
        expected: Vec<String>,
        position: Position,
    },
    #[error(
        "found {found}, expected {} at {position}; an UPDATE is no query, so run it with `hyperbytedb correct`",
        super::STATEMENT_KEYWORDS.join(", ")
    )]
    UpdateAsQuery { found: String, position: Position },
    #[error("{message} at {position}")]
    WithPosition { message: String, position: Position },
    #[error("{0}")]
    WithoutPosition(String),
    #[error(
        "repeated parameters add more than {MAX_REPEATED_MIB} MiB to the query; split it into several requests"
    )]
    ParamsTooLarge,
    #[error(
        "invalid operator {operator} in SELECT clause at {position}; operator is intended for WHERE clause"
    )]
    ConditionInSelect {
        operator: &'static str,
        position: Position,
    },
}

impl ParseError {
    /// Hides the token that was found, because it may be a secret.
    pub(super) fn redacted(mut self) -> Self {
        if let ParseError::Unexpected { found, .. } = &mut self
            && found != "EOF"
        {
            *found = "[REDACTED]".to_string();
        }
        self
    }

    /// The position of the error, if known.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        match self {
            ParseError::Unexpected { position, .. }
            | ParseError::UpdateAsQuery { position, .. }
            | ParseError::WithPosition { position, .. }
            | ParseError::ConditionInSelect { position, .. } => Some(*position),
            ParseError::WithoutPosition(_) | ParseError::ParamsTooLarge => None,
        }
    }

    pub(super) fn unexpected(lexeme: &Lexeme, expected: &[&str]) -> Self {
        ParseError::Unexpected {
            found: lexeme.display_text().to_string(),
            expected: expected.iter().map(ToString::to_string).collect(),
            position: lexeme.position,
        }
    }

    pub(super) fn with_position(position: Position, message: impl Into<String>) -> Self {
        ParseError::WithPosition {
            message: message.into(),
            position,
        }
    }

    pub(super) fn without_position(message: impl Into<String>) -> Self {
        ParseError::WithoutPosition(message.into())
    }
}
