//! The directory of the other nodes: their addresses, connections and last heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use daemon::throttle::FailureThrottle;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proto::ClusterError;
use proto::config::{PeerAddress, REPLICATOR_PORT, UrlScheme, host_part};
use proto::frame::header;
use proto::limits::MAX_MESSAGE_BYTES;
use proto::v1::Introduction;
use proto::v1::peer_client::PeerClient;
use tokio::time::Instant;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};

use super::cluster_time::{ClockExchange, ClockSamples, ClusterTime};
use super::connect::connect;
use super::tls::SharedTls;
use crate::clock::NodeClock;
use crate::sockets::Sockets;

/// The clock samples of a peer are ignored once it has been silent for this long.
const MAX_CLOCK_SAMPLE_AGE: Duration = Duration::from_secs(30);

/// gRPC client of another replicator.
pub type PeerRpcClient = PeerClient<Channel>;

/// The last heartbeat from a peer.
#[derive(Debug, Clone)]
pub struct Heartbeat {
    pub received_at: Instant,
    /// Milliseconds since 1970.
    pub wall_ms: u64,
    pub introduction: Introduction,
}

/// A peer's response to a heartbeat of this node, whether or not the two accept each other.
#[derive(Debug, Clone)]
pub struct Contact {
    pub address: String,
    pub introduction: Introduction,
    /// Why the peer rejects this node.
    pub refusal: Option<ClusterError>,
}

struct PeerInfo {
    peer: PeerAddress,
    /// The address of its replicator, once known.
    replicator_addr: Option<String>,
    client: Option<(String, PeerRpcClient)>,
    /// Raft has a connection of its own, so that other traffic cannot delay its heartbeats.
    raft_client: Option<(String, PeerRpcClient)>,
    last_heartbeat: Option<Heartbeat>,
    /// When a heartbeat last arrived as a request of the peer, and not as its response to one of this node.
    last_request_at: Option<Instant>,
    last_contact: Option<(Instant, Contact)>,
    /// Whether its replicator responded to the last attempt, or its database did without saying that it is empty.
    may_have_data: bool,
    clock_samples: ClockSamples,
    /// The reason why this node does not communicate with the peer.
    block_reason: Option<String>,
    /// Whether the peer was contacted, with or without a response.
    was_contacted: bool,
    /// Set while requests to the peer are failing: when they began to fail, and the latest error. The peer's own
    /// heartbeats may still be reaching this node.
    outage: Option<(Instant, String)>,
    outage_warnings: FailureThrottle,
}

/// All other nodes, by the address of their database.
pub struct PeerDirectory {
    pub local_address: String,
    sockets: Arc<dyn Sockets>,
    tls: SharedTls,
    scheme: UrlScheme,
    secret: Option<MetadataValue<Ascii>>,
    peers: Mutex<BTreeMap<String, PeerInfo>>,
    clock: Arc<dyn NodeClock>,
    cluster_time: ClusterTime,
}

impl PeerDirectory {
    /// `scheme` applies to peers that are not listed in the configuration.
    #[must_use]
    pub fn new(
        local_address: &str,
        peers: Vec<PeerAddress>,
        sockets: Arc<dyn Sockets>,
        tls: SharedTls,
        scheme: UrlScheme,
        secret: &str,
        clock: Arc<dyn NodeClock>,
    ) -> Self {
        let directory = Self {
            local_address: local_address.to_string(),
            sockets,
            tls,
            scheme,
            secret: if secret.is_empty() {
                None
            } else {
                secret.parse().ok()
            },
            peers: Mutex::default(),
            cluster_time: ClusterTime::new(clock.now_ns().saturating_sub(clock.monotonic_ns())),
            clock,
        };
        for peer in peers
            .into_iter()
            .filter(|peer| peer.address != local_address)
        {
            directory.add_peer(peer);
        }
        directory
    }

    fn add_peer(&self, peer: PeerAddress) {
        let info = PeerInfo {
            peer: peer.clone(),
            replicator_addr: None,
            client: None,
            raft_client: None,
            last_heartbeat: None,
            last_request_at: None,
            last_contact: None,
            may_have_data: false,
            clock_samples: ClockSamples::default(),
            block_reason: None,
            was_contacted: false,
            outage: None,
            outage_warnings: FailureThrottle::default(),
        };
        self.peers.lock().entry(peer.address).or_insert(info);
    }

