//! Forwards a request only if its user is authorized for it. The request carries both the user and the action, so this
//! layer depends on no particular service.

use std::future::{Ready, ready};
use std::task::{Context, Poll};

use futures_util::future::Either;
use tower::{Layer, Service};

/// A request that carries its user and its action.
pub trait Authorizable {
    type Rejection;

    /// # Errors
    /// When the user is not authorized for the action.
    fn check(&self) -> Result<(), Self::Rejection>;
}

/// Wraps services in [`Authorize`].
#[derive(Debug, Clone, Copy)]
pub struct AuthorizeLayer;

impl<S> Layer<S> for AuthorizeLayer {
    type Service = Authorize<S>;

    fn layer(&self, inner: S) -> Authorize<S> {
        Authorize { inner }
    }
}

/// See [`AuthorizeLayer`].
#[derive(Debug, Clone)]
pub struct Authorize<S> {
    inner: S,
}

impl<S> Authorize<S> {
    /// The inner service, for requests that are authorized elsewhere.
    pub fn unguarded(&self) -> &S {
        &self.inner
    }
}

impl<S, R> Service<R> for Authorize<S>
where
    R: Authorizable,
    S: Service<R>,
    S::Error: From<R::Rejection>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: R) -> Self::Future {
        match request.check() {
            Ok(()) => Either::Left(self.inner.call(request)),
            Err(rejection) => Either::Right(ready(Err(rejection.into()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::ServiceExt;

    #[derive(Debug, PartialEq)]
    struct TestRequest {
        is_allowed: bool,
    }

    #[derive(Debug, thiserror::Error)]
    #[error("no")]
    struct Denied;

    impl Authorizable for TestRequest {
        type Rejection = Denied;

        fn check(&self) -> Result<(), Denied> {
            self.is_allowed.then_some(()).ok_or(Denied)
        }
    }

    #[tokio::test]
    async fn rejected_request_never_reaches_inner_service() {
        let (inner, mut handle) = tower_test::mock::pair::<TestRequest, &str>();
        let service = AuthorizeLayer.layer(inner);
        handle.allow(2);
        let rejected = service
            .clone()
            .oneshot(TestRequest { is_allowed: false })
            .await;
        assert_eq!(rejected.unwrap_err().to_string(), "no");
        let granted = tokio::spawn(service.oneshot(TestRequest { is_allowed: true }));
        let (received, responder) = handle.next_request().await.unwrap();
        assert_eq!(received, TestRequest { is_allowed: true });
        responder.send_response("done");
        assert_eq!(granted.await.unwrap().unwrap(), "done");
    }
}
