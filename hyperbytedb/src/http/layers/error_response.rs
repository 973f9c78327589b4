//! Converts the errors of layers to responses.

use std::convert::Infallible;
use std::task::{Context, Poll};

use http_server::layers::{
    FinishFuture, FinishResponse, OutcomeUnknown, Overloaded, RateLimited, ReceiveError,
    has_password_dialog,
};
use hyper::header::{ACCEPT, CONNECTION, HeaderValue, ORIGIN, WWW_AUTHENTICATE};
use hyper::{Request, Uri, Version};
use tower::{BoxError, Layer, Service};

use crate::http::common::cors;
use crate::http::common::error::{HttpError, PeersOnly, Starting};
use crate::http::common::format::ResponseFormat;
use crate::http::common::response::HttpResponse;
use crate::http::v1::remote_write;
use crate::http::v2::errors::V2ErrorForm;
use crate::http::{iceberg_catalog, promql};

/// Wraps services in [`HandleError`].
#[derive(Debug, Clone, Copy, Default)]
pub struct HandleErrorLayer {
    /// Whether the node takes the place of an InfluxDB 2.x.
    pub replaces_v2: bool,
}

impl<S> Layer<S> for HandleErrorLayer {
    type Service = HandleError<S>;

    fn layer(&self, inner: S) -> HandleError<S> {
        HandleError {
            inner,
            replaces_v2: self.replaces_v2,
        }
    }
}

/// See [`HandleErrorLayer`].
#[derive(Debug, Clone)]
pub struct HandleError<S> {
    inner: S,
    replaces_v2: bool,
}

/// Returns true if the client requested indented JSON.
fn is_pretty_requested(uri: &Uri) -> bool {
    // A query string over 64 KiB appears empty here. Clients that send such a long one do not request indented JSON.
    let query = uri.query().unwrap_or_default();
    url::form_urlencoded::parse(query.as_bytes())
        .any(|(name, value)| name == "pretty" && value == "true")
}

impl<S, B> Service<Request<B>> for HandleError<S>
where
    S: Service<Request<B>, Response = HttpResponse>,
    S::Error: Into<BoxError>,
{
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = FinishFuture<S::Future, ErrorContext>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Ignore errors here. `call` gets the same error again and can turn it into a response to its request.
        self.inner.poll_ready(context).map(|_| Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let headers = request.headers();
        let context = ErrorContext {
            accept: headers.get(ACCEPT).cloned(),
            uri: request.uri().clone(),
            is_http1: request.version() <= Version::HTTP_11,
            origin: headers.get(ORIGIN).cloned(),
            has_password_dialog: has_password_dialog(headers),
            expects_counts: remote_write::expects_counts(&request),
            v2_form: V2ErrorForm::of(&request),
            replaces_v2: self.replaces_v2,
        };
        FinishFuture::new(self.inner.call(request), context)
    }
}

/// The parts of a request that determine the form of an error response.
#[derive(Debug)]
pub struct ErrorContext {
    accept: Option<HeaderValue>,
    uri: Uri,
    /// False for HTTP/2, which has no `Connection: close` header. It needs none, because the rest of an unread body
    /// cannot be mistaken for the next request, which uses another stream.
    is_http1: bool,
    origin: Option<HeaderValue>,
    /// True for a browser. It gets no challenge, because it would add the password to the requests of foreign pages.
    has_password_dialog: bool,
    /// True for remote write 2.0, whose responses say how much was written even if a layer has rejected the request.
    expects_counts: bool,
    v2_form: Option<V2ErrorForm>,
    replaces_v2: bool,
}

impl<E: Into<BoxError>> FinishResponse<Result<HttpResponse, E>> for ErrorContext {
    type Output = Result<HttpResponse, Infallible>;

