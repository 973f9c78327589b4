//! Tracks running requests, so that a shutdown can report the requests it waits for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::{Method, Request, Response};
use parking_lot::Mutex;
use tower::{Layer, Service};

use super::{AttachGuard, FinishFuture, GuardedBody, RequestId};

/// The running requests, in the order of their arrival.
#[derive(Debug, Clone, Default)]
pub struct InFlightRequests(Arc<RequestRegistry>);

#[derive(Debug, Default)]
struct RequestRegistry {
    next_sequence: AtomicU64,
    running: Mutex<BTreeMap<u64, RequestRecord>>,
}

#[derive(Debug)]
struct RequestRecord {
    id: Arc<str>,
    method: Method,
    /// The path without the query string, which may contain passwords.
    path: String,
    started: Instant,
}

/// A running request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningRequest {
    pub id: String,
    pub method: String,
    /// The path without the query string, which may contain passwords.
    pub path: String,
    pub age: Duration,
}

impl InFlightRequests {
    /// The requests whose responses are not fully sent, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<RunningRequest> {
        let running = self.0.running.lock();
        let describe = |request: &RequestRecord| RunningRequest {
            id: request.id.to_string(),
            method: request.method.to_string(),
            path: request.path.clone(),
            age: request.started.elapsed(),
        };
        running.values().map(describe).collect()
    }

    fn register<B>(&self, request: &Request<B>) -> InFlightGuard {
        let id = request.extensions().get::<RequestId>();
        let sequence = self.0.next_sequence.fetch_add(1, Ordering::Relaxed);
        let record = RequestRecord {
            id: id.map_or_else(|| Arc::from(""), |id| id.0.clone()),
            method: request.method().clone(),
            path: request.uri().path().to_string(),
            started: Instant::now(),
        };
        self.0.running.lock().insert(sequence, record);
        InFlightGuard {
            requests: self.0.clone(),
            sequence,
        }
    }
}

/// Removes the request on drop.
#[derive(Debug)]
pub struct InFlightGuard {
    requests: Arc<RequestRegistry>,
    sequence: u64,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.requests.running.lock().remove(&self.sequence);
    }
}

/// Wraps services in [`InFlightService`].
#[derive(Debug, Clone)]
pub struct InFlightLayer(pub InFlightRequests);

impl<S> Layer<S> for InFlightLayer {
    type Service = InFlightService<S>;

    fn layer(&self, inner: S) -> InFlightService<S> {
        InFlightService {
            inner,
            in_flight: self.0.clone(),
        }
    }
}

/// See [`InFlightLayer`].
#[derive(Debug, Clone)]
pub struct InFlightService<S> {
    inner: S,
    in_flight: InFlightRequests,
}

impl<S, In, Out> Service<Request<In>> for InFlightService<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
{
    type Response = Response<GuardedBody<Out, InFlightGuard>>;
    type Error = S::Error;
    type Future = FinishFuture<S::Future, AttachGuard<InFlightGuard>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let guard = self.in_flight.register(&request);
        FinishFuture::new(self.inner.call(request), AttachGuard(guard))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_is_listed_until_response_is_dropped() {
        let in_flight = InFlightRequests::default();
        let observer = in_flight.clone();
        let inner = tower::service_fn(move |_request: Request<()>| {
            let listed = observer.list();
            async move {
                assert_eq!(listed.len(), 1);
                assert_eq!(
                    (listed[0].id.as_str(), listed[0].path.as_str()),
                    ("a", "/write")
                );
                Ok::<_, std::convert::Infallible>(Response::new(()))
            }
        });
        let mut service = InFlightLayer(in_flight.clone()).layer(inner);
        let mut request = Request::post("/write?p=secret").body(()).unwrap();
        request.extensions_mut().insert(RequestId("a".into()));
        let response = service.call(request).await.unwrap();
        assert_eq!(in_flight.list().len(), 1);
        drop(response);
        assert!(in_flight.list().is_empty());
    }

    #[tokio::test]
    async fn cancelled_request_is_not_listed() {
        let in_flight = InFlightRequests::default();
        let inner = tower::service_fn(|_request: Request<()>| {
            std::future::pending::<Result<Response<()>, std::convert::Infallible>>()
        });
        let mut service = InFlightLayer(in_flight.clone()).layer(inner);
        let response = service.call(Request::new(()));
        assert_eq!(in_flight.list().len(), 1);
        drop(response);
        assert!(in_flight.list().is_empty());
    }
}
