//! `/console/`: the web console. The page contains no data, and prompts for credentials when they are required.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::sync::OnceLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, HeaderMap, HeaderValue,
    IF_NONE_MATCH, LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};
use storage::ResourceId;

use super::common::compress::accepts_gzip;
use super::common::error::HttpError;
use super::common::response::{HttpResponse, ResponseBody, respond};

/// The page itself declares its allowed scripts and styles, but only a header can prevent framing by other pages.
const CSP_HEADER: HeaderValue =
    HeaderValue::from_static("frame-ancestors 'none'; base-uri 'none'; form-action 'none'");

/// The bundled console page, or a placeholder that explains why it is missing.
static PAGE: &str = include_str!(concat!(env!("OUT_DIR"), "/console-page"));
static COMPRESSED_PAGE: OnceLock<Option<Compressed>> = OnceLock::new();

struct Compressed {
    gzipped: Bytes,
    etag: HeaderValue,
}

fn compress(text: &str) -> Option<Compressed> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(text.as_bytes()).ok()?;

    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);

    Some(Compressed {
        gzipped: encoder.finish().ok()?.into(),
        etag: HeaderValue::try_from(format!("\"{:016x}\"", hasher.finish())).ok()?,
    })
}

/// `GET /console/`.
///
/// # Errors
/// When the console is turned off.
pub fn serve(request_headers: &HeaderMap, is_enabled: bool) -> Result<HttpResponse, HttpError> {
    if !is_enabled {
        return Err(HttpError::NotFound);
    }

    let compressed = COMPRESSED_PAGE
        .get_or_init(|| compress(PAGE))
        .as_ref()
        .ok_or(HttpError::Internal)?;
    let is_cached = request_headers.get(IF_NONE_MATCH) == Some(&compressed.etag);
    let use_gzip = accepts_gzip(request_headers);
    let body = match (is_cached, use_gzip) {
        (true, _) => ResponseBody::empty(),
        (false, true) => ResponseBody::from(compressed.gzipped.clone()),
        (false, false) => ResponseBody::from(Bytes::from_static(PAGE.as_bytes())),
    };
    let status = if is_cached {
        StatusCode::NOT_MODIFIED
    } else {
        StatusCode::OK
    };
    let mut response = respond(status, "text/html; charset=utf-8", body);
    let headers = response.headers_mut();
    if use_gzip && !is_cached {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
    headers.insert(ETAG, compressed.etag.clone());
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(CONTENT_SECURITY_POLICY, CSP_HEADER);
    // Under `no-referrer`, some browsers send `Origin: null` even to the page's own server.
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    Ok(response)
}

/// `/`. Health checks expect it to succeed on InfluxDB 2.x, whose web interface is there.
///
/// # Errors
/// Like `redirect`, unless the node replaces such a server.
pub fn root(
    request_headers: &HeaderMap,
    is_enabled: bool,
    replaces_v2: bool,
) -> Result<HttpResponse, HttpError> {
    match redirect(request_headers, is_enabled) {
        Err(_) if replaces_v2 => Ok(respond(
            StatusCode::OK,
            "text/plain; charset=utf-8",
            ResponseBody::from(Bytes::from_static(b"HyperbyteDB\n")),
        )),
        result => result,
    }
}

/// Redirects browsers from `/` and `/console` to the page. Other clients get 404, as in InfluxDB.
///
/// # Errors
/// When the page is turned off, or the client is not a browser.
fn redirect(request_headers: &HeaderMap, is_enabled: bool) -> Result<HttpResponse, HttpError> {
    let accepted = request_headers
        .get(ACCEPT)
        .and_then(|value| value.to_str().ok());
    if !is_enabled || !accepted.is_some_and(|accepted| accepted.contains("text/html")) {
        return Err(HttpError::NotFound);
    }
    Ok(found_at(HeaderValue::from_static("console/")))
}

/// Redirects from the address of a dashboard in InfluxDB 2.x to its page in the console. A migration keeps the ids.
///
/// # Errors
/// When the console is turned off, or the path is not that of a dashboard.
pub fn follow_bookmark(path: &str, is_enabled: bool) -> Result<HttpResponse, HttpError> {
    let segments: Vec<&str> = path.split('/').collect();
    let id = match segments.as_slice() {
        ["", "orgs", _, "dashboards", id] if is_enabled => ResourceId::parse(id),
        _ => None,
    };
    let id = id.ok_or(HttpError::NotFound)?;

    let location = HeaderValue::try_from(format!("../../../console/#/dashboards?id={id}"));
    Ok(found_at(location.map_err(|_| HttpError::Internal)?))
}

/// The location must be relative, so that it works behind a proxy with a prefix.
fn found_at(location: HeaderValue) -> HttpResponse {
    let mut response = Response::new(ResponseBody::empty());
    *response.status_mut() = StatusCode::FOUND;
    response.headers_mut().insert(LOCATION, location);
    response
}
