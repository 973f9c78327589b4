//! A new node outside our images, beside the files of a real InfluxDB. It never takes over by itself.

use std::fs;
use std::path::Path;
use std::process::Command;

use process_tests::{InfluxDb, Sandbox, binary, environment, tools};
use serde_json::json;
use tempfile::TempDir;

/// InfluxDB's meta, data and WAL directories in the volume of its image.
pub(crate) const USUAL_PLACES: [&str; 3] = ["volume/meta", "volume/data", "volume/wal"];

/// The files of an InfluxDB with a user, a continuous query and two points.
pub(crate) fn influxdb_files() -> TempDir {
    let influxdb = InfluxDb::start();
    influxdb.client().run(
        "CREATE DATABASE d; CREATE USER anna WITH PASSWORD 'old' WITH ALL PRIVILEGES; \
         CREATE CONTINUOUS QUERY q ON d BEGIN SELECT sum(v) INTO sums FROM m GROUP BY time(1h) END",
    );
    influxdb.client().write("d", "m v=1 1\nm v=2 2");
    influxdb.stop()
}

/// A sandbox with our image's directory variables, in which `volume` stands for `/var/lib/influxdb`. InfluxDB's meta,
/// data and WAL directories are copied to `places`, unless a place is empty.
pub(crate) fn container(
    files: &Path,
    places: [&str; 3],
    variables: &[&str],
    conf: &str,
) -> Sandbox {
    let mut sandbox = Sandbox::new();
    for (name, place) in ["meta", "data", "wal"].into_iter().zip(places) {
        if !place.is_empty() {
            let to = sandbox.path().join(place);
            fs::create_dir_all(to.parent().unwrap()).unwrap();
            tools::run(
                environment::command("cp")
                    .arg("-a")
                    .arg(files.join(name))
                    .arg(to),
            );
        }
    }
    fs::write(sandbox.path().join("influxdb.conf"), conf).unwrap();
    let image = [
        "env",
        "INFLUXDB_CONFIG_PATH=influxdb.conf",
        "INFLUXDB_META_DIR=volume/meta",
        "INFLUXDB_DATA_DIR=volume/files",
        "INFLUXDB_DATA_WAL_DIR=volume/wal",
    ];
    sandbox.launcher = image
        .iter()
        .chain(variables)
        .map(ToString::to_string)
        .collect();
    sandbox
}

/// The message with which the node refuses to start. It has no configuration file, as in a container.
pub(super) fn refusal(sandbox: &Sandbox) -> String {
    let mut serve = sandbox.command_for(Path::new("timeout"), &["60"]);
    let output = serve
        .arg(binary::hyperbytedb())
        .env("HYPERBYTEDB__SERVER__PORT", "0")
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{message}");
    message
}

/// The indented lines of a message that start with `prefix`.
pub(crate) fn quoted_lines<'a>(message: &'a str, prefix: &str) -> Vec<&'a str> {
    let lines = message.lines().filter_map(|line| line.strip_prefix("    "));
    lines.filter(|line| line.starts_with(prefix)).collect()
}

/// Runs the command in a message in a shell with the container's variables.
pub(crate) fn run_quoted_command(sandbox: &Sandbox, message: &str) -> Command {
    let [command] = quoted_lines(message, "hyperbytedb ")[..] else {
        panic!("{message}");
    };
    let program = binary::hyperbytedb();
    let script = format!(
        "hyperbytedb() {{ '{}' \"$@\"; }}; {command}",
        program.display()
    );
    sandbox.command_for(Path::new("sh"), &["-c", &script])
}

/// The names, owners, modes, sizes and times of all files in some directories.
pub(crate) fn listing(sandbox: &Sandbox, places: [&str; 3]) -> String {
    let mut find = environment::command("find");
    tools::run(
        find.current_dir(sandbox.path())
            .args(places)
            .args(["-printf", "%p %U %m %s %T@\n"]),
    )
}

