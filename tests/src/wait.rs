//! Polls for a condition with a deadline.

use std::time::{Duration, Instant};

/// The shortest and the longest pause between two polls. Many probes start a process, so the pauses grow with the time
/// that has passed, and a long wait leaves the processors to other tests.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// Polls until `probe` returns a value; panics after `timeout`.
pub fn until<T>(description: &str, timeout: Duration, probe: impl FnMut() -> Option<T>) -> T {
    within(timeout, probe).unwrap_or_else(|| panic!("{description}: nothing within {timeout:?}"))
}

/// Polls until `probe` returns a value, or until `timeout` expires.
pub fn within<T>(timeout: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        if let Some(value) = probe() {
            return Some(value);
        }
        if start.elapsed() >= timeout {
            return None;
        }
        std::thread::sleep((start.elapsed() / 10).clamp(MIN_PAUSE, MAX_PAUSE));
    }
}
