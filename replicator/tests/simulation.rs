//! Tests whole clusters in simulated time. Real replicators run against model databases while the network fails,
//! nodes crash and disks are lost. The seed determines what happens and when.
//!
//! `SIM_SEEDS=1000` runs 1000 seeds (`make sim`). `TEST_SEED=7` runs only that seed, and reproduces its run exactly.

#![allow(clippy::unwrap_used)]

mod common;
mod simulated;

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use process_tests::random::{seed_or, seeds_from_env};
use process_tests::setting;
use simulated::availability::{self, Row};
use simulated::determinism::run_seeded;
use simulated::operator::Operator;
use simulated::{
    CHECK_INTERVAL, ClusterFault, DiskLoss, InjectedBug, NODES, SeededRng, SimulatedCluster,
    handover, lost_file, lost_majority, reset,
};

/// How long faults are injected, in simulated time. The seed selects one of these durations. Some runs are long
/// enough for tombstones to be purged.
const FAULT_DURATIONS: [Duration; 4] = [
    Duration::from_secs(90),
    Duration::from_secs(40),
    Duration::from_secs(40),
    Duration::from_secs(40),
];

/// The prefix of the line with the summary of a run.
const SUMMARY_PREFIX: &str = "summary: ";

/// The next fault, and the delay before it.
fn next_fault(rng: &SeededRng) -> (Duration, ClusterFault) {
    let delay = Duration::from_millis(rng.below(4000));
    let (a, b) = (
        rng.below(NODES as u64) as usize,
        rng.below(NODES as u64 - 1) as usize,
    );
    let b = (a + 1 + b) % NODES;
    let loss = [DiskLoss::Database, DiskLoss::Replicator, DiskLoss::Both][rng.below(3) as usize];
    let fault = match rng.below(28) {
        0..=3 => ClusterFault::Partition(a, b),
        4..=5 => ClusterFault::PartitionOneWay(a, b),
        6..=8 => ClusterFault::Isolate(a),
        9..=11 => ClusterFault::SlowLink(a, b, Duration::from_millis(rng.below(800))),
        12..=16 => ClusterFault::Heal,
        17 => ClusterFault::LoseDisks(a, loss),
        18 => ClusterFault::Replace(a),
        19..=21 => ClusterFault::SkewClock(a, rng.below(600_000) as i64 - 300_000),
        _ => ClusterFault::Restart(a),
    };
    (delay, fault)
}

/// Runs a cluster and returns a summary. Panics if data is lost or reordered.
fn simulate(seed: u64, bug: InjectedBug) -> String {
    let rng = SeededRng::new(seed);
    let mut cluster = SimulatedCluster::new(seed, bug);
    let mut scheduled = next_fault(&rng);
    let (mut next_fault_at, mut last_check_at) = (scheduled.0, Duration::ZERO);
    while cluster.elapsed() < FAULT_DURATIONS[seed as usize % FAULT_DURATIONS.len()] {
        cluster.step();
        if cluster.elapsed() >= next_fault_at {
            tracing::info!(at = ?cluster.elapsed(), fault = ?scheduled.1);
            cluster.inject(&scheduled.1);
            scheduled = next_fault(&rng);
            next_fault_at = cluster.elapsed() + scheduled.0;
        }
        if cluster.elapsed() >= last_check_at + CHECK_INTERVAL {
            last_check_at = cluster.elapsed();
            cluster.check();
        }
    }
    let elapsed = cluster.converge();
    let (summary, trace) = (cluster.summary(), cluster.trace());
    format!("{summary}, equal after {elapsed:?}, trace {trace:016x}")
}

/// The command that runs a simulation in a separate process. Some libraries draw random numbers once per process, so
/// only a fresh process makes them the same in every run.
fn simulation_command(test: &str, seed: u64, bug: InjectedBug) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([test, "--exact", "--ignored", "--nocapture"]);
    // With more threads the harness waits for a deadline, and on the simulated clock that wait is a busy loop.
    command.args(["--test-threads", "1"]);
    command.env("TEST_SEED", seed.to_string());
    command.env("SIM_BUG", format!("{bug:?}"));
    command
}

/// The output of a simulation.
struct Run {
    output: String,
    has_succeeded: bool,
}

impl Run {
    fn of(command: &mut Command) -> Self {
        let result = command.output().unwrap();
        let output = String::from_utf8_lossy(&[result.stdout, result.stderr].concat()).into_owned();
        if std::env::var_os("SIM_LOG").is_some() {
            eprintln!("{output}");
        }

        Self {
            output,
            has_succeeded: result.status.success(),
        }
    }

