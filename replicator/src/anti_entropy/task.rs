//! The background task of anti-entropy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use daemon::throttle::WarningThrottle;
use proto::ClusterError;
use proto::limits::MAX_WATERMARKS;
use proto::v1::{CloseGapsRequest, Gap, Introduction, Member, StateResponse, Watermark};
use tokio::time::Instant;

use super::initial_sync::{InitialSync, SyncStep};
use super::lost_files::LostFileRequests;
use super::lost_gaps::{LostGaps, is_lost};
use super::own_gap::{OwnGapRepair, delivered_position};
use super::purge;
use super::session::{RepairSession, SessionKind};
use crate::database_monitor::refresh_state;
use crate::heartbeat::introduction::{local_introduction, sender_address};
use crate::heartbeat::undelivered::{covers, undelivered};
use crate::node::Node;

/// Interval between two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay after a failed session.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The shortest time between two gaps in one WAL. An origin that only peers can reach keeps causing new ones, and each
/// makes two nodes flush.
const GAP_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the gaps that fetching all data from `peer` would close. A gap qualifies if:
///
/// - it is in the peer's own WAL, or
/// - the peer has the entries in the gap, or
/// - the peer is complete and no member has that WAL any more, so the peer has all that is left of it.
///
/// `wal_ids` are the WAL ids of all members, or `None` while some are unknown.
fn gaps_closed_by(peer: &Introduction, gaps: &[Gap], wal_ids: Option<&[u64]>) -> Vec<Watermark> {
    let is_closable = |gap: &&Gap| {
        peer.log_id == gap.log_id || covers(peer, gap) || peer.is_whole && is_lost(gap, wal_ids)
    };
    gaps.iter().filter(is_closable).map(gap_end).collect()
}

fn gap_end(gap: &Gap) -> Watermark {
    Watermark {
        origin_node: gap.origin_node,
        log_id: gap.log_id,
        position: gap.through,
    }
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

/// The ids of the WALs that the other members have, as they last reported: their own, and those whose gap they can
/// fill. Leaves out the members in `except`. `None` until each has sent a heartbeat.
fn member_wal_ids(node: &Node, gaps: &[Gap], except: &BTreeSet<String>) -> Option<Vec<u64>> {
    let members = other_members(node);
    let mut wal_ids = Vec::new();
    for address in members.iter().filter(|address| !except.contains(*address)) {
        let member = node.directory.last_heartbeat(address)?.introduction;
        if member.log_id == 0 {
            // Its database does not respond, and may have anything.
            return None;
        }
        let covered = gaps.iter().filter(|gap| covers(&member, gap));
        wal_ids.extend(covered.map(|gap| gap.log_id).chain([member.log_id]));
    }
    (!members.is_empty()).then_some(wal_ids)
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
    /// The gaps that the session closes, unless the peer turns out to be damaged.
    closed_gaps: Vec<Watermark>,
    kind: SessionKind,
}

impl SessionPlan {
    /// A session that also closes the gaps which the peer can close.
    fn new(node: &Node, peer: &Introduction, gaps: &[Gap], kind: SessionKind) -> Self {
        let wal_ids = member_wal_ids(node, gaps, &BTreeSet::new());
        let closed_gaps = gaps_closed_by(peer, gaps, wal_ids.as_deref());
        Self {
            peer: sender_address(peer),
            kind: if closed_gaps.is_empty() {
                kind
            } else {
                SessionKind::Replacement
            },
            closed_gaps,
        }
    }
}

/// What the task remembers between sessions.
struct SessionScheduler {
    node: Arc<Node>,
    syncing_round: u64,
    initial_sync: InitialSync,
    lost_files: LostFileRequests,
    lost_gaps: LostGaps,
    own_gap: Option<OwnGapRepair>,
    /// The members that have lost files which may have held writes in a gap, until they are whole again.
    damaged_peers: BTreeSet<String>,
    /// When a gap was last opened in each WAL.
    gaps_opened_at: BTreeMap<u64, Instant>,
    last_routine_at: Instant,
    peer_index: usize,
    throttle: WarningThrottle,
}

/// Runs sessions when they are due. Never returns.
pub async fn run(node: Arc<Node>) {
    let mut scheduler = SessionScheduler {
        node,
        syncing_round: 0,
        initial_sync: InitialSync::default(),
        lost_files: LostFileRequests::default(),
        lost_gaps: LostGaps::default(),
        own_gap: None,
        damaged_peers: BTreeSet::new(),
        gaps_opened_at: BTreeMap::new(),
        last_routine_at: Instant::now(),
        peer_index: 0,
        throttle: WarningThrottle::default(),
    };
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        purge::maybe_purge(&scheduler.node).await;
        scheduler.step().await;
    }
}

