//! Gathers the facts from which [`super::leadership`] decides.

use std::sync::atomic::Ordering;
use std::time::Duration;

use proto::v1::FenceKind;

use super::leadership::LeadershipView;
use crate::heartbeat::introduction::local_introduction;
use crate::node::Node;
use crate::status::wrong_clock_ms;

/// A peer that has sent no request for this many heartbeat intervals cannot reach this node.
const MAX_SILENT_INTERVALS: u64 = 2;
/// The same for the verdict on a half-alive member, which allows for one more, because more depends on it.
const LATE_INTERVALS: u64 = 3;

/// The facts as they are now. A handover lasts for seconds, so each of its decisions needs a new view.
#[must_use]
pub fn leadership_view(node: &Node) -> LeadershipView {
    let (peers, strangers) = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter()
        .map(|heartbeat| heartbeat.introduction)
        .partition(|peer| node.is_same_cluster(peer.sender.as_ref()));
    let max_silence = heartbeat_intervals(node, MAX_SILENT_INTERVALS);
    let lately = heartbeat_intervals(node, LATE_INTERVALS);

    // A borrow in the expression below would last until its end, beside other borrows of the same channel.
    let members = node.raft.view.borrow().members.clone();
    let has_database = node.database_status.state.borrow().is_some();
    let half_alive = node.half_alive.lock().clone();

    LeadershipView {
        local: local_introduction(node),
        peers,
        strangers,
        members,
        requesters: node.directory.requested_within(max_silence),
        lately_heard: node.directory.heard_within(lately),
        lately_calling: node.directory.requested_within(lately),
        half_alive,
        is_draining: node.is_draining.load(Ordering::Relaxed),
        is_leaving: node.fence_kind() == Some(FenceKind::Leaving),
        is_stopping: node.is_stopping.load(Ordering::Relaxed),
        has_database,
        wrong_clock_ms: wrong_clock_ms(node),
    }
}

pub(super) fn heartbeat_intervals(node: &Node, count: u64) -> Duration {
    let interval_secs = node.config.cluster.heartbeat_interval_secs;
    Duration::from_secs(interval_secs.saturating_mul(count))
}
