//! Decides which peers can send to the other nodes.
//!
//! A node behind a one-way firewall, or with a certificate that is refused as a client's, still responds to heartbeats.
//! It even looks like the best leader, because it has every write and all others lack its own. But it can win no
//! election, and each attempt costs the cluster its leader for a while.

use std::time::Duration;

use proto::v1::Introduction;

use super::introduction::{local_introduction, sender_address};
use crate::node::Node;

/// A peer that has sent no request for this many heartbeat intervals cannot reach this node.
const MAX_SILENT_INTERVALS: u64 = 2;

/// The addresses of the live peers that can send.
#[must_use]
pub fn sending_peers(node: &Node) -> Vec<String> {
    let interval_secs = node.config.cluster.heartbeat_interval_secs;
    let max_age = Duration::from_secs(interval_secs.saturating_mul(MAX_SILENT_INTERVALS));
    let requesters = node.directory.requested_within(max_age);
    let mut nodes = node.live_cluster_peers();
    nodes.push(local_introduction(node));

    nodes
        .iter()
        .filter(|peer| !fails_alone(peer, &nodes))
        .map(sender_address)
        .filter(|address| requesters.contains(address))
        .collect()
}

/// Whether `sender` cannot deliver to a node that a third one reaches. If none does, the receiver is at fault. This shows
/// a failure of new connections while the old one still carries heartbeats.
fn fails_alone(sender: &Introduction, nodes: &[Introduction]) -> bool {
    // A node whose database is down has nothing to deliver, and takes nothing.
    let running = || nodes.iter().filter(|node| node.log_id != 0);
    let is_reached = |receiver: &String| {
        running().any(|other| {
            sender_address(other) != *receiver && !other.undeliverable.contains(receiver)
        })
    };

    running()
        .map(sender_address)
        .any(|receiver| sender.undeliverable.contains(&receiver) && is_reached(&receiver))
}

#[cfg(test)]
mod tests {
    use proto::v1::Sender;

    use super::*;

    /// Whether each of the nodes `a`, `b` and `c` fails alone, given the nodes to which each cannot deliver.
    fn failing(undeliverable: [&[&str]; 3]) -> Vec<bool> {
        let nodes: Vec<Introduction> = ["a", "b", "c"]
            .into_iter()
            .zip(undeliverable)
            .map(|(address, undeliverable)| Introduction {
                sender: Some(Sender {
                    cluster_addr: address.into(),
                    ..Sender::default()
                }),
                log_id: 1,
                undeliverable: undeliverable.iter().map(ToString::to_string).collect(),
                ..Introduction::default()
            })
            .collect();
        nodes.iter().map(|node| fails_alone(node, &nodes)).collect()
    }

    #[test]
    fn sender_is_at_fault_only_if_another_node_reaches_its_receiver() {
        assert_eq!(failing([&[], &[], &["a", "b"]]), [false, false, true]);
        assert_eq!(failing([&[], &[], &["a"]]), [false, false, true]);
        assert_eq!(failing([&[], &["a"], &["a"]]), [false; 3]);
        assert_eq!(failing([&[], &[], &["gone"]]), [false; 3]);
    }
}
