//! Nodes send each other a heartbeat (the `Hello` call) every few seconds, with their identity, progress and clock.

pub mod fitness;
pub mod introduction;
pub mod judge;
pub mod moved;

use std::sync::Arc;
use std::time::Duration;

use proto::config::Peer;
use proto::frame::header;
use proto::limits::Check;
use proto::v1::{HelloRequest, HelloResponse};
use proto::{ClusterError, ErrorCode};

use self::introduction::introduction;
use self::judge::judge;
use crate::node::Node;
use crate::peer::client::PeerClient;
use crate::peer::clock::Exchange;

const LIMIT: Duration = Duration::from_secs(2);
/// The interval until the cluster is founded.
const EAGER: Duration = Duration::from_millis(500);

/// Sends a heartbeat to all peers periodically. Never returns.
pub async fn run(node: Arc<Node>) {
    let mut rounds = tokio::task::JoinSet::new();
    let mut running: Vec<String> = Vec::new();
    loop {
        for peer in node.directory.peers() {
            if !running.contains(&peer.address) {
                running.push(peer.address.clone());
                let node = node.clone();
                rounds.spawn(async move {
                    let answer = greet(&node, &peer).await;
                    node.directory.asked(&peer.address, answer);
                    peer.address
                });
            }
        }
        let is_formed = !node.cluster_id().is_empty();
        let pause = match is_formed {
            true => Duration::from_secs(node.config.cluster.heartbeat_interval_secs),
            false => EAGER,
        };
        tokio::time::sleep(pause).await;
        while let Some(done) = rounds.try_join_next() {
            match done {
                Ok(address) => running.retain(|held| *held != address),
                Err(error) => tracing::error!(%error, "heartbeat task failed unexpectedly"),
            }
        }
    }
}

/// Sends a heartbeat to one peer.
///
/// # Errors
/// The reason why there is no response.
async fn greet(node: &Arc<Node>, peer: &Peer) -> Result<(), String> {
    if node.directory.replicator(&peer.address).is_none() {
        find_replicator(node, peer).await;
    }
    let Some(mut calls) = node.directory.calls(&peer.address) else {
        return Ok(());
    };
    let sent = node.wall.steady_ns();
    let request = HelloRequest {
        me: Some(introduction(node)),
        sent_at_ns: node.wall.ns(),
    };
    let answer = calls.hello(node.directory.request(request, LIMIT)).await;
    let returned = node.wall.steady_ns();
    match answer {
        Ok(answer) => {
            let answer = answer.into_inner();
            let exchange = Exchange {
                sent,
                received: answer.received_at_ns,
                answered: answer.sent_at_ns,
                returned,
            };
            take_answer(node, peer, answer, &exchange);
            Ok(())
        }
        Err(status) => {
            let reason = cause_of(&status);
            let error = ClusterError::from(status);
            if error.code == ErrorCode::WrongSecret {
                tracing::error!(peer = peer.address, "cluster.secret differs: {error}");
            } else {
                tracing::debug!(peer = peer.address, %error, "heartbeat failed");
            }
            Err(reason)
        }
    }
}

/// The root cause of an error, which names the certificate or the node that rejects the connection.
fn cause_of(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(earlier) = cause.source() {
        cause = earlier;
    }
    cause.to_string()
}

fn take_answer(node: &Node, peer: &Peer, answer: HelloResponse, exchange: &Exchange) {
    let Some(me) = answer.me else {
        return;
    };
    if me.check().is_err() {
        return;
    }
    let verdict = judge(node, &me);
    if let Err(error) = &verdict {
        node.directory
            .block(&peer.address, Some(error.message.clone()));
        return;
    }
    let is_removed = ErrorCode::of(&answer.refused_code) == Some(ErrorCode::Removed);
    *node.removed.lock() = is_removed.then(|| answer.refused.clone());
    if !answer.refused_code.is_empty() {
        node.directory.block(
            &peer.address,
            Some(format!("the peer rejected this node: {}", answer.refused)),
        );
        return;
    }
    let told = me.sender.as_ref().map(|sender| sender.cluster_addr.clone());
    if told.as_deref() != Some(peer.address.as_str()) {
        let reason = format!(
            "the node at {} identifies itself as {}: its entry in cluster.peers must match its \
             cluster.cluster_addr exactly",
            peer.address,
            told.unwrap_or_default()
        );
        node.directory.block(&peer.address, Some(reason));
        return;
    }
    node.directory.block(&peer.address, None);
    if node.is_of_cluster(me.sender.as_ref()) {
        node.learn_last_runs(&me.last_runs);
    }
    node.directory.heard(me, Some(exchange), node.wall.ms());
}

/// Asks the peer's database for the address of its replicator.
async fn find_replicator(node: &Node, peer: &Peer) {
    let mut client = PeerClient::new(peer.clone(), &node.directory);
    let page = client
        .get("/cluster/nodes", &node.config.cluster.secret)
        .await;
    let found = page.as_deref().ok().and_then(replicator_in);
    match found {
        Some(address) => node.directory.set_replicator(&peer.address, &address),
        None => tracing::debug!(
            peer = peer.address,
            header = header::CLUSTER,
            "replicator not found"
        ),
    }
}

/// The replicator's address in a response from `/cluster/nodes`.
fn replicator_in(page: &str) -> Option<String> {
    let page: serde_json::Value = serde_json::from_str(page).ok()?;
    let nodes = page.get("nodes")?.as_array()?;
    let own = nodes
        .iter()
        .find(|node| node.get("self").and_then(serde_json::Value::as_bool) == Some(true))?;
    own.get("replicator_addr")?.as_str().map(str::to_string)
}

#[cfg(test)]
mod tests {
    use super::replicator_in;

    #[test]
    fn a_database_tells_where_its_replicator_is() {
        let page = r#"{"nodes":[{"self":false,"replicator_addr":"b:2"},{"self":true,"replicator_addr":"a:1"}]}"#;
        assert_eq!(replicator_in(page).as_deref(), Some("a:1"));
        assert_eq!(replicator_in("{}"), None);
        assert_eq!(replicator_in("<html>"), None);
    }
}
