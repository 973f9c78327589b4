//! Black-box tests of a migration from a real InfluxDB, driven by seeds.
//!
//! `scenario` migrates a server that is in use, and compares the result with a ledger of acknowledged changes. After
//! each command, it also looks for the values that have left the node in the files that runs have saved.
//! `planted_faults` injects faults after a complete migration, and expects `migrate verify` to report each one.
//!
//! `make migration` runs many seeds. `MIGRATION_SEEDS=200` sets the number of `scenario` runs. `PLANTED_SEEDS=10` sets
//! the number of `planted_faults` rounds, with 20 faults each. `TEST_SEED=7` repeats a single seed. The seed does not
//! determine when `migrate` is killed, so a repeated run can behave differently. A failure prints the run's history.

mod change;
mod generate;
mod ledger;
mod planted_faults;
mod scenario;
mod session;
mod state;
mod subscriber;
mod target;

use std::sync::Mutex;
use std::{panic, thread};

use process_tests::random::seeds_from_env;
use process_tests::setting;

/// A scenario spends most of its time waiting, so several run at once.
const CONCURRENT_SEEDS: usize = 4;

/// Runs all seeds even if some fail, because a long run should report every fault that it can find.
fn for_each_seed(count_variable: &str, default_count: u64, run: fn(u64)) {
    let fails = |seed: &u64| {
        eprintln!("TEST_SEED={seed}");
        panic::catch_unwind(|| run(*seed)).is_err()
    };
    let pending = Mutex::new(seeds_from_env(count_variable, default_count));
    let work = || -> Vec<u64> {
        std::iter::from_fn(|| pending.lock().unwrap().next())
            .filter(fails)
            .collect()
    };
    let failed: Vec<u64> = thread::scope(|scope| {
        let workers = [(); CONCURRENT_SEEDS].map(|()| scope.spawn(work));
        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });
    assert!(failed.is_empty(), "failed with TEST_SEED in {failed:?}");
}

#[test]
fn migrated_data_agrees_with_the_model_after_random_changes() {
    for_each_seed("MIGRATION_SEEDS", setting::size(3, 4), scenario::run);
}

#[test]
fn each_injected_fault_is_reported_by_verify() {
    for_each_seed("PLANTED_SEEDS", setting::size(1, 2), planted_faults::run);
}
