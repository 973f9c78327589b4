//! Sheds load: refuses requests that would wait for too long. An early refusal is better than a late response, and
//! waiting requests use memory.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use hyper::Request;
use metrics::gauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tower::{BoxError, Layer, Service, ServiceExt};

use super::{Classify, FinishFuture, FinishResponse, PerClass, StagedFuture, names};

/// The node is already at its limit of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the server is overloaded (server.max_concurrent_requests); try again")]
pub struct Overloaded;

/// The concurrency limits for each request class.
#[derive(Debug, Clone, Copy)]
pub struct ShedLimits {
    /// The maximum number of running requests.
    pub running_max: usize,
    /// The maximum number of waiting requests.
    pub waiting_max: usize,
    /// The longest time that a request waits.
    pub wait_timeout: Duration,
}

#[derive(Debug)]
struct ConcurrencyLimiter {
    running: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    wait_timeout: Duration,
}

impl ConcurrencyLimiter {
    fn new(limits: ShedLimits) -> Self {
        Self {
            running: Arc::new(Semaphore::new(limits.running_max)),
            waiting: Arc::new(Semaphore::new(limits.waiting_max)),
            wait_timeout: limits.wait_timeout,
        }
    }

    fn try_acquire(&self) -> Option<OwnedSemaphorePermit> {
        self.running.clone().try_acquire_owned().ok()
    }

    async fn acquire(&self) -> Result<OwnedSemaphorePermit, Overloaded> {
        if let Some(permit) = self.try_acquire() {
            return Ok(permit);
        }
        let _waiting = self.waiting.try_acquire().map_err(|_| Overloaded)?;
        let _gauge_guard = WaitingGaugeGuard::new();
        let permit =
            tokio::time::timeout(self.wait_timeout, self.running.clone().acquire_owned()).await;
        permit.map_err(|_| Overloaded)?.map_err(|_| Overloaded)
    }
}

/// Counts one waiting request in the gauge.
struct WaitingGaugeGuard;

impl WaitingGaugeGuard {
    fn new() -> Self {
        gauge!(names::HTTP_WAITING).increment(1.0);
        Self
    }
}

impl Drop for WaitingGaugeGuard {
    fn drop(&mut self) {
        gauge!(names::HTTP_WAITING).decrement(1.0);
    }
}

/// Wraps services in [`Shed`].
#[derive(Clone)]
pub struct ShedLayer {
    classify: Classify,
    limiters: Arc<PerClass<ConcurrencyLimiter>>,
}

impl ShedLayer {
    /// Applies the same limits to each class that has limits.
    #[must_use]
    pub fn new(limits: ShedLimits, classify: Classify) -> Self {
        gauge!(names::HTTP_REQUESTS_LIMIT).set(limits.running_max as f64);
        Self {
            classify,
            limiters: Arc::new(PerClass::new(|| ConcurrencyLimiter::new(limits))),
        }
    }
}

impl<S> Layer<S> for ShedLayer {
    type Service = Shed<S>;

    fn layer(&self, inner: S) -> Shed<S> {
        Shed {
            inner,
            settings: self.clone(),
        }
    }
}

/// See [`ShedLayer`].
#[derive(Clone)]
pub struct Shed<S> {
    inner: S,
    settings: ShedLayer,
}

impl<S, B> Service<Request<B>> for Shed<S>
where
    S: Service<Request<B>> + Clone + Send + 'static,
    S::Response: Send + 'static,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: Send + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future =
        StagedFuture<FinishFuture<S::Future, ReleasePermit>, Result<S::Response, BoxError>>;

    /// Always reports ready. If requests waited here, the limits on waiting would not apply to them.
    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let class = (self.settings.classify)(request.uri().path(), request.headers());
        let limiter = self.settings.limiters.get(class);
        let mut permit = limiter.and_then(ConcurrencyLimiter::try_acquire);
        let is_admitted = limiter.is_none() || permit.is_some();
        if is_admitted {
            match self
                .inner
                .poll_ready(&mut Context::from_waker(Waker::noop()))
            {
                Poll::Ready(Ok(())) => {
                    let response = self.inner.call(request);
                    return StagedFuture::called(FinishFuture::new(
                        response,
                        ReleasePermit(permit),
                    ));
                }
                Poll::Ready(Err(error)) => return StagedFuture::refused(Err(error.into())),
                Poll::Pending => {}
            }
        }
        let mut inner = self.inner.clone();
        let limiters = self.settings.limiters.clone();
        StagedFuture::waiting(async move {
            if !is_admitted && let Some(limiter) = limiters.get(class) {
                permit = Some(limiter.acquire().await.map_err(|error| Err(error.into()))?);
            }
            let inner = inner.ready().await.map_err(|error| Err(error.into()))?;
            Ok(FinishFuture::new(
                inner.call(request),
                ReleasePermit(permit),
            ))
        })
    }
}

/// Holds the permit of a running request, unless its class has no limit.
#[derive(Debug)]
pub struct ReleasePermit(Option<OwnedSemaphorePermit>);

impl<T, E: Into<BoxError>> FinishResponse<Result<T, E>> for ReleasePermit {
    type Output = Result<T, BoxError>;

