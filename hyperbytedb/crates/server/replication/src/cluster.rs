//! This node's view of the cluster: the local replicator, how far the other nodes have replicated this node's writes,
//! and the leader that runs continuous queries.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proto::ClusterError;
use proto::config::{self, REPLICATOR_SOCKET};
use proto::limits::{HINT_DELAY_MS, MAX_MESSAGE_BYTES};
use proto::member::Duty;
use proto::v1::replicator_client::ReplicatorClient;
use proto::v1::{NodeState, PeerProgress, PeerStatus, StatusRequest, StatusResponse};
use storage::{Engine, Version};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio_util::either::Either;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};

use super::error::ReplicationError;

/// The time for which a status response of the replicator is cached.
const STATUS_CACHE_TTL: Duration = Duration::from_secs(1);
/// The time limit of a status request to the replicator.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of recently dropped names to remember.
const MAX_DROPPED_NAMES: usize = 256;
/// The time for which a name counts as recently dropped.
const DROPPED_NAME_TTL: Duration = Duration::from_secs(60);
/// The period after startup during which requests wait for the cluster time.
const CLUSTER_TIME_WAIT: Duration = Duration::from_secs(5);
/// The interval at which a wait for the writes of other nodes checks whether they have arrived.
const DELIVERY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The latest progress report of the replicator.
#[derive(Debug, Clone, Default)]
pub struct ReplicatorProgress {
    /// The number of nodes in the cluster, including this one; 0 before the first report.
    pub members: usize,
    pub peers: Vec<PeerProgress>,
    /// When this node's leader lease expires. While it holds the lease, it runs singleton tasks such as continuous
    /// queries.
    pub lease_until: Option<Instant>,
    /// The bytes consumed from the current Follow stream.
    pub consumed_bytes: u64,
    /// The percentage of the missing data that has been copied from other nodes.
    pub synced_percent: u32,
    /// True once the replicator has reported the cluster time.
    pub has_cluster_time: bool,
    /// Every member has all writes below this version; zero if that is not known.
    pub replicated_below: Version,
    /// The age of the oldest write that a responding peer has yet to deliver to this node; zero for ordinary lag.
    pub backlog: Duration,
    /// Set while a member is half alive. Only the check for lag reads it, because copies and backups need all points.
    pub readiness_lag: Option<proto::v1::ReadinessLag>,
}

/// This node's view of its cluster.
pub struct Cluster {
    pub engine: Arc<Engine>,
    pub config: config::Cluster,
    /// The node serves other machines without credentials; see [`proto::peer_auth::PeerAuth::is_open`].
    pub is_open: bool,
    /// The node has started with authentication. It tells the other members so once it is secured.
    pub requires_credentials: bool,
    pub replicator: ReplicatorClient<InterceptedService<Channel, SecretHeader>>,
    pub progress: watch::Sender<ReplicatorProgress>,
    /// The number of the current Follow stream. A newer stream ends the older one.
    pub follow_generation: watch::Sender<u64>,
    /// The last position of the WAL that a replicator may have got, from this process or an earlier one.
    pub(super) streamed_through: AtomicU64,
    pub read_index: super::schema::ReadIndexRounds,
    pub run_errors: super::last_runs::RunErrors,
    /// Set if the peer port is on loopback by mistake.
    pub loopback_warning: OnceLock<String>,
    /// The index of the last change that this version could not apply, and the reason.
    pub(super) unknown_change: Mutex<Option<(u64, String)>>,
    status: tokio::sync::Mutex<Option<(Instant, StatusResponse)>>,
    recently_dropped: Mutex<VecDeque<(Instant, String)>>,
    started: Instant,
    /// See [`Engine::time_until_version_ceiling`].
    writes_wait_until: Instant,
}

/// Adds the cluster secret to each call, which the replicator requires over TCP.
#[derive(Clone)]
pub struct SecretHeader(Option<MetadataValue<Ascii>>);

impl Interceptor for SecretHeader {
    fn call(&mut self, mut call: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        if let Some(secret) = self.0.clone() {
            let name = proto::frame::header::CLUSTER_SECRET;
            call.metadata_mut().insert(name, secret);
        }
        Ok(call)
    }
}

/// The address of this node's replicator process.
#[derive(Debug, Clone)]
enum ReplicatorAddress {
    Unix(PathBuf),
    Tcp(String),
}

impl ReplicatorAddress {
    fn from_config(config: &config::Cluster) -> Self {
        match config.replicator_grpc_addr.as_str() {
            "" => ReplicatorAddress::Unix(config.socket_path(REPLICATOR_SOCKET).into()),
            address => ReplicatorAddress::Tcp(address.to_string()),
        }
    }

