//! The single table that maps errors to HTTP responses.
//!
//! Use 4xx only for a request that can never succeed, because agents drop a batch on it. A request that may succeed
//! later gets 503 with `Retry-After` and a JSON body, because some agents retry for ever on a body that is not JSON.

use auth::{AuthError, Forbidden};
use bytes::Bytes;
use http_server::layers::{
    Forged, HeadError, OriginError, OutcomeUnknown, Overloaded, RateLimited, ReceiveError, names,
};
use hyper::StatusCode;
use hyper::header::{ALLOW, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use proto::ClusterError;
use query::error::QueryError;
use replication::FeedError;
use services::prometheus::PrometheusError;
use services::statements::StatementError;
use services::write::WriteError;
use storage::StorageError;

use super::format::Format;
use super::response::{Answer, respond};

/// An error that fails a whole request. Clients decide by its status and message whether to retry.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("Request Entity Too Large")]
    BodyTooLarge,
    #[error("{0}")]
    Body(String),
    #[error("missing required parameter \"q\"")]
    MissingQuery,
    #[error("error parsing query: {0}")]
    Parse(String),
    #[error("{0}")]
    Parameter(String),
    #[error("404 page not found")]
    NotFound,
    /// With the allowed methods.
    #[error("Method Not Allowed")]
    Method(&'static str),
    /// A bucket name that refers to no database.
    #[error("{0}")]
    Bucket(String),
    /// The target of a `POST /api/v2/delete` does not exist.
    #[error("delete - {0}")]
    DeleteTarget(String),
    /// The body of a `POST /api/v2/delete` is invalid.
    #[error("delete - {0}")]
    Delete(String),
    /// Clients match the beginning of InfluxDB's message.
    #[error(
        "Flux query service disabled. This server has no Flux: send InfluxQL to /query, where a bucket is the parameters db and rp."
    )]
    Flux,
    /// Invalid Snappy or protobuf data.
    #[error("{0}")]
    Prometheus(#[from] PrometheusError),
    /// An unsupported media type, with the type to use instead.
    #[error("{0}")]
    MediaType(&'static str),
    /// An unsupported content encoding.
    #[error("Content-Encoding {0:?} is not supported; send the body gzipped or uncompressed")]
    ContentEncoding(String),
    #[error("{0} backups are already in progress; try again later")]
    BackupsRun(usize),
    #[error("{0} compaction requests are already pending; try again later")]
    CompactionsWait(usize),
    /// The query's thread ended without a response.
    #[error("internal server error; see the server log for details")]
    Broken,
    /// The credentials are missing or wrong.
    #[error("{0}")]
    Auth(#[from] AuthError),
    /// The user lacks a privilege.
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    /// A foreign web page may have sent the request.
    #[error("{0}")]
    Origin(#[from] OriginError),
    /// The console recognises the beginning of this message.
    #[error(
        "read-only request: statement {number} ({kind}) would make a change, so nothing was executed"
    )]
    ReadOnly { number: usize, kind: String },
    /// A replication header from a sender that is not a peer.
    #[error("{0}")]
    Forged(#[from] Forged),
    /// The server rejected the head of the request.
    #[error("{0}")]
    Head(#[from] HeadError),
    #[error("{0}")]
    Receive(#[from] ReceiveError),
    #[error("{0}")]
    Overloaded(#[from] Overloaded),
    #[error("{0}")]
    RateLimited(#[from] RateLimited),
    #[error("{0}")]
    OutcomeUnknown(#[from] OutcomeUnknown),
    /// From one node to another.
    #[error("{0}")]
    Cluster(ClusterError),
    #[error("{0}")]
    Feed(#[from] FeedError),
    #[error("{0}")]
    Write(#[from] WriteError),
    #[error("{0}")]
    Query(#[from] QueryError),
}

impl From<StatementError> for HttpError {
    fn from(error: StatementError) -> Self {
        match error {
            StatementError::Forbidden(error) => HttpError::Forbidden(error),
            StatementError::Query(error) => HttpError::Query(error),
        }
    }
}

/// The challenge for credentials, as in InfluxDB.
const REALM: &str = "Basic realm=\"InfluxDB\"";
/// The number of lines or points that were not stored. The message counts only those rejected for one reason.
const REFUSED: &str = "x-hyperbytedb-refused";
/// The number of seconds after which a client may retry.
const RETRY_SECONDS: &str = "1";

/// The maximum length of a message in the header. Many clients refuse headers beyond 64 KiB.
const HEADER_BYTES_MAX: usize = 16 << 10;

impl HttpError {
    /// The response status. Errors that a retry can fix must be 5xx, because Telegraf drops a batch on any 4xx.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            HttpError::BodyTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            HttpError::Body(_)
            | HttpError::MissingQuery
            | HttpError::Parse(_)
            | HttpError::Parameter(_)
            | HttpError::Delete(_) => StatusCode::BAD_REQUEST,
            HttpError::Bucket(_) | HttpError::DeleteTarget(_) => StatusCode::NOT_FOUND,
            HttpError::Auth(AuthError::AdminRequired { .. })
            | HttpError::Flux
            | HttpError::Origin(_)
            | HttpError::ReadOnly { .. }
            | HttpError::Forbidden(_)
            | HttpError::Forged(_)
            | HttpError::Write(WriteError::Forbidden(_)) => StatusCode::FORBIDDEN,
            HttpError::Auth(AuthError::Busy | AuthError::NoAdminYet(_)) => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            HttpError::Auth(_) => StatusCode::UNAUTHORIZED,
            HttpError::Prometheus(error) => match error {
                PrometheusError::Query(_) => StatusCode::INTERNAL_SERVER_ERROR,
                _ => StatusCode::BAD_REQUEST,
            },
            HttpError::MediaType(_) | HttpError::ContentEncoding(_) => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
            HttpError::NotFound => StatusCode::NOT_FOUND,
            HttpError::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            HttpError::Broken => StatusCode::INTERNAL_SERVER_ERROR,
            HttpError::Head(error) => match error {
                HeadError::Malformed(_) => StatusCode::BAD_REQUEST,
                HeadError::Version => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
                HeadError::TooLarge(_) | HeadError::TooManyHeaders(_) => {
                    StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE
                }
                HeadError::PathTooLong(_) => StatusCode::URI_TOO_LONG,
                HeadError::Slow(_) => StatusCode::REQUEST_TIMEOUT,
            },
            HttpError::Receive(error) => match error {
                ReceiveError::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
                ReceiveError::Broken(_) => StatusCode::BAD_REQUEST,
                ReceiveError::Slow | ReceiveError::NoRoom => StatusCode::SERVICE_UNAVAILABLE,
            },
            HttpError::Overloaded(_)
            | HttpError::RateLimited(_)
            | HttpError::CompactionsWait(_)
            | HttpError::BackupsRun(_)
            | HttpError::OutcomeUnknown(_) => StatusCode::SERVICE_UNAVAILABLE,
            HttpError::Cluster(error) => {
                StatusCode::from_u16(error.code.http()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
            }
            HttpError::Feed(error) => feed_status(error),
            HttpError::Write(error) => write_status(error),
            HttpError::Query(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Returns true if the error says that a database does not exist.
    #[must_use]
    pub fn is_of_missing_database(&self) -> bool {
        matches!(
            self,
            HttpError::Write(WriteError::Storage(StorageError::DatabaseNotFound(_)))
                | HttpError::DeleteTarget(_)
        )
    }

    /// The limit or check that rejected the request, as a label of the rejection metric.
    fn refusal(&self) -> Option<&'static str> {
        Some(match self {
            HttpError::Auth(AuthError::AdminRequired { .. })
            | HttpError::Forbidden(_)
            | HttpError::Forged(_)
            | HttpError::Write(WriteError::Forbidden(_)) => "privileges",
            HttpError::Auth(_) => "credentials",
            HttpError::Origin(_) => "origin",
            HttpError::Head(HeadError::Slow(_)) => "head_too_slow",
            HttpError::Head(_) => "head",
            HttpError::RateLimited(_) => "rate_limit",
            HttpError::Overloaded(_) => "overloaded",
            HttpError::OutcomeUnknown(_) => "timeout",
            HttpError::BodyTooLarge | HttpError::Receive(ReceiveError::TooLarge) => {
                "body_too_large"
            }
            HttpError::Receive(ReceiveError::Slow) => "body_too_slow",
            HttpError::Receive(ReceiveError::NoRoom) => "body_memory",
            HttpError::Receive(ReceiveError::Broken(_)) => "body_broken",
            _ => return None,
        })
    }

    fn retry_after(&self) -> HeaderValue {
        match self {
            HttpError::RateLimited(error) => HeaderValue::from(error.retry_after.as_secs()),
            _ => HeaderValue::from_static(RETRY_SECONDS),
        }
    }

    /// The number of lines or points of a write that were not stored, if the others were.
    pub fn refused_lines(&self) -> Option<u64> {
        match self {
            HttpError::Write(
                WriteError::Parse { refused, .. } | WriteError::Partial { refused, .. },
            ) => Some(*refused as u64),
            _ => None,
        }
    }

    /// The response in the format that the client requested.
    #[must_use]
    pub fn answer(&self, format: Format) -> Answer {
        if let Some(reason) = self.refusal() {
            metrics::counter!(names::HTTP_REFUSED, "reason" => reason).increment(1);
        }
        match self {
            HttpError::NotFound => return plain(StatusCode::NOT_FOUND, "404 page not found\n"),
            HttpError::Method(allowed) => {
                let mut answer = plain(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
                answer
                    .headers_mut()
                    .insert(ALLOW, HeaderValue::from_static(allowed));
                return answer;
            }
            _ => {}
        }
        let status = self.status();
        let text = self.to_string();
        let (content_type, body) = format.error(&text);
        let mut answer = respond(status, content_type, body);
        let headers = answer.headers_mut();
        if let Ok(value) = HeaderValue::from_bytes(header_text(&text).as_bytes()) {
            headers.insert("x-influxdb-error", value);
        }
        if let Some(refused) = self.refused_lines() {
            headers.insert(REFUSED, HeaderValue::from(refused));
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static(REALM));
        }
        if status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(RETRY_AFTER, self.retry_after());
        }
        answer
    }
}

/// Shortens a message to a single line that clients accept in a header. The body contains the full text.
fn header_text(text: &str) -> String {
    let end = text.floor_char_boundary(HEADER_BYTES_MAX);
    let line = text[..end].replace(|c: char| c.is_control(), " ");
    line.trim_end().to_string()
}

/// The plain-text response of Go's router for unknown paths and methods.
fn plain(status: StatusCode, text: &'static str) -> Answer {
    let body = Bytes::from_static(text.as_bytes());
    let mut answer = respond(status, "text/plain; charset=utf-8", body);
    let headers = answer.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer
}

fn write_status(error: &WriteError) -> StatusCode {
    match error {
        WriteError::DatabaseRequired
        | WriteError::Precision(_)
        | WriteError::Consistency
        | WriteError::Parse { .. }
        | WriteError::Partial { .. } => StatusCode::BAD_REQUEST,
        WriteError::TooManyPoints(_) => StatusCode::PAYLOAD_TOO_LARGE,
        WriteError::Forbidden(_) => StatusCode::FORBIDDEN,
        WriteError::OldName { .. } => StatusCode::CONFLICT,
        WriteError::Feed(error) => feed_status(error),
        WriteError::Interrupted => StatusCode::INTERNAL_SERVER_ERROR,
        WriteError::Storage(error) => match error {
            StorageError::DatabaseNotFound(_) => StatusCode::NOT_FOUND,
            StorageError::WriteBufferFull { .. }
            | StorageError::DiskFull(_)
            | StorageError::SchemaBehind { .. }
            | StorageError::DatabaseReplaced(_)
            | StorageError::Stopped(_) => StatusCode::SERVICE_UNAVAILABLE,
            StorageError::DamagedEntry { .. } => StatusCode::BAD_REQUEST,
            StorageError::Migration(_) => StatusCode::CONFLICT,
            StorageError::PointTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        },
    }
}

fn feed_status(error: &FeedError) -> StatusCode {
    match error {
        FeedError::Storage(StorageError::Migration(_)) => StatusCode::CONFLICT,
        FeedError::Storage(_) => StatusCode::INTERNAL_SERVER_ERROR,
        FeedError::Refused(_) => StatusCode::BAD_REQUEST,
        FeedError::ReplicatorDown { .. }
        | FeedError::Unavailable(_)
        | FeedError::Syncing { .. }
        | FeedError::PutOut(_)
        | FeedError::Unknown(_)
        | FeedError::TooFewNodes { .. } => StatusCode::SERVICE_UNAVAILABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn back_pressure_is_503_with_the_text_that_clients_retry_on() {
        let error = HttpError::Write(WriteError::Storage(StorageError::WriteBufferFull {
            bytes: 2,
            limit: 1,
        }));
        let answer = error.answer(Format::default());
        assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(answer.headers()["retry-after"], RETRY_SECONDS);
        let text = answer.headers()["x-influxdb-error"].to_str().unwrap();
        assert!(text.contains("cache-max-memory-size exceeded"));
    }

    #[test]
    fn a_long_text_is_whole_in_the_body_only() {
        let text = format!("a\n{}", "é".repeat(HEADER_BYTES_MAX));
        let header = header_text(&text);
        assert!(header.starts_with("a é"));
        assert!(header.len() <= HEADER_BYTES_MAX);
        let answer = HttpError::Parse(text.clone()).answer(Format::default());
        assert!(hyper::body::Body::size_hint(answer.body()).lower() > text.len() as u64);
    }

    #[test]
    fn a_missing_database_is_404_in_influxdbs_words() {
        let error = WriteError::Storage(StorageError::DatabaseNotFound("nodb".into()));
        let error = HttpError::Write(error);
        assert_eq!(error.status(), StatusCode::NOT_FOUND);
        assert_eq!(error.to_string(), "database not found: \"nodb\"");
    }
}
