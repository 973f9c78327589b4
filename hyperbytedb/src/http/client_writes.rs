//! Enters the writes that arrive over HTTP into the list of clients.
//!
//! The dispatcher enters a write that succeeds, because it can borrow all that it needs from the request. Any layer can
//! refuse a write, so refusals are entered by the layer `LogRefusedWrites`, which sees them all.

mod challenges;

use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use auth::Identity;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue, USER_AGENT};
use parking_lot::Mutex;
use services::clients::{ClientList, Listing, Problem, Protocol, Receipt, Sender, SenderLogin};
use services::monitor::metrics::WriteRefusal;
use storage::Engine;

use self::challenges::OpenChallenges;
use super::common::request::{HttpRequest, RequestParameters};
use super::common::response::HttpResponse;
use super::route_table::{Route, RouteAction};

static FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// An extension of the response to a refused request whose credentials were accepted.
#[derive(Debug, Clone)]
pub struct Refused {
    pub identity: Identity,
    pub receipt: Receipt,
    pub is_from_peer: bool,
}

/// The protocol of a route to which clients write. The person who imports a file sees the answer, so that is none.
#[must_use]
pub fn protocol(action: RouteAction) -> Option<Protocol> {
    match action {
        RouteAction::Write => Some(Protocol::V1),
        RouteAction::WriteV2 => Some(Protocol::V2),
        RouteAction::WriteV3 => Some(Protocol::V3),
        RouteAction::PrometheusWrite => Some(Protocol::Prometheus),
        _ => None,
    }
}

/// The last address in `X-Forwarded-For`, which the nearest proxy has added.
#[must_use]
pub fn forwarded_for(headers: &HeaderMap) -> Option<IpAddr> {
    let list = headers
        .get_all(&FORWARDED_FOR)
        .iter()
        .next_back()?
        .to_str()
        .ok()?;
    list.rsplit(',').next()?.trim().parse().ok()
}

/// What a request says of its sender before it is authenticated.
pub struct SenderHead<'a> {
    pub address: Option<IpAddr>,
    pub forwarded_for: Option<IpAddr>,
    pub agent: Option<&'a HeaderValue>,
    pub parameters: &'a RequestParameters,
}

impl<'a> SenderHead<'a> {
    #[must_use]
    pub fn into_sender(
        self,
        route: &Route,
        protocol: Protocol,
        login: SenderLogin<'a>,
    ) -> Sender<'a> {
        let (database, policy) = if protocol == Protocol::V2 {
            (self.parameters.get("bucket"), None)
        } else {
            (self.parameters.get("db"), self.parameters.get("rp"))
        };

        Sender {
            address: self.address,
            forwarded_for: self.forwarded_for,
            login,
            agent: self
                .agent
                .map(HeaderValue::as_bytes)
                .unwrap_or_default()
                .into(),
            protocol,
            route: route.path.into(),
            database: database.unwrap_or_default().into(),
            policy: policy.unwrap_or_default().into(),
        }
    }
}

/// A write that has got 401 for having no credentials, and the time of that.
type ChallengedWrite = (Sender<'static>, i64);

/// The list of clients, and the writes of which it is not yet known whether they have failed.
pub struct ClientWrites {
    list: Arc<ClientList>,
    engine: Arc<Engine>,
    challenges: Mutex<OpenChallenges<ChallengedWrite>>,
}

impl ClientWrites {
    #[must_use]
    pub fn new(list: Arc<ClientList>, engine: Arc<Engine>) -> Self {
        Self {
            list,
            engine,
            challenges: Mutex::default(),
        }
    }

    /// Enters a write that has succeeded. The response to another one gets what its handler has found out.
    pub fn note_handled(
        &self,
        route: &Route,
        request: &mut HttpRequest,
        response: &mut HttpResponse,
    ) {
        let Some(protocol) = protocol(route.action) else {
            return;
        };
        if !response.status().is_success() {
            response.extensions_mut().insert(Refused {
                identity: request.identity.clone(),
                receipt: std::mem::take(&mut request.receipt),
                is_from_peer: request.replicated,
            });
            return;
        }
        if request.replicated {
            return;
        }

        let head = SenderHead {
            address: request.address,
            forwarded_for: forwarded_for(&request.headers),
            agent: request.headers.get(USER_AGENT),
            parameters: &request.parameters,
        };
        let sender = head.into_sender(route, protocol, (&request.identity).into());
        self.record(&sender, &request.receipt);
    }

    pub fn record(&self, sender: &Sender<'_>, receipt: &Receipt) {
        self.list
            .record(sender, receipt, self.engine.now_ns(), &self.engine);
    }

    /// Notes a write without credentials, which fails only if it does not return with them.
    pub fn add_challenge(&self, request: &impl Hash, sender: &Sender<'_>) {
        let write = (sender.to_kept(), self.engine.now_ns());
        let failed = self.challenges.lock().add(request, write, Instant::now());
        self.record_unanswered(failed);
    }

    /// Notes a write with credentials.
    pub fn answer_challenge(&self, request: &impl Hash) {
        let failed = self.challenges.lock().answer(request, Instant::now());
        self.record_unanswered(failed);
    }

    fn record_unanswered(&self, failed: Vec<ChallengedWrite>) {
        for (sender, time_ns) in failed {
            WriteRefusal::ClientError.count();
            let receipt = Receipt::refusal(Problem::MissingCredentials, 0);
            self.list.record(&sender, &receipt, time_ns, &self.engine);
        }
    }

    #[must_use]
    pub fn list(&self) -> Listing {
        let failed = self.challenges.lock().remove_failed(Instant::now());
        self.record_unanswered(failed);
        self.list.list()
    }
}
