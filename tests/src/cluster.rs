//! A cluster of several nodes, each with a database, a replicator and directories of its own.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::Duration;

use serde_json::Value;

use crate::https::SelfSigned;
use crate::network::Network;
use crate::node::{kill_and_reap, quoted, signal};
use crate::tools::free_address;
use crate::{Client, Node, Sandbox, binary, wait};

/// The time within which all nodes must agree again after a fault.
pub const HEAL: Duration = Duration::from_secs(60);

/// The directories of a node.
pub const DISK: [&str; 4] = ["data", "wal", "meta", "replicator"];

/// Deletes directories of a stopped node.
pub fn wipe(sandbox: &Path, parts: &[&str]) {
    for part in parts {
        fs::remove_dir_all(sandbox.join(part)).expect("a directory that can be removed");
    }
}

/// Nodes of a cluster. Running processes are killed on drop.
#[derive(Debug)]
pub struct Cluster {
    pub nodes: Vec<Member>,
}

/// One node of a cluster.
#[derive(Debug)]
pub struct Member {
    pub sandbox: Sandbox,
    /// `None` while the database is stopped.
    pub database: Option<Node>,
    replicator: Option<Child>,
    /// The address of its database for other nodes.
    pub address: String,
    /// The address of its replicator for other nodes.
    pub replicator_address: String,
}

impl Cluster {
    /// Configures nodes without starting them.
    #[must_use]
    pub fn new(count: usize) -> Self {
        let addresses = (0..count).map(|_| (free_address(), free_address()));
        Self::at(&addresses.collect::<Vec<_>>())
    }

    /// Configures nodes without starting them, each on its own host.
    #[must_use]
    pub fn on_hosts(network: &Network) -> Self {
        let addresses = (0..network.hosts()).map(|host| {
            let ip = network.address(host);
            (format!("{ip}:8086"), format!("{ip}:8087"))
        });
        let mut cluster = Self::at(&addresses.collect::<Vec<_>>());
        for (host, node) in cluster.nodes.iter_mut().enumerate() {
            node.sandbox.launcher = network.launcher(host);
        }
        cluster
    }

    /// Configures nodes with the given addresses of databases and replicators.
    fn at(addresses: &[(String, String)]) -> Self {
        let nodes = addresses.iter().map(|(address, replicator_address)| {
            let others = addresses.iter().map(|(other, _)| other.as_str());
            let peers: Vec<&str> = others.filter(|other| other != address).collect();
            let (ip, port) = address.rsplit_once(':').expect("a port");
            let mut sandbox = Sandbox::new()
                .with("server", "bind_address", &format!("\"{ip}\""))
                .with("server", "port", port);
            let path = sandbox.path().to_path_buf();
            let text = |value: &str| format!("\"{value}\"");
            for (key, value) in [
                ("enabled", "true".to_string()),
                ("cluster_addr", text(address)),
                ("replicator_addr", text(replicator_address)),
                ("peers", text(&peers.join(", "))),
                ("socket_dir", quoted(&path.join("run"))),
                ("replicator_dir", quoted(&path.join("replicator"))),
            ] {
                sandbox.set("cluster", key, &value);
            }
            Member {
                sandbox,
                database: None,
                replicator: None,
                address: address.clone(),
                replicator_address: replicator_address.clone(),
            }
        });
        let mut cluster = Self {
            nodes: nodes.collect(),
        };
        for (node, id) in cluster.nodes.iter_mut().zip(1..) {
            node.sandbox.set("cluster", "node_id", &format!("{id}"));
        }
        cluster
    }

    /// Starts a cluster and waits for a leader.
    #[must_use]
    pub fn start(count: usize) -> Self {
        Self::new(count).started()
    }

    /// Starts all nodes and waits for a leader.
    #[must_use]
    pub fn started(mut self) -> Self {
        for node in &mut self.nodes {
            node.start();
        }
        self.wait_for_leader();
        self
    }

    /// Sets a key in the configuration of all nodes.
    pub fn set(&mut self, section: &str, key: &str, value: &str) {
        for node in &mut self.nodes {
            node.sandbox.set(section, key, value);
        }
    }

