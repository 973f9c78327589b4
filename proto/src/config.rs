//! The sections `[cluster]` and `[hinted_handoff]`. Both processes share these structs, so that their defaults cannot
//! differ. Each process reads its configuration file itself.

mod address;
mod environment;
mod file;
mod loopback;
mod section;
mod unread;

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use address::{
    AddressError, PeerAddress, SeedSet, UrlScheme, fingerprint, host_part, parse_peers, seed_set,
};
pub use environment::{ENV_PREFIX, environment};
pub use file::{Toml, describe_toml_error};
pub use loopback::has_host_name;
pub use section::{ConfigKey, ConfigSection};
pub use unread::{KeySpellings, UnreadSetting};

use crate::ids::MAX_NODE_ID;
use crate::limits::MAX_MESSAGE_BYTES;

/// The maximum length of a Unix socket's path: the address can hold 107 bytes on Linux and 103 on other systems.
pub const MAX_SOCKET_PATH_BYTES: usize = 100;
/// The database's socket in `socket_dir`.
pub const DATABASE_SOCKET: &str = "database.sock";
/// The replicator's socket in `socket_dir`.
pub const REPLICATOR_SOCKET: &str = "replicator.sock";
/// The default port of replicators.
pub const REPLICATOR_PORT: u16 = 8087;
/// The maximum number of nodes in a cluster.
pub const MAX_MEMBERS: usize = 64;

/// The placeholder in the manual, which everybody can read.
const EXAMPLE_SECRET: &str = "choose-a-long-random-text";

/// Keys that are accepted but have no effect.
pub const IGNORED_KEYS: &[&str] = &[
    "cluster.replication_max_retries",
    "cluster.replication_queue_depth",
    "cluster.replication_max_inflight_batches",
    "cluster.replicate_receiver_queue_depth",
    "cluster.replicate_receiver_workers",
    "cluster.replication_truncate_stale_peer_multiplier",
    "cluster.sync_max_concurrent_files",
    "hinted_handoff.max_hints_per_peer",
];

crate::section! {
    /// Cluster membership and replication. The database and its replicator both read this section.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    pub struct Cluster {
        /// Run this node as a member of a cluster. A replicator process must run alongside the database process.
        pub enabled: bool = false,
        /// ID of this node, from 1 to 1023, unique in the cluster. Never change it, because every write's version
        /// contains this ID.
        pub node_id: u32 = 1,
        /// `host:port` at which other nodes reach this node's HTTP server.
        pub cluster_addr: String = "127.0.0.1:8086".into(),
        /// Comma-separated list of the other nodes' addresses (`host:port`). Each address may be prefixed with
        /// `http://` or `https://`.
        pub peers: String = String::new(),
        /// `host:port` at which other nodes reach this node's replicator. Empty = port 8087 on the host of
        /// `cluster.cluster_addr`.
        pub replicator_addr: String = String::new(),
        /// Directory of the Unix sockets that connect the database and its replicator.
        pub socket_dir: String = "./run".into(),
        /// `host:port` at which the replicator reaches the database. Use it instead of the Unix socket when the two
        /// processes do not share a directory. Requires `cluster.secret`.
        pub database_grpc_addr: String = String::new(),
        /// `host:port` at which the database reaches the replicator. Set both this key and
        /// `cluster.database_grpc_addr`, or neither.
        pub replicator_grpc_addr: String = String::new(),
        /// Directory for the replicator's hint log, Raft log and state.
        pub replicator_dir: String = "./replicator".into(),
        /// Separate directory for the hint log. Empty = a subdirectory of `cluster.replicator_dir`.
        pub replication_log_dir: String = String::new(),
        /// Separate directory for the Raft log. Empty = a subdirectory of `cluster.replicator_dir`.
        pub raft_dir: String = String::new(),
        /// Shared secret that authenticates requests between nodes. Required when `auth.enabled` is on, unless nodes
        /// present certificates (`server.tls_client_ca_path`); every certificate of those CAs then counts as a node's.
        /// With neither, nodes know each other by their addresses. Generate one with `openssl rand -hex 16`.
        pub secret: String = String::new(),
        /// File that contains the shared secret. It is read at the start, and only if `cluster.secret` is empty.
        pub secret_file: String = String::new(),
        /// PEM file with the CA certificates used to verify other nodes. Empty = trust this node's own certificate and
        /// the system's CAs.
        pub tls_ca_path: String = String::new(),
        /// Seconds between heartbeats. Heartbeats determine whether a node is shown as connected.
        pub heartbeat_interval_secs: u64 = 2,
        /// Number of missed heartbeats after which a node is shown as disconnected.
        pub heartbeat_miss_threshold: u64 = 5,
        /// Maximum MiB of WAL entries that the database retains while its replicator is not responding.
        pub feed_retain_max_mb: u64 = 4096,
        /// Maximum age in seconds of the WAL entries that the database retains while its replicator is not responding.
        pub feed_retain_max_age_secs: u64 = 86_400,
        /// Maximum difference in milliseconds between a node's clock and the cluster time (the time on which most
        /// nodes' clocks agree).
        pub max_clock_skew_ms: u64 = 10_000,
        /// Require all nodes, not just a majority, to be up before a new cluster is formed.
        pub found_with_all: bool = false,
        /// Maximum size in bytes of a replication request to another node, before compression.
        pub replication_max_coalesce_body_bytes: usize = 8 << 20,
        /// Maximum size in bytes of a replication request from another node. The effective limit is never below 64 MiB.
        /// 0 = four times `cluster.replication_max_coalesce_body_bytes`.
        pub replicate_body_limit_bytes: usize = 0,
        /// Milliseconds between Raft heartbeats. Raft orders schema changes.
        pub raft_heartbeat_interval_ms: u64 = 250,
        /// Minimum time in milliseconds that nodes wait for a Raft heartbeat before they elect a new leader.
        pub raft_election_timeout_ms: u64 = 1000,
        /// Number of schema changes after which the Raft log is compacted.
        pub raft_snapshot_threshold: u64 = 1000,
        /// When writes are acknowledged.
        pub replication: Replication = Replication::default(),
        /// Enable routine anti-entropy: compare data with other nodes and fetch what is missing. A node that knows
        /// that it is missing data fetches it regardless.
        pub anti_entropy_enabled: bool = true,
        /// Seconds between anti-entropy runs. If a node knows that it is missing data, it fetches that data without
        /// waiting for the next run.
        pub anti_entropy_interval_secs: u64 = 60,
        /// Rate limit for anti-entropy in KiB per second. Does not apply to the initial sync of an empty node.
        pub anti_entropy_rate_kb: u64 = 8192,
        /// Let a node answer queries during its initial sync, using the data that it has received so far. If this is
        /// off, queries get 503 until the sync is complete.
        pub read_while_syncing: bool = false,
    }
}

