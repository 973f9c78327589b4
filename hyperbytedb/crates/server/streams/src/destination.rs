//! Sends lines to a bucket of another server, and reads its response.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use certificates::{ClientTlsFiles, PemContents, TlsError};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::Full;
use http_common::client::{self as http_client, HttpClientError, KeptConnection};
use http_common::write_response::{WriteOutcome, WriteResponse};
use hyper::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use rustls::ClientConfig;
use storage::{Remote, RemoteBucket, StreamDefinition};
use url::Url;

use crate::{StreamService, ring};

/// The longest message that is kept of a response.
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
    Status(Box<WriteResponse>),
    #[error(
        "the destination answered {0}, but not as a database does: check remoteURL and any proxy"
    )]
    NotDatabase(StatusCode),
    #[error("the stream was stopped")]
    Stopped,
}

impl From<WriteResponse> for SendError {
    fn from(response: WriteResponse) -> Self {
        match response.outcome {
            WriteOutcome::NotDatabase => Self::NotDatabase(response.status),
            _ => Self::Status(Box::new(response)),
        }
    }
}

/// Checks the response to a write without points.
pub(crate) fn check_probe(response: WriteResponse) -> Result<(), SendError> {
    if response.accepts_probe() {
        Ok(())
    } else {
        Err(response.into())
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
    /// From the last success; see [`ring`].
    pub downstream_buckets: Option<Vec<String>>,
    /// Set when lines were sent that the destination may yet store.
    pub has_unconfirmed: bool,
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
            downstream_buckets: None,
            has_unconfirmed: false,
        })
    }

    /// Fails only without a response.
    pub async fn send(&mut self, lines: &[u8]) -> Result<WriteResponse, SendError> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        let body = encoder.write_all(lines).and_then(|()| encoder.finish());
        let body = Bytes::from(body.map_err(|error| SendError::Unreachable(error.into()))?);
        let has_lines = !lines.is_empty();

        let response = self.exchange(body.clone(), has_lines).await?;
        if response.status != StatusCode::NOT_FOUND || response.is_json {
            return Ok(response);
        }

        // The route is missing, not the bucket. That may also be a proxy's doing, so the other route is only tried.
        self.is_old = !self.is_old;
        let other = self.exchange(body, has_lines).await;
        if other.as_ref().is_ok_and(shows_write_route) {
            return other;
        }
        self.is_old = !self.is_old;

        let other = other?;
        let message = format!(
            "{}; the other route for writes answered {}: {}",
            response.message, other.status, other.message
        );
        Ok(WriteResponse {
            message,
            ..response
        })
    }

    async fn exchange(&mut self, body: Bytes, has_lines: bool) -> Result<WriteResponse, SendError> {
        let request = self.request(body).map_err(SendError::Unreachable)?;
        // Taken out of `self`, so that a connection that fails or is abandoned is closed at once.
        let mut connection = std::mem::take(&mut self.connection);
        let sender = connection
            .open(&self.url, self.tls.clone())
            .await
            .map_err(SendError::Unreachable)?;

        // Set first, since the caller may stop waiting.
        let had_unconfirmed = self.has_unconfirmed;
        self.has_unconfirmed |= has_lines;
        let exchange = async {
            let response = sender.send_request(request).await?;
            let header = response.headers().get(ring::FEEDS_HEADER);
            let header = header.and_then(|value| value.to_str().ok());
            let buckets = ring::parse_downstream_buckets(header.unwrap_or_default());
            Ok((WriteResponse::read(response).await, buckets))
        };
        let outcome = tokio::time::timeout(self.timeout, exchange)
            .await
            .unwrap_or(Err(HttpClientError::RequestTimeout));
        let (mut response, buckets) = outcome.map_err(SendError::Unanswered)?;
        if !may_land_later(response.status) {
            self.has_unconfirmed = had_unconfirmed;
        }

        // After an error, the destination may never read the rest of the body.
        if response.outcome == WriteOutcome::Stored {
            self.connection = connection;
            self.downstream_buckets = Some(buckets);
        }
        let message = without_token(&response.message, &self.remote.token.0);
        response.message = message.trim().chars().take(MAX_MESSAGE_CHARS).collect();
        Ok(response)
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

fn shows_write_route(response: &WriteResponse) -> bool {
    let has_read_lines = matches!(
        response.outcome,
        WriteOutcome::Partial { .. } | WriteOutcome::InvalidLines
    );
    has_read_lines || response.accepts_probe()
}

/// Returns true if a proxy may have given up or queued the request, while the database has yet to store it.
fn may_land_later(status: StatusCode) -> bool {
    match status.as_u16() {
        503 | 508 => false,
        202 | 500.. => true,
        _ => false,
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_loses_every_form_of_the_token() {
        assert_eq!(
            without_token("u:secret, secret, dTpzZWNyZXQ=", "u:secret"),
            "[REDACTED], [REDACTED], [REDACTED]"
        );
        assert_eq!(without_token("text", ""), "text");
    }
}
