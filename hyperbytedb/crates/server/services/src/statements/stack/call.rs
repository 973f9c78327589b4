//! What the layers of the read service know about a request.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use auth::{Forbidden, Identity};
use http_server::layers::{Authorizable, RequestId};
use query::context::QueryContext;
use query::error::QueryError;

use super::SlotPools;
use super::summarize::{CallSummary, SummaryUnit};
use crate::statements::response::ReadResponse;
use crate::statements::running::{RunningGuard, RunningQueries, RunningText};
use crate::statements::service::QueryService;

/// Who sent a request, and to which database.
pub struct ReadOrigin<'a> {
    pub identity: &'a Identity,
    /// The request id in logs.
    pub id: Option<&'a RequestId>,
    pub database: &'a str,
}

/// A kind of request to the read service.
pub trait Read: Sized + Send + Sync + 'static {
    type Error: From<Forbidden> + From<QueryError> + Display + Send + 'static;
    /// The right to execute.
    type Slot: Send + 'static;

    /// How the statement summary shows this kind of request.
    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Request("other");

    fn origin(&self) -> ReadOrigin<'_>;

    /// What `SHOW QUERIES` lists.
    fn text(&self) -> RunningText;

    /// Checks the privileges on arrival.
    ///
    /// # Errors
    /// When one is missing.
    fn authorize(&self, running: &RunningQueries) -> Result<(), Forbidden>;

    /// The time limit, given that of `server.query_timeout_secs`.
    fn timeout(&self, configured: Option<Duration>) -> Option<Duration> {
        configured
    }

    /// Returns true if the request goes on when its client leaves.
    fn outlasts_client(&self) -> bool {
        false
    }

    /// Waits for a slot; `None` if the request needs none.
    fn reserve(
        &self,
        pools: &SlotPools,
    ) -> impl Future<Output = Result<Option<Self::Slot>, Self::Error>> + Send;

    /// Executes the request. One that was cancelled while it waited comes without a slot, to report that in its own way.
    fn execute(
        running: RunningRead<Self>,
        slot: Option<Self::Slot>,
        service: Arc<QueryService>,
    ) -> impl Future<Output = Result<ReadResponse, Self::Error>> + Send + 'static;
}

/// A request with what the layers have added so far.
pub struct ReadCall<R, Summary = ()> {
    pub request: R,
    pub(super) running: Arc<RunningQueries>,
    /// Set to stop the request.
    pub cancelled: Arc<AtomicBool>,
    /// Keeps the request listed for as long as the call exists.
    pub(super) listing: Option<RunningGuard>,
    /// The time limit of each statement.
    pub(super) timeout: Option<Duration>,
    /// When the time limit ends if it is counted from the arrival.
    pub deadline: Option<Instant>,
    pub(super) summary: Summary,
}

/// A call that is listed, timed and recorded.
pub type RunningRead<R> = ReadCall<R, CallSummary>;

impl<R> ReadCall<R> {
    pub(super) fn new(request: R, running: Arc<RunningQueries>) -> Self {
        Self {
            request,
            running,
            cancelled: Arc::default(),
            listing: None,
            timeout: None,
            deadline: None,
            summary: (),
        }
    }

    pub(super) fn with_summary(self, summary: CallSummary) -> RunningRead<R> {
        ReadCall {
            request: self.request,
            running: self.running,
            cancelled: self.cancelled,
            listing: self.listing,
            timeout: self.timeout,
            deadline: self.deadline,
            summary,
        }
    }
}

impl<R: Read> RunningRead<R> {
    /// Replaces what `SHOW QUERIES` lists.
    pub fn list_as(&self, text: RunningText) {
        if let Some(listing) = &self.listing {
            listing.set_text(text);
        }
    }

    /// The execution context of a statement that starts now.
    pub fn context(&self, service: &QueryService) -> QueryContext {
        let database = self.request.origin().database.to_string();
        QueryContext {
            deadline: self.timeout.map(|timeout| Instant::now() + timeout),
            ..service.context(database, None, self.cancelled.clone())
        }
    }
}

impl<R: Read> Authorizable for ReadCall<R> {
    type Rejection = Forbidden;

    fn check(&self) -> Result<(), Forbidden> {
        self.request.authorize(&self.running)
    }
}
