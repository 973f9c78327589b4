//! Tracks running requests, so that a shutdown can report the requests it waits for.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::http::uri::PathAndQuery;
use hyper::{Method, Request, Response};
use parking_lot::Mutex;
use tower::{Layer, Service};

use super::{AttachGuard, FinishFuture, GuardedBody, RequestId};

/// The running requests.
#[derive(Clone, Default)]
pub struct InFlightRequests(Arc<Mutex<RequestSlots>>);

/// Each request locks this twice, so adding and removing an entry must be cheap. There are as
/// many slots as requests have ever run at once.
#[derive(Default)]
struct RequestSlots {
    slots: Vec<Option<RequestRecord>>,
    /// The indexes of the empty slots.
    free: Vec<usize>,
}

struct RequestRecord {
    id: Option<RequestId>,
    method: Method,
    /// Only the path may be shown, because the query string may contain passwords.
    target: Option<PathAndQuery>,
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
        let now = Instant::now();
        let describe = |request: &RequestRecord| RunningRequest {
            id: request.id.as_ref().map_or("", |id| &id.0).to_string(),
            method: request.method.to_string(),
            path: request
                .target
                .as_ref()
                .map_or("", PathAndQuery::path)
                .to_string(),
            age: now.saturating_duration_since(request.started),
        };
        let mut running: Vec<_> = self.0.lock().slots.iter().flatten().map(describe).collect();
        running.sort_by_key(|request| std::cmp::Reverse(request.age));
        running
    }

    fn register<B>(&self, request: &Request<B>) -> InFlightGuard {
        let record = RequestRecord {
            id: request.extensions().get().cloned(),
            method: request.method().clone(),
            target: request.uri().path_and_query().cloned(),
            started: Instant::now(),
        };
        let mut requests = self.0.lock();
        let slot = requests.free.pop().unwrap_or_else(|| {
            requests.slots.push(None);
            requests.slots.len() - 1
        });
        requests.slots[slot] = Some(record);
        InFlightGuard {
            requests: self.clone(),
            slot,
        }
    }
}

/// Removes the request on drop.
pub struct InFlightGuard {
    requests: InFlightRequests,
    slot: usize,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let mut requests = self.requests.0.lock();
        let _record = requests.slots[self.slot].take();
        requests.free.push(self.slot);
        // The record is freed after the lock is released.
        drop(requests);
    }
}

/// Wraps services in [`InFlightService`].
#[derive(Clone)]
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
#[derive(Clone)]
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

    #[test]
    fn request_in_a_reused_slot_is_listed_by_its_age() {
        let in_flight = InFlightRequests::default();
        let register = |path| {
            let guard = in_flight.register(&Request::get(path).body(()).unwrap());
            let registered = Instant::now();
            while Instant::now() == registered {}
            guard
        };
        let (first, _second) = (register("/first"), register("/second"));
        drop(first);
        let _third = register("/third");
        let paths: Vec<_> = in_flight
            .list()
            .into_iter()
            .map(|request| request.path)
            .collect();
        assert_eq!(paths, ["/second", "/third"]);
        assert_eq!(in_flight.0.lock().slots.len(), 2);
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
