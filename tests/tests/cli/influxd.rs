//! The program under the name `influxd`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::https::SelfSignedCert;
use process_tests::{Client, InfluxDb, Node, Sandbox, binary, environment, tools, wait};
use serde_json::{Value, json};

use crate::influx::{assert_failure, link};

/// A command in the environment of the node's container.
fn influxd(sandbox: &Sandbox, node: &Node, arguments: &str) -> Command {
    let mut command = sandbox.command_for(&link(sandbox, "influxd"), &[]);
    command.env("INFLUXDB_HTTP_BIND_ADDRESS", node.address());
    // An explicit file keeps the command from looking at process 1 of the machine that runs the tests.
    let (subcommand, flags) = arguments.split_once(' ').unwrap();
    command
        .args([subcommand, "-config", "/dev/null"])
        .args(flags.split(' '));
    command
}

fn values(node: &Node, database: &str) -> Value {
    json!(node.client().rows(database, "SELECT * FROM m"))
}

fn databases(node: &Node) -> Vec<String> {
    let rows = node.client().rows("", "SHOW DATABASES");
    let mut names: Vec<String> = rows
        .iter()
        .map(|row| row[0].as_str().unwrap().to_string())
        .collect();
    names.retain(|name| name != "_internal");
    names.sort();
    names
}

/// Writes an `influxdb.conf` with the given keys in `[http]`, and returns the node's address.
fn write_influxdb_conf(sandbox: &Sandbox, http_keys: &str) -> String {
    let address = tools::free_address();
    let text = format!("[http]\nbind-address = '{address}'\n{http_keys}");
    fs::write(sandbox.path().join("influxdb.conf"), text).unwrap();
    address
}

#[test]
fn every_form_of_the_run_command_applies_the_config_file() {
    let sandbox = Sandbox::new();
    for (program, arguments) in [
        (link(&sandbox, "influxd"), "-config influxdb.conf"),
        (binary::hyperbytedb(), "influxd run --config=influxdb.conf"),
        (binary::hyperbytedb(), "-config influxdb.conf"),
    ] {
        let address = write_influxdb_conf(&sandbox, "auth-enabled = true");
        let mut command = sandbox.command_for(&program, &[]);
        command
            .args(arguments.split(' '))
            .args(["-pidfile", "run/pid"]);
        let _node = tools::start(
            command.env("INFLUXDB_CONFIG_PATH", "overridden"),
            &sandbox.path().join("node.log"),
        );
        let client = Client::new(&format!("http://{address}"));
        let reply = wait::until("the node responds", || {
            client
                .try_query("", "SHOW DATABASES")
                .ok()
                .filter(|reply| reply.status != 503)
        });
        assert!(matches!(reply.status, 401 | 403), "{}", reply.text());
        let pid_file = sandbox.path().join("run/pid");
        tools::run(environment::command("kill").arg(fs::read_to_string(&pid_file).unwrap()));
        wait::until("the node removes its PID file", || {
            (!pid_file.exists()).then_some(())
        });
    }
    let config =
        tools::run(&mut sandbox.command(&["influxd", "config", "-config", "influxdb.conf"]));
    assert!(config.starts_with("# This is HyperbyteDB's"), "{config}");
    assert!(config.contains("[auth]\nenabled = true"), "{config}");
    assert!(tools::run(&mut sandbox.command(&["influxd", "version"])).starts_with("InfluxDB v1."));
    assert!(tools::run(&mut sandbox.command(&["influxd", "help"])).contains("influxd restore"));
}

#[test]
fn flag_without_effect_is_refused_by_name() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    for (arguments, message) in [
        ("run -config absent.conf", "-config: absent.conf"),
        ("run -cpuprofile f", "-cpuprofile is not"),
        ("restore -portable -db d -rp r b", "-rp is not"),
        ("backup b -db d", "one directory"),
        ("restore -portable -shard 1 b", "-shard is not"),
        ("restore -portable -newdb n b", "-newdb needs -db"),
        ("restore -metadir m b", "-metadir is not"),
        ("restore b", "-portable"),
        ("upgrade x", "run, backup"),
    ] {
        assert_failure(&mut influxd(&sandbox, &node, arguments), 2, message);
    }
}

