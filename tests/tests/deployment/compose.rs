//! Runs docker-compose.yml: three nodes form a cluster, each service is restarted on its own, and Prometheus scrapes
//! them all. S3, HTTPS and authentication are covered too. The services run once as containers and once as plain
//! processes, for machines without a Docker engine.

use std::time::{Duration, Instant};

use process_tests::compose::docker::DockerRunner;
use process_tests::compose::processes::ProcessRunner;
use process_tests::compose::{ADMIN_PASSWORD, ServiceRunner, image, resolve_services};
use process_tests::manual::{assert_output_matches, page_blocks};
use process_tests::{tools, wait};
use serde_json::Value;

use crate::{drop_in, sql};

/// The time for which a node is disconnected.
const OUTAGE_DURATION: Duration = Duration::from_secs(20);
/// The size limit for the replicator image, in MB. Debian accounts for half of it.
const MAX_REPLICATOR_IMAGE_MB: u64 = 120;
/// The size that the manual promises for the image without SQL, in MB. The published image takes the same few files
/// from its base as the one here, so only the compiler's settings for the node differ.
const MAX_SLIM_IMAGE_MB: u64 = 150;

/// The database and replicator services. Grafana is left out, because its image is only available from a registry.
const NODE_SERVICES: [&str; 6] = [
    "node1",
    "replicator1",
    "node2",
    "replicator2",
    "node3",
    "replicator3",
];

/// Makes `curl` send the credentials of the manual's single node, and defines `admin`, which runs a subcommand in it.
const AS_ADMIN: &str = r#"
    export HYPERBYTEDB_PASSWORD=$(cat ~/password)
    curl() { command curl --user "admin:$HYPERBYTEDB_PASSWORD" "$@"; }
    admin() { docker exec --interactive -e HYPERBYTEDB_PASSWORD hyperbytedb hyperbytedb "$@" --user admin; }"#;

/// The published ports of the databases.
const NODE_PORTS: [u16; 3] = [8086, 8186, 8286];

/// Accesses services as their users do.
struct Deployment<S> {
    services: S,
    /// The CA certificate of the nodes; `None` for plain HTTP.
    authority: Option<tempfile::NamedTempFile>,
    /// `USER:PASSWORD` for the requests; `None` for anonymous ones.
    login: Option<String>,
}

impl<S: ServiceRunner> Deployment<S> {
    /// Starts a profile without any state. Prints how long the cluster took to form.
    fn start(services: S, profile: &str, extra_services: &[&str]) -> Self {
        let mut deployment = Self {
            services,
            authority: None,
            login: (profile == "authentication").then(|| format!("admin:{ADMIN_PASSWORD}")),
        };
        let start = Instant::now();
        deployment.services.reset(profile);
        if profile == "tls" {
            deployment.services.start(&["prometheus"]);
            deployment.wait_for_missing_ca_error();
        }
        deployment
            .services
            .start(&[&["secret"][..], extra_services, &NODE_SERVICES[..]].concat());
        if profile == "tls" {
            let ca_file = tempfile::NamedTempFile::new().unwrap();
            let authority = wait::until("certificates", || {
                let file = "/var/lib/hyperbytedb-tls/authority.pem";
                let output = deployment.services.exec("node1", &["cat", file]).output();
                output.ok().filter(|output| output.status.success())
            });
            std::fs::write(&ca_file, authority.stdout).unwrap();
            deployment.authority = Some(ca_file);
        }
        wait::until("a database can be created", || {
            deployment.query(8086, "CREATE DATABASE demo")
        });
        eprintln!("{profile}: a cluster after {:?}", start.elapsed());
        deployment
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
        if let Some(login) = &self.login {
            command.arg("--user").arg(login);
        }
        let output = command.args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        output.status.success().then_some(text)
    }

