//! A cluster with a simulated network, simulated time and seeded random numbers.

pub mod chance;
mod invariants;
mod lies;
mod machine;
mod network;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use process_tests::random;
use replicator::random::Random;

use invariants::logs::{Watermarks, check_acknowledged, check_stored};
use invariants::{points, schema};
pub use lies::Lie;
pub use machine::Loss;
use machine::{Machine, Order, Told};

pub const NODES: usize = 3;

/// Random numbers that a seed determines (SplitMix64).
pub struct Dice(Mutex<random::Random>);

impl Dice {
    pub fn new(seed: u64) -> Self {
        // Mixes the seed. Neighbouring seeds would otherwise lead to the same numbers, one step apart.
        let first = random::Random::new(seed).next_u64();
        Self(Mutex::new(random::Random::new(first)))
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.next() % bound.max(1)
    }
}

impl Random for Dice {
    fn next(&self) -> u64 {
        self.0.lock().unwrap().next_u64()
    }
}

/// An event that affects the cluster.
#[derive(Debug)]
pub enum Fault {
    Cut(usize, usize),
    CutOneWay(usize, usize),
    /// Cuts a node off from all others.
    Alone(usize),
    Slow(usize, usize, Duration),
    /// Restores the network and the clocks.
    Heal,
    /// Both processes of a node crash and restart.
    Restart(usize),
    /// Both processes restart with empty disks. Happens once per run, because data that only one disk has may be lost,
    /// and so may a majority.
    Lose(usize, Loss),
    /// A member is removed, and added again once its disks are empty. Counts as a loss.
    Replace(usize),
    /// Sets a clock this many milliseconds ahead.
    Clock(usize, i64),
}

/// Several machines in one simulation.
pub struct Cluster {
    sim: turmoil::Sim<'static>,
    machines: Vec<Machine>,
    told: Arc<Told>,
    watermarks: Watermarks,
    has_lost: bool,
    /// The node to empty once it is no longer a member.
    leaving: Option<usize>,
    trace: DefaultHasher,
    _home: tempfile::TempDir,
}

fn name(index: usize) -> String {
    format!("n{}", index + 1)
}

impl Cluster {
    pub fn new(seed: u64, lie: Lie) -> Self {
        let home = tempfile::tempdir().unwrap();
        let told = Arc::new(Told::default());
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(Duration::from_millis(5))
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(30))
            .simulation_duration(Duration::from_secs(3600))
            .tcp_capacity(100_000)
            .build();
        let machine = |index| Machine::new(index, (seed, lie), home.path(), &told);
        let machines: Vec<Machine> = (0..NODES).map(machine).collect();
        for (index, machine) in machines.iter().enumerate() {
            let machine = machine.clone();
            sim.host(name(index), move || machine.clone().run());
        }
        Self {
            sim,
            machines,
            told,
            watermarks: Watermarks::default(),
            has_lost: false,
            leaving: None,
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

    pub fn stop_clients(&self) {
        self.told.is_over.store(true, Ordering::Relaxed);
    }

    pub fn suffer(&mut self, fault: &Fault) {
        let others = |one: usize| (0..NODES).filter(move |other| *other != one);
        match fault {
            Fault::Cut(a, b) => self.sim.partition(name(*a), name(*b)),
            Fault::CutOneWay(a, b) => self.sim.partition_oneway(name(*a), name(*b)),
            Fault::Alone(a) => {
                for b in others(*a) {
                    self.sim.partition(name(*a), name(b));
                }
            }
            Fault::Slow(a, b, latency) => {
                self.sim.set_link_latency(name(*a), name(*b), *latency);
            }
            Fault::Heal => {
                for a in 0..NODES {
                    if self.machines[a].clock.ahead_ms.load(Ordering::Relaxed) != 0 {
                        self.told.clocks.note_change(a, 0, self.elapsed());
                    }
                    self.set_clock(a, 0);
                    for b in others(a).filter(|b| *b > a) {
                        self.sim.repair(name(a), name(b));
                        let latency = Duration::from_millis(10);
                        self.sim.set_link_latency(name(a), name(b), latency);
                    }
                }
            }
            Fault::Restart(a) => {
                self.sim.crash(name(*a));
                self.sim.bounce(name(*a));
            }
            Fault::Lose(..) | Fault::Replace(_) if self.has_lost => {}
            Fault::Lose(a, loss) => {
                self.has_lost = true;
                self.lose(*a, *loss);
            }
            Fault::Replace(a) => {
                self.has_lost = true;
                self.leaving = Some(*a);
                self.order(*a, true);
            }
            Fault::Clock(a, ahead_ms) => {
                let now = self.elapsed();
                self.told.clocks.note_change(*a, *ahead_ms, now);
                self.set_clock(*a, *ahead_ms);
            }
        }
    }

    fn set_clock(&self, index: usize, ahead_ms: i64) {
        let clock = &self.machines[index].clock;
        clock.ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    fn lose(&mut self, index: usize, loss: Loss) {
        self.sim.crash(name(index));
        self.machines[index].lose(loss, &self.machines);
        self.sim.bounce(name(index));
    }

    fn order(&self, index: usize, is_removal: bool) {
        *self.told.order.lock() = Some(Order { index, is_removal });
    }

    /// Continues the replacement of a member.
    fn replace(&mut self) {
        if self.told.order.lock().is_none()
            && let Some(index) = self.leaving.take()
        {
            self.lose(index, Loss::Both);
            self.order(index, false);
        }
    }

    /// Checks everything that must hold at any time.
    pub fn check(&mut self) {
        self.replace();
        self.watermarks.check(&self.machines);
        schema::check_order(&self.machines);
        self.told.clocks.assert_right();
        if !self.has_lost {
            check_acknowledged(&self.machines);
            check_stored(&self.machines);
        }
        for machine in &self.machines {
            let disk = machine.model.disk.lock();
            let requests = machine.model.requests.load(Ordering::Relaxed);
            (requests, disk.last, disk.clock, disk.changes.len()).hash(&mut self.trace);
        }
    }

    /// A difference between the nodes, if there is one. Panics if the nodes can never have everything.
    pub fn difference(&self) -> Option<String> {
        if let Some(order) = &*self.told.order.lock() {
            let index = order.index + 1;
            return Some(format!(
                "node {index} has not been removed and re-added yet"
            ));
        }
        let points = points::difference(&self.machines);
        let difference = points.or_else(|| schema::difference(&self.machines, &self.told));
        if difference.is_none() {
            points::check(&self.machines, &self.told);
        }
        difference
    }

    /// A hash of the state at every check.
    pub fn trace(&self) -> u64 {
        self.trace.finish()
    }

    pub fn summary(&self) -> String {
        let last = |machine: &Machine| machine.model.disk.lock().last;
        let entries: u64 = self.machines.iter().map(last).sum();
        let (made, tried) = (
            self.told.changes.lock().len(),
            self.told.tries.load(Ordering::Relaxed),
        );
        let deletes = self.told.witness.deletes.lock().len() / NODES;
        let purged = self.machines[0].model.disk.lock().points.purged_below > 0;
        format!(
            "{entries} entries, {made} of {tried} changes, {deletes} deletes, tombstones purged: {purged}, \
             disk lost: {}",
            self.has_lost
        )
    }
}
