//! Tests replication of one node's WAL entries to another. Whatever the order of requests, each entry is stored once,
//! and the watermark never passes an entry that is neither stored nor in a gap.

use std::path::Path;

use bytes::Bytes;
use proptest::prelude::*;
use storage::{
    Engine, EngineConfig, FileLayout, ReplicateRequest, ReplicateResult, ReplicationConfig,
    StorageError, Version, WalGap, WriteOrigin,
};

use crate::change_helpers::ApplyChanges;
use crate::common::{batch, block_on, float, open, visible_values, write, write_from};

fn open_node(directory: &Path, node: u64) -> Engine {
    open(directory, |config: &mut EngineConfig| {
        config.node_id = node;
        config.replication = Some(ReplicationConfig {
            ring_bytes_max: 600,
            ..ReplicationConfig::default()
        });
        config.layout = FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        };
    })
}

/// All locally written entries above a position, read in small batches.
fn local_entries(engine: &Engine, mut after: u64) -> Vec<(u64, Bytes)> {
    let mut entries = Vec::new();
    loop {
        let chunk = engine.local_entries(after, 400).unwrap();
        assert_eq!(chunk.gap, None);
        if chunk.through == after {
            return entries;
        }
        after = chunk.through;
        entries.extend(chunk.entries);
    }
}

fn write_point(engine: &Engine, time: i64) {
    write(
        engine,
        batch("m", &[("a", time, &[("v", float(time as f64))])]),
    );
}

fn replicate_request(sender: &Engine, after: u64, through: u64, has_gap: bool) -> ReplicateRequest {
    let entries = local_entries(sender, 0);
    let in_range = entries
        .into_iter()
        .filter(|(position, _)| *position > after && *position <= through);
    ReplicateRequest {
        node: 1,
        wal_id: sender.identity().wal_id,
        after,
        through,
        gap: has_gap,
        entries: in_range.collect(),
    }
}

fn stored_watermark(outcome: storage::Result<ReplicateResult>) -> u64 {
    match outcome.unwrap() {
        ReplicateResult::Stored { watermark, .. } => watermark,
        ReplicateResult::Behind { .. } => panic!("entries are missing"),
    }
}

/// A point whose only field is named `time` is not stored. Only a standalone node registers its series, since peers
/// would not learn of it.
#[test]
fn point_without_fields_creates_a_series_only_on_a_standalone_node() {
    for (in_cluster, expected) in [(false, 1), (true, 0)] {
        let directory = tempfile::tempdir().unwrap();
        let engine = if in_cluster {
            open_node(directory.path(), 1)
        } else {
            open(directory.path(), |_| {})
        };
        let mut fieldless = batch("m", &[("a", 1, &[("v", float(1.0))])]);
        for table in &mut fieldless.tables {
            table.times.clear();
            table.series_indexes.clear();
            table.fields.clear();
        }
        write(&engine, fieldless);
        assert_eq!(engine.status().content_stats.unwrap().series, expected);
    }
}

#[test]
fn local_entries_include_only_client_writes_before_and_after_restart() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    for time in 1..=10 {
        write_point(&engine, time);
        let origin = WriteOrigin::Replicated {
            node: 2,
            version: Version(u64::MAX >> 1),
        };
        let other = batch("m", &[("b", time, &[("v", float(0.0))])]);
        write_from(&engine, other, origin).unwrap();
    }
    let positions = |entries: Vec<(u64, Bytes)>| -> Vec<u64> {
        entries.into_iter().map(|(position, _)| position).collect()
    };
    let expected: Vec<u64> = (1..=19).step_by(2).collect();
    assert_eq!(positions(local_entries(&engine, 0)), expected);
    assert_eq!(positions(local_entries(&engine, 16)), [17, 19]);
    drop(engine);
    let engine = open_node(directory.path(), 1);
    assert_eq!(
        positions(local_entries(&engine, 0)),
        expected,
        "after a restart"
    );
    assert_eq!(engine.local_entries(20, 10).unwrap().through, 20);
}

