//! Pure logic that decides the fence of this node from its peers' responses to heartbeats.
//!
//! If several fences apply, the first of these wins: removed, leaving, outranked, duplicate, moved.
//!
//! A fence that a peer's response has caused stays while that peer is silent. It takes another response to lift it: for
//! a removed or duplicate node, from a member that has applied at least as much of the Raft log; for an outranked one,
//! from the rival itself, unless an operator removes the rival's address.

use proto::ErrorCode;
use proto::v1::{Fence, FenceKind, Member, MemberList, Sender};

use super::precedence::yields_to;
use crate::heartbeat::admission::KEEP_POINTS;
use crate::peer::directory::Contact;

/// Everything that the decision depends on. It exists only for a node that has a cluster id.
#[derive(Debug, Clone)]
pub struct FenceInputs {
    pub local: Sender,
    /// The index of the last Raft entry that this node's database has applied.
    pub applied_index: u64,
    /// The nodes that operators have added and removed, and the record of the founding.
    pub list: MemberList,
    /// The Raft membership.
    pub members: Vec<Member>,
    /// The fence that is stored now.
    pub fence: Option<Fence>,
    /// Recent responses of peers whose databases are running.
    pub contacts: Vec<Contact>,
}

/// The fence that this node should have.
#[must_use]
pub fn decide(view: &FenceInputs) -> Option<Fence> {
    (view.removed_fence())
        .or_else(|| view.current_fence(FenceKind::Leaving).cloned())
        .or_else(|| view.outranked_fence())
        .or_else(|| view.duplicate_fence())
        .or_else(|| view.moved_fence())
}

/// Builds a fence that records the peer whose response caused it, and how much of the Raft log that peer had applied.
fn new_fence(kind: FenceKind, reason: String, contact: &Contact) -> Fence {
    Fence {
        kind: kind.into(),
        reason,
        peer: contact.address.clone(),
        index: contact.introduction.applied_index,
    }
}

/// The peer's message, if it has refused this node's heartbeat with `code`.
fn refusal_message(contact: &Contact, code: ErrorCode) -> Option<String> {
    let refusal = contact.refusal.as_ref()?;
    (refusal.code == code).then(|| refusal.message.clone())
}

impl FenceInputs {
    /// The stored fence, if it is of this kind.
    pub(super) fn current_fence(&self, kind: FenceKind) -> Option<&Fence> {
        self.fence.as_ref().filter(|fence| fence.kind() == kind)
    }

    /// The contacts in this node's cluster.
    fn cluster_contacts(&self) -> impl Iterator<Item = &Contact> {
        self.contacts.iter().filter(|contact| {
            let sender = contact.introduction.sender.as_ref();
            sender.is_some_and(|sender| sender.cluster_id == self.local.cluster_id)
        })
    }

    /// The current fence of a kind, unless a member that knows at least as much as its source accepts this node.
    fn retained_fence(&self, kind: FenceKind) -> Option<Fence> {
        let current = self.current_fence(kind)?;
        let is_refuted = self.cluster_contacts().any(|contact| {
            contact.refusal.is_none() && contact.introduction.applied_index >= current.index
        });
        (!is_refuted).then(|| current.clone())
    }

    /// A member says that this node was removed.
    fn removed_fence(&self) -> Option<Fence> {
        // A peer that lags behind this node may not know yet that it was added again.
        let mut up_to_date = (self.cluster_contacts())
            .filter(|contact| contact.introduction.applied_index >= self.applied_index);
        let removal = up_to_date.find_map(|contact| {
            let reason = refusal_message(contact, ErrorCode::Removed)?;
            Some(new_fence(FenceKind::Removed, reason, contact))
        });
        removal.or_else(|| self.retained_fence(FenceKind::Removed))
    }

