//! `/cluster/metrics`, `/cluster/nodes` and `/cluster/leader`.

use proto::routes::{
    Leader, Metrics, Node, NodeList, NodeState, PeerMetrics, RaftRole, ReplicatorState,
    ReportedMemberState,
};
use proto::v1::{self, MembersRequest, PeerStatus, StatusResponse};
use replication::{Cluster, ReplicationError};

use super::{missing_points, non_empty};

/// This node's view of its peers, with their replication progress. If the replicator is unreachable, the response
/// reports it as down.
pub(super) async fn metrics(cluster: &Cluster) -> Metrics {
    let (status, replicator) = match cluster.status().await {
        Ok(status) => (status, ReplicatorState::Up),
        Err(error) => {
            let status = StatusResponse {
                state: v1::NodeState::Disconnected.into(),
                degraded: vec![error.to_string()],
                ..StatusResponse::default()
            };
            (status, ReplicatorState::Down)
        }
    };

    let mut degraded = status.degraded.clone();
    // The replicator has the same warning if it listens at the same name.
    if let Some(warning) = cluster.loopback_warning.get()
        && !degraded.contains(warning)
    {
        degraded.push(warning.clone());
    }
    degraded.extend(cluster.unconfirmed_warning());
    degraded.extend(missing_points(cluster));
    let warnings = cluster.engine.loss_warnings();
    degraded.extend(warnings.iter().map(storage::Loss::warning));

    let mut metrics = Metrics {
        mode: "master-master".to_string(),
        node_id: cluster.config.node_id,
        node_addr: cluster.config.cluster_addr.clone(),
        state: status.state().into(),
        member_state: Some(ReportedMemberState::Known(cluster.member_state())),
        replicator,
        database_version: env!("CARGO_PKG_VERSION").to_string(),
        replicator_version: status.release,
        membership_version: status.membership_index,
        schema_index: cluster.engine.last_applied().schema_index,
        clock_offset_ms: status.clock_offset_ms,
        degraded,
        problems: None,
        peer_count: status.peers.len(),
        peers: status.peers.into_iter().map(peer_metrics).collect(),
    };
    metrics.problems = Some(metrics.list_problems());
    metrics
}

fn peer_metrics(peer: PeerStatus) -> PeerMetrics {
    PeerMetrics {
        node_id: peer.node_id,
        state: peer.state().into(),
        addr: peer.cluster_addr,
        database_version: peer.database_release,
        replicator_version: peer.replicator_release,
        lag_entries: peer.lag_entries,
        lag_bytes: peer.lag_bytes,
        lag_seconds: peer.lag_seconds,
        hint_bytes: peer.hint_bytes,
        hint_age_seconds: peer.hint_age_seconds,
        clock_offset_ms: peer.clock_offset_ms,
        error: peer.error,
    }
}

/// Lists the nodes known to the replicator. If the replicator is unreachable, the list still contains this node, so
/// that other nodes can learn the address of its replicator.
pub(super) async fn nodes(cluster: &Cluster) -> Result<NodeList, ReplicationError> {
    let response = cluster.replicator.clone().members(MembersRequest {}).await;
    match response.map_err(|status| cluster.convert_error(status)) {
        Ok(response) => Ok(NodeList {
            replicator: None,
            nodes: response
                .into_inner()
                .nodes
                .into_iter()
                .map(|node| listed_node(cluster, node))
                .collect(),
        }),
        Err(ReplicationError::ReplicatorDown { .. }) => Ok(NodeList {
            replicator: Some(ReplicatorState::Down),
            nodes: vec![node_without_replicator(cluster)],
        }),
        Err(error) => Err(error),
    }
}

fn listed_node(cluster: &Cluster, node: PeerStatus) -> Node {
    Node {
        node_id: node.node_id,
        state: node.state().into(),
        raft: node.raft().into(),
        is_self: node.cluster_addr == cluster.config.cluster_addr,
        addr: node.cluster_addr,
        replicator_addr: node.replicator_addr,
        last_heartbeat: node.last_heartbeat_ms,
        db_id: format!("{:016x}", node.db_id),
        is_empty: None,
    }
}

fn node_without_replicator(cluster: &Cluster) -> Node {
    Node {
        node_id: cluster.config.node_id,
        addr: cluster.config.cluster_addr.clone(),
        replicator_addr: cluster.config.replicator_address(),
        state: NodeState::Disconnected,
        is_self: true,
        last_heartbeat: 0,
        raft: RaftRole::None,
        db_id: cluster.engine.identity().catalog_id.to_string(),
        is_empty: Some(cluster.is_empty()),
    }
}

pub(super) async fn leader(cluster: &Cluster) -> Result<Leader, ReplicationError> {
    let status = cluster.status().await?;
    let leader_id = Some(status.leader_node_id).filter(|id| *id != 0);
    Ok(Leader {
        leader_id,
        leader_addr: non_empty(status.leader_addr),
        this_node_id: cluster.config.node_id,
        is_leader: leader_id == Some(cluster.config.node_id),
        term: status.term,
    })
}
