//! The response future of layers that may have to wait before they call their inner service.
//!
//! Such a layer could return one boxed `async` block. Every request would then pay for a clone of all inner layers and
//! for a large allocation that lives until the response is ready, although most requests never wait. With a
//! [`StagedFuture`], a layer calls its inner service at once whenever it can, and only the waiting is boxed.

use std::future::{Future, ready};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use pin_project_lite::pin_project;

pin_project! {
    /// A response `T` that comes from the future `F` of the inner service, unless the layer refuses the request.
    #[project = Stage]
    pub enum StagedFuture<F, T> {
        Waiting {
            call: Pin<Box<dyn Future<Output = Result<F, T>> + Send>>,
        },
        Called {
            #[pin]
            response: F,
        },
    }
}

impl<F: Send + 'static, T: Send + 'static> StagedFuture<F, T> {
    /// The inner service has been called.
    pub(super) fn called(response: F) -> Self {
        Self::Called { response }
    }

    /// `call` waits, and then returns either the future of the inner service or the refusal.
    pub(super) fn waiting(call: impl Future<Output = Result<F, T>> + Send + 'static) -> Self {
        Self::Waiting {
            call: Box::pin(call),
        }
    }

    /// The layer has refused the request.
    pub(super) fn refused(refusal: T) -> Self {
        Self::waiting(ready(Err(refusal)))
    }
}

impl<F: Future<Output = T>, T> Future for StagedFuture<F, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        loop {
            match self.as_mut().project() {
                Stage::Called { response } => return response.poll(context),
                Stage::Waiting { call } => match ready!(call.as_mut().poll(context)) {
                    Ok(response) => self.set(Self::Called { response }),
                    Err(refusal) => return Poll::Ready(refusal),
                },
            }
        }
    }
}

/// Takes the instance of a service that was polled for readiness, and leaves a clone for the next request.
pub(super) fn take_ready<S: Clone>(service: &mut S) -> S {
    let clone = service.clone();
    std::mem::replace(service, clone)
}
