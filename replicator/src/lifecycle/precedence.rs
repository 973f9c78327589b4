//! Pure logic that decides which of two clusters stops serving when they meet. The other cluster is the *rival*.
//!
//! The first of these rules that tells the two apart decides which one keeps serving:
//!
//! 1. The one whose node has not yielded already.
//! 2. The one that has replaced the other with `--force-new-cluster`, in one step or several.
//! 3. The one whose founding is not provisional.
//! 4. The one with more responding nodes.
//! 5. The one that has seen all its configured nodes, and then the one with the higher id. These two apply only if the
//!    peer lists this node.
//!
//! Both sides apply the same rules to the same facts, so exactly one of them yields. Age is not among the rules,
//! because `--force-new-cluster` and a restore make younger clusters on purpose.
//!
//! A provisional cluster also yields to a configured node that it has never seen, if that node has run alone and its
//! data is older than the cluster.

use std::cmp::Ordering;

use proto::v1::FenceKind;

use super::fencing::FenceInputs;
use crate::heartbeat::introduction::is_outranked;
use crate::peer::directory::Contact;

/// Whether this node must stop serving because of a peer.
#[must_use]
pub fn yields_to(view: &FenceInputs, contact: &Contact) -> bool {
    let peer = &contact.introduction;
    let our_id = &view.local.cluster_id;
    let their_id = cluster_id(contact);
    let ours = view.list.founding.clone().unwrap_or_default();

    if their_id.is_empty() {
        // The peer has run by itself, and would have founded the cluster had it been up.
        return peer.has_own_schema
            && ours.is_provisional()
            && ours.unseen.contains(&contact.address)
            && peer.schema_since_ms < ours.founded_ms;
    }

    if their_id == our_id {
        return false;
    }

    // A decision stands, or the failure of a node could make clients alternate between two sets of data.
    let has_yielded = view.current_fence(FenceKind::Outranked).is_some();
    if has_yielded != is_outranked(peer) {
        return has_yielded;
    }

    let theirs = peer.founding.clone().unwrap_or_default();
    let node_count = |id: &[u8]| {
        let peers = view.contacts.iter().filter(|peer| cluster_id(peer) == id);
        peers.count() + usize::from(id == our_id)
    };
    let our_rank = (
        ours.has_replaced(their_id),
        !ours.is_provisional(),
        node_count(our_id),
    );
    let their_rank = (
        theirs.has_replaced(our_id),
        !theirs.is_provisional(),
        node_count(their_id),
    );

    match our_rank.cmp(&their_rank) {
        Ordering::Less => true,
        Ordering::Greater => false,
        // A node that does not list this one is no rival: its machine has been given to an unrelated cluster.
        Ordering::Equal => {
            peer.peers.contains(&view.local.cluster_addr)
                && (ours.unseen.is_empty(), &our_id[..]) < (theirs.unseen.is_empty(), their_id)
        }
    }
}

fn cluster_id(contact: &Contact) -> &[u8] {
    let sender = contact.introduction.sender.as_ref();
    sender.map_or(&[], |sender| &sender.cluster_id)
}

#[cfg(test)]
mod tests {
    use proto::v1::{Fence, Founding, RemovedMember};

    use super::*;
    use crate::lifecycle::fencing::tests::{contact, decide_with, sender, view};

    const OUTRANKED: Option<FenceKind> = Some(FenceKind::Outranked);

    fn provisional() -> Founding {
        Founding {
            founded_ms: 100,
            was_empty: true,
            unseen: vec!["n3".into()],
            ..Founding::default()
        }
    }

