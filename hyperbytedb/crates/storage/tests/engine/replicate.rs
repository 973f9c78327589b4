//! One node stores the WAL entries of another. For any order of requests each entry is stored once, and the watermark
//! never exceeds the stored entries.

use std::path::Path;

use bytes::Bytes;
use proptest::prelude::*;
use storage::{
    Engine, EngineConfig, FeedConfig, FileLayout, Gap, Origin, ReplicateRequest, Replicated,
    StorageError, Version,
};

use crate::changes::Changes;
use crate::common::{batch, block_on, float, open, seen, write, write_from};

fn open_node(directory: &Path, node: u64) -> Engine {
    open(directory, |config: &mut EngineConfig| {
        config.node_id = node;
        config.feed = Some(FeedConfig {
            ring_bytes_max: 600,
            ..FeedConfig::default()
        });
        config.layout = FileLayout {
            keep_versions: true,
            ..FileLayout::default()
        };
    })
}

/// All locally written entries above a position, read in small batches.
fn own(engine: &Engine, mut after: u64) -> Vec<(u64, Bytes)> {
    let mut all = Vec::new();
    loop {
        let found = engine.own_entries(after, 400).unwrap();
        assert_eq!(found.gap, None);
        if found.through == after {
            return all;
        }
        after = found.through;
        all.extend(found.entries);
    }
}

fn point(engine: &Engine, time: i64) {
    write(
        engine,
        batch("m", &[("a", time, &[("v", float(time as f64))])]),
    );
}

fn request(from: &Engine, after: u64, through: u64, gap: bool) -> ReplicateRequest {
    let entries = own(from, 0);
    let wanted = entries
        .into_iter()
        .filter(|(position, _)| *position > after && *position <= through);
    ReplicateRequest {
        node: 1,
        log: from.identity().log_id,
        after,
        through,
        gap,
        entries: wanted.collect(),
    }
}

fn stored(outcome: storage::Result<Replicated>) -> u64 {
    match outcome.unwrap() {
        Replicated::Stored { watermark, .. } => watermark,
        Replicated::Behind { .. } => panic!("entries are missing"),
    }
}

/// A point whose only field is called time is not stored, and only a node without a cluster registers its series: other
/// nodes would not learn of it.
#[test]
fn a_point_without_fields_leaves_a_series_on_a_node_alone() {
    for (in_cluster, expected) in [(false, 1), (true, 0)] {
        let directory = tempfile::tempdir().unwrap();
        let engine = match in_cluster {
            true => open_node(directory.path(), 1),
            false => open(directory.path(), |_| {}),
        };
        let mut bare = batch("m", &[("a", 1, &[("v", float(1.0))])]);
        for table in &mut bare.tables {
            table.times.clear();
            table.series_of_row.clear();
            table.fields.clear();
        }
        write(&engine, bare);
        assert_eq!(engine.status().contents.unwrap().series, expected);
    }
}

#[test]
fn own_entries_are_those_of_clients_from_memory_and_from_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    for time in 1..=10 {
        point(&engine, time);
        let foreign = Origin::Replicated {
            node: 2,
            version: Version(u64::MAX >> 1),
        };
        let other = batch("m", &[("b", time, &[("v", float(0.0))])]);
        write_from(&engine, other, foreign).unwrap();
    }
    let positions = |entries: Vec<(u64, Bytes)>| -> Vec<u64> {
        entries.into_iter().map(|(position, _)| position).collect()
    };
    let all: Vec<u64> = (1..=19).step_by(2).collect();
    assert_eq!(positions(own(&engine, 0)), all);
    assert_eq!(positions(own(&engine, 16)), [17, 19]);
    drop(engine);
    let engine = open_node(directory.path(), 1);
    assert_eq!(positions(own(&engine, 0)), all, "after a restart");
    assert_eq!(engine.own_entries(20, 10).unwrap().through, 20);
}

#[test]
fn the_log_keeps_what_is_not_acknowledged() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open_node(directory.path(), 1);
    point(&engine, 1);
    point(&engine, 2);
    engine.flush().unwrap();
    assert_eq!(engine.positions().truncated, 0);
    drop(engine);
    let engine = open_node(directory.path(), 1);
    assert_eq!(own(&engine, 0).len(), 2);
    assert_eq!(seen(&engine, "m").len(), 2, "and nothing is there twice");
    engine.acknowledge(1).unwrap();
    assert_eq!(engine.positions().truncated, 0);
    engine.acknowledge(7).unwrap();
    let positions = engine.positions();
    assert_eq!((positions.truncated, positions.flushed), (2, 2));
    assert_eq!(engine.feed_position().acknowledged, 2);
}

#[test]
fn entries_beyond_the_bounds_of_the_log_are_a_gap() {
    let directory = tempfile::tempdir().unwrap();
    let open_small = |node| {
        open(directory.path(), |config| {
            config.node_id = node;
            config.feed = Some(FeedConfig {
                retain_bytes_max: 0,
                ring_bytes_max: 1,
                ..FeedConfig::default()
            });
        })
    };
    let engine = open_small(1);
    // A segment ends at 32 MiB: this writes incompressible text for one and a half segments.
    let mut noise = 1_u64;
    let mut text = || {
        let letters = (0..3 << 20).map(|_| {
            noise = noise
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            char::from(b' ' + (noise >> 57) as u8 % 94)
        });
        crate::common::Value::Text(letters.collect())
    };
    for time in 1..=15 {
        write(&engine, batch("m", &[("a", time, &[("v", text())])]));
    }
    engine.flush().unwrap();
    let found = engine.own_entries(0, 100).unwrap();
    let gap = found.gap.unwrap();
    assert_eq!(gap.after, 0);
    assert!(gap.through > 5 && gap.through < 15, "{gap:?}");
    assert_eq!(found.entries[0].0, gap.through + 1);
    assert_eq!(seen(&engine, "m").len(), 15, "the points are in files");
}

