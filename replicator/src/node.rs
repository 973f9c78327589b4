//! This node's configuration, and the state that all parts of the replicator share.
//!
//! Take locks in this order: `last_runs`, `database_status.state`, `raft.view`, `PipelineSet::running`, the peer
//! directory, and then any other lock. The first three are Tokio watch channels, whose `borrow()` is a read lock: clone
//! the value before calling anything that may borrow it again. `raft.handover` and then `raft.proposal_gate` come before
//! all of these, because they are held across awaits.

pub mod job;
pub mod replicated_version;
pub mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use proto::config::{SeedSet, parse_peers, seed_set};
use proto::member::MemberState;
use proto::v1::{
    Fence, FenceKind, Introduction, LastRun, Member, MemberList, NodeState, RaftPhase, Sender,
    StateResponse,
};
use tokio::sync::watch;

use self::job::Job;
use self::replicated_version::ReplicatedVersion;
use self::sessions::SessionStats;
use crate::clock::NodeClock;
use crate::config::Config;
use crate::database::LocalDatabase;
use crate::hints::HintLogState;
use crate::last_runs::LastRuns;
use crate::peer::directory::SharedDirectory;
use crate::raft::RaftView;
use crate::raft::types::Raft;
use crate::random::Random;
use crate::replication::PipelineState;
use crate::replication::shared::SharedQueue;

pub struct Node {
    pub config: Config,
    pub seeds: SeedSet,
    pub database: LocalDatabase,
    pub directory: SharedDirectory,
    pub random: Arc<dyn Random>,
    pub clock: Arc<dyn NodeClock>,
    /// The monotonic clock's reading at the start.
    pub started_ns: i64,
    /// The last known state of the database.
    pub database_status: DatabaseStatus,
    pub raft: RaftState,
    pub replication: ReplicationState,
    pub alarms: ProcessAlarms,
    pub sessions: SessionStats,
    pub replicated_version: ReplicatedVersion,
    pub last_runs: watch::Sender<LastRuns>,
    pub is_draining: AtomicBool,
    pub is_stopping: AtomicBool,
    /// Every member has all writes below this version; 0 while that is not known.
    pub replicated_everywhere: AtomicU64,
    /// What keeps this node from forming or joining a cluster.
    pub formation_problems: Mutex<Vec<String>>,
    /// The explanation, while so many members have lost their Raft log that no leader can be elected.
    pub lost_majority: Mutex<Option<String>>,
    /// The addresses of the members that count as half alive, which may include this node. A verdict may be wrong, so
    /// nothing that deletes, purges or removes may read it.
    pub half_alive: Mutex<BTreeSet<String>>,
    /// A message for each of them whose fault still lasts.
    pub half_alive_warnings: Mutex<Vec<String>>,
    /// Set if the replicator's port is on loopback by mistake.
    pub loopback_warning: OnceLock<String>,
    /// This node's own removal from the cluster.
    pub leave: Job,
}

/// The last responses of the database.
#[derive(Default)]
pub struct DatabaseStatus {
    /// `None` while the database does not respond.
    pub state: watch::Sender<Option<StateResponse>>,
    /// Held while the state is being fetched.
    pub refreshing: tokio::sync::Mutex<()>,
    /// Retained while the database does not respond.
    pub identity: RwLock<DataIdentity>,
    /// The reason why the database cannot be used; `None` after a success.
    pub last_error: Mutex<Option<String>>,
}

/// The identity of a database's data.
#[derive(Debug, Clone, Default)]
pub struct DataIdentity {
    /// Empty until the database belongs to a cluster.
    pub cluster_id: Bytes,
    /// 0 until the database has responded once.
    pub db_id: u64,
    /// The protocol numbers that both programs of this node know; `None` until the database has responded once.
    pub protocols: Option<proto::v1::Protocol>,
    /// Whether the database has ever required credentials; `None` until it has responded once.
    pub is_secured: Option<bool>,
    /// The version of the database's program; empty if it is not known.
    pub release: String,
    /// The database serves other machines without credentials.
    pub is_open: bool,
}

/// The Raft instance of this node.
#[derive(Default)]
pub struct RaftState {
    pub view: watch::Sender<RaftView>,
    /// `None` while this node has no identity.
    pub handle: watch::Sender<Option<Raft>>,
    /// The index of the last Raft entry that the database has applied. Indexes start at 1.
    pub applied: watch::Sender<u64>,
    /// Whether this process took part in bootstrapping the cluster.
    pub is_founder: AtomicBool,
    /// By Raft id, the highest committed index that each member is known to have stored.
    pub seen_indexes: Mutex<BTreeMap<u64, u64>>,
    /// Held for as long as this node hands over its leadership.
    pub handover: tokio::sync::Mutex<()>,
    /// A proposal reads this while it enters the leader's log. A handover writes it to hold new proposals.
    pub proposal_gate: tokio::sync::RwLock<()>,
}

/// Replication of this node's entries to its peers.
#[derive(Default)]
pub struct ReplicationState {
    pub queue: RwLock<Option<Arc<SharedQueue>>>,
    /// The state of each pipeline, by peer address.
    pub pipelines: RwLock<BTreeMap<String, Arc<PipelineState>>>,
    pub hint_log: Arc<HintLogState>,
}

/// Conditions that make the process exit or restart.
#[derive(Default)]
pub struct ProcessAlarms {
    /// The reason why the process must exit.
    pub fatal: watch::Sender<Option<String>>,
    /// The database was replaced by another one, or Raft has failed, so the process must restart.
    pub is_outdated: watch::Sender<bool>,
    /// Peers know of entries of this node's WAL or Raft log that its own disk has lost.
    pub is_rolled_back: watch::Sender<bool>,
}

