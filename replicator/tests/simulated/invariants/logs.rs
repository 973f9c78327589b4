//! Checks the positions of WALs: no watermark goes back, and no entry is truncated that a peer lacks.

use std::collections::BTreeMap;

use replicator::hints::HintStore;

use super::super::Machine;

/// The last seen watermarks, by the receiver's catalog and the origin's WAL.
#[derive(Default)]
pub struct Watermarks(BTreeMap<(u64, u64), u64>);

impl Watermarks {
    pub fn check(&mut self, machines: &[Machine]) {
        for machine in machines {
            let of = machine.model.db_id();
            for ((_, log), position) in &machine.model.disk.lock().watermarks {
                let seen = self.0.entry((of, *log)).or_default();
                assert!(
                    position >= seen,
                    "{log:x} went back from {seen} to {position}"
                );
                *seen = *position;
            }
        }
    }
}

/// Checks that every node has stored all entries up to its watermarks. This holds only while nothing else brings
/// entries.
pub fn check_stored(machines: &[Machine]) {
    for (one, other) in machines
        .iter()
        .flat_map(|one| machines.iter().map(move |two| (one, two)))
    {
        let log = other.model.log_id();
        let (through, stored) = (one.model.watermark(log), one.model.stored(log).len() as u64);
        let (node, of) = (one.model.node_id, other.model.node_id);
        assert_eq!(
            stored, through,
            "node {node} lacks entries below its watermark for node {of}"
        );
    }
}

/// Checks that every entry that a database may truncate is at each peer or in the hint log.
pub fn check_acknowledged(machines: &[Machine]) {
    for origin in machines {
        let (log, acknowledged) = (origin.model.log_id(), origin.model.acknowledged());
        let hints = origin.hints.logs().unwrap();
        let hints = hints.iter().find(|held| held.log.0 == log);
        for peer in machines {
            let own = peer.model.node_id == origin.model.node_id;
            let through = peer.model.watermark(log);
            let is_hinted = hints.is_some_and(|held| {
                held.range.from <= through && held.range.through >= acknowledged
            });
            assert!(
                own || through >= acknowledged || is_hinted,
                "node {} is at {through} for node {}, which may truncate up to {acknowledged}; hints: {:?}",
                peer.model.node_id,
                origin.model.node_id,
                hints.map(|held| held.range),
            );
        }
    }
}
