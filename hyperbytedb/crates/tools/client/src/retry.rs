//! The rule by which all commands repeat a request.
//!
//! A node that starts or is overloaded answers 503. A proxy in front of it also answers 429, 502 or 504, or breaks the
//! connection, and Cloudflare answers 520 to 524. Only 429 proves that the node has not done the work, so each
//! [`RepeatableRequest`] says whether doing it twice is harmless.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::{HeaderMap, Method, StatusCode};
use parking_lot::Mutex;

use super::connection::{ConnectionError, HttpResponse, HttpSession, error_message};
use super::failure::FailureCode;
use super::output::{escape_line, warn};

/// With the usual pause, these attempts take a minute.
const MAX_ATTEMPTS: u32 = 60;
/// Ends the attempts earlier if each of them is slow, as when a proxy always times out before the node answers.
const MAX_OUTAGE: Duration = Duration::from_secs(15 * 60);
/// The time after which a request with a deadline is not sent again, so that its last attempt can be answered.
const MAX_OUTAGE_WITH_DEADLINE: Duration = Duration::from_secs(60);
const MAX_PAUSE_SECS: u64 = 60;
/// A failure counts as a new outage, and is reported, if none of its kind has occurred for this long.
const OUTAGE_GAP: Duration = Duration::from_secs(5 * 60);
const UNKNOWN_OUTCOME: &str =
    "it is unknown whether the request has taken effect, so check that before you repeat it";

/// The servers that have answered this process. Silence from any other more likely means a wrong address than a restart.
static ANSWERING_SERVERS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
/// When each status, or silence, was last met. All workers of a command meet an outage at once.
static LAST_FAILURES: Mutex<BTreeMap<Option<u16>, Instant>> = Mutex::new(BTreeMap::new());

/// Whether a request may be sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repetition {
    /// Doing its work twice is harmless.
    Safe,
    /// As `Safe`, and it also waits for a server that has not started yet.
    SafeFromStart,
    /// As `Safe`, but a refusal by the running node is final, because its causes last, as a full disk does.
    SafeUnlessRefused,
    /// It is repeated only if it has certainly had no effect. Otherwise the error says that the outcome is unknown.
    Unsafe,
    /// The caller wants to know the server's present state, or has a user who waits.
    Never,
}

/// A request that can be sent more than once.
#[derive(Debug, Clone)]
pub struct RepeatableRequest<'a> {
    pub method: Method,
    pub path: &'a str,
    pub content_type: &'a str,
    pub body: Bytes,
    /// The maximum wait for the response headers of one attempt.
    pub time_limit: Duration,
    /// Whether `time_limit` also bounds all attempts together.
    pub has_deadline: bool,
    pub repetition: Repetition,
    /// The name of a further header, which is sent with the value `true`.
    pub flag: Option<&'a str>,
}

impl<'a> RepeatableRequest<'a> {
    /// A request without a body that is safe to repeat.
    #[must_use]
    pub fn safe(method: Method, path: &'a str, time_limit: Duration) -> Self {
        Self {
            method,
            path,
            content_type: "",
            body: Bytes::new(),
            time_limit,
            has_deadline: false,
            repetition: Repetition::Safe,
            flag: None,
        }
    }

    #[must_use]
    pub fn with_body(self, content_type: &'a str, body: Bytes) -> Self {
        Self {
            content_type,
            body,
            ..self
        }
    }

    #[must_use]
    pub fn with_repetition(self, repetition: Repetition) -> Self {
        Self { repetition, ..self }
    }
}

/// A response that has been read to its end.
pub struct WholeResponse {
    pub status: u16,
    pub headers: HeaderMap,
    /// Why a write or a statement has failed, if the node has said so.
    pub code: Option<FailureCode>,
    pub body: Vec<u8>,
    /// Whether an earlier attempt may have done the work, so that this one has found nothing left to do.
    pub may_be_duplicate: bool,
}

/// The attempts of one request so far.
struct Attempts {
    started_at: Instant,
    count: u32,
    first_failure_at: Option<Instant>,
    unanswered_count: u32,
    may_have_taken_effect: bool,
}

