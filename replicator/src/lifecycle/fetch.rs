//! Makes the other members fetch all points of this node.
//!
//! The departing node calls [`request`] for each member. The member handles it in [`serve`], with a full anti-entropy
//! session against the departing node.

use std::time::Duration;

use proto::member::MemberState;
use proto::v1::{FetchRequest, FetchResponse, MeasurementName};
use proto::{ClusterError, ErrorCode};

use super::accept_loss::fetch_and_clear;
use crate::anti_entropy::compare::check_evicted_files;
use crate::anti_entropy::replica::{Replica, peer_client};
use crate::anti_entropy::session::{RepairSession, SessionKind};
use crate::node::Node;

/// A member may have to copy all data. A connection that breaks is noticed within seconds regardless.
const FETCH_TIMEOUT: Duration = Duration::from_secs(7 * 86_400);

/// Asks a member to fetch every point of this node, and waits until it has. Returns true if that member is complete and
/// stays in the cluster.
///
/// # Errors
/// When the member does not respond or cannot fetch the points.
pub async fn request(node: &Node, member: &str) -> Result<bool, ClusterError> {
    Ok(send(node, member, None).await?.is_complete_member)
}

/// With `accepted`, the member afterwards ends its losses and warnings of that measurement.
pub(super) async fn send(
    node: &Node,
    member: &str,
    accepted: Option<MeasurementName>,
) -> Result<FetchResponse, ClusterError> {
    let message = FetchRequest {
        sender: Some(node.sender()),
        accepted,
    };
    let request = node.directory.request(message, FETCH_TIMEOUT);
    let response = peer_client(node, member)?.fetch(request).await;
    match response.map_err(ClusterError::from) {
        Ok(response) => Ok(response.into_inner()),
        Err(error) => Err(ClusterError::new(
            ErrorCode::NotReady,
            format!("{member} could not fetch the points: {error}"),
        )),
    }
}

/// Fetches every point that a peer has.
///
/// # Errors
/// When either node does not respond.
pub async fn serve(
    node: &Node,
    peer: &str,
    accepted: Option<MeasurementName>,
) -> Result<FetchResponse, ClusterError> {
    let accepted = match accepted {
        Some(name) => Some(fetch_and_clear(node, &[peer.to_string()], name).await?),
        None => {
            RepairSession::run(node, peer, SessionKind::Full).await?;
            // The session has trusted the stored digests of evicted files.
            check_evicted_files(node.address(), &Replica::Local(node).tables(true).await?)?;
            None
        }
    };
    // The state is read afresh and after the session. Of two nodes that leave at once, each is fenced before it asks
    // the other, so at least one of them learns that the other does not stay.
    let state = node.database.state().await?;
    Ok(FetchResponse {
        // A member that has lost a file may need the peer's copy again.
        is_complete_member: MemberState::of(&state) == MemberState::Member && !state.syncing,
        accepted,
    })
}
