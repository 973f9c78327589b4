//! A seeded model of an operator, with real processes. The simulation has the same model, and far more seeds.
//!
//! Each procedure begins during a period of random faults. The operator repeats a command until it succeeds, and then
//! trusts it: a node is wiped as soon as its removal, or `--wait-equal`, has succeeded. After each procedure every ready
//! node must converge on the ledger, whether it is a member or not. Two ready clusters could not both do that.

pub mod ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;
use std::sync::{Arc, RwLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use process_tests::network::Network;
use process_tests::random::{SeededRng, seeds_from_env};
use process_tests::{Client, Cluster};

use self::ledger::{Ledger, SCHEMA};

const MACHINES: usize = 4;
const PROCEDURES: usize = 3;
/// The time within which a command must succeed, or the cluster must recover.
const TIMEOUT: Duration = Duration::from_secs(150);
/// The pace of the operator and the clients.
const STEP: Duration = Duration::from_millis(100);

/// The nodes that clients use, by index.
type ClientPool = RwLock<BTreeMap<usize, Client>>;

struct Operator {
    cluster: Cluster,
    network: Network,
    rng: SeededRng,
    /// The machines that should be members.
    members: BTreeSet<usize>,
    pool: Arc<ClientPool>,
    ledger: Arc<Ledger>,
    /// When the faults end. `None` once they have.
    faults_until: Option<Instant>,
    done: Vec<String>,
}

#[test]
fn operator_neither_loses_nor_revives_points_as_root() {
    for seed in seeds_from_env("OPERATOR_SEEDS", 1) {
        eprintln!("TEST_SEED={seed}: {}", Operator::new(seed).run(seed));
    }
}

/// Acts on a random node again and again, until the pool is dropped.
fn run_client(pool: &Weak<ClientPool>, seed: u64, act: impl Fn(usize, &Client, &mut SeededRng)) {
    let mut rng = SeededRng::new(seed);
    while let Some(pool) = pool.upgrade() {
        let clients = pool.read().unwrap();
        if let Some((node, client)) = clients.iter().nth(rng.below(clients.len().max(1))) {
            act(*node, client, &mut rng);
        }
        drop(clients);
        // Otherwise the clients would keep the pool alive for each other.
        drop(pool);
        thread::sleep(STEP);
    }
}

impl Operator {
    fn new(seed: u64) -> Self {
        let network = Network::new(MACHINES);
        let mut cluster = Cluster::on_hosts(&network).with_elections();
        // Tombstones are then purged, and silent nodes given up, within a run.
        cluster.set("cluster", "anti_entropy_interval_secs", "2");
        cluster.set("cluster", "heartbeat_interval_secs", "1");
        cluster.set("flush", "interval_secs", "5");
        Self {
            cluster,
            network,
            rng: SeededRng::new(seed),
            members: (0..3).collect(),
            pool: Arc::default(),
            ledger: Arc::default(),
            faults_until: None,
            done: vec![format!("seed {seed}")],
        }
    }

    fn run(mut self, seed: u64) -> String {
        let clients = [true, false].map(|writes| {
            let (pool, ledger) = (Arc::downgrade(&self.pool), self.ledger.clone());
            thread::spawn(move || {
                run_client(&pool, seed + u64::from(writes), |node, client, rng| {
                    if writes {
                        ledger.write(node, client);
                    } else if rng.below(4) == 0 {
                        ledger.delete(client, rng);
                    }
                });
            })
        });
        self.found();
        for _ in 0..PROCEDURES {
            self.perform_any();
        }
        self.pool = Arc::default();
        for client in clients {
            client.join().unwrap();
        }
        self.wait(|it| {
            let mut answers = BTreeSet::new();
            for index in &it.members {
                answers.insert(
                    it.ledger
                        .check_points(&it.ledger.snapshot(), it.cluster.client(*index))?,
                );
                it.ledger.check_roll_up(it.cluster.client(*index))?;
            }
            (answers.len() == 1)
                .then_some(())
                .ok_or("the members differ".into())
        });
        format!("{}; {}", self.done.join(", "), self.ledger.summary())
    }

    fn any_member(&mut self) -> usize {
        let position = self.rng.below(self.members.len());
        *self.members.iter().nth(position).unwrap()
    }

    fn connect_clients(&self, index: usize) {
        let client = Client::new(&self.cluster.nodes[index].url());
        self.pool.write().unwrap().insert(index, client);
    }

    fn update_peers(&mut self) {
        let members: Vec<usize> = self.members.iter().copied().collect();
        self.cluster.set_peers(&members);
    }

    /// Starts or kills one of the two processes of a node.
    fn set_running(&mut self, index: usize, is_database: bool, runs: bool) {
        let node = &mut self.cluster.nodes[index];
        match (is_database, runs) {
            (true, true) if node.database.is_none() => node.start_database(),
            (false, true) if !node.has_replicator() => node.start_replicator(),
            (true, false) => node.kill_database(),
            (false, false) => node.kill_replicator(),
            _ => {}
        }
    }

    fn begin_faults(&mut self) {
        let duration = Duration::from_millis(self.rng.between(0, 2) * self.rng.between(0, 5000));
        self.faults_until = Some(Instant::now() + duration);
    }

    /// Lets some time pass. Processes that are not running start in random order, at the latest when the faults end.
    fn step(&mut self) {
        thread::sleep(STEP);
        if self
            .faults_until
            .take_if(|until| *until <= Instant::now())
            .is_some()
        {
            self.network.heal();
            for index in self.members.clone() {
                self.set_running(index, false, true);
                self.set_running(index, true, true);
            }
        } else if self.faults_until.is_some() && self.rng.below(5) == 0 {
            let (index, is_database) = (self.any_member(), self.rng.below(2) == 0);
            match self.rng.below(8) {
                0 => self.network.isolate(index),
                1 => self.network.heal(),
                kind => self.set_running(index, is_database, kind > 3),
            }
        }
    }

    fn pause(&mut self, max_steps: usize) {
        (0..self.rng.below(max_steps)).for_each(|_| self.step());
    }

    fn wait<T>(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<T, String>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match attempt(self) {
                Ok(value) => return value,
                Err(reason) => assert!(Instant::now() < deadline, "{:?}: {reason}", self.done),
            }
            (0..3).for_each(|_| self.step());
        }
    }

    /// Runs a command once, and returns its output. It may be interrupted while there are faults.
    fn try_command(&mut self, asked: usize, arguments: &str) -> Result<String, String> {
        let mut command = self.cluster.nodes[asked].command(arguments);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let (mut child, deadline) = (command.spawn().unwrap(), Instant::now() + TIMEOUT);
        while child.try_wait().unwrap().is_none() {
            self.step();
            if self.faults_until.is_some() && self.rng.below(30) == 0 || Instant::now() > deadline {
                child.kill().unwrap();
            }
        }
        let output = child.wait_with_output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() {
            Ok(text)
        } else {
            Err(format!("{arguments}: {text}"))
        }
    }

    fn command(&mut self, asked: usize, arguments: &str) -> String {
        self.wait(|it| it.try_command(asked, arguments))
    }

    /// Waits until all members are ready voters, and all ready nodes have what has been written so far.
    fn settle(&mut self) {
        while self.faults_until.is_some() {
            self.step();
        }
        self.wait(|it| {
            for index in it.members.clone() {
                let node = &it.cluster.nodes[index];
                let state = node.member_state();
                if ["excluded", "removed"].contains(&&*state) {
                    it.bring_back(index)?;
                } else if !node.is_ready() || node.voter_count() != it.members.len() {
                    return Err(format!(
                        "node {} is {state}, with {} voters",
                        index + 1,
                        node.voter_count()
                    ));
                }
            }
            Ok(())
        });
        let expected = self.ledger.snapshot();
        self.wait(|it| {
            let mut ready = it.cluster.nodes.iter().filter(|node| node.is_ready());
            ready.try_for_each(|node| it.ledger.check_points(&expected, node.client()).map(drop))
        });
    }

    /// Empties a node that is outside the cluster, and adds it again. It has no point that the ledger requires of it.
    fn bring_back(&mut self, index: usize) -> Result<(), String> {
        let mut members = self.members.iter().copied();
        let asked = members.find(|other| self.cluster.nodes[*other].is_ready());
        let asked = asked.ok_or("no node is ready")?;
        self.done.push(format!("bring back {}", index + 1));
        self.cluster.nodes[index].wipe();
        self.cluster.nodes[index].start();
        self.announce(index, asked);
        Err(format!("node {} is joining", index + 1))
    }

    /// Starts three nodes. The first may have run by itself before.
    fn found(&mut self) {
        let grows = self.rng.below(2) == 0;
        self.done.push(if grows { "grow" } else { "found" }.into());
        self.update_peers();
        if grows {
            self.cluster.nodes[0].run_standalone(|node| {
                node.client().run(SCHEMA);
                (0..40).for_each(|_| self.ledger.write(0, node.client()));
                (0..10).for_each(|_| self.ledger.delete(node.client(), &mut self.rng));
                for _ in 0..2 {
                    self.ledger.write(0, node.client());
                    node.run("compact --wait");
                }
            });
            (0..3).for_each(|index| self.connect_clients(index));
        }
        for _ in 0..6 {
            let (index, is_database) = (self.any_member(), self.rng.below(2) == 0);
            self.set_running(index, is_database, true);
            self.pause(15);
        }
        self.begin_faults();
        if !grows {
            while self.faults_until.is_some() {
                self.step();
            }
            self.cluster.change_schema(0, "", SCHEMA);
            (0..3).for_each(|index| self.connect_clients(index));
        }
        self.settle();
    }

    fn perform_any(&mut self) {
        let spare = (0..MACHINES).find(|index| !self.members.contains(index));
        let (index, asked) = (self.any_member(), self.any_member());
        // A node can only replace its disk while the others have a majority.
        let may_lose_disk = self.members.len() >= 3;
        match (self.rng.below(8), spare) {
            (0..=2, _) if self.members.len() > 1 => self.remove(index, asked),
            (0..=3, Some(spare)) => self.add(spare, asked),
            (4, _) if may_lose_disk => self.replace_disk(index),
            (5, _) if may_lose_disk && index != asked => self.remove_dead(index, asked),
            _ => self.move_member(index, asked),
        }
        self.settle();
    }

    fn remove(&mut self, index: usize, asked: usize) {
        self.done
            .push(format!("remove {} on {}", index + 1, asked + 1));
        self.begin_faults();
        self.pause(30);
        let address = &self.cluster.nodes[index].address;
        let output = self.command(
            asked,
            &format!("cluster remove-node {} {address}", index + 1),
        );
        self.members.remove(&index);
        let was_silent = output.contains("may be lost");
        if was_silent || self.rng.below(2) == 0 {
            self.cluster.nodes[index].wipe();
        }
        if was_silent {
            self.pool.write().unwrap().remove(&index);
            self.ledger.excuse(index);
        }
    }

    fn remove_dead(&mut self, index: usize, asked: usize) {
        self.done.push(format!("destroy {}", index + 1));
        self.cluster.nodes[index].wipe();
        self.members.remove(&index);
        self.pool.write().unwrap().remove(&index);
        self.ledger.excuse(index);
        self.begin_faults();
        let address = &self.cluster.nodes[index].address;
        let arguments = format!("cluster remove-node {} {address}", index + 1);
        crate::assert_mentions(&self.command(asked, &arguments), "may be lost");
    }

    /// Adds an empty node, or brings a removed one back.
    fn add(&mut self, index: usize, asked: usize) {
        self.done
            .push(format!("add {} on {}", index + 1, asked + 1));
        let is_empty = !self.cluster.nodes[index].sandbox.data_dir().exists();
        self.members.insert(index);
        self.update_peers();
        self.cluster.nodes[index].kill();
        self.connect_clients(index);
        self.begin_faults();
        self.pause(30);
        if is_empty {
            self.announce(index, asked);
        }
    }

    fn announce(&mut self, index: usize, asked: usize) {
        let address = &self.cluster.nodes[index].address;
        self.command(asked, &format!("cluster add-node {} {address}", index + 1));
    }

    /// Gives a member another address. It takes writes for a while before the operator announces that.
    fn move_member(&mut self, index: usize, asked: usize) {
        // Of two nodes, the one that has moved is asked, as the manual says.
        let asked = if self.members.len() == 2 {
            index
        } else {
            asked
        };
        self.done
            .push(format!("move {} on {}", index + 1, asked + 1));
        let port = 9000 + self.done.len();
        self.cluster.nodes[index].move_to(format!("{}:{port}", self.network.address(index)));
        self.connect_clients(index);
        self.begin_faults();
        self.pause(100);
        self.announce(index, asked);
    }

    fn replace_disk(&mut self, index: usize) {
        self.done.push(format!("wipe {}", index + 1));
        self.pool.write().unwrap().remove(&index);
        self.command(index, "cluster status --wait-equal 30");
        self.update_peers();
        self.cluster.nodes[index].wipe();
        self.connect_clients(index);
        self.begin_faults();
    }
}
