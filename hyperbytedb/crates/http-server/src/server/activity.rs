//! Tracks the activity of a connection and detects timeouts.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The timeouts of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// For the TLS handshake, and for the head of a request from its first to its last byte.
    pub head: Duration,
    /// Without a request.
    pub idle: Duration,
    /// Without the client reading any byte of a response.
    pub reader: Duration,
}

/// The reason why a connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The head of a request was not completed in time.
    Head,
    Idle,
    /// The client does not read its response.
    Reader,
}

/// The result of a timeout check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Check again after this time.
    Wait(Duration),
    End(Reason),
}

/// Updated by the transport and the requests of a connection. Read by the connection's task, and by the connection
/// limit when it needs to free a connection.
#[derive(Debug)]
pub struct Activity {
    state: Mutex<State>,
    /// Notified to close the connection as soon as no request is running.
    pub end: Notify,
}

#[derive(Debug)]
struct State {
    requests: usize,
    /// The time since which no request has been running.
    idle_since: Instant,
    /// When the first byte after the last request arrived.
    head_since: Option<Instant>,
    /// The time since which the client has read nothing.
    stalled_since: Option<Instant>,
    /// HTTP/2, where incoming bytes do not imply a new request.
    multiplexed: bool,
    /// The connection was asked to close.
    ending: bool,
}

impl Activity {
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self {
            state: Mutex::new(State {
                requests: 0,
                idle_since: now,
                head_since: None,
                stalled_since: None,
                multiplexed: false,
                ending: false,
            }),
            end: Notify::new(),
        }
    }

    /// Bytes arrived.
    pub fn received(&self, now: Instant) {
        let mut state = self.state.lock();
        if state.requests == 0 && !state.multiplexed {
            state.head_since.get_or_insert(now);
        }
    }

    /// Records whether the transport is blocked on writes.
    pub fn stalled(&self, stalled: bool, now: Instant) {
        let mut state = self.state.lock();
        if stalled {
            state.stalled_since.get_or_insert(now);
        } else {
            state.stalled_since = None;
        }
    }

    /// The head of a request is complete.
    pub fn request_began(&self, multiplexed: bool) {
        let mut state = self.state.lock();
        state.requests += 1;
        state.head_since = None;
        state.multiplexed |= multiplexed;
    }

    /// A request was answered or abandoned.
    pub fn request_ended(&self, now: Instant) {
        let mut state = self.state.lock();
        state.requests = state.requests.saturating_sub(1);
        state.idle_since = now;
    }

    /// The time since which no request has been running, or its head has been incomplete. `None` if a request is
    /// running or the connection was already asked to close.
    #[must_use]
    pub fn endable_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        // A client that has begun a request counts as less idle than a silent one.
        let since = state
            .idle_since
            .max(state.head_since.unwrap_or(state.idle_since));
        (state.requests == 0 && !state.ending).then_some(since)
    }

    /// True while a request runs.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.state.lock().requests > 0
    }

    /// Asks the connection to close.
    pub fn ask_to_end(&self) {
        self.state.lock().ending = true;
        self.end.notify_one();
    }

    /// Checks the timeouts of the connection.
    #[must_use]
    pub fn verdict(&self, limits: &Limits, now: Instant) -> Verdict {
        let state = self.state.lock();
        let mut wait = limits.head.min(limits.idle).min(limits.reader) / 2;
        let mut deadlines = [None, None, None];
        deadlines[0] = state
            .stalled_since
            .map(|since| (since + limits.reader, Reason::Reader));
        if state.requests == 0 {
            deadlines[1] = Some((state.idle_since + limits.idle, Reason::Idle));
            deadlines[2] = state
                .head_since
                .map(|since| (since + limits.head, Reason::Head));
        }
        for (deadline, reason) in deadlines.into_iter().flatten() {
            let left = deadline.saturating_duration_since(now);
            if left.is_zero() {
                return Verdict::End(reason);
            }
            wait = wait.min(left);
        }
        Verdict::Wait(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits {
        head: Duration::from_secs(10),
        idle: Duration::from_secs(100),
        reader: Duration::from_secs(20),
    };

    fn after(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    #[test]
    fn an_idle_connection_ends_late_and_a_half_sent_head_soon() {
        let start = Instant::now();
        let activity = Activity::new(start);
        let verdict = |seconds| activity.verdict(&LIMITS, after(start, seconds));
        assert_eq!(verdict(99), Verdict::Wait(Duration::from_secs(1)));
        assert_eq!(verdict(100), Verdict::End(Reason::Idle));
        activity.received(after(start, 50));
        activity.received(after(start, 59));
        assert_eq!(verdict(59), Verdict::Wait(Duration::from_secs(1)));
        assert_eq!(verdict(60), Verdict::End(Reason::Head));
        activity.request_began(false);
        assert!(matches!(verdict(1000), Verdict::Wait(_)));
        assert_eq!(activity.endable_since(), None);
        activity.request_ended(after(start, 1000));
        assert!(matches!(verdict(1099), Verdict::Wait(_)));
        assert_eq!(verdict(1100), Verdict::End(Reason::Idle));
    }

    #[test]
    fn bytes_of_http2_are_no_head_and_keep_nothing_open() {
        let start = Instant::now();
        let activity = Activity::new(start);
        activity.request_began(true);
        activity.request_ended(start);
        activity.received(after(start, 1));
        let verdict = activity.verdict(&LIMITS, after(start, 99));
        assert_eq!(verdict, Verdict::Wait(Duration::from_secs(1)));
    }

    #[test]
    fn a_client_that_does_not_read_ends_its_request() {
        let start = Instant::now();
        let activity = Activity::new(start);
        activity.request_began(false);
        activity.stalled(true, start);
        activity.stalled(true, after(start, 19));
        let at_20 = after(start, 20);
        assert_eq!(
            activity.verdict(&LIMITS, at_20),
            Verdict::End(Reason::Reader)
        );
        activity.stalled(false, at_20);
        assert!(matches!(activity.verdict(&LIMITS, at_20), Verdict::Wait(_)));
    }

    #[test]
    fn who_has_begun_to_ask_is_less_idle_than_who_is_silent() {
        let start = Instant::now();
        let activity = Activity::new(start);
        activity.received(after(start, 5));
        activity.received(after(start, 6));
        assert_eq!(activity.endable_since(), Some(after(start, 5)));
    }

    #[test]
    fn who_was_asked_to_end_is_not_asked_again() {
        let activity = Activity::new(Instant::now());
        assert!(activity.endable_since().is_some());
        activity.ask_to_end();
        assert_eq!(activity.endable_since(), None);
    }
}
