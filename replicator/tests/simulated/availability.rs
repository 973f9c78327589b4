//! A healthy majority must make progress while one node's fault lasts. The other scenarios heal the network before they
//! expect progress, so they cannot notice a cluster that stands still.

use std::sync::atomic::Ordering;
use std::time::Duration;

use replicator::raft::RaftView;

use super::network::Ports;
use super::{CHECK_INTERVAL, ClusterFault, SimulatedCluster};

/// Enough to form a cluster, and to give it a database.
const STARTING_TIME: Duration = Duration::from_secs(15);
/// Enough for the changes that are under way to reach all nodes.
const PAUSING_TIME: Duration = Duration::from_secs(2);
/// The time that the healthy nodes have to notice a fault, and to elect one of themselves.
const SETTLING_TIME: Duration = Duration::from_secs(60);
/// The time for which they must then work without interruption.
const WATCHING_TIME: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Leader,
    Follower,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeFault {
    Isolated,
    IncomingRefused(Ports),
    OutgoingRefused(Ports),
    DatabasePortRefusedBothWays,
    DatabaseStopped,
    ReplicatorStopped,
}

const FAULTS: [NodeFault; 8] = [
    NodeFault::Isolated,
    NodeFault::IncomingRefused(Ports::Both),
    NodeFault::IncomingRefused(Ports::Replicator),
    NodeFault::OutgoingRefused(Ports::Both),
    NodeFault::OutgoingRefused(Ports::Database),
    NodeFault::DatabasePortRefusedBothWays,
    NodeFault::DatabaseStopped,
    NodeFault::ReplicatorStopped,
];

/// One combination of a cluster and a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Row {
    pub members: usize,
    /// The role of the faulty node when the fault begins.
    pub role: Role,
    pub fault: NodeFault,
    /// A follower that gets no more entries can win an election only while no schema change is made.
    pub are_changes_paused: bool,
}

impl Row {
    pub const COUNT: u64 = 64;

    /// Any [`Row::COUNT`] consecutive seeds select all rows.
    pub fn of_seed(seed: u64) -> Self {
        let index = (seed % Self::COUNT) as usize;
        Self {
            fault: FAULTS[index % 8],
            role: [Role::Leader, Role::Follower][index / 8 % 2],
            are_changes_paused: index / 16 % 2 == 1,
            members: [3, 5][index / 32],
        }
    }
}

/// Runs the seed's row, and returns a summary. Panics if the healthy nodes stand still.
pub fn run(seed: u64) -> String {
    let row = Row::of_seed(seed);
    eprintln!("{row:?}");
    let mut cluster = SimulatedCluster::with_members(row.members, seed);
    cluster.run_for(STARTING_TIME);
    pause_changes(&cluster, row.are_changes_paused);
    cluster.run_for(PAUSING_TIME);

    let leader = find_leader(&cluster);
    let faulty = match row.role {
        Role::Leader => leader,
        Role::Follower => (leader + 1 + seed as usize % (row.members - 1)) % row.members,
    };
    inject(&mut cluster, faulty, row.fault);
    cluster.run_for(SETTLING_TIME);

    let healthy: Vec<usize> = (0..row.members).filter(|index| *index != faulty).collect();
    assert_progress_of(&mut cluster, &healthy);

    let faulty_address = cluster.machines[faulty].listed().cluster_addr;
    for index in healthy {
        let accused = half_alive(&cluster, index);
        assert!(
            accused.iter().all(|address| *address == faulty_address),
            "a healthy member counts as half alive: {accused:?}"
        );
    }

    cluster.machines[faulty].runs_database.send_replace(true);
    cluster.machines[faulty].runs_replicator.send_replace(true);
    cluster.converge();
    format!("{row:?}: {}", cluster.summary())
}

/// A fault for which no single member is to blame.
#[derive(Debug, Clone, Copy)]
enum Control {
    DatabasePortRefusedEverywhere,
    LinkBetweenFollowersCut,
    /// Only the leader takes writes, so the followers have nothing to deliver to each other.
    FollowersWithFullDisks,
}

