//! The background task of anti-entropy.

use std::sync::Arc;
use std::time::Duration;

use proto::ClusterError;
use proto::v1::{Gap, Introduction, Member, StateResponse, Watermark};
use tokio::time::Instant;

use super::filling::{Filling, Next};
use super::lost::{Lost, is_lost};
use super::purge;
use super::session::Session;
use crate::database_monitor::refresh;
use crate::hello::introduction::address_of;
use crate::node::Node;
use crate::reminder::Reminder;

/// Interval between two checks.
const LOOK_EACH: Duration = Duration::from_secs(1);
/// Pause after a failed session.
const PAUSE: Duration = Duration::from_secs(5);

/// The gaps that close once this node has all data of a peer: gaps in the peer's own WAL, and gaps that a complete peer
/// has received. If no node has a WAL any more, the other nodes have everything that is left of it. `wal_ids` are the
/// WAL ids of all members, or `None` while some are unknown.
fn closed_by(peer: &Introduction, gaps: &[Gap], logs: Option<&[u64]>) -> Vec<Watermark> {
    let closes = |gap: &&Gap| {
        let has_come = |mark: &Watermark| {
            mark.origin_node == gap.origin_node
                && mark.log_id == gap.log_id
                && mark.position >= gap.through
        };
        let has_all = || is_lost(gap, logs) || peer.watermarks.iter().any(has_come);
        peer.log_id == gap.log_id || peer.is_whole && has_all()
    };
    let closed = gaps.iter().filter(closes).map(|gap| Watermark {
        origin_node: gap.origin_node,
        log_id: gap.log_id,
        position: gap.through,
    });
    closed.collect()
}

/// The peer that can close the most gaps, and these gaps.
#[must_use]
pub fn whom_to_ask(
    gaps: &[Gap],
    heard: &[Introduction],
    logs: Option<&[u64]>,
) -> Option<(String, Vec<Watermark>)> {
    let of_peer = heard.iter().filter_map(|peer| {
        let closed = closed_by(peer, gaps, logs);
        (!closed.is_empty()).then(|| (address_of(peer), closed))
    });
    of_peer.max_by_key(|(_, closed)| closed.len())
}

/// The WAL ids of the other members as they last reported them; `None` until each has sent a heartbeat.
fn logs_of_members(node: &Node) -> Option<Vec<u64>> {
    let others = other_members(node);
    let log = |address: &String| Some(node.directory.last_heard(address)?.introduction.log_id);
    let logs: Option<Vec<u64>> = others.iter().map(log).collect();
    logs.filter(|logs| !logs.is_empty())
}

/// Whether this node is the only member, so that it has no peer to fetch data from.
fn is_alone(node: &Node) -> bool {
    let raft = node.raft.view.borrow();
    let is_own = |member: &Member| member.raft_id == raft.raft_id;
    raft.is_leader && !raft.members.is_empty() && raft.members.iter().all(is_own)
}

/// A session to run.
struct Step {
    peer: String,
    /// The gaps that the session closes.
    closed: Vec<Watermark>,
    /// Fetch everything, because the node started empty or no node has all of a WAL.
    fills: bool,
}

/// The next session of the initial sync; `None` once the node is complete.
fn fill(
    (node, filling): (&Node, &Filling),
    state: &StateResponse,
    heard: &[Introduction],
) -> Option<Result<Step, String>> {
    if is_alone(node) {
        return None;
    }
    match filling.next(&other_members(node), heard) {
        Next::Ask(peer) => Some(Ok(Step {
            peer: address_of(peer),
            closed: closed_by(peer, &state.gaps, logs_of_members(node).as_deref()),
            fills: true,
        })),
        Next::End => None,
        Next::Wait(reason) => Some(Err(reason)),
    }
}

