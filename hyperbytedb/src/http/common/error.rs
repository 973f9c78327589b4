//! The single table that maps errors to HTTP responses.
//!
//! Use 4xx only for a request that can never succeed, because agents drop the batch when they get a 4xx. A request that
//! may succeed later gets 503 with `Retry-After` and a JSON body, because some agents retry forever on any other body.

mod kind;
mod problem;

use api_v2::{ApiError, ErrorCode};
use auth::{AuthError, Forbidden};
use bytes::Bytes;
use client::failure::{CODE_HEADER, FailureCode};
use http_common::write_response::REJECTED_COUNT_HEADER;
use http_server::layers::{
    ForgedReplicationHeader, HeadError, OriginError, OutcomeUnknown, Overloaded, RateLimited,
    ReceiveError, names,
};
use hyper::StatusCode;
use hyper::header::{ALLOW, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use iceberg_node::{CatalogError, ExportRequestError};
use points::excerpt::{MAX_MESSAGE_BYTES, excerpt};
use proto::ClusterError;
use query::error::{ConflictKind, QueryError};
use replication::ReplicationError;
use services::prometheus::PrometheusError;
use services::statements::{FluxError, PromqlError, StatementError};
use services::write::{PartialKind, WriteError};
use sql::SqlError;
use storage::{CorrectionError, RepairError, StorageError};

pub use self::kind::ErrorKind;
pub use self::problem::INACTIVE_TOKEN;
use super::format::ResponseFormat;
use super::response::{HttpResponse, respond};

/// An error that fails a whole request. Clients decide by its status and message whether to retry.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("Request Entity Too Large")]
    BodyTooLarge,
    #[error("Request Entity Too Large: this route takes at most {0} bytes")]
    BodyTooLargeForRoute(usize),
    #[error("Request Entity Too Large: send smaller requests, or raise {0}")]
    BodyOverSetting(&'static str),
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
    /// The tools of InfluxDB 3 would report a 404 as a missing database.
    #[error(
        "the query routes of InfluxDB 3 are not implemented: send SQL, in ClickHouse's dialect, to /api/v1/sql, and \
         InfluxQL to /query"
    )]
    QueryV3,
    /// Contains the allowed methods.
    #[error("Method Not Allowed")]
    MethodNotAllowed(&'static str),
    /// A bucket name that refers to no database.
    #[error("{0}")]
    Bucket(String),
    /// The target of a `POST /api/v2/delete` does not exist.
    #[error("delete - {0}")]
    DeleteTarget(String),
    /// The body of a `POST /api/v2/delete` is invalid.
    #[error("delete - {0}")]
    Delete(String),
    #[error("{0}")]
    Flux(#[from] FluxError),
    #[error("{0}")]
    Promql(#[from] PromqlError),
    /// Invalid Snappy or protobuf data.
    #[error("{0}")]
    Prometheus(#[from] PrometheusError),
    /// An unsupported media type, with the type to use instead.
    #[error("{0}")]
    UnsupportedMediaType(&'static str),
    /// An unsupported content encoding.
    #[error("Content-Encoding {0:?} is not supported; send the body gzipped or uncompressed")]
    UnsupportedEncoding(String),
    #[error("{0} backups are already in progress; try again later")]
    TooManyBackups(usize),
    #[error("{0} compaction requests are already pending; try again later")]
    TooManyCompactions(usize),
    /// The query's thread ended without a response.
    #[error("internal server error; see the server log for details")]
    Internal,
    /// The credentials are missing or wrong.
    #[error("{0}")]
    Auth(#[from] AuthError),
    /// The user lacks a privilege.
    #[error("{0}")]
    Forbidden(#[from] Forbidden),
    /// A foreign web page may have sent the request.
    #[error("{0}")]
    Origin(#[from] OriginError),
    #[error(
        "a proxy has forwarded this request from another machine, but auth.enabled is not set, so the node serves only \
         its own machine. {PROXY_ADVICE}"
    )]
    Proxied,
    /// The console recognises the beginning of this message.
    #[error(
        "read-only request: statement {number} ({kind}) would make a change, so nothing was executed"
    )]
    ReadOnly { number: usize, kind: String },
    /// Begins like the message of [`HttpError::ReadOnly`].
    #[error(
        "read-only request: the script uses to(), which would make a change, so nothing was executed"
    )]
    ReadOnlyScript,
    /// A replication header from a sender that is not a peer.
    #[error("{0}")]
    ForgedReplicationHeader(#[from] ForgedReplicationHeader),
    #[error("{0}")]
    PeersOnly(PeersOnly),
    /// The server rejected the request line or headers.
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
    #[error("{0}")]
    Starting(Starting),
    /// An error returned to a peer.
    #[error("{0}")]
    Cluster(ClusterError),
    #[error("{0}")]
    Replication(#[from] ReplicationError),
    #[error("{0}")]
    Write(#[from] WriteError),
    /// A partial write of a client of InfluxDB 2.x.
    #[error("failure writing points to database: {0}")]
    PartialV2(WriteError),
    /// An error that only clients of InfluxDB 2.x get.
    #[error("{0}")]
    V2(#[from] ApiError),
    #[error(transparent)]
    Ring(#[from] streams::ring::Ring),
    #[error("{0}")]
    Query(#[from] QueryError),
    #[error("{0}")]
    Sql(#[from] SqlError),
    #[error("{0}")]
    IcebergExport(#[from] ExportRequestError),
    #[error("{0}")]
    IcebergCatalog(#[from] CatalogError),
    #[error("{0}")]
    Repair(#[from] RepairError),
}

/// What the owner of an open node behind a proxy can do.
pub const PROXY_ADVICE: &str = "To require credentials of all clients, create an administrator on the node's machine, and \
    set `enabled = true` in the section [auth]. If the proxy has a login of its own, set `enabled = false` there, which \
    lets all its clients read, change and drop all data. Then restart the node";

/// The refusal of a node that has not loaded its data yet, with what the node is doing.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the node is starting ({0}): try again")]
pub struct Starting(pub String);

/// A client's request has arrived at the peer port.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "this address serves only the nodes of the cluster: connect to 127.0.0.1 on the node's machine, or set \
     server.bind_address to serve clients here"
)]
pub struct PeersOnly;

impl From<StatementError> for HttpError {
    fn from(error: StatementError) -> Self {
        match error {
            StatementError::Forbidden(error) => HttpError::Forbidden(error),
            StatementError::Query(error) => HttpError::Query(error),
            StatementError::Invalid(message) => HttpError::Parameter(message),
            StatementError::Panicked => HttpError::Internal,
        }
    }
}

/// The `WWW-Authenticate` challenge, as in InfluxDB.
const REALM: &str = "Basic realm=\"InfluxDB\"";
/// The header that holds the beginning of an error's message, whatever the format of its body is.
pub const ERROR_MESSAGE_HEADER: &str = "x-influxdb-error";
/// The number of seconds after which a client may retry.
pub const RETRY_AFTER_SECONDS: &str = "1";

/// The maximum length of the `X-Influxdb-Error` header, as in InfluxDB. By default, nginx turns a response with more
/// than 4 KiB of headers into 502.
const MAX_ERROR_HEADER_BYTES: usize = 1024;

/// An extension of an error's response: its message as one line, for those who give the body another form.
#[derive(Debug, Clone)]
pub struct ErrorMessage(pub String);

impl HttpError {
    /// The response status. Errors that a retry can fix must be 5xx, because Telegraf drops a batch on any 4xx.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            HttpError::BodyTooLarge
            | HttpError::BodyTooLargeForRoute(_)
            | HttpError::BodyOverSetting(_) => StatusCode::PAYLOAD_TOO_LARGE,
            HttpError::Body(_)
            | HttpError::MissingQuery
            | HttpError::Parse(_)
            | HttpError::Parameter(_)
            | HttpError::Delete(_) => StatusCode::BAD_REQUEST,
            HttpError::Bucket(_) | HttpError::DeleteTarget(_) => StatusCode::NOT_FOUND,
            HttpError::Auth(AuthError::AdminRequired { .. } | AuthError::FirstAdminMustBeLocal)
            | HttpError::Origin(_)
            | HttpError::Proxied
            | HttpError::ReadOnly { .. }
            | HttpError::ReadOnlyScript
            | HttpError::Forbidden(_)
            | HttpError::ForgedReplicationHeader(_)
            | HttpError::PeersOnly(_)
            | HttpError::Write(WriteError::Forbidden(_)) => StatusCode::FORBIDDEN,
            HttpError::Auth(
                AuthError::Busy
                | AuthError::NoAdminYet(_)
                | AuthError::UnconfirmedToken
                | AuthError::UnconfirmedLogin,
            ) => StatusCode::SERVICE_UNAVAILABLE,
            HttpError::Auth(_) => StatusCode::UNAUTHORIZED,
            HttpError::Prometheus(error) => match error {
                PrometheusError::Query(QueryError::Timeout) => StatusCode::SERVICE_UNAVAILABLE,
                PrometheusError::Forbidden(_) => StatusCode::FORBIDDEN,
                PrometheusError::Query(_) => StatusCode::INTERNAL_SERVER_ERROR,
                PrometheusError::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
                PrometheusError::WrongVersion { .. } => StatusCode::UNSUPPORTED_MEDIA_TYPE,
                _ => StatusCode::BAD_REQUEST,
            },
            HttpError::UnsupportedMediaType(_) | HttpError::UnsupportedEncoding(_) => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
            HttpError::NotFound => StatusCode::NOT_FOUND,
            HttpError::QueryV3 => StatusCode::NOT_IMPLEMENTED,
            HttpError::MethodNotAllowed(_) => StatusCode::METHOD_NOT_ALLOWED,
            HttpError::Internal | HttpError::IcebergExport(ExportRequestError::Failed(_)) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
            HttpError::Head(error) => match error {
                HeadError::Malformed(_) => StatusCode::BAD_REQUEST,
                HeadError::UnsupportedVersion => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
                HeadError::TooLarge(_) | HeadError::TooManyHeaders(_) => {
                    StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE
                }
                HeadError::PathTooLong(_) => StatusCode::URI_TOO_LONG,
                HeadError::Timeout(_) => StatusCode::REQUEST_TIMEOUT,
            },
            HttpError::Receive(error) => match error {
                ReceiveError::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
                ReceiveError::ReadFailed(_) => StatusCode::BAD_REQUEST,
                ReceiveError::Timeout | ReceiveError::MemoryLimit => {
                    StatusCode::SERVICE_UNAVAILABLE
                }
            },
            HttpError::Overloaded(_)
            | HttpError::RateLimited(_)
            | HttpError::TooManyCompactions(_)
            | HttpError::TooManyBackups(_)
            | HttpError::Starting(_)
            | HttpError::IcebergExport(_)
            | HttpError::OutcomeUnknown(_) => StatusCode::SERVICE_UNAVAILABLE,
            HttpError::Cluster(error) => {
                StatusCode::from_u16(error.code.http()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
            }
            HttpError::Replication(error) => replication_status(error),
            HttpError::Write(error) => write_status(error),
            HttpError::PartialV2(_) => StatusCode::UNPROCESSABLE_ENTITY,
            HttpError::V2(error) => error.code.status(),
            HttpError::Ring(_) => StatusCode::LOOP_DETECTED,
            HttpError::Query(_) => StatusCode::SERVICE_UNAVAILABLE,
            HttpError::Flux(error) => flux_status(error),
            HttpError::Promql(error) => promql_status(error),
            HttpError::Sql(error) => sql_status(error),
            HttpError::IcebergCatalog(error) => catalog_status(error),
            HttpError::Repair(error) => repair_status(error),
        }
    }

    /// Returns true if the error says that a database does not exist.
    #[must_use]
    pub fn is_database_not_found(&self) -> bool {
        matches!(
            self,
            HttpError::Write(WriteError::Storage(StorageError::DatabaseNotFound(_)))
                | HttpError::DeleteTarget(_)
                | HttpError::V2(ApiError {
                    code: ErrorCode::NotFound,
                    ..
                })
        )
    }

    fn retry_after(&self) -> HeaderValue {
        match self {
            HttpError::RateLimited(error) => HeaderValue::from(error.retry_after.as_secs()),
            _ => HeaderValue::from_static(RETRY_AFTER_SECONDS),
        }
    }

    /// The number of lines or points that a partial write rejected.
    pub fn rejected_lines(&self) -> Option<u64> {
        match self {
            HttpError::Write(
                WriteError::Parse { rejected, .. } | WriteError::Partial { rejected, .. },
            )
            | HttpError::PartialV2(WriteError::Partial { rejected, .. }) => Some(*rejected as u64),
            HttpError::Write(WriteError::Lines(lines)) => Some(lines.count as u64),
            _ => None,
        }
    }

    /// The code by which the subcommands tell failures apart.
    pub fn code(&self) -> FailureCode {
        match self {
            HttpError::Write(error) | HttpError::PartialV2(error) => write_code(error),
            _ => FailureCode::Other,
        }
    }

    /// The response in the format that the client requested.
    #[must_use]
    pub fn to_response(&self, format: ResponseFormat) -> HttpResponse {
        if let Some(reason) = self.rejection_reason() {
            metrics::counter!(names::HTTP_REJECTED, "reason" => reason).increment(1);
        }
        match self {
            HttpError::NotFound => {
                return plain_text_response(StatusCode::NOT_FOUND, "404 page not found\n");
            }
            HttpError::MethodNotAllowed(allowed) => {
                let mut response =
                    plain_text_response(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
                response
                    .headers_mut()
                    .insert(ALLOW, HeaderValue::from_static(allowed));
                return response;
            }
            _ => {}
        }
        let status = self.status();
        let message = self.to_string();
        let short_message = excerpt(&message, MAX_MESSAGE_BYTES);
        // The decoder has its own, higher limit for the list of lines that it cannot parse.
        let lists_lines = self.code() == FailureCode::Malformed;
        let (content_type, body) = format.encode_error(if lists_lines {
            &message
        } else {
            &short_message
        });
        let mut response = respond(status, content_type, body);
        if let HttpError::V2(error) = self {
            response.extensions_mut().insert(error.code);
        }
        let line = to_line(&short_message);
        let header = to_line(&line[..line.floor_char_boundary(MAX_ERROR_HEADER_BYTES)]);
        response.extensions_mut().insert(ErrorMessage(line));
        response.extensions_mut().insert(self.kind());
        response.extensions_mut().insert(self.receipt());

        let headers = response.headers_mut();
        if let Ok(value) = HeaderValue::from_bytes(header.as_bytes()) {
            headers.insert(ERROR_MESSAGE_HEADER, value);
        }
        headers.insert(CODE_HEADER, HeaderValue::from_static(self.code().text()));
        if let Some(rejected) = self.rejected_lines() {
            headers.insert(REJECTED_COUNT_HEADER, HeaderValue::from(rejected));
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static(REALM));
        }
        if status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(RETRY_AFTER, self.retry_after());
        }
        response
    }
}

/// Turns a message into a single line.
fn to_line(message: &str) -> String {
    let line = message.replace(|c: char| c.is_control(), " ");
    line.trim_end().to_string()
}

/// The plain-text response of Go's router for unknown paths and methods.
fn plain_text_response(status: StatusCode, text: &'static str) -> HttpResponse {
    let body = Bytes::from_static(text.as_bytes());
    let mut response = respond(status, "text/plain; charset=utf-8", body);
    let headers = response.headers_mut();
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

fn write_code(error: &WriteError) -> FailureCode {
    match error {
        WriteError::Parse { .. } => FailureCode::Malformed,
        WriteError::Partial { kind, .. } => match kind {
            PartialKind::Malformed => FailureCode::Malformed,
            PartialKind::Expired => FailureCode::Expired,
            PartialKind::Dropped => FailureCode::PartialWrite,
        },
        _ => FailureCode::Other,
    }
}

/// As [`HttpError::code`], for the error of a single statement.
pub fn statement_code(error: &QueryError) -> FailureCode {
    match error {
        QueryError::Conflict(ConflictKind::AlreadyExists, _) => FailureCode::AlreadyExists,
        QueryError::Conflict(ConflictKind::DefaultPolicy, _) => FailureCode::PolicyConflict,
        _ => FailureCode::Other,
    }
}

/// None of these is 503, because only the owner can remove their causes.
fn repair_status(error: &RepairError) -> StatusCode {
    match error {
        RepairError::Member | RepairError::BadCopy { .. } => StatusCode::BAD_REQUEST,
        RepairError::NotDamaged(_)
        | RepairError::UnexpectedOffset { .. }
        | RepairError::Obstructed { .. } => StatusCode::CONFLICT,
        RepairError::NoRoom { .. } => StatusCode::INSUFFICIENT_STORAGE,
        RepairError::Storage(_) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

fn write_status(error: &WriteError) -> StatusCode {
    match error {
        WriteError::DatabaseRequired
        | WriteError::Precision(_)
        | WriteError::InvalidConsistency
        | WriteError::Parse { .. }
        | WriteError::Partial { .. }
        | WriteError::Lines(_) => StatusCode::BAD_REQUEST,
        WriteError::TooManyPoints(_) => StatusCode::PAYLOAD_TOO_LARGE,
        WriteError::BodyMemory(_) => StatusCode::SERVICE_UNAVAILABLE,
        WriteError::Forbidden(_) => StatusCode::FORBIDDEN,
        WriteError::OldName { .. } => StatusCode::CONFLICT,
        WriteError::Replication(error) => replication_status(error),
        WriteError::Interrupted => StatusCode::INTERNAL_SERVER_ERROR,
        WriteError::Storage(error) => match error {
            StorageError::DatabaseNotFound(_) => StatusCode::NOT_FOUND,
            StorageError::WriteBufferFull { .. }
            | StorageError::DiskFull(_)
            | StorageError::StoreFailed { .. }
            | StorageError::SchemaBehind { .. }
            | StorageError::TableIncomplete(_)
            | StorageError::WritesMissing { .. }
            | StorageError::DatabaseReplaced(_)
            | StorageError::ChangedDuringRead(_)
            | StorageError::Stopped(_) => StatusCode::SERVICE_UNAVAILABLE,
            StorageError::CorruptReplicatedEntry { .. } => StatusCode::BAD_REQUEST,
            StorageError::Migration(_) => StatusCode::CONFLICT,
            StorageError::Correction(error) => correction_status(error),
            StorageError::PointTooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        },
    }
}

fn correction_status(error: &CorrectionError) -> StatusCode {
    match error {
        CorrectionError::Busy | CorrectionError::Overtaken => StatusCode::SERVICE_UNAVAILABLE,
        CorrectionError::TooSlow => StatusCode::PAYLOAD_TOO_LARGE,
        CorrectionError::MigrationOpen
        | CorrectionError::OtherPolicy(_)
        | CorrectionError::Renamed { .. }
        | CorrectionError::TooManyTombstones => StatusCode::CONFLICT,
    }
}

fn flux_status(error: &FluxError) -> StatusCode {
    match error {
        FluxError::Script(_)
        | FluxError::OnlyInTasks
        | FluxError::Post(_)
        | FluxError::SecretNotFound(_)
        | FluxError::Masked { .. }
        | FluxError::Query(QueryError::Invalid(_) | QueryError::MemoryLimit { .. }) => {
            StatusCode::BAD_REQUEST
        }
        FluxError::Forbidden(_) | FluxError::SecretsForbidden(_) => StatusCode::FORBIDDEN,
        FluxError::BucketNotFound(_)
        | FluxError::Query(QueryError::DatabaseNotFound(_) | QueryError::PolicyNotFound(_)) => {
            StatusCode::NOT_FOUND
        }
        FluxError::Write(error) => write_status(error),
        FluxError::Query(QueryError::Internal(_)) => StatusCode::INTERNAL_SERVER_ERROR,
        FluxError::Query(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn promql_status(error: &PromqlError) -> StatusCode {
    match error {
        PromqlError::Invalid(_) | PromqlError::Query(QueryError::Invalid(_)) => {
            StatusCode::BAD_REQUEST
        }
        PromqlError::Execution(_) | PromqlError::Query(QueryError::MemoryLimit { .. }) => {
            StatusCode::UNPROCESSABLE_ENTITY
        }
        PromqlError::Forbidden(_) => StatusCode::FORBIDDEN,
        PromqlError::Query(QueryError::DatabaseNotFound(_) | QueryError::PolicyNotFound(_)) => {
            StatusCode::NOT_FOUND
        }
        PromqlError::Query(QueryError::Internal(_)) => StatusCode::INTERNAL_SERVER_ERROR,
        PromqlError::Query(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn sql_status(error: &SqlError) -> StatusCode {
    match error {
        SqlError::Disabled
        | SqlError::EngineMissing
        | SqlError::LibraryMissing(_)
        | SqlError::Unsupported(_) => StatusCode::NOT_IMPLEMENTED,
        SqlError::TooLong(_) => StatusCode::PAYLOAD_TOO_LARGE,
        SqlError::Syntax(_)
        | SqlError::Statement { .. }
        | SqlError::TooManyScans(_)
        | SqlError::Query(QueryError::Invalid(_)) => StatusCode::BAD_REQUEST,
        SqlError::Forbidden(_) => StatusCode::FORBIDDEN,
        SqlError::Query(QueryError::DatabaseNotFound(_) | QueryError::PolicyNotFound(_)) => {
            StatusCode::NOT_FOUND
        }
        SqlError::Query(QueryError::Internal(_)) => StatusCode::INTERNAL_SERVER_ERROR,
        SqlError::Start(_) | SqlError::Busy(_) | SqlError::EngineFailed(_) | SqlError::Query(_) => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}

fn catalog_status(error: &CatalogError) -> StatusCode {
    match error {
        CatalogError::Disabled => StatusCode::NOT_IMPLEMENTED,
        CatalogError::NamespaceNotFound(_)
        | CatalogError::TableNotFound { .. }
        | CatalogError::ViewNotFound(_) => StatusCode::NOT_FOUND,
        CatalogError::Timeout(_) | CatalogError::Unreadable { .. } => {
            StatusCode::SERVICE_UNAVAILABLE
        }
    }
}

fn replication_status(error: &ReplicationError) -> StatusCode {
    match error {
        ReplicationError::Storage(StorageError::Migration(_)) => StatusCode::CONFLICT,
        ReplicationError::Storage(StorageError::Correction(error)) => correction_status(error),
        ReplicationError::Storage(StorageError::StoreFailed { .. }) => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        ReplicationError::Storage(_) => StatusCode::INTERNAL_SERVER_ERROR,
        ReplicationError::Rejected(_) | ReplicationError::Conflict(..) => StatusCode::BAD_REQUEST,
        ReplicationError::ReplicatorDown { .. }
        | ReplicationError::OlderMember(_)
        | ReplicationError::Unavailable(_)
        | ReplicationError::Syncing { .. }
        | ReplicationError::NotMember { .. }
        | ReplicationError::OutcomeUnknown(_)
        | ReplicationError::TooFewNodes { .. } => StatusCode::SERVICE_UNAVAILABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_prometheus_request_gets_413() {
        let error = HttpError::Prometheus(PrometheusError::TooLarge(1));
        let response = error.to_response(ResponseFormat::default());
        assert_eq!(response.status(), StatusCode::PAYLOAD_TOO_LARGE);
    }

    #[test]
    fn backpressure_is_503_with_retryable_message() {
        let error = HttpError::Write(WriteError::Storage(StorageError::WriteBufferFull {
            bytes: 2,
            limit: 1,
        }));
        let response = error.to_response(ResponseFormat::default());
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response.headers()["retry-after"], RETRY_AFTER_SECONDS);
        let message = response.headers()["x-influxdb-error"].to_str().unwrap();
        assert!(message.contains("cache-max-memory-size exceeded"));
    }

    #[test]
    fn long_message_is_truncated_in_header_only() {
        let message = format!("a\n{}", "é".repeat(MAX_ERROR_HEADER_BYTES));
        let response = HttpError::Parse(message.clone()).to_response(ResponseFormat::default());
        let header = response.headers()[ERROR_MESSAGE_HEADER].as_bytes();
        assert!(std::str::from_utf8(header).unwrap().contains("a é"));
        assert!(header.len() <= 1024);
        assert!(response.extensions().get::<ErrorMessage>().unwrap().0.len() >= message.len());
        assert!(hyper::body::Body::size_hint(response.body()).lower() > message.len() as u64);
    }

    #[test]
    fn missing_database_is_404_with_influxdb_message() {
        let error = WriteError::Storage(StorageError::DatabaseNotFound("nodb".into()));
        let error = HttpError::Write(error);
        assert_eq!(error.status(), StatusCode::NOT_FOUND);
        assert_eq!(error.to_string(), "database not found: \"nodb\"");
    }
}
