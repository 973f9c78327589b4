//! Checks a request of `http.post`, and turns it into an HTTP request. Does no I/O.

use bytes::Bytes;
use flux::Post;
use http_body_util::Full;
use http_common::client::{HttpClientError, basic_authorization};
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, HOST, HeaderName, HeaderValue, USER_AGENT};
use hyper::{Request, StatusCode};
use url::{Origin, Position, Url};

const MAX_REQUEST_BYTES: usize = 1 << 20;
const DEFAULT_USER_AGENT: &str = concat!("hyperbytedb/", env!("CARGO_PKG_VERSION"));
/// They choose the server, or decide where a request ends.
const RESERVED_HEADERS: [&str; 10] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Why `http.post` has failed. Of a URL, only the origin is shown, because the rest holds passwords and keys.
#[derive(Debug, thiserror::Error)]
pub enum PostError {
    #[error("the url is invalid, or does not begin with http:// or https://")]
    InvalidUrl,
    #[error("{0} is not among notifications.allowed_origins")]
    NotAllowed(String),
    #[error("the header {0:?} has an invalid name, or a control character in its value")]
    InvalidHeader(String),
    #[error("a script cannot set the header {0}")]
    ReservedHeader(HeaderName),
    #[error("the request has more than {MAX_REQUEST_BYTES} bytes, or too many headers")]
    TooLarge,
    #[error("a run may send at most {0} requests")]
    TooMany(u64),
    #[error("a run may wait at most {0} seconds for its requests")]
    TooSlow(u64),
    #[error("{0}; check subscriptions.ca_path")]
    Tls(#[from] certificates::TlsError),
    #[error("cannot reach {0}: {1}")]
    Unreachable(String, HttpClientError),
    #[error("{0} did not answer: {1}")]
    Unanswered(String, HttpClientError),
    #[error("this node is no longer the leader")]
    NotLeader,
}

impl PostError {
    pub(super) fn may_succeed_later(&self) -> bool {
        matches!(self, Self::Tls(_) | Self::Unreachable(..) | Self::NotLeader)
    }
}

/// Returns the parsed URL, which is the one to connect to, and the request.
pub(super) fn build_request(
    post: &Post<'_>,
    allowed_origins: &[Origin],
) -> Result<(Url, Request<Full<Bytes>>), PostError> {
    let header_bytes: usize = post
        .headers
        .iter()
        .map(|(name, value)| name.len() + value.len())
        .sum();
    if post.url.len() + header_bytes + post.data.len() > MAX_REQUEST_BYTES {
        return Err(PostError::TooLarge);
    }

    let url = parse_url(post.url, allowed_origins)?;
    let mut request = Request::post(&url[Position::BeforePath..Position::AfterQuery])
        .header(HOST, &url[Position::BeforeHost..Position::AfterPort])
        // hyper leaves it out for an empty body, which some servers answer with 411.
        .header(CONTENT_LENGTH, post.data.len())
        .body(Full::new(Bytes::copy_from_slice(post.data)))
        .map_err(|_| PostError::InvalidUrl)?;

    for (name, value) in &post.headers {
        let invalid = || PostError::InvalidHeader((*name).to_string());
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| invalid())?;
        let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| invalid())?;
        if RESERVED_HEADERS.contains(&name.as_str()) {
            return Err(PostError::ReservedHeader(name));
        }
        request
            .headers_mut()
            .try_append(name, value)
            .map_err(|_| PostError::TooLarge)?;
    }

    add_default_header(&mut request, USER_AGENT, DEFAULT_USER_AGENT)?;
    if let Some(authorization) = basic_authorization(&url) {
        add_default_header(&mut request, AUTHORIZATION, &authorization)?;
    }
    Ok((url, request))
}

/// Adds a header, unless the script has set it.
fn add_default_header(
    request: &mut Request<Full<Bytes>>,
    name: HeaderName,
    value: &str,
) -> Result<(), PostError> {
    let value =
        HeaderValue::from_str(value).map_err(|_| PostError::InvalidHeader(name.to_string()))?;
    request
        .headers_mut()
        .try_entry(name)
        .map_err(|_| PostError::TooLarge)?
        .or_insert(value);
    Ok(())
}

pub(super) fn parse_url(text: &str, allowed_origins: &[Origin]) -> Result<Url, PostError> {
    let url = Url::parse(text).map_err(|_| PostError::InvalidUrl)?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(PostError::InvalidUrl);
    }
    if !allowed_origins.contains(&url.origin()) {
        return Err(PostError::NotAllowed(url.origin().ascii_serialization()));
    }
    Ok(url)
}

/// The warning about a response that points to another page. It leaves out whatever may repeat a key of the request's URL.
pub(super) fn describe_redirect(url: &Url, status: StatusCode, location: Option<&str>) -> String {
    let mut segments = url.path().split('/').filter(|segment| !segment.is_empty());
    let target = match location.and_then(|location| url.join(location).ok()) {
        None => "no Location".to_string(),
        Some(target) if segments.any(|segment| target.path().contains(segment)) => {
            format!("a Location on {}", target.origin().ascii_serialization())
        }
        Some(target) => format!(
            "the Location {}{}",
            target.origin().ascii_serialization(),
            target.path()
        ),
    };

    format!(
        "{} has answered with status {} and {target}; if that is a login page or an error page, the message has not arrived",
        url.origin().ascii_serialization(),
        status.as_u16()
    )
}