#[test]
fn restore_takes_the_newest_backup_of_each_database() {
    let (sandbox, other_sandbox) = (Sandbox::new(), Sandbox::new());
    let (node, other) = (sandbox.start(), other_sandbox.start());
    let run = |node: &Node, arguments: &str| tools::run(&mut influxd(&sandbox, node, arguments));
    let client = node.client();
    client.run("CREATE DATABASE a; CREATE DATABASE b; CREATE DATABASE dropped");
    client.write("dropped", "m v=0 0");
    assert!(run(&node, "backup -portable nightly").contains("HyperbyteDB's format"));
    client.run("DROP DATABASE dropped");
    client.write("a", "m v=1 1");
    run(&node, "backup -portable -host localhost:8088 nightly");
    client.write("a", "m v=9 9");
    client.write("b", "m v=2 2");
    run(&node, "backup -portable -database b nightly");

    other.client().run("CREATE DATABASE b");
    assert_failure(
        &mut influxd(&sandbox, &other, "restore -portable nightly"),
        1,
        "-newdb",
    );
    assert_eq!(databases(&other), ["b"]);
    other.client().run("DROP DATABASE b");
    run(
        &node,
        &format!("restore -portable -host {} nightly", other.address()),
    );
    assert_eq!(databases(&other), ["a", "b"]);
    assert_eq!(
        [values(&other, "a"), values(&other, "b")],
        [json!([[1, 1]]), json!([[2, 2]])]
    );

    // The job goes on after the node was replaced.
    other.client().write("a", "m v=3 3");
    run(&other, "backup -portable nightly");
    run(&other, "restore -portable -db a -newdb copy nightly");
    assert_eq!(values(&other, "copy"), json!([[1, 1], [3, 3]]));
    run(&other, "restore -portable -db dropped nightly");
    assert_eq!(values(&other, "dropped"), json!([[0, 0]]));
    assert_failure(
        &mut influxd(&sandbox, &other, "restore -portable -db x nightly"),
        1,
        "no database x",
    );
    assert_failure(
        &mut influxd(&sandbox, &other, "restore -portable run"),
        1,
        "run: No such file",
    );
}

#[test]
fn backups_are_flat_and_complete_whatever_the_flags_select() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let run = |arguments: &str| tools::run(&mut influxd(&sandbox, &node, arguments));
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    // This is the layout that `influxd backup` used to write.
    tools::run(&mut sandbox.command(&["backup", "--to", "earlier", "--url", node.url()]));
    node.client().write("d", "m v=2 2");
    run("backup -portable nightly");
    let files = || -> Vec<_> {
        let entries = fs::read_dir(sandbox.path().join("nightly")).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    };
    let old_files = files();
    node.client().write("d", "m v=3 3");
    let narrow = "backup -portable -db d -rp r -start 2020-01-01T00:00:00Z -skip-errors nightly";
    let output = influxd(&sandbox, &node, narrow).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert!(stderr.contains("-start is ignored: this is a full backup"));
    for file in old_files {
        fs::remove_file(file).unwrap();
    }
    assert!(files().iter().all(|path| path.is_file()));
    tools::run(&mut sandbox.command(&["backup", "verify", "nightly"]));
    run("restore -portable -db d -newdb e nightly");
    assert_eq!(values(&node, "e"), json!([[1, 1], [2, 2], [3, 3]]));

    run("restore -portable -db d -newdb f earlier");
    assert_eq!(values(&node, "f"), json!([[1, 1]]));
    run("backup -portable earlier");
    run("restore -portable -db d -newdb g earlier");
    assert_eq!(values(&node, "g"), values(&node, "d"));
}

#[test]
fn restore_of_influxdb_accepts_an_emptied_shard_and_a_missing_one_only_on_request() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let source = influxdb.client();
    source.run(
        "CREATE DATABASE d; CREATE CONTINUOUS QUERY q ON d BEGIN SELECT max(v) INTO o FROM m GROUP BY time(1h) END",
    );
    source.write("d", "typo v=1 1500000000000000000");
    source.write("d", "m v=2 1700000000000000000");
    let _response = source.query("d", "DROP MEASUREMENT typo");
    influxdb.back_up(&sandbox.path().join("b"), Some("d"));
    let restore = |flags: &str, status: i32, text: &str| {
        let mut command = influxd(&sandbox, &node, &format!("restore -online {flags}b"));
        let output = command.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(status), "{printed}");
        assert!(printed.contains(text), "{printed}");
        assert_eq!(node.client().rows("", "SHOW CONTINUOUS QUERIES").len(), 1);
        assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
        node.client().run("DROP DATABASE d");
    };
    restore("", 0, "are empty or lack their first file");
    fs::remove_file(sandbox.path().join("b/d.autogen.00001.00")).unwrap();
    restore("", 3, "add --missing-shards-are-empty");
    restore("--missing-shards-are-empty ", 0, "restored d");
}

