//! Decides which node should lead, and whether the leader may run continuous queries and tasks. A node that lacks points
//! would store permanently incomplete results.
//!
//! The rules are pure functions. [`super::observe`] gathers their facts, and [`super::handover`] carries out the decision.

pub mod half_alive;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use proto::v1::{Introduction, Member, NodeState};

use crate::heartbeat::caught_up::{is_behind, is_caught_up};
use crate::heartbeat::introduction::sender_address;
use crate::heartbeat::undelivered::undelivered;

/// A leader hands over leadership when its database has been silent for this long.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum interval between two handovers. It is needed because the next leader may be no better.
const MIN_HANDOVER_INTERVAL: Duration = Duration::from_secs(10);
/// How long a new leader that lacks entries, or is half alive, leads before it hands over. The changes that have waited
/// for its election need this time, because they could run out of their ten seconds during a second election.
const MIN_TIME_AS_LEADER: Duration = Duration::from_secs(2);

/// What a node knows about itself and the others at one moment.
#[derive(Debug, Clone)]
pub struct LeadershipView {
    pub local: Introduction,
    /// The latest heartbeats of the live nodes of this cluster.
    pub peers: Vec<Introduction>,
    /// Those of the other live nodes. A voter is among them until it knows its cluster's id.
    pub strangers: Vec<Introduction>,
    pub members: Vec<Member>,
    /// The peers that have sent a heartbeat of their own within two intervals, and have not just answered this node's.
    pub requesters: Vec<String>,
    /// The peers that have sent or answered a heartbeat within three intervals.
    pub lately_heard: Vec<String>,
    /// Those of them that have sent one of their own in that time.
    pub lately_calling: Vec<String>,
    /// The members that count as half alive, which may include this node.
    pub half_alive: BTreeSet<String>,
    pub is_draining: bool,
    pub is_leaving: bool,
    pub is_stopping: bool,
    pub has_database: bool,
    /// How far this node's clock is ahead of cluster time, if that is more than `cluster.max_clock_skew_ms` either way.
    pub wrong_clock_ms: Option<i64>,
}

/// The times that the leader's task keeps.
#[derive(Debug, Clone, Copy)]
pub struct LeaderTimes {
    pub since_election: Duration,
    /// `None` if the task has begun no handover yet.
    pub since_handover: Option<Duration>,
    pub since_database_response: Duration,
}

/// Why this node should let another one lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandoverReason {
    Draining,
    Leaving,
    WrongClock { offset_ms: i64 },
    SilentDatabase,
    HalfAlive,
    LacksEntries,
}

impl fmt::Display for HandoverReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Draining => f.write_str("this node is being drained"),
            Self::Leaving => f.write_str("this node is leaving the cluster"),
            Self::WrongClock { offset_ms } => {
                write!(f, "this node's clock is {offset_ms} ms from cluster time")
            }
            Self::SilentDatabase => f.write_str("the database of this node does not respond"),
            Self::HalfAlive => f.write_str("this node is half alive"),
            Self::LacksEntries => f.write_str(
                "this node lacks entries that its peers have, so continuous queries would miss points",
            ),
        }
    }
}

impl LeadershipView {
    /// The live nodes of this cluster, including this one.
    fn nodes(&self) -> impl Iterator<Item = &Introduction> + Clone {
        self.peers.iter().chain([&self.local])
    }

    /// Those of them that are not half alive. Only their backlogs are worth waiting for.
    fn sound_nodes(&self) -> impl Iterator<Item = &Introduction> {
        self.nodes()
            .filter(|node| !self.half_alive.contains(&sender_address(node)))
    }

    fn is_local(&self, address: &str) -> bool {
        sender_address(&self.local) == address
    }
}

/// The reason why the leader should hand over now, if there is one.
#[must_use]
pub fn handover_reason(view: &LeadershipView, times: LeaderTimes) -> Option<HandoverReason> {
    if times
        .since_handover
        .is_some_and(|time| time < MIN_HANDOVER_INTERVAL)
    {
        return None;
    }

    if view.is_draining {
        // Keep handing over while draining, because the node chosen last time may not have been elected.
        return Some(HandoverReason::Draining);
    }
    if view.is_leaving {
        return Some(HandoverReason::Leaving);
    }
    if let Some(offset_ms) = view.wrong_clock_ms {
        return Some(HandoverReason::WrongClock { offset_ms });
    }
    if times.since_database_response >= DATABASE_TIMEOUT {
        return Some(HandoverReason::SilentDatabase);
    }

    if times.since_election < MIN_TIME_AS_LEADER {
        return None;
    }

    if view.half_alive.contains(&sender_address(&view.local)) {
        return Some(HandoverReason::HalfAlive);
    }

    (view.has_database && has_better_peer(view)).then_some(HandoverReason::LacksEntries)
}

