//! A cluster of several nodes, each with a database, a replicator and directories of its own.

mod node;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;

pub use self::node::ClusterNode;
use crate::https::SelfSignedCert;
use crate::network::Network;
use crate::node::quote_path;
use crate::tools::free_address;
use crate::{Client, Sandbox, process, wait};

/// So long that a busy machine causes no election. Replacing a stopped leader then takes up to 20 seconds, and the leader's
/// lease, a handover and the time until a lost majority is noticed are longer too.
const ELECTION_TIMEOUT_MS: u32 = 5000;

/// The directories of a node.
pub const STATE_DIRS: [&str; 4] = ["data", "wal", "meta", "replicator"];

/// Deletes directories of a node.
///
/// # Panics
/// If the program that uses one of them is neither stopped nor frozen.
#[track_caller]
pub fn wipe(sandbox_dir: &Path, directories: &[&str]) {
    process::assert_at_rest(sandbox_dir, directories);
    for directory in directories {
        fs::remove_dir_all(sandbox_dir.join(directory)).expect("a directory that can be removed");
    }
}

/// Nodes of a cluster. Running processes are killed on drop. The cluster keeps its leader even on a busy machine, unless
/// the test asks for [`Cluster::with_elections`].
#[derive(Debug)]
pub struct Cluster {
    pub nodes: Vec<ClusterNode>,
}

impl Cluster {
    /// Configures nodes without starting them.
    #[must_use]
    pub fn new(count: usize) -> Self {
        let addresses = (0..count).map(|_| (free_address(), free_address()));
        Self::from_addresses(&addresses.collect::<Vec<_>>())
    }

    /// Configures nodes without starting them, each on its own host.
    #[must_use]
    pub fn on_hosts(network: &Network) -> Self {
        let addresses = (0..network.host_count()).map(|host| {
            let ip = network.address(host);
            (format!("{ip}:8086"), format!("{ip}:8087"))
        });
        let mut cluster = Self::from_addresses(&addresses.collect::<Vec<_>>());
        for (host, node) in cluster.nodes.iter_mut().enumerate() {
            node.sandbox.launcher = network.launcher(host);
        }
        // The tests are clients on another host, and send no credentials.
        cluster.set("auth", "enabled", "false");
        cluster
    }

    /// Configures nodes without starting them, each on a loopback address of its own. Their replicators have the default
    /// port, at which a peer looks for them if it cannot ask their databases.
    #[must_use]
    pub fn on_own_addresses(count: usize) -> Self {
        let addresses = (0..count).map(|_| {
            let address = free_address();
            let (_, port) = address.rsplit_once(':').expect("a port");
            let [high, low] = port.parse::<u16>().expect("a port").to_be_bytes();
            let ip = format!("127.2.{high}.{low}");
            (format!("{ip}:{port}"), format!("{ip}:8087"))
        });
        Self::from_addresses(&addresses.collect::<Vec<_>>())
    }

