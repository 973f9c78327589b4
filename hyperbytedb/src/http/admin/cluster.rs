//! `/cluster/…` and `/internal/drain`: the cluster's interface for operators.

mod loss;
mod membership;
mod replicas;
mod status;

use hyper::StatusCode;
use proto::routes::Drain;
use proto::v1::DrainRequest;
use replication::{Cluster, ReplicationError};
use serde::Serialize;
use serde_json::json;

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
    Ok(match operation {
        ClusterOperation::Metrics => ok(&status::metrics(cluster).await),
        ClusterOperation::Nodes => ok(&status::nodes(cluster).await?),
        ClusterOperation::Leader => ok(&status::leader(cluster).await?),
        ClusterOperation::Replicas => ok(&replicas::compare(cluster, request).await?),
        ClusterOperation::AddNode => ok(&membership::add_node(cluster, request).await?),
        ClusterOperation::RemoveNode => ok(&membership::remove_node(cluster, request).await?),
        ClusterOperation::AcceptLoss => ok(&loss::accept(cluster, request).await?),
        ClusterOperation::Drain => json(StatusCode::ACCEPTED, &json!(drain(cluster).await?)),
    })
}

fn ok(body: &impl Serialize) -> HttpResponse {
    json(StatusCode::OK, &json!(body))
}

async fn drain(cluster: &Cluster) -> Result<Drain, ReplicationError> {
    let response = cluster.replicator.clone().drain(DrainRequest {}).await;
    let response = response.map_err(|status| cluster.convert_error(status))?;
    Ok(Drain {
        remaining: response.into_inner().remaining,
    })
}

/// Describes a gap or a lost file of this node.
fn missing_points(cluster: &Cluster) -> Option<String> {
    let missing = cluster.engine.check_nothing_missing().err();
    missing.map(|error| error.to_string())
}

/// `None` for the empty text by which a gRPC message says that there is none.
fn non_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}
