//! The departing node's part in a removal: it stops its writes, has the others fetch its points, and only then proposes
//! its own removal.
//!
//! The fence is stored, so it outlasts a crash or a proposal whose outcome is unknown. [`withdraw`] lifts it once the
//! removal can no longer be committed.

use std::sync::Arc;

use proto::ClusterError;
use proto::v1::change::Kind;
use proto::v1::{Fence, FenceKind, RemovedMember, SetMembers};

use super::removal::{check_remaining, has_complete_member};
use super::{fetch, refusal, set_fence};
use crate::anti_entropy::task::live_members;
use crate::heartbeat::introduction::sender_address;
use crate::node::Node;
use crate::schema::propose::propose_internal;
use crate::schema::read_index::await_leader;

const NO_COMPLETE_COPY: &str = "no remaining member has all points yet, so the removal could lose some: repeat the \
    command when `hyperbytedb cluster status --wait-equal` succeeds";

/// Removes this node from the cluster, and returns when the removal is committed.
///
/// # Errors
/// When points would be lost, or there is no leader. The node then serves again, unless the removal may yet be
/// committed; [`withdraw`] finds that out.
pub async fn run(node: &Arc<Node>) -> Result<(), ClusterError> {
    if is_listed_as_removed(node) {
        return Ok(());
    }
    check_remaining(node, node.address())?;
    if !has_complete_member(node, node.address()) {
        return Err(refusal(NO_COMPLETE_COPY));
    }
    await_leader(node).await?;
    let previous = node.read_state(|state| state.fence.clone());
    let fence = Fence {
        kind: FenceKind::Leaving.into(),
        reason: "it is being removed from the cluster".into(),
        ..Fence::default()
    };
    set_fence(node, Some(fence)).await?;
    if let Err(error) = hand_over_points(node).await {
        set_fence(node, previous).await?;
        return Err(error);
    }
    node.leave.report("committing the removal".into());
    let sender = node.sender();
    let removed = RemovedMember {
        cluster_addr: sender.cluster_addr,
        raft_id: sender.raft_id,
        db_id: sender.db_id,
        node_id: sender.node_id,
        was_silent: false,
    };
    let change = SetMembers {
        remove: vec![removed],
        ..SetMembers::default()
    };
    propose_internal(node, Kind::SetMembers(change)).await
}

/// Has every live member that stays fetch this node's points. At least one of them must be complete.
async fn hand_over_points(node: &Arc<Node>) -> Result<(), ClusterError> {
    let list = node.member_list();
    let mut members: Vec<String> = live_members(node).iter().map(sender_address).collect();
    members.retain(|address| !list.has_removed_address(address));
    let mut has_complete_copy = false;
    for (number, address) in (1..).zip(&members) {
        node.leave.report(format!(
            "writes are stopped; {address} is fetching the points that it lacks (member {number} of {})",
            members.len()
        ));
        has_complete_copy |= fetch::request(node, address).await?;
    }
    if !has_complete_copy {
        return Err(refusal(NO_COMPLETE_COPY));
    }
    // Members may have failed meanwhile, and after a failed proposal the fence would stay until there is a leader.
    check_remaining(node, node.address())?;
    await_leader(node).await
}

fn is_listed_as_removed(node: &Node) -> bool {
    node.member_list().has_removed_address(node.address())
}

/// Lifts the fence of a removal that was interrupted before it was committed.
///
/// # Errors
/// When there is no leader.
pub async fn withdraw(node: &Arc<Node>) -> Result<(), ClusterError> {
    if is_listed_as_removed(node) {
        return Ok(());
    }
    // Once a later entry is committed, a proposal of the removal is either committed too or gone for good.
    propose_internal(node, Kind::SetMembers(SetMembers::default())).await?;
    if node.fence_kind() == Some(FenceKind::Leaving) && !is_listed_as_removed(node) {
        set_fence(node, None).await?;
    }
    Ok(())
}
