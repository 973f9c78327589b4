//! A seeded model of an operator, who grows, shrinks and repairs a cluster while clients write and delete.
//!
//! Each procedure begins during a period of random faults, and the operator repeats a command until it succeeds. The
//! operator trusts what a command reports: a node whose removal succeeded without a warning is wiped at once. At the
//! end every member must have exactly the ledger.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use proto::member::{Duty, MemberState};

use super::client::ClientHistory;
use super::command::OperatorCommand;
use super::machine::{SimulatedMachine, address};
use super::{
    CHECK_INTERVAL, ClusterFault, DiskLoss, InjectedBug, NODES, SeededRng, SimulatedCluster,
    find_difference, host_name,
};
use crate::common::database::{ClusterObserver, DiskState};

const MACHINES: usize = 4;
const PROCEDURES: usize = 4;
/// The time within which a command must succeed, or the cluster must recover.
const TIMEOUT: Duration = Duration::from_secs(150);
/// The longest time for which two clusters may both serve once they can reach each other.
const MAX_SPLIT: Duration = Duration::from_secs(20);

pub struct Operator {
    cluster: SimulatedCluster,
    rng: SeededRng,
    /// The indexes of the machines that should be members.
    members: BTreeSet<usize>,
    /// When the faults end. `None` once they have.
    faults_until: Option<Duration>,
    /// The last time with faults, or with at most one cluster that served.
    united_at: Duration,
    backup: Option<DiskState>,
    next_port: u16,
    done: Vec<String>,
}

impl Operator {
    /// Runs the procedures of a seed, and returns a summary. Panics if an invariant is broken.
    pub fn run(seed: u64) -> String {
        let history = ClientHistory {
            field_count: u8::MAX,
            observer: Arc::new(ClusterObserver {
                allows_split: true,
                ..ClusterObserver::default()
            }),
            ..ClientHistory::default()
        };
        let mut operator = Self {
            cluster: SimulatedCluster::with_machines(MACHINES, history, seed, InjectedBug::None),
            rng: SeededRng::new(seed),
            members: (0..NODES).collect(),
            faults_until: None,
            united_at: Duration::ZERO,
            backup: None,
            next_port: 9000,
            done: Vec::new(),
        };
        operator.found();
        for _ in 0..PROCEDURES {
            operator.perform_any();
        }
        operator.settle();
        operator.cluster.stop_clients();
        operator.wait(|it| find_difference(&it.member_machines(), &it.cluster.history));
        format!(
            "{}; {}",
            operator.done.join(", "),
            operator.cluster.summary()
        )
    }

    fn machine(&self, index: usize) -> &SimulatedMachine {
        &self.cluster.machines[index]
    }

    fn member_machines(&self) -> Vec<SimulatedMachine> {
        let members = self.members.iter();
        members.map(|index| self.machine(*index).clone()).collect()
    }

    fn any_of(&self, indexes: impl IntoIterator<Item = usize>) -> Option<usize> {
        let indexes: Vec<usize> = indexes.into_iter().collect();
        indexes
            .get(self.rng.below(indexes.len() as u64) as usize)
            .copied()
    }

    fn any_member(&self) -> usize {
        self.any_of(self.members.clone()).unwrap()
    }

    fn note(&mut self, procedure: String) {
        tracing::info!(at = ?self.cluster.elapsed(), "operator: {procedure}");
        self.done.push(procedure);
    }

    fn set_running(&self, index: usize, runs: bool) {
        self.machine(index).runs_database.send_replace(runs);
        self.machine(index).runs_replicator.send_replace(runs);
    }

    /// Stops a machine, changes it, and restarts it.
    fn service(&mut self, index: usize, change: impl FnOnce(&SimulatedMachine)) {
        self.cluster.sim.crash(host_name(index));
        change(self.machine(index));
        self.cluster.sim.bounce(host_name(index));
    }

    fn begin_faults(&mut self) {
        let duration = Duration::from_millis(self.rng.below(3) * self.rng.below(8000));
        self.faults_until = Some(self.cluster.elapsed() + duration);
    }

    fn inject_fault(&mut self) {
        let (a, b) = (self.any_member(), self.any_member());
        let kind = self.rng.below(7);
        tracing::info!(at = ?self.cluster.elapsed(), "fault {kind} of nodes {} and {}", a + 1, b + 1);
        let toggle = |runs: &mut bool| *runs = !*runs;
        match kind {
            0 => self.cluster.inject(&ClusterFault::Restart(a)),
            1 => self.cluster.inject(&ClusterFault::Isolate(a)),
            2 if a != b => self.cluster.inject(&ClusterFault::Partition(a, b)),
            3 | 4 => self.machine(a).runs_replicator.send_modify(toggle),
            5 => self.machine(a).runs_database.send_modify(toggle),
            _ => self.cluster.inject(&ClusterFault::Heal),
        }
    }

