//! Pure logic that decides the next membership change.

use std::collections::{BTreeMap, BTreeSet};

/// A node with a recent heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveNode {
    pub address: String,
    pub raft_id: u64,
    /// True if the node belongs to a cluster; false for a founder that is still waiting for Raft to be initialized.
    pub has_started_raft: bool,
}

/// The leader's view of the cluster.
#[derive(Debug, Clone, Default)]
pub struct MembershipView {
    pub leader: u64,
    /// Whether the last membership change is committed.
    pub is_committed: bool,
    pub is_joint: bool,
    pub voters: BTreeSet<u64>,
    /// The addresses of voters and learners in the Raft membership.
    pub nodes: BTreeMap<u64, String>,
    /// The number of Raft log entries that each learner lacks.
    pub learner_lag: BTreeMap<u64, u64>,
    /// The nodes with a recent heartbeat, including the leader itself.
    pub live_nodes: Vec<LiveNode>,
    /// Addresses that may belong to the cluster, because they are configured or were added.
    pub allowed: BTreeSet<String>,
    /// Addresses that were removed.
    pub removed: BTreeSet<String>,
    /// The new address of each node that has moved, by its removed one.
    pub moves: BTreeMap<String, String>,
    /// True if this leader helped to bootstrap the cluster, and enough time has passed since for every running founder
    /// to have sent a heartbeat.
    pub may_drop_founders: bool,
}

/// A membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipStep {
    Wait,
    /// Set the voters. This also ends a joint membership.
    SetVoters(BTreeSet<u64>),
    AddLearner {
        raft_id: u64,
        address: String,
    },
    RemoveLearner(u64),
    SetAddress {
        raft_id: u64,
        address: String,
    },
    /// The leader is being removed, so it must hand over leadership first.
    HandOver,
}

/// A learner is promoted to voter only if it lags by at most this many entries.
const MAX_PROMOTION_LAG: u64 = 100;

/// Decides the next membership change.
#[must_use]
pub fn next_step(view: &MembershipView) -> MembershipStep {
    if !view.is_committed {
        return MembershipStep::Wait;
    }
    if view.is_joint {
        return MembershipStep::SetVoters(view.voters.clone());
    }
    if let Some(step) = plan_address_change(view).or_else(|| plan_removal(view)) {
        return step;
    }
    if view.may_drop_founders
        && let Some(step) = plan_founder_removal(view)
    {
        return step;
    }
    if let Some(step) = plan_promotion(view) {
        return step;
    }
    plan_addition(view).unwrap_or(MembershipStep::Wait)
}

/// Updates the address of a member that has moved: its new address was added, and its old one was removed.
fn plan_address_change(view: &MembershipView) -> Option<MembershipStep> {
    let has_moved = |node: &&LiveNode| {
        let old_address = view.nodes.get(&node.raft_id);
        old_address.is_some_and(|old_address| {
            *old_address != node.address && view.removed.contains(old_address)
        }) && view.allowed.contains(&node.address)
            && !view.removed.contains(&node.address)
    };
    let moved = view.live_nodes.iter().find(has_moved)?;
    Some(MembershipStep::SetAddress {
        raft_id: moved.raft_id,
        address: moved.address.clone(),
    })
}

fn plan_removal(view: &MembershipView) -> Option<MembershipStep> {
    // A node that has moved stays a member throughout. Otherwise tombstones would be purged without regard to its
    // undelivered writes, which could then no longer be replicated.
    let is_moving = |address: &String| {
        let new_address = view.moves.get(address);
        new_address.is_some_and(|new| view.nodes.values().all(|known| known != new))
    };
    let nodes = view.nodes.iter();
    let removed_nodes =
        nodes.filter(|(_, address)| view.removed.contains(*address) && !is_moving(address));
    let (id, _) = removed_nodes.min_by_key(|(id, _)| **id == view.leader)?;
    Some(match (*id == view.leader, view.voters.contains(id)) {
        (true, _) => MembershipStep::HandOver,
        (false, true) => remove_voters(view, &BTreeSet::from([*id])),
        (false, false) => MembershipStep::RemoveLearner(*id),
    })
}

fn remove_voters(view: &MembershipView, removed_ids: &BTreeSet<u64>) -> MembershipStep {
    MembershipStep::SetVoters(view.voters.difference(removed_ids).copied().collect())
}

/// Removes the voters that were registered as founders but whose ids no node ever used. If such a node starts later,
/// it joins as a learner.
fn plan_founder_removal(view: &MembershipView) -> Option<MembershipStep> {
    let is_live = |id: &u64| view.live_nodes.iter().any(|node| node.raft_id == *id);
    let absent = view
        .voters
        .iter()
        .filter(|id| **id != view.leader && !is_live(id));
    let absent: BTreeSet<u64> = absent.copied().collect();
    let keeps_majority = 2 * absent.len() < view.voters.len();
    (!absent.is_empty() && keeps_majority).then(|| remove_voters(view, &absent))
}

/// Promotes a learner that has caught up. It replaces any voter with the same address.
fn plan_promotion(view: &MembershipView) -> Option<MembershipStep> {
    let learners = view
        .nodes
        .iter()
        .filter(|(id, _)| !view.voters.contains(id));
    for (id, address) in learners {
        let live_node = view.live_nodes.iter().find(|node| node.address == *address);
        if live_node.is_some_and(|node| node.raft_id != *id) {
            return Some(MembershipStep::RemoveLearner(*id));
        }
        let is_caught_up = view
            .learner_lag
            .get(id)
            .is_some_and(|lag| *lag <= MAX_PROMOTION_LAG);
        if is_caught_up && live_node.is_some() {
            let has_other_address = |voter: &&u64| view.nodes.get(voter) != Some(address);
            let mut voters: BTreeSet<u64> = view
                .voters
                .iter()
                .filter(has_other_address)
                .copied()
                .collect();
            voters.insert(*id);
            return Some(MembershipStep::SetVoters(voters));
        }
    }
    None
}

