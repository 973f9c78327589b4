//! Runs Compose files that were written for `influxdb:1.8`, with only the image changed. These checks are part of the
//! container test in `compose`, whose Docker engine and images they share.

use std::fs;

use process_tests::compose::docker::DockerRunner;
use process_tests::{InfluxDb, wait};
use tempfile::TempDir;

const DEFAULT_IMAGE: &str = "hyperbytedb";
const DROP_IN_IMAGE: &str = "hyperbytedb-drop-in";

const OLD_SERVICE: &str = "
services:
  influxdb:
    image: influxdb:1.8
    container_name: influxdb
    volumes: [VOLUME]
";
const OLD_POINT: &str = "docker exec influxdb influx -database old -execute 'SELECT v FROM m'";

const COMPOSE_FILE: &str = r#"
services:
  influxdb:
    image: influxdb:1.8
    container_name: influxdb
    command: influxd -config /etc/influxdb/custom.conf
    ports: ["127.0.0.1:8086:8086", "127.0.0.1:8089:8089/udp", "127.0.0.1:2003:2003"]
    environment:
      INFLUXDB_DB: home
      INFLUXDB_ADMIN_USER: admin
      INFLUXDB_ADMIN_PASSWORD: secret
    volumes:
      - data:/var/lib/influxdb
      - backups:/backup
      - ./influxdb.conf:/etc/influxdb/custom.conf:ro
      - ./init:/docker-entrypoint-initdb.d:ro
    healthcheck:
      test: curl -f http://localhost:8086/ping && wget -q -O /dev/null http://localhost:8086/health
      interval: 1s
      retries: 120
volumes:
  data:
  backups:
"#;

const INFLUXDB_CONF: &str = r#"
[meta]
  dir = "/var/lib/influxdb/meta"
[data]
  dir = "/var/lib/influxdb/data"
  engine = "tsm1"
  wal-dir = "/var/lib/influxdb/wal"
[http]
  auth-enabled = true
[[udp]]
  enabled = true
  bind-address = ":8089"
  database = "proxmox"
  batch-timeout = "100ms"
[[graphite]]
  enabled = true
  database = "truenas"
  batch-timeout = "100ms"
  templates = ["servers.* .host.measurement"]
"#;

/// It pauses at its end, so that the test can look at a container in its first start.
const INIT_SCRIPT: &str = r#"#!/bin/bash
until curl -sf http://localhost:8086/ping; do sleep 1; done
influx -username "$INFLUXDB_ADMIN_USER" -password "$INFLUXDB_ADMIN_PASSWORD" -database home -execute 'INSERT seed v=11.5'
$INFLUX_CMD "CREATE DATABASE scripted"
touch /tmp/paused
until [ -e /tmp/resume ]; do sleep 0.1; done
"#;

/// A directory with a Compose file. Its containers and volumes are removed by [`Project::remove`].
struct Project<'a> {
    containers: &'a DockerRunner,
    directory: TempDir,
}

