//! Serves `/health` and `/metrics`, next to gRPC on the replicator's port.

use std::fmt::Write;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use http_body_util::Full;
use hyper::{Response, StatusCode};

use super::access::may_require_credentials;
use crate::node::Node;
use crate::status;

/// Every metric: name, type, help text.
pub const METRICS: &[(&str, &str, &str)] = &[
    ("hyperbytedb_replicator_up", "gauge", "Always 1."),
    (
        "hyperbytedb_replicator_uptime_seconds",
        "gauge",
        "Seconds since the process started.",
    ),
    (
        "hyperbytedb_replicator_database_up",
        "gauge",
        "1 if this node's database responds.",
    ),
    (
        "hyperbytedb_replicator_degraded",
        "gauge",
        "Number of problems that the replicator's `/health` route currently reports.",
    ),
    (
        "hyperbytedb_replicator_tls_certificate_expires_timestamp_seconds",
        "gauge",
        "Expiry time of the certificate in `server.tls_cert_path`, as a Unix timestamp in seconds. 0 if TLS is off.",
    ),
    (
        "hyperbytedb_replicator_ring_bytes",
        "gauge",
        "Size in bytes of the WAL entries that are buffered in memory for replication.",
    ),
    (
        "hyperbytedb_replicator_taken",
        "gauge",
        "Position up to which the replicator has read this node's WAL.",
    ),
    (
        "hyperbytedb_replicator_acknowledged",
        "gauge",
        "Position in this node's WAL up to which every entry has either reached all peers or been saved in the hint \
         log.",
    ),
    (
        "hyperbytedb_replicator_hint_bytes",
        "gauge",
        "Approximate size of the hint log in bytes.",
    ),
    (
        "hyperbytedb_replicator_hints_written_total",
        "counter",
        "WAL entries written to the hint log.",
    ),
    (
        "hyperbytedb_replicator_hints_cut_total",
        "counter",
        "Number of WAL positions dropped from the hint log because the log reached its size or age limit.",
    ),
    (
        "hyperbytedb_replicator_agreement_sessions_total",
        "counter",
        "Completed anti-entropy sessions. Each session compares this node's data with the data on one peer.",
    ),
    (
        "hyperbytedb_replicator_agreement_failures_total",
        "counter",
        "Failed anti-entropy sessions.",
    ),
    (
        "hyperbytedb_replicator_agreement_differing_total",
        "counter",
        "Differences that anti-entropy found between this node and a peer. Each one is a time range of one \
         measurement.",
    ),
    (
        "hyperbytedb_replicator_agreement_rows_total",
        "counter",
        "Rows fetched from peers by anti-entropy.",
    ),
    (
        "hyperbytedb_replicator_agreement_bytes_total",
        "counter",
        "Bytes fetched from peers by anti-entropy.",
    ),
    (
        "hyperbytedb_replicator_gaps",
        "gauge",
        "Gaps that anti-entropy has not repaired yet. A gap is a range of a peer's WAL that this node missed.",
    ),
    (
        "hyperbytedb_replicator_clock_offset_seconds",
        "gauge",
        "Cluster time minus this node's clock, in seconds.",
    ),
    (
        "hyperbytedb_replicator_raft_term",
        "gauge",
        "Current Raft term.",
    ),
    (
        "hyperbytedb_replicator_raft_is_leader",
        "gauge",
        "1 if this node is the Raft leader and a majority responds to it.",
    ),
    (
        "hyperbytedb_replicator_raft_has_leader",
        "gauge",
        "1 if this node knows a Raft leader that is reachable and has a majority. It may be the node itself.",
    ),
    (
        "hyperbytedb_replicator_raft_applied_index",
        "gauge",
        "Index of the last Raft log entry that the database has applied.",
    ),
    (
        "hyperbytedb_replicator_raft_members",
        "gauge",
        "Number of cluster members.",
    ),
    (
        "hyperbytedb_replicator_peer_up",
        "gauge",
        "1 if the peer has sent a heartbeat recently.",
    ),
    (
        "hyperbytedb_replicator_peer_blocked",
        "gauge",
        "1 if this node and the peer reject each other: they are in different clusters, or their secrets or IDs conflict.",
    ),
    (
        "hyperbytedb_replicator_peer_lag_entries",
        "gauge",
        "WAL entries that the replicator has read and the peer has not acknowledged. It can still be 0 just after a write.",
    ),
    (
        "hyperbytedb_replicator_peer_lag_bytes",
        "gauge",
        "Size in bytes of the in-memory WAL entries that the peer has not acknowledged.",
    ),
    (
        "hyperbytedb_replicator_peer_lag_seconds",
        "gauge",
        "Age in seconds of the oldest WAL entry that the peer has not acknowledged.",
    ),
    (
        "hyperbytedb_replicator_peer_answered",
        "gauge",
        "WAL position up to which the peer has acknowledged entries.",
    ),
    (
        "hyperbytedb_replicator_peer_gap_end",
        "gauge",
        "WAL position of the last write that this node has given up sending to the peer, for example because its hint \
         expired; 0 if there is none. It changes only when the peer has been told of that gap, and keeps its value \
         after the gap is repaired.",
    ),
    (
        "hyperbytedb_replicator_peer_clock_offset_seconds",
        "gauge",
        "The peer's clock minus this node's clock, in seconds.",
    ),
    (
        "hyperbytedb_replicator_peer_requests_total",
        "counter",
        "Replication requests sent to the peer.",
    ),
    (
        "hyperbytedb_replicator_peer_entries_total",
        "counter",
        "WAL entries replicated to the peer.",
    ),
    (
        "hyperbytedb_replicator_peer_bytes_total",
        "counter",
        "Bytes of replication request bodies sent to the peer.",
    ),
    (
        "hyperbytedb_replicator_peer_failures_total",
        "counter",
        "Failed replication requests to the peer.",
    ),
    (
        "hyperbytedb_replicator_peer_refusals_total",
        "counter",
        "Replication requests that the peer rejected because of a problem that an operator must fix.",
    ),
];

