//! The WAL has failed, and an operator exchanges directories before the engine is opened anew.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use storage::faults::FaultInjector;
use storage::{
    DataIdentity, Engine, EngineConfig, Environment, ReplicationConfig, SyncPolicy, WriteOrigin,
};
use tempfile::TempDir;

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, list_files_recursively, visible_values, write_from};
use crate::trees::copy_tree;

/// Fails all operations of one kind.
#[derive(Default)]
struct Fault(Mutex<Option<&'static str>>);

impl FaultInjector for Fault {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        if *self.0.lock() == Some(effect) {
            return Err(io::Error::other("a broken disk"));
        }
        Ok(())
    }
}

struct Machine {
    directory: TempDir,
    config: EngineConfig,
    fault: Arc<Fault>,
}

impl Machine {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut config = EngineConfig::in_directory(directory.path());
        config.flush_age = Duration::from_secs(3600);
        config.summary_percent_max = 0;
        Self {
            directory,
            config,
            fault: Arc::default(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn open(&self) -> Engine {
        let environment = Environment {
            faults: self.fault.clone(),
            ..Environment::default()
        };
        Engine::open_with(self.config.clone(), environment).unwrap()
    }

    /// The first point is in a file, and the second in memory. The WAL has failed at the third. `earlier` has a copy of
    /// the directories from before the first point.
    fn open_with_failed_wal(&self) -> Engine {
        self.open().create_database("db", None).unwrap();
        for name in ["data", "meta", "wal"] {
            copy_tree(&self.path(name), &self.path("earlier").join(name));
        }

        let engine = self.open();
        write_point(&engine, 1).unwrap();
        engine.flush().unwrap();
        write_point(&engine, 2).unwrap();

        self.fail(Some("kv write"));
        write_point(&engine, 3).unwrap_err();
        self.fail(None);
        engine
    }

    fn fail(&self, effect: Option<&'static str>) {
        *self.fault.0.lock() = effect;
    }

    /// Moves a directory to `away`, and puts a copy of `source` in its place. That is empty if `source` does not exist.
    fn exchange(&self, name: &str, source: &str) {
        fs::rename(self.path(name), self.path("away")).unwrap();
        copy_tree(&self.path(source), &self.path(name));
    }

    fn undo_exchange(&self, name: &str) {
        fs::remove_dir_all(self.path(name)).unwrap();
        fs::rename(self.path("away"), self.path(name)).unwrap();
    }

    /// Ends an engine as `exec` does. Closing RocksDB would write to whichever directories are there now.
    fn abandon(&self, engine: Engine) {
        let hidden = self.directory.path().with_extension("hidden");
        fs::rename(self.directory.path(), &hidden).unwrap();
        drop(engine);
        fs::rename(hidden, self.directory.path()).unwrap();
    }

    /// Opens the engine anew, and checks that it has both points and keeps later ones.
    fn assert_restarts(&self, engine: Engine, identity: &DataIdentity) {
        self.abandon(engine);
        identity.check(&self.config).unwrap();
        let engine = self.open();
        assert_eq!(times(&engine), [1, 2]);

        // It would be skipped if its position counted as flushed.
        write_point(&engine, 4).unwrap();
        drop(engine);
        identity.check(&self.config).unwrap();
        assert_eq!(times(&self.open()), [1, 2, 4]);
    }
}

fn write_point(engine: &Engine, time: i64) -> storage::Result<()> {
    let points = batch("m", &[("a", time, &[("v", Value::Int(time))])]);
    write_from(engine, points, WriteOrigin::Local).map(drop)
}

fn times(engine: &Engine) -> Vec<i64> {
    let values = visible_values(engine, "m");
    values.into_keys().map(|(_, time, _)| time).collect()
}

#[test]
fn points_in_memory_survive_the_replacement_of_the_wal() {
    let machine = Machine::new();
    let engine = machine.open_with_failed_wal();
    machine.exchange("wal", "nothing");

    let identity = engine.prepare_restart().unwrap();
    machine.assert_restarts(engine, &identity);
}

#[test]
fn failed_flush_puts_the_restart_off_only_if_the_wal_was_replaced() {
    let machine = Machine::new();
    let engine = machine.open_with_failed_wal();
    machine.fail(Some("file create"));
    let identity = engine.prepare_restart().unwrap();

    machine.exchange("wal", "nothing");
    let obstacle = engine.prepare_restart().unwrap_err().to_string();
    assert!(obstacle.contains("only memory has"), "{obstacle}");
    identity.check(&machine.config).unwrap_err();
    assert_eq!(times(&engine), [1, 2]);

    machine.undo_exchange("wal");
    machine.assert_restarts(engine, &identity);
}

#[test]
fn directory_with_other_or_earlier_data_gets_no_flush_and_no_restart() {
    for (name, source, expected) in [
        ("data", "nothing", "lacks the newest data file"),
        ("meta", "nothing", "no catalog"),
        ("meta", "earlier/meta", "an earlier copy"),
        ("meta", "other/meta", "another one"),
        ("wal", "earlier/wal", "an earlier copy"),
        ("wal", "other/wal", "another WAL"),
    ] {
        let machine = Machine::new();
        let other = crate::common::open(&machine.path("other"), |_| {});
        // This gives it more transactions than the engine has.
        (0..20).for_each(|_| other.flush().unwrap());
        drop(other);

        let engine = machine.open_with_failed_wal();
        machine.exchange(name, source);
        let files = list_files_recursively(&machine.path("data"));
        let obstacle = engine.prepare_restart().unwrap_err().to_string();
        assert!(obstacle.contains(expected), "{source}: {obstacle}");
        if name != "wal" {
            engine.flush().unwrap_err();
        }
        assert_eq!(list_files_recursively(&machine.path("data")), files);

        machine.undo_exchange(name);
        let identity = engine.prepare_restart().unwrap();
        machine.assert_restarts(engine, &identity);
    }
}

#[test]
fn directory_that_comes_back_with_other_inodes_allows_the_restart() {
    for name in ["data", "meta", "wal"] {
        let machine = Machine::new();
        let engine = machine.open_with_failed_wal();
        machine.exchange(name, "away");

        let identity = engine.prepare_restart().unwrap();
        machine.assert_restarts(engine, &identity);
    }
}

#[test]
fn cluster_node_flushes_unsynced_entries_only_if_its_peers_will_learn_of_a_gap() {
    let mut machine = Machine::new();
    machine.config.replication = Some(ReplicationConfig::default());
    machine.config.sync = SyncPolicy::Interval(Duration::from_secs(3600));
    let engine = machine.open_with_failed_wal();
    engine.flush().unwrap_err();

    machine.exchange("wal", "nothing");
    engine.prepare_restart().unwrap();
    let wal_id = engine.identity().wal_id;
    machine.abandon(engine);

    let engine = machine.open();
    assert_eq!(times(&engine), [1, 2]);
    assert_ne!(engine.identity().wal_id, wal_id);
    let gap = engine.local_entries(0, 1 << 20).unwrap().gap;
    assert_eq!(gap.unwrap().through, 2);
}

#[test]
fn cluster_node_flushes_unsynced_entries_when_it_stops_beside_another_wal() {
    let mut machine = Machine::new();
    machine.config.replication = Some(ReplicationConfig::default());
    machine.config.sync = SyncPolicy::Interval(Duration::from_secs(3600));
    drop(crate::common::open(&machine.path("other"), |_| {}));
    let engine = machine.open_with_failed_wal();

    machine.exchange("wal", "other/wal");
    engine.flush_before_stop().unwrap();
    machine.abandon(engine);
    assert_eq!(times(&machine.open()), [1, 2]);
}
