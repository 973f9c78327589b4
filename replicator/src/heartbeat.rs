//! Nodes send each other a heartbeat (the `Hello` call) every few seconds, with their identity, progress and clock.

pub mod address_change;
pub mod admission;
pub mod caught_up;
pub mod introduction;

use std::sync::Arc;
use std::time::Duration;

use proto::config::PeerAddress;
use proto::frame::header;
use proto::limits::CheckLimits;
use proto::v1::{HelloRequest, HelloResponse};
use proto::{ClusterError, ErrorCode};

use self::admission::check_peer;
use self::introduction::local_introduction;
use crate::node::Node;
use crate::peer::client::PeerClient;
use crate::peer::cluster_time::ClockExchange;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The heartbeat interval until the cluster is bootstrapped.
const BOOTSTRAP_INTERVAL: Duration = Duration::from_millis(500);

/// Sends a heartbeat to all peers periodically. Never returns.
pub async fn run(node: Arc<Node>) {
    let mut tasks = tokio::task::JoinSet::new();
    let mut in_flight: Vec<String> = Vec::new();
    loop {
        for peer in node.directory.peers() {
            if !in_flight.contains(&peer.address) {
                in_flight.push(peer.address.clone());
                let node = node.clone();
                tasks.spawn(async move {
                    let result = send_heartbeat(&node, &peer).await;
                    node.directory.record_contact(&peer.address, result);
                    peer.address
                });
            }
        }
        let is_formed = !node.cluster_id().is_empty();
        let interval = if is_formed {
            Duration::from_secs(node.config.cluster.heartbeat_interval_secs)
        } else {
            BOOTSTRAP_INTERVAL
        };
        tokio::time::sleep(interval).await;
        while let Some(result) = tasks.try_join_next() {
            match result {
                Ok(address) => in_flight.retain(|pending| *pending != address),
                Err(error) => tracing::error!(%error, "heartbeat task failed unexpectedly"),
            }
        }
    }
}

/// Sends a heartbeat to one peer.
///
/// # Errors
/// The reason why there is no response.
async fn send_heartbeat(node: &Arc<Node>, peer: &PeerAddress) -> Result<(), String> {
    if node.directory.replicator_addr(&peer.address).is_none() {
        discover_replicator(node, peer).await;
    }
    let Some(mut client) = node.directory.client(&peer.address) else {
        return Ok(());
    };
    let sent_ns = node.clock.monotonic_ns();
    let request = HelloRequest {
        me: Some(local_introduction(node)),
        sent_at_ns: node.clock.now_ns(),
    };
    let result = client
        .hello(node.directory.request(request, REQUEST_TIMEOUT))
        .await;
    let returned_ns = node.clock.monotonic_ns();
    match result {
        Ok(response) => {
            let response = response.into_inner();
            let exchange = ClockExchange {
                sent_ns,
                received_ns: response.received_at_ns,
                responded_ns: response.sent_at_ns,
                returned_ns,
            };
            handle_response(node, peer, response, &exchange);
            Ok(())
        }
        Err(status) => {
            let reason = root_cause(&status);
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

/// Returns the innermost cause of an error. That is the one that names the offending certificate, or the node that
/// rejected the connection.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

fn handle_response(
    node: &Node,
    peer: &PeerAddress,
    response: HelloResponse,
    exchange: &ClockExchange,
) {
    let Some(introduction) = response.me else {
        return;
    };
    if introduction.check().is_err() {
        return;
    }
    let admission = check_peer(node, &introduction);
    if let Err(error) = &admission {
        node.directory
            .set_block_reason(&peer.address, Some(error.message.clone()));
        return;
    }
    let is_removed = ErrorCode::parse(&response.refused_code) == Some(ErrorCode::Removed);
    *node.removal_message.lock() = is_removed.then(|| response.refused.clone());
    if !response.refused_code.is_empty() {
        node.directory.set_block_reason(
            &peer.address,
            Some(format!("the peer rejected this node: {}", response.refused)),
        );
        return;
    }
    let reported_address = introduction
        .sender
        .as_ref()
        .map(|sender| sender.cluster_addr.clone());
    if reported_address.as_deref() != Some(peer.address.as_str()) {
        let reason = format!(
            "the node at {} identifies itself as {}: its entry in cluster.peers must match its \
             cluster.cluster_addr exactly",
            peer.address,
            reported_address.unwrap_or_default()
        );
        node.directory.set_block_reason(&peer.address, Some(reason));
        return;
    }
    node.directory.set_block_reason(&peer.address, None);
    if node.is_same_cluster(introduction.sender.as_ref()) {
        node.merge_last_runs(&introduction.last_runs);
    }
    node.directory
        .record_heartbeat(introduction, Some(exchange), node.clock.now_ms());
}

/// Requests the address of the peer's replicator from the peer's database.
async fn discover_replicator(node: &Node, peer: &PeerAddress) {
    let mut client = PeerClient::new(peer.clone(), &node.directory);
    let body = client
        .get("/cluster/nodes", &node.config.cluster.secret)
        .await;
    let replicator_addr = body.as_deref().ok().and_then(parse_replicator_addr);
    match replicator_addr {
        Some(address) => node.directory.set_replicator_addr(&peer.address, &address),
        None => tracing::debug!(
            peer = peer.address,
            header = header::CLUSTER,
            "replicator not found"
        ),
    }
}

/// The replicator's address in a response from `/cluster/nodes`.
fn parse_replicator_addr(body: &str) -> Option<String> {
    let body: serde_json::Value = serde_json::from_str(body).ok()?;
    let nodes = body.get("nodes")?.as_array()?;
    let self_entry = nodes
        .iter()
        .find(|node| node.get("self").and_then(serde_json::Value::as_bool) == Some(true))?;
    self_entry
        .get("replicator_addr")?
        .as_str()
        .map(str::to_string)
}

#[cfg(test)]
mod tests {
    use super::parse_replicator_addr;

    #[test]
    fn replicator_addr_is_parsed_from_self_entry() {
        let body = r#"{"nodes":[{"self":false,"replicator_addr":"b:2"},{"self":true,"replicator_addr":"a:1"}]}"#;
        assert_eq!(parse_replicator_addr(body).as_deref(), Some("a:1"));
        assert_eq!(parse_replicator_addr("{}"), None);
        assert_eq!(parse_replicator_addr("<html>"), None);
    }
}
