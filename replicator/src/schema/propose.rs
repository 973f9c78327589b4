//! Proposes schema changes to the leader.
//!
//! A proposal is retried until the leader responds; its request id keeps it from being applied twice. The leader
//! checks the clocks and appends the change to the Raft log, and each node's state machine hands it to its database.
//! The proposer waits until its own node has applied the change. For a drop, it also waits for the other reachable
//! members. A node that was down gets the entry, or a snapshot of the schema, when it returns. Points that arrive late
//! for a dropped database are recognized by their version and discarded.
//!
//! An entry in the log of a leader without a majority is committed when the majority returns, however late that is. So a
//! majority must confirm the leader before each attempt. The proposer asks for that before it sends the change: until
//! then it knows that no log has it, whatever happens to the connection.

use std::sync::Arc;
use std::time::Duration;

use openraft::error::ClientWriteError;
use prost::Message;
use proto::entry::BITS_BELOW_MILLISECONDS;
use proto::error::{CODE_HEADER, NOT_CHANGED};
use proto::limits::CheckLimits;
use proto::v1::change::Kind;
use proto::v1::{ApplyResult, Change, PeerProposeRequest, ProposeRequest, ProposeResponse};
use proto::{ClusterError, ErrorCode};
use tokio::sync::RwLockReadGuard;
use tokio::time::Instant;

use super::no_leader::no_leader_error;
use super::protocol_gate::check_members_know;
use super::read_index::{local_read_index, peer_read_index};
use super::wait_for_peers::wait_applied_on_peers;
use crate::boxed::BoxFuture;
use crate::database_monitor::refresh_state;
use crate::heartbeat::introduction::sender_address;
use crate::node::Node;
use crate::raft::types::{Proposal, ProposalOutcome, Raft};

/// The total time limit of a proposal.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A new proposal id.
#[must_use]
pub fn new_request_id(node: &Node) -> Vec<u8> {
    let a = node.random.next();
    let b = node.random.next();
    [a.to_be_bytes(), b.to_be_bytes()].concat()
}

/// Proposes a change and waits until this node has applied it.
///
/// # Errors
/// When there is no leader within ten seconds, or it refuses the change. The change can still take effect only after
/// [`ErrorCode::OutcomeUnknown`].
pub fn propose(
    node: &Arc<Node>,
    request: ProposeRequest,
) -> BoxFuture<Result<ProposeResponse, ClusterError>> {
    let node = node.clone();
    Box::pin(async move { propose_and_wait(&node, request).await })
}

/// Proposes a change that concerns the cluster itself and so needs no version, and waits until this node has applied it.
///
/// # Errors
/// As for [`propose`].
pub async fn propose_internal(node: &Arc<Node>, kind: Kind) -> Result<(), ClusterError> {
    let request = ProposeRequest {
        request_id: new_request_id(node).into(),
        change: Some(Change {
            pins: Vec::new(),
            kind: Some(kind),
        }),
        ..ProposeRequest::default()
    };
    propose(node, request).await?;
    refresh_state(node).await;
    Ok(())
}

async fn propose_and_wait(
    node: &Arc<Node>,
    request: ProposeRequest,
) -> Result<ProposeResponse, ClusterError> {
    request.check()?;
    let deadline = Instant::now() + PROPOSAL_TIMEOUT;
    let result = commit_with_retry(node, &request, deadline).await?;
    if !wait_applied_locally(node, result.index, deadline).await {
        return Err(ClusterError::new(
            ErrorCode::OutcomeUnknown,
            "the change is committed, but the database of this node has not applied it within 10 s",
        ));
    }
    let mut not_applied = Vec::new();
    if request.everywhere && result.code.is_empty() {
        not_applied = wait_applied_on_peers(node, result.index, deadline).await;
    }
    Ok(ProposeResponse {
        result: Some(result),
        not_applied,
    })
}

/// A leader that a majority has just confirmed.
enum ConfirmedLeader {
    Local(Raft),
    Peer(String),
}

