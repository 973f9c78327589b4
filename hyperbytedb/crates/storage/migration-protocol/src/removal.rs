//! The points that a run saves before it removes them from the node.

use serde::{Deserialize, Serialize};
use storage::migration::VerifyScope;

/// Points of one retention policy that a step is about to remove.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removal {
    /// With a source version, only the values that the migration has copied up to that version. Otherwise, all values.
    pub scope: VerifyScope,
    pub cause: RemovalCause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemovalCause {
    /// The source no longer has these values.
    Deleted,
    /// The source no longer has the policy or its database.
    Dropped,
    /// The policy gets a shorter duration.
    Shortened,
}

impl Removal {
    /// Returns true if both have the same policy and cause. The times of a shortened policy move with the clock.
    #[must_use]
    pub fn is_same_step(&self, other: &Self) -> bool {
        self.scope.database == other.scope.database
            && self.scope.policy == other.scope.policy
            && self.cause == other.cause
    }
}

/// A line of JSON in the response to the operation `removed`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemovedLine {
    /// Whole lines of line protocol.
    Points { text: String, count: u64 },
    /// The last line of a complete response.
    End {},
    /// The last line of a response that has failed.
    Error(String),
}

impl RemovedLine {
    /// The line with its line break.
    #[must_use]
    pub fn to_text(&self) -> String {
        let json = serde_json::to_string(self).expect("a line has only strings and numbers");
        json + "\n"
    }
}
