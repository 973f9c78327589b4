//! A node loses a recent file together with its WAL, its hints or both. Its peers may lack some of the file's values.
//! They must keep answering, the node must heal, and every value that is gone must have a warning.

use std::sync::atomic::Ordering;
use std::time::Duration;

use proto::member::Duty;

use super::client::ClientHistory;
use super::invariants::wals::WatermarkChecker;
use super::machine::SimulatedMachine;
use super::{ClusterFault, InjectedBug, NODES, SeededRng, SimulatedCluster, host_name};
use crate::common::points::{PointKey, VersionedValue};

/// Runs the events of a seed, and returns a summary. Panics if an invariant is broken.
pub fn run(seed: u64, bug: InjectedBug) -> String {
    let rng = SeededRng::new(seed);
    let up_to = |max_ms| Duration::from_millis(rng.below(max_ms));
    let history = ClientHistory {
        field_count: u8::MAX,
        ..ClientHistory::default()
    };
    let mut cluster = SimulatedCluster::with_machines(NODES, history, seed, bug);
    let index = rng.below(NODES as u64) as usize;
    let machine = cluster.machines[index].clone();
    cluster.run_for(Duration::from_secs(8) + up_to(4000));

    // A later delete of the same series would hide the values that are lost.
    (cluster.history.are_deletes_stopped).store(true, Ordering::Relaxed);
    let file_start = machine.model.next_version();
    cluster.run_for(up_to(2000));
    match rng.below(3) {
        0 => cluster.inject(&ClusterFault::Isolate(index)),
        1 => cluster.inject(&ClusterFault::Partition(index, (index + 1) % NODES)),
        _ => {}
    }
    cluster.run_for(Duration::from_secs(1) + up_to(12_000));

    cluster.sim.crash(host_name(index));
    let lost = machine.model.disk.lock().lose_file(file_start);
    excuse_only_copies(&cluster, &lost);
    machine.model.truncate(machine.model.acknowledged());
    if seed % 3 != 1 {
        machine.model.lose_wal();
    }
    if !seed.is_multiple_of(3) {
        machine.hints.wipe();
    }
    cluster.has_lost_disk = true;
    cluster.watermarks = WatermarkChecker::default();
    cluster.damaged_node = Some(index);
    cluster.sim.bounce(host_name(index));

    cluster.inject_passing_faults(&rng);
    let elapsed = cluster.converge();
    let gone = check_warnings(&cluster);
    format!(
        "{} values lost, {gone} for good, equal after {elapsed:?}",
        lost.len()
    )
}

/// Notes that the lost values which no other node has may be gone.
fn excuse_only_copies(cluster: &SimulatedCluster, lost: &[(PointKey, VersionedValue)]) {
    for write in cluster.history.writes.lock().iter_mut() {
        let has_value = |machine: &SimulatedMachine| {
            machine.model.disk.lock().points.values.get(&write.key) >= Some(&write.value)
        };
        write.may_be_lost |= lost.iter().any(|(key, _)| *key == write.key)
            && !cluster.machines.iter().any(has_value);
    }
}

/// Panics unless each value that is gone has a warning on all nodes. Returns their number.
fn check_warnings(cluster: &SimulatedCluster) -> usize {
    let deletes = cluster.history.observer.deletes.lock();
    let values = cluster.machines[0].model.disk.lock().points.values.clone();
    let mut gone = cluster.history.writes.lock().clone();
    gone.retain(|write| {
        values.get(&write.key) < Some(&write.value)
            && !deletes
                .iter()
                .any(|delete| delete.hides(write.key, write.value))
    });

    for machine in &cluster.machines {
        let losses = machine.model.disk.lock().losses.clone();
        let node_id = machine.model.node_id;
        for write in &gone {
            assert!(
                losses.has_warning_for(write.key, write.value),
                "node {node_id} has no warning for {write:?}"
            );
        }
    }
    gone.len()
}

/// Panics if a node other than the damaged one would refuse a query.
pub fn check_others_answer(machines: &[SimulatedMachine], damaged_node: usize) {
    for (index, machine) in machines.iter().enumerate() {
        let answers = machine.model.member_state().allows(Duty::ReadPoints)
            && machine.model.disk.lock().losses.lost.is_empty();
        assert!(
            answers || index == damaged_node,
            "intact node {} refuses queries",
            index + 1
        );
    }
}
