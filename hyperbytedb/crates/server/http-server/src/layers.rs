//! The tower layers that every request passes through. Each layer is generic over its inner service; `app` defines
//! their order. A layer that rejects a request returns its own error type, and a single table in `http` maps these
//! errors to responses.

mod authenticate;
mod authorize;
mod drain;
mod finish;
mod guarded_body;
mod head;
mod identify;
mod in_flight;
mod loop_guard;
mod metrics;
pub mod names;
mod origin;
mod rate_limit;
mod receive;
mod shed;
mod staged;
mod timeout;
mod trace;

use std::net::IpAddr;
use std::sync::Arc;

use hyper::HeaderMap;

pub use authenticate::{AuthGate, Authenticate, AuthenticateLayer};
pub use authorize::{Authorizable, Authorize, AuthorizeLayer};
pub use drain::{BusyGuard, Drain, DrainLayer, DrainingBody};
pub use finish::{FinishFuture, FinishResponse};
pub use guarded_body::{AttachGuard, GuardedBody};
pub use head::{HeadError, LongQuery, query_string};
pub use identify::{Identify, IdentifyLayer, V2_VERSION, VERSION, X_VERSION};
pub use in_flight::{InFlightLayer, InFlightRequests, InFlightService, RunningRequest};
pub use loop_guard::{
    CLUSTER_SECRET, ForgedReplicationHeader, LoopGuard, LoopGuardLayer, REPLICATED, Replicated,
    check_replication_header, peer_credentials,
};
pub use metrics::{Metrics, MetricsLayer};
pub use origin::{
    CheckOrigin, CheckOriginLayer, OriginError, OriginGuard, OriginPolicy, Protection, UnknownPage,
    has_password_dialog,
};
pub use rate_limit::{RateLimit, RateLimitLayer, RateLimited};
pub use receive::{
    BodyMemory, BodyReservation, DecodedMemory, Receive, ReceiveError, ReceiveLayer, ReceiveLimits,
};
pub use shed::{Overloaded, Shed, ShedLayer, ShedLimits};
pub use staged::StagedFuture;
pub use timeout::{OutcomeUnknown, Timeout, TimeoutLayer};
pub use trace::{Trace, TraceLayer};

/// The id of a request, set by [`IdentifyLayer`].
#[derive(Debug, Clone)]
pub struct RequestId(pub Arc<str>);

/// The client certificate (DER) of a connection. The server sets it after verifying that a CA in
/// `server.tls_client_ca_path` signed the certificate.
#[derive(Debug, Clone)]
pub struct PeerCertificate(pub Arc<[u8]>);

/// The address from which a TCP connection comes.
#[derive(Debug, Clone, Copy)]
pub struct ClientAddress(pub IpAddr);

/// The class of a request, which decides the limits that apply to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestClass {
    /// Health checks. They are never rejected, since a monitor must get a response even from an overloaded node.
    Probe,
    /// Writes. They have separate limits, so that queries cannot block them.
    Write,
    /// Replication from other nodes. The limits for clients do not apply, because each node has only one such request
    /// in flight and retries it until it is accepted.
    Peer,
    /// Everything else.
    Other,
}

/// Classifies a request by its path and headers.
pub type Classify = fn(&str, &HeaderMap) -> RequestClass;

/// One value for each class that has limits.
#[derive(Debug, Clone)]
pub struct PerClass<T> {
    write: T,
    other: T,
}

impl<T> PerClass<T> {
    /// Creates the value of each class.
    pub fn new(mut make: impl FnMut() -> T) -> Self {
        Self {
            write: make(),
            other: make(),
        }
    }

    /// The value of a class; `None` for [`RequestClass::Probe`] and [`RequestClass::Peer`].
    pub fn get(&self, class: RequestClass) -> Option<&T> {
        match class {
            RequestClass::Probe | RequestClass::Peer => None,
            RequestClass::Write => Some(&self.write),
            RequestClass::Other => Some(&self.other),
        }
    }
}
