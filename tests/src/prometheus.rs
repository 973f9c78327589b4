//! A real Prometheus that scrapes nodes, or receives samples.

use std::fs;
use std::time::SystemTime;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::client::url_encode;
use crate::tools::{self, ChildGuard};
use crate::{Client, Cluster, environment, wait};

/// The longest delay of an alert, and the longest range that it looks back, once they are shortened.
const MAX_DELAY_SECONDS: u64 = 5;
const MAX_RANGE_SECONDS: u64 = 20;

/// The addresses of one installation's processes.
#[derive(Debug)]
pub struct Targets {
    pub databases: Vec<String>,
    pub replicators: Vec<String>,
}

impl Targets {
    #[must_use]
    pub fn from_cluster(cluster: &Cluster) -> Self {
        let (databases, replicators) = cluster
            .nodes
            .iter()
            .map(|node| (node.address.clone(), node.replicator_address.clone()))
            .unzip();
        Self {
            databases,
            replicators,
        }
    }
}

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
        let jobs: Vec<Value> = jobs
            .iter()
            .map(|(name, targets)| json!({"job_name": name, "static_configs": [{"targets": targets}]}))
            .collect();
        Self::start_with_jobs(&jobs, rules)
    }

    /// Starts with the default settings and without jobs, and waits until it accepts remote writes.
    #[must_use]
    pub fn start_receiving() -> Self {
        let prometheus = Self::start_with_config(&json!({}), "");
        prometheus.wait_for("vector(1)");
        prometheus
    }

    fn start_with_jobs(jobs: &[Value], rules: &str) -> Self {
        let config = json!({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yml"],
            "scrape_configs": jobs,
        });
        Self::start_with_config(&config, rules)
    }

    fn start_with_config(config: &Value, rules: &str) -> Self {
        let program = tools::find_program("prometheus", "prometheus");
        let (directory, address) = (
            tempfile::tempdir().expect("a directory"),
            tools::free_address(),
        );
        for (name, text) in [
            ("prometheus.yml", &*config.to_string()),
            ("rules.yml", rules),
        ] {
            fs::write(directory.path().join(name), text).expect("the configuration");
        }
        let mut command = environment::command(program);
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
        command.args(["--web.listen-address", &address]);
        command.arg("--web.enable-remote-write-receiver");
        let log = directory.path().join("prometheus.log");
        Self {
            _process: tools::start(command.current_dir(directory.path()), &log),
            _directory: directory,
            client: Client::new(&format!("http://{address}")),
        }
    }

    /// Watches a cluster with the alerts of `deploy/prometheus`, whose delays and ranges are cut to seconds.
    #[must_use]
    pub fn with_alerts(cluster: &Cluster) -> Self {
        Self::with_alerts_for(&[("only", Targets::from_cluster(cluster))])
    }

    /// Like [`Prometheus::with_alerts`], for installations in several namespaces. Their instances have the same names,
    /// as those of Helm releases with one name do.
    #[must_use]
    pub fn with_alerts_for(installations: &[(&str, Targets)]) -> Self {
        let job = |name: &str, addresses: fn(&Targets) -> &[String]| {
            let mut groups = Vec::new();
            for (namespace, targets) in installations {
                for (index, address) in addresses(targets).iter().enumerate() {
                    let labels = json!({"namespace": namespace, "instance": format!("db-{index}")});
                    groups.push(json!({"targets": [address], "labels": labels}));
                }
            }
            json!({"job_name": name, "static_configs": groups})
        };
        let jobs = [
            job("hyperbytedb", |targets| &targets.databases),
            job("replicator", |targets| &targets.replicators),
        ];

        let rules = fs::read_to_string(crate::tests_path("../deploy/prometheus/alerts.yml"));
        Self::start_with_jobs(&jobs, &shorten_durations(&rules.expect("the alerts")))
    }

    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The first sample of a query; `None` if it has none, or Prometheus is still starting.
    #[must_use]
    pub fn sample(&self, query: &str) -> Option<Value> {
        let target = format!("/api/v1/query?query={}", url_encode(query));
        let reply = self.client.send("GET", &target, &[], ()).ok();
        let body = reply.filter(|reply| reply.status == 200)?.json();
        body["data"]["result"].get(0).cloned()
    }

    /// Waits until a query has a sample, and returns it.
    pub fn wait_for(&self, query: &str) -> Value {
        wait::until(query, || self.sample(query))
    }

    /// Waits for a scrape of each target, successful or not, that begins after this call.
    pub fn wait_for_new_scrapes(&self) {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
        self.wait_for(&format!("min(timestamp(up)) > {}", now.as_secs_f64()));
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

/// Turns the minutes of each delay and range into seconds, up to a limit.
fn shorten_durations(rules: &str) -> String {
    let mut shortened = rules.to_string();
    for (unit, unit_minutes) in [('m', 1), ('h', 60), ('d', 1440)] {
        for count in 1..=60 {
            let minutes: u64 = count * unit_minutes;
            let delay = minutes.min(MAX_DELAY_SECONDS);
            let range = minutes.min(MAX_RANGE_SECONDS);
            shortened = shortened
                .replace(
                    &format!("for: {count}{unit}\n"),
                    &format!("for: {delay}s\n"),
                )
                .replace(&format!("[{count}{unit}]"), &format!("[{range}s]"));
        }
    }
    shortened
}