#[test]
fn a_request_that_leaves_something_out_is_refused_and_a_declared_gap_is_remembered() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sender = open_node(here.path(), 1);
    (1..=6).for_each(|time| point(&sender, time));
    let receiver = open_node(there.path(), 2);
    assert_eq!(
        stored(block_on(receiver.replicate(request(&sender, 0, 2, false)))),
        2
    );
    let outcome = block_on(receiver.replicate(request(&sender, 4, 6, false))).unwrap();
    assert_eq!(outcome, Replicated::Behind { watermark: 2 });
    assert_eq!(seen(&receiver, "m").len(), 2);
    assert_eq!(
        stored(block_on(receiver.replicate(request(&sender, 4, 6, true)))),
        6
    );
    assert_eq!(seen(&receiver, "m").len(), 4);
    let mut receiver = receiver;
    for _restart in 0..3 {
        let held = receiver.watermarks();
        assert_eq!((held[0].node, held[0].watermark.through), (1, 6));
        let gap = Gap {
            after: 2,
            through: 4,
        };
        assert_eq!(held[0].watermark.gaps, [gap]);
        receiver.flush().unwrap();
        drop(receiver);
        receiver = open_node(there.path(), 2);
    }
}

#[test]
fn what_was_dropped_after_it_was_written_is_left_out_and_counts_as_dealt_with() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sender = open_node(here.path(), 1);
    point(&sender, 1);
    let receiver = open_node(there.path(), 2);
    receiver.drop_database("db").unwrap();
    for _again in 0..2 {
        let outcome = block_on(receiver.replicate(request(&sender, 0, 1, false)));
        assert_eq!(stored(outcome), 1, "dropped");
    }
    drop(receiver);
    let receiver = open_node(there.path(), 2);
    assert_eq!(receiver.watermark(1, sender.identity().log_id), 1);
}

#[test]
fn damage_and_entries_of_others_are_refused_whole() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let sender = open_node(here.path(), 1);
    (1..=3).for_each(|time| point(&sender, time));
    let receiver = open_node(there.path(), 2);
    let refused = |request: ReplicateRequest| {
        let error = block_on(receiver.replicate(request)).unwrap_err();
        assert!(
            matches!(error, StorageError::DamagedEntry { .. }),
            "{error}"
        );
        assert_eq!(seen(&receiver, "m").len(), 0);
    };
    let mut cut = request(&sender, 0, 3, false);
    let length = cut.entries[2].1.len();
    cut.entries[2].1.truncate(length - 1);
    refused(cut);
    let mut swapped = request(&sender, 0, 3, false);
    swapped.entries.swap(0, 1);
    refused(swapped);
    let mut beyond = request(&sender, 0, 3, false);
    beyond.through = 2;
    refused(beyond);
    // Entries that the receiver got from the sender must not return as its own.
    block_on(receiver.replicate(request(&sender, 0, 3, false))).unwrap();
    assert_eq!(own(&receiver, 0), []);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::common::cases(24)))]

    /// Applies requests that are lost, repeated, overlapping and with gaps, and compares with a model.
    #[test]
    fn the_watermark_never_says_more_than_is_there(
        ranges in prop::collection::vec((0_u64..40, 1_u64..12, any::<bool>()), 1..60),
        restarts in prop::collection::vec(0_usize..60, 0..3),
    ) {
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let sender = open_node(here.path(), 1);
        (1..=40).for_each(|time| point(&sender, time));
        let mut receiver = open_node(there.path(), 2);
        let log = sender.identity().log_id;
        let (mut watermark, mut there_now) = (0_u64, std::collections::BTreeSet::new());
        for (step, (after, length, gap)) in ranges.into_iter().enumerate() {
            if restarts.contains(&step) {
                if step % 2 == 0 {
                    receiver.flush().unwrap();
                }
                drop(receiver);
                receiver = open_node(there.path(), 2);
            }
            let through = (after + length).min(40);
            let outcome = block_on(receiver.replicate(request(&sender, after, through, gap)));
            if after > watermark && !gap {
                prop_assert_eq!(outcome.unwrap(), Replicated::Behind { watermark });
            } else {
                there_now.extend((after.max(watermark) + 1)..=through);
                watermark = watermark.max(through);
                prop_assert_eq!(stored(outcome), watermark);
            }
            prop_assert_eq!(receiver.watermark(1, log), watermark);
            let gaps: u64 = receiver.watermarks().iter()
                .flat_map(|held| &held.watermark.gaps)
                .map(|gap| gap.through - gap.after)
                .sum();
            prop_assert_eq!(gaps + there_now.len() as u64, watermark);
        }
        let times: Vec<i64> = seen(&receiver, "m").keys().map(|(_, time, _)| *time).collect();
        let wanted: Vec<i64> = there_now.into_iter().map(|time| time as i64).collect();
        prop_assert_eq!(times, wanted);
    }
}
