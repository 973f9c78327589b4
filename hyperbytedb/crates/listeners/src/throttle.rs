//! Keeps a sender from filling the log.

use std::time::{Duration, Instant};

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Allows one warning of a kind per minute. The counters record every occurrence.
#[derive(Default)]
pub struct WarningThrottle {
    last_warning: Option<Instant>,
}

impl WarningThrottle {
    pub fn allows(&mut self) -> bool {
        let is_due = self
            .last_warning
            .is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.last_warning = Some(Instant::now());
        }
        is_due
    }
}
