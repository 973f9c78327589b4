//! Decides which members are half alive: they answer heartbeats, but cannot work with a majority, as behind a firewall or
//! with an expired certificate. A dead member stops nobody, and such a member must not either.
//!
//! Each node judges for itself, from heartbeats, and may be wrong. So a verdict decides only who leads, whose points jobs
//! wait for, and what `/ready?max_lag` and the status say. Removals, purges, repairs, copies and backups must not read it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::v1::Introduction;

use super::LeadershipView;
use crate::heartbeat::introduction::sender_address;

/// Why a voter cannot work with a majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ailment {
    SilentDatabase,
    /// Its database answers, but cannot store the writes of its peers, as on a full disk.
    RefusedWrites,
    /// Its database runs, but too many of its connections fail.
    BrokenLinks,
}

/// The voters that cannot work with a majority at this moment, although another voter can.
#[must_use]
pub fn ailing_voters(view: &LeadershipView) -> BTreeMap<String, Ailment> {
    let voters: BTreeSet<&String> = view
        .members
        .iter()
        .filter(|member| member.voter)
        .map(|member| &member.cluster_addr)
        .collect();
    let live_voters = || {
        view.nodes()
            .filter(|node| voters.contains(&sender_address(node)))
    };
    let has_majority = |voter: &&Introduction| {
        let links = live_voters().filter(|other| link_works(view, voter, other));
        links.count() + 1 > voters.len() / 2
    };

    let (working, ailing): (Vec<_>, Vec<_>) = live_voters().partition(has_majority);
    if working.is_empty() {
        return BTreeMap::new();
    }

    ailing
        .into_iter()
        .map(|voter| {
            let ailment = database_ailment(view, voter).unwrap_or(Ailment::BrokenLinks);
            (sender_address(voter), ailment)
        })
        // A voter that has just died, or that restarts, counts as live for a while, but answers no heartbeats.
        .filter(|(address, _)| view.is_local(address) || view.lately_heard.contains(address))
        .collect()
}

fn link_works(view: &LeadershipView, one: &Introduction, other: &Introduction) -> bool {
    reaches(view, one, other) && reaches(view, other, one)
}

/// Whether the heartbeats and the writes of `sender` reach `receiver`. No node hears itself.
fn reaches(view: &LeadershipView, sender: &Introduction, receiver: &Introduction) -> bool {
    let from = sender_address(sender);
    let to = sender_address(receiver);
    // `hears` counts answers too, so only the receiver itself knows whether the sender can call it.
    let can_call = !view.is_local(&to) || view.lately_calling.contains(&from);

    can_call
        && receiver.hears.contains(&from)
        && !sender.undeliverable.contains(&to)
        && database_ailment(view, receiver).is_none()
}

/// A database that takes no writes has no working link, even to a peer that has had nothing to deliver. Otherwise two
/// such nodes would pass for a majority, and the verdict would fall on the healthy third.
fn database_ailment(view: &LeadershipView, node: &Introduction) -> Option<Ailment> {
    if node.log_id == 0 {
        return Some(Ailment::SilentDatabase);
    }

    let address = sender_address(node);
    view.nodes()
        // The report of a node that has died is not renewed, so it may be out of date.
        .filter(|sender| {
            let from = sender_address(sender);
            view.is_local(&from) || view.lately_heard.contains(&from)
        })
        .any(|sender| sender.refused_by.contains(&address))
        .then_some(Ailment::RefusedWrites)
}

/// Which members count as half alive. A verdict begins when a voter has been ailing for some time, and ends when it has
/// not been for as long. One delivered batch makes a link look healthy, and one failed request makes it look broken.
#[derive(Debug, Default)]
pub struct Verdicts {
    half_alive: BTreeSet<String>,
    /// For each member whose verdict would change, since when.
    contradicted_since: BTreeMap<String, Duration>,
}

impl Verdicts {
    /// Takes note of the voters that are ailing at the monotonic time `now`. Returns the members whose verdict has
    /// changed, because it has been contradicted for `patience`.
    pub fn update(
        &mut self,
        ailing: &BTreeSet<String>,
        now: Duration,
        patience: Duration,
    ) -> Vec<String> {
        self.contradicted_since = ailing
            .symmetric_difference(&self.half_alive)
            .map(|address| {
                let since = self.contradicted_since.get(address).unwrap_or(&now);
                (address.clone(), *since)
            })
            .collect();

        let changed: Vec<String> = self
            .contradicted_since
            .iter()
            .filter(|(_, since)| now.saturating_sub(**since) >= patience)
            .map(|(address, _)| address.clone())
            .collect();
        for address in &changed {
            self.contradicted_since.remove(address);
            if !self.half_alive.remove(address) {
                self.half_alive.insert(address.clone());
            }
        }

        changed
    }

