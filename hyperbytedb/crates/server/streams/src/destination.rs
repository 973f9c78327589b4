//! Sends lines to a bucket of another server, and reads its answer.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use certificates::{ClientTlsFiles, PemContents, TlsError};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::{BodyExt, Full, Limited};
use http_common::client::{self as http_client, HttpClientError, KeptConnection};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE, HOST, RETRY_AFTER};
use hyper::{Request, Response, StatusCode};
use rustls::ClientConfig;
use storage::{Remote, RemoteBucket, StreamDefinition};
use url::Url;

use crate::{StreamService, ring};

/// The longest body that is read, and the longest message that is kept of it.
const MAX_BODY_BYTES: usize = 64 << 10;
const MAX_MESSAGE_CHARS: usize = 500;
/// InfluxDB 2.x demands an organization, but 1.x and HyperbyteDB have no id for it.
const ANY_ORGANIZATION: &str = "-";

/// Why lines were not delivered. Sending them again may succeed.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error(
        "remoteURL must begin with http:// or https://, and have neither credentials nor parameters"
    )]
    Url,
    #[error("{0}; check subscriptions.ca_path")]
    Tls(#[from] TlsError),
    #[error("cannot reach the destination: {0}")]
    Unreachable(HttpClientError),
    /// The destination may still store the lines.
    #[error("the destination did not answer: {0}")]
    Unanswered(HttpClientError),
    #[error("the destination answered {}: {}", .0.status, .0.message)]
    Status(Box<Answer>),
    #[error("the destination answered {0} with a page, not as a database: check remoteURL")]
    Page(StatusCode),
    #[error("the stream was stopped")]
    Stopped,
}

/// What a destination has said.
#[derive(Debug, Default)]
pub struct Answer {
    pub status: StatusCode,
    pub message: String,
    /// Set if it has stored some lines and refused this many.
    pub refused_lines: Option<u64>,
    pub retry_after: Option<Duration>,
    /// See [`ring`].
    pub feeds: Vec<String>,
}

impl Answer {
    pub(crate) fn into_success(self) -> Result<Self, SendError> {
        if self.status.is_success() {
            Ok(self)
        } else {
            Err(SendError::Status(Box::new(self)))
        }
    }
}

/// # Errors
/// When this is no URL of a remote. The error does not repeat it, since it may hold a password.
pub fn parse_url(text: &str) -> Result<Url, SendError> {
    let is_plain = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none()
    };
    Url::parse(text).ok().filter(is_plain).ok_or(SendError::Url)
}

pub(crate) struct Destination {
    url: Url,
    tls: Option<Arc<ClientConfig>>,
    timeout: Duration,
    remote: Remote,
    bucket: String,
    sender: String,
    /// Set once it has turned out to be an InfluxDB before 1.8, which has only `/write`.
    is_old: bool,
    connection: KeptConnection,
}

impl Destination {
    pub fn new(
        service: &StreamService,
        remote: &Remote,
        definition: &StreamDefinition,
    ) -> Result<Self, SendError> {
        let url = parse_url(&remote.url)?;
        let load_tls = || {
            let files = ClientTlsFiles {
                authorities: service.settings.ca_file.clone(),
            };
            let mut config = files.config(&PemContents::read(&files.paths())?, None)?;
            if remote.allows_insecure_tls {
                certificates::accept_any_certificate(&mut config);
            }
            Ok::<_, TlsError>(Arc::new(config))
        };
        Ok(Self {
            tls: (url.scheme() == "https").then(load_tls).transpose()?,
            url,
            timeout: service.settings.timeout,
            remote: remote.clone(),
            bucket: match &definition.remote_bucket {
                RemoteBucket::Name(name) => name.clone(),
                RemoteBucket::Id(id) => id.to_string(),
            },
            sender: ring::bucket_name(&service.engine, definition.bucket),
            is_old: false,
            connection: KeptConnection::default(),
        })
    }