impl Attempts {
    fn new() -> Self {
        Self {
            started_at: Instant::now(),
            count: 0,
            first_failure_at: None,
            unanswered_count: 0,
            may_have_taken_effect: false,
        }
    }

    fn next_time_limit(&self, request: &RepeatableRequest<'_>) -> Duration {
        if request.has_deadline {
            request.time_limit.saturating_sub(self.started_at.elapsed())
        } else {
            request.time_limit
        }
    }

    /// Counts a failure, and returns true if another attempt may follow after `pause`.
    fn allow_another(&mut self, request: &RepeatableRequest<'_>, pause: Duration) -> bool {
        self.count += 1;
        let first_failure_at = *self.first_failure_at.get_or_insert_with(Instant::now);

        let is_late = if request.has_deadline {
            self.started_at.elapsed() + pause > MAX_OUTAGE_WITH_DEADLINE
        } else {
            first_failure_at.elapsed() > MAX_OUTAGE
        };
        self.count < MAX_ATTEMPTS && !is_late
    }
}

/// Returns true for the statuses after which a safe request is repeated. A caller gets one only when the attempts are spent.
#[must_use]
pub fn is_outage(status: u16) -> bool {
    matches!(status, 429 | 503) || is_gateway_failure(status)
}

/// Returns true for the statuses with which a proxy says that it has got no answer from the node.
fn is_gateway_failure(status: u16) -> bool {
    matches!(status, 502 | 504 | 520..=524)
}

impl Repetition {
    fn outlasts_response(self, response: &HttpResponse) -> bool {
        let may_pass = is_outage(response.status);
        match self {
            Self::Safe | Self::SafeFromStart => may_pass,
            // Neither a proxy nor a node that starts sends a code.
            Self::SafeUnlessRefused => may_pass && response.code.is_none(),
            Self::Unsafe => response.status == 429,
            Self::Never => false,
        }
    }

    fn outlasts_silence(self, has_answered: bool) -> bool {
        match self {
            Self::SafeFromStart => true,
            Self::Safe | Self::SafeUnlessRefused => has_answered,
            Self::Unsafe | Self::Never => false,
        }
    }
}

impl HttpSession {
    /// Sends a request by the rule of this module, and waits for the response headers.
    ///
    /// # Errors
    /// See [`HttpSession::exchange`].
    pub fn start(
        &mut self,
        request: &RepeatableRequest<'_>,
    ) -> Result<HttpResponse, ConnectionError> {
        self.exchange(request, |_, response| Ok(response))
    }

    /// Sends a request by the rule of this module, and reads the whole response, whatever its status is.
    ///
    /// # Errors
    /// See [`HttpSession::exchange`].
    pub fn fetch(
        &mut self,
        request: &RepeatableRequest<'_>,
    ) -> Result<WholeResponse, ConnectionError> {
        let mut attempts = Attempts::new();
        let mut whole = self.repeat(request, &mut attempts, &mut |session, response| {
            Ok(WholeResponse {
                status: response.status,
                headers: response.headers,
                code: response.code,
                body: session.read_to_end(response.body)?,
                may_be_duplicate: false,
            })
        })?;

        whole.may_be_duplicate = attempts.may_have_taken_effect;
        Ok(whole)
    }

    /// Sends a request by the rule of this module, and passes the response to `read`. If the connection breaks while it
    /// reads, `read` is called again with a new response. When patience ends, `read` gets the last failure status.
    ///
    /// # Errors
    /// When the server does not respond, the outcome of an unsafe request is unknown, or `read` fails.
    pub fn exchange<T>(
        &mut self,
        request: &RepeatableRequest<'_>,
        mut read: impl FnMut(&mut Self, HttpResponse) -> Result<T, ConnectionError>,
    ) -> Result<T, ConnectionError> {
        self.repeat(request, &mut Attempts::new(), &mut read)
    }

