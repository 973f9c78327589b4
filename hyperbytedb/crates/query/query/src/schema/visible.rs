//! The part of the schema that a statement may see, under the names that its client uses.

use std::collections::BTreeMap;

/// A retention policy as a client sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VisiblePolicy {
    pub name: String,
    pub is_default: bool,
    /// The real names of the database and the policy.
    pub target: (String, String),
}

/// The visible policies, by the name of the database in which they appear.
pub type VisibleDatabases = BTreeMap<String, Vec<VisiblePolicy>>;
