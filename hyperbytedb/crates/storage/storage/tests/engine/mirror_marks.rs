//! How long a node recognizes a bucket that was put back to one of its beats.

use std::sync::atomic::Ordering;

use points::calendar::DAY_NS;
use storage::{Engine, EngineConfig, Environment};

use crate::common::{ManualClocks, manual_clock};

const START_NS: i64 = 1_700_000_000_000_000_000;

#[test]
fn mark_of_the_mirror_is_known_for_thirty_days_and_that_of_an_export_for_good() {
    let directory = tempfile::tempdir().unwrap();
    let clocks = ManualClocks::new(START_NS);
    let config = EngineConfig::in_directory(directory.path());
    let engine = Engine::open_with(config, clocks.environment()).unwrap();
    let mirror_mark = engine.renew_mirror_mark(None, &[]).unwrap().mark;
    let export_mark = engine.history(None).unwrap().writer.mark;
    let knows = |mark| engine.peek_history(Some(mark)).unwrap().knows_mark;

    for day in 1..=40 {
        clocks.advance(DAY_NS);
        engine.renew_mirror_mark(None, &[]).unwrap();
        assert_eq!(knows(mirror_mark), day <= 30, "day {day}");
        assert!(knows(export_mark), "day {day}");
    }
}

#[test]
fn clock_that_jumps_ahead_forgets_no_mark() {
    let directory = tempfile::tempdir().unwrap();
    let clock = manual_clock(START_NS);
    let environment = Environment {
        clock: clock.clone(),
        ..Environment::default()
    };
    let engine =
        Engine::open_with(EngineConfig::in_directory(directory.path()), environment).unwrap();
    let mark = engine.renew_mirror_mark(None, &[]).unwrap().mark;

    clock.0.fetch_add(365 * DAY_NS, Ordering::Relaxed);
    engine.renew_mirror_mark(None, &[]).unwrap();
    assert!(engine.peek_history(Some(mark)).unwrap().knows_mark);
}
