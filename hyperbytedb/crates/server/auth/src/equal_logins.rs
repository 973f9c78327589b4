//! Lets requests with equal credentials wait for the first of them.
//!
//! After a restart, all agents that share a login arrive before its password is cached. If each took a place among the
//! pending checks, most would be refused. The others only wait here, and take over no result: each then makes its own
//! check, which the cache answers if the password is right. A wrong one thus keeps its cost and its limit.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::AuthError;

/// The MAC of a user and a password.
pub(crate) type CredentialsKey = [u8; 32];

/// Is locked during the first check of some credentials, and true after it.
type FirstCheck = tokio::sync::Mutex<bool>;

/// The credentials whose first check is pending.
#[derive(Default)]
pub(crate) struct EqualLogins(Mutex<HashMap<CredentialsKey, Weak<FirstCheck>>>);

impl EqualLogins {
    /// Runs `check`, but not before the first check of the same credentials has ended. If that one is cancelled or
    /// finds no place, the next in line takes over.
    pub async fn check_after_first<T>(
        &self,
        key: CredentialsKey,
        check: impl Future<Output = Result<T, AuthError>>,
    ) -> Result<T, AuthError> {
        let mut is_checked = self.first_check(key).lock_owned().await;
        if *is_checked {
            drop(is_checked);
            return check.await;
        }

        let outcome = check.await;
        *is_checked = !matches!(outcome, Err(AuthError::Busy));
        outcome
    }

    fn first_check(&self, key: CredentialsKey) -> Arc<FirstCheck> {
        let mut pending = self.0.lock();
        if let Some(first_check) = pending.get(&key).and_then(Weak::upgrade) {
            return first_check;
        }

        // The limit of pending checks bounds the entries that remain.
        pending.retain(|_, first_check| first_check.strong_count() > 0);
        let first_check = Arc::default();
        pending.insert(key, Arc::downgrade(&first_check));
        first_check
    }
}