crate::section! {
    /// When to acknowledge writes that do not set `consistency` in their URL.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    pub struct Replication {
        /// `async` acknowledges a write once it is on this node's disk. `sync_quorum` waits until the number of nodes
        /// set by `cluster.replication.sync_quorum.min_acks` have it on disk.
        pub mode: ReplicationMode = ReplicationMode::Async,
        /// Milliseconds that a write waits for other nodes before it fails with 503. The write may still succeed.
        pub ack_timeout_ms: u64 = 5000,
        /// The number of nodes that `sync_quorum` mode waits for.
        pub sync_quorum: SyncQuorum = SyncQuorum::default(),
    }
}

/// The moment at which a write without an explicit `consistency` is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicationMode {
    /// When it is durable on this node.
    Async,
    /// When it is durable on as many nodes as `sync_quorum` requires.
    SyncQuorum,
}

crate::section! {
    /// The number of nodes that must store a write.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    pub struct SyncQuorum {
        /// How many nodes must store a write before it is acknowledged: `majority` or a number. This node counts as one
        /// of them.
        pub min_acks: MinAcks = MinAcks::Majority,
    }
}

/// The number of nodes that must have a write before it is acknowledged, including this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MinAcks {
    Majority,
    Number(u32),
}

impl Serialize for MinAcks {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            MinAcks::Majority => serializer.serialize_str("majority"),
            MinAcks::Number(number) => serializer.serialize_u32(*number),
        }
    }
}

impl<'de> Deserialize<'de> for MinAcks {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum RawValue {
            Number(u32),
            Text(String),
        }
        let raw = RawValue::deserialize(deserializer)?;
        let number = match &raw {
            RawValue::Number(number) => Some(*number),
            RawValue::Text(text) if text == "majority" => return Ok(MinAcks::Majority),
            RawValue::Text(text) => text.parse().ok(),
        };
        number.map(MinAcks::Number).ok_or_else(|| {
            serde::de::Error::custom("min_acks: expected \"majority\" or a number of nodes")
        })
    }
}

