//! Spaces out the attempts to upload files that the service has refused, as it does at its quota.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use plumbing::backoff::Backoff;

/// The delay doubles with each refusal. The longest one is how long a raised quota may go unnoticed.
const FIRST_DELAY: Duration = Duration::from_secs(5);
const MAX_DELAY: Duration = Duration::from_secs(300);

/// The refused files, by path.
#[derive(Debug, Default)]
pub struct RefusedUploads(HashMap<String, RefusedUpload>);

#[derive(Debug)]
struct RefusedUpload {
    error: String,
    next_attempt: Instant,
    backoff: Backoff,
}

impl RefusedUploads {
    pub fn record(&mut self, path: &str, error: String, now: Instant) {
        let previous = self.0.get(path);
        let mut backoff = previous.map_or(Backoff::new(FIRST_DELAY, MAX_DELAY), |refused| {
            refused.backoff
        });
        let refused = RefusedUpload {
            error,
            next_attempt: now + backoff.next_pause(),
            backoff,
        };
        self.0.insert(path.to_string(), refused);
    }

    /// The last error of a file whose next attempt is not due yet.
    pub fn postponed(&self, path: &str, now: Instant) -> Option<&str> {
        self.0
            .get(path)
            .filter(|refused| now < refused.next_attempt)
            .map(|refused| refused.error.as_str())
    }

    /// Forgets the files that are no longer waiting.
    pub fn retain(&mut self, is_waiting: impl Fn(&str) -> bool) {
        self.0.retain(|path, _| is_waiting(path));
    }

    /// Makes all attempts due.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_of_a_refused_file_doubles_up_to_five_minutes() {
        let mut refused = RefusedUploads::default();
        let mut now = Instant::now();
        for seconds in [5, 10, 20, 40, 80, 160, 300, 300] {
            refused.record("a", "full".into(), now);
            now += Duration::from_secs(seconds - 1);
            assert_eq!(refused.postponed("a", now), Some("full"));
            assert_eq!(refused.postponed("b", now), None);
            now += Duration::from_secs(1);
            assert_eq!(refused.postponed("a", now), None);
        }
    }
}
