//! `/console/`: the web console. The page contains no data, and prompts for credentials when they are required.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::sync::LazyLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, HeaderMap, HeaderValue,
    IF_NONE_MATCH, LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};

use super::common::compress::accepts_gzip;
use super::common::error::HttpError;
use super::common::response::{Answer, AnswerBody, respond};

/// The bundled page, or one that says why it is missing.
const PAGE: &str = include_str!(concat!(env!("OUT_DIR"), "/console-page"));

/// The page itself declares its allowed scripts and styles, but only a header can prevent framing by other pages.
const POLICY: HeaderValue =
    HeaderValue::from_static("frame-ancestors 'none'; base-uri 'none'; form-action 'none'");

struct Page {
    packed: Bytes,
    tag: HeaderValue,
}

static PACKED: LazyLock<Option<Page>> = LazyLock::new(|| {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(PAGE.as_bytes()).ok()?;
    let mut hasher = DefaultHasher::new();
    PAGE.hash(&mut hasher);
    Some(Page {
        packed: encoder.finish().ok()?.into(),
        tag: HeaderValue::try_from(format!("\"{:016x}\"", hasher.finish())).ok()?,
    })
});

/// `GET /console/`.
///
/// # Errors
/// When the page is turned off.
pub fn page(request: &HeaderMap, is_enabled: bool) -> Result<Answer, HttpError> {
    if !is_enabled {
        return Err(HttpError::NotFound);
    }
    let page = PACKED.as_ref().ok_or(HttpError::Broken)?;
    let is_known = request.get(IF_NONE_MATCH) == Some(&page.tag);
    let is_packed = accepts_gzip(request);
    let body = match (is_known, is_packed) {
        (true, _) => AnswerBody::empty(),
        (false, true) => AnswerBody::from(page.packed.clone()),
        (false, false) => AnswerBody::from(Bytes::from_static(PAGE.as_bytes())),
    };
    let status = match is_known {
        true => StatusCode::NOT_MODIFIED,
        false => StatusCode::OK,
    };
    let mut answer = respond(status, "text/html; charset=utf-8", body);
    let headers = answer.headers_mut();
    if is_packed && !is_known {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    headers.insert(ETAG, page.tag.clone());
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(CONTENT_SECURITY_POLICY, POLICY);
    // Under `no-referrer`, some browsers send `Origin: null` even to the page's own server.
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    Ok(answer)
}

/// Redirects browsers from `/` and `/console` to the page. Other clients get 404, as in InfluxDB.
///
/// # Errors
/// When the page is turned off, or the client is not a browser.
pub fn redirect(request: &HeaderMap, is_enabled: bool) -> Result<Answer, HttpError> {
    let accepted = request.get(ACCEPT).and_then(|value| value.to_str().ok());
    if !is_enabled || !accepted.is_some_and(|accepted| accepted.contains("text/html")) {
        return Err(HttpError::NotFound);
    }
    let mut answer = Response::new(AnswerBody::empty());
    *answer.status_mut() = StatusCode::FOUND;
    // Relative, so that it works behind a proxy with a prefix.
    let place = HeaderValue::from_static("console/");
    answer.headers_mut().insert(LOCATION, place);
    Ok(answer)
}
