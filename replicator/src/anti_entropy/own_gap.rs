//! Plans the repair of a gap in this node's own WAL. The database records one when a drop that it applied late has
//! removed values that belong to a new policy of the same name.
//!
//! No peer's watermark proves that it has those values, since it may have removed them in the same way. So the node
//! fetches from its peers as in an initial sync, but only from those that have caught up with it: they have its writes,
//! and have applied the same changes, after which they know what they lack.

use proto::v1::{Gap, Introduction, StateResponse};

use super::initial_sync::InitialSync;
use crate::heartbeat::caught_up::is_behind;
use crate::heartbeat::introduction::sender_address;
use crate::node::Node;
use crate::replication::state::PeerCursor;

/// The progress of the repair.
#[derive(Debug)]
pub struct OwnGapRepair {
    pub gap: Gap,
    /// The end of the WAL, and the last schema change, when the gap was first seen.
    last_position: u64,
    schema_index: u64,
    pub fetches: InitialSync,
}

impl OwnGapRepair {
    #[must_use]
    pub fn new(gap: Gap, state: &StateResponse) -> Self {
        Self {
            gap,
            last_position: state.positions.map_or(0, |positions| positions.visible),
            schema_index: state.schema_index,
            fetches: InitialSync::default(),
        }
    }

    /// The peers that have caught up. `delivered` gives the position up to which an address has this node's WAL.
    #[must_use]
    pub fn sources(
        &self,
        live_peers: &[Introduction],
        delivered: impl Fn(&str) -> u64,
    ) -> Vec<Introduction> {
        live_peers
            .iter()
            .filter(|peer| {
                peer.schema_index >= self.schema_index
                    && delivered(&sender_address(peer)) >= self.last_position
                    && !is_behind(peer, live_peers)
            })
            .cloned()
            .collect()
    }
}

/// The position up to which a peer has this node's WAL.
#[must_use]
pub fn delivered_position(node: &Node, address: &str) -> u64 {
    let Some(queue) = node.replication.queue.read().clone() else {
        return 0;
    };
    queue.read(|queue| queue.peers().get(address).map_or(0, PeerCursor::position))
}

#[cfg(test)]
mod tests {
    use proto::v1::{Positions, Sender};

    use super::*;

    fn repair() -> OwnGapRepair {
        let state = StateResponse {
            schema_index: 7,
            positions: Some(Positions {
                visible: 30,
                ..Positions::default()
            }),
            ..StateResponse::default()
        };
        OwnGapRepair::new(Gap::default(), &state)
    }

    fn peer(address: &str, schema_index: u64) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            schema_index,
            is_whole: true,
            ..Introduction::default()
        }
    }

    #[test]
    fn peer_is_no_source_until_it_has_the_writes_and_the_schema() {
        let count =
            |peers: &[Introduction], delivered| repair().sources(peers, |_| delivered).len();
        assert_eq!(count(&[peer("a", 7)], 30), 1);
        assert_eq!(count(&[peer("a", 6)], 30), 0);
        assert_eq!(count(&[peer("a", 7)], 29), 0);

        let mut with_backlog = peer("b", 6);
        with_backlog.behind.push("a".into());
        assert_eq!(count(&[peer("a", 7), with_backlog], 30), 0);
    }
}
