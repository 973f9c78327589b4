//! Tracks the activity of a connection and detects timeouts.

use std::sync::Arc;
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// For this long after its start, a request other than a write is answered although its client's input has ended. A
/// client that has only shut its half looks the same as one that has left, but it does so right after sending.
const HALF_CLOSE_PERIOD: Duration = Duration::from_millis(250);
/// The time that a new connection gets for its first request to be read, before it may be closed to make room.
const FIRST_REQUEST_PERIOD: Duration = Duration::from_millis(100);

/// What a connection needs to know about a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    /// A write over HTTP/1.
    Write,
    /// Any other request over HTTP/1.
    Other,
    /// A request over HTTP/2, where incoming bytes do not imply a new request.
    Multiplexed,
}

/// What to do when the input of a client has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    Close,
    /// Let the running request finish.
    Finish,
    /// Cancel the running request unless it has finished by then.
    CancelAt(Instant),
}

/// The timeouts of a connection.
#[derive(Debug, Clone, Copy)]
pub struct ConnectionTimeouts {
    /// The time limit for the TLS handshake, and for a request head from its first to its last byte.
    pub head: Duration,
    /// How long a connection may stay open without a request.
    pub idle: Duration,
    /// How long a client may go without reading any of its response.
    pub write_stall: Duration,
}

/// The reason why a connection is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CloseReason {
    /// The head of a request was not completed in time.
    Head,
    Idle,
    /// The client has stopped reading its response.
    Reader,
}

/// The result of a timeout check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeoutCheck {
    /// Check again after this time.
    Wait(Duration),
    Close(CloseReason),
}

/// The activity of a connection, updated by its transport and its requests. The connection's task reads it to detect
/// timeouts, and the connection limit reads it to choose a connection to close.
#[derive(Debug)]
pub struct ConnectionActivity {
    state: Mutex<ActivityState>,
    /// Notified to close the connection as soon as no request is running.
    pub close_signal: Notify,
}

#[derive(Debug)]
struct ActivityState {
    running_requests: usize,
    /// When the last request ended.
    idle_since: Instant,
    /// When the first byte after the last request arrived.
    head_since: Option<Instant>,
    /// When the client stopped reading.
    stalled_since: Option<Instant>,
    /// The kind of the latest request, and when it began to arrive.
    latest_request: Option<(RequestKind, Instant)>,
    /// Woken when a request ends.
    departure_waker: Option<Waker>,
    /// The connection was asked to close.
    close_requested: bool,
}

impl ActivityState {
    fn is_multiplexed(&self) -> bool {
        matches!(self.latest_request, Some((RequestKind::Multiplexed, _)))
    }
}

impl ConnectionActivity {
    #[must_use]
    pub fn new(now: Instant) -> Self {
        Self {
            state: Mutex::new(ActivityState {
                running_requests: 0,
                idle_since: now,
                head_since: None,
                stalled_since: None,
                latest_request: None,
                departure_waker: None,
                close_requested: false,
            }),
            close_signal: Notify::new(),
        }
    }

    /// Records that bytes have arrived.
    pub fn record_received(&self, now: Instant) {
        let mut state = self.state.lock();
        if state.running_requests == 0 && !state.is_multiplexed() {
            state.head_since.get_or_insert(now);
        }
    }

    /// Records whether the transport is blocked on writes.
    pub fn set_stalled(&self, is_stalled: bool, now: Instant) {
        let mut state = self.state.lock();
        if is_stalled {
            state.stalled_since.get_or_insert(now);
        } else {
            state.stalled_since = None;
        }
    }

    /// Records that a request head is complete.
    pub fn begin_request(&self, kind: RequestKind) {
        let mut state = self.state.lock();
        state.running_requests += 1;
        let started = state.head_since.take().unwrap_or(state.idle_since);
        state.latest_request = Some((kind, started));
    }

