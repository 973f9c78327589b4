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
use hyper::header::{AUTHORIZATION, HeaderValue, USER_AGENT};
use parking_lot::Mutex;
use services::clients::{ClientList, Listing, Problem, Protocol, Receipt, Sender, SenderLogin};
use services::monitor::metrics::WriteRefusal;
use storage::Engine;

use self::challenges::OpenChallenges;
use super::common::request::{FORWARDED_FOR, HttpRequest, RequestParameters, last_address};
use super::common::response::HttpResponse;
use super::route_table::{Route, RouteAction};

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

/// The headers that describe a sender.
#[derive(Default)]
pub struct SenderHeaders<'a> {
    pub agent: Option<&'a HeaderValue>,
    /// The last address in `X-Forwarded-For`, which the nearest proxy has added.
    pub forwarded_for: Option<IpAddr>,
    pub has_authorization: bool,
}

impl<'a> SenderHeaders<'a> {
    /// One pass over the few headers of a write costs less than looking each of these up.
    #[must_use]
    pub fn find(headers: &'a HeaderMap) -> Self {
        let mut found = Self::default();
        for (name, value) in headers {
            if name == USER_AGENT {
                found.agent = Some(value);
            } else if name == AUTHORIZATION {
                found.has_authorization = true;
            } else if name.as_str() == FORWARDED_FOR {
                found.forwarded_for = last_address(value);
            }
        }
        found
    }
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

/// A write that has got 401 for having no credentials.
struct ChallengedWrite {
    sender: Sender<'static>,
    time_ns: i64,
    /// Whether the metrics have it as a refusal already.
    is_counted: bool,
}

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

        let headers = SenderHeaders::find(&request.headers);
        let head = SenderHead {
            address: request.address,
            forwarded_for: headers.forwarded_for,
            agent: headers.agent,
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
    pub fn add_challenge(&self, request: &impl Hash, sender: &Sender<'_>, is_counted: bool) {
        let write = ChallengedWrite {
            sender: sender.to_kept(),
            time_ns: self.engine.now_ns(),
            is_counted,
        };
        let failed = self.challenges.lock().add(request, write, Instant::now());
        self.record_unanswered(failed);
    }

    /// Notes a write with credentials.
    pub fn answer_challenge(&self, request: &impl Hash) {
        let failed = self.challenges.lock().answer(request, Instant::now());
        self.record_unanswered(failed);
    }

    fn record_unanswered(&self, failed: Vec<ChallengedWrite>) {
        for write in failed {
            if !write.is_counted {
                WriteRefusal::ClientError.count();
            }

            let receipt = Receipt::refusal(Problem::MissingCredentials, 0);
            self.list
                .record(&write.sender, &receipt, write.time_ns, &self.engine);
        }
    }

    #[must_use]
    pub fn list(&self) -> Listing {
        let failed = self.challenges.lock().remove_failed(Instant::now());
        self.record_unanswered(failed);
        self.list.list()
    }
}
