//! All nodes have the same points, and they match the writes that were acknowledged to clients.

use std::collections::BTreeMap;

use super::super::{History, Machine};
use crate::common::points::{PointKey, VersionedValue};

/// A difference between the nodes, if there is one.
pub fn difference(machines: &[Machine]) -> Option<String> {
    for machine in machines {
        let disk = machine.model.disk.lock();
        let node = machine.model.node_id;
        if disk.is_syncing || !disk.gaps.is_empty() {
            return Some(format!("node {node} is incomplete: {:?}", disk.gaps));
        }
    }
    for (origin, peer) in machines
        .iter()
        .flat_map(|origin| machines.iter().map(move |peer| (origin, peer)))
    {
        let (last, wal_id) = (
            origin.model.disk.lock().last_position,
            origin.model.wal_id(),
        );
        let watermark = peer.model.watermark(wal_id);
        if origin.model.node_id != peer.model.node_id && watermark < last {
            let (origin_id, node) = (origin.model.node_id, peer.model.node_id);
            return Some(format!(
                "node {node} has {watermark} of {last} entries of node {origin_id}"
            ));
        }
    }
    let values = |machine: &Machine| machine.model.disk.lock().points.values.clone();
    let first = values(&machines[0]);
    for machine in &machines[1..] {
        let other = values(machine);
        if other != first {
            let differing = first
                .iter()
                .filter(|(key, value)| other.get(key) != Some(value));
            let (node, differing_count) = (machine.model.node_id, differing.count());
            return Some(format!(
                "{differing_count} values of node 1 differ on node {node}"
            ));
        }
    }
    None
}

/// Panics if the converged nodes lack an acknowledged value or have a deleted one.
pub fn check(machines: &[Machine], history: &History) {
    let deletes = history.observer.deletes.lock();
    let mut winners: BTreeMap<PointKey, VersionedValue> = BTreeMap::new();
    let writes = history.writes.lock();
    let surviving = writes.iter().filter(|write| {
        let mut deletes = deletes.iter();
        !deletes.any(|delete| delete.hides(write.key, write.value))
    });
    let surviving: Vec<_> = surviving.collect();
    for write in surviving.iter().filter(|write| !write.may_be_lost) {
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
        let mut surviving = surviving.iter();
        let was_written = surviving.any(|write| write.key == *key && write.value == *actual);
        assert!(
            was_written,
            "nobody has written {actual:?} to {key:?}, or it was deleted"
        );
    }
}
