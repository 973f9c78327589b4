//! Runs docker-compose.yml: three nodes form a cluster, each service is restarted alone, and Prometheus scrapes all of
//! them, also with a bucket and with HTTPS. The services run once as containers and once as processes, for machines
//! without a Docker engine.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use process_tests::compose::Services;
use process_tests::compose::docker::Containers;
use process_tests::compose::processes::Processes;
use process_tests::manual::page;
use process_tests::{tools, wait};
use serde_json::Value;

const LIMIT: Duration = Duration::from_secs(120);
/// The time for which a node is disconnected.
const AWAY: Duration = Duration::from_secs(20);
/// In MB; Debian accounts for half of it.
const REPLICATOR_IMAGE_MAX: u64 = 120;

/// Small machines cannot run two clusters at once.
static ALONE: Mutex<()> = Mutex::new(());

/// Databases and replicators. Grafana's image is only available from a registry.
const NODES: [&str; 6] = [
    "node1",
    "replicator1",
    "node2",
    "replicator2",
    "node3",
    "replicator3",
];

/// Accesses services as their users do.
struct Asked<S> {
    services: S,
    /// The CA certificate of the nodes; `None` for plain HTTP.
    authority: Option<tempfile::NamedTempFile>,
}

impl<S: Services> Asked<S> {
    /// Starts a profile without any state. Prints how long the cluster took to form.
    fn begin(services: S, profile: &str, others: &[&str]) -> Self {
        let mut asked = Self {
            services,
            authority: None,
        };
        let began = Instant::now();
        asked.services.begin(profile);
        if profile == "tls" {
            asked.services.start(&["prometheus"]);
            asked.wait_for_want_of_certificates();
        }
        asked.services.start(&[others, &NODES[..]].concat());
        if profile == "tls" {
            let place = tempfile::NamedTempFile::new().unwrap();
            let authority = wait::until("certificates", LIMIT, || {
                let file = "/var/lib/hyperbytedb-tls/authority.pem";
                let read = asked.services.within("node1", &["cat", file]).output();
                read.ok().filter(|read| read.status.success())
            });
            std::fs::write(&place, authority.stdout).unwrap();
            asked.authority = Some(place);
        }
        wait::until("a database can be made", LIMIT, || {
            asked.query(8086, "CREATE DATABASE demo")
        });
        eprintln!("{profile}: a cluster after {:?}", began.elapsed());
        asked
    }

    fn url(&self, port: u16, path: &str) -> String {
        let scheme = self.authority.as_ref().map_or("http", |_| "https");
        format!("{scheme}://localhost:{port}{path}")
    }

    fn curl(&self, arguments: &[&str]) -> Option<String> {
        let mut command = self.services.curl();
        command.args(["--silent", "--fail", "--max-time", "10"]);
        if let Some(authority) = &self.authority {
            command.arg("--cacert").arg(authority.path());
        }
        let output = command.args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        output.status.success().then_some(text)
    }

    /// The response of a node, if all statements succeeded.
    fn query(&self, port: u16, statement: &str) -> Option<Value> {
        let url = self.url(port, "/query?db=demo");
        let text = self.curl(&["--data-urlencode", &format!("q={statement}"), &url])?;
        let answer: Value = serde_json::from_str(&text).ok()?;
        (!text.contains("\"error\"")).then_some(answer)
    }

    fn write(&self, port: u16, lines: &str) -> bool {
        let url = self.url(port, "/write?db=demo");
        self.curl(&["--data-binary", lines, &url]).is_some()
    }

    /// Waits until Prometheus has failed to find the CA certificate of the nodes, to test that it tries again.
    fn wait_for_want_of_certificates(&self) {
        wait::until("Prometheus lacks the authority", LIMIT, || {
            let metrics = self.curl(&["http://localhost:9090/metrics"])?;
            let failed = "prometheus_target_scrape_pools_failed_total ";
            let failed = metrics.lines().find_map(|line| line.strip_prefix(failed))?;
            (failed != "0").then_some(())
        });
    }

    /// Waits until Prometheus can scrape all processes.
    fn wait_for_targets(&self) {
        wait::until("all targets are up", LIMIT, || {
            let url = "http://localhost:9090/api/v1/query?query=sum(up)";
            let answer: Value = serde_json::from_str(&self.curl(&[url])?).ok()?;
            let up = answer["data"]["result"][0]["value"][1].as_str()?;
            (up == "6").then_some(())
        });
    }

