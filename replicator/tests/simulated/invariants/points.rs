//! All nodes have the same points, and these follow from the writes that were acknowledged to clients.

use std::collections::BTreeMap;

use super::super::{Machine, Told};
use crate::common::points::{Place, Written};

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
        .flat_map(|one| machines.iter().map(move |two| (one, two)))
    {
        let (last, log) = (origin.model.disk.lock().last, origin.model.log_id());
        let has = peer.model.watermark(log);
        if origin.model.node_id != peer.model.node_id && has < last {
            let (of, node) = (origin.model.node_id, peer.model.node_id);
            return Some(format!(
                "node {node} has {has} of {last} entries of node {of}"
            ));
        }
    }
    let values = |machine: &Machine| machine.model.disk.lock().points.values.clone();
    let first = values(&machines[0]);
    for machine in &machines[1..] {
        let other = values(machine);
        if other != first {
            let differ = first
                .iter()
                .filter(|(place, written)| other.get(place) != Some(written));
            let (node, differ) = (machine.model.node_id, differ.count());
            return Some(format!("{differ} values of node 1 differ on node {node}"));
        }
    }
    None
}

/// Fails if all nodes lack a value, or show a deleted one.
pub fn check(machines: &[Machine], told: &Told) {
    let deletes = told.witness.deletes.lock();
    let mut best: BTreeMap<Place, Written> = BTreeMap::new();
    let written = told.written.lock();
    let alive = written.iter().filter(|one| {
        let mut deletes = deletes.iter();
        !deletes.any(|delete| delete.hides(one.place, one.written))
    });
    let alive: Vec<_> = alive.collect();
    for one in alive.iter().filter(|one| !one.may_be_lost) {
        let held = best.entry(one.place).or_insert(one.written);
        *held = (*held).max(one.written);
    }
    let disk = machines[0].model.disk.lock();
    for (place, written) in &best {
        let found = disk.points.values.get(place);
        assert!(
            found.is_some_and(|found| found >= written),
            "{place:?} has {found:?} and not {written:?}"
        );
    }
    for (place, found) in &disk.points.values {
        let mut alive = alive.iter();
        let is_known = alive.any(|one| one.place == *place && one.written == *found);
        assert!(
            is_known,
            "nobody has written {found:?} to {place:?}, or it was deleted"
        );
    }
}