    fn repeat<T>(
        &mut self,
        request: &RepeatableRequest<'_>,
        attempts: &mut Attempts,
        read: &mut dyn FnMut(&mut Self, HttpResponse) -> Result<T, ConnectionError>,
    ) -> Result<T, ConnectionError> {
        let url = self.connection().redacted_url();
        let repetition = request.repetition;
        loop {
            if self.is_cancelled() {
                return Err(ConnectionError::Cancelled);
            }

            let sent = self.send_once(request, attempts.next_time_limit(request));
            if sent.is_ok() {
                ANSWERING_SERVERS.lock().insert(url.clone());
            }

            let retry_after = sent.as_ref().ok().and_then(|response| response.retry_after);
            let pause = Duration::from_secs(retry_after.unwrap_or(1).clamp(1, MAX_PAUSE_SECS));
            let outcome = match sent {
                Ok(response)
                    if repetition.outlasts_response(&response)
                        && attempts.allow_another(request, pause) =>
                {
                    attempts.may_have_taken_effect |= response.status != 429;
                    self.report_refusal(&url, response);
                    sleep(pause);
                    continue;
                }
                Ok(response)
                    if repetition == Repetition::Unsafe && is_gateway_failure(response.status) =>
                {
                    return Err(with_unknown_outcome(self.read_rejection(response)));
                }
                Ok(response) => read(self, response),
                Err(error) => Err(error),
            };

            let Err(error @ ConnectionError::Unreachable { .. }) = outcome else {
                return outcome;
            };
            if repetition == Repetition::Unsafe && self.has_connected() {
                return Err(with_unknown_outcome(error));
            }
            let has_answered = ANSWERING_SERVERS.lock().contains(&url);
            if !repetition.outlasts_silence(has_answered) || !attempts.allow_another(request, pause)
            {
                return Err(error);
            }

            attempts.may_have_taken_effect |= self.has_connected();
            attempts.unanswered_count += 1;
            // One attempt also fails if the server has just closed an idle connection, which is not worth a message.
            if attempts.unanswered_count > 1 {
                report_outage(None, &format!("{error}; retrying"));
            }
            self.disconnect();
            sleep(pause);
        }
    }

    fn report_refusal(&mut self, url: &str, response: HttpResponse) {
        let status = response.status;
        // The status is reason enough if the body breaks off, or is a proxy's web page.
        let body = self.read_to_end(response.body).unwrap_or_default();
        let mut reason = error_message(&body);
        if reason.is_empty() || reason.starts_with('<') {
            reason = StatusCode::from_u16(status).map_or(reason, |status| status.to_string());
        }

        report_outage(
            Some(status),
            &format!("{url} is unavailable, retrying: {reason}"),
        );
        // A load balancer may choose another node for a new connection.
        self.disconnect();
    }

    /// Returns the body of a successful response.
    ///
    /// # Errors
    /// When the response reports an error, with the node's message.
    pub fn check_whole(&self, response: WholeResponse) -> Result<Vec<u8>, ConnectionError> {
        if (200..300).contains(&response.status) {
            return Ok(response.body);
        }
        Err(self.rejection_for_body(response.status, response.code, &response.body))
    }
}

fn report_outage(status: Option<u16>, message: &str) {
    let previous = LAST_FAILURES.lock().insert(status, Instant::now());
    if previous.is_none_or(|previous| previous.elapsed() > OUTAGE_GAP) {
        warn(&escape_line(message));
    }
}

fn with_unknown_outcome(mut error: ConnectionError) -> ConnectionError {
    if let ConnectionError::Rejected(message) | ConnectionError::Unreachable { message, .. } =
        &mut error
    {
        message.push_str("; ");
        message.push_str(UNKNOWN_OUTCOME);
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn request_is_given_up_after_sixty_attempts() {
        let request = RepeatableRequest::safe(Method::GET, "/", SECOND);
        let mut attempts = Attempts::new();

        let repeats = (0..100)
            .take_while(|_| attempts.allow_another(&request, SECOND))
            .count();

        assert_eq!(repeats, 59);
    }

    #[test]
    fn request_with_a_deadline_is_not_repeated_after_a_pause_that_would_end_too_late() {
        let request = RepeatableRequest {
            has_deadline: true,
            ..RepeatableRequest::safe(Method::GET, "/", 85 * SECOND)
        };

        assert!(Attempts::new().allow_another(&request, SECOND));
        assert!(!Attempts::new().allow_another(&request, 61 * SECOND));
    }
}