/// Runs sessions when they are due. Never returns.
pub async fn run(node: Arc<Node>) {
    let interval = Duration::from_secs(node.config.cluster.anti_entropy_interval_secs);
    let (mut last, mut turn) = (Instant::now(), 0);
    let (mut filling, mut lost) = (Filling::default(), Lost::default());
    let mut told = Reminder::default();
    loop {
        tokio::time::sleep(LOOK_EACH).await;
        purge::look(&node).await;
        let state = node.observed.state.borrow().clone();
        let Some(state) = state.filter(|state| !state.cluster_id.is_empty()) else {
            continue;
        };
        let heard = heard_members(&node);
        if state.syncing {
            // The initial sync runs even if anti-entropy is disabled, because the node answers no queries until it is
            // complete.
            match fill((&node, &filling), &state, &heard) {
                None => {
                    end_syncing(&node).await;
                    filling = Filling::default();
                }
                Some(Ok(step)) => {
                    let mut heard = heard.iter();
                    let was_whole = heard.any(|one| one.is_whole && address_of(one) == step.peer);
                    let peer = step.peer.clone();
                    let has_given = look(&node, step).await.is_ok();
                    filling.note(&peer, was_whole, has_given);
                    if !has_given {
                        tokio::time::sleep(PAUSE).await;
                    }
                }
                Some(Err(reason)) if told.is_due() => tracing::warn!(
                    "this node answers no queries until it has the data of the other nodes: {reason}"
                ),
                Some(Err(_)) => {}
            }
            continue;
        }
        if !node.config.cluster.anti_entropy_enabled || heard.is_empty() {
            continue;
        }
        let logs = logs_of_members(&node);
        let step = match whom_to_ask(&state.gaps, &heard, logs.as_deref()) {
            Some((peer, closed)) => Step {
                peer,
                closed,
                fills: false,
            },
            None if last.elapsed() < interval => continue,
            None => {
                last = Instant::now();
                turn = (turn + 1) % heard.len();
                let peer = address_of(&heard[turn]);
                lost.look(&state.gaps, logs.as_deref());
                Step {
                    closed: lost.closed_by(&peer, &other_members(&node)),
                    fills: !lost.is_empty(),
                    peer,
                }
            }
        };
        let (peer, has_all) = (step.peer.clone(), step.fills || !step.closed.is_empty());
        match look(&node, step).await {
            Ok(()) if has_all => lost.note(&peer),
            Ok(()) => {}
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

fn other_members(node: &Node) -> Vec<String> {
    let raft = node.raft.view.borrow();
    let members = raft.members.iter();
    let addresses = members.map(|member| member.cluster_addr.clone());
    addresses
        .filter(|address| address != node.address())
        .collect()
}

/// The recent introductions of the other members, except blocked ones.
fn heard_members(node: &Node) -> Vec<Introduction> {
    let members = other_members(node);
    let heard = node.directory.heard_within(node.silence()).into_iter();
    let heard = heard.map(|heard| heard.introduction);
    heard
        .filter(|peer| {
            let address = address_of(peer);
            members.contains(&address) && node.directory.blocked(&address).is_none()
        })
        .collect()
}

async fn end_syncing(node: &Node) {
    if let Err(error) = node.database.set_syncing(false).await {
        tracing::warn!(%error, "cannot mark the initial sync as complete in the database");
    }
    refresh(node).await;
}

/// Runs a session and closes the gaps that it covers.
async fn look(node: &Node, step: Step) -> Result<(), ClusterError> {
    let Step {
        peer,
        closed,
        fills,
    } = step;
    let (peer, has_gaps) = (peer.as_str(), !closed.is_empty());
    if has_gaps || fills {
        tracing::info!(peer, gaps = closed.len(), fills, "fetching missing data");
    }
    let began = Instant::now();
    let outcome = Session::run(node, peer, has_gaps || fills).await;
    let at_ms = node.wall.ms();
    node.sessions.note(peer, (began, at_ms), &outcome);
    let report = outcome.inspect_err(|error| {
        tracing::warn!(peer, %error, "cannot compare data with a peer; will retry");
    })?;
    if report.differing > 0 {
        let (rows, took) = (report.rows, began.elapsed());
        tracing::info!(peer, rows, ?took, "fetched missing data");
    }
    if has_gaps {
        node.database.close_gaps(closed).await?;
        refresh(node).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::v1::Sender;

    fn peer(address: &str, log_id: u64, is_whole: bool, position: u64) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            log_id,
            is_whole,
            watermarks: vec![Watermark {
                origin_node: 1,
                log_id: 7,
                position,
            }],
            ..Introduction::default()
        }
    }

    #[test]
    fn a_gap_is_closed_by_who_wrote_the_log_or_lacks_nothing() {
        let gap = |log_id, through| Gap {
            origin_node: 1,
            log_id,
            after: 0,
            through,
        };
        let asked = |gaps: &[Gap], heard: &[Introduction]| {
            whom_to_ask(gaps, heard, None).map(|(address, closed)| (address, closed.len()))
        };
        let gaps = [gap(7, 100), gap(8, 5)];
        assert_eq!(asked(&[], &[peer("a", 7, true, 0)]), None);
        assert_eq!(
            asked(&gaps, &[peer("a", 7, false, 0)]),
            Some(("a".into(), 1))
        );
        assert_eq!(
            asked(&gaps, &[peer("b", 9, true, 99)]),
            None,
            "its watermark is too low"
        );
        assert_eq!(
            asked(&gaps, &[peer("b", 9, false, 100)]),
            None,
            "it has gaps itself"
        );
        let heard = [peer("b", 9, true, 100), peer("c", 8, true, 100)];
        assert_eq!(asked(&gaps, &heard), Some(("c".into(), 2)));
        // The node that wrote WAL 7 is gone for good, and no other node has all of it.
        let (whole, lacking) = (peer("b", 9, true, 99), peer("d", 10, false, 99));
        let lost = |peer: &Introduction, logs: &[u64]| {
            let asked = whom_to_ask(&gaps[..1], std::slice::from_ref(peer), Some(logs));
            asked.map(|(address, _)| address)
        };
        assert_eq!(lost(&whole, &[9, 10]), Some("b".into()));
        assert_eq!(lost(&whole, &[9, 7]), None, "it may come back");
        assert_eq!(lost(&lacking, &[9, 10]), None);
    }
}
