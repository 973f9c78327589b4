//! Decides the next membership change. Pure.

use std::collections::{BTreeMap, BTreeSet};

/// A node with a recent heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    pub address: String,
    pub raft_id: u64,
    /// Whether the node belongs to a cluster, as opposed to a founder that is still waiting.
    pub is_begun: bool,
}

/// The leader's view of the cluster.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub leader: u64,
    /// Whether the last membership change is committed.
    pub is_committed: bool,
    pub is_joint: bool,
    pub voters: BTreeSet<u64>,
    /// The addresses of voters and learners in the Raft membership.
    pub nodes: BTreeMap<u64, String>,
    /// The number of Raft log entries that each learner lacks.
    pub behind: BTreeMap<u64, u64>,
    /// The nodes with a recent heartbeat, including the leader itself.
    pub heard: Vec<Candidate>,
    /// Addresses that may belong to the cluster, because they are configured or were added.
    pub allowed: BTreeSet<String>,
    /// Addresses that were removed.
    pub removed: BTreeSet<String>,
    /// Whether this leader founded the cluster, and long enough ago to have heard from all running founders.
    pub may_drop_founders: bool,
}

/// A membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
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
    /// The leader is to be removed, so another node must lead first.
    HandOver,
}

/// The number of entries that a learner may lack when it becomes a voter.
const BEHIND_MAX: u64 = 100;

/// The next step.
#[must_use]
pub fn step(view: &View) -> Step {
    if !view.is_committed {
        return Step::Wait;
    }
    if view.is_joint {
        return Step::SetVoters(view.voters.clone());
    }
    if let Some(step) = follow(view).or_else(|| remove(view)) {
        return step;
    }
    if view.may_drop_founders
        && let Some(step) = drop_founders(view)
    {
        return step;
    }
    if let Some(step) = promote(view) {
        return step;
    }
    add(view).unwrap_or(Step::Wait)
}

/// Updates the address of a member that has moved: its new address was added, and its old one was removed.
fn follow(view: &View) -> Option<Step> {
    let has_moved = |heard: &&Candidate| {
        let before = view.nodes.get(&heard.raft_id);
        before.is_some_and(|before| *before != heard.address && view.removed.contains(before))
            && view.allowed.contains(&heard.address)
            && !view.removed.contains(&heard.address)
    };
    let moved = view.heard.iter().find(has_moved)?;
    Some(Step::SetAddress {
        raft_id: moved.raft_id,
        address: moved.address.clone(),
    })
}

fn remove(view: &View) -> Option<Step> {
    let gone = view
        .nodes
        .iter()
        .filter(|(_, address)| view.removed.contains(*address));
    let (id, _) = gone.min_by_key(|(id, _)| **id == view.leader)?;
    Some(match (*id == view.leader, view.voters.contains(id)) {
        (true, _) => Step::HandOver,
        (false, true) => without(view, &BTreeSet::from([*id])),
        (false, false) => Step::RemoveLearner(*id),
    })
}

fn without(view: &View, gone: &BTreeSet<u64>) -> Step {
    Step::SetVoters(view.voters.difference(gone).copied().collect())
}

/// Removes founding ids that no node ever used. The nodes join as learners instead.
fn drop_founders(view: &View) -> Option<Step> {
    let is_heard = |id: &u64| view.heard.iter().any(|heard| heard.raft_id == *id);
    let silent = view
        .voters
        .iter()
        .filter(|id| **id != view.leader && !is_heard(id));
    let silent: BTreeSet<u64> = silent.copied().collect();
    let keeps_most = 2 * silent.len() < view.voters.len();
    (!silent.is_empty() && keeps_most).then(|| without(view, &silent))
}

/// Promotes a learner that has caught up. It replaces any voter with the same address.
fn promote(view: &View) -> Option<Step> {
    let learners = view
        .nodes
        .iter()
        .filter(|(id, _)| !view.voters.contains(id));
    for (id, address) in learners {
        let twin = view.heard.iter().find(|heard| heard.address == *address);
        if twin.is_some_and(|heard| heard.raft_id != *id) {
            return Some(Step::RemoveLearner(*id));
        }
        let is_near = view
            .behind
            .get(id)
            .is_some_and(|behind| *behind <= BEHIND_MAX);
        if is_near && twin.is_some() {
            let same = |voter: &&u64| view.nodes.get(voter) != Some(address);
            let mut voters: BTreeSet<u64> = view.voters.iter().filter(same).copied().collect();
            voters.insert(*id);
            return Some(Step::SetVoters(voters));
        }
    }
    None
}