    /// Records that a request has completed or was abandoned.
    pub fn end_request(&self, now: Instant) {
        let mut state = self.state.lock();
        state.running_requests = state.running_requests.saturating_sub(1);
        state.idle_since = now;
        let waker = state.departure_waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Decides what the end of the client's input means now. `waker` is woken when the running request ends.
    #[must_use]
    pub fn on_departure(&self, waker: &Waker) -> Departure {
        let mut state = self.state.lock();
        if state.running_requests == 0 {
            return Departure::Close;
        }
        let departure = match state.latest_request {
            None | Some((RequestKind::Multiplexed, _)) => return Departure::Close,
            Some((RequestKind::Write, _)) => Departure::Finish,
            Some((RequestKind::Other, started)) => Departure::CancelAt(started + HALF_CLOSE_PERIOD),
        };
        state.departure_waker = Some(waker.clone());
        departure
    }

    /// Returns true if the connection goes on although its output cannot be sent. A result that is still being
    /// computed must stop instead.
    #[must_use]
    pub fn may_discard_output(&self) -> bool {
        let state = self.state.lock();
        match state.latest_request {
            Some((RequestKind::Write, _)) => true,
            Some((RequestKind::Other, _)) => state.running_requests == 0,
            None | Some((RequestKind::Multiplexed, _)) => false,
        }
    }

    /// Returns true if the connection was just accepted, so that a complete request may be waiting in its socket.
    #[must_use]
    pub fn is_new(&self, now: Instant) -> bool {
        let state = self.state.lock();
        state.latest_request.is_none() && now < state.idle_since + FIRST_REQUEST_PERIOD
    }

    /// When the connection became idle, or when its incomplete request head began. `None` if a request is running or
    /// the connection was already asked to close.
    #[must_use]
    pub fn closable_since(&self) -> Option<Instant> {
        let state = self.state.lock();
        // A client that has begun a request counts as less idle than a silent one.
        let since = state
            .idle_since
            .max(state.head_since.unwrap_or(state.idle_since));
        (state.running_requests == 0 && !state.close_requested).then_some(since)
    }

    /// True while a request runs.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.state.lock().running_requests > 0
    }

    /// Asks the connection to close.
    pub fn request_close(&self) {
        self.state.lock().close_requested = true;
        self.close_signal.notify_one();
    }

    /// Checks the timeouts of the connection.
    #[must_use]
    pub fn check_timeouts(&self, timeouts: &ConnectionTimeouts, now: Instant) -> TimeoutCheck {
        let state = self.state.lock();
        let mut wait = timeouts.head.min(timeouts.idle).min(timeouts.write_stall) / 2;
        let mut deadlines = [None, None, None];
        deadlines[0] = state
            .stalled_since
            .map(|since| (since + timeouts.write_stall, CloseReason::Reader));
        if state.running_requests == 0 {
            deadlines[1] = Some((state.idle_since + timeouts.idle, CloseReason::Idle));
            deadlines[2] = state
                .head_since
                .map(|since| (since + timeouts.head, CloseReason::Head));
        }
        for (deadline, reason) in deadlines.into_iter().flatten() {
            let remaining = deadline.saturating_duration_since(now);
            if remaining.is_zero() {
                return TimeoutCheck::Close(reason);
            }
            wait = wait.min(remaining);
        }
        TimeoutCheck::Wait(wait)
    }
}

/// Counts a request as running until the guard is dropped, which is normally once its response body has been sent.
pub struct RequestGuard(Arc<ConnectionActivity>);

impl RequestGuard {
    pub fn new(activity: &Arc<ConnectionActivity>, kind: RequestKind) -> Self {
        activity.begin_request(kind);
        Self(activity.clone())
    }

