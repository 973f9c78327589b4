//! `POST /write` between nodes: receives the WAL entries of another node, in the form in which that node stored them.

use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CONTENT_ENCODING, HeaderMap, HeaderValue};
use proto::frame::{self, header};
use proto::{ClusterError, ErrorCode, WalId};
use replication::Cluster;
use services::write::WriteError;
use storage::{ReplicateRequest, ReplicateResult};

use super::common::error::HttpError;
use super::common::request::HttpRequest;
use super::common::response::{HttpResponse, json, no_content};

fn malformed(message: String) -> HttpError {
    HttpError::Cluster(ClusterError::new(ErrorCode::Malformed, message))
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

fn header_number(headers: &HeaderMap, name: &str) -> Result<u64, HttpError> {
    header_text(headers, name)
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| malformed(format!("the header {name} is missing or not a number")))
}

/// Stores the entries and responds when they are durable. The status is 204, or 409 if earlier entries are missing.
/// Both responses contain the watermark: the position up to which this node has applied the sender's WAL.
///
/// # Errors
/// When the sender is not a trusted node, the request is malformed, or nothing can be stored now.
pub async fn handle(
    cluster: Option<&Cluster>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let cluster = cluster.ok_or_else(|| {
        let message = "this node is not part of a cluster (cluster.enabled is off)";
        HttpError::Cluster(ClusterError::new(ErrorCode::WrongTarget, message))
    })?;
    if !request.replicated {
        return Err(malformed(format!(
            "WAL entries are accepted only from cluster nodes: the header {} is missing",
            header::REPLICATED
        )));
    }
    if cluster.engine.last_applied().index == 0 {
        // Without the schema, writes to databases that this node does not know yet would count as dropped.
        let message = "this node has not received the cluster schema yet";
        return Err(HttpError::Cluster(ClusterError::new(
            ErrorCode::NotReady,
            message,
        )));
    }

    let sender_id = header_number(&request.headers, header::ORIGIN_NODE)?;
    check_sender(cluster, &request.headers, sender_id)?;
    let wal_id: WalId = header_text(&request.headers, header::ORIGIN_WAL)
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| malformed(format!("the header {} is missing", header::ORIGIN_WAL)))?;
    let after = header_number(&request.headers, header::AFTER)?;
    let through = header_number(&request.headers, header::THROUGH)?;
    let gap = header_text(&request.headers, header::GAP) == Some("true");

    let body = request.take_body();
    let is_compressed =
        header_text(&request.headers, CONTENT_ENCODING.as_str()) == Some(frame::ZSTD);
    let limit = cluster.config.body_limit_bytes();
    let entries = decode(body, is_compressed, limit).await?;

    let outcome = cluster
        .engine
        .replicate(ReplicateRequest {
            node: sender_id,
            wal_id: storage::WalId(wal_id.0),
            after,
            through,
            gap,
            entries,
        })
        .await
        .map_err(WriteError::Storage)?;
    Ok(build_response(cluster, outcome))
}

/// Rejects a sender that has this node's id or belongs to another cluster, because the two nodes would overwrite each
/// other's data. Also rejects a sender that belongs to no cluster yet, since it may never join this one.
fn check_sender(cluster: &Cluster, headers: &HeaderMap, sender_id: u64) -> Result<(), HttpError> {
    let reject = |code, message: String| {
        tracing::error!(node = sender_id, "{message}");
        Err(HttpError::Cluster(ClusterError::new(code, message)))
    };
    if sender_id == u64::from(cluster.config.node_id) {
        return reject(
            ErrorCode::SameNodeId,
            format!(
                "another node is replicating with this node's id {sender_id}: give each node a unique \
                 cluster.node_id, and do not copy data directories between nodes"
            ),
        );
    }
    if !(1..=u64::from(proto::ids::MAX_NODE_ID)).contains(&sender_id) {
        return Err(malformed(format!("{sender_id} is not a valid node id")));
    }
    let applied = cluster.engine.last_applied();
    let local_cluster = applied.cluster_id.as_deref().unwrap_or_default();
    let sender_cluster = header_text(headers, header::CLUSTER).unwrap_or_default();
    if !local_cluster.is_empty() && sender_cluster.is_empty() {
        let message = format!("node {sender_id} does not belong to this cluster yet");
        let error = ClusterError::new(ErrorCode::NotReady, message);
        return Err(HttpError::Cluster(error));
    }
    if !local_cluster.is_empty() && !sender_cluster.is_empty() && local_cluster != sender_cluster {
        return reject(
            ErrorCode::OtherCluster,
            format!(
                "node {sender_id} belongs to cluster {sender_cluster}, but this node belongs to {local_cluster}"
            ),
        );
    }
    Ok(())
}

async fn decode(
    body: Bytes,
    is_compressed: bool,
    limit: usize,
) -> Result<Vec<(u64, Bytes)>, HttpError> {
    let decoded = tokio::task::spawn_blocking(move || frame::decode(body, is_compressed, limit));
    let decoded = decoded.await.map_err(|_| HttpError::Internal)?;
    let frames = decoded.map_err(|error| malformed(error.to_string()))?;
    let entries = frames.into_iter();
    Ok(entries.map(|frame| (frame.position, frame.entry)).collect())
}

fn build_response(cluster: &Cluster, outcome: ReplicateResult) -> HttpResponse {
    let (watermark, mut response) = match outcome {
        ReplicateResult::Stored {
            watermark, dropped, ..
        } => {
            let mut response = no_content();
            if let Some(dropped) = dropped {
                let headers = response.headers_mut();
                headers.insert(header::DROPPED, HeaderValue::from(dropped));
            }
            (watermark, response)
        }
        ReplicateResult::Behind { watermark } => {
            let body = serde_json::json!({
                "error": "earlier entries are missing on this node", "watermark": watermark,
            });
            (watermark, json(StatusCode::CONFLICT, &body))
        }
    };
    let identity = cluster.engine.identity();
    let headers = response.headers_mut();
    headers.insert(header::WATERMARK, HeaderValue::from(watermark));
    headers.insert(header::NODE_ID, HeaderValue::from(cluster.config.node_id));
    if let Ok(value) = HeaderValue::from_str(&identity.catalog_id.to_string()) {
        headers.insert(header::DB_ID, value);
    }
    response
}
