//! The member state of this node, and the error that clients get for a duty that it does not allow.

use proto::config::parse_peers;
use proto::member::{Duty, MemberState};
use proto::v1::{Fence, MemberList};
use proto::{ClusterError, ErrorCode};
use storage::{Engine, MemberFacts, Schema};

use super::cluster::Cluster;
use super::convert::{decode_from_catalog, membership};
use super::error::{ChangeDecodeError, ReplicationError};

/// A record that cannot be read still fences the node.
pub(super) fn decode_fence(facts: &MemberFacts) -> Option<Fence> {
    let text = facts.fence.as_deref()?;
    Some(decode_from_catalog(Some(text)).unwrap_or_default())
}

fn state_and_fence(engine: &Engine) -> Option<(MemberState, Option<Fence>)> {
    let facts = engine.member_facts()?;
    let fence = decode_fence(&facts);
    let state = MemberState::new(
        facts.has_cluster_id,
        facts.is_in_initial_sync,
        fence.as_ref(),
    );
    Some((state, fence))
}

/// `None` for a standalone node.
#[must_use]
pub fn member_state(engine: &Engine) -> Option<MemberState> {
    state_and_fence(engine).map(|(state, _)| state)
}

/// Checks that this node's member state allows a duty. A standalone node performs all of them.
///
/// # Errors
/// The state, with its cause and the next step.
pub fn check_duty(engine: &Engine, duty: Duty) -> Result<(), ReplicationError> {
    match state_and_fence(engine) {
        Some((state, fence)) if !state.allows(duty) => Err(ReplicationError::NotMember {
            state,
            reason: describe(state, fence),
        }),
        _ => Ok(()),
    }
}

fn describe(state: MemberState, fence: Option<Fence>) -> String {
    match (state, fence) {
        (MemberState::Unjoined, _) => {
            "it has not joined its cluster yet; start hyperbytedb-replicator if it is not running. \
             `hyperbytedb cluster status` and the replicator's log say what the node is waiting for"
                .to_string()
        }
        (_, Some(fence)) => fence.reason,
        (_, None) => "it is still copying its data from the cluster".to_string(),
    }
}

impl Cluster {
    #[must_use]
    pub fn member_state(&self) -> MemberState {
        member_state(&self.engine).unwrap_or(MemberState::Member)
    }

    /// Like [`check_duty`], but with the progress of an initial sync, and subject to `cluster.read_while_syncing`.
    ///
    /// # Errors
    /// The state, with its cause and the next step.
    pub fn check_duty(&self, duty: Duty) -> Result<(), ReplicationError> {
        match check_duty(&self.engine, duty) {
            Err(ReplicationError::NotMember {
                state: MemberState::Syncing,
                ..
            }) => {
                if self.config.read_while_syncing {
                    return Ok(());
                }
                let percent = self.progress.borrow().synced_percent;
                Err(ReplicationError::Syncing { percent })
            }
            outcome => outcome,
        }
    }

    /// The reason why clients should use another node, if there is one.
    #[must_use]
    pub fn unready_reason(&self) -> Option<String> {
        if let Some((index, reason)) = self.unknown_change.lock().clone()
            && index > self.engine.last_applied().index
        {
            return Some(reason);
        }
        if let Err(refusal) = self.check_duty(Duty::ReadPoints) {
            return Some(refusal.to_string());
        }
        // If every node that responds has a gap, no answer would be worse than an incomplete one.
        let progress = self.progress.borrow();
        let has_better_peer = progress.peers.iter().any(|it| it.alive && it.is_whole);
        drop(progress);
        let gap = self.engine.check_no_gap().err()?;
        if !has_better_peer || self.config.read_while_syncing {
            return None;
        }
        Some(gap.to_string())
    }

    /// Records that this node cannot get past a change, and returns the error for its replicator.
    pub(super) fn stop_at_unknown_change(
        &self,
        index: u64,
        cause: &ChangeDecodeError,
    ) -> ClusterError {
        let reason = format!(
            "node {} at {} cannot apply change {index} of its cluster, or any later one: {cause}. Upgrade its database \
             and its replicator",
            self.config.node_id, self.config.cluster_addr
        );
        let previous = self.unknown_change.lock().replace((index, reason.clone()));
        if previous.is_none_or(|(previous, _)| previous != index) {
            tracing::error!("{reason}");
        }
        ClusterError::new(ErrorCode::UnknownChange, reason)
    }

    /// Returns true if this node has neither a cluster nor a schema of its own.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let has_no_schema =
            |schema: &Schema| schema.databases.is_empty() && schema.users.is_empty();
        self.member_state() == MemberState::Unjoined && self.engine.with_schema(has_no_schema)
    }

    /// The `host:port` of each program that this node knows in its cluster, including its own.
    #[must_use]
    pub fn node_addresses(&self) -> Vec<String> {
        let config = &self.config;
        let mut addresses = vec![config.cluster_addr.clone(), config.replicator_address()];
        let listed = parse_peers(&config.peers, false).unwrap_or_default();
        addresses.extend(listed.into_iter().map(|peer| peer.address));

        // The catalog knows the members while the replicator is down. A corrupt record admits nobody, and the replicator
        // reports it.
        if let Ok((Some(stored), _)) = membership(&self.engine.last_applied()) {
            addresses.extend(stored.members.into_iter().map(|member| member.cluster_addr));
        }

        for peer in &self.progress.borrow().peers {
            addresses.extend([peer.cluster_addr.clone(), peer.replicator_addr.clone()]);
        }
        addresses
    }

    /// Warns of configured nodes that the cluster has never seen. Until it has, it may be the second of two clusters.
    #[must_use]
    pub fn unconfirmed_warning(&self) -> Option<String> {
        let members = self.engine.last_applied().members;
        let list: MemberList = decode_from_catalog(members.as_deref()).ok()?;
        (!list.unseen().is_empty()).then(|| {
            format!(
                "this cluster was founded without {}, which may belong to another one: start the missing nodes, or \
                 remove them with `hyperbytedb cluster remove-node`",
                list.unseen().join(", ")
            )
        })
    }
}
