//! What a cluster node records when it lacks points or must not trust them, and what clears that record.

use std::path::{Path, PathBuf};

use storage::{
    Engine, MeasurementScope, RaftEntry, RaftEntryContent, SchemaChange, SeriesPredicate,
    StorageError, Version, WalId, WalPosition, WriteOrigin,
};
use test_support::wait;

use crate::anti_entropy::{open_node, repair};
use crate::common::{
    batch, float, host_predicate, list_files_recursively, table, visible_values, write_from,
};

const DAY_NS: i64 = 86_400_000_000_000;

/// All nodes get one id, so that their test databases are created with the same version, as through Raft.
fn open(directory: &Path) -> Engine {
    open_node(directory, 1)
}

/// A version after the creation of the test database.
fn version(step: u64) -> Version {
    Version((1_700_000_100_000 + step) << 22)
}

fn write(engine: &Engine, host: &str, time: i64, step: u64) {
    let origin = WriteOrigin::Replicated {
        node: 9,
        version: version(step),
    };
    let batch = batch("m", &[(host, time, &[("v", float(1.0))])]);
    write_from(engine, batch, origin).unwrap();
}

fn apply(engine: &Engine, step: u64, content: RaftEntryContent) {
    let entry = RaftEntry {
        index: engine.last_applied().index + 1,
        term: 1,
        leader: 1,
        request_id: String::new(),
        version: version(step),
        content,
        pins: Vec::new(),
    };
    assert_eq!(engine.apply(&entry).unwrap(), None);
}

fn delete(engine: &Engine, step: u64, series: SeriesPredicate, (min_time, max_time): (i64, i64)) {
    let change = SchemaChange::Delete {
        database: "db".into(),
        policy: None,
        measurements: MeasurementScope::One("m".into()),
        series,
        min_time,
        max_time,
    };
    apply(engine, step, RaftEntryContent::Change(change));
}

fn purge(engine: &Engine, step: u64) {
    apply(engine, 0, RaftEntryContent::Purge(version(step)));
    engine.compact(None).unwrap();
    engine.flush().unwrap();
}

fn files_ending_in(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let files = list_files_recursively(&directory.join("data")).into_iter();
    let files = files.filter(|file| file.to_string_lossy().ends_with(suffix));
    files.collect()
}

fn is_complete(engine: &Engine) -> bool {
    engine.check_nothing_missing().is_ok()
}

/// A node that has lost the file with the hosts `a` and `b` at the times 0 and 10, and has kept one point on the next
/// day. Also returns the path and the content of that file.
fn node_with_lost_file(directory: &Path) -> (Engine, PathBuf, Vec<u8>) {
    let engine = open(directory);
    write(&engine, "a", 0, 1);
    write(&engine, "b", 10, 2);
    write(&engine, "c", DAY_NS, 3);
    engine.flush().unwrap();
    let path = files_ending_in(directory, ".parquet").remove(0);
    let content = std::fs::read(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    engine.prepare_comparison(true).unwrap();
    assert!(!is_complete(&engine));
    (engine, path, content)
}

#[test]
fn loss_spreads_to_a_new_node_and_lasts_until_all_its_times_are_deleted() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (first, ..) = node_with_lost_file(directories[0].path());
    let new = open(directories[1].path());
    new.start_syncing().unwrap();
    repair(&new, &first);
    repair(&first, &new);
    drop((first, new));
    for directory in &directories {
        let engine = open(directory.path());
        delete(&engine, 10, host_predicate("a"), (i64::MIN, i64::MAX));
        delete(&engine, 11, SeriesPredicate::All, (0, 4));
        let error = engine.check_nothing_missing().unwrap_err();
        assert!(matches!(error, StorageError::TableIncomplete(_)), "{error}");
        delete(&engine, 12, SeriesPredicate::All, (5, 10));
        assert_eq!(visible_values(&engine, "m").len(), 1);
        drop(engine);
        assert!(is_complete(&open(directory.path())));
    }
}

#[test]
fn file_that_is_put_back_is_used_without_the_points_deleted_meanwhile() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, path, content) = node_with_lost_file(directory.path());
    // The first delete takes host b out of the index, although it leaves its lost point.
    delete(&engine, 10, host_predicate("b"), (0, 5));
    delete(&engine, 11, host_predicate("a"), (0, 5));
    purge(&engine, 20);
    drop(engine);
    std::fs::write(&path, content).unwrap();
    let engine = open(directory.path());
    wait::until_true("the file is back", || is_complete(&engine));
    assert_eq!(visible_values(&engine, "m").len(), 2);
    drop(engine);
    assert_eq!(visible_values(&open(directory.path()), "m").len(), 2);
}

#[test]
fn entries_that_only_a_peer_has_are_a_gap_until_it_is_closed() {
    let directory = tempfile::tempdir().unwrap();
    let position = |position| WalPosition {
        node: 3,
        wal_id: WalId(7),
        position,
    };
    let engine = open(directory.path());
    engine.record_undelivered(&[position(20)]).unwrap();
    drop(engine);
    let engine = open(directory.path());
    let refusal = engine.backup(None).err().unwrap();
    assert!(matches!(refusal, StorageError::WritesMissing { node: 3 }));
    assert_eq!(
        engine.watermark(3, WalId(7)),
        0,
        "the origin may still send them"
    );
    engine.close_gaps(position(19));
    assert!(!is_complete(&engine));
    engine.close_gaps(position(20));
    assert!(is_complete(&engine));
    assert_eq!(engine.watermark(3, WalId(7)), 20);
}

#[test]
fn snapshot_after_a_purged_delete_sets_older_points_aside_and_keeps_later_ones() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let peer = open(directories[0].path());
    let reset = open(directories[1].path());
    for engine in [&peer, &reset] {
        write(engine, "deleted", 0, 1);
        write(engine, "deleted", DAY_NS, 1);
        engine.flush().unwrap();
        write(engine, "deleted", 1, 2);
        write(engine, "kept", 2, 3);
    }
    delete(&peer, 10, host_predicate("deleted"), (i64::MIN, i64::MAX));
    purge(&peer, 20);
    assert_eq!(peer.schema_snapshot().tombstones, []);
    write(&reset, "after the reset", 3, 30);
    reset.install_schema(&peer.schema_snapshot()).unwrap();
    drop(reset);
    let reset = open(directories[1].path());
    assert!(reset.series_digests(&table("m"), (0, 99)).is_err());
    repair(&reset, &peer);
    repair(&peer, &reset);
    for engine in [&peer, &reset] {
        assert_eq!(visible_values(engine, "m").len(), 2);
        assert_eq!(engine.status().content_stats.unwrap().series, 2);
    }
    assert!(!reset.is_syncing());
    assert!(files_ending_in(directories[1].path(), ".untrusted").len() >= 2);
}

#[test]
fn snapshot_after_ordinary_lag_sets_nothing_aside() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let peer = open(directories[0].path());
    let lagging = open(directories[1].path());
    for engine in [&peer, &lagging] {
        write(engine, "a", 0, 1);
        delete(engine, 10, host_predicate("b"), (0, 0));
    }
    purge(&peer, 20);
    delete(&peer, 30, host_predicate("c"), (0, 0));
    lagging.install_schema(&peer.schema_snapshot()).unwrap();
    assert!(!lagging.is_syncing());
    lagging.prepare_comparison(false).unwrap();
    assert_eq!(visible_values(&lagging, "m").len(), 1);
}
