//! The background task of anti-entropy.

use std::sync::Arc;
use std::time::Duration;

use daemon::throttle::WarningThrottle;
use proto::ClusterError;
use proto::v1::{Gap, Introduction, Member, StateResponse, Watermark};
use tokio::time::Instant;

use super::initial_sync::{InitialSync, SyncStep};
use super::lost_gaps::{LostGaps, is_lost};
use super::purge;
use super::session::RepairSession;
use crate::database_monitor::refresh_state;
use crate::heartbeat::introduction::sender_address;
use crate::node::Node;

/// Interval between two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failed session.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Returns the gaps that fetching all data from `peer` would close. A gap qualifies if:
///
/// - it is in the peer's own WAL, or
/// - the peer is complete and has received the entries in the gap, or
/// - the peer is complete and no member has that WAL any more, so the peer has all that is left of it.
///
/// `wal_ids` are the WAL ids of all members, or `None` while some are unknown.
fn gaps_closed_by(peer: &Introduction, gaps: &[Gap], wal_ids: Option<&[u64]>) -> Vec<Watermark> {
    let is_closable = |gap: &&Gap| {
        let covers_gap = |watermark: &Watermark| {
            watermark.origin_node == gap.origin_node
                && watermark.log_id == gap.log_id
                && watermark.position >= gap.through
        };
        let has_entries = || is_lost(gap, wal_ids) || peer.watermarks.iter().any(covers_gap);
        peer.log_id == gap.log_id || peer.is_whole && has_entries()
    };
    let closed = gaps.iter().filter(is_closable).map(|gap| Watermark {
        origin_node: gap.origin_node,
        log_id: gap.log_id,
        position: gap.through,
    });
    closed.collect()
}

/// Returns the peer that can close the most gaps, together with those gaps.
#[must_use]
pub fn best_repair_peer(
    gaps: &[Gap],
    live_peers: &[Introduction],
    wal_ids: Option<&[u64]>,
) -> Option<(String, Vec<Watermark>)> {
    let candidates = live_peers.iter().filter_map(|peer| {
        let closed = gaps_closed_by(peer, gaps, wal_ids);
        (!closed.is_empty()).then(|| (sender_address(peer), closed))
    });
    candidates.max_by_key(|(_, closed)| closed.len())
}

/// The WAL ids of the other members as they last reported them; `None` until each has sent a heartbeat.
fn member_wal_ids(node: &Node) -> Option<Vec<u64>> {
    let members = other_members(node);
    let wal_id =
        |address: &String| Some(node.directory.last_heartbeat(address)?.introduction.log_id);
    let wal_ids: Option<Vec<u64>> = members.iter().map(wal_id).collect();
    wal_ids.filter(|wal_ids| !wal_ids.is_empty())
}

/// Whether this node is the only member, so that it has no peer to fetch data from.
fn is_only_member(node: &Node) -> bool {
    let raft = node.raft.view.borrow();
    let is_local = |member: &Member| member.raft_id == raft.raft_id;
    raft.is_leader && !raft.members.is_empty() && raft.members.iter().all(is_local)
}

/// A session to run.
struct SessionPlan {
    peer: String,
    /// The gaps that the session closes.
    closed_gaps: Vec<Watermark>,
    /// True if the session must fetch everything, because this node started empty or has a gap in a lost WAL.
    is_full_sync: bool,
}

/// The next session of the initial sync; `None` once the node is complete.
fn plan_initial_sync(
    (node, initial_sync): (&Node, &InitialSync),
    state: &StateResponse,
    live_peers: &[Introduction],
) -> Option<Result<SessionPlan, String>> {
    if is_only_member(node) {
        return None;
    }
    match initial_sync.next_step(&other_members(node), live_peers) {
        SyncStep::FetchFrom(peer) => Some(Ok(SessionPlan {
            peer: sender_address(peer),
            closed_gaps: gaps_closed_by(peer, &state.gaps, member_wal_ids(node).as_deref()),
            is_full_sync: true,
        })),
        SyncStep::Finish => None,
        SyncStep::Wait(reason) => Some(Err(reason)),
    }
}

