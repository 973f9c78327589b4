//! A cluster with a simulated network, simulated time and seeded random numbers.

pub mod availability;
mod client;
mod command;
pub mod determinism;
pub mod handover;
mod injected_bugs;
mod invariants;
pub mod lost_file;
pub mod lost_majority;
mod machine;
mod network;
pub mod operator;
pub mod reset;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use process_tests::random;
use proto::v1::ListedMember;
use replicator::random::Random;

use client::ClientHistory;
use command::OperatorCommand;
pub use injected_bugs::InjectedBug;
use invariants::wals::{WatermarkChecker, check_acknowledged, check_stored};
use invariants::{points, schema};
pub use machine::DiskLoss;
use machine::{SimulatedMachine, address};
use network::{DATABASE_PORT, Firewall, Ports};

pub const NODES: usize = 3;
/// The time within which all nodes must converge after the faults end.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(90);
/// The interval between two checks.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A seeded random number generator (SplitMix64).
pub struct SeededRng(Mutex<random::SeededRng>);

impl SeededRng {
    pub fn new(seed: u64) -> Self {
        // Scramble the seed first. Otherwise, adjacent seeds would produce the same sequence, shifted by one step.
        let state = random::SeededRng::new(seed).next_u64();
        Self(Mutex::new(random::SeededRng::new(state)))
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.next() % bound.max(1)
    }
}

impl Random for SeededRng {
    fn next(&self) -> u64 {
        self.0.lock().unwrap().next_u64()
    }
}

/// An event that affects the cluster.
#[derive(Debug)]
pub enum ClusterFault {
    Partition(usize, usize),
    PartitionOneWay(usize, usize),
    /// Cuts a node off from all others.
    Isolate(usize),
    SlowLink(usize, usize, Duration),
    /// A firewall blocks the connections of all other nodes to these ports of a node.
    RefuseIncoming(usize, Ports),
    /// A firewall blocks the connections of a node to these ports of all others.
    RefuseOutgoing(usize, Ports),
    /// Restores the network and the clocks.
    Heal,
    /// Both processes of a node crash and restart.
    Restart(usize),
    /// Both processes restart with empty disks. Happens at most once per run, because a second loss could destroy the
    /// last copy of some data, or the Raft majority.
    LoseDisks(usize, DiskLoss),
    /// A member is removed, wiped and added again. Counts as a disk loss.
    Replace(usize),
    /// Sets a clock this many milliseconds ahead.
    SkewClock(usize, i64),
}

/// Several machines in one simulation.
pub struct SimulatedCluster {
    sim: turmoil::Sim<'static>,
    machines: Vec<SimulatedMachine>,
    firewall: Firewall,
    history: Arc<ClientHistory>,
    watermarks: WatermarkChecker,
    has_lost_disk: bool,
    /// The only node that may lack the points of a lost file.
    damaged_node: Option<usize>,
    /// The node that is being replaced. It is wiped once it has been removed from the cluster.
    leaving_node: Option<usize>,
    trace: DefaultHasher,
    _home: tempfile::TempDir,
}

fn host_name(index: usize) -> String {
    format!("n{}", index + 1)
}

/// A difference between nodes, if there is one. Panics if they have converged on the wrong data.
fn find_difference(machines: &[SimulatedMachine], history: &ClientHistory) -> Option<String> {
    let difference = points::find_difference(machines);
    let difference = difference.or_else(|| schema::find_difference(machines, history));
    if difference.is_none() {
        points::check(machines, history);
    }
    difference
}

impl SimulatedCluster {
    pub fn new(seed: u64, bug: InjectedBug) -> Self {
        let history = ClientHistory {
            field_count: 2,
            ..ClientHistory::default()
        };
        Self::with_machines(NODES, history, seed, bug)
    }

    /// Creates machines that are all each other's peers.
    fn with_members(count: usize, seed: u64) -> Self {
        let history = ClientHistory {
            field_count: 2,
            ..ClientHistory::default()
        };
        let cluster = Self::with_machines(count, history, seed, InjectedBug::None);

        let peers: Vec<String> = (0..count)
            .map(|index| address(index, DATABASE_PORT))
            .collect();
        for machine in &cluster.machines {
            machine.config.lock().cluster.peers = peers.join(", ");
        }
        cluster
    }

