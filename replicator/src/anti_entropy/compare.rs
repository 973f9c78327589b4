//! Compares the data of this node with that of each peer, for `/cluster/replicas`.

use std::sync::Arc;

use proto::config::PeerAddress;
use proto::v1::{
    Cells, CompareRequest, CompareResponse, Comparison, DifferingDay, DigestScope, TablesRequest,
    TablesResponse,
};
use proto::{ClusterError, ErrorCode};

use super::overwrites::{is_flush_due, may_have_overwrites};
use super::plan::{self, HOURS_PER_DAY, TablePair};
use super::replica::Replica;
use crate::node::Node;
use crate::peer::client::PeerClient;
use crate::schema::read_index::read_index;
use crate::schema::voters::check_voters;

/// Maximum number of days in a response.
const MAX_DAYS: usize = 1000;

/// Compares this node's data with that of all peers. Repairs nothing.
pub async fn compare(node: &Arc<Node>, request: &CompareRequest) -> CompareResponse {
    let mut peers = Vec::new();
    let mut schema_index = 0;
    let mut request = request.clone();
    let is_first_round = request.flush && request.below == 0;
    let mut silence = None;
    if is_first_round || request.will_repeat {
        let (newest, error) = newest_version(node).await;
        silence = error;
        if is_first_round {
            request.below = newest;
        }
    }
    let is_moment_final = !is_first_round || silence.is_none();

    if request.flush && request.committed_index == 0 {
        // The check of the voters reports a missing leader.
        request.committed_index = read_index(node).await.unwrap_or(0);
    }

    for peer in node.directory.peers() {
        let heartbeat = node.directory.last_heartbeat(&peer.address);
        let sender = heartbeat.and_then(|heartbeat| heartbeat.introduction.sender);
        let result = match &silence {
            Some(error) if request.will_repeat => Err(error.clone()),
            _ => compare_with_peer(node, &peer.address, &request).await,
        };
        let (peer_schema_index, mut comparison) = result.unwrap_or_else(|error| {
            let comparison = Comparison {
                error: error.message,
                ..Comparison::default()
            };
            (0, comparison)
        });
        schema_index = schema_index.max(peer_schema_index);
        comparison.node_id = sender.map_or(0, |sender| sender.node_id);
        comparison.last_session = node.sessions.last_session(&peer.address);
        if comparison.error.is_empty() {
            comparison.delivery_error = delivery_error(node, &peer).await.unwrap_or_default();
        }
        comparison.cluster_addr = peer.address;
        peers.push(comparison);
    }

    // This comes last, since the comparison can take minutes.
    let raft = if request.flush {
        Some(check_voters(node, request.committed_index).await)
    } else {
        None
    };
    CompareResponse {
        schema_index,
        peers,
        raft,
        below: if is_moment_final { request.below } else { 0 },
    }
}

/// Why new writes would not reach a peer, or not leave it. The comparison does not show that, because it uses the
/// replicators' ports, and writes those of the databases.
async fn delivery_error(node: &Node, peer: &PeerAddress) -> Option<String> {
    let mut error = node.replication.delivery_error(&peer.address);
    if error.is_none() {
        // An idle pipeline notices a fault only after some seconds.
        let mut client = PeerClient::new(peer.clone(), &node.directory);
        let ping = client.ping(&node.config.cluster.secret).await;
        error = ping.err().map(|error| error.to_string());
    }
    if let Some(error) = error {
        return Some(format!("writes cannot be delivered to it: {error}"));
    }

    // The peer's configuration may still list a node that is long gone.
    let heartbeat = node.directory.last_heartbeat(&peer.address)?;
    let mut targets = heartbeat.introduction.undeliverable;
    targets.retain(|address| node.is_member_address(address));
    (!targets.is_empty()).then(|| {
        format!(
            "it cannot deliver writes to {}; `hyperbytedb cluster status` on it says why",
            targets.join(", ")
        )
    })
}