    /// Adds an address that another node has reported.
    pub fn add(&self, address: &str) {
        if address != self.local_address && !address.is_empty() {
            self.add_peer(PeerAddress {
                address: address.to_string(),
                scheme: self.scheme,
            });
        }
    }

    /// Forgets a node that was removed.
    pub fn remove(&self, address: &str) {
        self.peers.lock().remove(address);
    }

    #[must_use]
    pub fn peers(&self) -> Vec<PeerAddress> {
        self.peers
            .lock()
            .values()
            .map(|info| info.peer.clone())
            .collect()
    }

    /// The addresses of both programs of each peer, and of the nodes that peers have named in heartbeats within
    /// `max_age`. A node that lists only some members, or has been away, may not know its leader otherwise.
    #[must_use]
    pub fn known_addresses(&self, max_age: Duration) -> Vec<String> {
        let peers = self.peers.lock();
        let mut addresses = BTreeSet::new();
        for (address, info) in peers.iter() {
            addresses.insert(address);
            addresses.extend(info.replicator_addr.as_ref());
            if let Some(heartbeat) = &info.last_heartbeat
                && heartbeat.received_at.elapsed() <= max_age
            {
                addresses.extend(heartbeat.introduction.peers.iter());
            }
        }
        addresses.into_iter().cloned().collect()
    }

    /// The TLS configuration for connections to peers.
    #[must_use]
    pub fn tls(&self) -> &SharedTls {
        &self.tls
    }

    /// The network used to connect to peers.
    #[must_use]
    pub fn sockets(&self) -> &Arc<dyn Sockets> {
        &self.sockets
    }

    /// Sets the address of a peer's replicator.
    pub fn set_replicator_addr(&self, address: &str, replicator_addr: &str) {
        if let Some(info) = self.peers.lock().get_mut(address)
            && !replicator_addr.is_empty()
        {
            info.replicator_addr = Some(replicator_addr.to_string());
        }
    }

    /// The address of a peer's replicator, once known.
    #[must_use]
    pub fn replicator_addr(&self, address: &str) -> Option<String> {
        self.peers.lock().get(address)?.replicator_addr.clone()
    }

    /// The client of a peer's replicator.
    #[must_use]
    pub fn client(&self, address: &str) -> Option<PeerRpcClient> {
        self.cached_client(address, |info| &mut info.client)
    }

    /// Like [`PeerDirectory::client`], on a connection that only Raft uses.
    #[must_use]
    pub fn raft_client(&self, address: &str) -> Option<PeerRpcClient> {
        self.cached_client(address, |info| &mut info.raft_client)
    }

    fn cached_client(
        &self,
        address: &str,
        select_slot: impl Fn(&mut PeerInfo) -> &mut Option<(String, PeerRpcClient)>,
    ) -> Option<PeerRpcClient> {
        let mut peers = self.peers.lock();
        let info = peers.get_mut(address)?;
        let target = info
            .replicator_addr
            .clone()
            .unwrap_or_else(|| format!("{}:{REPLICATOR_PORT}", host_part(address)));
        let scheme = info.peer.scheme;
        let slot = select_slot(info);
        if slot
            .as_ref()
            .is_none_or(|(cached_target, _)| *cached_target != target)
        {
            *slot = Some((target.clone(), self.open_client(target, scheme)));
        }
        slot.as_ref().map(|(_, client)| client.clone())
    }

    /// A node's address with the scheme by which it is reached. The node need not be a peer.
    #[must_use]
    pub fn peer_address(&self, address: &str) -> PeerAddress {
        let scheme = self.peers.lock().get(address).map(|info| info.peer.scheme);
        PeerAddress {
            address: address.to_string(),
            scheme: scheme.unwrap_or(self.scheme),
        }
    }

