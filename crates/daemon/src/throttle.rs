//! Keeps an error that repeats from filling the log or occupying a core.

use std::time::Duration;

use tokio::time::Instant;

/// The pause after a socket fails to accept or receive. It avoids a busy loop if the error persists, as it does while
/// the process is out of file descriptors.
pub const SOCKET_ERROR_PAUSE: Duration = Duration::from_millis(50);

/// Limits how often one kind of warning is logged, by default to once a minute.
#[derive(Debug)]
pub struct WarningThrottle {
    interval: Duration,
    /// By Tokio's clock, which simulations control. It also works outside a runtime.
    last_warning: Option<Instant>,
}

impl Default for WarningThrottle {
    fn default() -> Self {
        Self::new(Duration::from_secs(60))
    }
}

impl WarningThrottle {
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            last_warning: None,
        }
    }

    /// Returns true the first time, and then once per interval.
    pub fn is_due(&mut self) -> bool {
        self.is_due_at(Instant::now())
    }

    fn is_due_at(&mut self, now: Instant) -> bool {
        let is_due = self
            .last_warning
            .is_none_or(|last| now - last >= self.interval);
        if is_due {
            self.last_warning = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_is_due_immediately_then_every_minute() {
        let mut throttle = WarningThrottle::default();
        let start = Instant::now();
        let due_seconds: Vec<u64> = (0..130)
            .filter(|second| throttle.is_due_at(start + Duration::from_secs(*second)))
            .collect();
        assert_eq!(due_seconds, [0, 60, 120]);
    }
}