    /// Lets some time pass, and checks that two clusters do not both serve.
    fn step(&mut self) {
        let now = self.cluster.elapsed() + CHECK_INTERVAL;
        while self.cluster.elapsed() < now {
            self.cluster.step();
        }
        if self.faults_until.take_if(|until| *until <= now).is_some() {
            self.cluster.inject(&ClusterFault::Heal);
            self.members
                .iter()
                .for_each(|index| self.set_running(*index, true));
        } else if self.faults_until.is_some() && self.rng.below(15) == 0 {
            self.inject_fault();
        }
        let serving = self.member_machines().into_iter();
        let serving = serving.filter(|it| it.model.member_state().allows(Duty::WritePoints));
        let ids: BTreeSet<_> = serving
            .map(|it| it.model.disk.lock().cluster_id.clone())
            .collect();
        if ids.len() <= 1 || self.faults_until.is_some() {
            self.united_at = now;
        }
        assert!(
            now < self.united_at + MAX_SPLIT,
            "two clusters serve: {:?}",
            self.done
        );
    }

    /// Waits until `obstacle` finds none.
    fn wait(&mut self, mut obstacle: impl FnMut(&mut Self) -> Option<String>) {
        let deadline = self.cluster.elapsed() + TIMEOUT;
        while let Some(obstacle) = obstacle(self) {
            assert!(
                self.cluster.elapsed() < deadline,
                "{obstacle} after {:?}",
                self.done
            );
            self.step();
        }
    }

    fn pause(&mut self, max_ms: u64) {
        (0..self.rng.below(max_ms / 100)).for_each(|_| self.step());
    }

    /// Returns the warning of the command.
    fn command(&mut self, asked: usize, command: OperatorCommand) -> String {
        let history = self.cluster.history.clone();
        history.command.issue(asked as u32 + 1, command);
        self.wait(|_| history.command.pending());
        history.command.output.lock().clone()
    }

    fn members_in(&self, is_wanted: impl Fn(MemberState) -> bool) -> Vec<usize> {
        let indexes = self.members.iter().copied();
        let wanted = indexes.filter(|index| is_wanted(self.machine(*index).model.member_state()));
        wanted.collect()
    }

    /// A node that has data but is outside the cluster, and a member of that cluster.
    fn find_outsider(&self) -> Option<(usize, usize)> {
        let member = *self.members_in(|it| it == MemberState::Member).first()?;
        let outside = [
            MemberState::Unjoined,
            MemberState::Excluded,
            MemberState::Removed,
        ];
        let mut outsiders = self.members_in(|it| outside.contains(&it)).into_iter();
        let outsider = outsiders.find(|index| {
            let disk = self.machine(*index).model.disk.lock();
            disk.schema_since_ms != 0 || disk.fence.is_some()
        });
        Some((outsider?, member))
    }

    /// Empties a node and adds it again. The values that only it has are exported, which is outside this model.
    fn bring_back(&mut self, index: usize, asked: usize) {
        self.note(format!("bring back {}", index + 1));
        let members = self.members_in(|state| state == MemberState::Member);
        let members: Vec<_> = members.iter().map(|it| self.machine(*it).clone()).collect();
        self.set_peers(index);
        self.service(index, |machine| {
            machine.excuse_own_values(&members);
            machine.lose_disks(DiskLoss::Both);
        });
        self.command(asked, OperatorCommand::Add(self.machine(index).listed()));
    }

    /// Waits until all members are complete voters of one cluster, and follows the advice that a node gives.
    fn settle(&mut self) {
        self.wait(|it| it.faults_until.map(|_| "faults".into()));
        self.wait(|it| {
            if let Some(found) = it.find_outsider() {
                // The nodes may not have met yet.
                (0..100).for_each(|_| it.step());
                if it.find_outsider() == Some(found) {
                    it.bring_back(found.0, found.1);
                }
            }
            it.find_unsettled()
        });
        for machine in &self.cluster.machines {
            machine.may_be_apart.store(false, Ordering::Relaxed);
        }
    }

    fn find_unsettled(&self) -> Option<String> {
        let machines = self.member_machines();
        let expected: BTreeSet<_> = machines
            .iter()
            .map(|it| (it.listed().cluster_addr, true))
            .collect();
        let views = machines.iter().map(|machine| {
            let state = machine.model.member_state();
            let disk = machine.model.disk.lock();
            let members = disk
                .membership
                .clone()
                .unwrap_or_default()
                .members
                .into_iter();
            let members: BTreeSet<_> = members.map(|it| (it.cluster_addr, it.voter)).collect();
            (
                state,
                members,
                disk.cluster_id.clone(),
                disk.membership_position,
            )
        });
        let views: Vec<_> = views.collect();
        let is_settled = views
            .iter()
            .all(|view| *view == views[0] && view.0 == MemberState::Member && view.1 == expected);
        (!is_settled).then(|| format!("the cluster has not settled: {views:?}"))
    }

