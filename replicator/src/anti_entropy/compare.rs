//! Compares the data of this node with that of each peer, for `/cluster/replicas`.

use proto::v1::{Cells, CompareRequest, CompareResponse, Comparison, DifferingDay, DigestScope};
use proto::{ClusterError, ErrorCode};

use super::data::Data;
use super::plan::{self, Pair};
use crate::node::Node;

/// Hours per day.
const DAY: u32 = 24;
/// Maximum number of days in a response.
const DAYS_MAX: usize = 1000;

/// Compares this node's data with that of all peers. Changes nothing.
pub async fn compare(node: &Node, request: &CompareRequest) -> CompareResponse {
    let mut peers = Vec::new();
    let mut schema_index = 0;
    for peer in node.directory.peers() {
        let heard = node.directory.last_heard(&peer.address);
        let sender = heard.and_then(|heard| heard.introduction.sender);
        let compared = compare_one(node, &peer.address, request).await;
        let (index, mut comparison) = compared.unwrap_or_else(|error| {
            let comparison = Comparison {
                error: error.message,
                ..Comparison::default()
            };
            (0, comparison)
        });
        schema_index = schema_index.max(index);
        comparison.node_id = sender.map_or(0, |sender| sender.node_id);
        comparison.last_session = node.sessions.last_session(&peer.address);
        comparison.cluster_addr = peer.address;
        peers.push(comparison);
    }
    CompareResponse {
        schema_index,
        peers,
    }
}

/// The digests of this node and of the peer.
async fn digests(
    (mine, theirs): (Data<'_>, Data<'_>),
    scopes: &[DigestScope],
    schema_index: u64,
) -> Result<(Vec<Cells>, Vec<Cells>), ClusterError> {
    let (own, other) = tokio::try_join!(mine.digests(scopes), theirs.digests(scopes))?;
    at_schema(schema_index, own.1)?;
    at_schema(schema_index, other.1)?;
    Ok((own.0, other.0))
}

/// Fails if the responses are from different schema versions, because deletes may hide other values there.
fn at_schema(expected: u64, found: u64) -> Result<(), ClusterError> {
    match expected == found {
        true => Ok(()),
        false => Err(ClusterError::new(
            ErrorCode::NotReady,
            format!("schema index mismatch: expected {expected}, got {found}"),
        )),
    }
}

async fn compare_one(
    node: &Node,
    peer: &str,
    request: &CompareRequest,
) -> Result<(u64, Comparison), ClusterError> {
    let (mine, theirs) = (Data::Own(node), Data::Of(node, peer));
    let (own, other) = tokio::try_join!(mine.tables(request.flush), theirs.tables(request.flush))?;
    let schema_index = own.schema_index;
    at_schema(schema_index, other.schema_index)?;
    let mut pairs = plan::pairs(own.tables, other.tables, false);
    let database = request.database.as_str();
    pairs.retain(|pair| database.is_empty() || pair.id.database == database);
    let mut comparison = Comparison {
        tables: pairs.len() as u64,
        busy_hours: pairs.iter().map(|pair| pair.without.len() as u64).sum(),
        ..Comparison::default()
    };
    let all_busy = pairs.iter().filter(|pair| pair.is_busy).count() as u64;
    comparison.busy_hours += all_busy;
    pairs.retain(|pair| !pair.is_busy);
    let scopes: Vec<_> = pairs.iter().map(Pair::whole).collect();
    let (own, other) = digests((mine, theirs), &scopes, schema_index).await?;
    let sums = own.into_iter().zip(other);
    for (pair, _) in pairs
        .iter()
        .zip(sums)
        .filter(|(_, (own, other))| own != other)
    {
        let scope = [pair.scope((pair.from_hour, i64::MAX), DAY)];
        let (own, other) = digests((mine, theirs), &scope, schema_index).await?;
        let values = |cells: &Cells, hour| {
            let mut cells = cells.cells.iter();
            cells
                .find(|cell| cell.hour == hour)
                .copied()
                .unwrap_or_default()
        };
        let mut hours: Vec<i64> = own[0]
            .cells
            .iter()
            .chain(&other[0].cells)
            .map(|cell| cell.hour)
            .collect();
        hours.sort_unstable();
        hours.dedup();
        for hour in hours {
            let (here, there) = (values(&own[0], hour), values(&other[0], hour));
            if here != there && comparison.differing.len() < DAYS_MAX {
                comparison.differing.push(DifferingDay {
                    id: Some(pair.id.clone()),
                    day: hour.div_euclid(i64::from(DAY)),
                    values_here: here.values,
                    values_there: there.values,
                });
            }
        }
    }
    Ok((schema_index, comparison))
}
