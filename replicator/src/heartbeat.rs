//! Nodes send each other a heartbeat (the `Hello` call) every few seconds, with their identity, progress and clock.

pub mod address_change;
pub mod admission;
pub mod caught_up;
pub mod introduction;
pub mod probe;
pub mod undelivered;

use std::sync::Arc;
use std::time::Duration;

use proto::config::PeerAddress;
use proto::limits::CheckLimits;
use proto::v1::{HelloRequest, HelloResponse};
use proto::{ClusterError, ErrorCode};

use self::admission::check_peer;
use self::introduction::{local_introduction, sender_address};
use self::probe::DatabaseReply;
use crate::node::Node;
use crate::peer::cluster_time::ClockExchange;
use crate::peer::directory::Contact;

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
                    contact(&node, &peer).await;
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

/// Sends a heartbeat to one peer, and records the outcome.
pub async fn contact(node: &Arc<Node>, peer: &PeerAddress) {
    let directory = &node.directory;
    let address = peer.address.as_str();
    let needs_discovery = directory.replicator_addr(address).is_none();
    let mut may_have_data = needs_discovery && consult_database(node, peer).await;
    let result = send_heartbeat(node, peer).await;
    may_have_data |= match &result {
        Ok(()) => true,
        Err(error) if error.code == ErrorCode::WrongSecret => {
            block_for_wrong_secret(node, address);
            true
        }
        // Before it founds a cluster, a node must know whether there is data behind a silent replicator.
        Err(_) => {
            !needs_discovery && node.cluster_id().is_empty() && consult_database(node, peer).await
        }
    };
    directory.record_attempt(
        address,
        result.map_err(|error| error.message),
        may_have_data,
    );
}

/// Learns the address of a peer's replicator from its database. Returns true if that responds and may have data.
async fn consult_database(node: &Node, peer: &PeerAddress) -> bool {
    match probe::ask_database(node, peer).await {
        DatabaseReply::Clustered {
            replicator_addr,
            is_empty,
        } => {
            node.directory
                .set_replicator_addr(&peer.address, &replicator_addr);
            !is_empty
        }
        DatabaseReply::WrongSecret => {
            block_for_wrong_secret(node, &peer.address);
            true
        }
        DatabaseReply::Other => true,
        DatabaseReply::Silent => false,
    }
}

fn block_for_wrong_secret(node: &Node, address: &str) {
    let reason = probe::refusal_reason(node).to_string();
    node.directory.set_block_reason(address, Some(reason));
}

/// # Errors
/// The reason why there is no response.
async fn send_heartbeat(node: &Arc<Node>, peer: &PeerAddress) -> Result<(), ClusterError> {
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
            tracing::debug!(peer = peer.address, %error, "heartbeat failed");
            Err(ClusterError::new(error.code, reason))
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

    let reported_address = sender_address(&introduction);
    if reported_address == peer.address {
        let code = ErrorCode::parse(&response.refused_code);
        node.directory.record_response(Contact {
            address: reported_address.clone(),
            introduction: introduction.clone(),
            refusal: code.map(|code| ClusterError::new(code, response.refused.clone())),
        });
    }

    let admission = check_peer(node, &introduction);
    if let Err(error) = &admission {
        node.directory
            .set_block_reason(&peer.address, Some(error.message.clone()));
        return;
    }

    if !response.refused_code.is_empty() {
        node.directory.set_block_reason(
            &peer.address,
            Some(format!("the peer rejected this node: {}", response.refused)),
        );
        return;
    }

    if reported_address != peer.address {
        let reason = format!(
            "the node at {} identifies itself as {}: its entry in cluster.peers must match its \
             cluster.cluster_addr exactly",
            peer.address, reported_address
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