    /// A channel that connects on first use, and again after each failure.
    fn channel(self) -> Channel {
        let endpoint = Endpoint::from_static("http://replicator")
            .connect_timeout(Duration::from_secs(2))
            .http2_keep_alive_interval(Duration::from_secs(5))
            .keep_alive_timeout(Duration::from_secs(5));
        endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
            let address = self.clone();
            async move {
                Ok::<_, std::io::Error>(match address {
                    ReplicatorAddress::Unix(path) => {
                        TokioIo::new(Either::Left(UnixStream::connect(path).await?))
                    }
                    ReplicatorAddress::Tcp(address) => {
                        TokioIo::new(Either::Right(TcpStream::connect(address).await?))
                    }
                })
            }
        }))
    }
}

impl Cluster {
    /// Creates the state of a node from `config`, without connecting to the replicator.
    #[must_use]
    pub fn new(engine: Arc<Engine>, config: config::Cluster) -> Self {
        let channel = ReplicatorAddress::from_config(&config).channel();
        let secret = SecretHeader(config.secret.parse().ok());
        let replicator = ReplicatorClient::with_interceptor(channel, secret)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        Self {
            started: Instant::now(),
            writes_wait_until: Instant::now() + engine.time_until_version_ceiling(),
            streamed_through: AtomicU64::new(engine.positions().visible),
            engine,
            config,
            is_open: false,
            requires_credentials: false,
            replicator,
            progress: watch::Sender::new(ReplicatorProgress::default()),
            follow_generation: watch::Sender::new(0),
            read_index: super::schema::ReadIndexRounds::default(),
            run_errors: super::last_runs::RunErrors::default(),
            loopback_warning: OnceLock::new(),
            unknown_change: Mutex::default(),
            status: tokio::sync::Mutex::new(None),
            recently_dropped: Mutex::new(VecDeque::new()),
        }
    }

    /// The last position of this node's WAL that a peer can know of, unless the node was reset.
    pub(super) fn shared_through(&self) -> u64 {
        // Peers also copy the watermark with which this node closes a gap in its own WAL.
        let wal_id = self.engine.identity().wal_id;
        let own_watermark = self.engine.watermark(self.config.node_id.into(), wal_id);
        own_watermark.max(self.streamed_through.load(Ordering::SeqCst))
    }

    /// The configured address of the replicator.
    #[must_use]
    pub fn replicator_address(&self) -> String {
        match ReplicatorAddress::from_config(&self.config) {
            ReplicatorAddress::Unix(path) => path.display().to_string(),
            ReplicatorAddress::Tcp(address) => address,
        }
    }

    /// Converts an error of a replicator call to an error for clients.
    pub fn convert_error(&self, status: tonic::Status) -> ReplicationError {
        // Tonic itself creates this error when it cannot connect.
        let has_code = status.metadata().contains_key(proto::error::CODE_HEADER);
        if status.code() == tonic::Code::Unavailable && !has_code {
            return ReplicationError::ReplicatorDown {
                address: self.replicator_address(),
                message: status.message().to_string(),
                state: self.member_state(),
            };
        }
        ClusterError::from(status).into()
    }

    /// The status of the replicator and of the other nodes, at most a second old.
    ///
    /// # Errors
    /// When the replicator does not respond.
    pub async fn status(&self) -> Result<StatusResponse, ReplicationError> {
        let mut cached = self.status.lock().await;
        if let Some((fetched_at, status)) = cached.as_ref()
            && fetched_at.elapsed() < STATUS_CACHE_TTL
        {
            return Ok(status.clone());
        }
        let mut request = tonic::Request::new(StatusRequest {});
        request.set_timeout(STATUS_TIMEOUT);
        let response = self.replicator.clone().status(request).await;
        let status = response
            .map_err(|status| self.convert_error(status))?
            .into_inner();
        *cached = Some((Instant::now(), status.clone()));
        Ok(status)
    }

    /// Makes the next [`Cluster::status`] ask the replicator.
    pub async fn forget_status(&self) {
        *self.status.lock().await = None;
    }

