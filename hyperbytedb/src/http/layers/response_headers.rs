//! Adds the headers of `server.response_headers` to every response.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::Response;
use hyper::header::{HeaderName, HeaderValue};
use tower::ServiceExt;

use crate::http::service::{BoxedBody, HttpService};

/// The configured headers.
pub struct ResponseHeaders(Arc<[(HeaderName, HeaderValue)]>);

impl ResponseHeaders {
    /// # Errors
    /// When a name or value is invalid.
    pub fn new(headers: &BTreeMap<String, String>) -> Result<Self, hyper::http::Error> {
        let headers = headers.iter().map(|(name, value)| {
            let value = HeaderValue::from_bytes(value.as_bytes())?;
            Ok((HeaderName::from_bytes(name.as_bytes())?, value))
        });
        headers.collect::<Result<_, _>>().map(Self)
    }

    /// Returns a service that adds the headers, or `inner` itself if there are none. A header that a response already
    /// has keeps its value, because clients rely on the content type and the console on its security policy.
    #[must_use]
    pub fn wrap(&self, inner: HttpService) -> HttpService {
        if self.0.is_empty() {
            return inner;
        }
        let headers = self.0.clone();
        HttpService::new(
            inner.map_response(move |mut response: Response<BoxedBody>| {
                for (name, value) in headers.iter() {
                    let entry = response.headers_mut().entry(name);
                    entry.or_insert_with(|| value.clone());
                }
                response
            }),
        )
    }
}
