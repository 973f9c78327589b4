//! A real Prometheus that scrapes nodes.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::client::url_encode;
use crate::tools::{self, ChildGuard};
use crate::{Client, Cluster, wait};

const TIMEOUT: Duration = Duration::from_secs(60);
/// The longest delay of an alert that counts as prompt.
const PROMPT_MINUTES: u64 = 5;

/// A running Prometheus. It is killed on drop.
#[derive(Debug)]
pub struct Prometheus {
    _process: ChildGuard,
    _directory: TempDir,
    client: Client,
}

impl Prometheus {
    /// Starts with the addresses of each job, and the text of a rule file.
    #[must_use]
    pub fn start(jobs: &[(&str, Vec<&str>)], rules: &str) -> Self {
        let program = tools::find_program("prometheus", "prometheus");
        let (directory, address) = (
            tempfile::tempdir().expect("a directory"),
            tools::free_address(),
        );
        let jobs = jobs.iter().map(
            |(name, targets)| json!({"job_name": name, "static_configs": [{"targets": targets}]}),
        );
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": jobs.collect::<Vec<_>>(),
        });
        for (name, text) in [
            ("prometheus.yml", &*config.to_string()),
            ("rules.yml", rules),
        ] {
            fs::write(directory.path().join(name), text).expect("the configuration");
        }
        let mut command = Command::new(program);
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
        command.args(["--web.listen-address", &address]);
        let log = directory.path().join("prometheus.log");
        Self {
            _process: tools::start(command.current_dir(directory.path()), &log),
            _directory: directory,
            client: Client::new(&format!("http://{address}")),
        }
    }

    /// Watches a cluster with the alerts of `deploy/prometheus`. Those that wait for a few minutes wait for as many
    /// seconds instead, and the others keep their delays.
    #[must_use]
    pub fn with_alerts(cluster: &Cluster) -> Self {
        let rules = fs::read_to_string(crate::tests_path("../deploy/prometheus/alerts.yml"));
        let rules = (1..=PROMPT_MINUTES).fold(rules.expect("the alerts"), |rules, count| {
            rules.replace(&format!("for: {count}m\n"), &format!("for: {count}s\n"))
        });
        let nodes = cluster.nodes.iter();
        let addresses = nodes.map(|node| (&*node.address, &*node.replicator_address));
        let (databases, replicators) = addresses.unzip();
        Self::start(
            &[("hyperbytedb", databases), ("replicator", replicators)],
            &rules,
        )
    }

    /// The first sample of a query; `None` if it has none, or Prometheus is still starting.
    fn sample(&self, query: &str) -> Option<Value> {
        let target = format!("/api/v1/query?query={}", url_encode(query));
        let reply = self.client.send("GET", &target, &[], ()).ok();
        let body = reply.filter(|reply| reply.status == 200)?.json();
        body["data"]["result"].get(0).cloned()
    }

    /// Waits until a query has a sample, and returns it.
    pub fn wait_for(&self, query: &str) -> Value {
        wait::until(query, TIMEOUT, || self.sample(query))
    }

    pub fn wait_for_alert(&self, name: &str) {
        self.wait_for(&format!(
            "ALERTS{{alertname='{name}', alertstate='firing'}}"
        ));
    }

    /// Waits until all targets are scraped and no urgent alert is pending or firing.
    pub fn wait_for_no_page(&self) {
        self.wait_for("min(up) == 1 and on() absent(ALERTS{severity='page'})");
    }
}
