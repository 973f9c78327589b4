//! Purges tombstones once every member has all older data and nothing older can still arrive. The leader commits the
//! purge through Raft for all nodes, so it does not depend on their clocks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto::v1::change::Kind;
use proto::v1::{Introduction, PurgeTombstones};

use crate::node::Node;
use crate::schema::propose;

/// Anti-entropy intervals between two purges.
const INTERVALS_PER_PURGE: u64 = 60;
/// The number of low bits in a version that follow its millisecond timestamp.
const VERSION_TIME_SHIFT: u32 = 22;

/// Returns the version below which every member has all writes and deletes, or `None` if a member is unreachable or
/// incomplete. All of this node's writes below `local_version` have reached its peers, and `schema_index` is the index
/// of its last schema change.
#[must_use]
pub fn min_replicated_version(
    local_version: u64,
    schema_index: u64,
    other_members: &[String],
    live_peers: &[Introduction],
) -> Option<u64> {
    let member_version = |address: &String| {
        let has_address = |peer: &&Introduction| {
            let sender = peer.sender.as_ref();
            sender.is_some_and(|sender| sender.cluster_addr == *address)
        };
        let peer = live_peers.iter().find(has_address)?;
        let is_caught_up = peer.is_whole && peer.schema_index >= schema_index;
        (is_caught_up && peer.settled_version > 0).then_some(peer.settled_version)
    };
    let versions: Option<Vec<u64>> = other_members.iter().map(member_version).collect();
    versions?
        .into_iter()
        .chain([local_version])
        .min()
        .filter(|version| *version > 0)
}

/// Updates the version below which this node's writes have reached all peers, and the one below which all
/// nodes' writes have. If this node is the leader, also proposes a purge when one is due.
pub async fn maybe_purge(node: &Arc<Node>) {
    let Some(state) = node.database_status.state.borrow().clone() else {
        return;
    };
    let raft = node.raft.view.borrow().clone();
    let local_address = node.address().to_string();
    let members = raft
        .members
        .iter()
        .map(|member| member.cluster_addr.clone());
    let other_members: Vec<String> = members
        .filter(|address| *address != local_address)
        .collect();

    let queue = node.replication.queue.read().clone();
    let Some(queue) =
        queue.filter(|queue| queue.wal_id.0 == state.log_id && !raft.members.is_empty())
    else {
        node.replicated_version.reset();
        return;
    };

    // Do not advance while hints from an earlier WAL are undelivered: they may be older than every entry in this WAL.
    if node
        .replication
        .hint_log
        .has_earlier_wals
        .load(Ordering::Relaxed)
    {
        return;
    }

    let confirmed = queue.read(|queue| {
        let cursors = other_members
            .iter()
            .map(|address| queue.peers().get(address));
        let confirmed = cursors
            .map(|cursor| cursor.map_or(0, |cursor| cursor.confirmed.max(cursor.scanned_through)));
        confirmed.min().unwrap_or(u64::MAX)
    });
    let visible = state.positions.map_or(0, |positions| positions.visible);
    let wal_head = (visible, state.version);
    let replicated_version = node.replicated_version.update(wal_head, confirmed);

    if state.syncing || !state.gaps.is_empty() {
        return;
    }

    let heartbeats = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter();
    let live_peers: Vec<Introduction> =
        heartbeats.map(|heartbeat| heartbeat.introduction).collect();
    let Some(purge_below) = min_replicated_version(
        replicated_version,
        state.schema_index,
        &other_members,
        &live_peers,
    ) else {
        return;
    };
    node.replicated_everywhere
        .store(purge_below, Ordering::Relaxed);

    // Every node publishes the version, but only the leader proposes the purge.
    if !raft.is_leader {
        return;
    }
    let interval_ms = node.config.cluster.anti_entropy_interval_secs * 1000 * INTERVALS_PER_PURGE;
    if purge_below
        < state
            .purged_below
            .saturating_add(interval_ms << VERSION_TIME_SHIFT)
    {
        return;
    }

    let purge = Kind::PurgeTombstones(PurgeTombstones { below: purge_below });
    if let Err(error) = propose::propose_internal(node, purge).await {
        tracing::debug!(%error, "cannot purge tombstones; will retry");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::v1::Sender;

    #[test]
    fn purge_version_is_limited_by_the_slowest_member() {
        let peer = |address: &str, is_complete, replicated_version| Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            is_whole: is_complete,
            settled_version: replicated_version,
            schema_index: 3,
            ..Introduction::default()
        };
        let other_members = ["b".to_string(), "c".to_string()];
        let min_version =
            |live_peers: &[Introduction]| min_replicated_version(50, 3, &other_members, live_peers);
        assert_eq!(
            min_version(&[peer("b", true, 40)]),
            None,
            "no heartbeat from c"
        );
        let live_peers = [peer("b", true, 40), peer("c", true, 60)];
        assert_eq!(min_version(&live_peers), Some(40));
        let lagging = Introduction {
            schema_index: 2,
            ..live_peers[1].clone()
        };
        assert_eq!(
            min_version(&[live_peers[0].clone(), lagging]),
            None,
            "the peer may lack a delete"
        );
        assert_eq!(
            min_version(&[peer("b", true, 40), peer("c", false, 60)]),
            None
        );
        assert_eq!(
            min_version(&[peer("b", true, 0), peer("c", true, 60)]),
            None
        );
        assert_eq!(min_replicated_version(50, 3, &[], &[]), Some(50));
    }
}