    fn finish(self, result: Result<T, E>) -> Self::Output {
        drop(self.0);
        result.map_err(Into::into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::RequestClass;
    use std::convert::Infallible;
    use std::pin::Pin;
    use tokio::sync::mpsc;

    const CLASSIFY: Classify = |path, _| match path {
        "/ping" => RequestClass::Probe,
        "/write" => RequestClass::Write,
        _ => RequestClass::Other,
    };

    /// A service whose requests run until the test releases them one by one.
    fn gated_service() -> (
        mpsc::UnboundedReceiver<String>,
        Arc<Semaphore>,
        impl Service<Request<()>, Response = (), Error = Infallible, Future: Send + 'static>
        + Clone
        + Send
        + 'static,
    ) {
        let (started_sender, started) = mpsc::unbounded_channel();
        let gate = Arc::new(Semaphore::new(0));
        let service_gate = gate.clone();
        let service = tower::service_fn(move |request: Request<()>| {
            let _sent = started_sender.send(request.uri().path().to_string());
            let gate = service_gate.clone();
            async move {
                if let Ok(permit) = gate.acquire().await {
                    permit.forget();
                }
                Ok::<_, Infallible>(())
            }
        });
        (started, gate, service)
    }

    fn request(path: &str) -> Request<()> {
        Request::get(path).body(()).unwrap()
    }

    fn limits(wait_timeout: Duration) -> ShedLimits {
        ShedLimits {
            running_max: 1,
            waiting_max: 1,
            wait_timeout,
        }
    }

    #[tokio::test]
    async fn request_beyond_running_and_waiting_limits_is_rejected() {
        let (mut started, gate, inner) = gated_service();
        let mut service = ShedLayer::new(limits(Duration::from_secs(60)), CLASSIFY).layer(inner);
        let first = tokio::spawn(service.call(request("/write")));
        assert_eq!(started.recv().await.unwrap(), "/write");
        let mut second = std::pin::pin!(service.call(request("/write")));
        assert!(poll_once(second.as_mut()).await.is_none());
        let third = service.call(request("/write")).await.unwrap_err();
        assert!(third.is::<Overloaded>());
        assert!(started.try_recv().is_err());
        gate.add_permits(2);
        first.await.unwrap().unwrap();
        second.await.unwrap();
    }

    #[tokio::test]
    async fn queued_request_times_out() {
        let (mut started, _gate, inner) = gated_service();
        let mut service = ShedLayer::new(limits(Duration::from_millis(1)), CLASSIFY).layer(inner);
        let _first = tokio::spawn(service.call(request("/query")));
        started.recv().await.unwrap();
        let second = service.call(request("/query")).await.unwrap_err();
        assert!(second.is::<Overloaded>());
    }

    #[tokio::test]
    async fn classes_have_separate_limits_and_probes_are_exempt() {
        let (mut started, gate, inner) = gated_service();
        let mut service = ShedLayer::new(limits(Duration::ZERO), CLASSIFY).layer(inner);
        let mut running = Vec::new();
        for path in ["/query", "/write", "/ping", "/ping", "/ping"] {
            running.push(tokio::spawn(service.call(request(path))));
            assert_eq!(started.recv().await.unwrap(), path);
        }
        assert!(service.call(request("/write")).await.is_err());
        gate.add_permits(running.len());
        for request in running {
            request.await.unwrap().unwrap();
        }
    }

    #[tokio::test]
    async fn cancelled_request_releases_permit() {
        let (mut started, gate, inner) = gated_service();
        let mut service = ShedLayer::new(limits(Duration::ZERO), CLASSIFY).layer(inner);
        let mut first = Box::pin(service.call(request("/write")));
        assert!(poll_once(first.as_mut()).await.is_none());
        started.recv().await.unwrap();
        drop(first);
        gate.add_permits(1);
        service.call(request("/write")).await.unwrap();
    }

    #[tokio::test]
    async fn inner_service_is_called_only_when_ready() {
        /// Fails if it is called before `poll_ready` returned ready.
        #[derive(Clone)]
        struct StrictService {
            poll_count: usize,
            ready: bool,
        }

        impl Service<Request<()>> for StrictService {
            type Response = ();
            type Error = BoxError;
            type Future = std::future::Ready<Result<(), BoxError>>;

            fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
                self.poll_count += 1;
                if self.poll_count < 3 {
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
                self.ready = true;
                Poll::Ready(Ok(()))
            }

            fn call(&mut self, _request: Request<()>) -> Self::Future {
                let ready = std::mem::take(&mut self.ready);
                std::future::ready(ready.then_some(()).ok_or_else(|| "not ready".into()))
            }
        }

        let inner = StrictService {
            poll_count: 0,
            ready: false,
        };
        let mut service = ShedLayer::new(limits(Duration::ZERO), CLASSIFY).layer(inner);
        for path in ["/write", "/ping"] {
            service.call(request(path)).await.unwrap();
        }
    }

    /// Polls a future once and returns its output if it is ready.
    async fn poll_once<F: Future>(mut future: Pin<&mut F>) -> Option<F::Output> {
        std::future::poll_fn(|context| {
            Poll::Ready(match future.as_mut().poll(context) {
                Poll::Ready(output) => Some(output),
                Poll::Pending => None,
            })
        })
        .await
    }
}