    /// Starts three nodes in any order. The first may have run by itself before.
    fn found(&mut self) {
        (0..MACHINES).for_each(|index| self.set_running(index, false));
        let grows = self.rng.below(2) == 0;
        self.note(if grows { "grow" } else { "found" }.into());
        self.machine(0)
            .is_standalone
            .store(grows, Ordering::Relaxed);
        for machine in &self.cluster.machines {
            machine.may_be_apart.store(grows, Ordering::Relaxed);
        }
        for _ in 0..8 {
            let machine = self.machine(self.any_member());
            [&machine.runs_database, &machine.runs_replicator][self.rng.below(2) as usize]
                .send_replace(true);
            self.pause(4000);
        }
        self.begin_faults();
        self.settle();
    }

    fn perform_any(&mut self) {
        let spare = self.any_of((0..MACHINES).filter(|index| !self.members.contains(index)));
        // A wiped node can only come back while the others have a majority.
        let may_lose_disk = self.members.len() >= 3;
        match (self.rng.below(8), spare) {
            (0..=2, _) if self.members.len() > 1 => self.remove(),
            (0..=4, Some(spare)) => self.add(spare),
            (5, _) if may_lose_disk => self.replace_disk(None),
            (6, _) if may_lose_disk => self.replace_disk(self.backup.clone()),
            _ => self.move_member(),
        }
    }

    fn remove(&mut self) {
        let (index, asked) = (self.any_member(), self.any_member());
        self.note(format!("remove {} on {}", index + 1, asked + 1));
        self.begin_faults();
        self.pause(3000);
        let warning = self.command(asked, OperatorCommand::Remove(self.machine(index).listed()));
        self.members.remove(&index);
        let (remaining, is_wiped) = (self.member_machines(), self.rng.below(2) == 0);
        self.set_running(index, false);
        if warning.is_empty() {
            let state = self.machine(index).model.member_state();
            assert!(
                !state.allows(Duty::WritePoints),
                "a removed node is {state:?}"
            );
        } else {
            self.machine(index).excuse_own_values(&remaining);
        }
        self.service(index, |machine| {
            if is_wiped {
                machine.lose_disks(DiskLoss::Both);
            }
        });
        self.settle();
    }

    /// Adds an empty node, or brings a removed one back. The next procedure may begin before it has any points.
    fn add(&mut self, index: usize) {
        self.note(format!("add {}", index + 1));
        let asked = self.any_member();
        self.set_peers(index);
        self.service(index, |_| {});
        self.members.insert(index);
        self.set_running(index, true);
        self.begin_faults();
        self.pause(3000);
        let model = self.machine(index).model.clone();
        if model.member_state() == MemberState::Unjoined {
            self.command(asked, OperatorCommand::Add(self.machine(index).listed()));
            self.wait(|_| {
                (model.member_state() == MemberState::Unjoined).then(|| "unjoined".into())
            });
        }
        if model.member_state() != MemberState::Syncing {
            self.settle();
        }
    }

    fn set_peers(&self, index: usize) {
        let others = self.members.iter().filter(|other| **other != index);
        let peers: Vec<String> = others
            .map(|other| self.machine(*other).listed().cluster_addr)
            .collect();
        self.machine(index).config.lock().cluster.peers = peers.join(", ");
    }

    /// Gives a member another address. It takes writes for a while before the operator announces that.
    fn move_member(&mut self) {
        self.settle();
        let (index, asked) = (self.any_member(), self.any_member());
        self.note(format!("move {} on {}", index + 1, asked + 1));
        let disk = self.machine(index).model.disk.lock().clone();
        self.backup = Some(disk);
        self.next_port += 1;
        let new_address = address(index, self.next_port);
        self.service(index, |machine| {
            machine.config.lock().cluster.cluster_addr = new_address
        });
        self.begin_faults();
        self.pause(15_000);
        self.command(asked, OperatorCommand::Add(self.machine(index).listed()));
        self.settle();
    }

    /// Wipes a member, and restores a backup to it if there is one.
    fn replace_disk(&mut self, backup: Option<DiskState>) {
        self.settle();
        let (index, members) = (self.any_member(), self.member_machines());
        let verb = if backup.is_some() { "restore" } else { "wipe" };
        self.note(format!("{verb} {}", index + 1));
        let disk = self.machine(index).model.disk.lock().clone();
        self.backup = Some(disk);
        self.set_peers(index);
        self.service(index, |machine| {
            machine.excuse_own_values(&members);
            machine.lose_disks(DiskLoss::Both);
            if let Some(backup) = backup {
                machine.may_be_apart.store(true, Ordering::Relaxed);
                *machine.model.disk.lock() = DiskState {
                    changes: backup.changes,
                    points: backup.points,
                    max_version: backup.max_version,
                    schema_version: backup.schema_version,
                    schema_since_ms: backup.schema_since_ms,
                    ..DiskState::default()
                };
            }
        });
        self.begin_faults();
        self.settle();
    }
}
