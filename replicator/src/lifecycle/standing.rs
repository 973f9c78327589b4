//! Pure logic that decides the fence of this node from its peers' responses to heartbeats.

use proto::ErrorCode;
use proto::v1::{Fence, FenceKind, Member, MemberList, Sender};

use super::rivalry::yields_to;
use crate::heartbeat::admission::KEEP_POINTS;
use crate::peer::directory::Contact;

/// What this node knows. It has a cluster id.
#[derive(Debug, Clone)]
pub struct StandingView {
    pub local: Sender,
    pub applied_index: u64,
    pub list: MemberList,
    pub members: Vec<Member>,
    pub fence: Option<Fence>,
    /// Recent responses of peers whose databases are running.
    pub contacts: Vec<Contact>,
}

/// The fence that this node should have.
#[must_use]
pub fn decide(view: &StandingView) -> Option<Fence> {
    (view.removal())
        .or_else(|| view.current(FenceKind::Leaving).cloned())
        .or_else(|| view.rival())
        .or_else(|| view.duplicate())
        .or_else(|| view.moved())
}

fn fence(kind: FenceKind, reason: String, contact: &Contact) -> Fence {
    Fence {
        kind: kind.into(),
        reason,
        peer: contact.address.clone(),
        index: contact.introduction.applied_index,
    }
}

fn refusal(contact: &Contact, code: ErrorCode) -> Option<String> {
    let refusal = contact.refusal.as_ref()?;
    (refusal.code == code).then(|| refusal.message.clone())
}

impl StandingView {
    pub(super) fn current(&self, kind: FenceKind) -> Option<&Fence> {
        self.fence.as_ref().filter(|fence| fence.kind() == kind)
    }

    /// The contacts in this node's cluster.
    fn fellows(&self) -> impl Iterator<Item = &Contact> {
        self.contacts.iter().filter(|contact| {
            let sender = contact.introduction.sender.as_ref();
            sender.is_some_and(|sender| sender.cluster_id == self.local.cluster_id)
        })
    }

    /// The current fence of a kind, unless a member that knows at least as much as its source accepts this node.
    fn unrefuted(&self, kind: FenceKind) -> Option<Fence> {
        let current = self.current(kind)?;
        let is_refuted = self.fellows().any(|contact| {
            contact.refusal.is_none() && contact.introduction.applied_index >= current.index
        });
        (!is_refuted).then(|| current.clone())
    }

    fn removal(&self) -> Option<Fence> {
        // A peer that lags behind this node may not know yet that it was added again.
        let mut informed = (self.fellows())
            .filter(|contact| contact.introduction.applied_index >= self.applied_index);
        let removal = informed.find_map(|contact| {
            let reason = refusal(contact, ErrorCode::Removed)?;
            Some(fence(FenceKind::Removed, reason, contact))
        });
        removal.or_else(|| self.unrefuted(FenceKind::Removed))
    }

    fn rival(&self) -> Option<Fence> {
        let is_configured = |address: &str| !self.list.has_removed_address(address);
        let mut contacts = self.contacts.iter();
        let rival = contacts.find(|peer| is_configured(&peer.address) && yields_to(self, peer));
        if let Some(contact) = rival {
            let reason = format!(
                "{} has the data of another cluster, to which this node's cluster yields. If that data is obsolete, \
                 restart that cluster's nodes with empty directories. Otherwise restart all nodes of this cluster \
                 with empty directories; to keep the points of this one, {KEEP_POINTS}",
                contact.address
            );
            return Some(fence(FenceKind::Outranked, reason, contact));
        }
        let current = self.current(FenceKind::Outranked)?;
        let has_responded = (self.contacts.iter()).any(|contact| contact.address == current.peer);
        (is_configured(&current.peer) && !has_responded).then(|| current.clone())
    }

    /// The address under which this node's Raft id is a member, if that is not its own.
    fn registered_elsewhere(&self) -> Option<&str> {
        let mut members = self.members.iter();
        let member = members.find(|member| member.raft_id == self.local.raft_id)?;
        (member.cluster_addr != self.local.cluster_addr).then_some(&member.cluster_addr)
    }

