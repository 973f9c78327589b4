//! The layers that add something to a call and pass it on at once.

use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tower::Service;

use super::{Read, ReadCall};

/// Adds a request to the list that `SHOW QUERIES` shows and in which `KILL QUERY` finds it.
#[derive(Clone)]
pub struct List<S>(pub S);

impl<S: Service<ReadCall<R>>, R: Read> Service<ReadCall<R>> for List<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut call: ReadCall<R>) -> S::Future {
        let text = call.request.text();
        let origin = call.request.origin();
        let user = origin.identity.clone();
        let cancelled = call.cancelled.clone();
        let running = &call.running;
        call.listing = Some(running.register(text, origin.database, user, cancelled));
        self.0.call(call)
    }
}

/// Sets the time limit. Admission and the readers enforce it, because only they know when a request is merely waiting
/// for its client, which does not count.
#[derive(Clone)]
pub struct Timeout<S>(pub S, pub Option<Duration>);

impl<S: Service<ReadCall<R>>, R: Read> Service<ReadCall<R>> for Timeout<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut call: ReadCall<R>) -> S::Future {
        call.timeout = call.request.timeout(self.1);
        call.deadline = call.timeout.map(|timeout| Instant::now() + timeout);
        self.0.call(call)
    }
}
