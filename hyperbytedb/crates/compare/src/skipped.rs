//! Input that the user asked to check and that cannot be sent to the servers.

/// A query, a panel or a file that was not compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedInput {
    pub name: String,
    /// Empty if there is none to show.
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
