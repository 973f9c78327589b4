//! Request extensions that the server attaches while it reads a request head. They carry either the reason why the head
//! was rejected, or a query string that is too long for the HTTP library.

use std::sync::Arc;
use std::time::Duration;

use hyper::Uri;
use hyper::http::Extensions;

/// The reason why the head of a request was rejected. The server attaches it to a placeholder request, so that the
/// response keeps its order on the connection and passes through the same layers as any other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HeadError {
    /// Holds a description of the defect.
    #[error("malformed HTTP request: {0}")]
    Malformed(&'static str),
    #[error("unsupported HTTP version: this server speaks HTTP/1.0, HTTP/1.1 and HTTP/2")]
    UnsupportedVersion,
    /// Holds the limit in bytes.
    #[error("the request line and headers are longer than {0} bytes (server.max_header_bytes)")]
    TooLarge(usize),
    /// Holds the maximum number of headers.
    #[error("the request has more than {0} headers")]
    TooManyHeaders(usize),
    /// Holds the maximum length of a path in bytes.
    #[error("the path of the request is longer than {0} bytes")]
    PathTooLong(usize),
    #[error(
        "timeout: the request headers were not received within {} s (server.header_timeout_secs)", .0.as_secs_f64()
    )]
    Timeout(Duration),
}

/// A query string that is too long for the HTTP library. The request's URI then has an empty query.
#[derive(Debug, Clone)]
pub struct LongQuery(pub Arc<str>);

/// The query string of a request, from its URI or its extensions.
#[must_use]
pub fn query_string<'a>(uri: &'a Uri, extensions: &'a Extensions) -> &'a str {
    match extensions.get::<LongQuery>() {
        Some(LongQuery(query)) => query,
        None => uri.query().unwrap_or_default(),
    }
}
