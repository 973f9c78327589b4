//! `/cluster/replicas`.

use proto::routes::{
    ComparisonState, DifferingDay, LastSession, PeerComparison, RaftCheck, Replicas,
};
use proto::v1::{self, CompareRequest, Comparison, TableId};
use replication::Cluster;
use storage::{Database, Schema, TableName};

use super::missing_points;
use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;

/// Checks whether the other nodes have the same data. `database` limits the check to one database; `flush=true`
/// includes points in memory, and compares the writes up to now, or up to the `as_of` of an earlier response. It
/// also checks Raft, up to the current `committed_index` or that of an earlier response. With `will_repeat=true`,
/// nothing is compared unless all nodes respond, and flushes back off, so overwritten points may differ for a while.
pub(super) async fn compare(
    cluster: &Cluster,
    request: &HttpRequest,
) -> Result<Replicas, HttpError> {
    let parameters = &request.parameters;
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
        below: number_or_zero(request, "as_of")?,
        committed_index: number_or_zero(request, "committed_index")?,
        will_repeat: parameters.flag("will_repeat")?,
    };

    let response = cluster.replicator.clone().compare(compare_request).await;
    let response = response
        .map_err(|status| cluster.convert_error(status))?
        .into_inner();
    // `cluster status` shows the status beside this result, which an older one might contradict.
    cluster.forget_status().await;

    let peers = cluster.engine.with_schema(|schema| {
        response
            .peers
            .iter()
            .map(|peer| peer_comparison(peer, schema))
            .collect()
    });
    Ok(Replicas {
        schema_index: response.schema_index,
        as_of: Some(response.below.to_string()),
        missing: missing_points(cluster).unwrap_or_default(),
        peers,
        raft: response.raft.map(|check| RaftCheck {
            committed_index: check.committed_index,
            problems: check.problems,
        }),
    })
}

fn number_or_zero(request: &HttpRequest, name: &str) -> Result<u64, HttpError> {
    let text = request.parameters.get(name).unwrap_or("0");
    text.parse()
        .map_err(|_| HttpError::Body(format!("{name}: expected a number")))
}

fn peer_comparison(peer: &Comparison, schema: &Schema) -> PeerComparison {
    let state = if !peer.error.is_empty() {
        ComparisonState::NotCompared
    } else if !peer.differing.is_empty() {
        ComparisonState::Differs
    } else if !peer.missing.is_empty() {
        ComparisonState::Incomplete
    } else {
        ComparisonState::Equal
    };

    let session = peer.last_session.clone().unwrap_or_default();
    PeerComparison {
        node_id: peer.node_id,
        addr: peer.cluster_addr.clone(),
        state,
        error: peer.error.clone(),
        delivery_error: peer.delivery_error.clone(),
        missing: peer.missing.clone(),
        measurements: peer.tables,
        busy_hours: peer.busy_hours,
        differing: peer
            .differing
            .iter()
            .map(|day| differing_day(day, schema))
            .collect(),
        last_session: LastSession {
            at_ms: session.at_ms,
            took_ms: session.took_ms,
            rows: session.rows,
            was_equal: session.was_equal,
            error: session.error,
        },
    }
}

fn differing_day(day: &v1::DifferingDay, schema: &Schema) -> DifferingDay {
    let table = current_table_name(day.id.clone().unwrap_or_default(), schema);
    let date = chrono::DateTime::from_timestamp(day.day.saturating_mul(86_400), 0);
    DifferingDay {
        database: table.database,
        policy: table.policy,
        measurement: table.measurement,
        day: date.map(|date| date.format("%Y-%m-%d").to_string()),
        values_here: day.values_here,
        values_there: day.values_there,
    }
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
