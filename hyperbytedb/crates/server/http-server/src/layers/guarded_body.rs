//! A body that holds a guard until it is sent.

use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};

use super::FinishResponse;

/// A body and the guard that is dropped with it.
#[derive(Debug)]
pub struct GuardedBody<B, T> {
    body: B,
    _guard: T,
}

impl<B, T> GuardedBody<B, T> {
    /// Holds `guard` until the body is dropped.
    pub fn new(body: B, guard: T) -> Self {
        Self {
            body,
            _guard: guard,
        }
    }
}

/// Attaches a guard to the body of a response.
#[derive(Debug)]
pub struct AttachGuard<T>(pub T);

impl<B, T, E> FinishResponse<Result<Response<B>, E>> for AttachGuard<T> {
    type Output = Result<Response<GuardedBody<B, T>>, E>;

    fn finish(self, result: Result<Response<B>, E>) -> Self::Output {
        Ok(result?.map(|body| GuardedBody::new(body, self.0)))
    }
}

impl<B: Body + Unpin, T: Unpin> Body for GuardedBody<B, T> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
