//! Gives secrets to the run of a task, and keeps them out of its error.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use auth::Identity;
use storage::{Action, ResourceType, Schema};

use super::error::FluxError;

const MASK: &str = "[REDACTED]";

/// Checks that the scripts of `identity` may call `secrets.get`.
///
/// # Errors
/// When it lacks the right.
pub fn check_secret_right(identity: &Identity) -> Result<(), FluxError> {
    if identity.can_manage(Action::Read, ResourceType::Secrets, None) {
        return Ok(());
    }
    Err(FluxError::SecretsForbidden(identity.display_name()))
}

/// The values that one run has read.
#[derive(Default)]
pub(super) struct RevealedSecrets(RefCell<BTreeSet<String>>);

impl RevealedSecrets {
    /// Returns a secret, provided that all `readers` have the right now.
    pub fn read<'a>(
        &self,
        name: &str,
        readers: impl Iterator<Item = &'a Identity>,
        schema: &Schema,
    ) -> Result<String, FluxError> {
        for reader in readers {
            check_secret_right(&reader.refreshed(schema))?;
        }

        let secrets = schema.organization.secrets.as_ref();
        let secret = secrets.and_then(|secrets| secrets.get(name));
        let secret = secret.ok_or_else(|| FluxError::SecretNotFound(name.to_string()))?;
        self.0.borrow_mut().insert(secret.0.clone());
        Ok(secret.0.clone())
    }

    /// Replaces the values in an error, even where it quotes them with escapes or cuts them short.
    pub fn mask(&self, error: FluxError) -> FluxError {
        let values = self.0.borrow();
        let mut spellings = Vec::new();
        for value in values.iter().filter(|value| !value.is_empty()) {
            let beginning: String = value.chars().take(flux::MAX_QUOTED_CHARS).collect();
            for text in [value.clone(), beginning] {
                let quoted = format!("{text:?}");
                spellings.push(quoted[1..quoted.len() - 1].to_string());
                spellings.push(text);
            }
        }
        // One value may contain another.
        spellings.sort_by_key(|spelling| Reverse(spelling.len()));

        let text = error.to_string();
        let Some(message) = mask_text(&text, &spellings) else {
            return error;
        };
        FluxError::Masked {
            message,
            may_succeed_later: error.may_succeed_later(),
        }
    }
}

/// Returns `None` if the text has none of the spellings. It takes one pass, so that no mask is masked again.
fn mask_text(text: &str, spellings: &[String]) -> Option<String> {
    let mut masked = String::new();
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        if let Some(after) = spellings
            .iter()
            .find_map(|spelling| rest.strip_prefix(spelling.as_str()))
        {
            masked.push_str(MASK);
            rest = after;
        } else {
            masked.push(next);
            rest = &rest[next.len_utf8()..];
        }
    }
    (masked != text).then_some(masked)
}
