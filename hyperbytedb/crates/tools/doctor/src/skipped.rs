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

/// The beginnings of the reasons that predict a failure on the node.
pub(crate) const WILL_FAIL: &str = "it will fail";
pub(crate) const UNPARSED_FLUX: &str = "it is Flux that cannot be parsed";

/// Returns true if a query was skipped because it would fail, not just because it cannot be compared.
pub(crate) fn predicts_failure(reason: &str) -> bool {
    reason.starts_with(WILL_FAIL) || reason.starts_with(UNPARSED_FLUX)
}
