//! Tests whole clusters in simulated time: real replicators and models of databases, while the network fails, nodes
//! crash and disks are lost. Seeds determine what happens and when.
//!
//! `SIM_SEEDS=1000` runs that many seeds (`make sim`). `TEST_SEED=7` runs only that one, and repeats it down to the last
//! message.

#![allow(clippy::unwrap_used)]

mod common;
mod simulated;

use std::ops::Range;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use process_tests::random::{seed_or, seeds};
use simulated::chance::decided_by;
use simulated::{Cluster, Dice, Fault, Lie, Loss, NODES};

/// The duration of the faults in simulated time. Some runs are long enough for tombstones to be purged.
const FAULTS: [Duration; 4] = [
    Duration::from_secs(90),
    Duration::from_secs(40),
    Duration::from_secs(40),
    Duration::from_secs(40),
];
/// Longest time after the faults until all nodes have everything.
const HEAL: Duration = Duration::from_secs(90);
/// The interval between two checks.
const LOOK_EACH: Duration = Duration::from_millis(100);

/// The prefix of the line with the summary of a run.
const TOLD: &str = "summary: ";

/// The next fault, and the delay before it.
fn next_fault(dice: &Dice) -> (Duration, Fault) {
    let after = Duration::from_millis(dice.below(4000));
    let (a, b) = (
        dice.below(NODES as u64) as usize,
        dice.below(NODES as u64 - 1) as usize,
    );
    let b = (a + 1 + b) % NODES;
    let loss = [Loss::Database, Loss::Replicator, Loss::Both][dice.below(3) as usize];
    let fault = match dice.below(28) {
        0..=3 => Fault::Cut(a, b),
        4..=5 => Fault::CutOneWay(a, b),
        6..=8 => Fault::Alone(a),
        9..=11 => Fault::Slow(a, b, Duration::from_millis(dice.below(800))),
        12..=16 => Fault::Heal,
        17 => Fault::Lose(a, loss),
        18 => Fault::Replace(a),
        19..=21 => Fault::Clock(a, dice.below(600_000) as i64 - 300_000),
        _ => Fault::Restart(a),
    };
    (after, fault)
}

/// Runs a cluster and returns a summary. Panics if something is lost or in another order.
fn live(seed: u64, lie: Lie) -> String {
    let dice = Dice::new(seed);
    let mut cluster = Cluster::new(seed, lie);
    let mut next = next_fault(&dice);
    let (mut at, mut looked) = (next.0, Duration::ZERO);
    while cluster.elapsed() < FAULTS[seed as usize % FAULTS.len()] {
        cluster.step();
        if cluster.elapsed() >= at {
            tracing::info!(at = ?cluster.elapsed(), fault = ?next.1);
            cluster.suffer(&next.1);
            next = next_fault(&dice);
            at = cluster.elapsed() + next.0;
        }
        if cluster.elapsed() >= looked + LOOK_EACH {
            looked = cluster.elapsed();
            cluster.check();
        }
    }
    cluster.suffer(&Fault::Heal);
    cluster.stop_clients();
    let healed = cluster.elapsed();
    while let Some(missing) = cluster.difference() {
        assert!(cluster.elapsed() < healed + HEAL, "{missing}");
        while cluster.elapsed() < looked + LOOK_EACH {
            cluster.step();
        }
        looked = cluster.elapsed();
        cluster.check();
    }
    let took = cluster.elapsed() - healed;
    let (summary, trace) = (cluster.summary(), cluster.trace());
    format!("{summary}, equal after {took:?}, trace {trace:016x}")
}

/// Runs a simulation in a separate process, so that random numbers that libraries draw once per process are the same
/// each time. Returns the summary, or the whole output if the run failed.
fn lived(seed: u64, lie: Lie) -> Result<String, String> {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["single_run", "--exact", "--ignored", "--nocapture"]);
    command.env("TEST_SEED", seed.to_string());
    let ended = command.env("SIM_LIE", format!("{lie:?}")).output().unwrap();
    let printed = [ended.stdout, ended.stderr].concat();
    let printed = String::from_utf8_lossy(&printed).into_owned();
    if std::env::var_os("SIM_LOG").is_some() {
        eprintln!("{printed}");
    }
    let told = printed.lines().find(|line| line.starts_with(TOLD));
    match told.filter(|_| ended.status.success()) {
        Some(told) => Ok(told[TOLD.len()..].to_string()),
        None => Err(printed),
    }
}

/// `SIM_LOG=info` shows the logs of the replicators.
fn show_log() {
    let Ok(level) = std::env::var("SIM_LOG") else {
        return;
    };
    let settings = observability::tracing::Settings {
        level: &level,
        format: "text",
        otlp_endpoint: "",
        otlp_sample_ratio: 0.0,
        service: "simulation",
        crates: &["replicator"],
    };
    observability::tracing::init(&settings).unwrap();
}

/// The test that [`lived`] starts.
#[test]
#[ignore = "run as a subprocess by the other tests"]
fn one_life() {
    let seed = seed_or(0);
    let lie = std::env::var("SIM_LIE").unwrap_or_default();
    let lie = Lie::ALL.into_iter().find(|own| format!("{own:?}") == lie);
    show_log();
    let told = decided_by(seed, move || live(seed, lie.unwrap_or(Lie::None)));
    println!("\n{TOLD}{}", told.unwrap());
}

#[test]
fn whatever_happens_all_nodes_get_everything_in_one_order() {
    let Range { start: first, end } = seeds("SIM_SEEDS", 50);
    let next = AtomicU64::new(first);
    let live_on = || {
        while let Some(seed) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|own| *own < end) {
            match lived(seed, Lie::None) {
                Ok(told) => eprintln!("TEST_SEED={seed}: {told}"),
                Err(printed) => panic!("TEST_SEED={seed}: {printed}"),
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(live_on);
        }
    });
}

/// A failed seed can be examined again.
#[test]
fn a_seed_is_the_same_life_again() {
    for seed in [1, 2, 5] {
        let first = lived(seed, Lie::None).unwrap();
        for _ in 0..2 {
            assert_eq!(lived(seed, Lie::None).unwrap(), first, "TEST_SEED={seed}");
        }
    }
}

/// Each deliberate fault must break a run that succeeds without it. Otherwise the simulation would prove nothing.
#[test]
fn what_is_built_wrongly_is_noticed() {
    for lie in Lie::ALL.into_iter().filter(|lie| *lie != Lie::None) {
        let broken = (0..30).find(|seed| lived(*seed, lie).is_err());
        let seed = broken.unwrap_or_else(|| panic!("{lie:?} is not detected"));
        let well = lived(seed, Lie::None);
        assert!(
            well.is_ok(),
            "seed {seed} fails without {lie:?}, too: {well:?}"
        );
    }
}
