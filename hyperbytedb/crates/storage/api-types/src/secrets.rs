//! Secrets. No response contains a value.

use serde::{Deserialize, Serialize};

use crate::Links;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SecretList {
    pub links: Links,
    /// The names.
    pub secrets: Vec<String>,
}

/// The secrets to delete.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SecretNamesBody {
    pub secrets: Option<Vec<String>>,
}
