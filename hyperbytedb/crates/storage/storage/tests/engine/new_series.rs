//! A flush stores many new series while writes and schema changes go on.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_channel::{Receiver, Sender, bounded};
use storage::faults::FaultInjector;
use storage::{Engine, EngineConfig, Environment, SeriesPredicate, TimeSpan};

use crate::change_helpers::ApplyChanges;
use crate::common::{Value, batch, delete, write};
use crate::crash::many_series;

const SERIES: i64 = 3_000;
const FLUSH_THREAD: &str = "paused flush";

/// Stops the flush just before it writes its first batch of series.
struct Pause {
    is_armed: AtomicBool,
    reached: Sender<()>,
    resume: Receiver<()>,
}

impl FaultInjector for Pause {
    fn before(&self, effect: &'static str) -> io::Result<()> {
        let is_flush = std::thread::current().name() == Some(FLUSH_THREAD);
        if is_flush && effect == "kv write" && self.is_armed.swap(false, Ordering::SeqCst) {
            self.reached.send(()).unwrap();
            let _timed_out = self.resume.recv_timeout(test_support::wait::DEADLINE);
        }
        Ok(())
    }
}

/// Runs `change` during a flush of many series. Dropping its second argument lets the flush go on.
fn during_flush(directory: &Path, change: impl FnOnce(&Engine, Sender<()>)) {
    let (reached, has_paused) = bounded(1);
    let (resume_sender, resume) = bounded(1);
    let pause = Pause {
        is_armed: AtomicBool::new(true),
        reached,
        resume,
    };
    let environment = Environment {
        faults: Arc::new(pause),
        ..Environment::default()
    };
    let engine = Engine::open_with(EngineConfig::in_directory(directory), environment).unwrap();
    engine.create_database("db", None).unwrap();
    write(&engine, many_series(SERIES));

    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(FLUSH_THREAD.into());
        thread
            .spawn_scoped(scope, || engine.flush().unwrap())
            .unwrap();
        has_paused.recv().unwrap();
        change(&engine, resume_sender);
    });
    engine.await_deletes();
    engine.flush().unwrap();
}

fn series_after_restart(directory: &Path) -> usize {
    let engine = Engine::open(EngineConfig::in_directory(directory)).unwrap();
    engine.create_database("db", None).unwrap();
    let tables = engine.with_schema(|schema| schema.tables(None));
    tables
        .iter()
        .map(|table| table.with_series(|series| series.len()))
        .sum()
}

#[test]
fn write_succeeds_while_a_flush_stores_series() {
    let directory = tempfile::tempdir().unwrap();
    during_flush(directory.path(), |engine, resume| {
        write(engine, batch("m", &[("new", 1, &[("v", Value::Int(1))])]));
        assert_eq!(
            engine.positions().flushed,
            0,
            "the write has waited for the flush"
        );
        drop(resume);
    });
    assert_eq!(series_after_restart(directory.path()), SERIES as usize + 1);
}

#[test]
fn series_that_are_removed_while_a_flush_stores_them_stay_removed() {
    let changes: [fn(&Engine); 3] = [
        |engine| assert!(engine.drop_measurement("db", "m").is_ok()),
        |engine| assert!(engine.drop_database("db").is_ok()),
        |engine| delete(engine, "m", &SeriesPredicate::All, TimeSpan::new(0, 5)).unwrap(),
    ];
    for change in changes {
        let directory = tempfile::tempdir().unwrap();
        during_flush(directory.path(), |engine, resume| {
            std::thread::scope(|scope| {
                let changing = scope.spawn(|| change(engine));
                // The change holds the lock of the positions while it waits for the batch.
                while !changing.is_finished() && engine.status().positions.is_some() {}
                drop(resume);
            });
        });
        assert_eq!(series_after_restart(directory.path()), 0);
    }
}
