//! Bounds the time that a client waits for a write. The write itself continues after the timeout, because aborting it
//! could leave it half done.

use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::TryFutureExt;
use futures_util::future::{Either, ErrInto};
use hyper::Request;
use tokio::time::error::Elapsed;
use tower::{BoxError, Layer, Service};
use tracing::Instrument;

use super::{Classify, FinishFuture, FinishResponse, RequestClass};
use crate::detach::DetachOnDrop;

/// The response took too long; the write may still succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "timeout: no response within {} s (server.request_timeout_secs); the outcome is unknown: the points may or may not have been stored. It is safe to send them again", .0.as_secs_f64()
)]
pub struct OutcomeUnknown(pub Duration);

/// Wraps services in [`Timeout`].
#[derive(Clone)]
pub struct TimeoutLayer {
    limit: Option<Duration>,
    classify: Classify,
}

impl TimeoutLayer {
    /// Responds to writes within `limit`, if it is set. Other requests are unaffected: queries have their own timeout,
    /// which cancels them.
    #[must_use]
    pub fn new(limit: Option<Duration>, classify: Classify) -> Self {
        Self { limit, classify }
    }
}

impl<S> Layer<S> for TimeoutLayer {
    type Service = Timeout<S>;

    fn layer(&self, inner: S) -> Timeout<S> {
        Timeout {
            inner,
            settings: self.clone(),
        }
    }
}

/// See [`TimeoutLayer`].
#[derive(Clone)]
pub struct Timeout<S> {
    inner: S,
    settings: TimeoutLayer,
}

/// The response to a write, which runs to completion whether or not its time is limited.
type WriteFuture<T> =
    Either<FinishFuture<tokio::time::Timeout<DetachOnDrop<T>>, ReportTimeout>, DetachOnDrop<T>>;

impl<S, B> Service<Request<B>> for Timeout<S>
where
    S: Service<Request<B>>,
    S::Response: Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Either<ErrInto<S::Future, BoxError>, WriteFuture<Result<S::Response, BoxError>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let class = (self.settings.classify)(request.uri().path(), request.headers());
        let response = self.inner.call(request).err_into();
        match (self.settings.limit, class) {
            (Some(limit), RequestClass::Write) => {
                let response = DetachOnDrop::new(response.in_current_span());
                let response = tokio::time::timeout(limit, response);
                Either::Right(Either::Left(FinishFuture::new(
                    response,
                    ReportTimeout(limit),
                )))
            }
            // The sending peer has its own timeout. Even if that expires, a write that has started runs to completion.
            (_, RequestClass::Peer) => {
                Either::Right(Either::Right(DetachOnDrop::new(response.in_current_span())))
            }
            _ => Either::Left(response),
        }
    }
}

/// Turns the expiry of this time limit into [`OutcomeUnknown`].
#[derive(Debug)]
pub struct ReportTimeout(Duration);

impl<T> FinishResponse<Result<Result<T, BoxError>, Elapsed>> for ReportTimeout {
    type Output = Result<T, BoxError>;

    fn finish(self, result: Result<Self::Output, Elapsed>) -> Self::Output {
        result.unwrap_or_else(|_elapsed| Err(OutcomeUnknown(self.0).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;
    use std::pin::Pin;
    use std::sync::Arc;
    use tokio::sync::{Notify, oneshot};

    const CLASSIFY: Classify = |path, _| match path {
        "/write" => RequestClass::Write,
        _ => RequestClass::Other,
    };

    fn request(path: &str) -> Request<()> {
        Request::get(path).body(()).unwrap()
    }

    /// A service that responds once the gate is notified, and reports when it has completed.
    #[allow(clippy::type_complexity)]
    fn gated_service(
        limit: Duration,
    ) -> (
        Timeout<impl Service<Request<()>, Response = (), Error = Infallible, Future: Send> + Clone>,
        Arc<Notify>,
        oneshot::Receiver<()>,
    ) {
        let gate = Arc::new(Notify::new());
        let (done, finished) = oneshot::channel();
        let done = Arc::new(parking_lot::Mutex::new(Some(done)));
        let inner = {
            let gate = gate.clone();
            tower::service_fn(move |_request: Request<()>| {
                let (gate, done) = (gate.clone(), done.clone());
                async move {
                    gate.notified().await;
                    if let Some(done) = done.lock().take() {
                        let _sent = done.send(());
                    }
                    Ok::<_, Infallible>(())
                }
            })
        };
        let service = TimeoutLayer::new(Some(limit), CLASSIFY).layer(inner);
        (service, gate, finished)
    }

    #[tokio::test]
    async fn timed_out_write_still_completes() {
        let (mut service, gate, finished) = gated_service(Duration::from_millis(1));
        let error = service.call(request("/write")).await.unwrap_err();
        assert!(error.to_string().contains("outcome is unknown"));
        gate.notify_one();
        finished.await.unwrap();
    }

    #[tokio::test]
    async fn write_completes_after_client_disconnects() {
        let (mut service, gate, finished) = gated_service(Duration::from_secs(60));
        let mut response = Box::pin(service.call(request("/write")));
        let polled = poll_once(response.as_mut()).await;
        assert!(polled.is_none());
        drop(response);
        gate.notify_one();
        finished.await.unwrap();
    }

    /// Polls a future once.
    async fn poll_once<F: Future + ?Sized>(mut future: Pin<&mut F>) -> Option<F::Output> {
        std::future::poll_fn(|context| {
            Poll::Ready(match future.as_mut().poll(context) {
                Poll::Ready(output) => Some(output),
                Poll::Pending => None,
            })
        })
        .await
    }

    #[tokio::test]
    async fn dropped_query_is_cancelled() {
        let (sender, receiver) = oneshot::channel::<()>();
        let sender = Arc::new(parking_lot::Mutex::new(Some(sender)));
        let inner = tower::service_fn(move |_request: Request<()>| {
            let sender = sender.lock().take();
            async move {
                std::future::pending::<()>().await;
                drop(sender);
                Ok::<_, Infallible>(())
            }
        });
        let mut service = TimeoutLayer::new(Some(Duration::ZERO), CLASSIFY).layer(inner);
        let response = service.call(request("/query"));
        drop(response);
        assert!(receiver.await.is_err());
    }
}
