//! Linearizable reads: the leader's committed index, confirmed by a majority.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::RaftError;
use proto::v1::PeerReadIndexRequest;
use proto::{ClusterError, ErrorCode};

use super::no_leader::no_leader_error;
use crate::node::Node;
use crate::raft::types::Raft;

const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Returns the leader's committed index, counting from 1.
///
/// # Errors
/// When there is no leader, or no majority responds.
pub async fn read_index(node: &Arc<Node>) -> Result<u64, ClusterError> {
    match tokio::time::timeout(READ_INDEX_TIMEOUT, query_leader(node)).await {
        Ok(Err(error)) if error.code == ErrorCode::NotLeader => Err(no_leader_error(node)),
        Ok(outcome) => outcome,
        Err(_) => Err(no_leader_error(node)),
    }
}

async fn query_leader(node: &Arc<Node>) -> Result<u64, ClusterError> {
    let raft = node.raft.handle.borrow().clone();
    let view = node.raft.view.borrow().clone();
    if let Some(raft) = raft
        && view.is_leader
    {
        return local_read_index(&raft).await;
    }
    if view.leader == 0 || view.leader_addr.is_empty() || view.leader_addr == node.address() {
        return Err(no_leader_error(node));
    }
    peer_read_index(node, &view.leader_addr, READ_INDEX_TIMEOUT).await
}

/// Returns the committed index of the peer `leader`.
///
/// # Errors
/// When it does not respond, is not the leader, or has no majority.
pub async fn peer_read_index(
    node: &Node,
    leader: &str,
    timeout: Duration,
) -> Result<u64, ClusterError> {
    let Some(mut client) = node.directory.client(leader) else {
        return Err(no_leader_error(node));
    };

    let message = PeerReadIndexRequest {
        sender: Some(node.sender()),
        may_forward: false,
    };
    let response = client
        .read_index(node.directory.request(message, timeout))
        .await;
    match response.map_err(ClusterError::from) {
        Ok(response) => Ok(response.into_inner().index),
        Err(error) if error.code == ErrorCode::OutcomeUnknown => Err(no_leader_error(node)),
        Err(error) => Err(error),
    }
}

/// Returns this node's committed index. This node must be the leader.
///
/// # Errors
/// When this node is no longer the leader, or no majority responds.
pub async fn local_read_index(raft: &Raft) -> Result<u64, ClusterError> {
    match raft.get_read_log_id().await {
        Ok((log_id, _)) => Ok(log_id.map_or(0, |log_id| log_id.index + 1)),
        Err(RaftError::APIError(error)) => {
            Err(ClusterError::new(ErrorCode::NotLeader, error.to_string()))
        }
        Err(RaftError::Fatal(error)) => {
            Err(ClusterError::new(ErrorCode::NotReady, error.to_string()))
        }
    }
}

/// Waits, for as long as a proposal would, until a majority confirms a leader.
///
/// # Errors
/// When there is no leader, or no majority responds.
pub async fn await_leader(node: &Arc<Node>) -> Result<(), ClusterError> {
    let deadline = tokio::time::Instant::now() + super::propose::PROPOSAL_TIMEOUT;
    while read_index(node).await.is_err() {
        if tokio::time::Instant::now() >= deadline {
            return Err(no_leader_error(node));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    Ok(())
}