/// Runs sessions when they are due. Never returns.
pub async fn run(node: Arc<Node>) {
    let interval = Duration::from_secs(node.config.cluster.anti_entropy_interval_secs);
    let (mut last_session_at, mut peer_index) = (Instant::now(), 0);
    let (mut initial_sync, mut lost_gaps) = (InitialSync::default(), LostGaps::default());
    let (mut throttle, mut syncing_round) = (WarningThrottle::default(), 0);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        purge::maybe_purge(&node).await;
        let state = node.database_status.state.borrow().clone();
        let Some(state) = state.filter(|state| !state.cluster_id.is_empty()) else {
            continue;
        };
        let live_peers = live_members(&node);
        if state.syncing {
            if std::mem::replace(&mut syncing_round, state.syncing_round) != state.syncing_round {
                // The node has lost more points, perhaps some that it had just fetched.
                initial_sync = InitialSync::default();
            }
            // The initial sync runs even if anti-entropy is disabled, because the node answers no queries until it is
            // complete.
            match plan_initial_sync((&node, &initial_sync), &state, &live_peers) {
                None => {
                    finish_initial_sync(&node, syncing_round).await;
                    initial_sync = InitialSync::default();
                }
                Some(Ok(plan)) => {
                    let mut peers = live_peers.iter();
                    let was_complete =
                        peers.any(|peer| peer.is_whole && sender_address(peer) == plan.peer);
                    let peer = plan.peer.clone();
                    let succeeded = run_session(&node, plan).await.is_ok();
                    initial_sync.record_attempt(&peer, was_complete, succeeded);
                    if !succeeded {
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
                Some(Err(reason)) if throttle.is_due() => tracing::warn!(
                    "this node lacks points, and cannot fetch them from the other nodes: {reason}"
                ),
                Some(Err(_)) => {}
            }
            continue;
        }
        if !node.config.cluster.anti_entropy_enabled || live_peers.is_empty() {
            continue;
        }
        let wal_ids = member_wal_ids(&node);
        let plan = match best_repair_peer(&state.gaps, &live_peers, wal_ids.as_deref()) {
            Some((peer, closed_gaps)) => SessionPlan {
                peer,
                closed_gaps,
                is_full_sync: false,
            },
            None if last_session_at.elapsed() < interval => continue,
            None => {
                last_session_at = Instant::now();
                peer_index = (peer_index + 1) % live_peers.len();
                let peer = sender_address(&live_peers[peer_index]);
                lost_gaps.update(&state.gaps, wal_ids.as_deref());
                SessionPlan {
                    closed_gaps: lost_gaps.closed_by(&peer, &other_members(&node)),
                    is_full_sync: !lost_gaps.is_empty(),
                    peer,
                }
            }
        };
        let (peer, fetches_everything) = (
            plan.peer.clone(),
            plan.is_full_sync || !plan.closed_gaps.is_empty(),
        );
        match run_session(&node, plan).await {
            Ok(()) if fetches_everything => lost_gaps.record_fetch(&peer),
            Ok(()) => {}
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}

/// The addresses of the other members.
#[must_use]
pub fn other_members(node: &Node) -> Vec<String> {
    let raft = node.raft.view.borrow();
    let members = raft.members.iter();
    let addresses = members.map(|member| member.cluster_addr.clone());
    addresses
        .filter(|address| address != node.address())
        .collect()
}

/// The latest heartbeats of the other live members, except blocked ones.
#[must_use]
pub fn live_members(node: &Node) -> Vec<Introduction> {
    let members = other_members(node);
    let heartbeats = node
        .directory
        .heartbeats_within(node.peer_timeout())
        .into_iter();
    let introductions = heartbeats.map(|heartbeat| heartbeat.introduction);
    introductions
        .filter(|peer| {
            let address = sender_address(peer);
            members.contains(&address) && node.directory.block_reason(&address).is_none()
        })
        .collect()
}

async fn finish_initial_sync(node: &Node, round: u64) {
    if let Err(error) = node.database.set_syncing(false, round).await {
        tracing::warn!(%error, "cannot mark the initial sync as complete in the database");
    }
    refresh_state(node).await;
}

/// Runs a session and closes the gaps that it covers.
async fn run_session(node: &Node, plan: SessionPlan) -> Result<(), ClusterError> {
    let SessionPlan {
        peer,
        closed_gaps,
        is_full_sync,
    } = plan;
    let (peer, has_gaps) = (peer.as_str(), !closed_gaps.is_empty());
    if has_gaps || is_full_sync {
        tracing::info!(
            peer,
            gaps = closed_gaps.len(),
            fills = is_full_sync,
            "fetching missing data"
        );
    }
    let started_at = Instant::now();
    let outcome = RepairSession::run(node, peer, has_gaps || is_full_sync).await;
    let at_ms = node.clock.now_ms();
    node.sessions.record(peer, (started_at, at_ms), &outcome);
    let report = outcome.inspect_err(|error| {
        tracing::warn!(peer, %error, "cannot compare data with a peer; will retry");
    })?;
    if report.differing_ranges > 0 {
        let (rows, elapsed) = (report.rows, started_at.elapsed());
        tracing::info!(peer, rows, took = ?elapsed, "fetched missing data");
    }
    if has_gaps {
        node.database.close_gaps(closed_gaps).await?;
        refresh_state(node).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::v1::Sender;

    fn peer(address: &str, wal_id: u64, is_complete: bool, position: u64) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            log_id: wal_id,
            is_whole: is_complete,
            watermarks: vec![Watermark {
                origin_node: 1,
                log_id: 7,
                position,
            }],
            ..Introduction::default()
        }
    }

    #[test]
    fn gap_is_repaired_from_its_origin_node_or_a_complete_peer() {
        let gap = |wal_id, through| Gap {
            origin_node: 1,
            log_id: wal_id,
            after: 0,
            through,
        };
        let best_peer = |gaps: &[Gap], live_peers: &[Introduction]| {
            best_repair_peer(gaps, live_peers, None)
                .map(|(address, closed)| (address, closed.len()))
        };
        let gaps = [gap(7, 100), gap(8, 5)];
        assert_eq!(best_peer(&[], &[peer("a", 7, true, 0)]), None);
        assert_eq!(
            best_peer(&gaps, &[peer("a", 7, false, 0)]),
            Some(("a".into(), 1))
        );
        assert_eq!(
            best_peer(&gaps, &[peer("b", 9, true, 99)]),
            None,
            "its watermark is too low"
        );
        assert_eq!(
            best_peer(&gaps, &[peer("b", 9, false, 100)]),
            None,
            "it has gaps itself"
        );
        let live_peers = [peer("b", 9, true, 100), peer("c", 8, true, 100)];
        assert_eq!(best_peer(&gaps, &live_peers), Some(("c".into(), 2)));
        // The node that wrote WAL 7 is permanently gone, and no other node has all of it.
        let (complete, incomplete) = (peer("b", 9, true, 99), peer("d", 10, false, 99));
        let source_for_lost_gap = |peer: &Introduction, wal_ids: &[u64]| {
            let choice = best_repair_peer(&gaps[..1], std::slice::from_ref(peer), Some(wal_ids));
            choice.map(|(address, _)| address)
        };
        assert_eq!(source_for_lost_gap(&complete, &[9, 10]), Some("b".into()));
        assert_eq!(
            source_for_lost_gap(&complete, &[9, 7]),
            None,
            "it may come back"
        );
        assert_eq!(source_for_lost_gap(&incomplete, &[9, 10]), None);
    }
}
