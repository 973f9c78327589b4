//! Assigns an id to every request and adds InfluxDB's headers to every response.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use hyper::{Request, Response};
use tower::{Layer, Service};

use super::{FinishFuture, FinishResponse, RequestId, query_string};

/// The version reported to clients. They choose a protocol by testing it for the prefix `1.`.
pub const VERSION: &str = concat!("1.12.4-hyperbytedb.", env!("CARGO_PKG_VERSION"));
/// The version reported to clients of InfluxDB 2.x, some of which test it for the prefix `v2.`.
pub const V2_VERSION: &str = concat!("v2.7.12-hyperbytedb.", env!("CARGO_PKG_VERSION"));
/// The longest id that is accepted from a client.
const MAX_ID_BYTES: usize = 128;

const REQUEST_ID: HeaderName = HeaderName::from_static("request-id");
const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// The header with the version. A route may set it itself.
pub const X_VERSION: HeaderName = HeaderName::from_static("x-influxdb-version");
const X_BUILD: HeaderName = HeaderName::from_static("x-influxdb-build");

/// The number of headers added to every response.
const ADDED_HEADER_COUNT: usize = 4;

/// Returns the version for a request with this query string and these headers.
type ChooseVersion = fn(&str, &HeaderMap) -> &'static str;

/// Wraps services in [`Identify`].
#[derive(Debug, Clone, Copy)]
pub struct IdentifyLayer {
    choose_version: ChooseVersion,
}

impl IdentifyLayer {
    /// `choose_version` gets the query string and the headers of each request.
    #[must_use]
    pub fn new(choose_version: ChooseVersion) -> Self {
        Self { choose_version }
    }
}

impl<S> Layer<S> for IdentifyLayer {
    type Service = Identify<S>;

    fn layer(&self, inner: S) -> Identify<S> {
        Identify {
            inner,
            choose_version: self.choose_version,
        }
    }
}

/// See [`IdentifyLayer`].
#[derive(Debug, Clone)]
pub struct Identify<S> {
    inner: S,
    choose_version: ChooseVersion,
}

impl<S, In, Out> Service<Request<In>> for Identify<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = FinishFuture<S::Future, AddHeaders>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<In>) -> Self::Future {
        let id = client_request_id(request.headers()).unwrap_or_else(generate_request_id);
        request.extensions_mut().insert(RequestId(id.clone()));

        let query = query_string(request.uri(), request.extensions());
        let version = (self.choose_version)(query, request.headers());
        FinishFuture::new(self.inner.call(request), AddHeaders { id, version })
    }
}

/// Adds the headers, including the request's id and its version, to a response.
#[derive(Debug)]
pub struct AddHeaders {
    id: Arc<str>,
    version: &'static str,
}

impl<Out, E> FinishResponse<Result<Response<Out>, E>> for AddHeaders {
    type Output = Result<Response<Out>, E>;

    fn finish(self, result: Self::Output) -> Self::Output {
        let mut response = result?;
        add_headers(response.headers_mut(), self.id, self.version);
        Ok(response)
    }
}

/// The client's own id, if it is safe to use in a header and in logs.
fn client_request_id(headers: &HeaderMap) -> Option<Arc<str>> {
    let value = headers
        .get(X_REQUEST_ID)
        .or_else(|| headers.get(REQUEST_ID))?;
    let text = value.to_str().ok()?;
    (!text.is_empty() && text.len() <= MAX_ID_BYTES).then(|| Arc::from(text))
}

fn generate_request_id() -> Arc<str> {
    let mut text = uuid::Uuid::encode_buffer();
    Arc::from(&*uuid::Uuid::new_v4().hyphenated().encode_lower(&mut text))
}

fn add_headers(headers: &mut HeaderMap, id: Arc<str>, version: &'static str) {
    // Reserve space for all added headers at once. Most responses already have enough capacity.
    headers.reserve(ADDED_HEADER_COUNT);
    if let Ok(id) = HeaderValue::from_maybe_shared(Bytes::from_owner(Arc::<[u8]>::from(id))) {
        headers.insert(REQUEST_ID, id.clone());
        headers.insert(X_REQUEST_ID, id);
    }
    headers
        .entry(X_VERSION)
        .or_insert(HeaderValue::from_static(version));
    headers.insert(X_BUILD, HeaderValue::from_static("OSS"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_request_id_is_kept_unless_missing_or_too_long() {
        let mut headers = HeaderMap::new();
        assert_eq!(client_request_id(&headers), None);
        headers.insert(X_REQUEST_ID, HeaderValue::from_static("abc"));
        assert_eq!(client_request_id(&headers).as_deref(), Some("abc"));
        headers.insert(
            X_REQUEST_ID,
            HeaderValue::from_str(&"x".repeat(200)).unwrap(),
        );
        assert_eq!(client_request_id(&headers), None);
    }

    #[tokio::test]
    async fn every_response_has_version_and_request_id() {
        let inner = tower::service_fn(|request: Request<()>| async move {
            let request_id = request
                .extensions()
                .get::<RequestId>()
                .map(|id| id.0.clone());
            assert_eq!(request_id.as_deref(), Some("mine"));
            Ok::<_, std::convert::Infallible>(Response::new(()))
        });
        let mut service = IdentifyLayer::new(|_, _| VERSION).layer(inner);
        let request = Request::builder()
            .header("x-request-id", "mine")
            .body(())
            .unwrap();
        let response = service.call(request).await.unwrap();
        assert_eq!(response.headers()["request-id"], "mine");
        assert!(
            response.headers()["x-influxdb-version"]
                .to_str()
                .unwrap()
                .starts_with("1.12.4-")
        );
    }
}