impl<'a> Project<'a> {
    fn new(containers: &'a DockerRunner, compose_file: &str, image: &str) -> Self {
        let directory = TempDir::with_prefix("project").unwrap();
        let project = Self {
            containers,
            directory,
        };
        project.write(
            "docker-compose.yml",
            &compose_file.replace("influxdb:1.8", image),
        );
        project
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn run(&self, commands: &str) -> String {
        let directory = self.directory.path().display();
        self.containers
            .shell(&format!("cd {directory}; export no_proxy='*'\n{commands}"))
    }

    /// Runs a command that must fail, and returns its output.
    fn run_failing(&self, command: &str) -> String {
        self.run(&format!("if {command}; then exit 1; fi"))
    }

    /// Repeats a command until its output contains `expected`.
    fn wait_for(&self, command: &str, expected: &str) {
        let found = wait::within(wait::DEADLINE, || {
            self.run(&format!("{command} || true"))
                .contains(expected)
                .then_some(())
        });
        assert!(
            found.is_some(),
            "{expected} is not in {}",
            self.run(&format!("{command} || true; docker-compose logs"))
        );
    }

    fn remove(self) {
        self.run("docker-compose down --volumes");
    }
}

/// A `docker exec` command that runs a statement as the admin.
fn influx(database: &str, statement: &str) -> String {
    format!(
        "docker exec influxdb influx -username admin -password secret -database {database} -execute '{statement}'"
    )
}

fn check_typical_compose_file(containers: &DockerRunner, image: &str) {
    let project = Project::new(containers, COMPOSE_FILE, image);
    project.write("influxdb.conf", INFLUXDB_CONF);
    project.write(
        "init/1.iql",
        "CREATE RETENTION POLICY week ON home DURATION 7d REPLICATION 1 DEFAULT\n",
    );
    project.write("init/2.sh", INIT_SCRIPT);
    project.run("docker-compose up -d");
    project.wait_for("docker exec influxdb ls /tmp", "paused");
    for probe in [
        "curl -f http://127.0.0.1:8086/ping",
        "docker exec influxdb curl -f http://localhost:8086/ping",
        "docker exec influxdb hyperbytedb health",
    ] {
        project.run_failing(probe);
    }
    project.run("docker exec influxdb touch /tmp/resume");
    project.wait_for(
        "docker inspect --format '[{{.State.Health.Status}}]' influxdb",
        "[healthy]",
    );

    let anonymous = project.run_failing("curl -fsS 'http://127.0.0.1:8086/query?q=SHOW+DATABASES'");
    assert!(anonymous.contains("401"), "{anonymous}");
    project.run("echo 'cpu v=22.5' >/dev/udp/127.0.0.1/8089; echo 'servers.nas.load 33.5 -1' >/dev/tcp/127.0.0.1/2003");
    project.wait_for(&influx("proxmox", "SELECT * FROM cpu"), "22.5");
    project.wait_for(
        &influx("truenas", "SELECT host, value FROM load"),
        "nas  33.5",
    );
    project.run("docker exec influxdb influxd config -config /etc/influxdb/influxdb.conf");
    project.run("docker exec influxdb influxd backup -portable /backup/nightly");

    // A new container finds the data and the backup on the volumes, and does not run the script again.
    project.run("docker-compose up -d --force-recreate");
    project.wait_for(&influx("home", "SELECT * FROM week.seed"), "11.5");
    project.run(&influx("scripted", "SHOW MEASUREMENTS"));
    let files = project.run("docker exec influxdb find /backup/nightly -type f");
    assert!(files.contains(".parquet"), "{files}");
    project.run("docker-compose stop");
    let other_program = project
        .run("docker-compose run --rm -T influxdb bash -c '/init-influxdb.sh && id influxdb'");
    assert!(other_program.contains("uid=1500"), "{other_program}");

    let slim = project
        .run_failing("docker run --rm -e HYPERBYTEDB__AUTH__ENABLED=false -e INFLUXDB_DB=home -v $PWD/init:/docker-entrypoint-initdb.d hyperbytedb-slim");
    assert!(slim.contains("2.sh") && slim.contains("no shell"), "{slim}");
    project.remove();
}

/// The default image explains a bind mount that belongs to root, and both images use a volume that only `influxdb.conf`
/// names.
fn check_mounts(containers: &DockerRunner) {
    let project = Project::new(containers, "", DEFAULT_IMAGE);
    let root_owned =
        project.run_failing("docker run --rm -e HYPERBYTEDB__AUTH__ENABLED=true -v $PWD/new:/var/lib/influxdb hyperbytedb");
    assert!(root_owned.contains("user: \"0:0\""), "{root_owned}");

    project.write(
        "influxdb.conf",
        &INFLUXDB_CONF.replace("/var/lib/influxdb", "/data"),
    );
    let mounts = "-v $PWD/new:/data -v $PWD/influxdb.conf:/etc/influxdb/influxdb.conf";
    for image in ["--user 0:0 hyperbytedb", DROP_IN_IMAGE] {
        project.run(&format!("docker run -d --name influxdb {mounts} {image}"));
        project.wait_for(
            "docker exec influxdb hyperbytedb health",
            "ready for queries",
        );
        let entries = project.run("docker rm --force influxdb >/dev/null; ls new");
        assert_eq!(
            entries.split_whitespace().collect::<Vec<_>>(),
            ["data", "meta", "wal"]
        );
    }
}

fn influxdb_files() -> TempDir {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE old");
    influxdb.client().write("old", "m v=44.5 1");
    influxdb.stop()
}

/// The old volume belongs to root, and is partly unreadable for the user of the default image.
fn check_advice_on_old_volume(containers: &DockerRunner) {
    let files = influxdb_files();
    let project = Project::new(
        containers,
        &OLD_SERVICE.replace("VOLUME", "./volume:/var/lib/influxdb"),
        DEFAULT_IMAGE,
    );
    project.run(&format!(
        "mkdir volume; cp -a {}/{{meta,data,wal}} volume",
        files.path().display()
    ));

    let message = project.run_failing("docker-compose run --rm -T influxdb");
    let command = message
        .lines()
        .find_map(|line| line.strip_prefix("    docker compose run"));
    let command = command.expect(&message).replace("SERVICE", "influxdb");
    project.run(&format!(
        "docker-compose run -T {command}; docker-compose up -d"
    ));

    project.wait_for(OLD_POINT, "44.5");
    project.remove();
}

/// A service without a volume is switched, and goes back. An image that declares one stands for InfluxDB's.
fn check_takeover_of_anonymous_volume(containers: &DockerRunner) {
    let files = influxdb_files();
    // Compose 1 overlooks the volumes that an image of BuildKit declares, so there the service must declare it.
    let is_compose_1 = containers
        .shell("docker-compose version --short")
        .starts_with("1.");
    let without_volume = OLD_SERVICE.replace(
        "VOLUME",
        if is_compose_1 {
            "/var/lib/influxdb"
        } else {
            ""
        },
    );
    let project = Project::new(containers, &without_volume, "with-volume");
    project.write(
        "Dockerfile",
        "FROM hyperbytedb-base\nCOPY old /var/lib/influxdb\nVOLUME /var/lib/influxdb\nCMD [\"true\"]",
    );
    project.run(&format!(
        "mkdir old; cp -a {}/{{meta,data,wal}} old",
        files.path().display()
    ));
    project.run("docker build --quiet --tag with-volume .; docker-compose up");

    let switch_to = |image: &str| {
        project.write(
            "docker-compose.yml",
            &without_volume.replace("influxdb:1.8", image),
        );
        project.run("docker-compose up -d");
    };
    // Only the volume has the files from now on.
    project.write(
        "Dockerfile",
        "FROM hyperbytedb-base\nVOLUME /var/lib/influxdb\nCMD [\"true\"]",
    );
    project.run("docker build --quiet --tag empty-volume .");
    switch_to(DROP_IN_IMAGE);

    project.wait_for(OLD_POINT, "44.5");
    let node = project.run("docker exec influxdb sh -c 'id -u; pwd; grep ^Uid /proc/1/status'");
    assert_eq!(node.trim(), "0\n/\nUid:\t1500\t1500\t1500\t1500");
    let sql = project.run("docker exec influxdb hyperbytedb sql --db old 'SELECT v * 2 FROM m'");
    assert!(sql.contains("89"), "{sql}");
    let log = project.run("docker logs influxdb 2>&1");
    assert!(log.contains("is on an anonymous volume"), "{log}");
    let archive = project.run("docker exec influxdb tar c /var/lib/influxdb | tar t");
    assert!(archive.contains(".parquet"), "{archive}");
    project.run("docker exec influxdb influx -database old -execute 'INSERT m v=55.5 2'");

    switch_to("empty-volume");
    project.run(&format!(
        "docker cp influxdb:/var/lib/influxdb/meta/meta.db .; cmp meta.db {}/meta/meta.db",
        files.path().display()
    ));
    switch_to(DROP_IN_IMAGE);
    project.wait_for(OLD_POINT, "55.5");

    // A new file of InfluxDB's stands for its points. The advised command must reach the anonymous volume.
    project.run("docker exec influxdb sh -c 'cd /var/lib/influxdb/wal/old/autogen/* && cp _00001.wal _00009.wal'; docker restart influxdb");
    project.wait_for("docker logs influxdb 2>&1", "--keep-copy");
    let log = project.run("docker logs influxdb 2>&1");
    let command = log
        .lines()
        .find(|line| line.contains("--volumes-from") && line.ends_with("--again"));
    project.run(
        &command
            .expect(&log)
            .replace("docker compose", "docker-compose")
            .replace("SERVICE", "influxdb"),
    );
    project.run("docker start influxdb");
    project.wait_for(OLD_POINT, "55.5");
    project.remove();
}

/// Earlier builds of `drop-in` had the link of the default image, and declared no volume.
fn check_upgrade_from_image_with_link(containers: &DockerRunner) {
    let files = influxdb_files();
    for point in ["/var/lib/influxdb", "/var/lib/hyperbytedb"] {
        let service = OLD_SERVICE.replace("VOLUME", &format!("./volume:{point}"));
        let project = Project::new(
            containers,
            &format!("{service}    user: '0:0'\n"),
            DEFAULT_IMAGE,
        );
        project.run(&format!(
            "mkdir volume; cp -a {}/{{meta,data,wal}} volume; docker-compose up -d",
            files.path().display()
        ));
        project.wait_for(OLD_POINT, "44.5");
        project.run("docker exec influxdb influx -database old -execute 'INSERT m v=55.5 2'");

        project.write(
            "docker-compose.yml",
            &service.replace("influxdb:1.8", DROP_IN_IMAGE),
        );
        project.run("docker-compose up -d");

        project.wait_for(OLD_POINT, "55.5");
        project.remove();
    }
}

fn check_warning_without_volume(containers: &DockerRunner) {
    let project = Project::new(containers, "", DROP_IN_IMAGE);
    for (image, warning) in [
        (DEFAULT_IMAGE, "is not on a volume"),
        (DROP_IN_IMAGE, "is on an anonymous volume"),
    ] {
        project.run(&format!(
            "docker run -d --name influxdb -e HYPERBYTEDB__AUTH__ENABLED=false {image}"
        ));
        project.wait_for("docker logs influxdb 2>&1", warning);
        project.run("docker rm --force --volumes influxdb");
    }
}

pub fn check_in_place_of_influxdb(containers: &DockerRunner) {
    for image in [DEFAULT_IMAGE, DROP_IN_IMAGE] {
        check_typical_compose_file(containers, image);
    }
    check_mounts(containers);
    check_advice_on_old_volume(containers);
    check_takeover_of_anonymous_volume(containers);
    check_upgrade_from_image_with_link(containers);
    check_warning_without_volume(containers);
}