    /// This node's cluster yields to a peer, or has yielded to one that is silent now.
    fn outranked_fence(&self) -> Option<Fence> {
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
            return Some(new_fence(FenceKind::Outranked, reason, contact));
        }
        let current = self.current_fence(FenceKind::Outranked)?;
        let has_responded = (self.contacts.iter()).any(|contact| contact.address == current.peer);
        (is_configured(&current.peer) && !has_responded).then(|| current.clone())
    }

    /// The address under which this node's Raft id is a member, if that is not its own.
    fn registered_elsewhere(&self) -> Option<&str> {
        let mut members = self.members.iter();
        let member = members.find(|member| member.raft_id == self.local.raft_id)?;
        (member.cluster_addr != self.local.cluster_addr).then_some(&member.cluster_addr)
    }

    /// Another node has this node's id or a copy of its disk.
    fn duplicate_fence(&self) -> Option<Fence> {
        let has_same_identity = |contact: &Contact| {
            let sender = contact.introduction.sender.as_ref();
            sender.is_some_and(|sender| {
                sender.node_id == self.local.node_id || sender.db_id == self.local.db_id
            })
        };
        // Duplicates reject each other, so only a third node can tell which came later. But it also rejects a node that
        // has just moved, while it remembers the old address. That node is a copy if its original still responds.
        let is_witness = |contact: &&Contact| match self.registered_elsewhere() {
            Some(address) => contact.address == address && has_same_identity(contact),
            None => !has_same_identity(contact),
        };
        let duplicate = self
            .cluster_contacts()
            .filter(is_witness)
            .find_map(|contact| {
                let reason = refusal_message(contact, ErrorCode::SameNodeId)?;
                Some(new_fence(FenceKind::Duplicate, reason, contact))
            });
        duplicate.or_else(|| self.retained_fence(FenceKind::Duplicate))
    }

    /// The cluster has other members, and none of them knows this node by its current address.
    fn moved_fence(&self) -> Option<Fence> {
        let Sender {
            cluster_addr: address,
            node_id,
            raft_id,
            ..
        } = &self.local;
        let is_member = (self.members.iter()).any(|member| member.cluster_addr == *address);
        let is_alone = self.members.iter().all(|member| member.raft_id == *raft_id);
        let receives_writes =
            (self.cluster_contacts()).any(|peer| peer.introduction.peers.contains(address));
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

    pub fn view() -> FenceInputs {
        let member = |id: u64| Member {
            raft_id: id,
            cluster_addr: format!("n{id}"),
            ..Member::default()
        };
        FenceInputs {
            local: sender("ours", 1),
            applied_index: 10,
            list: MemberList::default(),
            members: (1..=3).map(member).collect(),
            fence: None,
            contacts: Vec::new(),
        }
    }

    /// Decides with the given contacts, and stores the fence.
    pub fn decide_with(view: &mut FenceInputs, contacts: &[Contact]) -> Option<FenceKind> {
        view.contacts = contacts.to_vec();
        view.fence = decide(view);
        view.fence.as_ref().map(Fence::kind)
    }

    #[test]
    fn removal_holds_through_silence_and_stale_peers_until_the_node_is_accepted_again() {
        let view = &mut view();
        let peer = |index, refusal| [contact(sender("ours", 2), index, refusal)];
        assert_eq!(decide_with(view, &peer(9, Some(ErrorCode::Removed))), None);
        let removed = Some(FenceKind::Removed);
        assert_eq!(
            decide_with(view, &peer(12, Some(ErrorCode::Removed))),
            removed
        );
        assert_eq!(decide_with(view, &[]), removed);
        assert_eq!(decide_with(view, &peer(11, None)), removed);
        assert_eq!(decide_with(view, &peer(13, None)), None);
    }

    #[test]
    fn node_at_a_new_address_has_moved_unless_its_original_responds() {
        let view = &mut view();
        view.local.cluster_addr = "new".into();
        let refused_by = |id| contact(sender("ours", id), 10, Some(ErrorCode::SameNodeId));
        assert_eq!(decide_with(view, &[refused_by(2)]), Some(FenceKind::Moved));
        assert_eq!(
            decide_with(view, &[refused_by(1)]),
            Some(FenceKind::Duplicate)
        );
        let mut up_to_date = contact(sender("ours", 2), 10, None);
        up_to_date.introduction.peers = vec!["new".into()];
        assert_eq!(decide_with(view, &[up_to_date]), None);
    }
}