/// Whether a leader that is about to hand over can wait for a better moment.
///
/// A node that stops cannot wait. If it left without asking a candidate, the others would need a lease and an election
/// timeout to replace it. A leader without its database, or with a wrong clock, would complete no change while it waited.
#[must_use]
pub fn can_go_on_leading(view: &LeadershipView) -> bool {
    !view.is_stopping && view.has_database && view.wrong_clock_ms.is_none()
}

/// The other voters that are alive, beginning with the best one. Each further request begins with the next voter.
#[must_use]
pub fn rank_candidates(view: &LeadershipView, earlier_requests: usize) -> Vec<Member> {
    let mut candidates: Vec<(&Introduction, &Member)> = view
        .members
        .iter()
        .filter(|member| member.voter)
        .filter_map(|member| {
            let peer = view
                .peers
                .iter()
                .chain(&view.strangers)
                .find(|peer| sender_address(peer) == member.cluster_addr)?;
            Some((peer, member))
        })
        .collect();

    // Without a sound candidate, or one that is known to send, any is worth a try.
    let senders = sending_peers(view);
    prefer(&mut candidates, |address| {
        !view.half_alive.contains(address)
    });
    prefer(&mut candidates, |address| senders.contains(address));

    candidates.sort_by_key(|(peer, _)| {
        Reverse((
            !matches!(peer.state(), NodeState::Draining | NodeState::Leaving),
            is_caught_up(peer, view.sound_nodes()),
            peer.is_whole,
            peer.applied_index,
        ))
    });

    let first = earlier_requests.checked_rem(candidates.len()).unwrap_or(0);
    candidates.rotate_left(first);
    candidates
        .into_iter()
        .map(|(_, member)| member.clone())
        .collect()
}

/// Keeps only the candidates whose addresses are preferred, unless there are none.
fn prefer(candidates: &mut Vec<(&Introduction, &Member)>, is_preferred: impl Fn(&String) -> bool) {
    if candidates
        .iter()
        .any(|(_, member)| is_preferred(&member.cluster_addr))
    {
        candidates.retain(|(_, member)| is_preferred(&member.cluster_addr));
    }
}

/// Whether this node may run continuous queries. It may not while a peer has a backlog for it, or has entries of a
/// silent node that it lacks. It must also be complete itself, unless no peer is: the missing entries may then never
/// arrive, so one node runs the queries anyway.
///
/// A half-alive peer counts as one that is down: its backlog may never arrive, and it will not lead instead.
///
/// This takes no [`LeadershipView`], because the leader asks at every change of Raft's state.
#[must_use]
pub fn may_run_continuous_queries(
    local: &Introduction,
    peers: &[Introduction],
    half_alive: &BTreeSet<String>,
) -> bool {
    let sound_peers = || {
        peers
            .iter()
            .filter(|peer| !half_alive.contains(&sender_address(peer)))
    };
    let has_complete_peer = sound_peers().any(|other| other.is_whole);

    // All peers count here, as they do when the gap for these entries is opened. Otherwise the queries would wait for a
    // gap that is never opened.
    let awaits_silent_origin = !undelivered(local, peers).is_empty();

    (local.is_whole || !has_complete_peer)
        && !is_behind(local, sound_peers())
        && !awaits_silent_origin
}

/// Whether this node lacks entries while at least one peer is caught up, can send, and is not half alive.
fn has_better_peer(view: &LeadershipView) -> bool {
    let senders = sending_peers(view);
    let is_better = |peer: &Introduction| {
        let address = sender_address(peer);
        is_caught_up(peer, view.sound_nodes())
            && senders.contains(&address)
            && !view.half_alive.contains(&address)
    };

    !is_caught_up(&view.local, view.sound_nodes()) && view.peers.iter().any(is_better)
}

/// The addresses of the live peers that can send.
///
/// A node behind a one-way firewall, or with a certificate that is refused as a client's, still responds to heartbeats.
/// It even looks like the best leader, because it has every write and all others lack its own. But it can win no
/// election, and each attempt costs the cluster its leader for a while.
fn sending_peers(view: &LeadershipView) -> Vec<String> {
    view.peers
        .iter()
        .filter(|peer| !fails_alone(peer, view))
        .map(sender_address)
        .filter(|address| view.requesters.contains(address))
        .collect()
}

/// Whether `sender` cannot deliver to a node that a third one reaches. If none does, the receiver is at fault. This shows
/// a failure of new connections while the old one still carries heartbeats, and acts before the sender counts as half alive.
fn fails_alone(sender: &Introduction, view: &LeadershipView) -> bool {
    // A node whose database is down has nothing to deliver, and takes nothing.
    let running = || view.nodes().filter(|node| node.log_id != 0);
    let is_reached = |receiver: &String| {
        running().any(|other| {
            sender_address(other) != *receiver && !other.undeliverable.contains(receiver)
        })
    };

    running()
        .map(sender_address)
        .any(|receiver| sender.undeliverable.contains(&receiver) && is_reached(&receiver))
}

#[cfg(test)]
mod tests;
