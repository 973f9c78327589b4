//! The record of a cluster's founding, and the configured nodes that the cluster has yet to see.
//!
//! A majority may found a cluster, so a node that was down at the time may have another one. Until each has been seen,
//! the cluster is *unconfirmed*: `/health` warns, and no anonymous client may create the first administrator.

use proto::v1::{Founding, StateResponse};

use crate::heartbeat::introduction::{is_empty, sender_address};
use crate::node::Node;

/// The peers that are known to bring no other cluster and no data of their own.
#[must_use]
pub fn seen_peers(node: &Node) -> Vec<String> {
    let heartbeats = node.directory.heartbeats_within(node.peer_timeout());
    let peers = heartbeats.iter().map(|heartbeat| &heartbeat.introduction);
    let seen = peers.filter(|peer| is_empty(peer) || node.is_same_cluster(peer.sender.as_ref()));
    seen.map(sender_address).collect()
}

/// The configured peers that are not among [`seen_peers`].
#[must_use]
pub fn unseen_peers(node: &Node) -> Vec<String> {
    let seen = seen_peers(node);
    let mut addresses = node.seeds.addresses.clone();
    addresses.retain(|address| address != node.address() && !seen.contains(address));
    addresses
}

/// The record for a cluster that is founded at `now_ms` with the schema of a database.
#[must_use]
pub fn record(database: &StateResponse, now_ms: u64, unseen: Vec<String>) -> Founding {
    if database.cluster_id.is_empty() {
        return Founding {
            founded_ms: now_ms,
            was_empty: !database.has_own_schema,
            unseen,
            ..Founding::default()
        };
    }
    let list = database.member_list.clone().unwrap_or_default();
    Founding {
        replaces: database.cluster_id.clone(),
        unseen,
        ..list.founding.unwrap_or_default()
    }
}
