//! Rejects the requests that foreign web pages send through a user's browser. [`OriginPolicy`] makes the decision.

mod policy;

use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::Either;
use hyper::{Request, Response};
use tower::{Layer, Service};

pub use self::policy::{OriginError, OriginPolicy, Protection, has_password_dialog};
use self::policy::{OriginVerdict, may_come_from_browser};

/// A request extension for browser requests whose page is hidden, or is not known to be trusted. Such a request must be
/// read-only.
#[derive(Debug, Clone, Copy)]
pub struct UnknownPage;

/// The parts of the check that the embedding server supplies.
pub trait OriginGuard<Out>: Send + Sync + 'static {
    /// Returns true if a request needs no check, because it reveals nothing.
    fn is_exempt<In>(&self, request: &Request<In>) -> bool;

    /// What keeps strangers from the server's data now.
    fn protection(&self) -> Protection;

    /// Returns true if a request changes nothing, or its handler refuses changes when it has [`UnknownPage`].
    fn can_be_read_only<In>(&self, request: &Request<In>) -> bool;

    /// The response to a rejected request.
    fn reject(&self, error: OriginError) -> Response<Out>;
}

/// Wraps services in [`CheckOrigin`].
pub struct CheckOriginLayer<G>(Arc<(OriginPolicy, G)>);

impl<G> CheckOriginLayer<G> {
    #[must_use]
    pub fn new(policy: OriginPolicy, guard: G) -> Self {
        Self(Arc::new((policy, guard)))
    }
}

impl<S, G> Layer<S> for CheckOriginLayer<G> {
    type Service = CheckOrigin<S, G>;

    fn layer(&self, inner: S) -> Self::Service {
        CheckOrigin {
            inner,
            rules: self.0.clone(),
        }
    }
}

/// See [`CheckOriginLayer`].
pub struct CheckOrigin<S, G> {
    inner: S,
    rules: Arc<(OriginPolicy, G)>,
}

impl<S: Clone, G> Clone for CheckOrigin<S, G> {
    fn clone(&self) -> Self {
        Self {
            inner: self.inner.clone(),
            rules: self.rules.clone(),
        }
    }
}

impl<S, G, In, Out> Service<Request<In>> for CheckOrigin<S, G>
where
    S: Service<Request<In>, Response = Response<Out>>,
    G: OriginGuard<Out>,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Response<Out>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<In>) -> Self::Future {
        let (policy, guard) = &*self.rules;
        if !may_come_from_browser(request.headers()) || guard.is_exempt(&request) {
            return Either::Left(self.inner.call(request));
        }

        let error = match policy.decide(&request, guard.protection()) {
            OriginVerdict::Allow => None,
            OriginVerdict::ReadOnly if guard.can_be_read_only(&request) => {
                request.extensions_mut().insert(UnknownPage);
                None
            }
            OriginVerdict::ReadOnly => Some(OriginError::for_change(request.headers())),
            OriginVerdict::Reject(error) => Some(error),
        };
        if let Some(error) = error {
            return Either::Right(ready(Ok(guard.reject(error))));
        }
        Either::Left(self.inner.call(request))
    }
}
