//! Checks WAL positions: watermarks never decrease, and no entry is truncated while a peer lacks it.

use std::collections::BTreeMap;

use replicator::hints::HintStore;

use super::super::SimulatedMachine;

/// Checks that watermarks never decrease. Holds the last seen watermark for each receiver catalog id and origin WAL id.
#[derive(Default)]
pub struct WatermarkChecker(BTreeMap<(u64, u64), u64>);

impl WatermarkChecker {
    pub fn check(&mut self, machines: &[SimulatedMachine]) {
        for machine in machines {
            let db_id = machine.model.db_id();
            for ((_, wal_id), position) in &machine.model.disk.lock().watermarks {
                let previous = self.0.entry((db_id, *wal_id)).or_default();
                assert!(
                    position >= previous,
                    "{wal_id:x} went back from {previous} to {position}"
                );
                *previous = *position;
            }
        }
    }
}

/// Checks that every node has stored all entries up to its watermarks. This holds only while replication is the sole
/// source of entries.
pub fn check_stored(machines: &[SimulatedMachine]) {
    for (receiver, origin) in machines
        .iter()
        .flat_map(|receiver| machines.iter().map(move |origin| (receiver, origin)))
    {
        let wal_id = origin.model.wal_id();
        let (watermark, stored_count) = (
            receiver.model.watermark(wal_id),
            receiver.model.stored_positions(wal_id).len() as u64,
        );
        let (receiver_id, origin_id) = (receiver.model.node_id, origin.model.node_id);
        assert_eq!(
            stored_count, watermark,
            "node {receiver_id} lacks entries below its watermark for node {origin_id}"
        );
    }
}

/// Checks that every entry that a database may truncate is either stored on each peer or in the hint log.
pub fn check_acknowledged(machines: &[SimulatedMachine]) {
    for origin in machines {
        let (wal_id, acknowledged) = (origin.model.wal_id(), origin.model.acknowledged());
        let hints = origin.hints.wals().unwrap();
        let hints = hints.iter().find(|hinted| hinted.wal_id.0 == wal_id);
        for peer in machines {
            let is_origin = peer.model.node_id == origin.model.node_id;
            let watermark = peer.model.watermark(wal_id);
            let is_hinted = hints.is_some_and(|hinted| {
                hinted.range.from <= watermark && hinted.range.through >= acknowledged
            });
            assert!(
                is_origin || watermark >= acknowledged || is_hinted,
                "node {} is at {watermark} for node {}, which may truncate up to {acknowledged}; hints: {:?}",
                peer.model.node_id,
                origin.model.node_id,
                hints.map(|hinted| hinted.range),
            );
        }
    }
}