    fn finish(self, result: Result<HttpResponse, E>) -> Self::Output {
        let mut response =
            result.unwrap_or_else(|error| match HttpError::from_layer_error(error.into()) {
                // InfluxDB 2.x has no such limit, so its users must learn of it. Those of 1.x get the text that they know.
                HttpError::Receive(ReceiveError::TooLarge)
                    if self.replaces_v2 || self.v2_form.is_some() =>
                {
                    self.to_response(&HttpError::BodyOverSetting("server.max_body_size_bytes"))
                }
                error => self.to_response(&error),
            });
        iceberg_catalog::rewrite_error(&self.uri, &mut response);
        promql::rewrite_error(&self.uri, &mut response);
        if let Some(form) = self.v2_form {
            form.rewrite(self.uri.path(), &mut response);
        }
        if self.has_password_dialog {
            response.headers_mut().remove(WWW_AUTHENTICATE);
        }
        if self.expects_counts {
            remote_write::complete_counts(response.headers_mut());
        }
        Ok(response)
    }
}

impl ErrorContext {
    fn to_response(&self, error: &HttpError) -> HttpResponse {
        let format =
            ResponseFormat::from_accept(self.accept.as_ref(), is_pretty_requested(&self.uri));
        let mut response = error.to_response(format);
        if self.is_http1 && matches!(error, HttpError::Receive(ReceiveError::Timeout)) {
            // Close the connection, because any data that arrives later is the rest of this body, not a new request.
            let close = HeaderValue::from_static("close");
            response.headers_mut().insert(CONNECTION, close);
        }
        if let Some(origin) = &self.origin {
            cors::allow_origin(origin.clone(), response.headers_mut());
        }
        response
    }
}

impl HttpError {
    /// Converts the error of a layer.
    fn from_layer_error(error: BoxError) -> HttpError {
        let error = match error.downcast::<ReceiveError>() {
            Ok(error) => return HttpError::Receive(*error),
            Err(error) => error,
        };
        if let Some(error) = error.downcast_ref::<RateLimited>() {
            return HttpError::RateLimited(*error);
        }
        if let Some(error) = error.downcast_ref::<Overloaded>() {
            return HttpError::Overloaded(*error);
        }
        if let Some(error) = error.downcast_ref::<OutcomeUnknown>() {
            return HttpError::OutcomeUnknown(*error);
        }
        if let Some(error) = error.downcast_ref::<Starting>() {
            return HttpError::Starting(error.clone());
        }
        if let Some(error) = error.downcast_ref::<PeersOnly>() {
            return HttpError::PeersOnly(*error);
        }
        tracing::error!(%error, "request failed with an unexpected error");
        HttpError::Internal
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    async fn response_for(error: impl Into<BoxError>) -> HttpResponse {
        let mut error = Some(error.into());
        let inner = tower::service_fn(move |_request: Request<()>| {
            std::future::ready(Err::<HttpResponse, BoxError>(error.take().unwrap()))
        });
        let mut service = HandleErrorLayer::default().layer(inner);
        service.call(Request::new(())).await.unwrap()
    }

    #[tokio::test]
    async fn retryable_errors_are_503_json_with_retry_after() {
        let retry_after = Duration::from_secs(7);
        let errors: [(BoxError, &str); 5] = [
            (Overloaded.into(), "1"),
            (RateLimited { retry_after }.into(), "7"),
            (OutcomeUnknown(retry_after).into(), "1"),
            (ReceiveError::MemoryLimit.into(), "1"),
            (ReceiveError::Timeout.into(), "1"),
        ];
        for (error, expected_delay) in errors {
            let message = error.to_string();
            let response = response_for(error).await;
            assert_eq!(response.status(), 503, "{message}");
            assert_eq!(response.headers()["content-type"], "application/json");
            assert_eq!(
                response.headers()["retry-after"],
                expected_delay,
                "{message}"
            );
            assert_eq!(response.headers()["x-influxdb-error"], message);
        }
    }

    #[tokio::test]
    async fn permanent_body_errors_are_4xx() {
        assert_eq!(response_for(ReceiveError::TooLarge).await.status(), 413);
        let interrupted = ReceiveError::ReadFailed("x".into());
        assert_eq!(response_for(interrupted).await.status(), 400);
        assert_eq!(response_for("anything else").await.status(), 500);
    }
}