#[test]
fn restore_of_influxdb_names_a_query_that_outlasts_its_policy_and_restores_the_others() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    influxdb.client().run(
        "CREATE DATABASE d WITH DURATION 2d;
         CREATE CONTINUOUS QUERY weeks ON d BEGIN SELECT max(v) INTO w FROM m GROUP BY time(1w) END;
         CREATE CONTINUOUS QUERY hours ON d BEGIN SELECT max(v) INTO h FROM m GROUP BY time(1h) END",
    );
    influxdb.client().write("d", "m v=1");
    influxdb.back_up(&sandbox.path().join("b"), None);

    let mut restore = influxd(&sandbox, &node, "restore -portable b");
    let output = restore.output().unwrap();

    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{printed}");
    let warning = "not restored: CREATE CONTINUOUS QUERY weeks";
    assert!(printed.contains(warning), "{printed}");
    let queries = node.client().rows("", "SHOW CONTINUOUS QUERIES");
    assert_eq!(queries.len(), 1);
}

#[test]
fn restore_of_influxdb_takes_a_colon_as_part_of_the_name() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let source = influxdb.client();
    source.run(r#"CREATE DATABASE a; CREATE DATABASE "a:b""#);
    source.write("a", "m v=1 1");
    source.write("a:b", "m v=2 2");
    influxdb.back_up(&sandbox.path().join("b"), None);

    for flags in ["-db a:b -newdb c", "-db a:b"] {
        tools::run(&mut influxd(
            &sandbox,
            &node,
            &format!("restore -portable {flags} b"),
        ));
    }

    assert_eq!(databases(&node), ["a:b", "c"]);
    assert_eq!(values(&node, "c"), json!([[2, 2]]));
}

#[test]
fn restore_reads_the_backups_of_influxdb() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let run = |arguments: &str| tools::run(&mut influxd(&sandbox, &node, arguments));
    let source = influxdb.client();
    source.run(
        "CREATE DATABASE a; CREATE DATABASE b; CREATE USER old WITH PASSWORD 'p';
         CREATE CONTINUOUS QUERY q ON a BEGIN SELECT max(v) INTO hourly FROM m GROUP BY time(1h) END",
    );
    source.write("a", "m v=1 1");
    source.write("b", "m v=2 2");
    // InfluxDB receives no more writes, so it forwards nothing.
    source.run(&format!(
        "CREATE SUBSCRIPTION s ON a.autogen DESTINATIONS ALL '{}'",
        node.url()
    ));
    influxdb.back_up(&sandbox.path().join("nightly"), None);
    influxdb.back_up(&sandbox.path().join("legacy"), Some("b"));

    let schema_only = sandbox.path().join("schema");
    fs::create_dir(&schema_only).unwrap();
    fs::copy(
        sandbox.path().join("legacy/meta.00"),
        schema_only.join("meta.00"),
    )
    .unwrap();
    assert_failure(
        &mut influxd(&sandbox, &node, "restore -online schema"),
        1,
        "no shards of a, b",
    );

    run("restore -online legacy");
    assert_eq!(databases(&node), ["b"]);
    assert_failure(
        &mut influxd(&sandbox, &node, "restore -portable nightly"),
        1,
        "already has a database b",
    );
    node.client().run("DROP DATABASE b");
    let output = influxd(&sandbox, &node, "restore -portable nightly")
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{text}");
    assert!(
        text.contains("not restored: subscription s on a.autogen"),
        "{text}"
    );
    for untrue in ["as of", "0 created", "migrate finish"] {
        assert!(!text.contains(untrue), "{text}");
    }
    run("restore -portable -db a -newdb copy nightly");
    assert_eq!(databases(&node), ["a", "b", "copy"]);
    for (database, original) in [("a", "a"), ("b", "b"), ("copy", "a")] {
        assert_eq!(
            values(&node, database),
            json!(source.rows(original, "SELECT * FROM m"))
        );
    }
    let queries = node
        .client()
        .query("", "SHOW CONTINUOUS QUERIES")
        .to_string();
    assert_eq!(
        queries.matches("CREATE CONTINUOUS QUERY").count(),
        1,
        "{queries}"
    );
    assert!(node.client().rows("", "SHOW USERS").is_empty());

    // The job goes on after the switch from InfluxDB.
    node.client().write("a", "m v=3 3");
    run("backup -portable -db a nightly");
    run("restore -portable -db a -newdb newer nightly");
    assert_eq!(values(&node, "newer"), json!([[1, 1], [3, 3]]));
    run("restore -portable -db b -newdb older nightly");
    assert_eq!(values(&node, "older"), json!([[2, 2]]));
}

