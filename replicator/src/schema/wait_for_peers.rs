//! Waits until the other members have applied a change, such as a drop, that their clients must not get ahead of.
//!
//! A database goes on accepting writes while its replicator restarts, under a schema that cannot change meanwhile. So
//! a change waits for such a replicator, if it was just seen. It does not wait for a node whose database is down too,
//! because that catches up before it accepts writes.

use std::sync::Arc;
use std::time::Duration;

use proto::error::CODE_HEADER;
use proto::v1::{Sender, WaitAppliedRequest};
use tokio::time::Instant;

use crate::node::Node;
use crate::peer::client::PeerClient;

/// How long a member that responds gets to apply the change.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Changes wait for a replicator until this long after its last heartbeat, however many there are.
const RESTART_TIME: Duration = Duration::from_secs(8);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The outcome of asking a peer once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    Applied,
    /// It has not applied the change in time, hangs, or rejects this node.
    NotApplied,
    /// The connection was refused or has broken.
    NoReplicator,
}

/// Waits until all connected members have applied the index. Returns those that did not do so in time. No replicator
/// is awaited beyond `deadline`.
pub async fn wait_applied_on_peers(node: &Arc<Node>, index: u64, deadline: Instant) -> Vec<String> {
    let mut tasks = tokio::task::JoinSet::new();
    for address in connected_members(node) {
        let node = node.clone();
        tasks.spawn(async move {
            let has_applied = wait_for_peer(&node, &address, index, deadline).await;
            (!has_applied).then_some(address)
        });
    }

    let mut missing: Vec<_> = tasks.join_all().await.into_iter().flatten().collect();
    missing.sort();
    missing
}

/// The addresses of the connected peers that apply the Raft log.
fn connected_members(node: &Node) -> Vec<String> {
    let heartbeats = node.directory.heartbeats_within(node.peer_timeout());
    let members = node.raft.view.borrow().members.clone();
    // A node that has just formed or joined the cluster accepts writes before a heartbeat reports its cluster id.
    let is_new_member = |sender: &Sender| {
        let mut addresses = members.iter().map(|member| &member.cluster_addr);
        sender.cluster_id.is_empty() && addresses.any(|address| *address == sender.cluster_addr)
    };
    heartbeats
        .into_iter()
        .filter_map(|heartbeat| heartbeat.introduction.sender)
        .filter(|sender| node.is_same_cluster(Some(sender)) || is_new_member(sender))
        .map(|sender| sender.cluster_addr)
        .collect()
}

async fn wait_for_peer(node: &Node, address: &str, index: u64, deadline: Instant) -> bool {
    let answer = ask(node, address, index).await;
    if answer != Answer::NoReplicator {
        return answer == Answer::Applied;
    }

    let Some(restart_deadline) = restart_deadline(node, address) else {
        return false;
    };
    let restart = wait_for_restart(node, address, index);
    let outcome = tokio::time::timeout_at(restart_deadline.min(deadline), restart).await;
    outcome.unwrap_or(false)
}

/// The time until which a peer's replicator counts as restarting. `None` if this node has long been unable to reach
/// it, as behind a firewall that lets its heartbeats pass.
fn restart_deadline(node: &Node, address: &str) -> Option<Instant> {
    let restart_time = RESTART_TIME.min(node.peer_timeout());
    if node
        .directory
        .outage_reason(address, restart_time)
        .is_some()
    {
        return None;
    }

    let heartbeat = node.directory.last_heartbeat(address)?;
    Some(heartbeat.received_at + restart_time)
}

/// Asks until the peer has applied the index. Returns false as soon as its database is down.
async fn wait_for_restart(node: &Node, address: &str, index: u64) -> bool {
    let mut database = PeerClient::new(node.directory.peer_address(address), &node.directory);
    while database.ping(&node.config.cluster.secret).await.is_ok() {
        if ask(node, address, index).await == Answer::Applied {
            return true;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    false
}

async fn ask(node: &Node, address: &str, index: u64) -> Answer {
    let Some(mut client) = node.directory.client(address) else {
        return Answer::NotApplied;
    };
    let message = WaitAppliedRequest {
        sender: Some(node.sender()),
        index,
        timeout_ms: u64::try_from(APPLY_TIMEOUT.as_millis()).unwrap_or(0),
    };

    let asked_at = Instant::now();
    let request = node.directory.request(message, APPLY_TIMEOUT);
    match client.wait_applied(request).await {
        Ok(response) if response.get_ref().applied >= index => Answer::Applied,
        Ok(_) => Answer::NotApplied,
        Err(status) if status.metadata().contains_key(CODE_HEADER) => Answer::NotApplied,
        Err(_) if asked_at.elapsed() >= APPLY_TIMEOUT => Answer::NotApplied,
        Err(_) => Answer::NoReplicator,
    }
}
