//! Holds back a new kind of change until every member knows it. An older member would stop at it until its upgrade.

use proto::protocol::ROLL_UP_PROTOCOL;
use proto::v1::Introduction;
use proto::v1::change::Kind;
use proto::{ClusterError, ErrorCode};

use crate::heartbeat::introduction::{local_introduction, releases};
use crate::node::Node;

/// Checks that every member can apply a change.
///
/// # Errors
/// When a member is too old, or has not said which protocol it knows.
pub(super) fn check_members_know(node: &Node, kind: Option<&Kind>) -> Result<(), ClusterError> {
    let required = match kind {
        Some(Kind::RollUp(_)) => ROLL_UP_PROTOCOL,
        _ => return Ok(()),
    };

    let members = node.raft.view.borrow().members.clone();
    for address in members.iter().map(|member| &member.cluster_addr) {
        let cause = match last_introduction(node, address) {
            Some(member) if member.protocol.unwrap_or_default().max >= required => continue,
            Some(member) => format!("runs an older version ({}): upgrade it", releases(&member)),
            None => "has not reported its version: start it, or remove it".to_string(),
        };
        let message = format!("all members must know this change, but {address} {cause}");
        return Err(ClusterError::new(ErrorCode::Protocol, message));
    }
    Ok(())
}

/// Returns `None` until the member's database has responded, because its replicator speaks only for itself before that.
fn last_introduction(node: &Node, address: &str) -> Option<Introduction> {
    let introduction = if address == node.address() {
        local_introduction(node)
    } else {
        node.directory.last_heartbeat(address)?.introduction
    };

    let has_database = introduction.sender.as_ref()?.db_id != 0;
    has_database.then_some(introduction)
}
