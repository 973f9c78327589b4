//! Checks that all nodes have the same points, and that these match the writes that were acknowledged to clients.

use std::collections::BTreeMap;

use super::super::{ClientHistory, SimulatedMachine};
use crate::common::points::{PointKey, VersionedValue};

/// A difference between the nodes, if there is one.
pub fn find_difference(machines: &[SimulatedMachine]) -> Option<String> {
    for machine in machines {
        let disk = machine.model.disk.lock();
        let node_id = machine.model.node_id;
        if disk.is_syncing || !disk.gaps.is_empty() {
            return Some(format!("node {node_id} is incomplete: {:?}", disk.gaps));
        }
        if !disk.losses.lost.is_empty() {
            return Some(format!("node {node_id} has lost {:?}", disk.losses.lost));
        }
    }
    for (origin, peer) in machines
        .iter()
        .flat_map(|origin| machines.iter().map(move |peer| (origin, peer)))
    {
        let (last_position, wal_id) = (
            origin.model.disk.lock().last_position,
            origin.model.wal_id(),
        );
        let watermark = peer.model.watermark(wal_id);
        if origin.model.node_id != peer.model.node_id && watermark < last_position {
            let (origin_id, peer_id) = (origin.model.node_id, peer.model.node_id);
            return Some(format!(
                "node {peer_id} has {watermark} of {last_position} entries of node {origin_id}"
            ));
        }
    }
    let values = |machine: &SimulatedMachine| machine.model.disk.lock().points.values.clone();
    let first = values(&machines[0]);
    for machine in &machines[1..] {
        let other = values(machine);
        if other != first {
            let differing = first
                .iter()
                .filter(|(key, value)| other.get(key) != Some(value));
            let (node_id, differing_count) = (machine.model.node_id, differing.count());
            return Some(format!(
                "{differing_count} values of node 1 differ on node {node_id}"
            ));
        }
    }
    None
}

/// Panics if the converged nodes lack an acknowledged value or have a deleted one.
pub fn check(machines: &[SimulatedMachine], history: &ClientHistory) {
    let deletes = history.observer.deletes.lock();
    let mut winners: BTreeMap<PointKey, VersionedValue> = BTreeMap::new();
    let writes = history.writes.lock();
    let surviving_writes = writes.iter().filter(|write| {
        let mut deletes = deletes.iter();
        !deletes.any(|delete| delete.hides(write.key, write.value))
    });
    let surviving_writes: Vec<_> = surviving_writes.collect();
    for write in surviving_writes.iter().filter(|write| !write.may_be_lost) {
        let winner = winners.entry(write.key).or_insert(write.value);
        *winner = (*winner).max(write.value);
    }
    let disk = machines[0].model.disk.lock();
    for (key, expected) in &winners {
        let actual = disk.points.values.get(key);
        assert!(
            actual.is_some_and(|actual| actual >= expected),
            "{key:?} has {actual:?} and not {expected:?}"
        );
    }
    for (key, actual) in &disk.points.values {
        let mut surviving_writes = surviving_writes.iter();
        let was_written = surviving_writes.any(|write| write.key == *key && write.value == *actual);
        assert!(
            was_written,
            "nobody has written {actual:?} to {key:?}, or it was deleted"
        );
    }
}