/// The section of `docs/reference/metrics.md` about the replicator.
#[must_use]
pub fn metrics_markdown() -> String {
    let mut text = String::from(
        "\nThe replicator serves these metrics in the Prometheus text format at `GET /metrics` on its own address\n\
         (`cluster.replicator_addr`). Per-peer metrics have a `peer` label that contains the peer's address.\n\n\
         <!-- Generated from replicator/src/server/admin.rs -->\n\n\
         | Name | Type | Description |\n|---|---|---|\n",
    );
    for (name, kind, help) in METRICS {
        // Writing to a string cannot fail.
        let _written = writeln!(text, "| `{name}` | {kind} | {help} |");
    }
    text
}

/// Handles a plain HTTP (non-gRPC) request.
#[must_use]
pub fn handle_request(node: &Node, path: &str) -> Response<Full<Bytes>> {
    match path {
        "/health" => health(node),
        "/metrics" => {
            let text = metrics(node);
            respond(StatusCode::OK, "text/plain; version=0.0.4", text)
        }
        _ => respond(StatusCode::NOT_FOUND, "text/plain", "not found\n".into()),
    }
}

/// The response to a request for metrics without valid credentials.
#[must_use]
pub fn unauthorized_response() -> Response<Full<Bytes>> {
    let text =
        "authentication as a database user is required to read metrics (metrics.require_auth)\n";
    let mut response = respond(StatusCode::UNAUTHORIZED, "text/plain", text.into());
    let challenge = hyper::header::HeaderValue::from_static("Basic realm=\"HyperbyteDB\"");
    response
        .headers_mut()
        .insert(hyper::header::WWW_AUTHENTICATE, challenge);
    response
}

fn respond(status: StatusCode, content_type: &'static str, text: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(text)));
    *response.status_mut() = status;
    let content_type = hyper::header::HeaderValue::from_static(content_type);
    response
        .headers_mut()
        .insert(hyper::header::CONTENT_TYPE, content_type);
    response
}

fn health(node: &Node) -> Response<Full<Bytes>> {
    let problems = if may_require_credentials(node) {
        status::public_problems(node)
    } else {
        status::current_problems(node)
    };
    let health_status = if problems.is_empty() {
        "pass"
    } else {
        "degraded"
    };
    let body = serde_json::json!({
        "name": "hyperbytedb-replicator",
        "status": health_status,
        "message": problems.join("; "),
        "version": env!("CARGO_PKG_VERSION"),
    });
    respond(StatusCode::OK, "application/json", body.to_string())
}

fn flag(condition: bool) -> f64 {
    f64::from(u8::from(condition))
}

fn count(counter: &std::sync::atomic::AtomicU64) -> f64 {
    counter.load(Ordering::Relaxed) as f64
}

