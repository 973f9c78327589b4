//! The secrets that tasks read, and their changes. They are stored in clear.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::stream::Secret;
use crate::error::OrganizationError;

const MAX_SECRETS: usize = 1000;
const MAX_NAME_BYTES: usize = 256;
const MAX_VALUE_BYTES: usize = 16 << 10;

/// The values by their names.
pub type Secrets = BTreeMap<String, Secret>;

/// A change of several secrets, which is made whole or not at all.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecretChange {
    /// Creates or replaces them.
    Put(Secrets),
    /// Names that do not exist are ignored.
    Drop(Vec<String>),
}

impl SecretChange {
    /// Returns the secrets after the change.
    ///
    /// # Errors
    /// When a name or a value is invalid, or there would be too many.
    pub fn apply(&self, current: Option<&Secrets>) -> Result<Secrets, OrganizationError> {
        let mut secrets = current.cloned().unwrap_or_default();
        match self {
            Self::Put(new) => {
                for (name, value) in new {
                    check(name, value)?;
                    secrets.insert(name.clone(), value.clone());
                }
            }
            Self::Drop(names) => {
                for name in names {
                    secrets.remove(name);
                }
            }
        }

        if secrets.len() > MAX_SECRETS {
            return Err(OrganizationError::TooMany("secrets", MAX_SECRETS));
        }
        Ok(secrets)
    }
}

fn check(name: &str, value: &Secret) -> Result<(), OrganizationError> {
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || name.contains(char::is_control) {
        return Err(OrganizationError::InvalidSecretName(MAX_NAME_BYTES));
    }
    if value.0.len() > MAX_VALUE_BYTES {
        return Err(OrganizationError::SecretTooLong(
            name.to_string(),
            MAX_VALUE_BYTES,
        ));
    }
    Ok(())
}
