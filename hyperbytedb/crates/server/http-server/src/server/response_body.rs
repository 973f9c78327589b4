//! The body of a response, as the HTTP library gets it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};
use tower::BoxError;

use super::activity::RequestGuard;
use super::reset::UndelimitedResponse;
use crate::layers::FinishResponse;

/// Counts its request as running, and reports a failure only after everything before it has been sent. The library
/// discards its buffer when a body fails, and the last bytes usually give the reason.
pub struct ResponseBody<B> {
    body: B,
    guard: Arc<RequestGuard>,
    failure: Option<BoxError>,
}

/// Wraps the body of a response in a [`ResponseBody`].
pub struct WrapBody {
    pub guard: Arc<RequestGuard>,
    /// Set in HTTP/1.0.
    pub undelimited: Option<Arc<UndelimitedResponse>>,
}

impl<B: Body, E> FinishResponse<Result<Response<B>, E>> for WrapBody {
    type Output = Result<Response<ResponseBody<B>>, E>;

    fn finish(self, result: Result<Response<B>, E>) -> Self::Output {
        let response = result?;
        if let Some(undelimited) = self.undelimited
            && response.body().size_hint().exact().is_none()
        {
            undelimited.begin();
        }

        Ok(response.map(|body| ResponseBody {
            body,
            guard: self.guard,
            failure: None,
        }))
    }
}

impl<B: Body<Error: Into<BoxError>> + Unpin> Body for ResponseBody<B> {
    type Data = B::Data;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, BoxError>>> {
        if self.failure.is_some() {
            // The socket wakes this task once it takes more bytes.
            if self.guard.has_unsent_output() {
                return Poll::Pending;
            }
            return Poll::Ready(self.failure.take().map(Err));
        }
        match ready!(Pin::new(&mut self.body).poll_frame(context)).transpose() {
            Ok(frame) => Poll::Ready(frame.map(Ok)),
            Err(error) => {
                // The library flushes before it polls again.
                self.failure = Some(error.into());
                context.waker().wake_by_ref();
                Poll::Pending
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.failure.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