    #[must_use]
    pub fn half_alive(&self) -> &BTreeSet<String> {
        &self.half_alive
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::members::leadership::tests::{addresses, healthy_leader_of};

    fn ailing(view: &LeadershipView) -> Vec<String> {
        ailing_voters(view).into_keys().collect()
    }

    /// The view of `a` among three nodes, of which `c` cannot deliver.
    fn beside_a_mute_member() -> LeadershipView {
        let mut view = healthy_leader_of(3);
        view.node_mut("c").undeliverable = addresses(&["a", "b"]);
        view
    }

    fn refuse(view: &mut LeadershipView, sender: &str, receivers: &[&str]) {
        view.node_mut(sender).undeliverable = addresses(receivers);
        view.node_mut(sender).refused_by = addresses(receivers);
    }

    #[test]
    fn nobody_ails_in_a_healthy_cluster_of_any_size() {
        for count in 1..=5 {
            assert_eq!(ailing(&healthy_leader_of(count)), [""; 0], "{count}");
        }
    }

    #[test]
    fn voter_ails_if_it_cannot_deliver_cannot_receive_or_hears_nobody() {
        assert_eq!(
            ailing_voters(&beside_a_mute_member())["c"],
            Ailment::BrokenLinks
        );

        let mut view = healthy_leader_of(3);
        view.node_mut("a").undeliverable = addresses(&["c"]);
        view.node_mut("b").undeliverable = addresses(&["c"]);
        assert_eq!(ailing(&view), ["c"]);

        let mut view = healthy_leader_of(3);
        view.node_mut("c").hears.clear();
        assert_eq!(ailing(&view), ["c"]);
    }

    #[test]
    fn node_that_no_peer_calls_finds_itself_ailing() {
        let mut view = healthy_leader_of(3);
        view.lately_calling.clear();

        assert_eq!(ailing(&view), ["a"]);
    }

    #[test]
    fn voter_of_five_needs_two_working_links() {
        let mut view = healthy_leader_of(5);

        view.node_mut("e").undeliverable = addresses(&["a", "b"]);
        assert_eq!(ailing(&view), [""; 0]);

        view.node_mut("c").undeliverable = addresses(&["e"]);
        assert_eq!(ailing(&view), ["e"]);
    }

    #[test]
    fn nobody_ails_if_only_one_link_of_three_is_cut() {
        let mut view = healthy_leader_of(3);
        view.node_mut("b").undeliverable = addresses(&["c"]);
        view.node_mut("c").undeliverable = addresses(&["b"]);

        assert_eq!(ailing(&view), [""; 0]);
    }

    #[test]
    fn nobody_ails_if_no_voter_has_a_majority() {
        let mut all_sick = beside_a_mute_member();
        all_sick.node_mut("b").undeliverable = addresses(&["a"]);
        assert_eq!(ailing(&all_sick), [""; 0]);

        let mut one_dead = beside_a_mute_member();
        one_dead.peers.remove(0);
        assert_eq!(ailing(&one_dead), [""; 0]);

        let mut two_nodes = healthy_leader_of(2);
        two_nodes.node_mut("b").undeliverable = addresses(&["a"]);
        assert_eq!(ailing(&two_nodes), [""; 0]);
    }

    #[test]
    fn learner_neither_ails_nor_helps_a_voter_to_a_majority() {
        let mut view = healthy_leader_of(5);
        view.members[3].voter = false;
        view.members[4].voter = false;
        view.node_mut("c").undeliverable = addresses(&["a", "b"]);
        view.node_mut("e").undeliverable = addresses(&["a", "b", "c", "d"]);

        assert_eq!(ailing(&view), ["c"]);
    }

    #[test]
    fn voter_that_has_fallen_silent_does_not_ail() {
        let mut view = beside_a_mute_member();
        view.lately_heard = addresses(&["b"]);

        assert_eq!(ailing(&view), [""; 0]);
    }

    #[test]
    fn voter_ails_if_its_database_is_down_or_refuses_the_only_node_with_writes() {
        let mut view = healthy_leader_of(3);
        view.node_mut("c").log_id = 0;
        assert_eq!(ailing_voters(&view)["c"], Ailment::SilentDatabase);

        let mut view = healthy_leader_of(3);
        refuse(&mut view, "a", &["c"]);
        assert_eq!(ailing(&view), ["c"]);
        assert_eq!(ailing_voters(&view)["c"], Ailment::RefusedWrites);
    }

    #[test]
    fn only_node_that_takes_writes_is_not_blamed_for_the_databases_of_the_others() {
        let mut view = healthy_leader_of(3);
        refuse(&mut view, "a", &["b", "c"]);
        assert_eq!(ailing(&view), [""; 0]);

        let mut view = healthy_leader_of(3);
        view.local.undeliverable = addresses(&["b", "c"]);
        view.node_mut("b").log_id = 0;
        view.node_mut("c").log_id = 0;
        assert_eq!(ailing(&view), [""; 0]);
    }

    /// Whether `c` counts as half alive after each second, if it is ailing in those that are marked with `x`.
    fn verdicts_over_time(ailing_seconds: &str) -> String {
        let mut verdicts = Verdicts::default();
        let judge = |(second, mark)| {
            let ailing = (mark == 'x').then(|| "c".to_string()).into_iter().collect();
            let was_half_alive = verdicts.half_alive().contains("c");
            let changed =
                verdicts.update(&ailing, Duration::from_secs(second), Duration::from_secs(3));

            let is_half_alive = verdicts.half_alive().contains("c");
            assert_eq!(changed.len(), usize::from(is_half_alive != was_half_alive));
            if is_half_alive { 'x' } else { '.' }
        };

        (0..).zip(ailing_seconds.chars()).map(judge).collect()
    }

    #[test]
    fn verdict_begins_and_ends_only_after_an_unbroken_time() {
        assert_eq!(verdicts_over_time("xxxx....."), "...xxxx..");
        assert_eq!(verdicts_over_time("xxx.xxx.x"), ".........");
        assert_eq!(verdicts_over_time("xxxx...x..."), "...xxxxxxxx");
    }
}