#[test]
fn wal_retains_unacknowledged_entries() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    write_point(&engine, 1);
    write_point(&engine, 2);
    engine.flush().unwrap();
    assert_eq!(engine.positions().truncated, 0);
    drop(engine);
    let engine = open_node(directory.path(), 1);
    assert_eq!(local_entries(&engine, 0).len(), 2);
    assert_eq!(
        visible_values(&engine, "m").len(),
        2,
        "no point is duplicated"
    );
    engine.acknowledge(1).unwrap();
    assert_eq!(engine.positions().truncated, 0);
    engine.acknowledge(7).unwrap();
    let positions = engine.positions();
    assert_eq!((positions.truncated, positions.flushed), (2, 2));
    assert_eq!(engine.replication_position().acknowledged, 2);
}

#[test]
fn entries_beyond_the_wal_size_limit_are_reported_as_a_gap() {
    let directory = tempfile::tempdir().unwrap();
    let open_small = |node| {
        open(directory.path(), |config| {
            config.node_id = node;
            config.replication = Some(ReplicationConfig {
                retain_bytes_max: 0,
                ring_bytes_max: 1,
                ..ReplicationConfig::default()
            });
        })
    };
    let engine = open_small(1);
    // A segment ends at 32 MiB: this writes incompressible text for one and a half segments.
    let mut rng_state = 1_u64;
    let mut random_text = || {
        let letters = (0..3 << 20).map(|_| {
            rng_state = rng_state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            char::from(b' ' + (rng_state >> 57) as u8 % 94)
        });
        crate::common::Value::Text(letters.collect())
    };
    for time in 1..=15 {
        write(&engine, batch("m", &[("a", time, &[("v", random_text())])]));
    }
    engine.flush().unwrap();
    let chunk = engine.local_entries(0, 100).unwrap();
    let gap = chunk.gap.unwrap();
    assert_eq!(gap.after, 0);
    assert!(gap.through > 5 && gap.through < 15, "{gap:?}");
    assert_eq!(chunk.entries[0].0, gap.through + 1);
    assert_eq!(
        visible_values(&engine, "m").len(),
        15,
        "the points are in files"
    );
}

