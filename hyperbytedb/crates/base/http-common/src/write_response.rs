//! What the response to a write of line protocol says about its lines.
//!
//! Streams, subscriptions and the subcommands write to HyperbyteDB and to any InfluxDB, often through a proxy. A status
//! alone proves little there: portals answer 200, and proxies answer 400 without having looked at the lines.

use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, RETRY_AFTER};
use hyper::{HeaderMap, Response, StatusCode};
use serde_json::Value;

/// The header in which HyperbyteDB counts the rejected lines. The count in a message covers only one reason.
pub const REJECTED_COUNT_HEADER: &str = "x-hyperbytedb-refused";

/// The rest of a longer body is not read.
const MAX_BODY_BYTES: usize = 64 << 10;
const PARTIAL_WRITE: &str = "partial write";
const UNPARSABLE_LINE: &str = "unable to parse '";
/// How InfluxDB 3 and early releases of 2.0 refuse a write without points.
const EMPTY_WRITE_MESSAGES: [&str; 2] = ["write was empty", "requires points"];

/// What has become of the lines of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteOutcome {
    /// All are stored.
    Stored,
    /// All but this many are stored.
    Partial { rejected: u64 },
    /// A database has refused some. It is not known how many, nor whether it has stored the others.
    InvalidLines,
    /// The reason may lie in some lines, or in the request whatever its lines are.
    BadRequest,
    /// Fewer bytes may be accepted.
    TooLarge,
    /// The status would be one of the above, but no database answers like this.
    NotDatabase,
    /// Any other status, which says nothing about the lines.
    Failed,
}

/// A classified response.
#[derive(Debug, Clone)]
pub struct WriteResponse {
    pub status: StatusCode,
    pub outcome: WriteOutcome,
    /// The error in a JSON body, or else the body.
    pub message: String,
    pub is_json: bool,
    /// The value of [`REJECTED_COUNT_HEADER`].
    pub counted_lines: Option<u64>,
    pub retry_after: Option<Duration>,
}

impl WriteResponse {
    /// Reads the beginning of an error's body, and classifies the response.
    pub async fn read(response: Response<Incoming>) -> Self {
        let (head, mut body) = response.into_parts();
        let mut bytes = Vec::new();
        // If the body breaks off, the status and the part that has arrived still count.
        while !head.status.is_success()
            && bytes.len() < MAX_BODY_BYTES
            && let Some(Ok(frame)) = body.frame().await
        {
            if let Some(data) = frame.data_ref() {
                bytes.extend_from_slice(data);
            }
        }

        Self::classify(head.status, &head.headers, &bytes)
    }

    /// `body` may lack its end.
    #[must_use]
    pub fn classify(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        let header = |name: &str| headers.get(name)?.to_str().ok();
        let number = |name: &str| header(name)?.parse::<u64>().ok();

        let json = serde_json::from_slice::<Value>(body).ok();
        let error = json
            .as_ref()
            .and_then(|json| json["message"].as_str().or(json["error"].as_str()));
        let message = match error {
            Some(error) => error.to_string(),
            None => String::from_utf8_lossy(body).trim().to_string(),
        };

        let is_html = header(CONTENT_TYPE.as_str()).is_some_and(|kind| kind.contains("html"));
        let is_page = json.is_none() && (is_html || message.starts_with('<'));
        let counted_lines = number(REJECTED_COUNT_HEADER);
        let outcome = match status.as_u16() {
            204 => WriteOutcome::Stored,
            200..=299 => WriteOutcome::NotDatabase,
            400 | 422 if is_page => WriteOutcome::NotDatabase,
            // The count comes last, so in a message without its end, it could only be part of a quoted line.
            400 | 422 if json.is_none() => refusal(&message, counted_lines),
            400 | 422 => refusal(&message, counted_lines.or(dropped_count(&message))),
            413 => WriteOutcome::TooLarge,
            _ => WriteOutcome::Failed,
        };

        Self {
            status,
            outcome,
            message,
            is_json: json.is_some(),
            counted_lines,
            retry_after: number(RETRY_AFTER.as_str()).map(Duration::from_secs),
        }
    }