/// Returns a version above all writes that the responding nodes have acknowledged so far, and the error of one that
/// does not respond.
async fn newest_version(node: &Node) -> (u64, Option<ClusterError>) {
    let peers = node.directory.peers();
    let replicas: Vec<(&str, Replica<'_>)> = peers
        .iter()
        .map(|peer| (peer.address.as_str(), Replica::Remote(node, &peer.address)))
        .chain([(node.address(), Replica::Local(node))])
        .collect();

    let mut newest = 0;
    let mut silence = None;
    for (address, replica) in replicas {
        match replica.tables(false).await {
            Ok(tables) => newest = newest.max(tables.version),
            Err(error) => {
                let message = format!("waiting for {address}: {error}");
                silence = Some(ClusterError::new(error.code, message));
            }
        }
    }
    (newest, silence)
}

/// The digests of this node and of the peer.
async fn fetch_digests(
    local_replica: Replica<'_>,
    peer_replica: Replica<'_>,
    scopes: &[DigestScope],
    schema_index: u64,
) -> Result<(Vec<Cells>, Vec<Cells>), ClusterError> {
    if scopes.is_empty() {
        return Ok((Vec::new(), Vec::new()));
    }
    let (local, remote) =
        tokio::try_join!(local_replica.digests(scopes), peer_replica.digests(scopes))?;
    check_schema_index(schema_index, local.1)?;
    check_schema_index(schema_index, remote.1)?;
    Ok((local.0, remote.0))
}

/// Fails if the responses have different schema indexes, because they might then reflect different sets of deletes.
fn check_schema_index(expected: u64, actual: u64) -> Result<(), ClusterError> {
    if expected == actual {
        Ok(())
    } else {
        Err(ClusterError::new(
            ErrorCode::NotReady,
            format!("schema index mismatch: expected {expected}, got {actual}"),
        ))
    }
}

/// Fails if a node does not know whether it still has the files that it has evicted.
///
/// # Errors
/// The error names the node and the cause.
pub fn check_evicted_files(address: &str, tables: &TablesResponse) -> Result<(), ClusterError> {
    if tables.unchecked.is_empty() {
        return Ok(());
    }
    let message = format!("{address} {}", tables.unchecked);
    Err(ClusterError::new(ErrorCode::NotReady, message))
}

/// Has both nodes flush what the comparison needs, and compares them.
async fn compare_with_peer(
    node: &Node,
    peer: &str,
    request: &CompareRequest,
) -> Result<(u64, Comparison), ClusterError> {
    let tables = list_tables(node, peer, request.flush, [request.below; 2]).await?;
    let (schema_index, comparison) = compare_tables(node, peer, request, tables.clone()).await?;

    let mut flush_below = [request.below; 2];
    let mut is_due = false;
    for (side, flush_below) in tables.iter().zip(&mut flush_below) {
        if request.flush && may_have_overwrites(side, &comparison.differing) {
            *flush_below = u64::MAX;
            is_due |= !request.will_repeat || is_flush_due(side, request.below);
        }
    }
    if !is_due {
        return Ok((schema_index, comparison));
    }

    let tables = list_tables(node, peer, true, flush_below).await?;
    compare_tables(node, peer, request, tables).await
}

/// The tables of this node and of the peer. `flush_below` has the same order.
async fn list_tables(
    node: &Node,
    peer: &str,
    flush: bool,
    flush_below: [u64; 2],
) -> Result<[TablesResponse; 2], ClusterError> {
    let local_replica = Replica::Local(node);
    let peer_replica = Replica::Remote(node, peer);
    let [local_request, peer_request] =
        flush_below.map(|flush_below| TablesRequest { flush, flush_below });
    let (local, remote) = tokio::try_join!(
        local_replica.request_tables(local_request),
        peer_replica.request_tables(peer_request)
    )?;

    // Stored digests are equal even if their objects are gone.
    check_evicted_files(node.address(), &local)?;
    check_evicted_files(peer, &remote)?;
    Ok([local, remote])
}

async fn compare_tables(
    node: &Node,
    peer: &str,
    request: &CompareRequest,
    [local, remote]: [TablesResponse; 2],
) -> Result<(u64, Comparison), ClusterError> {
    let local_replica = Replica::Local(node);
    let peer_replica = Replica::Remote(node, peer);
    let schema_index = local.schema_index;
    check_schema_index(schema_index, remote.schema_index)?;

    let below = if request.flush { request.below } else { 0 };
    let missing = remote.missing;
    let mut pairs = plan::pair_tables(local.tables, remote.tables, false);
    if below != 0 {
        // All earlier writes are in files, and later ones do not count.
        for pair in &mut pairs {
            pair.below = below;
            pair.busy_hours = Vec::new();
            pair.is_busy = false;
        }
    }

    let database = request.database.as_str();
    pairs.retain(|pair| database.is_empty() || pair.id.database == database);

    let mut comparison = Comparison {
        tables: pairs.len() as u64,
        missing,
        busy_hours: pairs.iter().map(|pair| pair.busy_hours.len() as u64).sum(),
        ..Comparison::default()
    };
    let busy_table_count = pairs.iter().filter(|pair| pair.is_busy).count() as u64;
    comparison.busy_hours += busy_table_count;

    pairs.retain(|pair| !pair.is_busy);
    let scopes: Vec<_> = pairs.iter().map(TablePair::full_scope).collect();
    let (local, remote) = fetch_digests(local_replica, peer_replica, &scopes, schema_index).await?;
    let digests = local.into_iter().zip(remote);
    for (pair, _) in pairs
        .iter()
        .zip(digests)
        .filter(|(_, (local, remote))| local != remote)
    {
        let scope = [pair.scope((pair.from_hour, i64::MAX), HOURS_PER_DAY)];
        let (local, remote) =
            fetch_digests(local_replica, peer_replica, &scope, schema_index).await?;

        let cell_at = |cells: &Cells, hour| {
            let mut cells = cells.cells.iter();
            cells
                .find(|cell| cell.hour == hour)
                .copied()
                .unwrap_or_default()
        };
        let mut hours: Vec<i64> = local[0]
            .cells
            .iter()
            .chain(&remote[0].cells)
            .map(|cell| cell.hour)
            .collect();
        hours.sort_unstable();
        hours.dedup();

        for hour in hours {
            let local_cell = cell_at(&local[0], hour);
            let remote_cell = cell_at(&remote[0], hour);
            if local_cell != remote_cell && comparison.differing.len() < MAX_DAYS {
                comparison.differing.push(DifferingDay {
                    id: Some(pair.id.clone()),
                    day: hour.div_euclid(i64::from(HOURS_PER_DAY)),
                    values_here: local_cell.values,
                    values_there: remote_cell.values,
                });
            }
        }
    }

    Ok((schema_index, comparison))
}
