//! A node with our image's variables takes over the volume of a real InfluxDB.

mod failures;
mod giving_up_root;
mod histories;
mod influxdb_2;
mod second_switch;
mod volumes;

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use process_tests::compose::image;
use process_tests::disk::SmallDisk;
use process_tests::node::{find_files, kill_and_reap, quote_path, signal};
use process_tests::{Client, InfluxDb, Node, Sandbox, advice, environment, tools, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::first_start::influxdb_files::{USUAL_PLACES, container, influxdb_files, listing};
use crate::first_start::sandbox_with_env;

/// The variables by which the node knows an image of the Dockerfile. The sandbox has its own directories and address.
fn image_variables(target: &str) -> Vec<String> {
    let variables = image::read(target).variables.into_iter();
    variables
        .filter(|(name, _)| name.starts_with("HYPERBYTEDB_") && !name.starts_with("HYPERBYTEDB__"))
        .map(|(name, value)| format!("{name}={value}"))
        .collect()
}

/// Makes a sandbox a container of an image, whose node chooses its own directories.
fn in_image(mut sandbox: Sandbox, target: &str) -> Sandbox {
    sandbox.launcher.extend(image_variables(target));
    for key in ["data_dir", "wal_dir", "meta_dir"] {
        sandbox.unset("storage", key);
    }
    sandbox
}

/// A container of the default image, whose directory `volume` has InfluxDB's files.
fn on_volume(files: &Path, variables: &[&str]) -> Sandbox {
    in_image(container(files, USUAL_PLACES, variables, ""), "hyperbytedb")
}

/// The files of an InfluxDB with these lines in the database `d`.
fn files_with(lines: &str) -> TempDir {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE d");
    influxdb.client().write("d", lines);
    influxdb.stop()
}

/// Goes back: InfluxDB runs on its own files in the volume.
fn start_influxdb_again(sandbox: &Sandbox) -> InfluxDb {
    start_influxdb_in(&sandbox.path().join("volume"))
}

fn start_influxdb_in(volume: &Path) -> InfluxDb {
    let [meta, data, wal] =
        ["meta", "data", "wal"].map(|name| volume.join(name).display().to_string());
    InfluxDb::start_with(&[
        ("INFLUXDB_META_DIR", &meta),
        ("INFLUXDB_DATA_DIR", &data),
        ("INFLUXDB_DATA_WAL_DIR", &wal),
    ])
}

fn values(client: &Client) -> Value {
    let rows = client.rows("d", "SELECT v FROM m");
    rows.iter().map(|row| row[1].clone()).collect()
}

fn notice(node: &Node) -> Value {
    node.client().get("/api/v1/takeover").json()
}

/// The message with which the node exits.
#[track_caller]
fn failure(sandbox: &Sandbox) -> String {
    let exit = sandbox.run_until_exit();
    assert_eq!(exit.status.code(), Some(1), "{}", exit.output);
    exit.output
}

fn staging(sandbox: &Sandbox) -> PathBuf {
    sandbox.path().join("volume/hyperbytedb.incomplete")
}

/// A node whose takeover has begun, and waits for the staging directory until `lock` is dropped.
struct WaitingTakeover {
    process: Child,
    client: Client,
    lock: Option<File>,
}

impl WaitingTakeover {
    fn start(sandbox: &mut Sandbox) -> Self {
        fs::create_dir_all(staging(sandbox)).unwrap();
        let lock = File::create(staging(sandbox).join("lock")).unwrap();
        lock.lock().unwrap();

        let address = tools::free_address();
        sandbox.set("server", "port", address.rsplit(':').next().unwrap());
        let earlier_log = sandbox.log().len();
        let takeover = Self {
            process: sandbox.spawn(),
            client: Client::new(&format!("http://{address}")),
            lock: Some(lock),
        };

        wait::until("the takeover waits", || {
            sandbox.log()[earlier_log..]
                .contains("waiting for another process")
                .then_some(())
        });
        takeover
    }

    fn exit_code(&mut self) -> Option<i32> {
        wait::until("the node exits", || self.process.try_wait().unwrap()).code()
    }
}

impl Drop for WaitingTakeover {
    fn drop(&mut self) {
        kill_and_reap(&mut self.process);
    }
}

#[test]
fn node_takes_over_every_layout_and_still_finds_its_copy_without_influxdbs_files() {
    let files = influxdb_files();
    let in_conf = "[meta]\ndir = 'a/m'\n[data]\ndir = \"it's b/d\"\nwal-dir = 'c/w'\n";
    let moved = [
        "INFLUXDB_META_DIR=a/m",
        "INFLUXDB_DATA_DIR=b/d",
        "INFLUXDB_DATA_WAL_DIR=c/w",
    ];
    let layouts: [([&str; 3], &[&str], &str, &str); 3] = [
        (USUAL_PLACES, &[], "", "volume"),
        (["a/m", "it's b/d", "c/w"], &[], in_conf, "it's b"),
        (["a/m", "b/d", "c/w"], &moved, in_conf, "b"),
    ];

    for (places, variables, conf, volume) in layouts {
        let variables = [
            variables,
            &["INFLUXDB_HTTP_AUTH_ENABLED=true", "INFLUXDB_DB=unwanted"],
        ]
        .concat();
        let sandbox = in_image(
            container(files.path(), places, &variables, conf),
            "hyperbytedb",
        );
        let before = listing(&sandbox, places);
        let rows = |node: &Node, statement: &str| {
            let reply = node
                .client()
                .get(&format!("/query?u=anna&p=old&db=d&epoch=ns&q={statement}"));
            reply.json()["results"][0]["series"][0]["values"].take()
        };

        let node = sandbox.start();
        assert_eq!(
            rows(&node, "SELECT+v+FROM+m"),
            json!([[1, 1], [2, 2]]),
            "{places:?}"
        );
        assert_eq!(rows(&node, "SHOW+DATABASES"), json!([["d"]]));
        assert_eq!(rows(&node, "SHOW+CONTINUOUS+QUERIES")[0][0], "q");
        assert_eq!(node.client().get("/query?q=SHOW+DATABASES").status, 401);
        assert_eq!(listing(&sandbox, places), before);
        assert!(
            sandbox
                .path()
                .join(volume)
                .join("hyperbytedb/meta/CURRENT")
                .exists()
        );
        node.stop();

        for place in places {
            fs::remove_dir_all(sandbox.path().join(place)).unwrap();
        }
        assert_eq!(
            rows(&sandbox.start(), "SELECT+v+FROM+m"),
            json!([[1, 1], [2, 2]])
        );
        assert!(
            !sandbox.log().contains("has run again"),
            "{}",
            sandbox.log()
        );
    }
}

#[test]
fn copy_inside_a_data_directory_that_is_mounted_alone_is_reported_and_lets_influxdb_run_again_as_root()
 {
    let files = files_with("m v=1 1");
    let sandbox = in_image(
        container(files.path(), ["volume/meta", "", "volume/wal"], &[], ""),
        "hyperbytedb",
    );
    let data = sandbox.path().join("volume/data");
    let _disk = SmallDisk::mount(&data, 400);
    tools::run(
        environment::command("cp")
            .arg("-aT")
            .arg(files.path().join("data"))
            .arg(&data),
    );

    let node = sandbox.start();
    let notes = notice(&node)["report"]["notes"].to_string();
    assert!(
        notes.contains("volume/data/hyperbytedb, inside InfluxDB's"),
        "{notes}"
    );
    node.stop();

    assert_eq!(notice(&sandbox.start())["warning"], Value::Null);
    assert_eq!(values(start_influxdb_again(&sandbox).client()), json!([1]));
}

#[test]
fn node_with_relative_paths_keeps_its_directories_in_an_image_that_works_elsewhere_as_root() {
    let mut sandbox = Sandbox::new();
    for key in ["data", "wal", "meta"] {
        sandbox.set("storage", &format!("{key}_dir"), &format!("'./own/{key}'"));
    }
    let mut start_in = |target: &str| {
        let working_dir = image::read(target).working_dir;
        let preparation = format!(
            "mkdir -p lib/hyperbytedb; mount --bind lib /var/lib; cd .{}",
            working_dir.replace("/var", "")
        );
        sandbox.unshare("--mount", &preparation);
        sandbox.launcher.extend(
            ["env".to_string()]
                .into_iter()
                .chain(image_variables(target)),
        );
        sandbox.start()
    };

    let node = start_in("hyperbytedb");
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    node.stop();

    assert_eq!(values(start_in("drop-in").client()), json!([1]));
}

#[test]
fn limits_that_influxdbs_index_did_not_enforce_do_not_apply_in_the_image() {
    let mut sandbox = in_image(
        sandbox_with_env(&["INFLUXDB_DATA_INDEX_VERSION=tsi1"]),
        "hyperbytedb",
    );
    let has_limit = |sandbox: &Sandbox| {
        let settings = tools::run(&mut sandbox.command(&["config", "show"]));
        !settings.contains("max_tag_values_per_measurement = 0")
    };
    assert!(!has_limit(&sandbox));

    sandbox
        .launcher
        .push("INFLUXDB_DATA_INDEX_VERSION=inmem".to_string());
    assert!(has_limit(&sandbox));
}

#[test]
fn influxdb_that_never_had_a_database_is_taken_over() {
    let files = InfluxDb::start().stop();
    let places = ["volume/meta", "volume/data", ""];
    let sandbox = in_image(container(files.path(), places, &[], ""), "hyperbytedb");

    assert!(
        sandbox
            .start()
            .client()
            .rows("", "SHOW DATABASES")
            .is_empty()
    );
}

#[test]
fn during_the_copy_liveness_passes_but_nothing_is_served_and_a_signal_ends_it() {
    let files = files_with("m v=1 1");
    let mut sandbox = on_volume(files.path(), &[]);
    let mut takeover = WaitingTakeover::start(&mut sandbox);
    // A starting node would hold these requests for longer.
    let client = Client::with_timeout(takeover.client.url(), Duration::from_secs(8));

    assert_eq!(client.get("/ping").status, 204);
    let health = client.get("/health");
    assert_eq!(
        (health.status, &health.json()["status"]),
        (200, &json!("pass"))
    );
    assert!(
        health.text().contains("InfluxDB's data"),
        "{}",
        health.text()
    );
    for (method, target) in [
        ("GET", "/ready"),
        ("GET", "/query?q=SHOW+DATABASES"),
        ("POST", "/write?db=d"),
    ] {
        let reply = client.send(method, target, &[], "m v=2 2").unwrap();
        assert_eq!(
            (reply.status, reply.header("retry-after")),
            (503, "1"),
            "{target}"
        );
    }
    let (is_healthy, output) = sandbox.run_with_config(&["health"]);
    assert!(
        !is_healthy && output.contains("InfluxDB's data"),
        "{output}"
    );

    signal(&takeover.process, "TERM");
    assert_eq!(takeover.exit_code(), Some(1));
    drop(takeover);
    assert_eq!(values(sandbox.start().client()), json!([1]));
}

#[test]
fn report_stays_on_the_overview_until_it_is_dismissed() {
    let influxdb = InfluxDb::start();
    influxdb
        .client()
        .run("CREATE DATABASE d; CREATE USER anna WITH PASSWORD 'old'");
    influxdb.client().write("d", "m v=1 1");
    influxdb
        .client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION 30d");
    let files = influxdb.stop();
    let sandbox = on_volume(files.path(), &[]);
    sandbox.start().stop();

    let node = sandbox.start();
    let report = notice(&node)["report"].take();
    assert_eq!(
        report["summary"],
        "InfluxDB's data has arrived with 1 user."
    );
    assert!(
        report["notes"].to_string().contains("anybody has access"),
        "{report}"
    );
    assert!(
        report["notes"]
            .to_string()
            .contains("not copied: 1 × older than"),
        "{report}"
    );

    let dismissal = node.client().send("DELETE", "/api/v1/takeover", &[], ());
    assert_eq!(dismissal.unwrap().status, 204);
    node.stop();
    assert_eq!(notice(&sandbox.start())["report"], Value::Null);
}

#[test]
fn commands_for_a_stopped_node_find_the_copy_and_a_lost_catalog_is_not_replaced() {
    let files = influxdb_files();
    let sandbox = on_volume(files.path(), &[]);
    let node = sandbox.start();
    node.client().write("d", "m v=3 3");
    node.stop();

    fs::remove_dir_all(sandbox.path().join("volume/hyperbytedb/meta")).unwrap();
    let message = failure(&sandbox);
    let command: Vec<&str> = advice::find(&message, "hyperbytedb recover")
        .split(' ')
        .skip(1)
        .collect();
    let (has_succeeded, output) = sandbox.run_with_config(&command);

    assert!(has_succeeded, "{output}");
    assert_eq!(values(sandbox.start().client()), json!([1, 2, 3]));
}

#[test]
fn own_keys_win_and_a_node_that_has_a_catalog_keeps_its_directories() {
    let files = files_with("m v=1 1");
    let mut sandbox = on_volume(files.path(), &[]);
    let set_directories = |sandbox: &mut Sandbox, [data, wal, meta]: [&str; 3]| {
        for (key, name) in [("data_dir", data), ("wal_dir", wal), ("meta_dir", meta)] {
            sandbox.set("storage", key, &quote_path(&sandbox.path().join(name)));
        }
    };

    set_directories(&mut sandbox, ["a", "b", "c"]);
    assert!(failure(&sandbox).contains("will not start empty"));
    set_directories(&mut sandbox, ["own/files", "own/wal", "own/meta"]);
    assert_eq!(values(sandbox.start().client()), json!([1]));
    assert!(!sandbox.path().join("volume/hyperbytedb").exists());

    // A key for one directory leaves the others where they are.
    let mut sandbox = on_volume(files.path(), &[]);
    sandbox.start().stop();
    let moved_wal = sandbox.path().join("other disk");
    fs::rename(sandbox.path().join("volume/hyperbytedb/wal"), &moved_wal).unwrap();
    sandbox.set("storage", "wal_dir", &quote_path(&moved_wal));
    assert_eq!(values(sandbox.start().client()), json!([1]));
}

#[test]
fn node_does_not_take_over_if_told_to_ignore_or_beside_a_migration_or_in_place_of_2x() {
    let files = files_with("m v=1 1");
    for (variable, expected) in [
        (
            "HYPERBYTEDB_IGNORE_INFLUXDB_FILES=true",
            "give the node directories of its own",
        ),
        (
            "DOCKER_INFLUXDB_INIT_MODE=setup",
            "the files of InfluxDB 1.x",
        ),
    ] {
        let message = failure(&on_volume(files.path(), &[variable]));
        assert!(message.contains(expected), "{message}");
    }

    let sandbox = on_volume(files.path(), &[]);
    let mut migration: Command = sandbox.command(&["migrate-volume", "--into", "volume/migrated"]);
    for (option, place) in ["--meta-dir", "--data-dir", "--wal-dir"]
        .into_iter()
        .zip(USUAL_PLACES)
    {
        migration.args([option, place]);
    }
    tools::run(&mut migration);
    assert!(failure(&sandbox).contains("only the variables below are missing"));
    assert!(!sandbox.path().join("volume/hyperbytedb").exists());
}

#[test]
fn influxd_backup_and_restore_need_no_password_for_those_who_can_read_the_nodes_key() {
    let files = influxdb_files();
    let port = format!(
        "HYPERBYTEDB__SERVER__PORT={}",
        tools::free_address().rsplit(':').next().unwrap()
    );
    let sandbox = on_volume(
        files.path(),
        &["INFLUXDB_HTTP_AUTH_ENABLED=true", "TMPDIR=.", &port],
    );
    let node = sandbox.start();
    let influxd = |arguments: &[&str]| {
        sandbox
            .command(&[&["influxd"], arguments].concat())
            .output()
            .unwrap()
    };

    for arguments in [
        &["backup", "-portable", "nightly"][..],
        &["restore", "-portable", "-db", "d", "-newdb", "e", "nightly"],
    ] {
        let output = influxd(arguments);
        assert!(output.status.success(), "{output:?}");
    }
    let restored = node
        .client()
        .get("/query?u=anna&p=old&db=e&q=SELECT+count(v)+FROM+m");
    assert_eq!(
        restored.json()["results"][0]["series"][0]["values"][0][1],
        2
    );

    let key_file = find_files(sandbox.path(), ".key").remove(0);
    let key = fs::read(&key_file).unwrap();
    assert_eq!(key_file.metadata().unwrap().mode() & 0o777, 0o600);
    node.stop();

    let _node = sandbox.start();
    fs::write(key_file, key).unwrap();
    let with_old_key = influxd(&["backup", "-portable", "nightly"]);
    assert!(
        String::from_utf8_lossy(&with_old_key.stderr).contains("401"),
        "{with_old_key:?}"
    );
}
