//! Checks that all nodes apply schema changes in the same order, lose none that was acknowledged to a client, and
//! apply none that was refused.

use std::collections::BTreeSet;

use super::super::{ClientHistory, SimulatedMachine};

/// Checks that no two nodes have changes in different orders.
pub fn check_order(machines: &[SimulatedMachine]) {
    let changes = machines.iter().map(|machine| machine.model.changes());
    let changes: Vec<Vec<String>> = changes.collect();
    let longest = changes.iter().max_by_key(|changes| changes.len());
    let longest = longest.unwrap();
    for (index, node_changes) in changes.iter().enumerate() {
        assert_eq!(
            node_changes[..],
            longest[..node_changes.len()],
            "node {}",
            index + 1
        );
    }
}

/// Checks that no node has applied a change whose client was told that it has failed.
pub fn check_refused(machines: &[SimulatedMachine], history: &ClientHistory) {
    let refused = history.refused_changes.lock();
    for machine in machines {
        for change in &machine.model.disk.lock().changes {
            assert!(
                !refused.contains(change),
                "node {} has applied {change}, which was refused",
                machine.model.node_id
            );
        }
    }
}

/// A difference between the nodes, if there is one.
pub fn find_difference(machines: &[SimulatedMachine], history: &ClientHistory) -> Option<String> {
    check_refused(machines, history);

    let changes = machines.iter().map(|machine| machine.model.changes());
    let changes: Vec<Vec<String>> = changes.collect();
    let applied: BTreeSet<&String> = changes[0].iter().collect();
    assert_eq!(applied.len(), changes[0].len(), "each change once");
    let acknowledged = history.changes.lock();
    let lost: Vec<&String> = acknowledged
        .iter()
        .filter(|name| !applied.contains(name))
        .collect();
    let is_equal = changes.iter().all(|other| *other == changes[0]);
    (!is_equal || !lost.is_empty()).then(|| {
        let counts: Vec<usize> = changes.iter().map(Vec::len).collect();
        format!("changes: {counts:?}; node 1 lacks {lost:?}")
    })
}
