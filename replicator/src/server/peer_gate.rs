//! Asks [`proto::peer_auth`] about the callers of the replicator's port.

use proto::config::MAX_MEMBERS;
use proto::peer_auth::{NodeAddresses, PeerAuth, PeerCredentials, PeerRefusal};

use crate::node::Node;

const HEARTBEAT_PATH: &str = "/hyperbytedb.v1.Peer/Hello";

/// Request extension: a heartbeat from the address of a removed member. A node that was removed while it was down must
/// learn of that, or it would go on serving clients.
#[derive(Debug, Clone, Copy)]
pub struct FormerMember;

/// The addresses that all connections share.
#[derive(Clone, Default)]
pub struct PeerGate {
    current: NodeAddresses,
    removed: NodeAddresses,
}

impl PeerGate {
    /// Decides whether a caller may send a request to `path`.
    ///
    /// # Errors
    /// The proof that the caller lacks.
    pub async fn admit(
        &self,
        node: &Node,
        path: &str,
        caller: PeerCredentials<'_>,
    ) -> Result<Option<FormerMember>, PeerRefusal> {
        let is_open = node.database_status.identity.read().is_open;
        let mut auth = PeerAuth {
            secret: node.config.cluster.secret.clone(),
            security: node.config.security_settings(),
            is_open,
            addresses: self.current.clone(),
        };
        auth.look_up(caller.address, || node.node_addresses()).await;
        let verdict = auth.admit(caller);
        if verdict != Err(PeerRefusal::UnknownAddress) || path != HEARTBEAT_PATH {
            return verdict.map(|_| None);
        }

        auth.addresses = self.removed.clone();
        auth.look_up(caller.address, || recently_removed(node))
            .await;
        auth.admit(caller).map(|_| Some(FormerMember))
    }
}

fn recently_removed(node: &Node) -> Vec<String> {
    node.member_list()
        .removed
        .into_iter()
        .rev()
        .take(MAX_MEMBERS)
        .map(|removed| removed.cluster_addr)
        .collect()
}
