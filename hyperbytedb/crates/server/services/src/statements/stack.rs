//! The read service: the one stack of layers through which InfluxQL, Flux, SQL, remote read, the exports and the
//! scheduler's runs pass.
//!
//! The layers know a request only as a [`Read`]. Each adds its part to the request's [`ReadCall`], and the innermost
//! service hands the call to the reader of its kind.

mod admit;
mod call;
mod cancel;
mod prepare;
mod summarize;

use std::sync::Arc;
use std::task::{Context, Poll};

use http_server::layers::{Authorize, AuthorizeLayer};
use sql::EnginePool;
use tower::{Service, ServiceBuilder, ServiceExt};

use self::admit::{Admit, ReadFuture};
pub use self::admit::{SlotPools, wait_until_cancelled};
pub use self::call::{Read, ReadCall, ReadOrigin, RunningRead};
use self::cancel::Cancel;
use self::prepare::{List, Timeout};
use self::summarize::Summarize;
pub use self::summarize::{RequestRecord, SummaryUnit};
use super::response::ReadResponse;
use super::running::RunningQueries;
use super::service::QueryService;

type Stack = Authorize<Cancel<List<Timeout<Admit<Summarize<Execute>>>>>>;

/// Executes every kind of [`Read`].
#[derive(Clone)]
pub struct ReadService {
    stack: Stack,
    running: Arc<RunningQueries>,
}

impl ReadService {
    /// Builds the stack, outermost layer first. `engines` is `None` if SQL is turned off.
    #[must_use]
    pub fn new(queries: QueryService, engines: Option<Arc<EnginePool>>) -> Self {
        let pools = Arc::new(SlotPools {
            queries: queries.admission.clone(),
            engines,
        });
        let stack = ServiceBuilder::new()
            // Rights come first, so that a refused request is neither listed nor queued.
            .layer(AuthorizeLayer)
            // Stops the request when its response is dropped, which the server does when the client leaves.
            .layer_fn(Cancel)
            // The list and the timeout precede admission, so that a waiting request can be killed and can time out.
            .layer_fn(List)
            .layer_fn(|inner| Timeout(inner, queries.limits.timeout))
            .layer_fn(|inner| Admit(inner, pools.clone()))
            // The summary follows admission, so that durations leave out the wait for a slot.
            .layer_fn(|inner| Summarize(inner, queries.statements.clone()))
            .service(Execute(Arc::new(queries.clone())));
        Self {
            stack,
            running: queries.running,
        }
    }

    /// Starts a request, and waits for the beginning of its result.
    ///
    /// # Errors
    /// When the request is refused, or fails before any of its result is sent.
    pub async fn read<R: Read>(&self, request: R) -> Result<ReadResponse, R::Error> {
        let call = ReadCall::new(request, self.running.clone());
        self.stack.clone().oneshot(call).await
    }
}

/// The innermost service.
#[derive(Clone)]
struct Execute(Arc<QueryService>);

impl<R: Read> Service<(RunningRead<R>, Option<R::Slot>)> for Execute {
    type Response = ReadResponse;
    type Error = R::Error;
    type Future = ReadFuture<R::Error>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), R::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, (running, slot): (RunningRead<R>, Option<R::Slot>)) -> Self::Future {
        Box::pin(R::execute(running, slot, self.0.clone()))
    }
}