/// Returns the samples of the per-peer metrics. Each is a metric name and the rest of its line: the label and value.
fn peer_samples(node: &Node, peers: &[proto::v1::PeerStatus]) -> Vec<(String, String)> {
    let mut samples = Vec::new();
    let peer_timeout_ms = node.peer_timeout().as_millis() as u64;
    let now = node.clock.now_ms();
    for peer in peers {
        let state = node.replication.pipeline(&peer.cluster_addr);
        let state = state.unwrap_or_default();
        let values = [
            (
                "up",
                flag(now.saturating_sub(peer.last_heartbeat_ms) <= peer_timeout_ms),
            ),
            (
                "blocked",
                flag(node.directory.block_reason(&peer.cluster_addr).is_some()),
            ),
            ("lag_entries", peer.lag_entries as f64),
            ("lag_bytes", peer.lag_bytes as f64),
            ("lag_seconds", peer.lag_seconds),
            ("answered", peer.answered as f64),
            ("gap_end", peer.gap_end as f64),
            ("clock_offset_seconds", peer.clock_offset_ms as f64 / 1000.0),
            ("requests_total", count(&state.requests)),
            ("entries_total", count(&state.entries)),
            ("bytes_total", count(&state.bytes)),
            ("failures_total", count(&state.failures)),
            ("refusals_total", count(&state.rejections)),
        ];
        for (name, value) in values {
            let suffix = format!("{{peer=\"{}\"}} {value}", peer.cluster_addr);
            samples.push((format!("hyperbytedb_replicator_peer_{name}"), suffix));
        }
    }
    samples
}

fn metrics(node: &Node) -> String {
    let status = status::status(node);
    let view = node.raft.view.borrow().clone();
    let queue = node.replication.queue.read().clone();
    let (ring_bytes, read_through) = queue.map_or((0, 0), |queue| {
        queue.read(|queue| (queue.ring_bytes(), queue.read_through()))
    });
    let gap_count = node
        .database_status
        .state
        .borrow()
        .as_ref()
        .map_or(0, |state| state.gaps.len());
    let uptime_ns = node.clock.monotonic_ns() - node.started_ns;

    let node_values = [
        ("up", 1.0),
        ("uptime_seconds", uptime_ns as f64 / 1e9),
        (
            "database_up",
            flag(node.database_status.state.borrow().is_some()),
        ),
        ("degraded", status.degraded.len() as f64),
        (
            "tls_certificate_expires_timestamp_seconds",
            node.directory.tls().get().expiry.earliest() as f64,
        ),
        ("ring_bytes", ring_bytes as f64),
        ("taken", read_through as f64),
        ("acknowledged", status.acknowledged as f64),
        ("hint_bytes", status.hint_bytes as f64),
        (
            "hints_written_total",
            count(&node.replication.hint_log.written_count),
        ),
        (
            "hints_cut_total",
            count(&node.replication.hint_log.dropped_count),
        ),
        ("agreement_sessions_total", count(&node.sessions.completed)),
        ("agreement_failures_total", count(&node.sessions.failed)),
        (
            "agreement_differing_total",
            count(&node.sessions.differing_ranges),
        ),
        ("agreement_rows_total", count(&node.sessions.rows)),
        ("agreement_bytes_total", count(&node.sessions.bytes)),
        ("gaps", gap_count as f64),
        (
            "clock_offset_seconds",
            status.clock_offset_ms as f64 / 1000.0,
        ),
        ("raft_term", status.term as f64),
        (
            "raft_is_leader",
            flag(view.is_leader && !view.lacks_majority),
        ),
        ("raft_has_leader", flag(!status.leader_addr.is_empty())),
        ("raft_applied_index", status.applied_index as f64),
        ("raft_members", view.members.len() as f64),
    ];

    let mut samples: Vec<(String, String)> = node_values
        .into_iter()
        .map(|(name, value)| {
            (
                format!("hyperbytedb_replicator_{name}"),
                format!(" {value}"),
            )
        })
        .collect();
    samples.extend(peer_samples(node, &status.peers));

    let mut text = String::new();
    for (name, kind, help) in METRICS {
        // Writing to a string cannot fail.
        let _written = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (_, value) in samples.iter().filter(|(sample, _)| sample == name) {
            let _written = writeln!(text, "{name}{value}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::metrics_markdown;

    /// `HYPERBYTEDB_WRITE_DOCS=1 cargo test --release --workspace` updates the section.
    #[test]
    fn metrics_documentation_matches_table() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");
        let content = std::fs::read_to_string(path).unwrap();
        let (preamble, section) = content.split_once("\n## Replicator\n").unwrap();
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            let text = format!("{preamble}\n## Replicator\n{}", metrics_markdown());
            return std::fs::write(path, text).unwrap();
        }
        assert_eq!(section, metrics_markdown());
    }
}