    /// The response of a node, if all statements succeeded.
    fn query(&self, port: u16, statement: &str) -> Option<Value> {
        let url = self.url(port, "/query?db=demo");
        let text = self.curl(&["--data-urlencode", &format!("q={statement}"), &url])?;
        let response: Value = serde_json::from_str(&text).ok()?;
        (!text.contains("\"error\"")).then_some(response)
    }

    fn write(&self, port: u16, lines: &str) -> bool {
        let url = self.url(port, "/write?db=demo");
        self.curl(&["--data-binary", lines, &url]).is_some()
    }

    /// The status of a `POST` over plain HTTP.
    fn status(&self, port: u16, path: &str, body: &str) -> String {
        let mut command = self.services.curl();
        command.args(["--silent", "--max-time", "10", "--output", "/dev/null"]);
        command.args(["--write-out", "%{http_code}", "--data-binary", body]);
        if let Some(login) = &self.login {
            command.arg("--user").arg(login);
        }

        let output = command.arg(self.url(port, path)).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Waits until Prometheus has failed to find the nodes' CA certificate, so that the test covers its retry.
    fn wait_for_missing_ca_error(&self) {
        wait::until("Prometheus lacks the CA certificate", || {
            let metrics = self.curl(&["http://localhost:9090/metrics"])?;
            let prefix = "prometheus_target_scrape_pools_failed_total ";
            let failure_count = metrics.lines().find_map(|line| line.strip_prefix(prefix))?;
            (failure_count != "0").then_some(())
        });
    }

    /// Waits until Prometheus can scrape all processes.
    fn wait_for_targets(&self) {
        wait::until("all targets are up", || {
            let url = "http://localhost:9090/api/v1/query?query=sum(up)";
            let response: Value = serde_json::from_str(&self.curl(&[url])?).ok()?;
            let up = response["data"]["result"][0]["value"][1].as_str()?;
            (up == "6").then_some(())
        });
    }

    fn wait_for_rows(&self, port: u16, count: u64) {
        wait::until("all points are there", || {
            let response = self.query(port, "SELECT count(v) FROM m")?;
            let actual = response["results"][0]["series"][0]["values"][0][1].as_u64();
            (actual == Some(count)).then_some(())
        });
    }

    /// Restarts each service alone while the others receive writes.
    fn check_restarts(&mut self) {
        assert!(self.write(8086, "m v=1 1"));
        self.wait_for_rows(8286, 1);

        // Restart only a replicator, during writes.
        self.services.restart("replicator2");
        for time in 2..=20 {
            assert!(self.write(8186, &format!("m v=1 {time}")));
        }
        self.wait_for_rows(8086, 20);

        // Kill a database.
        self.services.kill("node3");
        assert!(self.write(8086, "m v=1 21"));
        self.services.start(&["node3"]);
        self.wait_for_rows(8286, 21);

        // Disconnect a node from the network.
        self.services.disconnect("node2");
        assert!(self.write(8086, "m v=1 22"));
        std::thread::sleep(OUTAGE_DURATION);
        self.services.connect("node2");
        let status = ["hyperbytedb", "cluster", "status", "--wait-equal", "60"];
        tools::run(&mut self.services.exec("node1", &status));
        self.wait_for_targets();
        wait::until("it is healthy", || {
            self.services.is_healthy("node1").then_some(())
        });
    }

    /// Checks that files are mirrored to a bucket.
    fn check_s3(&self) {
        assert!(self.write(8086, "m v=1 1"));
        self.wait_for_rows(8286, 1);
        let compact = ["hyperbytedb", "compact", "--wait"];
        tools::run(&mut self.services.exec("node1", &compact));
        wait::until("a file in the bucket", || {
            let list = ["find", "hyperbytedb/node-1/data"];
            let listed = self.services.exec("s3", &list).output().unwrap().stdout;
            let listed = String::from_utf8_lossy(&listed);
            listed.contains(".parquet").then_some(())
        });
    }

    /// Checks that every node demands a login, and that Grafana's may read but not write.
    fn check_authentication(&mut self) {
        assert!(self.write(8086, "m v=1 1"));
        self.wait_for_targets();

        let grafana = resolve_services("authentication")["grafana"]["environment"].clone();
        let user = grafana["READER_USER"].as_str().unwrap();
        let password = grafana["READER_PASSWORD"].as_str().unwrap();
        self.login = Some(format!("{user}:{password}"));
        for port in NODE_PORTS {
            self.wait_for_rows(port, 1);
            assert_eq!(self.status(port, "/write?db=demo", "m v=1 2"), "403");
        }

        self.login = None;
        for port in NODE_PORTS {
            assert_eq!(self.status(port, "/write?db=demo", "m v=1 2"), "401");
            assert_eq!(self.status(port, "/query", "q=SHOW DATABASES"), "401");
        }
    }

    /// Checks the cluster with HTTPS on all connections.
    fn check_tls(&self) {
        // Retry the write: two nodes are enough to form the cluster, so this one may not have joined yet.
        wait::until("the second node takes a point", || {
            self.write(8186, "m v=1 1").then_some(())
        });
        self.wait_for_rows(8286, 1);
        assert_eq!(self.curl(&["http://localhost:8086/ping"]), None);
        self.wait_for_targets();
    }
}

/// Checks everything that the documentation promises about `docker-compose.yml`, in each profile. `inspect` runs
/// extra checks on the running services.
fn run_all<S: ServiceRunner>(services: S, inspect: impl FnOnce(&S)) {
    let mut plain = Deployment::start(services, "", &["prometheus"]);
    plain.check_restarts();
    inspect(&plain.services);
    let stop_start = Instant::now();
    plain.services.stop();
    eprintln!("stopped in {:?}", stop_start.elapsed());
    let with_s3 = Deployment::start(plain.services, "s3", &["s3"]);
    with_s3.check_s3();
    let mut with_users = Deployment::start(with_s3.services, "authentication", &["prometheus"]);
    with_users.check_authentication();
    Deployment::start(with_users.services, "tls", &["certificates"]).check_tls();
}

/// Starts a single node from `image` as the manual does, runs `check`, and removes the node.
fn check_single_node(containers: &DockerRunner, image: &str, check: impl FnOnce(sql::Shell)) {
    let blocks = page_blocks("docs/reference/containers.md");
    let block = blocks.iter().find(|block| block.is_tagged("sh docker"));
    let (run, rest) = block.unwrap().text.split_once(" hyperbytedb\n").unwrap();
    // The manual keeps the password and the backups in the home directory.
    let home = tempfile::tempdir().unwrap();
    let enter = format!("export HOME={}", home.path().display());
    let output = containers.shell(&format!("{enter}\n{run} {image}\n{rest}"));
    assert!(output.contains("ready for queries and writes"), "{output}");
    let anonymous =
        containers.shell("curl --silent --include 'http://127.0.0.1:8086/query?q=SHOW+USERS'");
    assert!(anonymous.starts_with("HTTP/1.1 401"), "{anonymous}");

    check(&|commands: &str| containers.shell(&format!("{enter}\n{AS_ADMIN}\n{commands}")));
    let _removed =
        containers.shell("docker rm --force --volumes hyperbytedb; docker volume rm hyperbytedb");
}

/// Backs up the node of [`check_single_node`] as the manual does, drops its database, and restores the node.
fn check_backup_and_restore(shell: sql::Shell) {
    let blocks = page_blocks("docs/reference/containers.md");
    let tagged_text = |words: &str| -> String {
        let tagged = blocks.iter().filter(|block| block.is_tagged(words));
        tagged.map(|block| block.text.as_str()).collect()
    };

    let output = shell(&format!(
        "echo 'kept v=12345.5' | admin write --db demo
         {}
         admin query 'DROP DATABASE demo'
         {}",
        tagged_text("sh docker backup"),
        tagged_text("sh docker restore"),
    ));

    assert_output_matches(&output, &tagged_text("text output"));
    let points = shell("admin query --db demo 'SELECT v FROM kept'");
    assert!(points.contains("12345.5"), "{points}");
}

/// A page that messages cite can be read without a running node, with the command of `docs/reference/install.md`.
fn check_manual(containers: &DockerRunner) {
    let page = containers.shell(
        "docker run --rm hyperbytedb cat /usr/share/doc/hyperbytedb/docs/repair/corrupt-file.md",
    );
    assert!(page.contains("# A data file is corrupt\n"), "{page}");
}

/// The slim image has another base than the full one, so the Dockerfile states their settings twice. Only the entry
/// point differs, since that of the full image needs a shell.
fn check_slim_settings(containers: &DockerRunner) {
    let [full, slim] = ["hyperbytedb", "hyperbytedb-slim"].map(|name| {
        let inspect = format!("docker image inspect --format '{{{{json .Config}}}}' {name}");
        serde_json::from_str::<Value>(&containers.shell(&inspect)).unwrap()
    });
    for key in [
        "Cmd",
        "ExposedPorts",
        "Healthcheck",
        "Labels",
        "StopSignal",
        "User",
        "WorkingDir",
    ] {
        assert!(!full[key].is_null(), "{key}: {full}");
        assert_eq!(slim[key], full[key], "{key}");
    }
    assert_eq!(
        image::read("slim").variables,
        image::read("hyperbytedb").variables
    );
}

/// A node of the slim image refuses SQL, but stores points and finds them again after a restart.
fn check_slim_node(shell: sql::Shell) {
    sql::check_missing_engine(shell);
    shell(
        "echo 'm v=12345.5' | admin write --db demo
         admin compact --wait
         docker restart hyperbytedb",
    );
    wait::until("the slim node is ready again", || {
        let health = "docker exec hyperbytedb hyperbytedb health --ready >/dev/null 2>&1; echo $?";
        (shell(&format!("set +e; {health}")).trim() == "0").then_some(())
    });
    let output = shell("admin query --db demo 'SELECT v FROM m'");
    assert!(output.contains("12345.5"), "{output}");
}

#[test]
fn services_running_as_containers_survive_restarts_as_root() {
    let containers = DockerRunner::with_images();
    let replicator_mb = containers.image_size("hyperbytedb-replicator");
    let database_mb = containers.image_size("hyperbytedb");
    eprintln!("images: {database_mb} and {replicator_mb} MB");
    assert!(replicator_mb < MAX_REPLICATOR_IMAGE_MB);
    let slim_mb = containers.image_size("hyperbytedb-slim");
    eprintln!("slim image: {slim_mb} MB");
    assert!(slim_mb < MAX_SLIM_IMAGE_MB);
    check_slim_settings(&containers);
    check_manual(&containers);
    check_single_node(&containers, "hyperbytedb", |shell| {
        let in_container = |commands: &str| {
            let quoted = commands.replace('\'', r"'\''");
            shell(&format!("docker exec hyperbytedb sh -ec '{quoted}'"))
        };
        sql::check_confined_engine(shell, &in_container, 1);
        check_backup_and_restore(shell);
    });
    check_single_node(&containers, "hyperbytedb-slim", check_slim_node);
    drop_in::check_in_place_of_influxdb(&containers);
    run_all(containers, |containers| {
        eprintln!("{}", containers.memory_usage());
        let node = containers.inspect("node1");
        assert_eq!(node["HostConfig"]["ReadonlyRootfs"], true);
        assert_eq!(node["Config"]["User"], "1500:1500");
        // Unlike the single node, this one has a read-only root and no capabilities.
        sql::check_confined_engine(
            &|commands: &str| containers.shell(commands),
            &|commands: &str| tools::run(&mut containers.exec("node1", &["sh", "-ec", commands])),
            1,
        );
    });
}

#[test]
fn services_running_as_processes_survive_restarts_as_root() {
    run_all(ProcessRunner::create(), |_| {});
}
