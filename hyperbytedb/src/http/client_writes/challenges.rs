//! Tells a write that lacks its password from one that is about to return with it.
//!
//! Clients such as wget and urllib send their credentials only after a 401, which is then a challenge and loses nothing.

use std::collections::VecDeque;
use std::hash::{BuildHasher, Hash, RandomState};
use std::time::{Duration, Instant};

/// The time in which a request must return with credentials.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// A healthy client needs its entry only for one round trip.
const MAX_CHALLENGES: usize = 1024;

struct Challenge<T> {
    /// Only a hash, because a URL may be long and hold secrets.
    request_hash: u64,
    sent_at: Instant,
    /// What is reported if the write fails.
    write: T,
}

/// The latest writes that got 401 for having no credentials, and have not returned. The oldest is first.
pub(super) struct OpenChallenges<T> {
    queue: VecDeque<Challenge<T>>,
    hasher: RandomState,
}

impl<T> Default for OpenChallenges<T> {
    fn default() -> Self {
        Self {
            queue: VecDeque::new(),
            hasher: RandomState::new(),
        }
    }
}

impl<T> OpenChallenges<T> {
    /// Notes a 401. Returns the earlier writes that have failed, because they have expired or no longer fit.
    #[must_use]
    pub fn add(&mut self, request: &impl Hash, write: T, now: Instant) -> Vec<T> {
        self.queue.push_back(Challenge {
            request_hash: self.hasher.hash_one(request),
            sent_at: now,
            write,
        });
        self.remove_failed(now)
    }

    /// Notes a request with credentials, which ends one challenge of an equal request. Returns the writes that have
    /// failed, because they have expired.
    #[must_use]
    pub fn answer(&mut self, request: &impl Hash, now: Instant) -> Vec<T> {
        if self.queue.is_empty() {
            return Vec::new();
        }

        let failed = self.remove_failed(now);
        let request_hash = self.hasher.hash_one(request);
        let answered = self
            .queue
            .iter()
            .rposition(|challenge| challenge.request_hash == request_hash);
        if let Some(index) = answered {
            self.queue.remove(index);
        }
        failed
    }

    #[must_use]
    pub fn remove_failed(&mut self, now: Instant) -> Vec<T> {
        let expired = self
            .queue
            .iter()
            .take_while(|challenge| now.duration_since(challenge.sent_at) > ANSWER_TIMEOUT)
            .count();
        let excess = self.queue.len().saturating_sub(MAX_CHALLENGES);

        self.queue
            .drain(..expired.max(excess))
            .map(|challenge| challenge.write)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOO_LATE: Duration = Duration::from_secs(11);

    #[test]
    fn write_fails_unless_it_returns_in_time() {
        for (answer, delay, expected_failures) in [
            ("a", ANSWER_TIMEOUT, 0),
            ("a", TOO_LATE, 1),
            ("b", Duration::ZERO, 1),
        ] {
            let mut challenges = OpenChallenges::default();
            let start = Instant::now();

            let failures = challenges.add(&"a", (), start).len()
                + challenges.answer(&answer, start + delay).len()
                + challenges.add(&"c", (), start + TOO_LATE).len();

            assert_eq!(failures, expected_failures, "{answer} after {delay:?}");
        }
    }

    #[test]
    fn answer_ends_only_one_of_several_equal_challenges() {
        let mut challenges = OpenChallenges::default();
        let start = Instant::now();
        for _ in 0..3 {
            assert_eq!(challenges.add(&"a", (), start).len(), 0);
        }

        assert_eq!(challenges.answer(&"a", start).len(), 0);
        assert_eq!(challenges.answer(&"b", start + TOO_LATE).len(), 2);
    }

    #[test]
    fn challenges_that_no_longer_fit_have_failed() {
        let mut challenges = OpenChallenges::default();
        let now = Instant::now();

        let failures: usize = (0..MAX_CHALLENGES + 5)
            .map(|request| challenges.add(&request, (), now).len())
            .sum();

        assert_eq!((failures, challenges.queue.len()), (5, MAX_CHALLENGES));
    }
}
