//! A virtual machine is reset to a snapshot of all its disks. In half of the runs, the cluster has meanwhile purged some
//! deletes and compacted its Raft log. No deleted point may return, and no write after the reset may be lost.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use replicator::hints::MemoryHintStore;
use replicator::raft::disk::MemoryDisk;
use replicator::raft::identity::RaftIdentity;
use replicator::raft::log_store::LogStore;
use tokio::sync::watch;

use super::client::ClientHistory;
use super::invariants::wals::WatermarkChecker;
use super::machine::SimulatedMachine;
use super::{ClusterFault, DiskLoss, InjectedBug, NODES, SeededRng, SimulatedCluster, host_name};
use crate::common::database::DatabaseImage;

/// Longer than the interval between two purges.
const PURGE_TIME: Duration = Duration::from_secs(65);

/// All disks of a stopped machine.
struct MachineImage {
    database: DatabaseImage,
    hints: MemoryHintStore,
    raft: MemoryDisk,
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl MachineImage {
    fn new(machine: &SimulatedMachine) -> Self {
        let directory = PathBuf::from(&machine.config.lock().cluster.replicator_dir);
        Self {
            database: machine.model.image(),
            hints: machine.hints.image(),
            raft: machine.raft.image(),
            files: read_files(&directory),
        }
    }

    fn restore(self, machine: &SimulatedMachine) {
        machine.lose_disks(DiskLoss::Replicator);
        machine.model.reset_to(self.database);
        machine.hints.reset_to(self.hints);
        machine.raft.reset_to(self.raft);
        for (path, content) in self.files {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
    }
}

fn read_files(path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    if path.is_file() {
        return vec![(path.to_owned(), std::fs::read(path).unwrap())];
    }
    let entries = std::fs::read_dir(path).into_iter().flatten();
    entries
        .flat_map(|entry| read_files(&entry.unwrap().path()))
        .collect()
}

/// Runs the events of a seed, and returns a summary. Panics if an invariant is broken.
pub fn run(seed: u64, bug: InjectedBug) -> String {
    let rng = SeededRng::new(seed);
    let up_to = |max_ms| Duration::from_millis(rng.below(max_ms));
    let history = ClientHistory {
        field_count: u8::MAX,
        ..ClientHistory::default()
    };
    let mut cluster = SimulatedCluster::with_machines(NODES, history, seed, bug);
    for machine in &cluster.machines {
        machine.config.lock().cluster.raft_snapshot_threshold = 1;
    }
    let (index, history) = (rng.below(NODES as u64) as usize, cluster.history.clone());
    let machine = cluster.machines[index].clone();
    cluster.run_for(Duration::from_secs(8) + up_to(5000));

    cluster.sim.crash(host_name(index));
    let image = MachineImage::new(&machine);
    cluster.sim.bounce(host_name(index));
    cluster.run_for(Duration::from_secs(2) + up_to(8000));
    // A later delete of the same series would hide the points that return.
    history.are_deletes_stopped.store(true, Ordering::Relaxed);
    if seed.is_multiple_of(2) {
        cluster.run_for(PURGE_TIME);
    }
    // A change that only the leader and this node have would not be on a majority of the disks after the reset.
    history.are_changes_paused.store(true, Ordering::Relaxed);
    cluster.run_for(Duration::from_secs(3));

    cluster.sim.crash(host_name(index));
    machine.excuse_own_values(&cluster.machines);
    image.restore(&machine);
    (cluster.has_lost_disk, cluster.watermarks) = (true, WatermarkChecker::default());
    cluster.sim.bounce(host_name(index));
    history.are_changes_paused.store(false, Ordering::Relaxed);
    cluster.inject_passing_faults(&rng);
    let elapsed = cluster.converge();
    format!("{}, equal after {elapsed:?}", cluster.summary())
}

fn is_leader(machine: &SimulatedMachine) -> bool {
    let directory = PathBuf::from(machine.config.lock().cluster.raft_dir());
    let identity = RaftIdentity::load(&directory).unwrap().unwrap();
    let log = LogStore::new(machine.raft.clone(), watch::Sender::new(None));
    let vote = log.vote().unwrap().unwrap();
    vote.is_committed() && vote.leader_id.node_id == identity.raft_id()
}

/// The leader is reset, and gets schema changes while no peer can tell it what it has forgotten. The events are the
/// same for every seed.
pub fn run_with_leader_cut_off(seed: u64) -> String {
    let history = ClientHistory {
        field_count: u8::MAX,
        ..ClientHistory::default()
    };
    let mut cluster = SimulatedCluster::with_machines(NODES, history, seed, InjectedBug::None);
    let history = cluster.history.clone();
    history.are_deletes_stopped.store(true, Ordering::Relaxed);
    cluster.run_for(Duration::from_secs(8));

    let index = cluster.machines.iter().position(is_leader).unwrap();
    let machine = cluster.machines[index].clone();
    let image = MachineImage::new(&machine);
    cluster.run_for(Duration::from_secs(5));
    history.are_changes_paused.store(true, Ordering::Relaxed);
    cluster.run_for(Duration::from_secs(3));

    cluster.inject(&ClusterFault::Isolate(index));
    cluster.sim.crash(host_name(index));
    machine.excuse_own_values(&cluster.machines);
    image.restore(&machine);
    cluster.has_lost_disk = true;
    cluster.watermarks = WatermarkChecker::default();
    cluster.sim.bounce(host_name(index));

    // Only in memory do the peers know how far the leader had come.
    for other in (0..NODES).filter(|other| *other != index) {
        cluster.inject(&ClusterFault::Restart(other));
    }
    history.are_changes_paused.store(false, Ordering::Relaxed);
    history.skips_confirmation.store(true, Ordering::Relaxed);
    cluster.run_for(Duration::from_secs(15));

    let elapsed = cluster.converge();
    format!("{}, equal after {elapsed:?}", cluster.summary())
}