/// Retries until the leader responds. The request id keeps a change from being applied twice.
async fn commit_with_retry(
    node: &Node,
    request: &ProposeRequest,
    deadline: Instant,
) -> Result<ApplyResult, ClusterError> {
    let mut is_in_doubt = false;
    let error = loop {
        let error = match before(deadline, confirm_leader(node, request)).await {
            Ok(leader) => match before(deadline, commit(node, leader, request)).await {
                Ok(result) => return Ok(result),
                Err(error) => {
                    is_in_doubt |= may_follow_append(error.code);
                    error
                }
            },
            Err(error) if is_temporary(error.code) => no_leader_error(node),
            Err(error) => error,
        };

        if !is_temporary(error.code) || Instant::now() + RETRY_DELAY >= deadline {
            break error;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    };

    Err(final_error(error, is_in_doubt))
}

async fn before<T>(
    deadline: Instant,
    step: impl Future<Output = Result<T, ClusterError>>,
) -> Result<T, ClusterError> {
    let outcome = tokio::time::timeout_at(deadline, step).await;
    outcome.unwrap_or_else(|_| {
        let message = format!("it was not committed within {PROPOSAL_TIMEOUT:?}");
        Err(ClusterError::new(ErrorCode::OutcomeUnknown, message))
    })
}

/// Returns true if a leader may have appended a change although it has failed with this code. In doubt, it has:
/// a client that is told of no change must be able to rely on that.
fn may_follow_append(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotLeader
            | ErrorCode::NotReady
            | ErrorCode::OutcomeUnknown
            | ErrorCode::Internal
    )
}

/// Returns true if another attempt may succeed.
fn is_temporary(code: ErrorCode) -> bool {
    code == ErrorCode::NoLeader || may_follow_append(code)
}

/// The error of a proposal that is given up. `is_in_doubt` says that one of its attempts may have been appended.
fn final_error(last_error: ClusterError, is_in_doubt: bool) -> ClusterError {
    if is_in_doubt {
        let message = format!(
            "the change was sent, but no response arrived ({last_error}); it may still take effect"
        );
        return ClusterError::new(ErrorCode::OutcomeUnknown, message);
    }

    if last_error.code == ErrorCode::NoLeader {
        let message = format!("{last_error}; {NOT_CHANGED}");
        return ClusterError::new(ErrorCode::NoLeader, message);
    }
    last_error
}

/// Finds the leader and has a majority confirm it. Sends the change nowhere.
async fn confirm_leader(
    node: &Node,
    request: &ProposeRequest,
) -> Result<ConfirmedLeader, ClusterError> {
    let raft = node.raft.handle.borrow().clone();
    let view = node.raft.view.borrow().clone();
    let kind = request.change.as_ref().and_then(|it| it.kind.as_ref());
    let has_moved = view
        .members
        .iter()
        .any(|it| it.raft_id == view.raft_id && it.cluster_addr != node.address());
    if has_moved && matches!(kind, Some(Kind::SetMembers(_))) {
        // The leader sends to the old address until it has this change, so this node cannot know who leads,
        // and may wrongly believe that it still does.
        for peer in node.live_cluster_peers() {
            match confirm_peer(node, sender_address(&peer)).await {
                Err(error) if is_temporary(error.code) => {}
                outcome => return outcome,
            }
        }
    }

    if let Some(raft) = raft
        && view.is_leader
    {
        local_read_index(&raft).await?;
        return Ok(ConfirmedLeader::Local(raft));
    }
    if view.leader == 0 || view.leader_addr.is_empty() || view.leader_addr == node.address() {
        return Err(no_leader_error(node));
    }
    confirm_peer(node, view.leader_addr).await
}

async fn confirm_peer(node: &Node, address: String) -> Result<ConfirmedLeader, ClusterError> {
    peer_read_index(node, &address, PROPOSAL_TIMEOUT).await?;
    Ok(ConfirmedLeader::Peer(address))
}

