//! Decides whether this node may change a bucket that has an owner. `claim` collects the facts and acts on the result.

use ownership::{Basis, NodeHistory, Refusal, may_change};
use storage::MemberFacts;

use super::owner::{Beat, Owner, Predecessors};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Judgement<'a> {
    Allowed(Basis),
    /// The owner that a recovery has replaced has changed the bucket since.
    OwnerReturned,
    /// This member of a cluster may follow the writer of `beat`, if the rule of `succession` agrees.
    MaySucceed {
        beat: &'a Beat,
        has_same_id: bool,
    },
    /// A wiped node does not know yet whether the owner was a member of its cluster.
    AwaitingCluster,
    Refused(Refusal),
}

/// `member` is `None` for a standalone node.
pub(super) fn judge<'a>(
    owner: &'a Owner,
    node: &NodeHistory,
    predecessors: &Predecessors,
    member: Option<&MemberFacts>,
) -> Judgement<'a> {
    let verdict = may_change(
        owner.beat.as_ref().map(|beat| &beat.writer),
        node,
        owner.catalog_id == node.writer.catalog_id,
        predecessors.contains(owner),
    );
    if let Ok(basis @ (Basis::Continues | Basis::Unmarked | Basis::TakesOver)) = verdict {
        return Judgement::Allowed(basis);
    }
    if verdict.is_err() && predecessors.contains_earlier(owner) {
        return Judgement::OwnerReturned;
    }

    // Only a cluster can supply the points that this node lacks, and only beats show that the owner is gone.
    if let Some(member) = member
        && let Some(beat) = &owner.beat
    {
        let has_same_id = verdict == Err(Refusal::Diverged);
        if has_same_id || verdict == Ok(Basis::Peer) {
            return Judgement::MaySucceed { beat, has_same_id };
        }
        if !member.has_cluster_id {
            return Judgement::AwaitingCluster;
        }
    }

    // To a node that is no member, a peer is just another owner.
    Judgement::Refused(verdict.err().unwrap_or(Refusal::OtherOwner))
}

#[cfg(test)]
mod tests {
    use ownership::{Mark, Writer};

    use super::Judgement::{Allowed, AwaitingCluster, MaySucceed, OwnerReturned, Refused};
    use super::*;

    fn writer(origin: &str, catalog_id: &str, mark: u64) -> Writer {
        Writer {
            origin: origin.into(),
            catalog_id: catalog_id.into(),
            mark: Mark(mark),
        }
    }

    fn beat(mark: u64) -> Beat {
        Beat {
            writer: writer("cluster", "a", mark),
            time_ns: 0,
            interval_ms: 1000,
            stopped: false,
            complete_until_ns: None,
            delivered_to: Vec::new(),
        }
    }

    fn owner(beat: Option<Beat>) -> Owner {
        Owner {
            catalog_id: "a".into(),
            beat,
        }
    }

    fn node(origin: &str, catalog_id: &str, knows_mark: bool) -> NodeHistory {
        NodeHistory {
            writer: writer(origin, catalog_id, 9),
            knows_mark,
            runs_in_cluster: true,
        }
    }

    fn member(has_cluster_id: bool) -> MemberFacts {
        MemberFacts {
            has_cluster_id,
            is_in_initial_sync: false,
            fence: None,
        }
    }

    #[test]
    fn owned_bucket_is_judged_by_history_predecessors_and_membership() {
        let last_beat = beat(2);
        let marked = owner(Some(last_beat.clone()));
        let unmarked = owner(None);

        let same = node("cluster", "a", true);
        let reset = node("cluster", "a", false);
        let peer = node("cluster", "b", false);
        let stranger = node("other", "b", false);

        let none = Predecessors::default();
        let exact = Predecessors::exactly(Some(&marked));
        let exact_unmarked = Predecessors::exactly(Some(&unmarked));
        let earlier = Predecessors::exactly(Some(&owner(Some(beat(1)))));

        let takes_over = Allowed(Basis::TakesOver);
        let diverged = Refused(Refusal::Diverged);
        let other = Refused(Refusal::OtherOwner);
        let own_heir = MaySucceed {
            beat: &last_beat,
            has_same_id: true,
        };
        let heir = MaySucceed {
            beat: &last_beat,
            has_same_id: false,
        };

        // Each row has the judgements for a standalone node, a wiped member, and a member that knows its cluster.
        let members = [None, Some(member(false)), Some(member(true))];
        for (owner, node, predecessors, expected) in [
            (&marked, &same, &none, [Allowed(Basis::Continues); 3]),
            (&marked, &same, &exact, [Allowed(Basis::Continues); 3]),
            (&marked, &same, &earlier, [Allowed(Basis::Continues); 3]),
            (&marked, &reset, &none, [diverged, own_heir, own_heir]),
            (&marked, &reset, &exact, [takes_over; 3]),
            (&marked, &reset, &earlier, [OwnerReturned; 3]),
            (&marked, &peer, &none, [other, heir, heir]),
            (&marked, &peer, &exact, [other, heir, heir]),
            (&marked, &peer, &earlier, [other, heir, heir]),
            (&marked, &stranger, &none, [other, AwaitingCluster, other]),
            (&marked, &stranger, &exact, [takes_over; 3]),
            (&marked, &stranger, &earlier, [OwnerReturned; 3]),
            (&unmarked, &reset, &none, [Allowed(Basis::Unmarked); 3]),
            (&unmarked, &reset, &earlier, [Allowed(Basis::Unmarked); 3]),
            (&unmarked, &peer, &none, [other; 3]),
            (&unmarked, &stranger, &none, [other; 3]),
            (&unmarked, &stranger, &exact_unmarked, [takes_over; 3]),
            (&unmarked, &stranger, &earlier, [OwnerReturned; 3]),
        ] {
            let judgements = members
                .each_ref()
                .map(|member| judge(owner, node, predecessors, member.as_ref()));
            assert_eq!(judgements, expected, "{owner:?} {node:?} {predecessors:?}");
        }
    }
}