crate::section! {
    /// Hinted handoff: the replicator stores writes for unreachable nodes as hints, and delivers them later.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(default)]
    pub struct HintedHandoff {
        /// Store hints on disk. If this is off, a node that was unreachable fetches the writes it missed through
        /// anti-entropy.
        pub enabled: bool = true,
        /// Maximum total size in MiB of the hints stored for all peers.
        pub max_hint_mb: u64 = 8192,
        /// Maximum age of hints in seconds.
        pub max_hint_age_secs: u64 = 86_400,
    }
}

/// Settings of other sections that a cluster depends on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SecuritySettings {
    pub auth_enabled: bool,
    pub tls_enabled: bool,
    /// Whether the certificates of clients and peers are verified.
    pub has_client_ca: bool,
}

impl Cluster {
    /// Takes the secret from `secret_file`, unless it is set or the cluster is disabled.
    ///
    /// # Errors
    /// When the file cannot be read or is empty, as a message that begins with the key.
    pub fn read_secret_file(&mut self) -> Result<(), String> {
        let path = &self.secret_file;
        if !self.enabled || !self.secret.is_empty() || path.is_empty() {
            return Ok(());
        }

        let text = std::fs::read_to_string(path)
            .map_err(|error| format!("cluster.secret_file: cannot read {path}: {error}"))?;
        if text.trim().is_empty() {
            return Err(format!("cluster.secret_file: {path} is empty"));
        }

        self.secret = text.trim().to_string();
        Ok(())
    }

    /// The address where peers reach this node's replicator.
    #[must_use]
    pub fn replicator_address(&self) -> String {
        match self.replicator_addr.as_str() {
            "" => format!("{}:{REPLICATOR_PORT}", host_part(&self.cluster_addr)),
            address => address.to_string(),
        }
    }

    /// The time without a heartbeat after which a peer counts as disconnected.
    #[must_use]
    pub fn peer_timeout(&self) -> Duration {
        let interval_secs = self.heartbeat_interval_secs;
        Duration::from_secs(interval_secs.saturating_mul(self.heartbeat_miss_threshold))
    }

    /// The path of a socket in `socket_dir`.
    #[must_use]
    pub fn socket_path(&self, name: &str) -> String {
        format!("{}/{name}", self.socket_dir.trim_end_matches('/'))
    }

    /// The directory of the hints.
    #[must_use]
    pub fn hints_dir(&self) -> String {
        self.subdirectory(&self.replication_log_dir, "hints")
    }

    /// The directory of Raft's log and identity.
    #[must_use]
    pub fn raft_dir(&self) -> String {
        self.subdirectory(&self.raft_dir, "raft")
    }

    /// The directory of the replication cursors.
    #[must_use]
    pub fn state_dir(&self) -> String {
        self.subdirectory("", "state")
    }

    fn subdirectory(&self, configured: &str, name: &str) -> String {
        match configured {
            "" => format!("{}/{name}", self.replicator_dir.trim_end_matches('/')),
            configured => configured.to_string(),
        }
    }

    /// The maximum size of a peer's request after decompression, in bytes. It is always large enough for one entry:
    /// otherwise that entry would be resent forever and block all later ones.
    #[must_use]
    pub fn body_limit_bytes(&self) -> usize {
        let limit = match self.replicate_body_limit_bytes {
            0 => self.replication_max_coalesce_body_bytes.saturating_mul(4),
            configured => configured,
        };
        limit.max(MAX_MESSAGE_BYTES)
    }

    /// All validation errors, each as a message that begins with the key. Empty if the cluster is disabled.
    #[must_use]
    pub fn validate(&self, security: SecuritySettings) -> Vec<String> {
        if !self.enabled {
            return Vec::new();
        }
        let mut errors = Vec::new();
        let mut require = |condition: bool, message: &str| {
            if !condition {
                errors.push(message.to_string());
            }
        };
        require(
            (1..=MAX_NODE_ID).contains(&self.node_id),
            "cluster.node_id: must be 1 to 1023",
        );
        self.check_addresses(&mut require);
        self.check_secret(security, &mut require);
        self.check_numbers(&mut require);
        match parse_peers(&self.peers, security.tls_enabled) {
            Ok(peers) => {
                let others = peers.iter().map(|peer| peer.address.as_str());
                require(
                    peers.len() < MAX_MEMBERS,
                    "cluster.peers: a cluster has at most 64 nodes",
                );
                let distinct_count = seed_set(&self.cluster_addr, others.clone()).addresses.len();
                let expected = peers.len() + 1;
                let self_count =
                    usize::from(others.clone().any(|other| other == self.cluster_addr));
                require(
                    distinct_count + self_count == expected,
                    "cluster.peers: contains an address twice",
                );
            }
            Err(errors) => errors.iter().for_each(|error| {
                require(false, &format!("cluster.peers: {error}"));
            }),
        }
        errors
    }

