//! Gives the responses of the middleware stack the form that ClickHouse's clients expect.

use bytes::Bytes;
use clickhouse_http::{DISPLAY_NAME, Exception, frames, header};
use http_body_util::{BodyExt, Full};
use hyper::header::{
    CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};

use crate::http::common::error::{ERROR_MESSAGE_HEADER, ErrorMessage};
use crate::http::service::BoxedBody;

/// The header in which the layers receive and return the id of a request.
pub const REQUEST_ID: &str = "x-request-id";
const INFLUXDB_HEADERS: [&str; 3] = [
    ERROR_MESSAGE_HEADER,
    "x-influxdb-version",
    "x-influxdb-build",
];

pub fn rewrite_ping(response: &mut Response<BoxedBody>) {
    *response.status_mut() = StatusCode::OK;
    replace_body(response, b"Ok.\n".to_vec());
}

/// Replaces the body of an error. The response of a failed statement has its [`Exception`] as an extension.
pub fn rewrite_error(response: &mut Response<BoxedBody>, compresses: bool) {
    let status = response.status();
    let exception = response.extensions_mut().remove::<Exception>();
    let exception = exception.unwrap_or_else(|| {
        Exception::from_status(status, error_message(status, response.extensions().get()))
    });
    let mut body = format!("{exception}\n").into_bytes();
    // ClickHouse reports these two before it sets up compression, and its Java client relies on that.
    if compresses && !matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
        body = frames::compress(&body);
    }
    replace_body(response, body);
    let headers = response.headers_mut();
    headers.insert(header::EXCEPTION_CODE, exception.code.into());
    if let Some(challenge) = headers.get_mut(WWW_AUTHENTICATE) {
        *challenge = HeaderValue::from_static("Basic realm=\"HyperbyteDB\"");
    }
}

fn error_message(status: StatusCode, message: Option<&ErrorMessage>) -> String {
    match (message, status) {
        (Some(message), _) => message.0.clone(),
        (None, StatusCode::NOT_FOUND) => {
            "this port serves only ClickHouse's HTTP interface, at / and /ping. \
             The InfluxDB API is on the node's main port"
                .to_string()
        }
        (None, status) => status.to_string(),
    }
}

/// Replaces the headers that identify InfluxDB with those that identify ClickHouse.
pub fn rewrite_server_headers(headers: &mut HeaderMap) {
    for name in INFLUXDB_HEADERS {
        headers.remove(name);
    }
    if let Some(id) = headers.get(REQUEST_ID).cloned() {
        headers.insert(header::QUERY_ID, id);
    }
    headers.insert(header::DISPLAY_NAME, HeaderValue::from_static(DISPLAY_NAME));
    // A link can make a statement return any bytes, which a browser must not take for a page.
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
}

fn replace_body(response: &mut Response<BoxedBody>, body: Vec<u8>) {
    let headers = response.headers_mut();
    headers.remove(CONTENT_LENGTH);
    headers.insert(
        CONTENT_TYPE,
        HeaderValue::from_static("text/plain; charset=UTF-8"),
    );
    *response.body_mut() = Full::new(Bytes::from(body))
        .map_err(Into::into)
        .boxed_unsync();
}
