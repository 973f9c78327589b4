//! The new side of a migration: one node, or a cluster of three.

use std::path::Path;
use std::process::Command;

use process_tests::{Cluster, wait};

use crate::migrate_model::session::{CommandOutcome, Login, Session};
use crate::migrate_model::state::Schema;

pub const ADMIN: Login = Login {
    user: "operator",
    password: "new-admin-secret",
};

#[derive(Debug)]
pub struct MigrationTarget {
    /// A single node runs as a one-member cluster with clustering off, so that it keeps its address across restarts.
    cluster: Cluster,
    pub has_auth: bool,
}

impl MigrationTarget {
    pub fn start(nodes: usize, has_auth: bool) -> Self {
        let mut cluster = Cluster::new(nodes).with_elections();
        cluster.set("cluster", "enabled", &(nodes > 1).to_string());
        cluster.set("cluster", "secret", "\"shared-by-all-nodes\"");
        cluster.set("auth", "enabled", &has_auth.to_string());
        let mut target = Self { cluster, has_auth };
        target.start_processes();
        // With authentication, nodes refuse every other request until there is an admin.
        let Login { user, password } = ADMIN;
        let create = format!("CREATE USER {user} WITH PASSWORD '{password}' WITH ALL PRIVILEGES");
        target.session(0).query("", &create);
        target.wait_ready();
        target
    }

    pub fn is_cluster(&self) -> bool {
        self.cluster.nodes.len() > 1
    }

    pub fn address(&self, node: usize) -> &str {
        &self.cluster.nodes[node].address
    }

    /// The indexes of the running nodes.
    pub fn running(&self) -> Vec<usize> {
        let nodes = &self.cluster.nodes;
        let indexes = 0..nodes.len();
        indexes
            .filter(|node| nodes[*node].database.is_some())
            .collect()
    }

    pub fn all_running(&self) -> bool {
        self.running().len() == self.cluster.nodes.len()
    }

    pub fn session(&self, node: usize) -> Session<'_> {
        Session {
            client: self.cluster.client(node),
            login: ADMIN,
        }
    }

    /// The schema, as soon as all running nodes agree on it.
    pub fn schema(&self) -> Schema {
        let mut schemas = Vec::new();
        let agreed = wait::within(wait::DEADLINE, || {
            let nodes = self.running().into_iter();
            schemas = (nodes.map(|node| Schema::try_read(self.session(node)))).collect();
            let first = schemas[0].clone().ok()?;
            (schemas.iter().all(|schema| *schema == schemas[0])).then_some(first)
        });
        agreed.unwrap_or_else(|| panic!("the nodes show different schemas: {schemas:#?}"))
    }

    /// Stops a node cleanly, or with SIGKILL.
    pub fn stop(&mut self, node: usize, kill: bool) {
        let member = &mut self.cluster.nodes[node];
        if !kill {
            member.database.take().unwrap().stop();
        }
        member.kill();
        self.wait_ready();
    }

    /// Starts the stopped nodes.
    pub fn start_all(&mut self) {
        self.start_processes();
        self.wait_ready();
    }

    fn start_processes(&mut self) {
        let is_cluster = self.is_cluster();
        let members = self.cluster.nodes.iter_mut();
        for member in members.filter(|member| member.database.is_none()) {
            member.start_database();
            if is_cluster {
                member.start_replicator();
            }
        }
    }

    /// Waits until each running node completes a schema change and serves a query. The change needs a leader and queues
    /// behind earlier changes; the query is refused during initial sync.
    pub fn wait_ready(&self) {
        let noop_statement = format!("GRANT ALL PRIVILEGES TO {}", ADMIN.user);
        for node in self.running() {
            let session = self.session(node);
            wait::until(&noop_statement, || {
                session.try_query("", &noop_statement).ok()
            });
            // The session retries while the status is 503. The result is ignored, since the database may not exist yet.
            let _response = session.try_query("live", "SELECT count(i) FROM events");
        }
    }

    /// Kills all nodes and starts them with authentication, without which passwords cannot be checked.
    pub fn restart_with_auth(&mut self) {
        self.cluster.nodes.iter_mut().for_each(|node| node.kill());
        self.cluster.set("auth", "enabled", "true");
        self.has_auth = true;
        self.start_all();
    }

    /// Builds a command that passes the node's URL in `url_option`, plus the admin's credentials if needed.
    pub fn command(&self, node: usize, arguments: &[&str], url_option: &str) -> Command {
        // All commands share one working directory, so that a state file name always refers to the same file.
        let mut command = self.cluster.nodes[0].sandbox.command(arguments);
        command.args([url_option, self.cluster.client(node).url()]);
        if self.has_auth {
            command.args(["--user", ADMIN.user]);
            command.env("HYPERBYTEDB_PASSWORD", ADMIN.password);
        }
        command
    }

    pub fn working_directory(&self) -> &Path {
        self.cluster.nodes[0].sandbox.path()
    }

    pub fn compact(&self, node: usize) {
        CommandOutcome::run(&mut self.command(node, &["compact", "--wait"], "--url"))
            .assert_success();
    }

    /// Waits until all nodes have the same data.
    pub fn wait_in_sync(&self) {
        if self.is_cluster() {
            let arguments = ["cluster", "status", "--wait-equal", "60"];
            CommandOutcome::run(&mut self.command(0, &arguments, "--url")).assert_success();
        }
    }
}