async fn commit(
    node: &Node,
    leader: ConfirmedLeader,
    request: &ProposeRequest,
) -> Result<ApplyResult, ClusterError> {
    match leader {
        ConfirmedLeader::Local(raft) => {
            commit_as_leader(node, &raft, node.address(), request).await
        }
        ConfirmedLeader::Peer(address) => forward(node, &address, request).await,
    }
}

async fn forward(
    node: &Node,
    leader: &str,
    request: &ProposeRequest,
) -> Result<ApplyResult, ClusterError> {
    let client = node.directory.client(leader);
    let mut client = client.ok_or_else(|| {
        ClusterError::new(
            ErrorCode::NoLeader,
            format!("the leader {leader} is not a known peer"),
        )
    })?;
    let message = PeerProposeRequest {
        sender: Some(node.sender()),
        request: Some(request.clone()),
    };
    let response = client
        .propose(node.directory.request(message, PROPOSAL_TIMEOUT))
        .await
        .map_err(forwarding_error)?;
    response.into_inner().result.ok_or_else(|| {
        ClusterError::new(ErrorCode::Internal, "the leader's response has no result")
    })
}

/// An error without a code is the connection's, and says nothing about what the leader has done.
fn forwarding_error(status: tonic::Status) -> ClusterError {
    if status.metadata().contains_key(CODE_HEADER) {
        status.into()
    } else {
        ClusterError::new(ErrorCode::OutcomeUnknown, status.message())
    }
}

/// Rejects a version far ahead of cluster time, because the clocks of all nodes would follow it.
fn check_version(
    version: u64,
    origin: &str,
    now_ms: u64,
    max_skew_ms: u64,
) -> Result<(), ClusterError> {
    let ahead_ms = (version >> BITS_BELOW_MILLISECONDS).saturating_sub(now_ms);
    if ahead_ms <= max_skew_ms.saturating_mul(2) {
        Ok(())
    } else {
        Err(ClusterError::new(
            ErrorCode::ClockWrong,
            format!(
                "{origin} proposed a change with a timestamp {ahead_ms} ms ahead of cluster time: its clock is wrong, \
                 or the change deletes points that were written while a clock was wrong"
            ),
        ))
    }
}

/// Commits a change that the peer `origin` has forwarded.
///
/// # Errors
/// When no majority confirms this node as the leader, or one of the two nodes has a wrong clock.
pub async fn commit_forwarded(
    node: &Node,
    raft: &Raft,
    origin: &str,
    request: &ProposeRequest,
) -> Result<ApplyResult, ClusterError> {
    // The peer has had this leader confirmed, but its request may have been delayed since.
    if local_read_index(raft).await.is_err() {
        return Err(no_leader_error(node));
    }
    commit_as_leader(node, raft, origin, request).await
}

/// Commits a change that the node `origin` has proposed. A majority must just have confirmed this node as the leader.
///
/// # Errors
/// When this node is no longer the leader, or one of the two nodes has a wrong clock.
pub async fn commit_as_leader(
    node: &Node,
    raft: &Raft,
    origin: &str,
    request: &ProposeRequest,
) -> Result<ApplyResult, ClusterError> {
    let offset_ms = node.directory.cluster_offset_ms();
    if offset_ms.unsigned_abs() > node.config.cluster.max_clock_skew_ms {
        let message = format!(
            "the clock of the leader {} is {} ms from cluster time: correct its system clock",
            node.address(),
            -offset_ms
        );
        return Err(ClusterError::new(ErrorCode::ClockWrong, message));
    }

    let now_ms = node.clock.now_ms().saturating_add_signed(offset_ms);
    let max_skew_ms = node.config.cluster.max_clock_skew_ms;
    check_version(request.version, origin, now_ms, max_skew_ms)?;

    let kind = request
        .change
        .as_ref()
        .and_then(|change| change.kind.as_ref());
    let is_founding = match kind {
        Some(Kind::SetMembers(change)) => change.founding.is_some(),
        kind => matches!(kind, Some(Kind::SetClusterId(_))),
    };
    if node.cluster_id().is_empty() && !is_founding {
        // A cluster without an id cannot be distinguished from another one.
        let message = "the cluster is still being formed";
        return Err(ClusterError::new(ErrorCode::NoLeader, message));
    }

    check_members_know(node, kind)?;

    let change = request.change.as_ref().map(Message::encode_to_vec);
    let proposal = Proposal {
        request_id: request.request_id.to_vec(),
        version: request.version,
        change: change.unwrap_or_default(),
    };
    append(node, raft, proposal).await
}

