//! Spaces requests, so that their bytes stay within a rate.

use std::thread;
use std::time::{Duration, Instant};

use super::signals;

/// How often a wait looks for a signal.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Unlike a limit on the average since the start, it allows no burst after an idle time.
pub struct Throttle {
    /// Positive.
    bytes_per_second: f64,
    last_request_at: Instant,
    last_request_bytes: usize,
}

impl Throttle {
    pub fn new(bytes_per_second: f64) -> Self {
        Self {
            bytes_per_second,
            last_request_at: Instant::now(),
            last_request_bytes: 0,
        }
    }

    /// The size of a request that takes a second of the rate.
    pub fn request_bytes(&self) -> usize {
        self.bytes_per_second as usize
    }

    pub fn is_ready(&self) -> bool {
        let allowed_bytes = self.last_request_at.elapsed().as_secs_f64() * self.bytes_per_second;
        allowed_bytes >= self.last_request_bytes as f64
    }

    /// Waits until a request may be sent. After a signal, the remaining lines matter more than the rate.
    pub fn wait(&mut self, request_bytes: usize) {
        while !self.is_ready() && !signals::has_arrived() {
            let seconds = self.last_request_bytes as f64 / self.bytes_per_second;
            let remaining = seconds - self.last_request_at.elapsed().as_secs_f64();
            let step = remaining.clamp(0.0, POLL_INTERVAL.as_secs_f64());
            thread::sleep(Duration::from_secs_f64(step));
        }

        self.last_request_at = Instant::now();
        self.last_request_bytes = request_bytes;
    }
}
