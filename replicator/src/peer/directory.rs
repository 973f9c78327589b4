//! The directory of the other nodes: their addresses, connections and last introductions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proto::config::{Peer, REPLICATOR_PORT, Scheme, host_of};
use proto::frame::header;
use proto::limits::MESSAGE_BYTES_MAX;
use proto::v1::Introduction;
use proto::v1::peer_client::PeerClient;
use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};

use super::clock::{ClusterTime, Exchange, Samples};
use super::connect::connect;
use super::tls::SharedTls;
use crate::sockets::Sockets;
use crate::wall::Wall;

/// Clocks of peers that have been silent for longer do not count.
const CLOCK_AGE: Duration = Duration::from_secs(30);

/// gRPC client of another replicator.
pub type Calls = PeerClient<Channel>;

/// The last introduction of a peer.
#[derive(Debug, Clone)]
pub struct Heard {
    pub at: Instant,
    /// Milliseconds since 1970.
    pub wall_ms: u64,
    pub introduction: Introduction,
}

struct Known {
    peer: Peer,
    /// The address of its replicator, once known.
    replicator_addr: Option<String>,
    calls: Option<(String, Calls)>,
    /// A separate connection, so that nothing delays heartbeats.
    raft_calls: Option<(String, Calls)>,
    heard: Option<Heard>,
    samples: Samples,
    /// The reason why this node does not communicate with the peer.
    blocked: Option<String>,
    /// Whether the peer was contacted, with or without a response.
    was_asked: bool,
    /// The time of the first failed request since the last response, and the latest error. The peer may still send a
    /// heartbeat to this node.
    silent: Option<(Instant, String)>,
}

/// All other nodes, by the address of their database.
pub struct Directory {
    pub own: String,
    sockets: Arc<dyn Sockets>,
    tls: SharedTls,
    scheme: Scheme,
    secret: Option<MetadataValue<Ascii>>,
    known: Mutex<BTreeMap<String, Known>>,
    wall: Arc<dyn Wall>,
    time: ClusterTime,
}

impl Directory {
    /// `scheme` applies to peers that the configuration does not name.
    #[must_use]
    pub fn new(
        own: &str,
        peers: Vec<Peer>,
        (sockets, tls): (Arc<dyn Sockets>, SharedTls),
        scheme: Scheme,
        secret: &str,
        wall: Arc<dyn Wall>,
    ) -> Self {
        let directory = Self {
            own: own.to_string(),
            sockets,
            tls,
            scheme,
            secret: secret.parse().ok().filter(|_| !secret.is_empty()),
            known: Mutex::default(),
            wall,
            time: ClusterTime::default(),
        };
        for peer in peers.into_iter().filter(|peer| peer.address != own) {
            directory.add_peer(peer);
        }
        directory
    }

    fn add_peer(&self, peer: Peer) {
        let known = Known {
            peer: peer.clone(),
            replicator_addr: None,
            calls: None,
            raft_calls: None,
            heard: None,
            samples: Samples::default(),
            blocked: None,
            was_asked: false,
            silent: None,
        };
        self.known.lock().entry(peer.address).or_insert(known);
    }

    /// Adds an address that another node has reported.
    pub fn add(&self, address: &str) {
        if address != self.own && !address.is_empty() {
            self.add_peer(Peer {
                address: address.to_string(),
                scheme: self.scheme,
            });
        }
    }

    /// Forgets a node that was removed.
    pub fn remove(&self, address: &str) {
        self.known.lock().remove(address);
    }

    #[must_use]
    pub fn peers(&self) -> Vec<Peer> {
        self.known
            .lock()
            .values()
            .map(|known| known.peer.clone())
            .collect()
    }

    /// The TLS configuration for connections to peers.
    #[must_use]
    pub fn tls(&self) -> &SharedTls {
        &self.tls
    }

    /// The network of connections to peers.
    #[must_use]
    pub fn sockets(&self) -> &Arc<dyn Sockets> {
        &self.sockets
    }

    /// Sets the address of a peer's replicator.
    pub fn set_replicator(&self, address: &str, replicator_addr: &str) {
        if let Some(known) = self.known.lock().get_mut(address)
            && !replicator_addr.is_empty()
        {
            known.replicator_addr = Some(replicator_addr.to_string());
        }
    }

    /// The address of a peer's replicator, once known.
    #[must_use]
    pub fn replicator(&self, address: &str) -> Option<String> {
        self.known.lock().get(address)?.replicator_addr.clone()
    }

    /// The client of a peer's replicator.
    #[must_use]
    pub fn calls(&self, address: &str) -> Option<Calls> {
        self.calls_of(address, |known| &mut known.calls)
    }

    /// Like [`Directory::calls`], on a connection that only Raft uses.
    #[must_use]
    pub fn raft_calls(&self, address: &str) -> Option<Calls> {
        self.calls_of(address, |known| &mut known.raft_calls)
    }

    fn calls_of(
        &self,
        address: &str,
        slot: impl Fn(&mut Known) -> &mut Option<(String, Calls)>,
    ) -> Option<Calls> {
        let mut all = self.known.lock();
        let known = all.get_mut(address)?;
        let target = known
            .replicator_addr
            .clone()
            .unwrap_or_else(|| format!("{}:{REPLICATOR_PORT}", host_of(address)));
        let scheme = known.peer.scheme;
        let slot = slot(known);
        if slot.as_ref().is_none_or(|(held, _)| *held != target) {
            *slot = Some((target.clone(), self.open(target, scheme)));
        }
        slot.as_ref().map(|(_, calls)| calls.clone())
    }