    /// Checks that consecutive lines of the log have these texts.
    #[track_caller]
    fn assert_logged(&self, texts: &[&str]) {
        let lines: Vec<&str> = self.output.lines().collect();
        let is_logged = lines.windows(texts.len()).any(|lines| {
            lines
                .iter()
                .zip(texts)
                .all(|(line, text)| line.contains(text))
        });

        assert!(
            is_logged,
            "this seed no longer reaches its situation, so pin one that logs {texts:?}:\n{}",
            self.output
        );
    }
}

/// Returns the summary, or the whole output if the run failed.
fn run_in_subprocess(test: &str, seed: u64, bug: InjectedBug) -> Result<String, String> {
    let run = Run::of(&mut simulation_command(test, seed, bug));
    let summary = run
        .output
        .lines()
        .find_map(|line| line.strip_prefix(SUMMARY_PREFIX));

    match summary.filter(|_| run.has_succeeded) {
        Some(summary) => Ok(summary.to_string()),
        None => Err(run.output),
    }
}

/// Runs a pinned seed with the log of the leader's decisions, and checks that it succeeds. Any change of timing can take
/// a seed away from the situation for which it was pinned, so its test must find that situation in the log.
fn run_logged(test: &str, seed: u64) -> Run {
    let run = Run::of(
        simulation_command(test, seed, InjectedBug::None)
            .env("SIM_LOG", "replicator::cluster::members=debug")
            .env_remove("RUST_LOG"),
    );

    assert!(run.has_succeeded, "TEST_SEED={seed}: {}", run.output);
    run
}

fn simulate_in_subprocess(seed: u64, bug: InjectedBug) -> Result<String, String> {
    run_in_subprocess("single_run", seed, bug)
}

/// `SIM_LOG=info` shows the logs of the replicators.
fn init_logging() {
    let Ok(level) = std::env::var("SIM_LOG") else {
        return;
    };
    let settings = observability::tracing::TracingSettings {
        level: &level,
        format: "text",
        otlp_endpoint: "",
        otlp_sample_ratio: 0.0,
        service: "simulation",
        crates: &["replicator", "simulation"],
    };
    observability::tracing::init(&settings).unwrap();
}

/// Runs the seed that [`run_in_subprocess`] has chosen.
fn run_and_print_summary(run: fn(u64) -> String) {
    let seed = seed_or(0);
    init_logging();
    let summary = run_seeded(seed, move || run(seed));
    eprintln!("\n{SUMMARY_PREFIX}{}", summary.unwrap());
}

