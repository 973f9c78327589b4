//! The routes that change the members of a cluster.

use std::time::Duration;

use proto::routes::{AddedNode, Removal, RemovedNode};
use proto::v1::change_members_request::Change;
use proto::v1::{ChangeMembersRequest, ChangeMembersResponse, ListedMember};
use replication::{Cluster, ReplicationError};
use serde_json::Value;

use super::non_empty;
use crate::http::admin::current_admin;
use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;

/// The delay between two steps of a change.
const STEP_INTERVAL: Duration = Duration::from_millis(250);

/// Parses a body as JSON.
pub(super) async fn parse_json_body(request: &mut HttpRequest) -> Result<Value, HttpError> {
    let body = request.decompressed_body().await?;
    serde_json::from_slice(&body).map_err(|error| HttpError::Body(format!("invalid JSON: {error}")))
}

fn parse_node_id(body: &Value) -> Result<u32, HttpError> {
    let id = body["node_id"]
        .as_u64()
        .and_then(|id| u32::try_from(id).ok());
    id.ok_or_else(|| HttpError::Body("node_id: expected a number".to_string()))
}

fn parse_flag(body: &Value, name: &str) -> Result<bool, HttpError> {
    match &body[name] {
        Value::Null => Ok(false),
        Value::Bool(flag) => Ok(*flag),
        _ => Err(HttpError::Body(format!("{name}: expected true or false"))),
    }
}

async fn change_members(
    cluster: &Cluster,
    request: ChangeMembersRequest,
) -> Result<ChangeMembersResponse, ReplicationError> {
    let response = cluster.replicator.clone().change_members(request).await;
    Ok(response
        .map_err(|status| cluster.convert_error(status))?
        .into_inner())
}

pub async fn add_node(
    cluster: &Cluster,
    request: &mut HttpRequest,
) -> Result<AddedNode, HttpError> {
    let body = parse_json_body(request).await?;
    let node_id = parse_node_id(&body)?;
    let addr = body["addr"].as_str().unwrap_or_default().to_string();
    if addr.is_empty() {
        return Err(HttpError::Body("addr: expected host:port".to_string()));
    }

    // A node that has moved cannot catch up until this very request has told the leader where it is.
    if node_id == cluster.config.node_id && addr == cluster.config.cluster_addr {
        current_admin::check(&cluster.engine, request)?;
    } else {
        current_admin::confirm(cluster, request).await?;
    }

    let member = ListedMember {
        node_id,
        cluster_addr: addr.clone(),
    };
    let request = ChangeMembersRequest {
        change: Some(Change::Add(member)),
        ..ChangeMembersRequest::default()
    };
    let response = change_members(cluster, request).await?;
    Ok(AddedNode {
        node_id,
        addr,
        added_as_learner: !response.was_member,
        promoted_to_voter: response.remaining_voters.contains(&node_id),
        leader_id: response.leader_node_id,
        is_heard: response.is_heard,
    })
}

/// Responds when the node has been removed. With `"progress": true`, responds at once with what the removal is waiting
/// for, and the client repeats the request.
pub async fn remove_node(
    cluster: &Cluster,
    request: &mut HttpRequest,
) -> Result<Removal, HttpError> {
    let body = parse_json_body(request).await?;
    let node_id = parse_node_id(&body)?;
    let wants_progress = parse_flag(&body, "progress")?;

    let (change, catch_up_error) = match current_admin::confirm(cluster, request).await {
        Ok(()) => (Change::Remove(node_id), None),
        // Repeating a finished removal changes nothing, so this node's own users are enough for that.
        Err(HttpError::Replication(error)) => {
            current_admin::check(&cluster.engine, request)?;
            (Change::ConfirmRemoval(node_id), Some(error))
        }
        Err(error) => return Err(error),
    };

    let request = ChangeMembersRequest {
        change: Some(change),
        remove_addr: body["addr"].as_str().unwrap_or_default().to_string(),
    };
    let outcome = change_members(cluster, request.clone()).await;
    let mut response = match (outcome, catch_up_error) {
        (Err(ReplicationError::Rejected(_)), Some(error)) => return Err(error.into()),
        (outcome, _) => outcome?,
    };

    let was_member = response.was_member;
    while !response.progress.is_empty() {
        if wants_progress {
            return Ok(Removal::InProgress {
                node_id,
                progress: response.progress,
            });
        }
        tokio::time::sleep(STEP_INTERVAL).await;
        response = change_members(cluster, request.clone()).await?;
    }
    Ok(Removal::Finished(RemovedNode {
        node_id,
        removed_from_voters: was_member,
        leader_id: response.leader_node_id,
        remaining_voters: response.remaining_voters,
        warning: non_empty(response.warning),
        member_addr: non_empty(response.member_addr),
    }))
}
