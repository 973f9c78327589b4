//! Lets a request wait for its slot.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Instant;

use query::error::QueryError;
use sql::EnginePool;
use tower::{Service, ServiceExt};

use super::{Read, ReadCall};
use crate::statements::admission::AdmissionControl;
use crate::statements::response::ReadResponse;
use crate::statements::stream::CANCEL_POLL_INTERVAL;

pub type ReadFuture<E> = Pin<Box<dyn Future<Output = Result<ReadResponse, E>> + Send>>;

/// The slots for which requests wait. SQL has its own, so that a slow engine cannot delay other reads.
pub struct SlotPools {
    pub queries: AdmissionControl,
    /// `None` if SQL is turned off.
    pub engines: Option<Arc<EnginePool>>,
}

/// Passes a request on with its slot, or without one as soon as it is cancelled.
#[derive(Clone)]
pub struct Admit<S>(pub S, pub Arc<SlotPools>);

impl<S, R> Service<ReadCall<R>> for Admit<S>
where
    R: Read,
    S: Service<(ReadCall<R>, Option<R::Slot>), Response = ReadResponse, Error = R::Error>,
    S: Clone + Send + 'static,
    S::Future: Send,
{
    type Response = ReadResponse;
    type Error = R::Error;
    type Future = ReadFuture<R::Error>;

    /// Always ready, because a request must be listed while it waits.
    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), R::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: ReadCall<R>) -> Self::Future {
        let Self(inner, pools) = self.clone();
        Box::pin(async move {
            let slot = tokio::select! {
                biased;
                slot = call.request.reserve(&pools) => slot?,
                result = wait_until_cancelled(&call.cancelled, call.deadline) => result.map(|()| None)?,
            };
            inner.oneshot((call, slot)).await
        })
    }
}

/// Fails if the deadline comes first.
pub async fn wait_until_cancelled(
    cancelled: &AtomicBool,
    deadline: Option<Instant>,
) -> Result<(), QueryError> {
    while !cancelled.load(Ordering::Relaxed) {
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(QueryError::Timeout);
        }
        tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
    }
    Ok(())
}
