//! Forwards a request only if a gate admits it, and attaches the result of the check for the inner services.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::http::request::Parts;
use hyper::{Request, Response};
use tower::{Layer, Service};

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
    S::Future: Send,
    S::Error: Send,
    G: AuthGate<Out>,
    In: Send + 'static,
    Out: Send + 'static,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Out>, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        // The instance that was polled for readiness handles the request; the clone waits for the next one.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let gate = self.gate.clone();
        Box::pin(async move {
            let (mut head, body) = request.into_parts();
            match gate.admit(&head).await {
                Ok(extension) => {
                    head.extensions.insert(extension);
                    inner.call(Request::from_parts(head, body)).await
                }
                Err(rejection) => Ok(rejection),
            }
        })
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
