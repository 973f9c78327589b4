//! Purges tombstones once every member has everything older and nothing older can arrive any more. The leader orders
//! the purge for all nodes, so it does not depend on their clocks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto::v1::change::Kind;
use proto::v1::{Change, Introduction, ProposeRequest, PurgeTombstones};

use crate::node::Node;
use crate::schema::propose;

/// Anti-entropy intervals between two purges.
const ROUNDS: u64 = 60;
/// The number of bits in a version below its milliseconds.
const VERSION_BITS: u32 = 22;

/// The version below which every member has all writes and deletes; `None` if a member is unreachable or incomplete.
/// `local_version` is the replicated version of this node, `schema_index` the index of its last schema change.
#[must_use]
pub fn settled_everywhere(
    (own, applied): (u64, u64),
    others: &[String],
    heard: &[Introduction],
) -> Option<u64> {
    let of_member = |address: &String| {
        let is_meant = |peer: &&Introduction| {
            let sender = peer.sender.as_ref();
            sender.is_some_and(|sender| sender.cluster_addr == *address)
        };
        let peer = heard.iter().find(is_meant)?;
        let has_all = peer.is_whole && peer.schema_index >= applied;
        (has_all && peer.settled_version > 0).then_some(peer.settled_version)
    };
    let all: Option<Vec<u64>> = others.iter().map(of_member).collect();
    all?.into_iter()
        .chain([own])
        .min()
        .filter(|below| *below > 0)
}

/// Updates how far all peers have come with this node's WAL. Proposes a purge if this node is the leader.
pub async fn look(node: &Arc<Node>) {
    let Some(state) = node.observed.state.borrow().clone() else {
        return;
    };
    let raft = node.raft.view.borrow().clone();
    let own = node.address().to_string();
    let members = raft
        .members
        .iter()
        .map(|member| member.cluster_addr.clone());
    let others: Vec<String> = members.filter(|address| *address != own).collect();
    let feed = node.sending.feed.read().clone();
    let Some(feed) = feed.filter(|feed| feed.log.0 == state.log_id && !raft.members.is_empty())
    else {
        node.settling.forget();
        return;
    };
    // Hints of an earlier WAL may be older than everything in the current one.
    if node.sending.hinting.of_earlier_logs.load(Ordering::Relaxed) {
        return;
    }
    let answered = feed.read(|feed| {
        let cursors = others.iter().map(|address| feed.peers().get(address));
        let answered =
            cursors.map(|cursor| cursor.map_or(0, |cursor| cursor.answered.max(cursor.seen)));
        answered.min().unwrap_or(u64::MAX)
    });
    let visible = state.positions.map_or(0, |positions| positions.visible);
    let written = (visible, state.version);
    let settled = node.settling.look(written, answered);
    if !raft.is_leader || state.syncing || !state.gaps.is_empty() {
        return;
    }
    let heard = node.directory.heard_within(node.silence()).into_iter();
    let heard: Vec<Introduction> = heard.map(|heard| heard.introduction).collect();
    let Some(below) = settled_everywhere((settled, state.schema_index), &others, &heard) else {
        return;
    };
    let each_ms = node.config.cluster.anti_entropy_interval_secs * 1000 * ROUNDS;
    if below < state.purged_below.saturating_add(each_ms << VERSION_BITS) {
        return;
    }
    let change = Change {
        pins: Vec::new(),
        kind: Some(Kind::PurgeTombstones(PurgeTombstones { below })),
    };
    let request = ProposeRequest {
        request_id: propose::new_request_id(node).into(),
        change: Some(change),
        ..ProposeRequest::default()
    };
    if let Err(error) = propose::propose(node, request).await {
        tracing::debug!(%error, "cannot purge tombstones; will retry");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::v1::Sender;

    #[test]
    fn the_member_that_is_farthest_behind_decides() {
        let peer = |address: &str, is_whole, settled_version| Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            is_whole,
            settled_version,
            schema_index: 3,
            ..Introduction::default()
        };
        let others = ["b".to_string(), "c".to_string()];
        let settled = |heard: &[Introduction]| settled_everywhere((50, 3), &others, heard);
        assert_eq!(settled(&[peer("b", true, 40)]), None, "no heartbeat from c");
        let all = [peer("b", true, 40), peer("c", true, 60)];
        assert_eq!(settled(&all), Some(40));
        let behind = Introduction {
            schema_index: 2,
            ..all[1].clone()
        };
        assert_eq!(
            settled(&[all[0].clone(), behind]),
            None,
            "it lacks a delete"
        );
        assert_eq!(settled(&[peer("b", true, 40), peer("c", false, 60)]), None);
        assert_eq!(settled(&[peer("b", true, 0), peer("c", true, 60)]), None);
        assert_eq!(settled_everywhere((50, 3), &[], &[]), Some(50));
    }
}
