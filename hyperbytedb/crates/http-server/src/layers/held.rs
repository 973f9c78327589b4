//! A body that holds a guard until it is sent.

use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};

use super::Finish;

/// A body and the guard that is dropped with it.
#[derive(Debug)]
pub struct Held<B, T> {
    body: B,
    _kept: T,
}

impl<B, T> Held<B, T> {
    /// Holds `kept` until the body is dropped.
    pub fn new(body: B, kept: T) -> Self {
        Self { body, _kept: kept }
    }
}

/// Attaches a guard to the body of a response.
#[derive(Debug)]
pub struct Keep<T>(pub T);

impl<B, T, E> Finish<Result<Response<B>, E>> for Keep<T> {
    type Output = Result<Response<Held<B, T>>, E>;

    fn finish(self, answered: Result<Response<B>, E>) -> Self::Output {
        Ok(answered?.map(|body| Held::new(body, self.0)))
    }
}

impl<B: Body + Unpin, T: Unpin> Body for Held<B, T> {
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
