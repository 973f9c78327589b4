//! Errors of the engine, grouped by how the caller can react.

/// An error of the embedded engine.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChdbError {
    #[error("the embedded engine did not start: {0}")]
    Start(String),
    /// The query exceeded `max_execution_time`, and the engine stopped it.
    #[error("the query exceeded its time limit")]
    Timeout,
    /// The query exceeded `max_memory_usage`, and the engine stopped it.
    #[error("the query exceeded its memory limit")]
    Memory,
    /// The engine rejected the query or failed, with its own message.
    #[error("{0}")]
    Query(String),
    #[error("the embedded engine has stopped")]
    Stopped,
}

const TIMEOUT_EXCEEDED: &str = "Code: 159.";
const MEMORY_LIMIT_EXCEEDED: &str = "Code: 241.";

impl From<arrow_schema::ArrowError> for ChdbError {
    fn from(error: arrow_schema::ArrowError) -> Self {
        ChdbError::from_message(error.to_string())
    }
}

impl ChdbError {
    /// Classifies the engine's message by its error code.
    pub(crate) fn from_message(message: String) -> Self {
        if message.contains(TIMEOUT_EXCEEDED) {
            ChdbError::Timeout
        } else if message.contains(MEMORY_LIMIT_EXCEEDED) {
            ChdbError::Memory
        } else {
            ChdbError::Query(message)
        }
    }
}
