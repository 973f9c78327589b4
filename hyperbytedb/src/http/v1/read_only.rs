//! Read-only queries: `read_only=true` rejects a whole request if one of its statements would change something.

use influxql::ast::{Query, Statement};
use query::kind::{StatementEffect, statement_kind};

use crate::http::common::error::HttpError;

/// Returns an error for the first statement in the query that would change something, if there is one. The error names
/// only the kind of statement, because its text may contain a password.
pub fn rejection(query: &Query) -> Option<HttpError> {
    let mut statements = query.statements.iter().enumerate();
    let (index, statement) = statements.find(|(_, statement)| is_change(statement))?;
    Some(HttpError::ReadOnly {
        number: index + 1,
        kind: statement_kind(statement)
            .name
            .replace('_', " ")
            .to_uppercase(),
    })
}

/// Returns true if a statement would change something.
pub fn is_change(statement: &Statement) -> bool {
    match statement_kind(statement).effect {
        StatementEffect::Reads => false,
        StatementEffect::Explains => {
            matches!(statement, Statement::Explain { select, .. } if select.target.is_some())
        }
        StatementEffect::Deletes | StatementEffect::Changes => true,
    }
}
