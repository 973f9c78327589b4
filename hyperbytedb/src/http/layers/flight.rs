//! Tells the clients of InfluxDB 3, which query through Arrow Flight, what to use instead.

use hyper::Response;
use hyper::header::{CONTENT_TYPE, HeaderValue};

use crate::http::common::response::{HttpResponse, ResponseBody};

const SERVICE_PATH: &str = "/arrow.flight.protocol.FlightService/";
/// gRPC's status `UNIMPLEMENTED`.
const UNIMPLEMENTED: &str = "12";
const MESSAGE: &str = "HyperbyteDB does not support the queries of InfluxDB 3 (Arrow Flight). \
    Send SQL to /api/v1/sql, or InfluxQL to /query";

/// The answer to a call of Flight; `None` for any other path. A client of gRPC shows no body, so the error is in the
/// headers of an empty response.
pub fn refusal(path: &str) -> Option<HttpResponse> {
    if !path.starts_with(SERVICE_PATH) {
        return None;
    }

    let mut response = Response::new(ResponseBody::empty());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert("grpc-status", HeaderValue::from_static(UNIMPLEMENTED));
    headers.insert("grpc-message", HeaderValue::from_static(MESSAGE));
    Some(response)
}
