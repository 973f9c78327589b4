//! Plans the initial sync of a node that started empty: which members to fetch from, and when it has all the data.

use std::collections::BTreeMap;

use proto::v1::{Introduction, NodeState};

use crate::heartbeat::introduction::sender_address;

/// A member is skipped after this many consecutive failures, provided that this node has already fetched all data from
/// a complete member (one that has no gaps and is not syncing).
const MAX_ATTEMPTS: u32 = 3;

/// The progress of the initial sync of a node that started empty.
#[derive(Debug, Default)]
pub struct InitialSync {
    /// The members whose data has been fetched in full, each with whether that member was itself complete.
    synced_from: BTreeMap<String, bool>,
    /// The number of consecutive failed attempts for each member.
    failure_counts: BTreeMap<String, u32>,
}

/// The next step of the initial sync.
#[derive(Debug, PartialEq)]
pub enum SyncStep<'a> {
    FetchFrom(&'a Introduction),
    /// The node has all the data.
    Finish,
    /// There is no member to sync from at the moment. Contains the reason.
    Wait(String),
}

impl InitialSync {
    /// Chooses the next member to sync from, preferring complete members. The node syncs from every reachable member,
    /// because one may lack what another received a moment ago. Members that are themselves still syncing are used only
    /// until a complete member has delivered its data. `other_members` are the addresses of the other members.
    #[must_use]
    pub fn next_step<'a>(
        &self,
        other_members: &[String],
        live_peers: &'a [Introduction],
    ) -> SyncStep<'a> {
        let has_complete_source = self.synced_from.values().any(|was_complete| *was_complete);
        let failures = |peer: &Introduction| {
            let count = self.failure_counts.get(&sender_address(peer));
            count.copied().unwrap_or(0)
        };
        let is_candidate = |peer: &&Introduction| {
            let address = sender_address(peer);
            let is_skippable = peer.state() == NodeState::Syncing || failures(peer) >= MAX_ATTEMPTS;
            other_members.contains(&address)
                && !self.synced_from.contains_key(&address)
                && !(has_complete_source && is_skippable)
        };
        let rank = |peer: &&Introduction| {
            let incompleteness = match peer.state() {
                _ if peer.is_whole => 0,
                NodeState::Syncing => 2,
                _ => 1,
            };
            (failures(peer), incompleteness)
        };
        if let Some(peer) = live_peers.iter().filter(is_candidate).min_by_key(rank) {
            return SyncStep::FetchFrom(peer);
        }
        let is_missing = |address: &&String| !self.synced_from.contains_key(*address);
        let missing = other_members.iter().filter(is_missing).map(String::as_str);
        let missing: Vec<&str> = missing.collect();
        if !other_members.is_empty() && (has_complete_source || missing.is_empty()) {
            SyncStep::Finish
        } else {
            SyncStep::Wait(format!("no heartbeat from {}", missing.join(", ")))
        }
    }

    /// Records whether a member has delivered all its data.
    pub fn record_attempt(&mut self, peer: &str, was_complete: bool, succeeded: bool) {
        if succeeded {
            self.synced_from.insert(peer.to_string(), was_complete);
        } else {
            *self.failure_counts.entry(peer.to_string()).or_default() += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::Sender;

    use super::*;

    fn peer(address: &str, state: NodeState, is_complete: bool) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            state: state.into(),
            is_whole: is_complete,
            ..Introduction::default()
        }
    }

    /// Returns the members that a node syncs from, in order, and whether the sync finishes. Every attempt to sync from
    /// a member in `failing` fails.
    fn run_sync(
        other_members: &[&str],
        live_peers: &[Introduction],
        failing: &[&str],
    ) -> (Vec<String>, bool) {
        let other_members: Vec<String> = other_members.iter().map(ToString::to_string).collect();
        let (mut sync, mut order) = (InitialSync::default(), Vec::new());
        for _ in 0..20 {
            match sync.next_step(&other_members, live_peers) {
                SyncStep::FetchFrom(peer) => {
                    let address = sender_address(peer);
                    sync.record_attempt(&address, peer.is_whole, !failing.contains(&&*address));
                    order.push(address);
                }
                SyncStep::Finish => return (order, true),
                SyncStep::Wait(_) => return (order, false),
            }
        }
        (order, false)
    }

    #[test]
    fn sync_fetches_from_complete_members_first() {
        let complete = |address| peer(address, NodeState::Active, true);
        let incomplete = peer("b", NodeState::Active, false);
        let empty = peer("c", NodeState::Syncing, false);
        let finished = |order: &[&str]| (order.iter().map(ToString::to_string).collect(), true);
        let live_peers = [incomplete.clone(), empty.clone(), complete("a")];
        assert_eq!(
            run_sync(&["a", "b", "c"], &live_peers, &[]),
            finished(&["a", "b"])
        );
        // An unreachable member still has its own WAL, and sends it later.
        assert_eq!(
            run_sync(&["a", "b"], &[complete("a")], &[]),
            finished(&["a"])
        );
        // No member is complete, so all of them must be reachable.
        let incomplete_peers = [empty.clone(), incomplete.clone()];
        assert_eq!(
            run_sync(&["b", "c"], &incomplete_peers, &[]),
            finished(&["b", "c"])
        );
        assert!(
            !run_sync(&["b", "c", "d"], &incomplete_peers, &[]).1,
            "d may have more"
        );
        assert_eq!(run_sync(&["c"], &[empty], &[]), finished(&["c"]));
        assert!(
            !run_sync(&[], &[complete("a")], &[]).1,
            "no members are known"
        );
        assert!(
            !run_sync(&["b"], &[complete("a")], &[]).1,
            "a is not a member"
        );
    }

    #[test]
    fn failing_member_does_not_block_initial_sync() {
        let live_peers = ["a", "b"].map(|address| peer(address, NodeState::Active, true));
        let (order, finished) = run_sync(&["a", "b"], &live_peers, &["a"]);
        assert_eq!(order, ["a", "b", "a", "a"]);
        assert!(finished);
        assert!(!run_sync(&["a", "b"], &live_peers, &["a", "b"]).1);
    }
}
