//! Decides whom to ask for the points of lost files. The database decides whether an answer has restored them.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::v1::Introduction;
use tokio::time::Instant;

use crate::heartbeat::caught_up::is_behind;
use crate::heartbeat::introduction::{local_introduction, sender_address};
use crate::heartbeat::undelivered::undelivered;
use crate::node::Node;

/// The delay before a peer is asked again that may well have the points.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// What this node knows of a peer from which it is about to fetch.
#[derive(Debug, Clone, Copy, Default)]
pub struct SourceStanding {
    pub is_whole: bool,
    /// The peer has received all writes that this node has in files, or has been told of a gap.
    pub is_up_to_date: bool,
}

impl SourceStanding {
    #[must_use]
    pub fn new(node: &Node, address: &str) -> Self {
        let mut nodes = node.live_cluster_peers();
        let Some(index) = nodes.iter().position(|it| sender_address(it) == address) else {
            return Self::default();
        };
        let peer = nodes.swap_remove(index);
        nodes.push(local_introduction(node));
        let flushed = node.read_state(|state| state.positions.map(|positions| positions.flushed));
        let queue = node.replication.queue.read().clone();
        let cursor =
            queue.and_then(|queue| queue.read(|queue| queue.peers().get(address).cloned()));
        let has_local_writes = cursor.zip(flushed).is_some_and(|(cursor, flushed)| {
            cursor.position() >= flushed && !cursor.has_pending_gap
        });
        Self {
            is_whole: peer.is_whole,
            is_up_to_date: has_local_writes
                && !is_behind(&peer, &nodes)
                && undelivered(&peer, &nodes).is_empty(),
        }
    }
}

/// When each peer was last asked, and whether it delivered all that it has.
#[derive(Debug, Default)]
pub struct LostFileRequests(BTreeMap<String, (Instant, bool)>);

impl LostFileRequests {
    /// The peer to ask now, if any. A peer that is incomplete itself and has answered is asked again only after
    /// `interval`, because a loss that no peer can repair lasts until an operator acts.
    #[must_use]
    pub fn next_peer<'a>(
        &self,
        live_peers: &'a [Introduction],
        interval: Duration,
    ) -> Option<&'a Introduction> {
        let last_request = |peer: &Introduction| self.0.get(&sender_address(peer)).copied();
        let is_due = |peer: &&Introduction| match last_request(peer) {
            None => true,
            Some((at, true)) if !peer.is_whole => at.elapsed() >= interval.max(RETRY_DELAY),
            Some((at, _)) => at.elapsed() >= RETRY_DELAY,
        };
        let due = live_peers.iter().filter(is_due);
        due.min_by_key(|peer| (last_request(peer), !peer.is_whole))
    }

    pub fn record(&mut self, peer: &str, succeeded: bool) {
        self.0.insert(peer.to_string(), (Instant::now(), succeeded));
    }
}