    /// Creates machines. The first three are each other's peers.
    fn with_machines(count: usize, history: ClientHistory, seed: u64, bug: InjectedBug) -> Self {
        // Without a real clock, every run would try the same random names. After three collisions with other runs,
        // tempfile draws from the seeded generator, which would change the rest of this run.
        let prefix = format!("simulation-{}-", std::process::id());
        let home = tempfile::TempDir::with_prefix(prefix).unwrap();
        let history = Arc::new(history);
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(Duration::from_millis(5))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(30))
            .simulation_duration(Duration::from_secs(3600))
            .tcp_capacity(100_000)
            .build();
        let firewall = Firewall::default();
        let machine =
            |index| SimulatedMachine::new(index, seed, bug, home.path(), &history, &firewall);
        let machines: Vec<SimulatedMachine> = (0..count).map(machine).collect();
        for (index, machine) in machines.iter().enumerate() {
            let machine = machine.clone();
            sim.host(host_name(index), move || machine.clone().run());
        }
        Self {
            sim,
            machines,
            firewall,
            history,
            watermarks: WatermarkChecker::default(),
            has_lost_disk: false,
            damaged_node: None,
            leaving_node: None,
            trace: DefaultHasher::new(),
            _home: home,
        }
    }

    pub fn elapsed(&self) -> Duration {
        self.sim.elapsed()
    }

    pub fn step(&mut self) {
        self.sim.step().unwrap();
    }

    /// Lets time pass, and checks the invariants at intervals.
    fn run_for(&mut self, duration: Duration) {
        let end = self.elapsed() + duration;
        while self.elapsed() < end {
            let next_check = self.elapsed() + CHECK_INTERVAL;
            while self.elapsed() < next_check {
                self.step();
            }
            self.check();
        }
    }

    /// Ends the faults and the clients' work, and returns how long the nodes take to become equal.
    pub fn converge(&mut self) -> Duration {
        self.inject(&ClusterFault::Heal);
        self.stop_clients();
        let healed_at = self.elapsed();
        while let Some(difference) = self.find_difference() {
            assert!(
                self.elapsed() < healed_at + CONVERGENCE_TIMEOUT,
                "{difference}"
            );
            self.run_for(CHECK_INTERVAL);
        }
        self.elapsed() - healed_at
    }

    pub fn stop_clients(&self) {
        self.history.is_stopped.store(true, Ordering::Relaxed);
    }

    pub fn inject(&mut self, fault: &ClusterFault) {
        let count = self.machines.len();
        let others = |index: usize| (0..count).filter(move |other| *other != index);
        match fault {
            ClusterFault::Partition(a, b) => self.sim.partition(host_name(*a), host_name(*b)),
            ClusterFault::PartitionOneWay(a, b) => {
                self.sim.partition_oneway(host_name(*a), host_name(*b));
            }
            ClusterFault::Isolate(a) => {
                for b in others(*a) {
                    self.sim.partition(host_name(*a), host_name(b));
                }
            }
            ClusterFault::SlowLink(a, b, latency) => {
                self.sim
                    .set_link_latency(host_name(*a), host_name(*b), *latency);
            }
            ClusterFault::RefuseIncoming(a, ports) => {
                for b in others(*a) {
                    self.firewall.block(&host_name(b), &host_name(*a), *ports);
                }
            }
            ClusterFault::RefuseOutgoing(a, ports) => {
                for b in others(*a) {
                    self.firewall.block(&host_name(*a), &host_name(b), *ports);
                }
            }
            ClusterFault::Heal => {
                self.firewall.open();
                for a in 0..count {
                    if self.machines[a].clock.ahead_ms.load(Ordering::Relaxed) != 0 {
                        self.history.clocks.record_change(a, 0, self.elapsed());
                    }
                    self.set_clock(a, 0);
                    for b in others(a).filter(|b| *b > a) {
                        self.sim.repair(host_name(a), host_name(b));
                        let latency = Duration::from_millis(10);
                        self.sim
                            .set_link_latency(host_name(a), host_name(b), latency);
                    }
                }
            }
            ClusterFault::Restart(a) => {
                self.sim.crash(host_name(*a));
                self.sim.bounce(host_name(*a));
            }
            ClusterFault::LoseDisks(..) | ClusterFault::Replace(_) if self.has_lost_disk => {}
            ClusterFault::LoseDisks(a, loss) => {
                self.has_lost_disk = true;
                self.lose_disks(*a, *loss);
            }
            ClusterFault::Replace(a) => {
                self.has_lost_disk = true;
                self.leaving_node = Some(*a);
                self.issue_command(*a, OperatorCommand::Remove);
            }
            ClusterFault::SkewClock(a, ahead_ms) => {
                let now = self.elapsed();
                self.history.clocks.record_change(*a, *ahead_ms, now);
                self.set_clock(*a, *ahead_ms);
            }
        }
    }

    /// Injects up to five passing faults, a few seconds apart.
    fn inject_passing_faults(&mut self, rng: &SeededRng) {
        for _ in 0..rng.below(6) {
            let a = rng.below(NODES as u64) as usize;
            self.inject(&match rng.below(4) {
                0 => ClusterFault::Isolate(a),
                1 => ClusterFault::Partition(a, (a + 1) % NODES),
                2 => ClusterFault::Restart(a),
                _ => ClusterFault::Heal,
            });
            self.run_for(Duration::from_millis(rng.below(5000)));
        }
    }

    fn set_clock(&self, index: usize, ahead_ms: i64) {
        let clock = &self.machines[index].clock;
        clock.ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    fn lose_disks(&mut self, index: usize, loss: DiskLoss) {
        self.sim.crash(host_name(index));
        if loss != DiskLoss::Replicator {
            self.machines[index].excuse_own_values(&self.machines);
        }
        self.machines[index].lose_disks(loss);
        self.sim.bounce(host_name(index));
    }

    /// Gives the next node a command about the one at `index`.
    fn issue_command(&self, index: usize, command: fn(ListedMember) -> OperatorCommand) {
        let asked = &self.machines[(index + 1) % NODES];
        let command = command(self.machines[index].listed());
        self.history.command.issue(asked.model.node_id, command);
    }

    /// Continues the replacement of a member.
    fn advance_replacement(&mut self) {
        if self.history.command.pending().is_none()
            && let Some(index) = self.leaving_node.take()
        {
            self.lose_disks(index, DiskLoss::Both);
            self.issue_command(index, OperatorCommand::Add);
        }
    }

    /// Checks all invariants.
    pub fn check(&mut self) {
        self.advance_replacement();
        self.watermarks.check(&self.machines);
        schema::check_order(&self.machines);
        schema::check_refused(&self.machines, &self.history);
        self.history.clocks.assert_no_violation();
        if let Some(damaged_node) = self.damaged_node {
            lost_file::check_others_answer(&self.machines, damaged_node);
        }
        if !self.has_lost_disk {
            check_acknowledged(&self.machines);
            check_stored(&self.machines);
        }
        for machine in &self.machines {
            let disk = machine.model.disk.lock();
            let requests = machine.model.requests.load(Ordering::Relaxed);
            (
                requests,
                disk.last_position,
                disk.max_version,
                disk.changes.len(),
            )
                .hash(&mut self.trace);
        }
    }

    /// A difference between the nodes, if there is one. Panics if they have converged on the wrong data.
    pub fn find_difference(&self) -> Option<String> {
        let pending = self.history.command.pending();
        pending.or_else(|| find_difference(&self.machines, &self.history))
    }

    /// A hash of the states seen at all checks so far.
    pub fn trace(&self) -> u64 {
        self.trace.finish()
    }

    pub fn summary(&self) -> String {
        let last_position = |machine: &SimulatedMachine| machine.model.disk.lock().last_position;
        let entries: u64 = self.machines.iter().map(last_position).sum();
        let (committed, attempted) = (
            self.history.changes.lock().len(),
            self.history.change_attempts.load(Ordering::Relaxed),
        );
        let refused = self.history.refused_changes.lock().len();
        let deletes = self.history.observer.deletes.lock().len() / NODES;
        let has_purged = self.machines[0].model.disk.lock().points.purged_below > 0;
        format!(
            "{entries} entries, {committed} of {attempted} changes, {refused} refused, {deletes} deletes, \
             tombstones purged: {has_purged}, disk lost: {}",
            self.has_lost_disk
        )
    }
}
