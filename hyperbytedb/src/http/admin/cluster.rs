//! `/cluster/…` and `/internal/drain`: the cluster's interface for operators.

mod loss;
mod membership;

use hyper::StatusCode;
use proto::v1::{
    CompareRequest, Comparison, DrainRequest, MembersRequest, NodeState, PeerStatus, RaftRole,
    StatusResponse, TableId,
};
use replication::{Cluster, ReplicationError};
use serde_json::{Value, json};
use storage::{Database, Schema, TableName};

use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json};
use crate::http::route_table::ClusterOperation;

/// Executes an operation.
///
/// # Errors
/// When there is no cluster (404), the body is invalid, or the cluster rejects the request.
pub async fn handle(
    operation: ClusterOperation,
    cluster: Option<&Cluster>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let cluster = cluster.ok_or(HttpError::NotFound)?;
    let body = match operation {
        ClusterOperation::Metrics => metrics(cluster).await,
        ClusterOperation::Nodes => nodes(cluster).await?,
        ClusterOperation::Leader => leader(cluster).await?,
        ClusterOperation::Replicas => replicas(cluster, request).await?,
        ClusterOperation::AddNode => membership::add_node(cluster, request).await?,
        ClusterOperation::RemoveNode => membership::remove_node(cluster, request).await?,
        ClusterOperation::AcceptLoss => loss::accept(cluster, request).await?,
        ClusterOperation::Drain => {
            let response = cluster.replicator.clone().drain(DrainRequest {}).await;
            let response = response
                .map_err(|status| cluster.convert_error(status))?
                .into_inner();
            let body = json!({ "remaining": response.remaining });
            return Ok(json(StatusCode::ACCEPTED, &body));
        }
    };
    Ok(json(StatusCode::OK, &body))
}

/// The name of a node state in responses.
fn state_name(state: i32) -> &'static str {
    match NodeState::try_from(state).unwrap_or_default() {
        NodeState::Unspecified | NodeState::Joining => "joining",
        NodeState::Syncing => "syncing",
        NodeState::Active => "active",
        NodeState::Disconnected => "disconnected",
        NodeState::Draining => "draining",
        NodeState::Leaving => "leaving",
        NodeState::Moved => "moved",
        NodeState::Excluded => "excluded",
        NodeState::Removed => "removed",
    }
}

fn raft_role_name(role: i32) -> &'static str {
    match RaftRole::try_from(role).unwrap_or_default() {
        RaftRole::None => "none",
        RaftRole::Learner => "learner",
        RaftRole::Voter => "voter",
    }
}

/// This node's view of its peers, with their replication progress. If the replicator is unreachable, the response
/// reports it as down.
async fn metrics(cluster: &Cluster) -> Value {
    let status = cluster.status().await;
    let (mut status, replicator) = match status {
        Ok(status) => (status, "up"),
        Err(error) => {
            let status = StatusResponse {
                degraded: vec![error.to_string()],
                ..StatusResponse::default()
            };
            (status, "down")
        }
    };
    let peers: Vec<Value> = status.peers.iter().map(peer_json).collect();
    status.degraded.extend(cluster.unconfirmed_warning());
    status.degraded.extend(missing_points(cluster));
    let warnings = cluster.engine.loss_warnings();
    status
        .degraded
        .extend(warnings.iter().map(storage::Loss::warning));
    json!({
        "mode": "master-master",
        "node_id": cluster.config.node_id,
        "node_addr": cluster.config.cluster_addr,
        "state": match replicator {
            "up" => state_name(status.state),
            _ => "disconnected",
        },
        "member_state": cluster.member_state().name(),
        "replicator": replicator,
        "database_version": env!("CARGO_PKG_VERSION"),
        "replicator_version": status.release,
        "membership_version": status.membership_index,
        "schema_index": cluster.engine.last_applied().schema_index,
        "clock_offset_ms": status.clock_offset_ms,
        "degraded": status.degraded,
        "peer_count": peers.len(),
        "peers": peers,
    })
}

/// Describes a gap or a lost file of this node.
fn missing_points(cluster: &Cluster) -> Option<String> {
    let missing = cluster.engine.check_nothing_missing().err();
    missing.map(|error| error.to_string())
}

fn peer_json(peer: &PeerStatus) -> Value {
    json!({
        "node_id": peer.node_id,
        "addr": peer.cluster_addr,
        "state": state_name(peer.state),
        "database_version": peer.database_release,
        "replicator_version": peer.replicator_release,
        "lag_entries": peer.lag_entries,
        "lag_bytes": peer.lag_bytes,
        "lag_seconds": peer.lag_seconds,
        "hint_bytes": peer.hint_bytes,
        "hint_age_seconds": peer.hint_age_seconds,
        "clock_offset_ms": peer.clock_offset_ms,
        "error": peer.error,
    })
}

