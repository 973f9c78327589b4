//! Fetches a file from a web server. It sends none of the credentials that are meant for a node.

use std::time::Duration;

use bytes::Bytes;
use hyper::header::{LOCATION, USER_AGENT};
use hyper::{Method, StatusCode};
use observability::secrets::redact_url;
use url::{Position, Url};

use crate::connection::{Connection, ConnectionError};

const MAX_REDIRECTS: usize = 10;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Why a file cannot be fetched.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error("the server has answered with the status {0}; check the address")]
    Status(StatusCode),
    #[error("the server redirects more than {MAX_REDIRECTS} times; check the address")]
    TooManyRedirects,
    #[error(
        "the server redirects to an address that does not begin with https://; download the file yourself if you trust it"
    )]
    UnsafeRedirect,
}

/// How messages name a URL, which may contain a password or a token.
#[must_use]
pub fn display_url(url: &Url) -> String {
    redact_url(&url[..Position::AfterPath])
}

/// Returns the content at an HTTP or HTTPS address, and follows redirects. `certificate` is the path of a file whose
/// certificates are trusted in place of the system's.
///
/// # Errors
/// When the server does not deliver the whole file.
pub fn download(mut url: Url, certificate: Option<&str>) -> Result<Vec<u8>, DownloadError> {
    let headers = [(USER_AGENT.to_string(), "hyperbytedb".to_string())];
    for _ in 0..=MAX_REDIRECTS {
        let mut session = Connection::from_url(
            &url[..Position::BeforePath],
            certificate.map(str::to_string),
        )?
        .for_other_server()
        .session()?;
        let target = &url[Position::BeforePath..Position::AfterQuery];
        let response = session.send_with_headers(
            Method::GET,
            target,
            &headers,
            Bytes::new(),
            RESPONSE_TIMEOUT,
        )?;

        let status = response.status();
        if status.is_success() {
            return Ok(session.read_to_end(response.into_body())?);
        }

        let next = response
            .headers()
            .get(LOCATION)
            .filter(|_| status.is_redirection())
            .and_then(|location| url.join(location.to_str().ok()?).ok())
            .ok_or(DownloadError::Status(status))?;
        if next.scheme() != "https" && next.scheme() != url.scheme() {
            return Err(DownloadError::UnsafeRedirect);
        }
        url = next;
    }
    Err(DownloadError::TooManyRedirects)
}
