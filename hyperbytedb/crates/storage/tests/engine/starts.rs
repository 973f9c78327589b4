//! Starts with one directory lost, or taken from another node.

use std::fs;

use storage::backup::recover;
use storage::{
    Engine, EngineConfig, FeedConfig, OrderedContent, OrderedEntry, ReplicateRequest, StorageError,
    Version,
};

use crate::common::{batch, block_on, delete, float, of_host, open, seen, write};

fn point(engine: &Engine, host: &str, time: i64) {
    let fields = [("v", float(time as f64))];
    write(engine, batch("m", &[(host, time, &fields)]));
}

fn in_cluster(node_id: u64) -> impl Fn(&mut EngineConfig) {
    move |config| {
        config.node_id = node_id;
        config.feed = Some(FeedConfig::default());
        config.layout.keep_versions = true;
    }
}

#[test]
fn a_start_without_the_catalog_is_refused_and_removes_nothing() {
    for is_flushed in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let (meta, away) = (directory.path().join("meta"), directory.path().join("away"));
        let engine = open(directory.path(), |_| {});
        point(&engine, "a", 1);
        if is_flushed {
            engine.flush().unwrap();
        }
        let before = seen(&engine, "m");
        drop(engine);
        fs::rename(&meta, &away).unwrap();
        // The second start finds the directory that the first one created.
        for _ in 0..2 {
            let config = EngineConfig::in_directory(directory.path());
            let refused = Engine::open(config).err().unwrap();
            assert!(matches!(refused, StorageError::LostCatalog { .. }));
            let text = refused.to_string();
            assert!(text.contains(meta.to_str().unwrap()), "{text}");
            assert!(text.contains("recover --from files"), "{text}");
        }
        fs::remove_dir_all(&meta).unwrap();
        fs::rename(&away, &meta).unwrap();
        assert_eq!(seen(&open(directory.path(), |_| {}), "m"), before);
    }
}

#[test]
fn a_catalog_made_anew_believes_nothing_of_other_logs() {
    let directories = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let from = open(directories[0].path(), in_cluster(1));
    let to = open(directories[1].path(), in_cluster(2));
    point(&from, "a", 1);
    let own = from.own_entries(0, 1 << 20).unwrap();
    let request = ReplicateRequest {
        node: 1,
        log: from.identity().log_id,
        after: 0,
        through: own.through,
        gap: false,
        entries: own.entries,
    };
    block_on(to.replicate(request)).unwrap();
    assert_eq!(to.watermarks().len(), 1);
    drop(to);
    fs::remove_dir_all(directories[1].path().join("meta")).unwrap();
    let config = EngineConfig::in_directory(directories[1].path());
    recover(&config).unwrap();
    let to = open(directories[1].path(), in_cluster(2));
    // The information from before the remaining WAL entries is lost.
    assert!(to.watermarks().is_empty());
    assert_eq!(seen(&to, "m"), seen(&from, "m"));
}

#[test]
fn a_node_that_runs_without_its_cluster_keeps_what_it_needs_to_return() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path(), in_cluster(1));
    let founded = OrderedEntry {
        pins: Vec::new(),
        index: 1,
        term: 1,
        leader: 1,
        request_id: String::new(),
        version: Version::ZERO,
        content: OrderedContent::ClusterId {
            id: "c".into(),
            replaces: None,
        },
    };
    assert_eq!(engine.apply(&founded).unwrap(), None);
    drop(engine);
    let engine = open(directory.path(), |_| {});
    point(&engine, "a", 1);
    point(&engine, "b", 2);
    delete(&engine, "m", &of_host("a"), (i64::MIN, i64::MAX)).unwrap();
    for _ in 0..2 {
        engine.flush().unwrap();
        engine.compact(None).unwrap();
    }
    let tables = engine.with_schema(|schema| schema.tables(Some("db")));
    let files = tables[0].files();
    assert!(!files.is_empty() && files.iter().all(|file| file.has_versions));
    let tombstones = engine.status().contents.map(|own| own.tombstones);
    assert_eq!(tombstones, Some(1));
}