    /// Enables TLS and a shared secret on all nodes.
    pub fn secure(&mut self, shared: &SelfSigned) {
        for (section, key, value) in [
            ("server", "tls_enabled", "true".to_string()),
            ("server", "tls_cert_path", quoted(&shared.certificate)),
            ("server", "tls_key_path", quoted(&shared.key)),
            ("cluster", "tls_ca_path", quoted(&shared.certificate)),
            ("cluster", "secret", "\"what-all-nodes-share\"".to_string()),
        ] {
            self.set(section, key, &value);
        }
    }

    /// The client of a node.
    #[must_use]
    pub fn client(&self, at: usize) -> &Client {
        self.nodes[at].client()
    }

    /// The URLs of the databases for clients.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        let nodes = self.nodes.iter();
        nodes
            .map(|node| format!("{}://{}", node.sandbox.scheme(), node.address))
            .collect()
    }

    /// Executes a schema change on a node, and retries while there is no leader.
    pub fn change(&self, at: usize, database: &str, statement: &str) {
        wait::until(statement, HEAL, || {
            let reply = self.client(at).try_query(database, statement).ok()?;
            let is_done = reply.status == 200 && !reply.text().contains("error");
            assert!(is_done || reply.status == 503, "{}", reply.text());
            is_done.then_some(())
        });
    }

    /// The index of the leader, as the other nodes see it.
    #[must_use]
    pub fn leader(&self) -> usize {
        wait::until("all nodes know one leader", HEAL, || {
            let running = self.nodes.iter().filter(|node| node.runs());
            let told: Option<Vec<u64>> = running.map(Member::leader).collect();
            let told = told.filter(|told| told.windows(2).all(|pair| pair[0] == pair[1]))?;
            usize::try_from(told.first()?.checked_sub(1)?).ok()
        })
    }

    /// Creates a database through a node.
    pub fn create_database_at(&self, at: usize, name: &str) {
        self.change(at, "", &format!("CREATE DATABASE {name}"));
    }

    /// Creates a database and waits until all running nodes have it.
    pub fn create_database(&self, name: &str) {
        self.client(0).run(&format!("CREATE DATABASE {name}"));
        self.wait_alike("", "SHOW DATABASES", |answer| {
            answer.to_string().contains(&format!("\"{name}\""))
        });
    }

    /// Panics unless each running node answers `query` with all of these numbers in the second column.
    pub fn assert_holds(&self, database: &str, query: &str, numbers: &BTreeSet<u64>) {
        for node in self.nodes.iter().filter(|node| node.database.is_some()) {
            let rows = node.client().rows(database, query);
            let found = rows.iter().filter_map(|row| row[1].as_u64());
            let found: BTreeSet<u64> = found.collect();
            let lost: Vec<&u64> = numbers.difference(&found).collect();
            assert!(lost.is_empty(), "{} has lost {lost:?}", node.address);
        }
    }

    /// Waits until every running node knows a leader and has the data of the others.
    pub fn wait_for_leader(&self) {
        wait::until("a leader is known everywhere", HEAL, || {
            let mut running = self.nodes.iter().filter(|node| node.runs());
            let is_ready = |node: &Member| node.leader().is_some() && !node.is_syncing();
            running.all(is_ready).then_some(())
        });
    }

    /// Waits until a node reports that all others have the same data, as an operator would.
    pub fn wait_equal(&self, at: usize) {
        let sandbox = &self.nodes[at].sandbox;
        let config = sandbox.write_config();
        let mut asking = sandbox.command(&["cluster", "status", "--wait-equal", "60", "--config"]);
        asking.arg(config);
        let shown = asking.output().expect("the command");
        let told = String::from_utf8_lossy(&shown.stderr);
        assert!(shown.status.success(), "{told}");
    }

    /// Waits until all running nodes return the same response to a query, and the predicate accepts it.
    pub fn wait_alike(&self, database: &str, query: &str, wanted: impl Fn(&Value) -> bool) {
        let mut last = Vec::new();
        let alike = wait::within(HEAL, || {
            let running = self.nodes.iter().filter(|node| node.database.is_some());
            last = running
                .map(|node| {
                    let reply = node.client().try_query(database, query);
                    let reply = reply.unwrap_or_else(|error| panic!("{query}: {error}"));
                    (reply.status, reply.json())
                })
                .collect();
            let is_alike = last.windows(2).all(|pair| pair[0] == pair[1]);
            // A node that is still syncing responds with an error.
            let is_answer = |(status, answer): &(u16, Value)| *status == 200 && wanted(answer);
            (is_alike && last.first().is_some_and(is_answer)).then_some(())
        });
        assert!(alike.is_some(), "{query}: {last:#?}");
    }
}

