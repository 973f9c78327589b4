//! Input that the user selected for checking but that cannot be sent to the servers.

/// A query, a panel or a file that was not compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedInput {
    pub name: String,
    /// Empty if the input has no query text.
    pub query: String,
    pub reason: String,
}

impl SkippedInput {
    pub fn new(name: impl Into<String>, query: impl Into<String>, reason: impl ToString) -> Self {
        Self {
            name: name.into(),
            query: query.into(),
            reason: reason.to_string(),
        }
    }
}