    fn wait_for_rows(&self, port: u16, count: u64) {
        wait::until("all points are there", LIMIT, || {
            let answer = self.query(port, "SELECT count(v) FROM m")?;
            let found = answer["results"][0]["series"][0]["values"][0][1].as_u64();
            (found == Some(count)).then_some(())
        });
    }

    /// Restarts each service alone while the others receive writes.
    fn go_and_come(&mut self) {
        assert!(self.write(8086, "m v=1 1"));
        self.wait_for_rows(8286, 1);

        // Only a replicator, during writes.
        self.services.restart("replicator2");
        for time in 2..=20 {
            assert!(self.write(8186, &format!("m v=1 {time}")));
        }
        self.wait_for_rows(8086, 20);

        // A database that is killed.
        self.services.kill("node3");
        assert!(self.write(8086, "m v=1 21"));
        self.services.start(&["node3"]);
        self.wait_for_rows(8286, 21);

        // A node without a network.
        self.services.disconnect("node2");
        assert!(self.write(8086, "m v=1 22"));
        std::thread::sleep(AWAY);
        self.services.connect("node2");
        let status = ["hyperbytedb", "cluster", "status", "--wait-equal", "60"];
        tools::run(&mut self.services.within("node1", &status));
        self.wait_for_targets();
        wait::until("it is healthy", LIMIT, || {
            self.services.is_healthy("node1").then_some(())
        });
    }

    /// With files mirrored to a bucket.
    fn use_bucket(&self) {
        assert!(self.write(8086, "m v=1 1"));
        self.wait_for_rows(8286, 1);
        let compact = ["hyperbytedb", "compact", "--wait"];
        tools::run(&mut self.services.within("node1", &compact));
        wait::until("a file in the bucket", LIMIT, || {
            let list = ["find", "hyperbytedb/node-1/data"];
            let listed = self.services.within("s3", &list).output().unwrap().stdout;
            let listed = String::from_utf8_lossy(&listed);
            listed.contains(".parquet").then_some(())
        });
    }

    /// With HTTPS everywhere.
    fn use_tls(&self) {
        // Two nodes form a cluster. The third one may join later.
        wait::until("the second node takes a point", LIMIT, || {
            self.write(8186, "m v=1 1").then_some(())
        });
        self.wait_for_rows(8286, 1);
        assert_eq!(self.curl(&["http://localhost:8086/ping"]), None);
        self.wait_for_targets();
    }
}

/// Checks everything that the documentation promises of `docker-compose.yml`, with each profile. `look` inspects the
/// running services.
fn run_all<S: Services>(services: S, look: impl FnOnce(&S)) {
    let mut plain = Asked::begin(services, "", &["prometheus"]);
    plain.go_and_come();
    look(&plain.services);
    let stopping = Instant::now();
    plain.services.stop();
    eprintln!("stopped in {:?}", stopping.elapsed());
    let bucket = Asked::begin(plain.services, "s3", &["s3"]);
    bucket.use_bucket();
    Asked::begin(bucket.services, "tls", &["certificates"]).use_tls();
}

#[test]
fn containers_come_up_and_go_and_come_alone() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let containers = match Containers::new() {
        Ok(containers) => containers,
        Err(reason) => return tools::skip("containers", &reason),
    };
    let replicator = containers.image_size("hyperbytedb-replicator");
    let database = containers.image_size("hyperbytedb");
    eprintln!("images: {database} and {replicator} MB");
    assert!(replicator < REPLICATOR_IMAGE_MAX);
    // A single node, as in the manual.
    let blocks = page("docs/install.md");
    let block = blocks.iter().find(|block| block.is("sh docker")).unwrap();
    let told = containers.shell(&format!(
        "{}\ndocker rm --force --volumes hyperbytedb; docker volume rm hyperbytedb",
        block.text
    ));
    assert!(told.contains("ready for queries and writes"), "{told}");
    run_all(containers, |containers| {
        eprintln!("{}", containers.memory());
        let node = containers.inspect("node1");
        assert_eq!(node["HostConfig"]["ReadonlyRootfs"], true);
        assert_eq!(node["Config"]["User"], "1500:1500");
    });
}

#[test]
fn processes_do_where_there_is_no_engine() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(processes) = Processes::new("processes of docker-compose.yml") {
        run_all(processes, |_| {});
    }
}
