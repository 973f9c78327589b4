//! A simulated node, and a client that writes to it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use proto::config::Cluster as ClusterKeys;
use proto::v1::{
    Change, ChangeMembersRequest, CreateDatabase, Delete, ListedMember, ProposeRequest,
    change::Kind, change_members_request, delete,
};
use replicator::app::{App, Environment};
use replicator::config::Config;
use replicator::node::Node;
use replicator::schema::membership::change_members;
use replicator::schema::propose;
use replicator::wall::{SystemWall, Wall};

use super::invariants::clocks::Clocks;
use super::lies::{Hints, RaftLog};
use super::network::Simulated;
use super::{Dice, Lie, NODES};
use crate::common::clock::DatabaseClock;
use crate::common::database::Witness;
use crate::common::points::{Law, Place, Written};
use crate::common::{Model, ModelDatabase};

/// There are few keys, so that nodes write to the same ones.
const SERIES: u64 = 4;
const HOURS: u64 = 5;
const FIELDS: u64 = 2;

/// A value whose write was acknowledged to a client.
#[derive(Debug, Clone, Copy)]
pub struct Value {
    /// The id of the node that received the write.
    pub node: u32,
    pub position: u64,
    pub place: Place,
    pub written: Written,
    /// The disk with the value was lost before another node had it.
    pub may_be_lost: bool,
}

/// A clock that may be wrong.
#[derive(Default)]
pub struct Clock {
    pub ahead_ms: AtomicI64,
}

impl Wall for Clock {
    fn ns(&self) -> i64 {
        SystemWall.ns() + self.ahead_ms.load(Ordering::Relaxed) * 1_000_000
    }

    /// Simulated time, which no fault affects.
    fn steady_ns(&self) -> i64 {
        SystemWall.ns()
    }
}

/// An operator's command to the remaining nodes.
#[derive(Clone)]
pub struct Order {
    /// The index of the node to remove or add.
    pub index: usize,
    pub is_removal: bool,
}

/// The writes and changes that were acknowledged to clients, and the operator's command.
#[derive(Default)]
pub struct Told {
    pub order: Mutex<Option<Order>>,
    pub changes: Mutex<BTreeSet<String>>,
    pub written: Mutex<Vec<Value>>,
    pub tries: AtomicU64,
    pub is_over: AtomicBool,
    pub clocks: Clocks,
    pub witness: Arc<Witness>,
}

/// The disks that a node loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    Database,
    Replicator,
    Both,
}

fn address(index: usize) -> String {
    format!("n{}:8086", index + 1)
}

/// The parts of a node that survive a restart.
#[derive(Clone)]
pub struct Machine {
    config: Config,
    pub model: Model,
    pub hints: Arc<Hints>,
    pub clock: Arc<Clock>,
    raft: Arc<RaftLog>,
    keeps_identity: bool,
    dice: Arc<Dice>,
    told: Arc<Told>,
}

impl Machine {
    pub fn new(index: usize, (seed, lie): (u64, Lie), home: &Path, told: &Arc<Told>) -> Self {
        let host = format!("n{}", index + 1);
        let peers = (0..NODES).filter(|other| *other != index);
        let peers: Vec<String> = peers.map(address).collect();
        let under = |name: &str| home.join(&host).join(name).display().to_string();
        let cluster = ClusterKeys {
            enabled: true,
            node_id: index as u32 + 1,
            cluster_addr: address(index),
            peers: peers.join(", "),
            replicator_addr: format!("{host}:8087"),
            database_grpc_addr: format!("{host}:8088"),
            replicator_grpc_addr: format!("{host}:8089"),
            socket_dir: under("run"),
            replicator_dir: under("replicator"),
            heartbeat_interval_secs: 1,
            anti_entropy_interval_secs: 1,
            secret: "s3cret".into(),
            ..ClusterKeys::default()
        };
        let mut model = Model::new(index as u32 + 1);
        let clock = Arc::new(Clock::default());
        model.clock = DatabaseClock::new(clock.clone());
        model.clock.is_stubborn = lie == Lie::Clocks;
        model.witness = Some(told.witness.clone());
        model.forgets = lie == Lie::Watermarks;
        model.disk.lock().points.law = match lie {
            Lie::Deletes => Law::DeletesTakeAll,
            Lie::Purges => Law::ForgetsDeletes,
            Lie::Ties => Law::LastOfEqualWins,
            _ => Law::NewestWins,
        };
        Self {
            config: Config {
                cluster,
                ..Config::default()
            },
            model,
            hints: Arc::new(Hints::new(lie)),
            clock,
            raft: Arc::new(RaftLog::new(lie)),
            keeps_identity: lie == Lie::Identity,
            dice: Arc::new(Dice::new(seed * 100 + index as u64 + 1)),
            told: told.clone(),
        }
    }

