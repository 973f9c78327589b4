//! Cancels a request whose client has left, or lets it finish if it must outlast its client.
//!
//! A statement may compute for a long time without output, so a failed send would notice that too late.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tower::Service;

use super::admit::ReadFuture;
use super::{Read, ReadCall};
use crate::statements::response::{CancelOnDrop, ReadResponse};

/// The most requests that go on without their clients, which the server's own limit no longer counts.
const MAX_DETACHED_REQUESTS: usize = 1024;
static DETACHED_REQUESTS: Semaphore = Semaphore::const_new(MAX_DETACHED_REQUESTS);

/// Cancels a request when the future of its response, or later the response itself, is dropped.
#[derive(Clone)]
pub struct Cancel<S>(pub S);

impl<S, R> Service<ReadCall<R>> for Cancel<S>
where
    S: Service<
            ReadCall<R>,
            Response = ReadResponse,
            Error = R::Error,
            Future = ReadFuture<R::Error>,
        >,
    R: Read,
{
    type Response = ReadResponse;
    type Error = R::Error;
    type Future = CancelFuture<R::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), R::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, call: ReadCall<R>) -> Self::Future {
        let is_cancellable = !call.request.outlasts_client();
        CancelFuture {
            guard: is_cancellable.then(|| CancelOnDrop(call.cancelled.clone())),
            inner: Some(self.0.call(call)),
        }
    }
}

/// Passes its guard on to a response that is still being computed. Without a guard, it finishes in the background if it
/// is dropped.
pub struct CancelFuture<E: 'static> {
    guard: Option<CancelOnDrop>,
    /// `None` once it has ended.
    inner: Option<ReadFuture<E>>,
}

impl<E> Future for CancelFuture<E> {
    type Output = Result<ReadResponse, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(inner) = &mut self.inner else {
            return Poll::Pending;
        };
        let result = ready!(inner.as_mut().poll(context));
        self.inner = None;
        Poll::Ready(with_guard(result, self.guard.take()))
    }
}

impl<E> Drop for CancelFuture<E> {
    fn drop(&mut self) {
        let Some(inner) = self.inner.take() else {
            return;
        };
        if self.guard.is_some() {
            return;
        }
        let (Ok(permit), Ok(runtime)) = (DETACHED_REQUESTS.try_acquire(), Handle::try_current())
        else {
            tracing::warn!(
                "a request is dropped: its client has left, and too many such requests are running"
            );
            return;
        };
        runtime.spawn(async move {
            // Nobody is left to read the result.
            drop(with_guard(inner.await, None));
            drop(permit);
        });
    }
}

fn with_guard<E>(
    mut result: Result<ReadResponse, E>,
    guard: Option<CancelOnDrop>,
) -> Result<ReadResponse, E> {
    if let Ok(ReadResponse::Streaming { chunks, .. }) = &mut result {
        chunks.outlasts_client = guard.is_none();
        chunks.guard = guard;
    }
    result
}
