//! Polls for a condition with a deadline.

use std::time::{Duration, Instant};

/// The shortest and the longest pause between two polls. Within these, the pause grows with the time that the probe
/// takes, so that one that starts processes leaves the processors to other tests.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// Polls until `probe` returns a value; panics after `timeout`.
pub fn until<T>(description: &str, timeout: Duration, probe: impl FnMut() -> Option<T>) -> T {
    within(timeout, probe).unwrap_or_else(|| panic!("{description}: nothing within {timeout:?}"))
}

/// Polls until `probe` returns a value, or until `timeout` expires.
pub fn within<T>(timeout: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        let start = Instant::now();
        if let Some(value) = probe() {
            return Some(value);
        }
        if Instant::now() >= deadline {
            return None;
        }
        std::thread::sleep((start.elapsed() * 2).clamp(MIN_PAUSE, MAX_PAUSE));
    }
}
