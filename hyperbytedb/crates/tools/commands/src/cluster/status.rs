//! Formats `/cluster/leader` and `/cluster/metrics` as text.

use client::output::format_table;
use proto::routes::{Leader, Metrics};

const COLUMNS: [&str; 9] = [
    "node",
    "address",
    "state",
    "behind",
    "seconds",
    "hinted",
    "clock, ms",
    "database",
    "replicator",
];

/// `leader` is `None` if the node could not tell.
pub fn format_status(metrics: &Metrics, leader: Option<&Leader>) -> String {
    let mut rows = vec![
        COLUMNS.map(str::to_string).to_vec(),
        vec![
            metrics.node_id.to_string(),
            metrics.node_addr.clone(),
            format!("{} (local)", metrics.state),
            "-".to_string(),
            "-".to_string(),
            "-".to_string(),
            metrics.clock_offset_ms.to_string(),
            format_version(&metrics.database_version),
            format_version(&metrics.replicator_version),
        ],
    ];
    for peer in &metrics.peers {
        rows.push(vec![
            format_node_id(peer.node_id),
            peer.addr.clone(),
            peer.state.to_string(),
            peer.lag_entries.to_string(),
            format!("{:.1}", peer.lag_seconds),
            peer.hint_bytes.to_string(),
            peer.clock_offset_ms.to_string(),
            format_version(&peer.database_version),
            format_version(&peer.replicator_version),
        ]);
    }

    let mut text = format_table(&rows);
    match leader.and_then(|leader| leader.leader_addr.as_ref()) {
        Some(address) => text.push_str(&format!("{address} is the leader\n")),
        None => text.push_str("no leader: schema changes are unavailable\n"),
    }
    for problem in metrics.list_problems() {
        text.push_str(&format!("! {problem}\n"));
    }
    text
}

/// A process that has not responded yet has no known version, and early releases report none.
fn format_version(version: &str) -> String {
    match version {
        "" => "unknown".to_string(),
        version => version.to_string(),
    }
}

/// The id of a peer that has not responded since this node started is reported as 0.
fn format_node_id(id: u32) -> String {
    match id {
        0 => "unknown".to_string(),
        id => id.to_string(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;

    /// The node a:1 with its peer b:1, in the form of the earliest release.
    pub fn healthy_metrics() -> Metrics {
        let metrics = json!({
            "mode": "master-master", "node_id": 1, "node_addr": "a:1", "state": "active", "replicator": "up",
            "member_state": "member", "membership_version": 1, "schema_index": 1, "clock_offset_ms": 0, "degraded": [], "peer_count": 1,
            "peers": [{ "node_id": 2, "addr": "b:1", "state": "active", "lag_entries": 7, "lag_bytes": 70,
                "lag_seconds": 1.26, "hint_bytes": 99, "hint_age_seconds": 0, "clock_offset_ms": 3, "error": "" }],
        });
        serde_json::from_value(metrics).unwrap()
    }

    #[test]
    fn status_output_includes_nodes_leader_and_warnings() {
        let mut metrics = healthy_metrics();
        metrics.database_version = "0.2.0".into();
        metrics.replicator_version = "0.1.0".into();
        metrics.degraded.push("clock: wrong".into());
        metrics.peers[0].state = proto::routes::NodeState::Disconnected;
        metrics.peers[0].error = "b:1: refused".into();
        let leader = Leader {
            leader_id: Some(1),
            leader_addr: Some("a:1".into()),
            this_node_id: 1,
            is_leader: true,
            term: 1,
        };

        assert_eq!(
            format_status(&metrics, Some(&leader)),
            "node  address  state           behind  seconds  hinted  clock, ms  database  replicator\n\
             1     a:1      active (local)  -       -        -       0          0.2.0     0.1.0\n\
             2     b:1      disconnected    7       1.3      99      3          unknown   unknown\n\
             a:1 is the leader\n! clock: wrong\n! cannot replicate to b:1: refused\n"
        );
        assert!(format_status(&metrics, None).contains("no leader"));
    }
}