impl SessionScheduler {
    async fn step(&mut self) {
        let node = self.node.clone();
        let live_peers = live_members(&node);
        self.open_gaps(&live_peers).await;
        let state = node.database_status.state.borrow().clone();
        let Some(mut state) = state.filter(|state| !state.cluster_id.is_empty()) else {
            return;
        };
        let own_gap = state.gaps.iter().position(|gap| gap.log_id == state.log_id);
        let own_gap = own_gap.map(|index| state.gaps.remove(index));

        if std::mem::replace(&mut self.syncing_round, state.syncing_round) != state.syncing_round {
            // The node has lost more points, perhaps some that it had just fetched.
            self.initial_sync = InitialSync::default();
            self.lost_files = LostFileRequests::default();
        }
        for peer in live_peers.iter().filter(|peer| peer.is_whole) {
            self.damaged_peers.remove(&sender_address(peer));
        }
        if state.syncing && !state.lacks_only_files {
            return self.continue_initial_sync(&state, &live_peers).await;
        }
        if !state.gaps.is_empty() && is_only_member(&node) {
            // The last member has everything that is left of the WALs of removed nodes.
            return close_all_gaps(&node, &state.gaps).await;
        }
        let interval = Duration::from_secs(node.config.cluster.anti_entropy_interval_secs);
        if state.syncing
            && let Some(peer) = self.lost_files.next_peer(&live_peers, interval)
        {
            let plan = SessionPlan::new(&node, peer, &state.gaps, SessionKind::Full);
            let succeeded = run_session(&node, &plan).await.is_ok();
            return self.lost_files.record(&plan.peer, succeeded);
        }
        if let Some(gap) = own_gap {
            self.repair_own_gap(gap, &state, &live_peers).await;
        }
        if let Some(plan) = self.plan_repair(&state.gaps, &live_peers, interval)
            && self.repair(&plan).await.is_err()
        {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Runs a session, and closes the lost gaps for which its peer was the last source.
    async fn repair(&mut self, plan: &SessionPlan) -> Result<(), ClusterError> {
        let node = &self.node;
        let damage = run_session(node, plan).await?;
        if plan.kind == SessionKind::Routine {
            return Ok(());
        }
        if !damage.is_empty() {
            self.damaged_peers.insert(plan.peer.clone());
        }

        self.lost_gaps.record_fetch(&plan.peer, &damage);
        let request = self.lost_gaps.closable(&other_members(node));
        if !request.through.is_empty() {
            node.database.close_gaps(request).await?;
            refresh_state(node).await;
        }
        Ok(())
    }

    /// Takes the next step for a gap in this node's own WAL.
    async fn repair_own_gap(
        &mut self,
        gap: Gap,
        state: &StateResponse,
        live_peers: &[Introduction],
    ) {
        let node = &self.node;
        self.own_gap.take_if(|repair| repair.gap != gap);
        let repair = self
            .own_gap
            .get_or_insert_with(|| OwnGapRepair::new(gap, state));

        let sources = repair.sources(live_peers, |address| delivered_position(node, address));
        let step = if is_only_member(node) {
            SyncStep::Finish
        } else {
            repair.fetches.next_step(&other_members(node), &sources)
        };
        match step {
            SyncStep::Finish => close_all_gaps(node, &[gap]).await,
            SyncStep::FetchFrom(peer) => {
                let plan = SessionPlan::new(node, peer, &[], SessionKind::Full);
                let succeeded = run_session(node, &plan).await.is_ok();
                repair
                    .fetches
                    .record_attempt(&plan.peer, peer.is_whole, succeeded);
                if !succeeded {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            SyncStep::Wait(_) => {}
        }
    }

    /// Has the database record the entries that peers have from a silent origin, so that it knows what it lacks.
    async fn open_gaps(&mut self, live_peers: &[Introduction]) {
        let node = &self.node;
        let opened_at = &mut self.gaps_opened_at;
        let local = local_introduction(node);
        // An origin that has not been contacted yet is not known to be silent.
        if local.log_id == 0 || !node.directory.has_contacted_all() {
            return;
        }
        opened_at.retain(|_, time| time.elapsed() < GAP_INTERVAL);
        let mut lacking = undelivered(&local, live_peers);
        lacking.retain(|watermark| !opened_at.contains_key(&watermark.log_id));
        if lacking.is_empty() {
            return;
        }
        lacking.truncate(MAX_WATERMARKS);
        opened_at.extend(lacking.iter().map(|it| (it.log_id, Instant::now())));
        if let Err(error) = node.database.open_gaps(lacking).await {
            tracing::warn!(%error, "cannot record in the database that it lacks writes");
        }
        refresh_state(node).await;
    }

    async fn continue_initial_sync(&mut self, state: &StateResponse, live_peers: &[Introduction]) {
        let node = &self.node;
        let step = if is_only_member(node) {
            SyncStep::Finish
        } else {
            (self.initial_sync).next_step(&other_members(node), live_peers)
        };
        match step {
            SyncStep::Finish => {
                finish_initial_sync(node, self.syncing_round).await;
                self.initial_sync = InitialSync::default();
            }
            SyncStep::FetchFrom(peer) => {
                let plan = SessionPlan::new(node, peer, &state.gaps, SessionKind::Replacement);
                let succeeded = run_session(node, &plan).await.is_ok();
                (self.initial_sync).record_attempt(&plan.peer, peer.is_whole, succeeded);
                if !succeeded {
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
            SyncStep::Wait(reason) if self.throttle.is_due() => tracing::warn!(
                "this node lacks points, and cannot fetch them from the other nodes: {reason}"
            ),
            SyncStep::Wait(_) => {}
        }
    }

    /// The session that closes the most gaps, or else the next routine one if it is due.
    fn plan_repair(
        &mut self,
        gaps: &[Gap],
        live_peers: &[Introduction],
        interval: Duration,
    ) -> Option<SessionPlan> {
        let node = &self.node;
        let members = other_members(node);
        let wal_ids = member_wal_ids(node, gaps, &self.damaged_peers);
        self.lost_gaps.update(gaps, wal_ids.as_deref());
        if let Some((peer, closed_gaps)) = self.choose_source(gaps, live_peers) {
            return Some(SessionPlan {
                peer,
                closed_gaps,
                kind: SessionKind::Replacement,
            });
        }

        let can_close_lost_gaps = !self.lost_gaps.is_empty() && live_peers.len() == members.len();
        let is_due =
            node.config.cluster.anti_entropy_enabled && self.last_routine_at.elapsed() >= interval;
        if live_peers.is_empty() || !is_due && !can_close_lost_gaps {
            return None;
        }
        self.last_routine_at = Instant::now();
        self.peer_index = (self.peer_index + 1) % live_peers.len();
        let peer = sender_address(&live_peers[self.peer_index]);
        Some(SessionPlan {
            closed_gaps: Vec::new(),
            kind: if self.lost_gaps.is_empty() {
                SessionKind::Routine
            } else {
                SessionKind::Replacement
            },
            peer,
        })
    }

    /// An undamaged peer that can close gaps, if possible one that was able to read its data.
    fn choose_source(
        &self,
        gaps: &[Gap],
        live_peers: &[Introduction],
    ) -> Option<(String, Vec<Watermark>)> {
        let wal_ids = member_wal_ids(&self.node, gaps, &BTreeSet::new());
        let mut undamaged = live_peers.to_vec();
        undamaged.retain(|peer| !self.damaged_peers.contains(&sender_address(peer)));
        let mut readable = undamaged.clone();
        readable.retain(|peer| !self.node.sessions.is_unreadable(&sender_address(peer)));

        best_repair_peer(gaps, &readable, wal_ids.as_deref())
            .or_else(|| best_repair_peer(gaps, &undamaged, wal_ids.as_deref()))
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

/// Closes gaps for which no peer has anything more to give.
async fn close_all_gaps(node: &Node, gaps: &[Gap]) {
    if let Err(error) = close_gaps(node, gaps.iter().map(gap_end).collect()).await {
        tracing::warn!(%error, "cannot close gaps in the database");
    }
    refresh_state(node).await;
}

async fn close_gaps(node: &Node, through: Vec<Watermark>) -> Result<(), ClusterError> {
    let request = CloseGapsRequest {
        through,
        damaged_sources: Vec::new(),
    };
    node.database.close_gaps(request).await
}

/// Runs a session and closes the gaps that it covers. If the peer is damaged, returns its reports instead.
async fn run_session(node: &Node, plan: &SessionPlan) -> Result<Vec<Bytes>, ClusterError> {
    let peer = plan.peer.as_str();
    let closed_gaps = &plan.closed_gaps;
    if plan.kind != SessionKind::Routine {
        tracing::info!(peer, gaps = closed_gaps.len(), "fetching missing data");
    }
    let started_at = Instant::now();
    let outcome = RepairSession::run(node, peer, plan.kind).await;
    let at_ms = node.clock.now_ms();
    node.sessions.record(peer, started_at, at_ms, &outcome);
    let report = outcome?;
    if report.differing_ranges > 0 {
        let rows = report.rows;
        let elapsed = started_at.elapsed();
        tracing::info!(peer, rows, took = ?elapsed, "fetched missing data");
    }
    if !closed_gaps.is_empty() && report.damage.is_empty() {
        close_gaps(node, closed_gaps.clone()).await?;
    }
    if plan.kind != SessionKind::Routine {
        refresh_state(node).await;
    }
    Ok(report.damage)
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