    /// Replaces disks while the processes are down.
    pub fn lose(&self, loss: Loss, others: &[Machine]) {
        if loss != Loss::Replicator {
            let log = self.model.log_id();
            let has = |one: &Value| {
                let mut others = others.iter().map(|other| other.model.stored(log));
                others.any(|stored| stored.contains(&one.position))
            };
            let mut written = self.told.written.lock();
            let own = written.iter_mut();
            for one in own.filter(|one| one.node == self.model.node_id) {
                one.may_be_lost |= !has(one);
            }
            self.model.lose();
        }
        if loss != Loss::Database {
            self.hints.lose();
            self.raft.lose();
            let directory = PathBuf::from(&self.config.cluster.replicator_dir);
            if directory.exists() && !self.keeps_identity {
                std::fs::remove_dir_all(directory).unwrap();
            }
        }
    }

    /// Runs both processes and a client until they are killed.
    pub async fn run(self) -> turmoil::Result {
        let _database = ModelDatabase::start(&self.config, self.model.clone(), &Simulated).await;
        loop {
            self.told.clocks.note_start();
            self.raft.restart();
            let environment = Environment {
                hints: self.hints.clone(),
                raft: self.raft.clone(),
                random: self.dice.clone(),
                wall: self.clock.clone(),
                sockets: Arc::new(Simulated),
            };
            let app = App::start(self.config.clone(), environment).await?;
            tokio::select! {
                reason = app.fatal() => return Err(reason.into()),
                // The process restarts.
                () = app.outdated() => {}
                () = self.work(&app.node) => {}
            }
            app.kill().await;
        }
    }

    async fn work(&self, node: &Arc<Node>) {
        loop {
            let pause = Duration::from_millis(self.dice.below(300));
            tokio::time::sleep(pause).await;
            self.obey(node).await;
            if self.told.is_over.load(Ordering::Relaxed) {
                continue;
            }
            match self.dice.below(12) {
                0 => self.create(node).await,
                1 => self.delete(node).await,
                // Like a database whose points are in files.
                2 => self.model.truncate(self.model.acknowledged()),
                _ => self.write(),
            }
        }
    }

    /// Carries out the operator's command on any node except the one that it concerns.
    async fn obey(&self, node: &Arc<Node>) {
        let mut wanted = self.told.order.lock().clone();
        let Some(order) = wanted.take_if(|order| order.index + 1 != self.model.node_id as usize)
        else {
            return;
        };
        let (node_id, cluster_addr) = (order.index as u32 + 1, address(order.index));
        let request = match order.is_removal {
            true => ChangeMembersRequest {
                change: Some(change_members_request::Change::Remove(node_id)),
                remove_addr: cluster_addr,
            },
            false => ChangeMembersRequest {
                change: Some(change_members_request::Change::Add(ListedMember {
                    node_id,
                    cluster_addr,
                })),
                ..ChangeMembersRequest::default()
            },
        };
        if change_members(node, request).await.is_ok() {
            let mut wanted = self.told.order.lock();
            // Another node may have done it first.
            wanted.take_if(|now| now.is_removal == order.is_removal);
        }
    }

    fn write(&self) {
        if !self.model.clock.knows_time() {
            // Cluster time is not known yet, shortly after a start.
            return;
        }
        let place = || Place {
            series: self.dice.below(SERIES) as u8,
            hour: self.dice.below(HOURS) as u8,
            field: self.dice.below(FIELDS) as u8,
        };
        let count = 1 + self.dice.below(5);
        let mut points: Vec<(Place, u64)> = (0..count)
            .map(|_| (place(), self.dice.below(1000)))
            .collect();
        // A batch has only one value per key.
        points.sort_unstable();
        points.dedup_by_key(|(place, _)| *place);
        let (position, written) = self.model.write_points(&points);
        for (_, written) in &written {
            self.told.clocks.check(self.model.node_id, written.version);
        }
        let told = written.into_iter().map(|(place, written)| Value {
            node: self.model.node_id,
            position,
            place,
            written,
            may_be_lost: false,
        });
        self.told.written.lock().extend(told);
    }

    async fn propose(&self, node: &Arc<Node>, kind: Kind) -> bool {
        let request = ProposeRequest {
            request_id: propose::new_request_id(node).into(),
            version: self.model.draw(),
            change: Some(Change {
                pins: Vec::new(),
                kind: Some(kind),
            }),
            ..ProposeRequest::default()
        };
        propose::propose(node, request).await.is_ok()
    }

    async fn create(&self, node: &Arc<Node>) {
        let number = self.told.tries.fetch_add(1, Ordering::Relaxed);
        let name = format!("d{number}");
        let kind = Kind::CreateDatabase(CreateDatabase {
            name: name.clone(),
            policy: None,
        });
        if self.propose(node, kind).await {
            self.told.changes.lock().insert(name);
        }
    }

    async fn delete(&self, node: &Arc<Node>) {
        let series = self.dice.below(SERIES).to_string();
        let kind = Kind::Delete(Delete {
            database: "db".into(),
            measurements: Some(delete::Measurements::Measurement(series)),
            min_time: i64::MIN,
            max_time: i64::MAX,
            ..Delete::default()
        });
        // Ignored, because the databases know the outcome.
        let _done = self.propose(node, kind).await;
    }
}
