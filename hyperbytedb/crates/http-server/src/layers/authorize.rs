//! Passes a request on only if its user is authorized for it. The request carries both the user and the action, so this
//! layer depends on no particular service.

use std::future::{Ready, ready};
use std::task::{Context, Poll};

use futures_util::future::Either;
use tower::{Layer, Service};

/// A request that carries its user and its action.
pub trait Guarded {
    type Refusal;

    /// # Errors
    /// When the user is not authorized for the action.
    fn check(&self) -> Result<(), Self::Refusal>;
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
    R: Guarded,
    S: Service<R>,
    S::Error: From<R::Refusal>,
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
            Err(refusal) => Either::Right(ready(Err(refusal.into()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::ServiceExt;

    #[derive(Debug, PartialEq)]
    struct Wish {
        may: bool,
    }

    #[derive(Debug, thiserror::Error)]
    #[error("no")]
    struct No;

    impl Guarded for Wish {
        type Refusal = No;

        fn check(&self) -> Result<(), No> {
            self.may.then_some(()).ok_or(No)
        }
    }

    #[tokio::test]
    async fn what_is_refused_never_reaches_the_service() {
        let (inner, mut handle) = tower_test::mock::pair::<Wish, &str>();
        let service = AuthorizeLayer.layer(inner);
        handle.allow(2);
        let refused = service.clone().oneshot(Wish { may: false }).await;
        assert_eq!(refused.unwrap_err().to_string(), "no");
        let granted = tokio::spawn(service.oneshot(Wish { may: true }));
        let (seen, send) = handle.next_request().await.unwrap();
        assert_eq!(seen, Wish { may: true });
        send.send_response("done");
        assert_eq!(granted.await.unwrap().unwrap(), "done");
    }
}
