//! Decides whether a refused request is sent again, and when. Does no I/O.

use std::time::Duration;

use chrono::{DateTime, Utc};
use hyper::StatusCode;

pub(super) const MAX_REPEATS: usize = 2;
/// The time for all repeats of a run, with their pauses.
const RUN_BUDGET: Duration = Duration::from_secs(20);
const DEFAULT_PAUSE: Duration = Duration::from_secs(1);
/// A repeat with less time for its answer would be cut off, and then nobody knows whether it has arrived.
const MIN_ANSWER_TIME: Duration = Duration::from_secs(1);
/// With these, a receiver or its proxy asks to try later.
const TEMPORARY_REFUSALS: [StatusCode; 4] = [
    StatusCode::TOO_MANY_REQUESTS,
    StatusCode::BAD_GATEWAY,
    StatusCode::SERVICE_UNAVAILABLE,
    StatusCode::GATEWAY_TIMEOUT,
];

/// What counts of a response.
#[derive(Debug, Clone, Copy)]
pub(super) struct Answer {
    pub status: StatusCode,
    pub retry_after: Option<Duration>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Repeat {
    pub pause: Duration,
    /// The time for the request after the pause.
    pub limit: Duration,
}

/// The repeat after an answer, if the run has already `spent` so much time on repeats. A receiver that asks for more
/// time than is left gets none, rather than an early one.
pub(super) fn plan_repeat(answer: Answer, spent: Duration) -> Option<Repeat> {
    let pause = answer.retry_after.unwrap_or(DEFAULT_PAUSE);
    let limit = RUN_BUDGET.saturating_sub(spent).saturating_sub(pause);
    let is_useful = TEMPORARY_REFUSALS.contains(&answer.status) && limit >= MIN_ANSWER_TIME;
    is_useful.then_some(Repeat { pause, limit })
}

/// Reads a date or a number of seconds, as in RFC 9110. It also takes a fraction, whose meaning is plain.
pub(super) fn parse_retry_after(text: &str, now: DateTime<Utc>) -> Option<Duration> {
    if let Ok(seconds) = text.parse::<f64>() {
        let pause = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        return (seconds >= 0.0).then_some(pause);
    }

    let date = DateTime::parse_from_rfc2822(text).ok()?;
    Some(date.signed_duration_since(now).to_std().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn answer(status: u16, retry_after: Option<Duration>) -> Answer {
        Answer {
            status: StatusCode::from_u16(status).unwrap(),
            retry_after,
        }
    }

    #[test]
    fn only_statuses_that_ask_to_try_later_are_repeated() {
        let is_repeated =
            |status: &u16| plan_repeat(answer(*status, Some(SECOND)), Duration::ZERO).is_some();
        let repeated: Vec<u16> = (100..600).filter(is_repeated).collect();
        assert_eq!(repeated, [429, 502, 503, 504]);
    }

    #[test]
    fn repeat_waits_as_asked_and_ends_within_the_twenty_seconds_of_its_run() {
        for (retry_after, spent, expected) in [
            (None, 0, Some((1, 19))),
            (Some(0), 0, Some((0, 20))),
            (Some(19), 0, Some((19, 1))),
            (Some(20), 0, None),
            (Some(5), 14, Some((5, 1))),
            (Some(5), 15, None),
            (Some(0), 25, None),
            (Some(u64::MAX), 1, None),
        ] {
            let refusal = answer(429, retry_after.map(Duration::from_secs));
            let expected = expected.map(|(pause, limit)| Repeat {
                pause: SECOND * pause,
                limit: SECOND * limit,
            });
            assert_eq!(
                plan_repeat(refusal, SECOND * spent),
                expected,
                "{retry_after:?} after {spent}"
            );
        }
    }

    #[test]
    fn retry_after_is_read_as_seconds_or_a_date_and_otherwise_ignored() {
        let now = "2026-01-01T12:00:00Z".parse().unwrap();
        for (text, expected) in [
            ("3", Some(SECOND * 3)),
            ("0.5", Some(SECOND / 2)),
            ("99999999999999999999999", Some(Duration::MAX)),
            ("Thu, 01 Jan 2026 12:00:07 GMT", Some(SECOND * 7)),
            ("Thu, 01 Jan 1970 00:00:00 GMT", Some(Duration::ZERO)),
            ("-1", None),
            ("NaN", None),
            ("soon", None),
            ("", None),
        ] {
            assert_eq!(parse_retry_after(text, now), expected, "{text}");
        }
    }
}
