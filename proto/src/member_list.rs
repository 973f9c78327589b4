//! The list of added and removed nodes, and the record of a cluster's founding.

use crate::v1::{Founding, ListedMember, MemberList, RemovedMember, Sender, SetMembers};

/// The number of removed members to remember. Older ones are forgotten.
const MAX_REMOVED_MEMBERS: usize = 1024;

impl MemberList {
    /// Adds and removes members. An address is never in both the added and the removed list. If a removed address is
    /// added again, the removed entry loses its address but stays in the list, so that the old disk cannot rejoin.
    pub fn update(&mut self, change: SetMembers) {
        // A new leader may propose the founding again, before it has applied its predecessor's record.
        let is_news = |new: &Founding| self.founding.is_none() || !new.replaces.is_empty();
        if let Some(founding) = change.founding.filter(is_news) {
            self.founding = Some(founding);
        }
        if let Some(founding) = &mut self.founding {
            let removed = change.remove.iter().map(|removed| &removed.cluster_addr);
            let settled: Vec<&String> = removed.chain(&change.seen).collect();
            founding
                .unseen
                .retain(|address| !settled.contains(&address));
        }
        for added in change.add {
            for removed in &mut self.removed {
                if removed.cluster_addr == added.cluster_addr {
                    removed.cluster_addr.clear();
                }
            }
            self.removed
                .retain(|removed| *removed != RemovedMember::default());
            let is_other = |member: &ListedMember| member.cluster_addr != added.cluster_addr;
            self.added.retain(is_other);
            self.added.push(added);
        }
        for removed in change.remove {
            let is_other = |member: &ListedMember| member.cluster_addr != removed.cluster_addr;
            self.added.retain(is_other);
            self.removed.push(removed);
        }
        let excess = self.removed.len().saturating_sub(MAX_REMOVED_MEMBERS);
        self.removed.drain(..excess);
    }

    #[must_use]
    pub fn has_removed_address(&self, address: &str) -> bool {
        let mut removed = self.removed.iter();
        removed.any(|removed| removed.cluster_addr == address)
    }

    /// Whether a node runs on a disk of a removed member, at whatever address.
    #[must_use]
    pub fn has_removed_disk(&self, node: &Sender) -> bool {
        self.removed.iter().any(|removed| {
            removed.db_id != 0 && removed.db_id == node.db_id
                || removed.raft_id != 0 && removed.raft_id == node.raft_id
        })
    }

    /// The configured nodes that the cluster has not seen since it was founded.
    #[must_use]
    pub fn unseen(&self) -> &[String] {
        self.founding
            .as_ref()
            .map_or(&[], |founding| &founding.unseen)
    }
}

impl Founding {
    /// Whether the cluster may exist only because a majority of empty nodes started without the nodes that have the data.
    #[must_use]
    pub fn is_provisional(&self) -> bool {
        self.was_empty && !self.unseen.is_empty()
    }

    /// Whether the cluster descends from the one with this id, through any number of rebuilds.
    #[must_use]
    pub fn has_replaced(&self, cluster_id: &[u8]) -> bool {
        self.replaces == cluster_id || self.replaced_earlier.iter().any(|id| id == cluster_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn added(address: &str) -> ListedMember {
        ListedMember {
            node_id: 1,
            cluster_addr: address.into(),
        }
    }

    fn removed(address: &str) -> RemovedMember {
        RemovedMember {
            cluster_addr: address.into(),
            raft_id: 7,
            ..RemovedMember::default()
        }
    }

    fn change(add: Vec<ListedMember>, remove: Vec<RemovedMember>) -> SetMembers {
        SetMembers {
            add,
            remove,
            ..SetMembers::default()
        }
    }

    #[test]
    fn old_disk_stays_removed_when_its_address_is_added_again() {
        let mut list = MemberList::default();
        list.update(change(vec![added("a:1"), added("b:1")], vec![]));
        list.update(change(vec![], vec![removed("a:1")]));
        assert_eq!(list.added, [added("b:1")]);
        list.update(change(vec![added("a:1")], vec![]));
        assert_eq!(list.added, [added("b:1"), added("a:1")]);
        assert_eq!(list.removed, [removed("")], "its disk is still known");
    }

    #[test]
    fn node_is_no_longer_unseen_once_it_is_seen_or_removed() {
        let mut list = MemberList::default();
        list.update(SetMembers {
            founding: Some(Founding {
                unseen: ["a:1", "b:1", "c:1"].map(String::from).into(),
                ..Founding::default()
            }),
            ..SetMembers::default()
        });
        list.update(SetMembers {
            seen: vec!["a:1".into()],
            ..change(vec![added("c:1")], vec![removed("b:1")])
        });
        assert_eq!(list.unseen(), ["c:1"]);
    }
}