fn plan_addition(view: &MembershipView) -> Option<MembershipStep> {
    let is_new = |node: &&LiveNode| {
        node.has_started_raft
            && node.raft_id != 0
            && !view.nodes.contains_key(&node.raft_id)
            && view.allowed.contains(&node.address)
            && !view.removed.contains(&node.address)
    };
    let new_node = view.live_nodes.iter().find(is_new)?;
    Some(MembershipStep::AddLearner {
        raft_id: new_node.raft_id,
        address: new_node.address.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view() -> MembershipView {
        let nodes = [(1, "a"), (2, "b"), (3, "c")];
        MembershipView {
            leader: 1,
            is_committed: true,
            voters: [1, 2, 3].into(),
            nodes: nodes.map(|(id, address)| (id, address.to_string())).into(),
            live_nodes: [(2, "b"), (3, "c")]
                .map(|(id, address)| live_node(id, address))
                .into(),
            allowed: ["a", "b", "c"].map(str::to_string).into(),
            ..MembershipView::default()
        }
    }

    fn live_node(raft_id: u64, address: &str) -> LiveNode {
        LiveNode {
            address: address.into(),
            raft_id,
            has_started_raft: true,
        }
    }

    #[test]
    fn node_with_lost_disk_rejoins_as_new_member() {
        let mut view = view();
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.live_nodes[1].raft_id = 9;
        let add = MembershipStep::AddLearner {
            raft_id: 9,
            address: "c".into(),
        };
        assert_eq!(next_step(&view), add);
        view.nodes.insert(9, "c".into());
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.learner_lag.insert(9, 101);
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.learner_lag.insert(9, 100);
        assert_eq!(
            next_step(&view),
            MembershipStep::SetVoters([1, 2, 9].into())
        );
        // The node lost its disk again before it became a voter.
        view.live_nodes[1].raft_id = 10;
        assert_eq!(next_step(&view), MembershipStep::RemoveLearner(9));
    }

    #[test]
    fn membership_change_waits_until_the_previous_one_is_complete() {
        let mut view = view();
        view.removed.insert("b".into());
        view.is_committed = false;
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.is_committed = true;
        view.is_joint = true;
        assert_eq!(
            next_step(&view),
            MembershipStep::SetVoters([1, 2, 3].into())
        );
    }

    #[test]
    fn leader_leaves_last_when_several_members_are_removed() {
        let mut view = view();
        view.removed = ["a", "b"].map(str::to_string).into();
        assert_eq!(next_step(&view), MembershipStep::SetVoters([1, 3].into()));
        view.voters = [1, 3].into();
        assert_eq!(next_step(&view), MembershipStep::RemoveLearner(2));
        view.nodes.remove(&2);
        view.live_nodes.retain(|node| node.address != "b");
        assert_eq!(next_step(&view), MembershipStep::HandOver);
        view.leader = 3;
        assert_eq!(next_step(&view), MembershipStep::SetVoters([3].into()));
    }

    #[test]
    fn moved_member_keeps_raft_id() {
        let mut view = view();
        view.live_nodes[1].address = "d".into();
        assert_eq!(next_step(&view), MembershipStep::Wait, "it may be a copy");
        view.allowed.insert("d".into());
        view.removed.insert("c".into());
        let set_address = |raft_id| MembershipStep::SetAddress {
            raft_id,
            address: "d".into(),
        };
        assert_eq!(next_step(&view), set_address(3));
        // The leader itself has moved.
        view.leader = 3;
        assert_eq!(next_step(&view), set_address(3));
        view.nodes.insert(3, "d".into());
        assert_eq!(next_step(&view), MembershipStep::Wait);
    }

    #[test]
    fn moved_member_is_not_dropped_before_it_responds_at_its_new_address() {
        let mut view = view();
        view.live_nodes.pop();
        view.allowed.insert("d".into());
        view.removed.insert("c".into());
        view.moves.insert("c".into(), "d".into());
        assert_eq!(next_step(&view), MembershipStep::Wait);
        // It has lost its Raft log on the way.
        view.live_nodes.push(live_node(9, "d"));
        assert!(matches!(
            next_step(&view),
            MembershipStep::AddLearner { .. }
        ));
        view.nodes.insert(9, "d".into());
        assert_eq!(next_step(&view), MembershipStep::SetVoters([1, 2].into()));
    }

    #[test]
    fn unlisted_nodes_are_not_added() {
        let mut view = view();
        view.live_nodes.push(live_node(7, "x"));
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.allowed.insert("x".into());
        view.live_nodes[2].has_started_raft = false;
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.live_nodes[2].has_started_raft = true;
        assert_eq!(
            next_step(&view),
            MembershipStep::AddLearner {
                raft_id: 7,
                address: "x".into()
            }
        );
    }

    #[test]
    fn absent_founder_is_removed_from_voters() {
        let mut view = view();
        view.live_nodes.pop();
        assert_eq!(next_step(&view), MembershipStep::Wait);
        view.may_drop_founders = true;
        assert_eq!(next_step(&view), MembershipStep::SetVoters([1, 2].into()));
        view.live_nodes.clear();
        assert_eq!(
            next_step(&view),
            MembershipStep::Wait,
            "a majority must remain"
        );
    }
}
