//! Decides from which members a node that started empty fetches its data, and when it is complete.

use std::collections::BTreeMap;

use proto::v1::{Introduction, NodeState};

use crate::hello::introduction::address_of;

/// After this many consecutive failures, a member is skipped if a complete member has already delivered everything.
const TRIES: u32 = 3;

/// The progress of the initial sync of a node that started empty.
#[derive(Debug, Default)]
pub struct Filling {
    /// The members that have delivered all their data, and whether they were complete themselves.
    gave: BTreeMap<String, bool>,
    /// Consecutive failures by member.
    failed: BTreeMap<String, u32>,
}

/// The next step of the initial sync.
#[derive(Debug, PartialEq)]
pub enum Next<'a> {
    Ask(&'a Introduction),
    /// The node is complete.
    End,
    /// No member can be asked now, for this reason.
    Wait(String),
}

impl Filling {
    /// Chooses the next member to ask, complete members first. All reachable members are asked, because one may lack
    /// what another received a moment ago. Members that are still syncing are asked only if no other member has more.
    /// `others` are the addresses of the other members.
    #[must_use]
    pub fn next<'a>(&self, others: &[String], heard: &'a [Introduction]) -> Next<'a> {
        let has_whole = self.gave.values().any(|was_whole| *was_whole);
        let failures = |peer: &Introduction| {
            let failed = self.failed.get(&address_of(peer));
            failed.copied().unwrap_or(0)
        };
        let is_open = |peer: &&Introduction| {
            let address = address_of(peer);
            let may_be_left = peer.state() == NodeState::Syncing || failures(peer) >= TRIES;
            others.contains(&address)
                && !self.gave.contains_key(&address)
                && !(has_whole && may_be_left)
        };
        let rank = |peer: &&Introduction| {
            let lacks = match peer.state() {
                _ if peer.is_whole => 0,
                NodeState::Syncing => 2,
                _ => 1,
            };
            (failures(peer), lacks)
        };
        if let Some(peer) = heard.iter().filter(is_open).min_by_key(rank) {
            return Next::Ask(peer);
        }
        let is_missing = |address: &&String| !self.gave.contains_key(*address);
        let missing = others.iter().filter(is_missing).map(String::as_str);
        let missing: Vec<&str> = missing.collect();
        match !others.is_empty() && (has_whole || missing.is_empty()) {
            true => Next::End,
            false => Next::Wait(format!("no heartbeat from {}", missing.join(", "))),
        }
    }

    /// Records whether a member has delivered all its data.
    pub fn note(&mut self, peer: &str, was_whole: bool, has_given: bool) {
        match has_given {
            true => {
                self.gave.insert(peer.to_string(), was_whole);
            }
            false => *self.failed.entry(peer.to_string()).or_default() += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::Sender;

    use super::*;

    fn peer(address: &str, state: NodeState, is_whole: bool) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            state: state.into(),
            is_whole,
            ..Introduction::default()
        }
    }

    /// The members that a node asks in turn, and whether it becomes complete. Those in `failing` deliver nothing.
    fn asked(others: &[&str], heard: &[Introduction], fail: &[&str]) -> (Vec<String>, bool) {
        let others: Vec<String> = others.iter().map(ToString::to_string).collect();
        let (mut filling, mut order) = (Filling::default(), Vec::new());
        for _ in 0..20 {
            match filling.next(&others, heard) {
                Next::Ask(peer) => {
                    let address = address_of(peer);
                    filling.note(&address, peer.is_whole, !fail.contains(&&*address));
                    order.push(address);
                }
                Next::End => return (order, true),
                Next::Wait(_) => return (order, false),
            }
        }
        (order, false)
    }

    #[test]
    fn all_members_are_asked_and_those_that_lack_nothing_first() {
        let whole = |address| peer(address, NodeState::Active, true);
        let lacking = peer("b", NodeState::Active, false);
        let empty = peer("c", NodeState::Syncing, false);
        let to_end = |order: &[&str]| (order.iter().map(ToString::to_string).collect(), true);
        let all = [lacking.clone(), empty.clone(), whole("a")];
        assert_eq!(asked(&["a", "b", "c"], &all, &[]), to_end(&["a", "b"]));
        // An unreachable member still has its own WAL, and sends it later.
        assert_eq!(asked(&["a", "b"], &[whole("a")], &[]), to_end(&["a"]));
        // No member is complete, so all of them must be reachable.
        let two = [empty.clone(), lacking.clone()];
        assert_eq!(asked(&["b", "c"], &two, &[]), to_end(&["b", "c"]));
        assert!(!asked(&["b", "c", "d"], &two, &[]).1, "d may have more");
        assert_eq!(asked(&["c"], &[empty], &[]), to_end(&["c"]));
        assert!(!asked(&[], &[whole("a")], &[]).1, "no members are known");
        assert!(!asked(&["b"], &[whole("a")], &[]).1, "a is not a member");
    }

    #[test]
    fn a_member_that_always_fails_does_not_keep_a_node_from_its_end() {
        let heard = ["a", "b"].map(|address| peer(address, NodeState::Active, true));
        let (order, ended) = asked(&["a", "b"], &heard, &["a"]);
        assert_eq!(order, ["a", "b", "a", "a"]);
        assert!(ended);
        assert!(!asked(&["a", "b"], &heard, &["a", "b"]).1);
    }
}
