//! The mistakes of a newcomer get an answer that names the next step.

use std::net::TcpListener;

use process_tests::{Sandbox, advice, tools};

use crate::influx::assert_failure;

#[test]
fn point_in_place_of_a_file_gets_advice_on_standard_input() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let write = |file| sandbox.command(&["write", "--url", node.url(), "--db", "d", file]);

    assert_failure(
        &mut write("weather v=1"),
        1,
        "from a file or from standard input",
    );
    let message = assert_failure(&mut write("my points.lp"), 1, "No such file");
    assert!(!message.contains("standard input"), "{message}");
}

#[test]
fn files_tells_a_misspelt_measurement_from_one_without_files() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "weather v=1");
    let files = |measurement, format| {
        let options = [
            "--db",
            "d",
            "--measurement",
            measurement,
            "--format",
            format,
        ];
        sandbox.command(&[&["files", "--url", node.url()], &options[..]].concat())
    };

    assert_failure(&mut files("wether", "json"), 0, "no measurement \"wether\"");
    assert_failure(
        &mut files("wether", "duckdb"),
        1,
        "no measurement \"wether\"",
    );
    assert_failure(&mut files("weather", "duckdb"), 1, "no files yet");
    assert!(files("weather", "json").output().unwrap().stderr.is_empty());
}

#[test]
fn denied_command_tells_a_missing_admin_user_or_password_from_a_wrong_password() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let command =
        |arguments: &[&str]| sandbox.command(&[arguments, &["--url", node.url()]].concat());

    let create = "CREATE USER admin WITH PASSWORD '…' WITH ALL PRIVILEGES";
    assert_failure(&mut command(&["cluster", "status"]), 1, create);
    tools::run(&mut command(&["query", create]));

    assert_failure(
        &mut command(&["query", "SHOW USERS"]),
        1,
        "specify a user with --user",
    );

    let mut query = command(&["query", "--user", "admin", "SHOW USERS"]);
    assert_failure(&mut query, 1, "the password is missing");
    assert_failure(
        query.env("HYPERBYTEDB_PASSWORD", "wrong"),
        1,
        "check the user's name and password",
    );
}

#[test]
fn restore_tells_a_location_without_backups_from_one_with_only_a_database() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let backup = [
        "backup",
        "--url",
        node.url(),
        "--db",
        "d",
        "--to",
        "backups",
    ];
    tools::run(&mut sandbox.command(&backup));
    let restore = |location: &str| sandbox.command(&["restore", "--from", location]);

    let advice = "misspelt has no backups; check the location";
    assert_failure(&mut restore("misspelt"), 1, advice);
    assert_failure(
        restore("misspelt").args(["--db", "d", "--url", node.url()]),
        1,
        advice,
    );
    assert_failure(&mut restore("backups"), 1, "pass --database or --manifest");
}

#[test]
fn taken_port_is_reported_with_its_key() {
    let occupant = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = occupant.local_addr().unwrap().port().to_string();

    let exit = Sandbox::new()
        .with("server", "port", &port)
        .run_until_exit();

    assert!(exit.output.contains("server.port"), "{}", exit.output);
}

#[test]
fn influxd_recovery_is_refused_with_the_command_that_replaces_it() {
    let sandbox = Sandbox::new();
    let mut recovery = sandbox.command(&["influxd", "recovery", "user", "update"]);
    assert_failure(&mut recovery, 2, "hyperbytedb reset-password");
}

#[test]
fn read_only_wal_or_catalog_is_not_called_a_running_node_in_namespace() {
    let mut sandbox = Sandbox::new();
    sandbox.start().stop();

    for name in ["wal", "meta"] {
        sandbox.unshare("--mount", &format!("mount --bind -o ro {name} {name}"));
        let output = sandbox.run_until_exit().output;

        let path = sandbox.path().join(name);
        let advice = format!("ReadWritePaths={}", path.display());
        assert!(output.contains(&advice), "{output}");
        assert!(output.contains("Read-only file system"), "{output}");
        assert!(!output.contains("is running"), "{output}");
    }
}

#[test]
fn advice_for_a_rename_onto_a_taken_name_merges_all_series_in_all_policies() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run(
        "CREATE DATABASE d; CREATE RETENTION POLICY \"a year\" ON d DURATION INF REPLICATION 1",
    );
    client.write("d", "m,h=a v=1 1\nty\\ po,h=a v=1 2\nty\\ po,h=b v=1 2");
    client.run("SELECT * INTO d.\"a year\".:MEASUREMENT FROM d..\"ty po\" GROUP BY *");

    let refusal = client.query_error("d", "ALTER MEASUREMENT \"ty po\" RENAME TO m");
    client.run(advice::find(&refusal, "SELECT"));

    let counts = ["autogen", "\"a year\""]
        .map(|policy| client.rows("d", &format!("SELECT v FROM {policy}.m")).len());
    assert_eq!(counts, [3, 2], "{refusal}");
}
