//! Forwards a request only if a gate admits it, and attaches the result of the check for the inner services.

use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use hyper::http::request::Parts;
use hyper::{Request, Response};
use tower::{Layer, Service};

use super::staged::{StagedFuture, take_ready};

/// Checks the head of a request.
pub trait AuthGate<Out>: Send + Sync + 'static {
    /// The extension that is attached to admitted requests.
    type Extension: Clone + Send + Sync + 'static;

    /// Returns information about an admitted request, such as its user, or the response that rejects it.
    fn admit(
        &self,
        request: &Parts,
    ) -> impl Future<Output = Result<Self::Extension, Response<Out>>> + Send;
}

/// Wraps services in [`Authenticate`].
#[derive(Debug)]
pub struct AuthenticateLayer<G>(Arc<G>);

impl<G> AuthenticateLayer<G> {
    /// Checks every request with `gate`.
    #[must_use]
    pub fn new(gate: G) -> Self {
        Self(Arc::new(gate))
    }
}

impl<S, G> Layer<S> for AuthenticateLayer<G> {
    type Service = Authenticate<S, G>;

    fn layer(&self, inner: S) -> Self::Service {
        Authenticate {
            inner,
            gate: self.0.clone(),
        }
    }
}

/// See [`AuthenticateLayer`].
#[derive(Debug)]
pub struct Authenticate<S, G> {
    inner: S,
    gate: Arc<G>,
}

impl<S: Clone, G> Clone for Authenticate<S, G> {
    fn clone(&self) -> Self {
        Self {
            inner: self.inner.clone(),
            gate: self.gate.clone(),
        }
    }
}

impl<S, G, In, Out> Service<Request<In>> for Authenticate<S, G>
where
    S: Service<Request<In>, Response = Response<Out>> + Clone + Send + 'static,
    S::Future: Send + 'static,
    S::Error: Send + 'static,
    G: AuthGate<Out>,
    In: Send + 'static,
    Out: Send + 'static,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = StagedFuture<S::Future, Result<Response<Out>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let (mut head, body) = request.into_parts();
        let gate = self.gate.clone();
        let mut check = Box::pin(async move {
            let extension = gate.admit(&head).await?;
            head.extensions.insert(extension);
            Ok(head)
        });
        match check.as_mut().now_or_never() {
            Some(Ok(head)) => {
                StagedFuture::called(self.inner.call(Request::from_parts(head, body)))
            }
            Some(Err(rejection)) => StagedFuture::refused(Ok(rejection)),
            None => {
                let mut inner = take_ready(&mut self.inner);
                StagedFuture::waiting(async move {
                    let head = check.await.map_err(Ok)?;
                    Ok(inner.call(Request::from_parts(head, body)))
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::Full;
    use tower::ServiceExt;

    /// Admits requests that carry a ticket.
    #[derive(Clone)]
    struct TicketGate;

    #[derive(Debug, Clone, PartialEq)]
    struct Ticket(String);

    impl AuthGate<()> for TicketGate {
        type Extension = Ticket;

        async fn admit(&self, request: &Parts) -> Result<Ticket, Response<()>> {
            if request.headers.contains_key("slow") {
                tokio::task::yield_now().await;
            }
            let ticket = request.headers.get("ticket").and_then(|t| t.to_str().ok());
            let rejection = || Response::builder().status(401).body(()).unwrap();
            ticket.map(|t| Ticket(t.into())).ok_or_else(rejection)
        }
    }

    fn request(ticket: Option<&str>) -> Request<Full<&'static [u8]>> {
        let mut request = Request::builder();
        if let Some(ticket) = ticket {
            request = request.header("ticket", ticket);
        }
        request.body(Full::new(b"body".as_slice())).unwrap()
    }

    #[tokio::test]
    async fn only_admitted_requests_reach_inner_service() {
        let (inner, mut handle) =
            tower_test::mock::pair::<Request<Full<&'static [u8]>>, Response<()>>();
        let service = AuthenticateLayer::new(TicketGate).layer(inner);
        let rejected = service.clone().oneshot(request(None));
        handle.allow(2);
        assert_eq!(rejected.await.unwrap().status(), 401);
        let admitted = tokio::spawn(service.oneshot(request(Some("mine"))));
        let (received, responder) = handle.next_request().await.unwrap();
        assert_eq!(received.extensions().get(), Some(&Ticket("mine".into())));
        responder.send_response(Response::new(()));
        assert_eq!(admitted.await.unwrap().unwrap().status(), 200);
    }

    #[tokio::test]
    async fn gate_that_waits_decides_like_one_that_does_not() {
        let inner = tower::service_fn(|request: Request<_>| async move {
            assert_eq!(request.extensions().get(), Some(&Ticket("mine".into())));
            Ok::<_, std::convert::Infallible>(Response::new(()))
        });
        let mut service = AuthenticateLayer::new(TicketGate).layer(inner);
        for (ticket, status) in [(Some("mine"), 200), (None, 401)] {
            let mut request = request(ticket);
            request.headers_mut().insert("slow", 1.into());
            assert_eq!(service.call(request).await.unwrap().status(), status);
        }
    }

    #[tokio::test]
    async fn service_is_ready_only_when_the_inner_service_is_ready() {
        let (inner, mut handle) =
            tower_test::mock::pair::<Request<Full<&'static [u8]>>, Response<()>>();
        let mut service =
            tower_test::mock::Spawn::new(AuthenticateLayer::new(TicketGate).layer(inner));
        handle.allow(0);
        assert!(service.poll_ready().is_pending());
        handle.allow(1);
        assert!(service.poll_ready().is_ready());
    }
}
