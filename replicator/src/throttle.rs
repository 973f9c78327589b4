//! Limits a repeated warning to once a minute.

use std::time::Duration;

use tokio::time::Instant;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The time of the last warning.
#[derive(Debug, Default)]
pub struct WarningThrottle(Option<Instant>);

impl WarningThrottle {
    /// Whether the warning is due: the first time, and then once a minute.
    pub fn is_due(&mut self) -> bool {
        let is_due = self
            .0
            .is_none_or(|last_warning| last_warning.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn warning_is_due_immediately_then_every_minute() {
        let mut throttle = WarningThrottle::default();
        let mut due_seconds = Vec::new();
        for second in 0..130 {
            if throttle.is_due() {
                due_seconds.push(second);
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(due_seconds, [0, 60, 120]);
    }
}
