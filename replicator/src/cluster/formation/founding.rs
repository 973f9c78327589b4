//! The record of a cluster's founding, and the configured nodes that the cluster has yet to see.
//!
//! A majority may found a cluster, so a node that was down at the time may have another one. Until each has been seen,
//! the cluster is *unconfirmed*: `/health` warns, and no anonymous client may create the first administrator.

use proto::v1::{Founding, StateResponse};

use crate::heartbeat::introduction::{is_empty, sender_address};
use crate::node::Node;

/// Every heartbeat carries the ids of replaced clusters, so the oldest beyond this number are forgotten.
const MAX_REPLACED_IDS: usize = 1024;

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
    let mut founding = list.founding.unwrap_or_default();
    let previous = std::mem::replace(&mut founding.replaces, database.cluster_id.clone());
    if !previous.is_empty() {
        founding.replaced_earlier.push(previous);
    }

    let excess = founding
        .replaced_earlier
        .len()
        .saturating_sub(MAX_REPLACED_IDS);
    founding.replaced_earlier.drain(..excess);
    Founding { unseen, ..founding }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::v1::MemberList;

    use super::*;

    #[test]
    fn rebuild_keeps_every_replaced_id_even_the_one_of_an_earlier_release() {
        // Only the field `replaces`, with the id "a".
        let mut founding = Founding::decode(&b"\x22\x01a"[..]).unwrap();
        assert!(founding.has_replaced(b"a"));

        for cluster_id in ["b", "c"] {
            let database = StateResponse {
                cluster_id: cluster_id.into(),
                member_list: Some(MemberList {
                    founding: Some(founding),
                    ..MemberList::default()
                }),
                ..StateResponse::default()
            };
            founding = record(&database, 0, Vec::new());
        }

        assert_eq!(founding.replaces, "c");
        let replaced = [b"a", b"b", b"c", b"d"].map(|id| founding.has_replaced(id));
        assert_eq!(replaced, [true, true, true, false]);
    }
}
