//! Keeps the last use of each token across restarts, with few writes, because an SD card wears out.

use std::sync::Arc;
use std::time::Duration;

use auth::Authenticator;
use daemon::worker::Worker;
use points::calendar::HOUR_NS;
use storage::{Engine, TokenUses};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// After a crash, a stored use may be this much older than the real one.
const MAX_LAG_NS: u64 = HOUR_NS.unsigned_abs();

/// The uses that the node has stored before this start. Without them, the record begins now, and says so.
#[must_use]
pub fn load_token_uses(engine: &Engine) -> TokenUses {
    let stored = engine.stored_token_uses().unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read when the tokens were last used; that record begins anew");
        None
    });
    stored.unwrap_or_else(|| TokenUses::new(engine.now_ns()))
}

/// Returns true if a use is missing from the stored ones, or is further from them than `max_lag_ns`.
fn is_outdated(stored: Option<&TokenUses>, current: &TokenUses, max_lag_ns: u64) -> bool {
    let Some(stored) = stored else {
        return true;
    };

    current.last_use_ns.iter().any(|(id, time_ns)| {
        let stored_ns = stored.last_use_ns.get(id);
        stored_ns.is_none_or(|stored_ns| stored_ns.abs_diff(*time_ns) > max_lag_ns)
    })
}

/// Stores the uses soon after a token has been used for the first time in an hour.
#[derive(Clone)]
pub struct TokenUseSaver {
    pub engine: Arc<Engine>,
    pub authenticator: Arc<Authenticator>,
}

impl TokenUseSaver {
    /// Stores all uses before the node stops.
    pub async fn finish(self) {
        self.save(0).await;
    }

    async fn save(self, max_lag_ns: u64) {
        let has_tokens = self
            .engine
            .with_schema(|schema| !schema.organization.tokens.is_empty());
        if !has_tokens {
            return;
        }

        let save = move || {
            let current = self.authenticator.token_uses();
            // An unreadable record was reported at the start, and is replaced.
            let stored = self.engine.stored_token_uses().unwrap_or_default();
            if is_outdated(stored.as_ref(), &current, max_lag_ns) {
                self.engine.store_token_uses(&current)
            } else {
                Ok(())
            }
        };
        // The node's health reports a full or failed disk, and the next check tries again.
        if let Ok(Err(error)) = tokio::task::spawn_blocking(save).await {
            tracing::debug!(%error, "cannot store when the tokens were last used");
        }
    }
}

impl Worker for TokenUseSaver {
    const NAME: &'static str = "token uses";

    async fn run_once(&mut self) {
        self.clone().save(MAX_LAG_NS).await;
    }

    async fn wait_until_due(&mut self) {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use storage::ResourceId;

    use super::*;

    #[test]
    fn uses_are_stored_for_a_new_token_and_after_an_hour_but_not_for_each_request() {
        let uses = |times: &[i64]| TokenUses {
            since_ns: 0,
            last_use_ns: (1..).map(ResourceId).zip(times.iter().copied()).collect(),
        };
        let stored = uses(&[5]);
        let is_due = |times: &[i64]| is_outdated(Some(&stored), &uses(times), MAX_LAG_NS);

        assert!(is_outdated(None, &uses(&[]), MAX_LAG_NS));
        assert!(!is_due(&[5 + HOUR_NS]));
        assert!(is_due(&[6 + HOUR_NS]));
        assert!(is_due(&[5, 6]));
    }
}