impl Member {
    /// Starts both processes.
    pub fn start(&mut self) {
        self.start_database();
        self.start_replicator();
    }

    pub fn start_database(&mut self) {
        assert!(self.database.is_none(), "the database is already running");
        self.database = Some(self.sandbox.start());
    }

    pub fn start_replicator(&mut self) {
        assert!(
            self.replicator.is_none(),
            "the replicator is already running"
        );
        let config = self.sandbox.write_config();
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.replicator_log_path())
            .expect("the log file");
        let child = self
            .sandbox
            .command_of(
                &binary::replicator(),
                &["--config", &config.to_string_lossy()],
            )
            .stdout(log.try_clone().expect("the log file again"))
            .stderr(log)
            .spawn()
            .expect("the replicator as a process");
        self.replicator = Some(child);
    }

    /// Kills the database with SIGKILL.
    pub fn kill_database(&mut self) {
        if let Some(database) = self.database.take() {
            database.kill();
        }
    }

    /// Kills the replicator with SIGKILL.
    pub fn kill_replicator(&mut self) {
        if let Some(mut replicator) = self.replicator.take() {
            kill_and_reap(&mut replicator);
        }
    }

    /// Sends a signal to the replicator.
    pub fn signal_replicator(&self, name: &str) {
        signal(self.replicator.as_ref().expect("it runs"), name);
    }

    /// Kills both processes.
    pub fn kill(&mut self) {
        self.kill_database();
        self.kill_replicator();
    }

    /// Returns true if both processes are running.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.database.is_some() && self.replicator.is_some()
    }

    #[must_use]
    pub fn client(&self) -> &Client {
        self.database.as_ref().expect("the database runs").client()
    }

    /// The id of the leader, as this node sees it.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        let reply = self.client().send("GET", "/cluster/leader", &[], ()).ok()?;
        let body: Value = serde_json::from_slice(&reply.body).ok()?;
        body["leader_id"].as_u64()
    }

    /// Returns true if the node is syncing, or does not respond.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        let reply = self.client().send("GET", "/cluster/nodes", &[], ());
        let body: Value = reply.map_or(Value::Null, |reply| reply.json());
        let nodes = body["nodes"].as_array();
        let own = nodes.and_then(|nodes| nodes.iter().find(|node| node["self"] == true));
        own.is_none_or(|own| own["state"] == "syncing")
    }

    /// A metric of the replicator, without the common prefix of the name; `None` if the replicator does not respond.
    #[must_use]
    pub fn replicator_metric(&self, name: &str) -> Option<f64> {
        let scheme = self.sandbox.scheme();
        let client = Client::new(&format!("{scheme}://{}", self.replicator_address));
        let text = client.send("GET", "/metrics", &[], ()).ok()?.text();
        let begin = format!("hyperbytedb_replicator_{name} ");
        let mut lines = text.lines();
        let value = lines.find_map(|line| line.strip_prefix(&begin))?;
        value.trim().parse().ok()
    }

    fn replicator_log_path(&self) -> PathBuf {
        self.sandbox.path().join("replicator.log")
    }

    /// The output of the replicator.
    #[must_use]
    pub fn replicator_log(&self) -> String {
        fs::read_to_string(self.replicator_log_path()).unwrap_or_default()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
    }
}
