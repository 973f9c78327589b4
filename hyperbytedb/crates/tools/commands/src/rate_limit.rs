//! Limits the transfer rate of a command.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// A rate limit shared by several threads, measured from the start of the transfer.
pub struct RateLimit {
    started_at: Instant,
    /// In MiB/s; 0 for no limit.
    mib_per_second: u64,
    bytes: AtomicU64,
}

impl RateLimit {
    /// Limits the rate to `mib_per_second`, if it is set.
    #[must_use]
    pub fn new(mib_per_second: Option<u64>) -> Self {
        Self {
            started_at: Instant::now(),
            mib_per_second: mib_per_second.unwrap_or(0),
            bytes: AtomicU64::new(0),
        }
    }

    /// Blocks until `bytes` more bytes fit into the rate.
    pub fn wait(&self, bytes: usize) {
        let bytes = self.bytes.fetch_add(bytes as u64, Ordering::Relaxed) + bytes as u64;
        if self.mib_per_second > 0 {
            let mib = bytes as f64 / f64::from(1 << 20);
            let target_elapsed = Duration::from_secs_f64(mib / self.mib_per_second as f64);
            thread::sleep(target_elapsed.saturating_sub(self.started_at.elapsed()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_is_shared_across_threads() {
        let rate_limit = RateLimit::new(Some(100));
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..5).for_each(|_| rate_limit.wait(1 << 18)));
            }
        });
        assert!(rate_limit.started_at.elapsed() >= Duration::from_millis(50));
    }
}
