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

/// A [`WarningThrottle`] that lets a few different causes through in each minute, so that a frequent one hides no other.
#[derive(Debug)]
pub struct CauseThrottle<T> {
    throttle: WarningThrottle,
    logged_causes: Vec<T>,
}

impl<T> Default for CauseThrottle<T> {
    fn default() -> Self {
        Self {
            throttle: WarningThrottle::default(),
            logged_causes: Vec::new(),
        }
    }
}

impl<T: PartialEq> CauseThrottle<T> {
    const MAX_CAUSES: usize = 20;

    /// Returns true if this cause is to be logged now.
    pub fn is_due(&mut self, cause: T) -> bool {
        self.is_due_at(cause, Instant::now())
    }

    fn is_due_at(&mut self, cause: T, now: Instant) -> bool {
        if self.throttle.is_due_at(now) {
            self.logged_causes.clear();
        }

        let is_due =
            self.logged_causes.len() < Self::MAX_CAUSES && !self.logged_causes.contains(&cause);
        if is_due {
            self.logged_causes.push(cause);
        }
        is_due
    }
}

/// Limits the warnings about a failure that may last for days, such as a stopped peer. It is logged when it begins or
/// its cause changes, and otherwise rarely.
#[derive(Debug, Default)]
pub struct FailureThrottle {
    last_warning: Option<Instant>,
    /// `None` if the failure of the last warning has ended.
    cause: Option<String>,
}

impl FailureThrottle {
    const MIN_INTERVAL: Duration = Duration::from_secs(10);
    const REPEAT_INTERVAL: Duration = Duration::from_secs(600);

    /// Returns true if a failure with this cause is to be logged now.
    pub fn is_due(&mut self, cause: &str) -> bool {
        self.is_due_at(cause, Instant::now())
    }

    /// Records a success. Returns true if it ends a failure that was logged.
    pub fn end(&mut self) -> bool {
        self.cause.take().is_some()
    }

    fn is_due_at(&mut self, cause: &str, now: Instant) -> bool {
        let interval = if self.cause.as_deref() == Some(cause) {
            Self::REPEAT_INTERVAL
        } else {
            Self::MIN_INTERVAL
        };
        let is_due = self.last_warning.is_none_or(|last| now - last >= interval);
        if is_due {
            self.last_warning = Some(now);
            self.cause = Some(cause.to_string());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lasting_failure_is_due_when_it_begins_or_changes_and_then_every_ten_minutes() {
        let mut throttle = FailureThrottle::default();
        let start = Instant::now();
        let mut due_seconds = Vec::new();
        for second in 0..1000 {
            if second == 900 {
                assert!(throttle.end());
            }
            let cause = if second < 3 { "reset" } else { "refused" };
            if throttle.is_due_at(cause, start + Duration::from_secs(second)) {
                due_seconds.push(second);
            }
        }
        assert_eq!(due_seconds, [0, 10, 610, 900]);
    }

    #[test]
    fn each_of_twenty_causes_is_due_once_a_minute() {
        let mut throttle = CauseThrottle::default();
        let start = Instant::now();
        let due_counts = [0, 59, 60].map(|second| {
            let now = start + Duration::from_secs(second);
            (0..100)
                .filter(|number| throttle.is_due_at(number / 2, now))
                .count()
        });
        assert_eq!(due_counts, [20, 0, 20]);
    }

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
