//! Turns authentication on while the node runs: at the set-up of InfluxDB 2.x, and at the end of a migration from it.
//!
//! Both give their owner a token, who then takes the node for protected. But a node that has clients already would lock
//! them out, so it refuses until its owner has set `auth.enabled`.

use std::sync::Arc;

use change_log::Actor;
use replication::{ReplicationError, SchemaChanger};
use storage::{Engine, SchemaChange};

/// The points that show that an open node has clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnPoints {
    All,
    /// Those that the open migration has not copied.
    NotMigrated,
}

/// Why an open node does not turn authentication on by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecuringRefusal {
    #[error(
        "this step turns authentication on, which would lock out the clients that have written points to this node \
         without credentials. Set auth.enabled = true to require credentials, or auth.enabled = false to go on serving \
         everybody; then restart the node, and repeat the step"
    )]
    HasOwnPoints,
    #[error(
        "this step turns authentication on, but the members of this cluster cannot prove to each other who they are. Set \
         the same cluster.secret on all members; then restart them, and repeat the step"
    )]
    NoPeerProof,
}

/// Secures a running node.
#[derive(Clone)]
pub struct Securing {
    pub engine: Arc<Engine>,
    pub changes: SchemaChanger,
    /// Whether the node's configuration decides about authentication, whatever the node remembers.
    pub is_configured: bool,
    /// Whether the members of a cluster have a secret or certificates.
    pub has_peer_proof: bool,
}

impl Securing {
    /// Returns true if securing the node would turn its authentication on.
    fn changes_access(&self) -> bool {
        !self.is_configured && !self.engine.is_secured()
    }

    /// Why [`Securing::secure`] would be refused, if it would.
    #[must_use]
    pub fn refusal(&self, own_points: OwnPoints) -> Option<SecuringRefusal> {
        if !self.changes_access() {
            None
        } else if self.changes.is_clustered() && !self.has_peer_proof {
            // This comes first, because a member without a secret does not start with `auth.enabled = true`.
            Some(SecuringRefusal::NoPeerProof)
        } else if self.has_points(own_points) {
            Some(SecuringRefusal::HasOwnPoints)
        } else {
            None
        }
    }

    fn has_points(&self, own_points: OwnPoints) -> bool {
        match own_points {
            OwnPoints::All => self.engine.may_have_user_points(),
            OwnPoints::NotMigrated => self.engine.with_schema(|schema| {
                schema.tables_with_points().any(|table| {
                    let name = table.name();
                    schema.has_client_points(&name.database, &name.policy)
                })
            }),
        }
    }

    /// Makes the node remember that it requires credentials. If that turns authentication on, it does so on all members
    /// before this returns. Blocks the calling thread.
    ///
    /// # Errors
    /// When there is a [`Securing::refusal`], or the cluster cannot agree on the change now.
    pub fn secure(&self, own_points: OwnPoints, actor: &Actor) -> Result<(), ReplicationError> {
        if let Some(refusal) = self.refusal(own_points) {
            return Err(ReplicationError::Rejected(refusal.to_string()));
        }

        if self.changes_access() {
            self.changes.apply(&SchemaChange::Secure, actor)
        } else {
            Ok(self.engine.mark_secured()?)
        }
    }
}
