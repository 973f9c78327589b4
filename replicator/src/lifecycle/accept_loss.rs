//! Ends the losses and warnings of a measurement on all members, at an operator's request.
//!
//! This node first fetches from every member, so it has all points that still exist. Each member then fetches from this
//! node. Only what is missing after that is given up, and no point is deleted.

use std::collections::BTreeSet;

use proto::ClusterError;
use proto::member::MemberState;
use proto::v1::{AcceptedLosses, ClearLossesRequest, MeasurementName};

use super::{fetch, refusal};
use crate::anti_entropy::replica::Replica;
use crate::anti_entropy::session::{RepairSession, SessionKind};
use crate::anti_entropy::task::{live_members, other_members};
use crate::database_monitor::refresh_state;
use crate::heartbeat::introduction::sender_address;
use crate::node::Node;

/// Returns what any member has given up.
///
/// # Errors
/// When a member is silent or in its initial sync. The members that have accepted the loss by then keep that state.
pub async fn accept_loss(
    node: &Node,
    name: MeasurementName,
) -> Result<AcceptedLosses, ClusterError> {
    let state = MemberState::of(&node.database.state().await?);
    if state != MemberState::Member {
        return Err(refusal(format!(
            "this node is {}: accept the loss once it is a member",
            state.name()
        )));
    }

    let members = other_members(node);
    let live: Vec<String> = live_members(node).iter().map(sender_address).collect();
    if let Some(silent) = members.iter().find(|member| !live.contains(member)) {
        return Err(refusal(format!(
            "{silent} does not respond, and may have the lost points: start it, or remove it with `hyperbytedb cluster \
             remove-node`"
        )));
    }

    let local = fetch_and_clear(node, &members, name.clone()).await?;
    let mut descriptions = BTreeSet::from_iter(local.descriptions);
    for member in &members {
        let response = fetch::send(node, member, Some(name.clone())).await?;
        descriptions.extend(response.accepted.unwrap_or_default().descriptions);
    }
    Ok(AcceptedLosses {
        descriptions: descriptions.into_iter().collect(),
    })
}

/// Fetches all points of `sources`, and then ends the losses and warnings that this node had before.
pub(super) async fn fetch_and_clear(
    node: &Node,
    sources: &[String],
    name: MeasurementName,
) -> Result<AcceptedLosses, ClusterError> {
    let known = Replica::Local(node).tables(false).await?.completeness;
    for source in sources {
        let session = RepairSession::run(node, source, SessionKind::Full).await;
        session.map_err(|error| {
            let message = format!(
                "cannot fetch the points of {source}, which may have the lost ones: {error}"
            );
            ClusterError::new(error.code, message)
        })?;
    }

    let request = ClearLossesRequest {
        name: Some(name),
        known,
    };
    let accepted = node.database.clear_losses(request).await?;
    refresh_state(node).await;
    Ok(accepted)
}
