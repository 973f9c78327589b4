//! Tests startup when a directory is lost or comes from another node.

use std::fs;

use storage::backup::recover;
use storage::{
    Engine, EngineConfig, RaftEntry, RaftEntryContent, ReplicateRequest, ReplicationConfig,
    StorageError, TimeSpan, Version,
};
use test_support::wait;

use crate::common::{
    batch, block_on, delete, float, host_predicate, list_files_recursively, open, visible_values,
    write,
};

fn write_point(engine: &Engine, host: &str, time: i64) {
    let fields = [("v", float(time as f64))];
    write(engine, batch("m", &[(host, time, &fields)]));
}

fn in_cluster(node_id: u64) -> impl Fn(&mut EngineConfig) {
    move |config| {
        config.node_id = node_id;
        config.replication = Some(ReplicationConfig::default());
        config.layout.keep_versions = true;
    }
}

#[test]
fn start_without_catalog_fails_and_removes_nothing() {
    for is_flushed in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let (meta, moved_meta) = (directory.path().join("meta"), directory.path().join("away"));
        let engine = open(directory.path(), |_| {});
        write_point(&engine, "a", 1);
        if is_flushed {
            engine.flush().unwrap();
        }
        let before = visible_values(&engine, "m");
        drop(engine);
        fs::rename(&meta, &moved_meta).unwrap();
        // The second start finds the directory that the first one created.
        for _ in 0..2 {
            let config = EngineConfig::in_directory(directory.path());
            let error = Engine::open(config).err().unwrap();
            assert!(matches!(error, StorageError::LostCatalog { .. }));
            let message = error.to_string();
            assert!(message.contains(meta.to_str().unwrap()), "{message}");
            assert!(message.contains("recover --from files"), "{message}");
        }
        fs::remove_dir_all(&meta).unwrap();
        fs::rename(&moved_meta, &meta).unwrap();
        assert_eq!(visible_values(&open(directory.path(), |_| {}), "m"), before);
    }
}

#[test]
fn recovered_catalog_discards_peer_watermarks() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let sender = open(directories[0].path(), in_cluster(1));
    let receiver = open(directories[1].path(), in_cluster(2));
    write_point(&sender, "a", 1);
    let local = sender.local_entries(0, 1 << 20).unwrap();
    let request = ReplicateRequest {
        node: 1,
        wal_id: sender.identity().wal_id,
        after: 0,
        through: local.through,
        gap: false,
        entries: local.entries,
    };
    block_on(receiver.replicate(request)).unwrap();
    assert_eq!(receiver.watermarks().len(), 1);
    drop(receiver);
    fs::remove_dir_all(directories[1].path().join("meta")).unwrap();
    let config = EngineConfig::in_directory(directories[1].path());
    recover(&config).unwrap();
    let receiver = open(directories[1].path(), in_cluster(2));
    // The watermarks cannot be rebuilt from the remaining WAL entries alone.
    assert!(receiver.watermarks().is_empty());
    assert_eq!(visible_values(&receiver, "m"), visible_values(&sender, "m"));
}

#[test]
fn cluster_member_keeps_versions_and_tombstones_when_started_standalone() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), in_cluster(1));
    let cluster_id_entry = RaftEntry {
        pins: Vec::new(),
        index: 1,
        term: 1,
        leader: 1,
        request_id: String::new(),
        version: Version::ZERO,
        content: RaftEntryContent::ClusterId {
            id: "c".into(),
            replaces: None,
        },
    };
    assert_eq!(engine.apply(&cluster_id_entry).unwrap(), None);
    drop(engine);
    let engine = open(directory.path(), |_| {});
    write_point(&engine, "a", 1);
    write_point(&engine, "b", 2);
    delete(&engine, "m", &host_predicate("a"), TimeSpan::ALL).unwrap();
    for _ in 0..2 {
        engine.flush().unwrap();
        engine.compact(None).unwrap();
    }
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables[0].files();
    assert!(!files.is_empty() && files.iter().all(|file| file.has_versions));
    let tombstones = engine
        .status()
        .content_stats
        .map(|contents| contents.tombstones);
    assert_eq!(tombstones, Some(1));
}

#[test]
fn data_directory_with_only_summaries_counts_as_unmounted() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    write_point(&engine, "a", 1);
    engine.flush().unwrap();
    drop(engine);
    let data = directory.path().join("data");
    fs::remove_dir_all(&data).unwrap();
    fs::create_dir_all(data.join(".summaries")).unwrap();
    let config = EngineConfig::in_directory(directory.path());
    let error = Engine::open(config).err().unwrap();
    assert!(
        matches!(error, StorageError::EmptyDataDirectory { .. }),
        "{error}"
    );
}

#[test]
fn file_quarantined_at_startup_is_not_an_orphan() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), in_cluster(1));
    write_point(&engine, "a", 1);
    engine.flush().unwrap();
    drop(engine);
    let database_dir = directory.path().join("data/db");
    let file = list_files_recursively(&database_dir).pop_first().unwrap();
    fs::write(&file, "truncated").unwrap();
    let engine = open(directory.path(), in_cluster(1));
    assert!(engine.is_syncing());
    assert_eq!(engine.status().orphaned_files, 0);
    assert_eq!(
        list_files_recursively(&database_dir),
        [file.with_extension("parquet.damaged")].into()
    );
}

#[test]
fn deferred_sweep_renames_orphans_but_not_new_files_with_their_ids() {
    /// Enough for the sweep to be deferred.
    const FILES: usize = 500;
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), |_| {});
    let fields = [("v", float(1.0))];
    let mut points = batch("m0", &[("a", 1, &fields)]);
    for number in 1..FILES {
        let other = batch(&format!("m{number}"), &[("a", 1, &fields)]);
        points.tables.extend(other.tables);
    }
    write(&engine, points);
    engine.flush().unwrap();
    drop(engine);
    let policy_dir = directory.path().join("data/db/autogen");
    for (measurement, id) in [("m", FILES + 1), ("gone", FILES + 2)] {
        let day = policy_dir.join(measurement).join("1970-01-01");
        fs::create_dir_all(&day).unwrap();
        fs::write(day.join(format!("{id:012}.parquet")), "orphan").unwrap();
    }
    let engine = open(directory.path(), |_| {});
    write_point(&engine, "a", 1);
    engine.flush().unwrap();
    wait::until_true("the orphans are renamed", || {
        engine.status().orphaned_files == 2
    });
    drop(engine);
    assert_eq!(list_files_recursively(&policy_dir).len(), FILES + 3);
    let engine = open(directory.path(), |_| {});
    assert_eq!(engine.corrupt_files(), None);
    assert_eq!(visible_values(&engine, "m").len(), 1);
}
