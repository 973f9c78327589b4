//! Joins the errors of the reader and of the evaluator, whose crates do not know each other.

use query::error::QueryError;

/// An error of the reader or of the evaluator, in the form that the latter passes on.
pub struct Failure(pub promql::Error);

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        Self(to_promql(error))
    }
}

impl From<promql::Error> for Failure {
    fn from(error: promql::Error) -> Self {
        Self(error)
    }
}

pub fn to_promql(error: QueryError) -> promql::Error {
    promql::Error::Storage(Box::new(error))
}