#[test]
fn command_in_the_refusal_migrates_every_layout() {
    let files = influxdb_files();
    let in_conf = "[meta]\ndir = 'a/m'\n[data]\ndir = \"it's b/d\"\nwal-dir = 'c/w'\n";
    let moved = [
        "INFLUXDB_META_DIR=a/m",
        "INFLUXDB_DATA_DIR=b/d",
        "INFLUXDB_DATA_WAL_DIR=c/w",
    ];
    let layouts: [([&str; 3], &[&str], &str); 4] = [
        (USUAL_PLACES, &[], ""),
        (["a/m", "it's b/d", "c/w"], &[], in_conf),
        (["a/m", "b/d", "c/w"], &moved, in_conf),
        (["volume/meta", "volume/data", "c/w"], &moved[2..], ""),
    ];
    for (places, variables, conf) in layouts {
        let variables = [
            variables,
            &["INFLUXDB_HTTP_AUTH_ENABLED=true", "INFLUXDB_DB=unwanted"],
        ]
        .concat();
        let mut sandbox = container(files.path(), places, &variables, conf);
        let before = listing(&sandbox, places);
        let message = refusal(&sandbox);

        let settings = quoted_lines(&message, "HYPERBYTEDB__").join(" ");
        let with_settings = [
            "sh".to_string(),
            "-c".to_string(),
            format!("{settings} exec \"$@\""),
            "sh".to_string(),
        ];
        let original = sandbox.launcher.clone();
        sandbox.launcher.extend(with_settings);
        assert!(
            refusal(&sandbox).contains("migrate-volume"),
            "the variables alone are not enough"
        );
        let migrated = std::mem::replace(&mut sandbox.launcher, original);
        tools::run(&mut run_quoted_command(&sandbox, &message));
        assert!(
            refusal(&sandbox).contains("If its files have changed, the copy is outdated"),
            "the command alone is not enough"
        );

        sandbox.launcher = migrated;
        let node = sandbox.start();
        let rows = |statement: &str| {
            let reply = node
                .client()
                .get(&format!("/query?u=anna&p=old&db=d&epoch=ns&q={statement}"));
            reply.json()["results"][0]["series"][0]["values"].take()
        };
        assert_eq!(
            rows("SELECT+v+FROM+m"),
            json!([[1, 1], [2, 2]]),
            "{places:?}"
        );
        assert_eq!(rows("SHOW+DATABASES"), json!([["d"]]));
        assert_eq!(rows("SHOW+CONTINUOUS+QUERIES")[0][0], "q");
        assert_eq!(listing(&sandbox, places), before);
    }
}

#[test]
fn volume_with_a_point_in_two_shards_is_migrated_with_force() {
    let influxdb = InfluxDb::start();
    let (client, day_ns) = (influxdb.client(), 86_400_000_000_000_i64);
    client.run("CREATE DATABASE d WITH SHARD DURATION 1d");
    client.write("d", &format!("m v=1 {day_ns}"));
    client.run("ALTER RETENTION POLICY autogen ON d SHARD DURATION 30d");
    client.write("d", &format!("m v=2 0\nm v=3 {day_ns}"));
    let files = influxdb.stop();
    let places = USUAL_PLACES;
    let sandbox = container(files.path(), places, &[], "");
    let message = refusal(&sandbox);
    for (flag, is_kept) in [("", false), (" --force", true)] {
        let message = message.replace("migrate-volume", &format!("migrate-volume{flag}"));
        let output = run_quoted_command(&sandbox, &message).output().unwrap();
        assert_eq!(output.status.code(), Some(5), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stdout).contains("overlap"));
        assert_eq!(sandbox.path().join("volume/migrated").exists(), is_kept);
    }
}

#[test]
fn data_or_wal_without_meta_is_recognized_and_not_migrated() {
    let files = influxdb_files();
    for places in [["", "volume/data", ""], ["", "", "volume/wal"]] {
        let sandbox = container(files.path(), places, &[], "");
        let message = refusal(&sandbox);
        let meta = sandbox.path().join("volume/meta");
        assert!(
            message.contains(&format!("meta.db is missing from {}", meta.display())),
            "{message}"
        );
        let output = run_quoted_command(&sandbox, &message).output().unwrap();
        assert!(!output.status.success(), "{output:?}");
        assert!(!sandbox.path().join("volume/migrated").exists());
        assert!(!meta.exists());
    }
}

#[test]
fn node_with_default_directories_refuses_to_start_in_influxdbs_directory() {
    let files = influxdb_files();
    let places = ["meta", "data", "wal"];
    let mut sandbox = container(files.path(), places, &[], "");
    let before = listing(&sandbox, places);
    for is_ignored in [true, false] {
        let variable = format!("HYPERBYTEDB_IGNORE_INFLUXDB_FILES={is_ignored}");
        sandbox.launcher = vec!["env".to_string(), variable];
        let message = refusal(&sandbox);
        for place in places {
            let option = format!("--{place}-dir {} ", sandbox.path().join(place).display());
            assert!(message.contains(&option), "{message}");
        }
    }
    assert_eq!(listing(&sandbox, places), before);
}

#[test]
fn influxdb_files_can_be_ignored_unless_they_are_in_the_nodes_directories() {
    let files = influxdb_files();
    let places = USUAL_PLACES;
    let mut sandbox = container(
        files.path(),
        places,
        &["HYPERBYTEDB_IGNORE_INFLUXDB_FILES=true"],
        "",
    );
    assert!(refusal(&sandbox).contains("migrate-volume"));
    // The sandbox's configuration file names other directories.
    sandbox.start().stop();
    // A node that has started once is not asked again.
    sandbox.launcher.pop();
    assert!(
        sandbox
            .start()
            .client()
            .rows("", "SHOW DATABASES")
            .is_empty()
    );
}
