//! Polls for a condition with a deadline.

use std::time::{Duration, Instant};

/// The interval between two polls.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Polls until `probe` returns a value; panics after `timeout`.
pub fn until<T>(description: &str, timeout: Duration, probe: impl FnMut() -> Option<T>) -> T {
    within(timeout, probe).unwrap_or_else(|| panic!("{description}: nothing within {timeout:?}"))
}

/// Polls until `probe` returns a value, or until `timeout` expires.
pub fn within<T>(timeout: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = probe() {
            return Some(value);
        }
        if Instant::now() >= deadline {
            return None;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
