//! Post-processes responses without a boxed future for each request.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use pin_project_lite::pin_project;

/// Processes the response of the inner service.
pub trait Finish<A> {
    type Output;

    fn finish(self, answered: A) -> Self::Output;
}

pin_project! {
    /// A pending response and the step that processes it.
    #[derive(Debug)]
    pub struct Finished<F, T> {
        #[pin]
        answer: F,
        finish: Option<T>,
    }
}

impl<F, T> Finished<F, T> {
    /// `finish` is dropped with the response future if the caller gives up.
    pub fn new(answer: F, finish: T) -> Self {
        Self {
            answer,
            finish: Some(finish),
        }
    }
}

impl<F: Future, T: Finish<F::Output>> Future for Finished<F, T> {
    type Output = T::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T::Output> {
        let this = self.project();
        let answered = ready!(this.answer.poll(context));
        match this.finish.take() {
            Some(finish) => Poll::Ready(finish.finish(answered)),
            // Reached only if polled again after completion.
            None => Poll::Pending,
        }
    }
}
