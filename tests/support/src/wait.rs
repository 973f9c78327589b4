//! The one way in which tests wait: they poll for a condition, until a deadline.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;
use std::time::{Duration, Instant};

/// The deadline of every wait that has no reason for another one. Only a test that fails waits this long, even if many
/// tests share the processors.
pub const DEADLINE: Duration = Duration::from_secs(180);

/// The pause between two polls begins short, and doubles up to the usual one.
const FIRST_PAUSE: Duration = Duration::from_micros(500);
const USUAL_PAUSE: Duration = Duration::from_millis(10);
/// A slow probe lengthens the pause up to this, so that one that starts processes leaves the processors to other tests.
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// Polls until `probe` returns a value; panics after [`DEADLINE`].
#[track_caller]
pub fn until<T>(description: &str, probe: impl FnMut() -> Option<T>) -> T {
    until_within(description, DEADLINE, probe)
}

/// Polls until a condition holds; panics after [`DEADLINE`].
#[track_caller]
pub fn until_true(description: &str, mut condition: impl FnMut() -> bool) {
    until(description, || condition().then_some(()));
}

/// Like [`until`], for work that takes longer, or for a deadline that is the assertion. That is so if a timer would
/// fulfil the condition before [`DEADLINE`] anyway.
#[track_caller]
pub fn until_within<T>(
    description: &str,
    timeout: Duration,
    probe: impl FnMut() -> Option<T>,
) -> T {
    match within(timeout, probe) {
        Some(value) => value,
        None => panic!("{description}: nothing within {timeout:?}"),
    }
}

/// Polls until `probe` returns a value, or until `timeout` expires.
pub fn within<T>(timeout: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + timeout;
    let mut min_pause = FIRST_PAUSE;
    loop {
        let start = Instant::now();
        if let Some(value) = probe() {
            return Some(value);
        }
        if Instant::now() >= deadline {
            return None;
        }

        std::thread::sleep((start.elapsed() * 2).clamp(min_pause, MAX_PAUSE));
        min_pause = (min_pause * 2).min(USUAL_PAUSE);
    }
}

/// Repeats a block of assertions until all of them hold in one pass, and returns its value. After [`DEADLINE`], the block
/// runs once more, and its failure is the test's.
///
/// This is for a status, which follows an event with some delay. What must hold at all times belongs outside the block,
/// or in [`until`], which hides no failure.
pub fn eventually<T>(assertions: impl FnMut() -> T) -> T {
    eventually_within(DEADLINE, assertions)
}

fn eventually_within<T>(timeout: Duration, mut assertions: impl FnMut() -> T) -> T {
    let value = within(timeout, || try_quietly(&mut assertions));
    value.unwrap_or_else(assertions)
}

thread_local! {
    /// Whether a panic of this thread is only a failed attempt, which would clutter the test's output.
    static IS_TRYING: Cell<bool> = const { Cell::new(false) };
}

/// Returns `None` if `assertions` panics, and prints nothing about that.
fn try_quietly<T>(assertions: impl FnOnce() -> T) -> Option<T> {
    static QUIET_HOOK: Once = Once::new();
    QUIET_HOOK.call_once(|| {
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |failure| {
            if !IS_TRYING.get() {
                report(failure);
            }
        }));
    });

    let was_trying = IS_TRYING.replace(true);
    let outcome = panic::catch_unwind(AssertUnwindSafe(assertions));
    IS_TRYING.set(was_trying);
    outcome.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assertions_are_repeated_until_all_of_them_hold_in_one_pass() {
        let mut attempts = 0;
        let passed_at = eventually(|| {
            attempts += 1;
            assert_eq!(attempts % 2, 0);
            assert_eq!(attempts % 3, 0);
            attempts
        });
        assert_eq!(passed_at, 6);
    }

    #[test]
    #[should_panic(expected = "attempt 2 failed")]
    fn assertions_that_never_hold_report_their_last_failure() {
        let mut attempts = 0;
        eventually_within(Duration::ZERO, || {
            attempts += 1;
            assert_eq!(attempts, 0, "attempt {attempts} failed");
        });
    }
}