    /// Configures one node for each pair of database address and replicator address.
    fn from_addresses(addresses: &[(String, String)]) -> Self {
        let nodes = addresses.iter().map(|(address, replicator_address)| {
            let others = addresses.iter().map(|(other, _)| other.as_str());
            let peers: Vec<&str> = others.filter(|other| other != address).collect();
            let (ip, port) = address.rsplit_once(':').expect("a port");
            let mut sandbox = Sandbox::new()
                .with("server", "bind_address", &format!("\"{ip}\""))
                .with("server", "port", port);
            let path = sandbox.path().to_path_buf();
            let quote = |value: &str| format!("\"{value}\"");
            for (key, value) in [
                ("enabled", "true".to_string()),
                ("raft_election_timeout_ms", ELECTION_TIMEOUT_MS.to_string()),
                ("cluster_addr", quote(address)),
                ("replicator_addr", quote(replicator_address)),
                ("peers", quote(&peers.join(", "))),
                ("socket_dir", quote_path(&path.join("run"))),
                ("replicator_dir", quote_path(&path.join("replicator"))),
            ] {
                sandbox.set("cluster", key, &value);
            }
            ClusterNode {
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

    /// Starts a cluster and waits until it has settled.
    #[must_use]
    pub fn start(count: usize) -> Self {
        Self::new(count).start_all()
    }

    /// Starts all nodes and waits until the cluster has settled.
    #[must_use]
    pub fn start_all(self) -> Self {
        let cluster = self.start_unsettled();
        cluster.wait_until_settled();
        cluster
    }

    /// Starts all nodes and waits only for a leader. This is for a cluster that is broken on purpose, or for a test of
    /// its first moments.
    #[must_use]
    pub fn start_unsettled(mut self) -> Self {
        for node in &mut self.nodes {
            node.start();
        }
        self.wait_for_leader();
        self
    }

    /// Gives the nodes the product's election timeout, for a test that stops or cuts off a member. A busy machine can then
    /// cause an election at any time, so the test must not assume that the leader stays.
    #[must_use]
    pub fn with_elections(mut self) -> Self {
        for node in &mut self.nodes {
            assert!(!node.has_replicator(), "call this before the nodes start");
            node.sandbox.unset("cluster", "raft_election_timeout_ms");
        }
        self
    }

    /// Sets a key in the configuration of all nodes.
    pub fn set(&mut self, section: &str, key: &str, value: &str) {
        for node in &mut self.nodes {
            node.sandbox.set(section, key, value);
        }
    }

    /// Makes the given nodes, and no others, the peers of each of them.
    pub fn set_peers(&mut self, indexes: &[usize]) {
        let addresses = indexes.iter().map(|index| &*self.nodes[*index].address);
        let peers = format!("\"{}\"", addresses.collect::<Vec<_>>().join(", "));
        for index in indexes {
            self.nodes[*index].sandbox.set("cluster", "peers", &peers);
        }
    }

    /// Enables TLS and a shared secret on all nodes.
    pub fn enable_tls(&mut self, certificate: &SelfSignedCert) {
        for (section, key, value) in [
            ("server", "tls_enabled", "true".to_string()),
            (
                "server",
                "tls_cert_path",
                quote_path(&certificate.certificate),
            ),
            ("server", "tls_key_path", quote_path(&certificate.key)),
            (
                "cluster",
                "tls_ca_path",
                quote_path(&certificate.certificate),
            ),
            ("cluster", "secret", "\"what-all-nodes-share\"".to_string()),
        ] {
            self.set(section, key, &value);
        }
    }

    /// The client of a node.
    #[must_use]
    pub fn client(&self, index: usize) -> &Client {
        self.nodes[index].client()
    }

    /// The client URL of each node.
    #[must_use]
    pub fn urls(&self) -> Vec<String> {
        self.nodes.iter().map(ClusterNode::url).collect()
    }

    /// Executes a schema change on a node, and retries while there is no leader.
    pub fn change_schema(&self, index: usize, database: &str, statement: &str) {
        wait::until(statement, || {
            let reply = self.client(index).try_query(database, statement).ok()?;
            let is_done = reply.status == 200 && !reply.text().contains("error");
            assert!(is_done || reply.status == 503, "{}", reply.text());
            is_done.then_some(())
        });
    }

    /// The index of the leader, once all running nodes agree on it.
    #[must_use]
    pub fn leader(&self) -> usize {
        wait::until("all nodes know one leader", || {
            let running = self.nodes.iter().filter(|node| node.is_running());
            let leader_ids: Option<Vec<u64>> = running.map(ClusterNode::leader_id).collect();
            let leader_ids = leader_ids
                .filter(|leader_ids| leader_ids.windows(2).all(|pair| pair[0] == pair[1]))?;
            usize::try_from(leader_ids.first()?.checked_sub(1)?).ok()
        })
    }

    /// Creates a database through a node.
    pub fn create_database_via(&self, index: usize, name: &str) {
        self.change_schema(index, "", &format!("CREATE DATABASE {name}"));
    }

    /// Creates a database and waits until all running nodes have it.
    pub fn create_database(&self, name: &str) {
        self.create_database_via(0, name);
        self.wait_converged("", "SHOW DATABASES", |response| {
            response.to_string().contains(&format!("\"{name}\""))
        });
    }

    /// Runs `query` on each running node, and panics unless the second column of the result contains all of `numbers`.
    pub fn assert_contains(&self, database: &str, query: &str, numbers: &BTreeSet<u64>) {
        self.assert_contains_within(Duration::ZERO, database, query, numbers);
    }

    /// Like [`Cluster::assert_contains`], but waits for the points. Equal counts do not show that they have arrived,
    /// since nodes may lack different ones.
    pub fn wait_for_points(&self, database: &str, query: &str, numbers: &BTreeSet<u64>) {
        self.assert_contains_within(wait::DEADLINE, database, query, numbers);
    }

    fn assert_contains_within(
        &self,
        timeout: Duration,
        database: &str,
        query: &str,
        numbers: &BTreeSet<u64>,
    ) {
        for node in self.nodes.iter().filter(|node| node.database.is_some()) {
            let mut lost = Vec::new();
            wait::within(timeout, || {
                // A node that is still syncing responds with an error, and so with no rows.
                let response = node
                    .client()
                    .try_query(database, query)
                    .expect(query)
                    .json();
                let rows = response["results"][0]["series"][0]["values"].as_array();
                let actual = rows.into_iter().flatten().filter_map(|row| row[1].as_u64());
                lost = numbers.difference(&actual.collect()).copied().collect();
                lost.is_empty().then_some(())
            });
            assert!(lost.is_empty(), "{} has lost {lost:?}", node.address);
        }
    }

    /// Waits until every running node knows a leader and is a member.
    pub fn wait_for_leader(&self) {
        wait::until("a leader is known everywhere", || {
            let mut running = self.nodes.iter().filter(|node| node.is_running());
            let is_ready = |node: &ClusterNode| node.leader_id().is_some() && node.is_ready();
            running.all(is_ready).then_some(())
        });
    }

    /// Waits until each running node knows all of them as voters.
    pub fn wait_for_voters(&self) {
        let running = || self.nodes.iter().filter(|node| node.is_running());
        wait::until("all nodes vote", || {
            let count = running().count();
            running()
                .all(|node| node.voter_count() == count)
                .then_some(())
        });
    }

    /// Waits until the running nodes are ready, know each other as voters, agree on the leader and report no problem.
    pub fn wait_until_settled(&self) {
        let running: Vec<_> = self.nodes.iter().filter(|node| node.is_running()).collect();

        wait::eventually(|| {
            let leader_id = running[0].leader_id().expect("a leader");
            for node in &running {
                let address = &node.address;
                assert!(node.is_ready(), "{address} is not ready");
                assert_eq!(node.leader_id(), Some(leader_id), "leader of {address}");
                assert_eq!(node.voter_count(), running.len(), "voters of {address}");
                assert_eq!(node.problems(), [""; 0], "problems of {address}");
            }
        });
    }

    /// Waits until a node reports that all its peers have the same data. Uses `cluster status`, as an operator would.
    pub fn wait_in_sync(&self, index: usize) {
        let sandbox = &self.nodes[index].sandbox;
        let config = sandbox.write_config();
        let seconds = wait::DEADLINE.as_secs().to_string();
        let mut command = sandbox.command(&["cluster", "status", "--wait-equal", &seconds]);
        command.arg("--config").arg(config);
        let output = command.output().expect("the command");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{stderr}");
    }

    /// Waits until `query` on the database `d` gives a count on all running nodes.
    pub fn wait_for_count(&self, query: &str, count: u64) {
        self.wait_converged("d", query, |response| {
            response["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
        });
    }

    /// Waits until all running nodes return the same response to a query, and the predicate accepts it.
    pub fn wait_converged(&self, database: &str, query: &str, predicate: impl Fn(&Value) -> bool) {
        let mut responses = Vec::new();
        let converged = wait::within(wait::DEADLINE, || {
            let running = self.nodes.iter().filter(|node| node.database.is_some());
            responses = running
                .map(|node| {
                    let reply = node.client().try_query(database, query);
                    let reply = reply.unwrap_or_else(|error| panic!("{query}: {error}"));
                    (reply.status, reply.json())
                })
                .collect();
            let all_equal = responses.windows(2).all(|pair| pair[0] == pair[1]);
            // A node that is still syncing responds with an error.
            let is_accepted =
                |(status, response): &(u16, Value)| *status == 200 && predicate(response);
            (all_equal && responses.first().is_some_and(is_accepted)).then_some(())
        });
        assert!(converged.is_some(), "{query}: {responses:#?}");
    }
}
