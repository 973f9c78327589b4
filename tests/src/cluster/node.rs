//! One node of a cluster: its two processes, and what an operator does to them.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use serde_json::Value;

use super::{STATE_DIRS, wipe};
use crate::node::{kill_and_reap, signal};
use crate::{Client, Node, Reply, Sandbox, binary, tools, wait};

/// One node of a cluster.
#[derive(Debug)]
pub struct ClusterNode {
    pub sandbox: Sandbox,
    /// `None` while the database is stopped.
    pub database: Option<Node>,
    pub(super) replicator: Option<Child>,
    /// The address at which other nodes reach this node's database.
    pub address: String,
    /// The address at which other nodes reach this node's replicator.
    pub replicator_address: String,
}

impl ClusterNode {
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
            .command_for(
                &binary::replicator(),
                &["--config", &config.to_string_lossy()],
            )
            .stdout(log.try_clone().expect("a second log handle"))
            .stderr(log)
            .spawn()
            .expect("the replicator process");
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
        signal(
            self.replicator.as_ref().expect("a running replicator"),
            name,
        );
    }

    /// Kills both processes.
    pub fn kill(&mut self) {
        self.kill_database();
        self.kill_replicator();
    }

    #[must_use]
    pub fn has_replicator(&self) -> bool {
        self.replicator.is_some()
    }

    /// Returns true if both processes are running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.database.is_some() && self.replicator.is_some()
    }

    #[must_use]
    pub fn client(&self) -> &Client {
        self.database.as_ref().expect("the database runs").client()
    }

    /// The id of the leader, as this node sees it.
    #[must_use]
    pub fn leader_id(&self) -> Option<u64> {
        let reply = self.client().send("GET", "/cluster/leader", &[], ()).ok()?;
        let body: Value = serde_json::from_slice(&reply.body).ok()?;
        body["leader_id"].as_u64()
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("{}://{}", self.sandbox.scheme(), self.address)
    }

    /// Returns true if the database runs and passes `/ready`.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.get("/ready").is_some_and(|reply| reply.status == 200)
    }

    /// The member state in `/health`; empty if the database does not respond.
    #[must_use]
    pub fn member_state(&self) -> String {
        let health = self.get("/health").map(|reply| reply.json());
        let state = health.as_ref().and_then(|it| it["member_state"].as_str());
        state.unwrap_or_default().to_string()
    }

    /// The number of voters that this node knows.
    #[must_use]
    pub fn voter_count(&self) -> usize {
        let body = self
            .get("/cluster/nodes")
            .map_or(Value::Null, |reply| reply.json());
        let nodes = body["nodes"].as_array().into_iter().flatten();
        nodes.filter(|node| node["raft"] == "voter").count()
    }

    /// The node's warnings and its errors of replication, which `cluster status` marks with `!`.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let metrics = self.client().get("/cluster/metrics").json();
        let warnings = metrics["degraded"].as_array().expect("a list of warnings");
        let peers = metrics["peers"].as_array().expect("a list of peers");

        warnings
            .iter()
            .chain(peers.iter().map(|peer| &peer["error"]))
            .filter_map(Value::as_str)
            .filter(|problem| !problem.is_empty())
            .map(str::to_string)
            .collect()
    }

    pub fn wait_for_state(&self, state: &str) {
        wait::until(state, || (self.member_state() == state).then_some(()));
    }

    fn get(&self, target: &str) -> Option<Reply> {
        let client = self.database.as_ref()?.client();
        client.send("GET", target, &[], ()).ok()
    }

    /// A `hyperbytedb` command against this node. The arguments are separated by spaces.
    #[must_use]
    pub fn command(&self, arguments: &str) -> Command {
        let mut command = self.sandbox.command(&[]);
        command.args(arguments.split(' '));
        command.args(["--url", &self.url()]);
        command
    }

    /// Runs a [`ClusterNode::command`] that must succeed, and returns its output.
    pub fn run(&self, arguments: &str) -> String {
        tools::run(&mut self.command(arguments))
    }

    /// Runs a [`ClusterNode::command`] that must fail, and returns its message.
    #[must_use]
    pub fn refusal(&self, arguments: &str) -> String {
        let output = self.command(arguments).output().expect("the command");
        assert!(!output.status.success(), "{arguments}: {output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Kills both processes and deletes their directories.
    pub fn wipe(&mut self) {
        self.kill();
        let exists = |name: &&str| self.sandbox.path().join(name).exists();
        let directories: Vec<&str> = STATE_DIRS.into_iter().filter(exists).collect();
        wipe(self.sandbox.path(), &directories);
    }

    /// Kills both processes and replaces the database's directories by a backup.
    pub fn restore(&mut self, backup: &Path) {
        self.kill();
        let mut command = self.sandbox.command(&["restore", "--force", "--from"]);
        command.arg(backup).arg("--config");
        tools::run(command.arg(self.sandbox.write_config()));
    }

    /// Kills both processes and gives the database another address.
    pub fn move_to(&mut self, address: String) {
        self.kill();
        let port = address.rsplit(':').next().expect("a port");
        self.sandbox.set("server", "port", port);
        self.sandbox
            .set("cluster", "cluster_addr", &format!("\"{address}\""));
        self.address = address;
    }

    /// Runs the database outside any cluster while `work` uses it.
    pub fn run_standalone(&mut self, work: impl FnOnce(&Self)) {
        self.sandbox.set("cluster", "enabled", "false");
        self.start_database();
        work(self);
        self.database.take().expect("the database").stop();
        self.sandbox.set("cluster", "enabled", "true");
    }

    /// Makes this node the only member of a new cluster, and restarts its replicator. Returns the command's output.
    pub fn force_new_cluster(&mut self) -> String {
        self.kill_replicator();
        let output = tools::run(&mut self.new_cluster_command());
        self.start_replicator();
        output
    }

    /// Runs a `--force-new-cluster` that must fail, and returns its message. The replicator must be stopped.
    #[must_use]
    pub fn refusal_of_new_cluster(&self) -> String {
        let output = self.new_cluster_command().output().expect("the command");
        assert!(!output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    fn new_cluster_command(&self) -> Command {
        let arguments = ["--force-new-cluster", "--config"];
        let mut command = self.sandbox.command_for(&binary::replicator(), &arguments);
        command.arg(self.sandbox.write_config());
        command
    }

    /// Empties the node, as "Bring a node back" in `docs/cluster/membership.md` says. Returns the arguments of the merge that
    /// reads its old data.
    pub fn move_data_aside(&mut self) -> String {
        self.kill();

        let old = self.sandbox.path().join("old-data");
        fs::create_dir(&old).expect("a folder for the old data");
        for (name, old_name) in [("data", "files"), ("wal", "wal"), ("meta", "meta")] {
            fs::rename(self.sandbox.path().join(name), old.join(old_name)).expect("a move");
        }

        self.wipe();
        format!("restore --merge --from {} --apply", old.display())
    }

    /// Reads the replicator's metric `hyperbytedb_replicator_{name}`. Returns `None` if the replicator does not respond
    /// or has no such metric.
    #[must_use]
    pub fn replicator_metric(&self, name: &str) -> Option<f64> {
        let scheme = self.sandbox.scheme();
        let client = Client::new(&format!("{scheme}://{}", self.replicator_address));
        let text = client.send("GET", "/metrics", &[], ()).ok()?.text();
        let prefix = format!("hyperbytedb_replicator_{name} ");
        let mut lines = text.lines();
        let value = lines.find_map(|line| line.strip_prefix(&prefix))?;
        value.trim().parse().ok()
    }

    /// Reads the replicator's metric `hyperbytedb_replicator_peer_{name}` for a peer.
    #[must_use]
    pub fn peer_metric(&self, name: &str, peer: &Self) -> Option<f64> {
        self.replicator_metric(&format!("peer_{name}{{peer=\"{}\"}}", peer.address))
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

impl Drop for ClusterNode {
    fn drop(&mut self) {
        self.kill();
    }
}
