//! Post-processes responses without a boxed future for each request.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use pin_project_lite::pin_project;

/// Processes the response of the inner service.
pub trait FinishResponse<A> {
    type Output;

    fn finish(self, result: A) -> Self::Output;
}

pin_project! {
    /// A pending response and the step that processes it.
    #[derive(Debug)]
    pub struct FinishFuture<F, T> {
        #[pin]
        response: F,
        finish: Option<T>,
    }
}

impl<F, T> FinishFuture<F, T> {
    /// `finish` is dropped with the response future if the request is cancelled.
    pub fn new(response: F, finish: T) -> Self {
        Self {
            response,
            finish: Some(finish),
        }
    }
}

impl<F: Future, T: FinishResponse<F::Output>> Future for FinishFuture<F, T> {
    type Output = T::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T::Output> {
        let this = self.project();
        let result = ready!(this.response.poll(context));
        match this.finish.take() {
            Some(finish) => Poll::Ready(finish.finish(result)),
            // Reached only if polled again after completion.
            None => Poll::Pending,
        }
    }
}