fn add(view: &View) -> Option<Step> {
    let is_new = |heard: &&Candidate| {
        heard.is_begun
            && heard.raft_id != 0
            && !view.nodes.contains_key(&heard.raft_id)
            && view.allowed.contains(&heard.address)
            && !view.removed.contains(&heard.address)
    };
    let new = view.heard.iter().find(is_new)?;
    Some(Step::AddLearner {
        raft_id: new.raft_id,
        address: new.address.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view() -> View {
        let nodes = [(1, "a"), (2, "b"), (3, "c")];
        View {
            leader: 1,
            is_committed: true,
            voters: [1, 2, 3].into(),
            nodes: nodes.map(|(id, address)| (id, address.to_string())).into(),
            heard: [(2, "b"), (3, "c")]
                .map(|(id, address)| heard(id, address))
                .into(),
            allowed: ["a", "b", "c"].map(str::to_string).into(),
            ..View::default()
        }
    }

    fn heard(raft_id: u64, address: &str) -> Candidate {
        Candidate {
            address: address.into(),
            raft_id,
            is_begun: true,
        }
    }

    #[test]
    fn a_disk_that_was_lost_comes_back_as_another_member() {
        let mut view = view();
        assert_eq!(step(&view), Step::Wait);
        view.heard[1].raft_id = 9;
        let add = Step::AddLearner {
            raft_id: 9,
            address: "c".into(),
        };
        assert_eq!(step(&view), add);
        view.nodes.insert(9, "c".into());
        assert_eq!(step(&view), Step::Wait);
        view.behind.insert(9, 101);
        assert_eq!(step(&view), Step::Wait);
        view.behind.insert(9, 100);
        assert_eq!(step(&view), Step::SetVoters([1, 2, 9].into()));
        // The node lost its disk again before it became a voter.
        view.heard[1].raft_id = 10;
        assert_eq!(step(&view), Step::RemoveLearner(9));
    }

    #[test]
    fn nothing_is_changed_before_the_last_change_is_done() {
        let mut view = view();
        view.removed.insert("b".into());
        view.is_committed = false;
        assert_eq!(step(&view), Step::Wait);
        view.is_committed = true;
        view.is_joint = true;
        assert_eq!(step(&view), Step::SetVoters([1, 2, 3].into()));
    }

    #[test]
    fn who_was_removed_goes_and_the_leader_goes_last() {
        let mut view = view();
        view.removed = ["a", "b"].map(str::to_string).into();
        assert_eq!(step(&view), Step::SetVoters([1, 3].into()));
        view.voters = [1, 3].into();
        assert_eq!(step(&view), Step::RemoveLearner(2));
        view.nodes.remove(&2);
        view.heard.retain(|heard| heard.address != "b");
        assert_eq!(step(&view), Step::HandOver);
        view.leader = 3;
        assert_eq!(step(&view), Step::SetVoters([3].into()));
    }

    #[test]
    fn a_member_stays_who_it_is_when_its_address_changes() {
        let mut view = view();
        view.heard[1].address = "d".into();
        assert_eq!(step(&view), Step::Wait, "it may be a copy");
        view.allowed.insert("d".into());
        view.removed.insert("c".into());
        let follow = |raft_id| Step::SetAddress {
            raft_id,
            address: "d".into(),
        };
        assert_eq!(step(&view), follow(3));
        // The leader itself has moved.
        view.leader = 3;
        assert_eq!(step(&view), follow(3));
        view.nodes.insert(3, "d".into());
        assert_eq!(step(&view), Step::Wait);
    }

    #[test]
    fn strangers_stay_outside() {
        let mut view = view();
        view.heard.push(heard(7, "x"));
        assert_eq!(step(&view), Step::Wait);
        view.allowed.insert("x".into());
        view.heard[2].is_begun = false;
        assert_eq!(step(&view), Step::Wait);
        view.heard[2].is_begun = true;
        assert_eq!(
            step(&view),
            Step::AddLearner {
                raft_id: 7,
                address: "x".into()
            }
        );
    }

    #[test]
    fn a_founder_that_never_ran_is_no_voter() {
        let mut view = view();
        view.heard.pop();
        assert_eq!(step(&view), Step::Wait);
        view.may_drop_founders = true;
        assert_eq!(step(&view), Step::SetVoters([1, 2].into()));
        view.heard.clear();
        assert_eq!(step(&view), Step::Wait, "a majority must remain");
    }
}