#[test]
fn restore_of_two_full_influxdb_backups_leaves_out_what_was_dropped_between_them() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let source = influxdb.client();
    source.run("CREATE DATABASE d");
    source.write("d", "gone v=1 1500000000000000000");
    source.write("d", "m v=2 1700000000000000000");
    influxdb.back_up(&sandbox.path().join("nightly"), None);
    let seconds = || {
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_secs()
    };
    let first_backup = seconds();
    let _response = source.query("d", "DROP MEASUREMENT gone");
    wait::until("a compaction removes the shard's file", || {
        let probe = tempfile::tempdir().unwrap();
        influxdb.back_up(probe.path(), Some("d"));
        let archive = probe.path().join("d.autogen.00001.00");
        let members = tools::run(environment::command("tar").arg("-tf").arg(archive));
        members.is_empty().then_some(())
    });
    wait::until("the next backup gets another name", || {
        (seconds() > first_backup).then_some(())
    });
    influxdb.back_up(&sandbox.path().join("nightly"), None);

    // The second backup could also have been made with `-since`.
    assert_failure(
        &mut influxd(&sandbox, &node, "restore -portable nightly"),
        3,
        "-since",
    );
    assert!(node.client().rows("d", "SELECT * FROM gone").is_empty());
    assert_eq!(
        values(&node, "d"),
        json!(source.rows("d", "SELECT * FROM m"))
    );
    tools::run(&mut sandbox.command(&[
        "migrate",
        "run",
        "--force",
        "--from",
        "nightly",
        "--to",
        node.url(),
    ]));
    assert_eq!(node.client().rows("d", "SELECT * FROM gone").len(), 1);
}

#[test]
fn restore_of_a_database_keeps_all_points_and_reports_subscriptions() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m v=1 1");
    client.run("SELECT v INTO d..\"#hash\" FROM d..m");
    client.run(&format!(
        "CREATE SUBSCRIPTION s ON d.autogen DESTINATIONS ALL '{}'",
        node.url()
    ));
    tools::run(&mut influxd(&sandbox, &node, "backup -portable b"));
    let mut restore = influxd(&sandbox, &node, "restore -portable -db d -newdb e b");
    let output = restore.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}");
    assert_eq!(client.rows("e", "SELECT v FROM \"#hash\"").len(), 1);
    assert!(
        stderr.contains("not restored: subscription s on d.autogen"),
        "{stderr}"
    );
    assert_eq!(values(&node, "e"), json!([[1, 1]]));
}

#[test]
fn backup_and_restore_use_the_tls_settings_and_administrator_of_the_container() {
    let sandbox = Sandbox::new();
    let tls = SelfSignedCert::new(sandbox.path());
    let (certificate, key) = (tls.certificate.display(), tls.key.display());
    let keys = format!(
        "auth-enabled = true\nhttps-enabled = true\nhttps-certificate = '{certificate}'\nhttps-private-key = '{key}'"
    );
    write_influxdb_conf(&sandbox, &keys);
    fs::write(sandbox.path().join("secret"), "p w\n").unwrap();
    let in_container = |arguments: &str| {
        let mut command = sandbox.command(&arguments.split(' ').collect::<Vec<_>>());
        command.envs([
            ("INFLUXDB_CONFIG_PATH", "influxdb.conf"),
            ("INFLUXDB_DB", "d"),
            ("INFLUXDB_ADMIN_USER", "root"),
            ("INFLUXDB_ADMIN_PASSWORD_FILE", "secret"),
        ]);
        command
    };
    let _node = tools::start(
        &mut in_container("influxd"),
        &sandbox.path().join("node.log"),
    );
    wait::until("the node is ready", || {
        in_container("health --ready")
            .output()
            .unwrap()
            .status
            .success()
            .then_some(())
    });
    let backup = || in_container("influxd backup -portable b");
    assert_failure(
        backup().env_remove("INFLUXDB_ADMIN_USER"),
        1,
        "set INFLUX_USERNAME",
    );
    assert_failure(backup().env("INFLUX_USERNAME", "root"), 1, "401");
    tools::run(&mut backup());
    let mut restore = in_container("influxd restore -portable -db d -newdb e b");
    restore.env_remove("INFLUXDB_ADMIN_USER");
    tools::run(restore.envs([("INFLUX_USERNAME", "root"), ("INFLUX_PASSWORD", "p w")]));
    assert_failure(&mut restore, 1, "already has a database e");

    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE old");
    influxdb.client().write("old", "m v=1 1");
    influxdb.back_up(&sandbox.path().join("old"), None);
    let report = tools::run(&mut in_container("influxd restore -portable old"));
    assert!(report.contains("equal"), "{report}");
}

#[test]
fn backup_that_may_not_write_names_the_path() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let nightly = sandbox.path().join("nightly");
    fs::create_dir(&nightly).unwrap();
    fs::set_permissions(&nightly, fs::Permissions::from_mode(0o555)).unwrap();
    node.client().run("CREATE DATABASE d");

    // The first file to write is the manifest, and then one with points.
    for _ in 0..2 {
        let mut backup = influxd(&sandbox, &node, "backup -portable nightly");
        assert_failure(&mut backup, 1, "nightly/");
        node.client().write("d", "m v=1 1");
    }
}