    fn check_addresses(&self, require: &mut impl FnMut(bool, &str)) {
        let mut check_address = |key: &str, value: &str| match address::check(value) {
            Ok(()) => {}
            Err(error) => require(false, &format!("cluster.{key}: {error}")),
        };
        check_address("cluster_addr", &self.cluster_addr);
        check_address("replicator_addr", &self.replicator_address());
        for (key, value) in [
            ("database_grpc_addr", &self.database_grpc_addr),
            ("replicator_grpc_addr", &self.replicator_grpc_addr),
        ] {
            if !value.is_empty() {
                check_address(key, value);
            }
        }
        require(
            self.database_grpc_addr.is_empty() == self.replicator_grpc_addr.is_empty(),
            "cluster.database_grpc_addr, cluster.replicator_grpc_addr: set both or neither",
        );
        require(
            self.cluster_addr != self.replicator_address(),
            "cluster.replicator_addr: must differ from the database address, cluster.cluster_addr",
        );
        if self.database_grpc_addr.is_empty() {
            let longest = [DATABASE_SOCKET, REPLICATOR_SOCKET]
                .map(|name| self.socket_path(name).len())
                .into_iter()
                .max();
            require(
                longest.is_some_and(|bytes| bytes <= MAX_SOCKET_PATH_BYTES),
                "cluster.socket_dir: path is too long: the socket paths in it must not exceed 100 bytes",
            );
        }
    }

    fn check_secret(&self, security: SecuritySettings, require: &mut impl FnMut(bool, &str)) {
        let has_secret = !self.secret.is_empty();
        require(
            has_secret || !security.auth_enabled || security.has_client_ca,
            "cluster.secret: is required to authenticate nodes when auth.enabled is on and no CA for client \
             certificates is set",
        );
        require(
            has_secret || self.database_grpc_addr.is_empty(),
            "cluster.secret: is required when the database and the replicator communicate over TCP \
             (cluster.database_grpc_addr)",
        );
        require(
            self.secret != EXAMPLE_SECRET,
            "cluster.secret: is the manual's example, which everybody knows. Generate one with `openssl rand -hex 16`, \
             and set it on all nodes",
        );
        require(
            self.secret.bytes().all(|byte| (0x21..0x7f).contains(&byte)),
            "cluster.secret: must only contain visible ASCII characters without spaces, because it is sent in \
             a header",
        );
    }

    fn check_numbers(&self, require: &mut impl FnMut(bool, &str)) {
        let numbers = [
            ("heartbeat_interval_secs", self.heartbeat_interval_secs),
            (
                "anti_entropy_interval_secs",
                self.anti_entropy_interval_secs,
            ),
            ("anti_entropy_rate_kb", self.anti_entropy_rate_kb),
            ("heartbeat_miss_threshold", self.heartbeat_miss_threshold),
            ("max_clock_skew_ms", self.max_clock_skew_ms),
            (
                "raft_heartbeat_interval_ms",
                self.raft_heartbeat_interval_ms,
            ),
            ("raft_snapshot_threshold", self.raft_snapshot_threshold),
            (
                "replication.ack_timeout_ms",
                self.replication.ack_timeout_ms,
            ),
        ];
        for (key, value) in numbers {
            require(value > 0, &format!("cluster.{key}: must be above 0"));
        }
        require(
            self.raft_election_timeout_ms >= self.raft_heartbeat_interval_ms.saturating_mul(2),
            "cluster.raft_election_timeout_ms: must be at least twice \
             cluster.raft_heartbeat_interval_ms",
        );
        require(
            (64 << 10..=32 << 20).contains(&self.replication_max_coalesce_body_bytes),
            "cluster.replication_max_coalesce_body_bytes: must be 64 KiB to 32 MiB",
        );
        require(
            self.replication.sync_quorum.min_acks != MinAcks::Number(0),
            "cluster.replication.sync_quorum.min_acks: must be at least 1, or \"majority\"",
        );
    }
}

impl HintedHandoff {
    /// All validation errors, each as a message that begins with the key.
    #[must_use]
    pub fn validate(&self) -> Vec<String> {
        let mut errors = Vec::new();
        if self.enabled && self.max_hint_mb == 0 {
            errors.push(
                "hinted_handoff.max_hint_mb: must be above 0; set enabled = false to disable hints"
                    .to_string(),
            );
        }
        errors
    }
}

#[cfg(test)]
mod tests;