    /// Returns true if this node holds the leader lease and runs singleton tasks, such as continuous queries.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        let until = self.progress.borrow().lease_until;
        until.is_some_and(|until| Instant::now() < until)
            && self.member_state().allows(Duty::WritePoints)
    }

    /// Returns true if this node knows of another one that leads the cluster.
    pub async fn has_other_leader(&self) -> bool {
        let status = self.status().await;
        status.is_ok_and(|status| ![0, status.raft_id].contains(&status.leader_raft_id))
    }

    /// Returns true if this node and the peers that respond to it are most of the members. A known leader would not show
    /// that, since Raft remembers the last one across a restart.
    pub(super) fn reaches_majority(&self) -> bool {
        let progress = self.progress.borrow();
        let live_peers = progress.peers.iter().filter(|peer| peer.alive).count();
        live_peers + 1 > progress.members / 2
    }

    /// The number of nodes in the cluster, including this one. Before the replicator's first report, the configured
    /// peers are counted.
    #[must_use]
    pub fn member_count(&self) -> usize {
        match self.progress.borrow().members {
            0 => config::parse_peers(&self.config.peers, false).map_or(1, |peers| peers.len() + 1),
            members => members,
        }
    }

    /// Shortly after startup, waits until the replicator has reported the cluster time. This must happen before any
    /// change gets a version: a version from a clock that is ahead would win over all later changes.
    pub async fn wait_for_cluster_time(&self) {
        if Instant::now() < self.writes_wait_until {
            tokio::time::sleep_until(self.writes_wait_until.into()).await;
        }
        if self.progress.borrow().has_cluster_time || self.started.elapsed() >= CLUSTER_TIME_WAIT {
            return;
        }
        let mut progress = self.progress.subscribe();
        let time_reported = async {
            let changed = progress.wait_for(|progress| progress.has_cluster_time);
            changed.await.map(drop)
        };
        // After the timeout, the node relies on its own clock.
        let _timed_out =
            tokio::time::timeout_at((self.started + CLUSTER_TIME_WAIT).into(), time_reported).await;
    }

    /// The time before which every write to any member has reached this node, in nanoseconds since 1970.
    #[must_use]
    pub fn replicated_until_ns(&self) -> Option<i64> {
        self.replicated_below().map(Version::time_ns)
    }

    /// The version below which every write to any member has reached this node.
    #[must_use]
    pub fn replicated_below(&self) -> Option<Version> {
        let version = self.progress.borrow().replicated_below;
        // The replicator learns of a gap only after the database has recorded it.
        let is_complete = !self.engine.is_syncing() && self.engine.gaps().is_empty();
        (is_complete && version != Version::ZERO).then_some(version)
    }

    /// Names the nodes that may have acknowledged writes below `version` which this node lacks. `None` if it has all.
    #[must_use]
    pub fn undelivered_from(&self, version: Version) -> Option<String> {
        if self.replicated_until_ns() > Some(version.time_ns()) {
            return None;
        }
        let peers = self.progress.borrow().peers.clone();
        let name = |peer: &PeerProgress| match peer.node_id {
            0 => peer.cluster_addr.clone(),
            id => format!("node {id} at {}", peer.cluster_addr),
        };
        // A silent node keeps the writes of all others from counting as replicated, so those are named only without one.
        let has_silent_peer = peers.iter().any(|peer| !peer.alive);
        let is_cause = |peer: &&PeerProgress| {
            !peer.alive || !has_silent_peer && peer.settled_version <= version.0
        };
        let mut names: Vec<String> = peers.iter().filter(is_cause).map(name).collect();
        if names.is_empty() {
            // The points were acknowledged, but they fell into a gap that has yet to be repaired.
            names = peers.iter().map(name).collect();
        }
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// Waits for the writes that any member has acknowledged before this call. Gives up after the time in which a silent
    /// member counts as disconnected, and then names the nodes that may still have some.
    pub async fn wait_for_earlier_writes(&self) -> Option<String> {
        self.wait_for_writes(self.config.peer_timeout()).await
    }

    /// Like [`Cluster::wait_for_earlier_writes`], but while a member is disconnected, whose confirmation will not come,
    /// waits only until the others would have reported a backlog.
    pub async fn wait_for_writes_of_live_members(&self) -> Option<String> {
        let heartbeat = Duration::from_secs(self.config.heartbeat_interval_secs);
        let hint_delay = Duration::from_millis(HINT_DELAY_MS);
        self.wait_for_writes(hint_delay.saturating_add(heartbeat.saturating_mul(2)))
            .await
    }

    async fn wait_for_writes(&self, timeout_in_outage: Duration) -> Option<String> {
        let version = self.engine.next_version();
        let started = Instant::now();
        loop {
            // A node that has just started knows no peer until its replicator reports.
            let is_uninformed = self.member_count() > 1 && self.replicated_below().is_none();
            let nodes = self
                .undelivered_from(version)
                .or_else(|| is_uninformed.then(|| "other nodes".to_string()))?;

            let waited = started.elapsed();
            if waited >= self.config.peer_timeout()
                || waited >= timeout_in_outage && self.has_disconnected_peer().await
            {
                return Some(nodes);
            }
            tokio::time::sleep(DELIVERY_POLL_INTERVAL).await;
        }
    }

    /// Returns true if either process of a peer is known to be down.
    async fn has_disconnected_peer(&self) -> bool {
        if self.progress.borrow().peers.iter().any(|peer| !peer.alive) {
            return true;
        }

        let is_disconnected = |peer: &PeerStatus| peer.state() == NodeState::Disconnected;
        let status = self.status().await;
        status.is_ok_and(|status| status.peers.iter().any(is_disconnected))
    }

    /// Records that a name was dropped.
    pub fn record_dropped(&self, name: &str) {
        let mut dropped = self.recently_dropped.lock();
        if dropped.len() >= MAX_DROPPED_NAMES {
            dropped.pop_front();
        }
        dropped.push_back((Instant::now(), name.to_string()));
    }

    /// Returns true if a name was dropped within the last minute.
    #[must_use]
    pub fn was_dropped(&self, name: &str) -> bool {
        let mut dropped = self.recently_dropped.lock();
        dropped.retain(|(dropped_at, _)| dropped_at.elapsed() < DROPPED_NAME_TTL);
        dropped.iter().any(|(_, dropped_name)| dropped_name == name)
    }
}
