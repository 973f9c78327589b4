//! Converts the errors of layers to responses.

use std::convert::Infallible;
use std::task::{Context, Poll};

use http_server::layers::{
    Finish, Finished, OutcomeUnknown, Overloaded, RateLimited, ReceiveError,
};
use hyper::header::{ACCEPT, CONNECTION, HeaderValue, ORIGIN};
use hyper::{Request, Uri, Version};
use tower::{BoxError, Layer, Service};

use crate::http::common::cors;
use crate::http::common::error::HttpError;
use crate::http::common::format::Format;
use crate::http::common::response::Answer;

/// Wraps services in [`Rescue`].
#[derive(Debug, Clone, Copy)]
pub struct RescueLayer;

impl<S> Layer<S> for RescueLayer {
    type Service = Rescue<S>;

    fn layer(&self, inner: S) -> Rescue<S> {
        Rescue { inner }
    }
}

/// See [`RescueLayer`].
#[derive(Debug, Clone)]
pub struct Rescue<S> {
    inner: S,
}

/// Returns true if the client requested formatted JSON.
fn asks_pretty(uri: &Uri) -> bool {
    // If the query string exceeds 64 KiB, it is empty here. Such clients do not ask for formatted JSON.
    let query = uri.query().unwrap_or_default();
    url::form_urlencoded::parse(query.as_bytes())
        .any(|(name, value)| name == "pretty" && value == "true")
}

impl<S, B> Service<Request<B>> for Rescue<S>
where
    S: Service<Request<B>, Response = Answer>,
    S::Error: Into<BoxError>,
{
    type Response = Answer;
    type Error = Infallible;
    type Future = Finished<S::Future, Asked>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // The call returns the same error again, and then there is a request to respond to.
        self.inner.poll_ready(context).map(|_| Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let headers = request.headers();
        let asked = Asked {
            accept: headers.get(ACCEPT).cloned(),
            uri: request.uri().clone(),
            in_order: request.version() <= Version::HTTP_11,
            origin: headers.get(ORIGIN).cloned(),
        };
        Finished::new(self.inner.call(request), asked)
    }
}

/// The parts of a request that determine the form of an error response.
#[derive(Debug)]
pub struct Asked {
    accept: Option<HeaderValue>,
    uri: Uri,
    /// False for HTTP/2, which has no header to close a connection and needs none: later data belongs to another
    /// stream.
    in_order: bool,
    origin: Option<HeaderValue>,
}

impl<E: Into<BoxError>> Finish<Result<Answer, E>> for Asked {
    type Output = Result<Answer, Infallible>;

    fn finish(self, answered: Result<Answer, E>) -> Self::Output {
        let error = match answered {
            Ok(answer) => return Ok(answer),
            Err(error) => HttpError::of_layer(error.into()),
        };
        let format = Format::accepted(self.accept.as_ref(), asks_pretty(&self.uri));
        let mut answer = error.answer(format);
        if self.in_order && matches!(error, HttpError::Receive(ReceiveError::Slow)) {
            // Later data is the rest of this body, not another request.
            let close = HeaderValue::from_static("close");
            answer.headers_mut().insert(CONNECTION, close);
        }
        if let Some(origin) = self.origin {
            cors::allow(origin, answer.headers_mut());
        }
        Ok(answer)
    }
}

impl HttpError {
    /// Converts the error of a layer.
    fn of_layer(error: BoxError) -> HttpError {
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
        tracing::error!(%error, "request failed with an unexpected error");
        HttpError::Broken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    async fn answer(error: impl Into<BoxError>) -> Answer {
        let mut error = Some(error.into());
        let inner = tower::service_fn(move |_request: Request<()>| {
            std::future::ready(Err::<Answer, BoxError>(error.take().unwrap()))
        });
        let mut service = RescueLayer.layer(inner);
        service.call(Request::new(())).await.unwrap()
    }

    #[tokio::test]
    async fn what_can_succeed_later_is_503_in_json_with_a_time_to_try_again() {
        let retry_after = Duration::from_secs(7);
        let errors: [(BoxError, &str); 5] = [
            (Overloaded.into(), "1"),
            (RateLimited { retry_after }.into(), "7"),
            (OutcomeUnknown(retry_after).into(), "1"),
            (ReceiveError::NoRoom.into(), "1"),
            (ReceiveError::Slow.into(), "1"),
        ];
        for (error, after) in errors {
            let text = error.to_string();
            let answer = answer(error).await;
            assert_eq!(answer.status(), 503, "{text}");
            assert_eq!(answer.headers()["content-type"], "application/json");
            assert_eq!(answer.headers()["retry-after"], after, "{text}");
            assert_eq!(answer.headers()["x-influxdb-error"], text);
        }
    }

    #[tokio::test]
    async fn a_body_that_can_never_be_taken_is_4xx() {
        assert_eq!(answer(ReceiveError::TooLarge).await.status(), 413);
        let broken = ReceiveError::Broken("x".into());
        assert_eq!(answer(broken).await.status(), 400);
        assert_eq!(answer("anything else").await.status(), 500);
    }
}