/// Lists the nodes known to the replicator. If the replicator is unreachable, the list still contains this node, so
/// that other nodes can learn the address of its replicator.
async fn nodes(cluster: &Cluster) -> Result<Value, ReplicationError> {
    let response = cluster.replicator.clone().members(MembersRequest {}).await;
    let response = match response.map_err(|status| cluster.convert_error(status)) {
        Ok(response) => response.into_inner(),
        Err(ReplicationError::ReplicatorDown { .. }) => {
            let local_node = json!({
                "node_id": cluster.config.node_id,
                "addr": cluster.config.cluster_addr,
                "replicator_addr": cluster.config.replicator_address(),
                "state": state_name(NodeState::Disconnected.into()),
                "self": true,
                "last_heartbeat": 0,
                "raft": raft_role_name(RaftRole::None.into()),
                "db_id": format!("{:016x}", cluster.engine.identity().db_id),
                // Peers ask this before they found a cluster without this node.
                "empty": cluster.is_empty(),
            });
            return Ok(json!({ "replicator": "down", "nodes": [local_node] }));
        }
        Err(error) => return Err(error),
    };
    let nodes: Vec<Value> = response
        .nodes
        .iter()
        .map(|node| {
            json!({
                "node_id": node.node_id,
                "addr": node.cluster_addr,
                "replicator_addr": node.replicator_addr,
                "state": state_name(node.state),
                "self": node.cluster_addr == cluster.config.cluster_addr,
                "last_heartbeat": node.last_heartbeat_ms,
                "raft": raft_role_name(node.raft),
                "db_id": format!("{:016x}", node.db_id),
            })
        })
        .collect();
    Ok(json!({ "nodes": nodes }))
}

/// Checks whether the other nodes have the same data. `database` limits the check to one database; `flush=true`
/// includes points in memory, and compares the writes up to now, or up to the `as_of` of an earlier response.
async fn replicas(cluster: &Cluster, request: &HttpRequest) -> Result<Value, HttpError> {
    let parameters = &request.parameters;
    let below = parameters.get("as_of").map_or(Ok(0), str::parse);
    let below = below.map_err(|_| HttpError::Body("as_of: expected a number".to_string()))?;
    let name = parameters.get("database").unwrap_or_default();
    let stored_name = |schema: &Schema| {
        schema
            .database(name)
            .map_or(name, Database::stored_name)
            .to_string()
    };
    let compare_request = CompareRequest {
        database: cluster.engine.with_schema(stored_name),
        flush: parameters.get("flush") == Some("true"),
        below,
    };
    let response = cluster.replicator.clone().compare(compare_request).await;
    let response = response
        .map_err(|status| cluster.convert_error(status))?
        .into_inner();
    let peers: Vec<Value> = cluster.engine.with_schema(|schema| {
        response
            .peers
            .iter()
            .map(|peer| comparison_json(peer, schema))
            .collect()
    });
    // As text, because the number is too large for some readers of JSON.
    let as_of = response.below.to_string();
    Ok(json!({
        "schema_index": response.schema_index,
        "as_of": as_of,
        "missing": missing_points(cluster).unwrap_or_default(),
        "peers": peers,
    }))
}

/// Returns the name by which users know a table. `id` holds the stored names, which nodes use when comparing tables.
fn current_table_name(id: TableId, schema: &Schema) -> TableName {
    let stored = TableName {
        database: id.database,
        policy: id.policy,
        measurement: id.measurement,
    };
    match schema.stored_database(&stored.database) {
        Some(database) => database.current_table_name(&stored),
        None => stored,
    }
}

fn comparison_json(peer: &Comparison, schema: &Schema) -> Value {
    let days = peer.differing.iter().map(|day| {
        let table = current_table_name(day.id.clone().unwrap_or_default(), schema);
        let date = chrono::DateTime::from_timestamp(day.day.saturating_mul(86_400), 0);
        json!({
            "database": table.database,
            "policy": table.policy,
            "measurement": table.measurement,
            "day": date.map(|date| date.format("%Y-%m-%d").to_string()),
            "values_here": day.values_here,
            "values_there": day.values_there,
        })
    });
    let differing: Vec<Value> = days.collect();
    let state = match (peer.error.is_empty(), differing.is_empty()) {
        (false, _) => "unknown",
        (true, false) => "differs",
        (true, true) if peer.missing.is_empty() => "equal",
        (true, true) => "incomplete",
    };
    let session = peer.last_session.clone().unwrap_or_default();
    json!({
        "node_id": peer.node_id,
        "addr": peer.cluster_addr,
        "state": state,
        "error": peer.error,
        "delivery_error": peer.delivery_error,
        "missing": peer.missing,
        "measurements": peer.tables,
        "busy_hours": peer.busy_hours,
        "differing": differing,
        "last_session": {
            "at_ms": session.at_ms,
            "took_ms": session.took_ms,
            "rows": session.rows,
            "was_equal": session.was_equal,
            "error": session.error,
        },
    })
}

async fn leader(cluster: &Cluster) -> Result<Value, ReplicationError> {
    let status = cluster.status().await?;
    let leader_id = (status.leader_node_id != 0).then_some(status.leader_node_id);
    let leader_addr = (!status.leader_addr.is_empty()).then_some(&status.leader_addr);
    Ok(json!({
        "leader_id": leader_id,
        "leader_addr": leader_addr,
        "this_node_id": cluster.config.node_id,
        "is_leader": leader_id == Some(cluster.config.node_id),
        "term": status.term,
    }))
}
