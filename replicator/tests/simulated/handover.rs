//! Leaders that hand over while changes are on their way to the other nodes. Random faults seldom meet that moment.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message;
use proto::v1::change::Kind;
use proto::v1::{Change, SetMembers};
use replicator::cluster::members::handover::hand_over;
use replicator::node::Node;
use replicator::raft::types::Proposal;
use replicator::schema::propose::new_request_id;
use tokio::time::{sleep, timeout};

use super::machine::SimulatedMachine;
use super::{ClusterFault, SeededRng, SimulatedCluster};

/// Enough to elect a leader, or for a handover and all changes that have met it.
const ROUND_DURATION: Duration = Duration::from_secs(15);
const CHANGES_PER_HANDOVER: u32 = 6;
const CHANGE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandoverKind {
    /// It must be over within the three seconds that a stop waits.
    Quick,
    /// The candidate needs the votes of followers, whose leases must expire first. The old leader must not win instead.
    Patient,
    /// It is given up while it holds proposals.
    Cancelled,
    /// Entries that no handover holds, like those of a change of members, defeat the first candidate.
    Defeated,
    /// It begins before the changes, so that a voter which has just become silent still has the last entry.
    Early,
}

#[derive(Default)]
pub struct HandoverHistory {
    due: Mutex<Option<HandoverKind>>,
    /// The id of the node that has handed over last.
    last_leader: AtomicU64,
    /// The node's id and the error of each failed change.
    pub failed_changes: Mutex<Vec<(u32, String)>>,
}

impl HandoverHistory {
    /// The handover that this node is to make now.
    pub fn take_due(&self, node: &Node) -> Option<HandoverKind> {
        self.due
            .lock()
            .take_if(|_| node.raft.view.borrow().is_leader)
    }
}

impl SimulatedMachine {
    pub(super) async fn hand_over_amid_changes(&self, node: &Arc<Node>, kind: HandoverKind) {
        let changes: Vec<_> = (0..CHANGES_PER_HANDOVER)
            .map(|number| {
                let machine = self.clone();
                let node = node.clone();
                tokio::spawn(async move {
                    sleep(CHANGE_INTERVAL * number).await;
                    machine.create_database(&node, true).await;
                })
            })
            .collect();
        if kind != HandoverKind::Early {
            let longest_delay_ms = (CHANGE_INTERVAL * CHANGES_PER_HANDOVER).as_millis() as u64;
            sleep(Duration::from_millis(self.rng.below(longest_delay_ms))).await;
        }

        match kind {
            HandoverKind::Quick => {
                let handover = timeout(Duration::from_secs(3), hand_over(node)).await;
                assert!(handover.is_ok(), "no other node has taken over in time");
            }
            HandoverKind::Patient => {
                let mut views = node.raft.view.subscribe();
                let term = views.borrow().term;
                let leads_again = views.wait_for(|view| view.is_leader && view.term > term);
                tokio::select! {
                    () = hand_over(node) => assert!(!node.raft.view.borrow().is_leader),
                    _ = async { drop(leads_again.await) } => panic!("the old leader has won"),
                }
            }
            HandoverKind::Early => {
                tokio::select! {
                    () = hand_over(node) => assert!(!node.raft.view.borrow().is_leader),
                    () = wait_past_new_leader(node) => panic!("the handover has outlasted the election"),
                }
            }
            HandoverKind::Cancelled => drop(timeout(CHANGE_INTERVAL / 2, hand_over(node)).await),
            HandoverKind::Defeated => {
                tokio::join!(hand_over(node), append_once_the_candidate_is_asked(node));
            }
        }

        for change in changes {
            change.await.unwrap();
        }
        let handovers = &self.history.handovers;
        handovers
            .last_leader
            .store(self.model.node_id.into(), Ordering::Relaxed);
    }
}

/// Returns a moment after another node has become the leader.
async fn wait_past_new_leader(node: &Node) {
    let mut views = node.raft.view.subscribe();
    let new_leader = views.wait_for(|view| !view.is_leader && view.leader != 0);
    drop(new_leader.await);
    sleep(Duration::from_millis(10)).await;
}

/// The leader asks its candidate at the moment at which that has the last entry.
async fn append_once_the_candidate_is_asked(node: &Node) {
    let raft = node.raft.handle.borrow().clone().unwrap();
    let mut metrics = raft.metrics();
    let is_replicated = metrics.wait_for(|metrics| {
        let mut matched = metrics.replication.iter().flatten();
        matched.all(|(_, log_id)| log_id.map(|log_id| log_id.index) == metrics.last_log_index)
    });
    drop(is_replicated.await);
    sleep(Duration::from_millis(20)).await;

    let change = Change {
        pins: Vec::new(),
        kind: Some(Kind::SetMembers(SetMembers::default())),
    };
    let proposal = Proposal {
        request_id: new_request_id(node),
        version: 0,
        change: change.encode_to_vec(),
    };
    drop(raft.client_write_ff(proposal).await);
}

/// Returns a summary. Panics if a change fails although its node reaches a majority.
pub fn run(seed: u64) -> String {
    let rng = SeededRng::new(seed);
    let count = 2 + seed as usize % 4;
    let mut cluster = start_distant_cluster(count, seed, &rng);

    // Among up to three voters, the old leader's own vote is enough for the candidate.
    let plain = if count <= 3 {
        HandoverKind::Quick
    } else {
        HandoverKind::Patient
    };
    run_round(&mut cluster, plain, None);
    run_round(&mut cluster, HandoverKind::Cancelled, None);
    if count <= 3 {
        run_round(&mut cluster, HandoverKind::Defeated, None);
    }
    run_round(&mut cluster, plain, None);

    if count > 2 {
        // The node that has just handed over is a follower, and its last heartbeat makes it look alive.
        let handovers = &cluster.history.handovers;
        let node_id = handovers.last_leader.load(Ordering::Relaxed);
        cluster.inject(&ClusterFault::Isolate(node_id as usize - 1));
        let kind = if (seed / 4).is_multiple_of(2) {
            plain
        } else {
            HandoverKind::Early
        };
        run_round(&mut cluster, kind, Some(node_id as u32));
    }

    cluster.converge();
    cluster.summary()
}

fn start_distant_cluster(count: usize, seed: u64, rng: &SeededRng) -> SimulatedCluster {
    let mut cluster = SimulatedCluster::with_members(count, seed);
    cluster.run_for(ROUND_DURATION);

    for a in 0..count {
        for b in 0..a {
            let latency = Duration::from_millis(50 + rng.below(100));
            cluster.inject(&ClusterFault::SlowLink(a, b, latency));
        }
    }
    cluster.history.handovers.failed_changes.lock().clear();
    cluster
}

fn run_round(cluster: &mut SimulatedCluster, kind: HandoverKind, isolated_id: Option<u32>) {
    let history = cluster.history.clone();
    let handovers = &history.handovers;
    handovers.last_leader.store(0, Ordering::Relaxed);
    *handovers.due.lock() = Some(kind);

    cluster.run_for(ROUND_DURATION);

    assert_ne!(handovers.last_leader.load(Ordering::Relaxed), 0, "{kind:?}");
    let mut failures = handovers.failed_changes.lock().clone();
    failures.retain(|(node_id, _)| Some(*node_id) != isolated_id);
    assert_eq!(failures, [], "{kind:?}");
}
