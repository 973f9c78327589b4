//! The CORS headers that let web pages from other origins access the server.

use hyper::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, HeaderMap, HeaderValue,
};

/// Adds the CORS headers for a request that has passed the origin check. The custom header that the console sends must
/// never be listed as allowed, because the origin check treats it as proof of a same-origin request.
pub fn allow_origin(origin: HeaderValue, headers: &mut HeaderMap) {
    const METHODS: &str = "DELETE, GET, OPTIONS, POST, PUT";
    const HEADERS: &str = "Accept, Accept-Encoding, Authorization, Content-Length, Content-Type, X-CSRF-Token, X-HTTP-Method-Override";
    const EXPOSED_HEADERS: &str = "Date, X-InfluxDB-Version, X-InfluxDB-Build";
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    for (name, value) in [
        (ACCESS_CONTROL_ALLOW_METHODS, METHODS),
        (ACCESS_CONTROL_ALLOW_HEADERS, HEADERS),
        (ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED_HEADERS),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// Widens the answer to a preflight to what the routes and the libraries of InfluxDB 2.x need.
pub fn allow_v2_requests(headers: &mut HeaderMap) {
    const METHODS: &str = "DELETE, GET, OPTIONS, PATCH, POST, PUT";
    const HEADERS: &str = "Accept, Accept-Encoding, Authorization, Content-Encoding, Content-Length, Content-Type, User-Agent, X-CSRF-Token, X-HTTP-Method-Override";
    for (name, value) in [
        (ACCESS_CONTROL_ALLOW_METHODS, METHODS),
        (ACCESS_CONTROL_ALLOW_HEADERS, HEADERS),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
}