    /// A client with a connection of its own to the replicator at `target`.
    #[must_use]
    pub fn open_client(&self, target: String, scheme: UrlScheme) -> PeerRpcClient {
        let endpoint = Endpoint::from_static("http://peer")
            .connect_timeout(Duration::from_secs(2))
            .http2_keep_alive_interval(Duration::from_secs(2))
            .keep_alive_timeout(Duration::from_secs(2))
            .keep_alive_while_idle(true);
        let tls = self.tls.clone();
        let sockets = self.sockets.clone();
        let channel = endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
            let target = target.clone();
            let tls = tls.clone();
            let sockets = sockets.clone();
            async move {
                let tls = tls.get().http2;
                let connected = connect(sockets.as_ref(), &target, scheme, &tls);
                connected.await.map(TokioIo::new)
            }
        }));
        PeerClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Creates a request to a peer, with the cluster secret and a timeout.
    #[must_use]
    pub fn request<T>(&self, message: T, timeout: Duration) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(timeout);
        if let Some(secret) = self.secret.clone() {
            request
                .metadata_mut()
                .insert(header::CLUSTER_SECRET, secret);
        }
        request
    }

    /// Records a heartbeat from a peer. It has an `exchange` if it is a response.
    pub fn record_heartbeat(
        &self,
        introduction: Introduction,
        exchange: Option<&ClockExchange>,
        wall_ms: u64,
    ) {
        let Some(sender) = introduction.sender.clone() else {
            return;
        };
        let mut peers = self.peers.lock();
        let Some(info) = peers.get_mut(&sender.cluster_addr) else {
            return;
        };
        if !introduction.replicator_addr.is_empty() {
            info.replicator_addr = Some(introduction.replicator_addr.clone());
        }
        match exchange {
            Some(exchange) => info.clock_samples.add(exchange),
            None => info.last_request_at = Some(Instant::now()),
        }
        info.last_heartbeat = Some(Heartbeat {
            received_at: Instant::now(),
            wall_ms,
            introduction,
        });
    }

    /// Blocks a peer for the given reason; `None` unblocks it.
    pub fn set_block_reason(&self, address: &str, reason: Option<String>) {
        if let Some(info) = self.peers.lock().get_mut(address) {
            if let Some(reason) = &reason
                && info.block_reason.as_ref() != Some(reason)
            {
                tracing::error!(peer = address, "peer is blocked: {reason}");
            }
            info.block_reason = reason;
        }
    }

    pub fn record_response(&self, contact: Contact) {
        if let Some(info) = self.peers.lock().get_mut(&contact.address) {
            info.last_contact = Some((Instant::now(), contact));
        }
    }

    /// The last response of each peer, unless it is older than `max_age` or a later heartbeat has failed.
    #[must_use]
    pub fn contacts_within(&self, max_age: Duration) -> Vec<Contact> {
        let peers = self.peers.lock();
        let responding = peers.values().filter(|info| info.outage.is_none());
        let contacts = responding.filter_map(|info| info.last_contact.as_ref());
        let fresh = contacts.filter(|(at, _)| at.elapsed() <= max_age);
        fresh.map(|(_, contact)| contact.clone()).collect()
    }

    /// The peers that responded to the last attempt, except empty databases whose replicator did not.
    #[must_use]
    pub fn reachable_peers(&self) -> Vec<String> {
        let peers = self.peers.lock();
        let reachable = peers.iter().filter(|(_, info)| info.may_have_data);
        reachable.map(|(address, _)| address.clone()).collect()
    }

    /// Records the outcome of a heartbeat to a peer.
    pub fn record_attempt(&self, address: &str, result: Result<(), String>, may_have_data: bool) {
        if let Some(info) = self.peers.lock().get_mut(address) {
            info.may_have_data = may_have_data;
            info.was_contacted = true;
            match &result {
                // One outage has several errors, such as a reset and then a refusal.
                Err(reason) if info.outage_warnings.is_due("outage") => {
                    tracing::warn!(peer = address, "a peer does not respond: {reason}");
                }
                Ok(()) if info.outage_warnings.end() => {
                    tracing::info!(peer = address, "a peer responds again");
                }
                _ => {}
            }

            let since = info.outage.take().map(|(since, _)| since);
            info.outage = result
                .err()
                .map(|reason| (since.unwrap_or_else(Instant::now), reason));
        }
    }

    /// Returns the latest error if the peer has not responded to this node for longer than `min_duration`.
    #[must_use]
    pub fn outage_reason(&self, address: &str, min_duration: Duration) -> Option<String> {
        let peers = self.peers.lock();
        let (since, reason) = peers.get(address)?.outage.as_ref()?;
        (since.elapsed() > min_duration).then(|| reason.clone())
    }

    /// Whether all peers were contacted since this process started.
    #[must_use]
    pub fn has_contacted_all(&self) -> bool {
        self.peers.lock().values().all(|info| info.was_contacted)
    }

    #[must_use]
    pub fn block_reason(&self, address: &str) -> Option<String> {
        self.peers.lock().get(address)?.block_reason.clone()
    }

    /// The last heartbeat from a peer.
    #[must_use]
    pub fn last_heartbeat(&self, address: &str) -> Option<Heartbeat> {
        self.peers.lock().get(address)?.last_heartbeat.clone()
    }

    /// The last heartbeat of each peer, unless it is older than `max_age`.
    #[must_use]
    pub fn heartbeats_within(&self, max_age: Duration) -> Vec<Heartbeat> {
        let peers = self.peers.lock();
        let heartbeats = peers
            .values()
            .filter_map(|info| info.last_heartbeat.clone());
        heartbeats
            .filter(|heartbeat| heartbeat.received_at.elapsed() <= max_age)
            .collect()
    }

    /// The addresses of the peers whose last heartbeat is not older than `max_age`.
    #[must_use]
    pub fn heard_within(&self, max_age: Duration) -> Vec<String> {
        let peers = self.peers.lock();
        let heard = peers.iter().filter(|(_, info)| {
            let heartbeat = info.last_heartbeat.as_ref();
            heartbeat.is_some_and(|heartbeat| heartbeat.received_at.elapsed() <= max_age)
        });
        heard.map(|(address, _)| address.clone()).collect()
    }

    /// The addresses of the peers that have themselves sent a heartbeat to this node within `max_age`.
    #[must_use]
    pub fn requested_within(&self, max_age: Duration) -> Vec<String> {
        self.peers
            .lock()
            .iter()
            .filter(|(_, info)| {
                info.last_request_at
                    .is_some_and(|at| at.elapsed() <= max_age)
            })
            .map(|(address, _)| address.clone())
            .collect()
    }

    /// The offset of a peer's wall clock from this node's, in milliseconds.
    #[must_use]
    pub fn offset_ms(&self, address: &str) -> Option<i64> {
        let offset_ns = self.peers.lock().get(address)?.clock_samples.offset_ns()?;
        Some(offset_ns.saturating_sub(self.wall_clock_offset_ns()) / 1_000_000)
    }

    /// Whether cluster time is known: at least two peers have provided clock samples, or all peers were contacted.
    #[must_use]
    pub fn is_time_known(&self) -> bool {
        is_time_known(&self.peers.lock())
    }

    /// The offset of this node's wall clock from its monotonic clock, in nanoseconds.
    fn wall_clock_offset_ns(&self) -> i64 {
        self.clock
            .now_ns()
            .saturating_sub(self.clock.monotonic_ns())
    }

    /// Cluster time in nanoseconds since 1970.
    #[must_use]
    pub fn cluster_now_ns(&self) -> i64 {
        let peers = self.peers.lock();
        let is_fresh = |info: &&PeerInfo| {
            info.last_heartbeat
                .as_ref()
                .is_some_and(|heartbeat| heartbeat.received_at.elapsed() <= MAX_CLOCK_SAMPLE_AGE)
        };
        let fresh_peers = peers.values().filter(is_fresh);
        let peer_offsets = fresh_peers.filter_map(|info| info.clock_samples.offset_ns());
        let offsets = std::iter::once(self.wall_clock_offset_ns())
            .chain(peer_offsets)
            .collect();
        self.cluster_time
            .now_ns(offsets, self.clock.monotonic_ns(), is_time_known(&peers))
    }

    /// The offset of cluster time from this node's wall clock, in milliseconds.
    #[must_use]
    pub fn cluster_offset_ms(&self) -> i64 {
        self.cluster_now_ns().saturating_sub(self.clock.now_ns()) / 1_000_000
    }
}

fn is_time_known(peers: &BTreeMap<String, PeerInfo>) -> bool {
    let sampled_peers = peers
        .values()
        .filter(|info| info.clock_samples.offset_ns().is_some());
    sampled_peers.count() >= 2 || peers.values().all(|info| info.was_contacted)
}

/// A directory shared by all peer clients.
pub type SharedDirectory = Arc<PeerDirectory>;