    /// For the response to a write without points: returns true if it shows that a database would look at lines.
    #[must_use]
    pub fn accepts_probe(&self) -> bool {
        let is_about_emptiness = EMPTY_WRITE_MESSAGES
            .iter()
            .any(|text| self.message.contains(text));
        self.outcome == WriteOutcome::Stored
            || self.outcome == WriteOutcome::BadRequest && is_about_emptiness
    }
}

fn refusal(message: &str, rejected: Option<u64>) -> WriteOutcome {
    let is_partial = message.contains(PARTIAL_WRITE);
    match rejected {
        // InfluxDB reports lines that it cannot parse as `dropped=0`.
        Some(rejected @ 1..) if is_partial => WriteOutcome::Partial { rejected },
        _ if is_partial || message.contains(UNPARSABLE_LINE) => WriteOutcome::InvalidLines,
        _ => WriteOutcome::BadRequest,
    }
}

/// The number in the last `dropped=N` of InfluxDB's message about a partial write.
#[must_use]
pub fn dropped_count(message: &str) -> Option<u64> {
    let (_, rest) = message.rsplit_once(" dropped=")?;
    let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
    digits.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::WriteOutcome::{
        BadRequest, Failed, InvalidLines, NotDatabase, Partial, Stored, TooLarge,
    };
    use super::*;

    fn classify(status: u16, counted: Option<u64>, body: &str) -> WriteResponse {
        let mut headers = HeaderMap::new();
        if let Some(count) = counted {
            headers.insert(REJECTED_COUNT_HEADER, count.into());
        }
        let status = StatusCode::from_u16(status).unwrap();
        WriteResponse::classify(status, &headers, body.as_bytes())
    }

    #[test]
    fn status_without_the_answer_of_a_database_says_nothing_about_the_lines() {
        for (status, body, wanted) in [
            (204, "", Stored),
            (200, "", NotDatabase),
            (200, "<html>Sign in", NotDatabase),
            (400, "\n<html>Plain HTTP was sent to HTTPS", NotDatabase),
            (422, "<html>Blocked", NotDatabase),
            (
                400,
                "Client sent an HTTP request to an HTTPS server.",
                BadRequest,
            ),
            (422, r#"{"message":"blocked by a rule"}"#, BadRequest),
            (413, "<html>Too large", TooLarge),
            (500, r#"{"error":"partial write: dropped=3"}"#, Failed),
        ] {
            assert_eq!(classify(status, None, body).outcome, wanted, "{body}");
        }
    }

    #[test]
    fn only_a_counted_partial_write_has_stored_its_other_lines() {
        let conflict = r#"{"error":"partial write: field type conflict dropped=3"}"#;
        let expired = r#"{"message":"failure: partial write: expired dropped=4 for database: d"}"#;
        let unparsable = r#"{"error":"partial write: unable to parse 'm dropped=5' dropped=0"}"#;
        let truncated = r#"{"error":"partial write: unable to parse 'm dropped=5"#;
        let refused_whole = r#"{"message":"unable to parse 'm dropped=5': no value"}"#;
        for (status, counted, body, wanted) in [
            (400, None, conflict, Partial { rejected: 3 }),
            (422, Some(7), conflict, Partial { rejected: 7 }),
            (422, None, expired, Partial { rejected: 4 }),
            (400, None, unparsable, InvalidLines),
            (400, None, truncated, InvalidLines),
            (400, Some(900), truncated, Partial { rejected: 900 }),
            (400, Some(1), refused_whole, InvalidLines),
        ] {
            assert_eq!(classify(status, counted, body).outcome, wanted, "{body}");
        }
    }

    #[test]
    fn probe_is_accepted_by_a_database_that_only_misses_points() {
        for (status, body, wanted) in [
            (204, "", true),
            (400, "incoming write was empty", true),
            (
                400,
                r#"{"code":"invalid","message":"writing requires points"}"#,
                true,
            ),
            (
                400,
                r#"{"code":"invalid","message":"bucket required"}"#,
                false,
            ),
            (200, "", false),
        ] {
            assert_eq!(
                classify(status, None, body).accepts_probe(),
                wanted,
                "{body}"
            );
        }
    }
}