#[test]
fn undeclared_gap_is_rejected_and_declared_gap_persists() {
    let (sender_dir, receiver_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sender = open_node(sender_dir.path(), 1);
    (1..=6).for_each(|time| write_point(&sender, time));
    let receiver = open_node(receiver_dir.path(), 2);
    assert_eq!(
        stored_watermark(block_on(
            receiver.replicate(replicate_request(&sender, 0, 2, false))
        )),
        2
    );
    let outcome = block_on(receiver.replicate(replicate_request(&sender, 4, 6, false))).unwrap();
    assert_eq!(outcome, ReplicateResult::Behind { watermark: 2 });
    assert_eq!(visible_values(&receiver, "m").len(), 2);
    assert_eq!(
        stored_watermark(block_on(
            receiver.replicate(replicate_request(&sender, 4, 6, true))
        )),
        6
    );
    assert_eq!(visible_values(&receiver, "m").len(), 4);
    let mut receiver = receiver;
    for _restart in 0..3 {
        let watermarks = receiver.watermarks();
        assert_eq!(
            (watermarks[0].node, watermarks[0].watermark.through),
            (1, 6)
        );
        let gap = WalGap {
            after: 2,
            through: 4,
        };
        assert_eq!(watermarks[0].watermark.gaps, [gap]);
        receiver.flush().unwrap();
        drop(receiver);
        receiver = open_node(receiver_dir.path(), 2);
    }
}

#[test]
fn entries_of_dropped_database_only_advance_watermark() {
    let (sender_dir, receiver_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sender = open_node(sender_dir.path(), 1);
    write_point(&sender, 1);
    let receiver = open_node(receiver_dir.path(), 2);
    receiver.drop_database("db").unwrap();
    for _attempt in 0..2 {
        let outcome = block_on(receiver.replicate(replicate_request(&sender, 0, 1, false)));
        assert_eq!(stored_watermark(outcome), 1, "dropped");
    }
    drop(receiver);
    let receiver = open_node(receiver_dir.path(), 2);
    assert_eq!(receiver.watermark(1, sender.identity().wal_id), 1);
}

#[test]
fn corrupt_or_misordered_request_is_rejected_entirely() {
    let (sender_dir, receiver_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sender = open_node(sender_dir.path(), 1);
    (1..=3).for_each(|time| write_point(&sender, time));
    let receiver = open_node(receiver_dir.path(), 2);
    let assert_rejected = |request: ReplicateRequest| {
        let error = block_on(receiver.replicate(request)).unwrap_err();
        assert!(
            matches!(error, StorageError::CorruptReplicatedEntry { .. }),
            "{error}"
        );
        assert_eq!(visible_values(&receiver, "m").len(), 0);
    };
    let mut truncated = replicate_request(&sender, 0, 3, false);
    let length = truncated.entries[2].1.len();
    truncated.entries[2].1.truncate(length - 1);
    assert_rejected(truncated);
    let mut swapped = replicate_request(&sender, 0, 3, false);
    swapped.entries.swap(0, 1);
    assert_rejected(swapped);
    let mut out_of_range = replicate_request(&sender, 0, 3, false);
    out_of_range.through = 2;
    assert_rejected(out_of_range);
    // Entries that the receiver got from the sender must not appear as its local entries.
    block_on(receiver.replicate(replicate_request(&sender, 0, 3, false))).unwrap();
    assert_eq!(local_entries(&receiver, 0), []);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::common::proptest_cases(24)))]

    /// Sends requests that are lost, repeated, overlapping or declare gaps, and compares the result with a model.
    #[test]
    fn watermark_never_exceeds_stored_entries(
        ranges in prop::collection::vec((0_u64..40, 1_u64..12, any::<bool>()), 1..60),
        restarts in prop::collection::vec(0_usize..60, 0..3),
    ) {
        let (sender_dir, receiver_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let sender = open_node(sender_dir.path(), 1);
        (1..=40).for_each(|time| write_point(&sender, time));
        let mut receiver = open_node(receiver_dir.path(), 2);
        let wal_id = sender.identity().wal_id;
        let (mut watermark, mut stored_positions) = (0_u64, std::collections::BTreeSet::new());
        for (step, (after, length, gap)) in ranges.into_iter().enumerate() {
            if restarts.contains(&step) {
                if step % 2 == 0 {
                    receiver.flush().unwrap();
                }
                drop(receiver);
                receiver = open_node(receiver_dir.path(), 2);
            }
            let through = (after + length).min(40);
            let outcome = block_on(receiver.replicate(replicate_request(&sender, after, through, gap)));
            if after > watermark && !gap {
                prop_assert_eq!(outcome.unwrap(), ReplicateResult::Behind { watermark });
            } else {
                stored_positions.extend((after.max(watermark) + 1)..=through);
                watermark = watermark.max(through);
                prop_assert_eq!(stored_watermark(outcome), watermark);
            }
            prop_assert_eq!(receiver.watermark(1, wal_id), watermark);
            let gaps: u64 = receiver.watermarks().iter()
                .flat_map(|peer| &peer.watermark.gaps)
                .map(|gap| gap.through - gap.after)
                .sum();
            prop_assert_eq!(gaps + stored_positions.len() as u64, watermark);
        }
        let times: Vec<i64> = visible_values(&receiver, "m").keys().map(|(_, time, _)| *time).collect();
        let expected: Vec<i64> = stored_positions.into_iter().map(|time| time as i64).collect();
        prop_assert_eq!(times, expected);
    }
}