    /// Fails only without the answer of a database.
    pub async fn send(&mut self, lines: &[u8]) -> Result<Answer, SendError> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let body = encoder.write_all(lines).and_then(|()| encoder.finish());
        let body = Bytes::from(body.map_err(|error| SendError::Unreachable(error.into()))?);
        let (answer, is_json) = self.exchange(body.clone()).await?;
        if answer.status != StatusCode::NOT_FOUND || is_json {
            return Ok(answer);
        }
        // The route is missing, not the bucket. That may also be a proxy's doing, so the other route is only tried.
        self.is_old = !self.is_old;
        match self.exchange(body).await {
            Ok((other, _))
                if other.status.is_success() || other.message.contains("partial write") =>
            {
                Ok(other)
            }
            other => {
                self.is_old = !self.is_old;
                let (other, _) = other?;
                let message = format!(
                    "{}; the other route for writes answered {}: {}",
                    answer.message, other.status, other.message
                );
                Ok(Answer { message, ..answer })
            }
        }
    }

    /// Also tells whether the body of the answer was JSON.
    async fn exchange(&mut self, body: Bytes) -> Result<(Answer, bool), SendError> {
        let request = self.request(body).map_err(SendError::Unreachable)?;
        // Taken out of `self`, so that a failed connection is not reused.
        let mut connection = std::mem::take(&mut self.connection);
        let sender = connection
            .open(&self.url, self.tls.clone())
            .await
            .map_err(SendError::Unreachable)?;
        let exchange = async {
            Ok(read_answer(sender.send_request(request).await?, &self.remote.token.0).await)
        };
        let outcome = tokio::time::timeout(self.timeout, exchange)
            .await
            .unwrap_or(Err(HttpClientError::RequestTimeout));
        let (answer, is_json) = outcome.map_err(SendError::Unanswered)?;
        // A page from a portal or from a wrong path has stored nothing.
        if answer.status.is_success() && !answer.message.is_empty() {
            return Err(SendError::Page(answer.status));
        }
        // After an error, the destination may never read the rest of the body.
        if answer.status.is_success() {
            self.connection = connection;
        }
        Ok((answer, is_json))
    }

    fn request(&self, body: Bytes) -> Result<Request<Full<Bytes>>, HttpClientError> {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        let token = &self.remote.token.0;
        let (route, authorization) = if self.is_old {
            let (database, policy) = self.bucket.split_once('/').unwrap_or((&self.bucket, ""));
            query.extend_pairs([("db", database), ("rp", policy)]);
            ("write", format!("Basic {}", BASE64_STANDARD.encode(token)))
        } else {
            let organization = self.remote.organization.map(|id| id.to_string());
            query.extend_pairs([
                ("org", organization.as_deref().unwrap_or(ANY_ORGANIZATION)),
                ("bucket", &self.bucket),
            ]);
            ("api/v2/write", format!("Token {token}"))
        };
        let (host, port) = http_client::host_and_port(&self.url)?;
        let mut request = Request::post(format!(
            "{}/{route}?{}",
            self.url.path().trim_end_matches('/'),
            query.finish()
        ))
        .header(HOST, format!("{host}:{port}"))
        .header(CONTENT_TYPE, "text/plain; charset=utf-8")
        .header(CONTENT_ENCODING, "gzip")
        .header(ring::SENDER_HEADER, &self.sender);
        if !token.is_empty() {
            request = request.header(AUTHORIZATION, authorization);
        }
        Ok(request.body(Full::new(body))?)
    }
}

async fn read_answer(response: Response<Incoming>, token: &str) -> (Answer, bool) {
    let (head, body) = response.into_parts();
    let header = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok());
    let body = Limited::new(body, MAX_BODY_BYTES)
        .collect()
        .await
        .map(|body| body.to_bytes())
        .unwrap_or_default();
    let json = serde_json::from_slice::<serde_json::Value>(&body).ok();
    let message = json
        .as_ref()
        .and_then(|json| json["message"].as_str().or(json["error"].as_str()));
    let message = message.map_or_else(|| String::from_utf8_lossy(&body), Into::into);
    let answer = Answer {
        status: head.status,
        refused_lines: refused_lines(head.status, &message, header("x-hyperbytedb-refused")),
        message: without_token(&message, token)
            .trim()
            .chars()
            .take(MAX_MESSAGE_CHARS)
            .collect(),
        retry_after: header(RETRY_AFTER.as_str())
            .and_then(|seconds| seconds.parse().ok())
            .map(Duration::from_secs),
        feeds: ring::parse_feeds(header(ring::FEEDS_HEADER).unwrap_or_default()),
    };
    (answer, json.is_some())
}

/// A destination may repeat the credentials in its error.
fn without_token(message: &str, token: &str) -> String {
    let password = token.split_once(':').map_or("", |(_, password)| password);
    let secrets = [token, &BASE64_STANDARD.encode(token), password].map(str::to_string);
    let secrets = secrets.iter().filter(|secret| !secret.is_empty());
    secrets.fold(message.to_string(), |message, secret| {
        message.replace(secret, "[REDACTED]")
    })
}

/// The number of refused lines if the others were stored. InfluxDB 1.x reports lines that it cannot parse as `dropped=0`.
fn refused_lines(status: StatusCode, message: &str, counted: Option<&str>) -> Option<u64> {
    let dropped = message
        .rsplit_once(" dropped=")
        .filter(|_| message.contains("partial write"));
    let dropped = dropped
        .and_then(|(_, count)| count.trim().parse().ok())
        .filter(|count| *count > 0);
    match status {
        StatusCode::BAD_REQUEST => dropped,
        StatusCode::UNPROCESSABLE_ENTITY => Some(
            counted
                .and_then(|count| count.parse().ok())
                .or(dropped)
                .unwrap_or(1),
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_partial_write_counts_as_stored() {
        for (status, message, counted, wanted) in [
            (
                400,
                "partial write: field type conflict dropped=3",
                None,
                Some(3),
            ),
            (
                400,
                "partial write: unable to parse 'x' dropped=0",
                None,
                None,
            ),
            (400, "unable to parse 'm s=\" dropped=5", Some("1"), None),
            (422, "points beyond retention policy", Some("7"), Some(7)),
            (422, "points beyond retention policy", None, Some(1)),
            (500, "partial write: dropped=3", None, None),
        ] {
            assert_eq!(
                refused_lines(StatusCode::from_u16(status).unwrap(), message, counted),
                wanted,
                "{message}"
            );
        }
    }

    #[test]
    fn message_loses_every_form_of_the_token() {
        assert_eq!(
            without_token("u:secret, secret, dTpzZWNyZXQ=", "u:secret"),
            "[REDACTED], [REDACTED], [REDACTED]"
        );
        assert_eq!(without_token("text", ""), "text");
    }
}