/// Runs the seed's control, and returns a summary. Panics if any node takes a member for half alive.
pub fn run_control(seed: u64) -> String {
    let control = [
        Control::DatabasePortRefusedEverywhere,
        Control::LinkBetweenFollowersCut,
        Control::FollowersWithFullDisks,
    ][seed as usize % 3];
    let mut cluster = SimulatedCluster::with_members(3, seed);
    cluster.run_for(STARTING_TIME);

    let leader = find_leader(&cluster);
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    match control {
        Control::DatabasePortRefusedEverywhere => {
            for index in 0..3 {
                cluster.inject(&ClusterFault::RefuseIncoming(index, Ports::Database));
            }
        }
        Control::LinkBetweenFollowersCut => {
            cluster.inject(&ClusterFault::Partition(followers[0], followers[1]));
        }
        Control::FollowersWithFullDisks => {
            // The followers deliver their last writes to each other first.
            cluster.stop_clients();
            cluster.run_for(PAUSING_TIME);
            set_reject_status(&cluster, &followers, 503);
            cluster.history.is_stopped.store(false, Ordering::Relaxed);
        }
    }

    let end = cluster.elapsed() + WATCHING_TIME;
    while cluster.elapsed() < end {
        cluster.run_for(CHECK_INTERVAL);
        for index in 0..3 {
            assert_eq!(half_alive(&cluster, index), [""; 0], "{control:?}");
        }
    }

    set_reject_status(&cluster, &followers, 0);
    cluster.converge();
    format!("{control:?}: {}", cluster.summary())
}

fn set_reject_status(cluster: &SimulatedCluster, indexes: &[usize], status: u16) {
    for index in indexes {
        let reject_status = &cluster.machines[*index].model.reject_status;
        reject_status.store(status, Ordering::Relaxed);
    }
}

/// The members that a node takes for half alive.
fn half_alive(cluster: &SimulatedCluster, index: usize) -> Vec<String> {
    let node = cluster.machines[index].node();
    node.half_alive.lock().iter().cloned().collect()
}

fn pause_changes(cluster: &SimulatedCluster, are_paused: bool) {
    let are_changes_paused = &cluster.history.are_changes_paused;
    are_changes_paused.store(are_paused, Ordering::Relaxed);
}

fn raft_view(cluster: &SimulatedCluster, index: usize) -> RaftView {
    cluster.machines[index].node().raft.view.borrow().clone()
}

fn find_leader(cluster: &SimulatedCluster) -> usize {
    (0..cluster.machines.len())
        .find(|index| raft_view(cluster, *index).is_leader)
        .expect("a cluster without a fault has a leader")
}

/// The clients go on writing to the faulty node, as long as its database runs.
fn inject(cluster: &mut SimulatedCluster, index: usize, fault: NodeFault) {
    match fault {
        NodeFault::Isolated => cluster.inject(&ClusterFault::Isolate(index)),
        NodeFault::IncomingRefused(ports) => {
            cluster.inject(&ClusterFault::RefuseIncoming(index, ports));
        }
        NodeFault::OutgoingRefused(ports) => {
            cluster.inject(&ClusterFault::RefuseOutgoing(index, ports));
        }
        NodeFault::DatabasePortRefusedBothWays => {
            cluster.inject(&ClusterFault::RefuseIncoming(index, Ports::Database));
            cluster.inject(&ClusterFault::RefuseOutgoing(index, Ports::Database));
        }
        NodeFault::DatabaseStopped => {
            cluster.machines[index].runs_database.send_replace(false);
        }
        NodeFault::ReplicatorStopped => {
            cluster.machines[index].runs_replicator.send_replace(false);
        }
    }
}

/// Checks that one of these nodes leads them and may run jobs all the time, and that each of them changes the schema.
fn assert_progress_of(cluster: &mut SimulatedCluster, healthy: &[usize]) {
    let history = cluster.history.clone();
    history.changing_nodes.lock().clear();
    pause_changes(cluster, false);

    let first_view = raft_view(cluster, healthy[0]);
    let leader = *healthy
        .iter()
        .find(|index| raft_view(cluster, **index).raft_id == first_view.leader)
        .expect("no healthy node leads");

    let end = cluster.elapsed() + WATCHING_TIME;
    while cluster.elapsed() < end {
        for index in healthy {
            let view = raft_view(cluster, *index);
            assert_eq!(
                (view.leader, view.term),
                (first_view.leader, first_view.term),
                "the healthy nodes do not keep their leader"
            );
        }
        assert!(
            raft_view(cluster, leader).lease_ms > 0,
            "the leader may run no jobs"
        );
        cluster.run_for(CHECK_INTERVAL);
    }

    for index in healthy {
        let node_id = cluster.machines[*index].model.node_id;
        assert!(
            history.changing_nodes.lock().contains(&node_id),
            "no schema change succeeds on node {node_id}"
        );
    }
}