    /// Returns true if an HTTP/1 connection waits for its client to read. In HTTP/2, the output may be another request's.
    pub fn has_unsent_output(&self) -> bool {
        let state = self.0.state.lock();
        state.stalled_since.is_some() && !state.is_multiplexed()
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.0.end_request(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUTS: ConnectionTimeouts = ConnectionTimeouts {
        head: Duration::from_secs(10),
        idle: Duration::from_secs(100),
        write_stall: Duration::from_secs(20),
    };

    fn after(start: Instant, seconds: u64) -> Instant {
        start + Duration::from_secs(seconds)
    }

    #[test]
    fn idle_and_head_timeouts_apply_separately() {
        let start = Instant::now();
        let activity = ConnectionActivity::new(start);
        let check_at = |seconds| activity.check_timeouts(&TIMEOUTS, after(start, seconds));
        assert_eq!(check_at(99), TimeoutCheck::Wait(Duration::from_secs(1)));
        assert_eq!(check_at(100), TimeoutCheck::Close(CloseReason::Idle));
        activity.record_received(after(start, 50));
        activity.record_received(after(start, 59));
        assert_eq!(check_at(59), TimeoutCheck::Wait(Duration::from_secs(1)));
        assert_eq!(check_at(60), TimeoutCheck::Close(CloseReason::Head));
        activity.begin_request(RequestKind::Other);
        assert!(matches!(check_at(1000), TimeoutCheck::Wait(_)));
        assert_eq!(activity.closable_since(), None);
        activity.end_request(after(start, 1000));
        assert!(matches!(check_at(1099), TimeoutCheck::Wait(_)));
        assert_eq!(check_at(1100), TimeoutCheck::Close(CloseReason::Idle));
    }

    #[test]
    fn http2_frames_do_not_start_head_timeout() {
        let start = Instant::now();
        let activity = ConnectionActivity::new(start);
        activity.begin_request(RequestKind::Multiplexed);
        activity.end_request(start);
        activity.record_received(after(start, 1));
        let check = activity.check_timeouts(&TIMEOUTS, after(start, 99));
        assert_eq!(check, TimeoutCheck::Wait(Duration::from_secs(1)));
    }

    #[test]
    fn only_a_write_outlasts_its_client() {
        let start = Instant::now();
        let cancel = Departure::CancelAt(after(start, 5) + HALF_CLOSE_PERIOD);
        for (kind, departure) in [
            (RequestKind::Write, Departure::Finish),
            (RequestKind::Other, cancel),
            (RequestKind::Multiplexed, Departure::Close),
        ] {
            let activity = ConnectionActivity::new(start);
            activity.record_received(after(start, 5));
            activity.begin_request(kind);
            assert_eq!(activity.on_departure(Waker::noop()), departure);
            assert_eq!(activity.may_discard_output(), kind == RequestKind::Write);
            activity.end_request(after(start, 6));
            assert_eq!(activity.on_departure(Waker::noop()), Departure::Close);
        }
    }

    #[test]
    fn stalled_client_times_out() {
        let start = Instant::now();
        let activity = ConnectionActivity::new(start);
        activity.begin_request(RequestKind::Other);
        activity.set_stalled(true, start);
        activity.set_stalled(true, after(start, 19));
        let deadline = after(start, 20);
        assert_eq!(
            activity.check_timeouts(&TIMEOUTS, deadline),
            TimeoutCheck::Close(CloseReason::Reader)
        );
        activity.set_stalled(false, deadline);
        assert!(matches!(
            activity.check_timeouts(&TIMEOUTS, deadline),
            TimeoutCheck::Wait(_)
        ));
    }

    #[test]
    fn idle_time_restarts_at_first_byte_of_head() {
        let start = Instant::now();
        let activity = ConnectionActivity::new(start);
        activity.record_received(after(start, 5));
        activity.record_received(after(start, 6));
        assert_eq!(activity.closable_since(), Some(after(start, 5)));
    }

    #[test]
    fn connection_is_no_longer_closable_after_close_is_requested() {
        let activity = ConnectionActivity::new(Instant::now());
        assert!(activity.closable_since().is_some());
        activity.request_close();
        assert_eq!(activity.closable_since(), None);
    }
}