    fn duplicate(&self) -> Option<Fence> {
        let is_twin = |contact: &Contact| {
            let sender = contact.introduction.sender.as_ref();
            sender.is_some_and(|sender| {
                sender.node_id == self.local.node_id || sender.db_id == self.local.db_id
            })
        };
        // Twins reject each other, so only a third node can tell which came later. But it also rejects a node that has
        // just moved, for as long as it remembers the old address. That node is a copy if its original still responds.
        let witness = |contact: &&Contact| match self.registered_elsewhere() {
            Some(address) => contact.address == address && is_twin(contact),
            None => !is_twin(contact),
        };
        let duplicate = self.fellows().filter(witness).find_map(|contact| {
            let reason = refusal(contact, ErrorCode::SameNodeId)?;
            Some(fence(FenceKind::Duplicate, reason, contact))
        });
        duplicate.or_else(|| self.unrefuted(FenceKind::Duplicate))
    }

    fn moved(&self) -> Option<Fence> {
        let Sender {
            cluster_addr: address,
            node_id,
            raft_id,
            ..
        } = &self.local;
        let is_member = (self.members.iter()).any(|member| member.cluster_addr == *address);
        let is_alone = self.members.iter().all(|member| member.raft_id == *raft_id);
        let receives_writes =
            (self.fellows()).any(|peer| peer.introduction.peers.contains(address));
        (!is_member && !is_alone && !receives_writes).then(|| Fence {
            kind: FenceKind::Moved.into(),
            reason: format!(
                "the members do not know it as {address}, so their writes do not reach it: run `hyperbytedb cluster \
                 add-node {node_id} {address}`"
            ),
            ..Fence::default()
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proto::ClusterError;
    use proto::v1::Introduction;

    use super::*;

    pub fn sender(cluster: &'static str, node_id: u32) -> Sender {
        Sender {
            cluster_id: cluster.into(),
            cluster_addr: format!("n{node_id}"),
            node_id,
            raft_id: node_id.into(),
            db_id: node_id.into(),
        }
    }

    pub fn contact(sender: Sender, applied_index: u64, refusal: Option<ErrorCode>) -> Contact {
        Contact {
            address: sender.cluster_addr.clone(),
            introduction: Introduction {
                sender: Some(sender),
                applied_index,
                ..Introduction::default()
            },
            refusal: refusal.map(|code| ClusterError::new(code, "refused")),
        }
    }

    pub fn view() -> StandingView {
        let member = |id: u64| Member {
            raft_id: id,
            cluster_addr: format!("n{id}"),
            ..Member::default()
        };
        StandingView {
            local: sender("ours", 1),
            applied_index: 10,
            list: MemberList::default(),
            members: (1..=3).map(member).collect(),
            fence: None,
            contacts: Vec::new(),
        }
    }

    /// Decides with the given contacts, and stores the fence.
    pub fn meet(view: &mut StandingView, contacts: &[Contact]) -> Option<FenceKind> {
        view.contacts = contacts.to_vec();
        view.fence = decide(view);
        view.fence.as_ref().map(Fence::kind)
    }

    #[test]
    fn removal_holds_through_silence_and_stale_peers_until_the_node_is_accepted_again() {
        let view = &mut view();
        let peer = |index, refusal| [contact(sender("ours", 2), index, refusal)];
        assert_eq!(meet(view, &peer(9, Some(ErrorCode::Removed))), None);
        let removed = Some(FenceKind::Removed);
        assert_eq!(meet(view, &peer(12, Some(ErrorCode::Removed))), removed);
        assert_eq!(meet(view, &[]), removed);
        assert_eq!(meet(view, &peer(11, None)), removed);
        assert_eq!(meet(view, &peer(13, None)), None);
    }

    #[test]
    fn node_at_a_new_address_has_moved_unless_its_original_responds() {
        let view = &mut view();
        view.local.cluster_addr = "new".into();
        let refused_by = |id| contact(sender("ours", id), 10, Some(ErrorCode::SameNodeId));
        assert_eq!(meet(view, &[refused_by(2)]), Some(FenceKind::Moved));
        assert_eq!(meet(view, &[refused_by(1)]), Some(FenceKind::Duplicate));
        let mut informed = contact(sender("ours", 2), 10, None);
        informed.introduction.peers = vec!["new".into()];
        assert_eq!(meet(view, &[informed]), None);
    }
}