/// The test that [`simulate_in_subprocess`] starts.
#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_run() {
    run_and_print_summary(|seed| simulate(seed, injected_bug()));
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_reset_run() {
    run_and_print_summary(|seed| reset::run(seed, injected_bug()));
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_leader_reset_run() {
    run_and_print_summary(reset::run_with_leader_cut_off);
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_lost_file_run() {
    run_and_print_summary(|seed| lost_file::run(seed, injected_bug()));
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_lost_majority_run() {
    run_and_print_summary(lost_majority::run);
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_handover_run() {
    run_and_print_summary(handover::run);
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_availability_run() {
    run_and_print_summary(availability::run);
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_control_run() {
    run_and_print_summary(availability::run_control);
}

fn injected_bug() -> InjectedBug {
    let name = std::env::var("SIM_BUG").unwrap_or_default();
    let mut bugs = InjectedBug::ALL.into_iter();
    bugs.find(|bug| format!("{bug:?}") == name)
        .unwrap_or(InjectedBug::None)
}

#[test]
#[ignore = "run as a subprocess by the other tests"]
fn single_operator_run() {
    run_and_print_summary(Operator::run);
}

#[test]
fn cluster_converges_under_random_faults() {
    run_seeds(
        "single_run",
        seeds_from_env("SIM_SEEDS", setting::size(4, 8)),
    );
}

#[test]
fn operator_neither_loses_nor_revives_points() {
    run_seeds(
        "single_operator_run",
        seeds_from_env("SIM_SEEDS", setting::size(3, 5)),
    );
}

/// In this run, the better node cannot take over until the leader has recorded its new address.
#[test]
fn leader_changes_members_between_handovers_that_fail() {
    let run = run_logged("single_operator_run", 102);

    run.assert_logged(&["changing the members after a handover that has failed step=SetAddress"]);
}

#[test]
fn node_reset_to_an_earlier_state_neither_revives_nor_loses_points() {
    run_seeds("single_reset_run", seeds_from_env("SIM_SEEDS", 2));
}

#[test]
fn leader_that_is_reset_and_cut_off_does_not_reuse_the_indexes_of_forgotten_changes() {
    run_seeds("single_leader_reset_run", seeds_from_env("SIM_SEEDS", 1));
}

#[test]
fn lost_file_stops_no_intact_node_and_is_repaired_or_causes_a_warning() {
    run_seeds("single_lost_file_run", seeds_from_env("SIM_SEEDS", 3));
}

#[test]
fn changes_without_a_majority_are_refused_and_never_applied() {
    run_seeds("single_lost_majority_run", seeds_from_env("SIM_SEEDS", 2));
}

#[test]
fn changes_that_meet_a_handover_succeed_in_clusters_of_two_to_five() {
    let seeds = seeds_from_env("SIM_SEEDS", setting::size(3, 4));
    run_seeds("single_handover_run", seeds);
}

/// In this run, a node wins the election while the old leader still waits for the answer to its second request.
#[test]
fn handover_that_waits_for_an_answer_ends_when_another_node_leads() {
    let run = run_logged("single_handover_run", 2);

    run.assert_logged(&[
        "asking a peer to stand for election",
        "another node has taken over leadership",
    ]);
}

/// In this run, the first candidate is defeated, and the old leader wins shortly before its next attempt is due.
#[test]
fn leader_that_has_just_won_again_asks_no_candidate_before_it_can_vote() {
    let run = run_logged("single_handover_run", 152);

    run.assert_logged(&["waiting for the lease of this node's own election"]);
}

/// The rows of `make test`. With three members: a leader that cannot be called, or cannot deliver, a follower that cannot
/// call its peers, and one that wins an election although its replicator cannot be called.
const USUAL_ROWS: [u64; 4] = [1, 4, 11, 26];

/// `make sim` runs each row once. With `SIM_ROWS=640`, it runs each row with ten seeds.
fn availability_seeds() -> Vec<u64> {
    let is_chosen = ["SIM_SEEDS", "TEST_SEED"]
        .iter()
        .any(|name| std::env::var_os(name).is_some());
    let all_rows = seeds_from_env("SIM_ROWS", Row::COUNT).collect();
    if is_chosen {
        return all_rows;
    }

    setting::size(USUAL_ROWS.to_vec(), all_rows)
}

#[test]
fn healthy_majority_changes_the_schema_and_runs_jobs_while_a_fault_lasts() {
    run_seeds("single_availability_run", availability_seeds());
}

#[test]
fn nobody_counts_as_half_alive_if_all_nodes_or_none_have_a_majority() {
    run_seeds("single_control_run", seeds_from_env("SIM_ROWS", 3));
}

fn run_seeds(test: &str, seeds: impl IntoIterator<Item = u64>) {
    let seeds: Vec<u64> = seeds.into_iter().collect();
    let next_index = AtomicUsize::new(0);
    let worker = || {
        while let Some(seed) = seeds.get(next_index.fetch_add(1, Ordering::Relaxed)) {
            match run_in_subprocess(test, *seed, InjectedBug::None) {
                Ok(summary) => eprintln!("TEST_SEED={seed}: {summary}"),
                Err(output_text) => panic!("TEST_SEED={seed}: {output_text}"),
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(worker);
        }
    });
}

/// Makes sure that a failing seed can be debugged.
#[test]
fn same_seed_reproduces_same_run() {
    for seed in seeds_from_env("SIM_SEEDS", 1).take(3).map(|seed| seed + 1) {
        let first = simulate_in_subprocess(seed, InjectedBug::None).unwrap();
        for _ in 0..setting::size(1, 2) {
            assert_eq!(
                simulate_in_subprocess(seed, InjectedBug::None).unwrap(),
                first,
                "TEST_SEED={seed}"
            );
        }
    }
}

/// Each injected bug must break a run that succeeds without it. Otherwise the simulation would prove nothing.
/// `make sim` tries all of them.
#[test]
fn injected_bugs_are_detected() {
    let bugs = setting::size(vec![InjectedBug::Deletes], InjectedBug::ALL.to_vec());
    for bug in bugs.into_iter().filter(|bug| *bug != InjectedBug::None) {
        let test = match bug {
            InjectedBug::Resets => "single_reset_run",
            InjectedBug::Losses => "single_lost_file_run",
            _ => "single_run",
        };
        let mut candidates = [bug.known_seed()].into_iter().chain(0..30);
        let failing_seed = candidates.find(|seed| run_in_subprocess(test, *seed, bug).is_err());
        let seed = failing_seed.unwrap_or_else(|| panic!("{bug:?} is not detected"));
        eprintln!("TEST_SEED={seed} detects {bug:?}");
        let baseline = run_in_subprocess(test, seed, InjectedBug::None);
        assert!(
            baseline.is_ok(),
            "seed {seed} fails without {bug:?}, too: {baseline:?}"
        );
    }
}