    /// Lets nodes that all know each other decide until nothing changes. Returns the clusters that still serve.
    fn serving(
        nodes: &[&'static str],
        founding: impl Fn(&str) -> Founding,
        fences: &mut [Option<Fence>],
    ) -> Vec<&'static str> {
        let ids = || (1..).zip(nodes.iter().copied());
        for _ in 0..3 {
            let introduce = |(id, cluster)| {
                let mut contact = contact(sender(cluster, id), 10, None);
                contact.introduction.founding = Some(founding(cluster));
                contact.introduction.fence = fences[id as usize - 1].clone();
                contact.introduction.peers = ids().map(|(id, _)| format!("n{id}")).collect();
                contact
            };
            let all: Vec<Contact> = ids().map(introduce).collect();
            for (id, cluster) in ids() {
                let (mut view, mut others) = (view(), all.clone());
                others.remove(id as usize - 1);
                view.local = sender(cluster, id);
                view.list.founding = Some(founding(cluster));
                view.fence = fences[id as usize - 1].take();
                decide_with(&mut view, &others);
                fences[id as usize - 1] = view.fence;
            }
        }
        let serving = nodes
            .iter()
            .zip(fences)
            .filter(|(_, fence)| fence.is_none());
        serving.map(|(cluster, _)| *cluster).collect()
    }

    #[test]
    fn successor_then_confirmed_then_larger_cluster_keeps_serving() {
        let replaces_a = Founding {
            replaces: "a".into(),
            ..Founding::default()
        };
        let restored = Founding {
            was_empty: false,
            ..provisional()
        };
        for (nodes, b, expected) in [
            (&["a", "a", "b"][..], replaces_a, &["b"][..]),
            (&["a", "b", "b"], provisional(), &["a"]),
            (&["a", "b", "b"], restored.clone(), &["b", "b"]),
            (&["a", "a", "b"], Founding::default(), &["a", "a"]),
            (&["a", "b"], restored, &["a"]),
            (&["a", "b"], Founding::default(), &["b"]),
        ] {
            let founding = |cluster: &str| match cluster {
                "b" => b.clone(),
                _ => Founding::default(),
            };
            let outranked = Fence {
                kind: FenceKind::Outranked.into(),
                peer: "n1".into(),
                ..Fence::default()
            };
            let mut fences = vec![None; nodes.len()];
            assert_eq!(serving(nodes, founding, &mut fences), expected, "{b:?}");
            // A race may fence both sides.
            let mut fences = vec![Some(outranked); nodes.len()];
            fences[0].as_mut().unwrap().peer = "n2".into();
            assert_eq!(serving(nodes, founding, &mut fences), expected, "{b:?}");
        }
    }

    #[test]
    fn decision_stands_when_the_larger_cluster_loses_a_node() {
        let (mut fences, founding) = (vec![None; 3], |_: &str| Founding::default());
        assert_eq!(serving(&["b", "a", "a"], founding, &mut fences), ["a", "a"]);
        assert_eq!(serving(&["b", "a"], founding, &mut fences[..2]), ["a"]);
    }

    #[test]
    fn fence_holds_through_silence_until_the_rival_is_emptied_or_removed() {
        let (view, rival) = (&mut view(), [contact(sender("theirs", 3), 1, None)]);
        assert_eq!(
            decide_with(view, &rival),
            None,
            "it does not list this node"
        );
        view.list.founding = Some(provisional());
        assert_eq!(decide_with(view, &rival), OUTRANKED);
        assert_eq!(decide_with(view, &[]), OUTRANKED);
        assert_eq!(decide_with(view, &[contact(sender("", 3), 0, None)]), None);
        assert_eq!(decide_with(view, &rival), OUTRANKED);
        view.list.removed.push(RemovedMember {
            cluster_addr: "n3".into(),
            ..RemovedMember::default()
        });
        assert_eq!(decide_with(view, &[]), None);
    }

    #[test]
    fn only_a_provisional_cluster_yields_to_the_older_data_of_a_single_node() {
        let with_data_since = |schema_since_ms| {
            let mut single = contact(sender("", 3), 0, None);
            single.introduction.has_own_schema = true;
            single.introduction.schema_since_ms = schema_since_ms;
            [single]
        };
        let view = &mut view();
        assert_eq!(decide_with(view, &with_data_since(99)), None);
        view.list.founding = Some(provisional());
        assert_eq!(decide_with(view, &with_data_since(99)), OUTRANKED);
        assert_eq!(decide_with(view, &with_data_since(101)), None);
    }
}