impl ReplicationState {
    /// The state of a peer's pipeline; `None` when there is none.
    #[must_use]
    pub fn pipeline(&self, address: &str) -> Option<Arc<PipelineState>> {
        self.pipelines.read().get(address).cloned()
    }

    /// Why the last attempt to deliver writes to a peer has failed.
    #[must_use]
    pub fn delivery_error(&self, address: &str) -> Option<String> {
        self.pipeline(address)?.error.lock().clone()
    }
}

impl Node {
    #[must_use]
    pub fn address(&self) -> &str {
        &self.config.cluster.cluster_addr
    }

    /// The seed set of a configuration.
    #[must_use]
    pub fn configured_seeds(config: &Config) -> SeedSet {
        let peers = parse_peers(&config.cluster.peers, config.server.tls_enabled);
        let peers = peers.unwrap_or_default();
        let addresses = peers.iter().map(|peer| peer.address.as_str());
        seed_set(&config.cluster.cluster_addr, addresses)
    }

    /// Identifies this node in all messages to peers.
    #[must_use]
    pub fn sender(&self) -> Sender {
        let identity = self.database_status.identity.read().clone();
        Sender {
            cluster_id: identity.cluster_id,
            cluster_addr: self.address().to_string(),
            node_id: self.config.cluster.node_id,
            raft_id: self.raft.view.borrow().raft_id,
            db_id: identity.db_id,
        }
    }

    /// The state that `/cluster/nodes` reports.
    #[must_use]
    pub fn node_state(&self) -> NodeState {
        let state = self.database_status.state.borrow();
        let Some(state) = state.as_ref() else {
            return NodeState::Disconnected;
        };
        match MemberState::of(state) {
            MemberState::Unjoined => NodeState::Joining,
            MemberState::Moved => NodeState::Moved,
            MemberState::Leaving => NodeState::Leaving,
            MemberState::Excluded => NodeState::Excluded,
            MemberState::Removed => NodeState::Removed,
            _ if state.syncing => NodeState::Syncing,
            _ if self.is_draining.load(Ordering::Relaxed) => NodeState::Draining,
            _ if self.raft.view.borrow().phase == RaftPhase::Undecided => NodeState::Joining,
            MemberState::Syncing | MemberState::Member => NodeState::Active,
        }
    }

    /// Reads the last state of the database; the default while it does not respond.
    pub fn read_state<T: Default>(&self, read: impl FnOnce(&StateResponse) -> T) -> T {
        let state = self.database_status.state.borrow();
        state.as_ref().map(read).unwrap_or_default()
    }

    #[must_use]
    pub fn member_list(&self) -> MemberList {
        self.read_state(|state| state.member_list.clone().unwrap_or_default())
    }

    /// The members as of the last change that the database has applied, which is therefore committed.
    #[must_use]
    pub fn applied_members(&self) -> Vec<Member> {
        self.read_state(|state| state.membership.clone().unwrap_or_default().members)
    }

    /// Whether Raft still counts an address among its members, or the change that drops it is not committed yet.
    #[must_use]
    pub fn is_member_address(&self, address: &str) -> bool {
        let has_address = |member: &Member| member.cluster_addr == address;
        let is_current = self.raft.view.borrow().members.iter().any(has_address);
        is_current || self.applied_members().iter().any(has_address)
    }

    /// The `host:port` of each program that this node knows in its cluster, including its own.
    #[must_use]
    pub fn node_addresses(&self) -> Vec<String> {
        let mut addresses = self.directory.known_addresses(self.peer_timeout());
        addresses.extend_from_slice(&self.seeds.addresses);
        addresses.push(self.config.cluster.replicator_address());
        addresses.extend(
            self.applied_members()
                .into_iter()
                .map(|member| member.cluster_addr),
        );
        addresses
    }

    #[must_use]
    pub fn fence_kind(&self) -> Option<FenceKind> {
        self.read_state(|state| state.fence.as_ref().map(Fence::kind))
    }

    /// The time without a heartbeat after which a peer counts as disconnected.
    #[must_use]
    pub fn peer_timeout(&self) -> Duration {
        self.config.cluster.peer_timeout()
    }

    /// The latest heartbeats of live nodes in this cluster. A configured node that was not added yet does not count.
    #[must_use]
    pub fn live_cluster_peers(&self) -> Vec<Introduction> {
        let heartbeats = self
            .directory
            .heartbeats_within(self.peer_timeout())
            .into_iter();
        let introductions = heartbeats.map(|heartbeat| heartbeat.introduction);
        introductions
            .filter(|peer| self.is_same_cluster(peer.sender.as_ref()))
            .collect()
    }

    /// Whether a node is known to belong to the same cluster as this one.
    #[must_use]
    pub fn is_same_cluster(&self, sender: Option<&Sender>) -> bool {
        let cluster_id = self.cluster_id();
        !cluster_id.is_empty() && sender.is_some_and(|sender| sender.cluster_id == cluster_id)
    }

    /// Whether this process took part in bootstrapping the cluster.
    #[must_use]
    pub fn is_founder(&self) -> bool {
        self.raft.is_founder.load(Ordering::Relaxed)
    }

    /// The cluster's id, once it is known.
    #[must_use]
    pub fn cluster_id(&self) -> Bytes {
        self.database_status.identity.read().cluster_id.clone()
    }

    /// Merges newer runs of continuous queries.
    pub fn merge_last_runs(&self, reported: &[LastRun]) {
        let skew_ms = self.config.cluster.max_clock_skew_ms;
        let skew_ns = i64::try_from(skew_ms.saturating_mul(1_000_000)).unwrap_or(i64::MAX);
        let latest_ns = self.clock.now_ns().saturating_add(skew_ns);
        self.last_runs
            .send_if_modified(|last_runs| last_runs.merge(reported, latest_ns));
    }
}