/// Appends a proposal to this leader's log once no handover holds it, and waits until it is applied.
async fn append(node: &Node, raft: &Raft, proposal: Proposal) -> Result<ApplyResult, ClusterError> {
    let unknown_outcome = |message: String| ClusterError::new(ErrorCode::OutcomeUnknown, message);

    let pass = pass_handover(node, raft).await?;
    let pending = raft.client_write_ff(proposal).await;
    // A handover must not wait for this node's database, whose silence may be the reason for it.
    drop(pass);

    let response = pending
        .map_err(|error| unknown_outcome(error.to_string()))?
        .await
        .map_err(|_| unknown_outcome("Raft has stopped".to_string()))?;
    match response {
        Ok(response) => {
            let outcome: ProposalOutcome = response.data;
            Ok(outcome.into())
        }
        // Raft also says this of an entry that it has removed from its log, which another node may still commit.
        Err(ClientWriteError::ForwardToLeader(_)) => Err(unknown_outcome(format!(
            "{} is no longer the leader",
            node.address()
        ))),
        Err(error) => Err(unknown_outcome(error.to_string())),
    }
}

/// Waits while a handover holds proposals. No new hold begins until the result is dropped.
async fn pass_handover<'a>(
    node: &'a Node,
    raft: &Raft,
) -> Result<RwLockReadGuard<'a, ()>, ClusterError> {
    if let Ok(pass) = node.raft.proposal_gate.try_read() {
        return Ok(pass);
    }

    // The majority's confirmation is out of date after the wait. Usually there is a new leader, which the proposer finds.
    let pass = node.raft.proposal_gate.read().await;
    if local_read_index(raft).await.is_err() {
        return Err(no_leader_error(node));
    }
    Ok(pass)
}

/// Waits until the database of this node has applied an index. Returns false if the deadline passes first.
pub async fn wait_applied_locally(node: &Node, index: u64, deadline: Instant) -> bool {
    let mut applied = node.raft.applied.subscribe();
    let reached = applied.wait_for(|applied| *applied >= index);
    matches!(tokio::time::timeout_at(deadline, reached).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempt_that_loses_its_connection_or_its_leader_may_have_been_appended() {
        for code in (1..=16).map(tonic::Code::from_i32) {
            let error = forwarding_error(tonic::Status::new(code, ""));
            assert!(may_follow_append(error.code), "{code:?}");
        }
        assert!(may_follow_append(ErrorCode::NotLeader));
    }

    #[test]
    fn no_refusal_is_definite_after_an_attempt_that_may_have_been_appended() {
        for code in ErrorCode::ALL {
            let error = final_error(ClusterError::new(*code, "refused"), true);
            assert_eq!(error.code, ErrorCode::OutcomeUnknown, "{code:?}");
        }
    }

    #[test]
    fn future_version_is_rejected_with_the_address_of_its_origin() {
        let version = |ms: u64| ms << BITS_BELOW_MILLISECONDS;
        let check = |version| check_version(version, "b:8086", 1_000_000, 10_000);
        assert_eq!(check(0), Ok(()), "internal changes have no version");
        assert_eq!(check(version(1_020_000)), Ok(()));
        let error = check(version(1_020_001)).unwrap_err();
        assert_eq!(error.code, ErrorCode::ClockWrong);
        assert!(error.message.contains("b:8086"), "{error}");
    }
}