    fn open(&self, target: String, scheme: Scheme) -> Calls {
        let endpoint = Endpoint::from_static("http://peer")
            .connect_timeout(Duration::from_secs(2))
            .http2_keep_alive_interval(Duration::from_secs(2))
            .keep_alive_timeout(Duration::from_secs(2))
            .keep_alive_while_idle(true);
        let (tls, sockets) = (self.tls.clone(), self.sockets.clone());
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
            let (target, tls, sockets) = (target.clone(), tls.clone(), sockets.clone());
            async move {
                let tls = tls.get().http2;
                let connected = connect(sockets.as_ref(), &target, scheme, &tls);
                connected.await.map(TokioIo::new)
            }
        }));
        PeerClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Creates a request to a peer, with the cluster secret and a timeout.
    #[must_use]
    pub fn request<T>(&self, message: T, limit: Duration) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(limit);
        if let Some(secret) = self.secret.clone() {
            request
                .metadata_mut()
                .insert(header::CLUSTER_SECRET, secret);
        }
        request
    }

    /// Stores the introduction of a peer.
    pub fn heard(&self, introduction: Introduction, exchange: Option<&Exchange>, wall_ms: u64) {
        let Some(sender) = introduction.sender.clone() else {
            return;
        };
        let mut all = self.known.lock();
        let Some(known) = all.get_mut(&sender.cluster_addr) else {
            return;
        };
        if !introduction.replicator_addr.is_empty() {
            known.replicator_addr = Some(introduction.replicator_addr.clone());
        }
        if let Some(exchange) = exchange {
            known.samples.add(exchange);
        }
        known.heard = Some(Heard {
            at: Instant::now(),
            wall_ms,
            introduction,
        });
    }

    /// Blocks a peer for a reason, or unblocks it.
    pub fn block(&self, address: &str, reason: Option<String>) {
        if let Some(known) = self.known.lock().get_mut(address) {
            if let Some(reason) = &reason
                && known.blocked.as_ref() != Some(reason)
            {
                tracing::error!(peer = address, "peer is blocked: {reason}");
            }
            known.blocked = reason;
        }
    }

    /// Records whether a peer has responded.
    pub fn asked(&self, address: &str, answer: Result<(), String>) {
        if let Some(known) = self.known.lock().get_mut(address) {
            known.was_asked = true;
            let since = known.silent.take().map(|(since, _)| since);
            known.silent = answer
                .err()
                .map(|reason| (since.unwrap_or_else(Instant::now), reason));
        }
    }

    /// The last error of a peer that has not responded to this node for `min_duration`.
    #[must_use]
    pub fn silent_for(&self, address: &str, time: Duration) -> Option<String> {
        let all = self.known.lock();
        let (since, reason) = all.get(address)?.silent.as_ref()?;
        (since.elapsed() > time).then(|| reason.clone())
    }

    /// Whether all peers were contacted since this process started.
    #[must_use]
    pub fn has_asked_all(&self) -> bool {
        self.known.lock().values().all(|known| known.was_asked)
    }

    #[must_use]
    pub fn blocked(&self, address: &str) -> Option<String> {
        self.known.lock().get(address)?.blocked.clone()
    }

    /// The last introduction of a peer.
    #[must_use]
    pub fn last_heard(&self, address: &str) -> Option<Heard> {
        self.known.lock().get(address)?.heard.clone()
    }

    /// The introductions of all peers within `age`.
    #[must_use]
    pub fn heard_within(&self, age: Duration) -> Vec<Heard> {
        let all = self.known.lock();
        let heard = all.values().filter_map(|known| known.heard.clone());
        heard.filter(|heard| heard.at.elapsed() <= age).collect()
    }

    /// The offset of a peer's wall clock from this node's, in milliseconds.
    #[must_use]
    pub fn offset_ms(&self, address: &str) -> Option<i64> {
        let ahead_ns = self.known.lock().get(address)?.samples.offset_ns()?;
        Some(ahead_ns.saturating_sub(self.own_clock_ns()) / 1_000_000)
    }

    /// Whether this node's clock was compared with enough others to detect a wrong one, or with all that respond.
    #[must_use]
    pub fn knows_time(&self) -> bool {
        knows_time(&self.known.lock())
    }

    /// The offset of this node's wall clock from its monotonic clock, in nanoseconds.
    fn own_clock_ns(&self) -> i64 {
        self.wall.ns().saturating_sub(self.wall.steady_ns())
    }

    /// Cluster time in nanoseconds since 1970.
    #[must_use]
    pub fn cluster_now_ns(&self) -> i64 {
        let all = self.known.lock();
        let is_fresh = |known: &&Known| {
            known
                .heard
                .as_ref()
                .is_some_and(|heard| heard.at.elapsed() <= CLOCK_AGE)
        };
        let fresh = all.values().filter(is_fresh);
        let peers = fresh.filter_map(|known| known.samples.offset_ns());
        let clocks = peers.chain([self.own_clock_ns()]).collect();
        self.time
            .now_ns(clocks, self.wall.steady_ns(), knows_time(&all))
    }

    /// The offset of cluster time from this node's wall clock, in milliseconds.
    #[must_use]
    pub fn cluster_offset_ms(&self) -> i64 {
        self.cluster_now_ns().saturating_sub(self.wall.ns()) / 1_000_000
    }
}

fn knows_time(all: &BTreeMap<String, Known>) -> bool {
    let compared = all
        .values()
        .filter(|known| known.samples.offset_ns().is_some());
    compared.count() >= 2 || all.values().all(|known| known.was_asked)
}

/// Shared by all clients of peers.
pub type SharedDirectory = Arc<Directory>;
