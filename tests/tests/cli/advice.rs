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
    let refusal = assert_failure(&mut files("weather", "duckdb"), 1, "no files yet");
    assert!(files("weather", "json").output().unwrap().stderr.is_empty());

    advice::follow_against(&refusal, "hyperbytedb compact", node.url());
    tools::run(&mut files("weather", "duckdb"));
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

#[test]
fn advice_for_a_rename_onto_a_taken_name_keeps_all_types_of_a_field_whatever_the_names() {
    const LATER_NS: i64 = 1_700_000_000_000_000_000;
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");

    for (from, to) in [
        ("old", "new"),
        ("CREATE", "m"),
        ("kW/h [a.*], $x", "it's a/b & $(c)"),
    ] {
        let [old, new] = [from, to].map(|name| name.replace(',', "\\,").replace(' ', "\\ "));
        client.write(
            "d",
            &format!("{old},h=a v=\"on\" 1\n{old} v=1 {LATER_NS}\n{new} w=1 2"),
        );

        let refusal =
            client.query_error("d", &format!("ALTER MEASUREMENT {from:?} RENAME TO {to:?}"));
        advice::follow_against(&refusal, "hyperbytedb export", node.url());

        let counts = ["v::string", "v::float", "w"].map(|field| {
            client
                .rows("d", &format!("SELECT {field} FROM {to:?}"))
                .len()
        });
        assert_eq!(counts, [1, 1, 1], "{refusal}");
    }
}

/// Gives the commands an `/etc` of their own, which has the packages' configuration file if `has_packaged_file`.
fn sandbox_with_own_etc(has_packaged_file: bool) -> Sandbox {
    let mut preparation = "mount -t tmpfs tmpfs /etc".to_string();
    if has_packaged_file {
        preparation += "; mkdir /etc/hyperbytedb; echo 'never read' >/etc/hyperbytedb/node.toml";
    }

    let mut sandbox = Sandbox::new();
    sandbox.unshare("--mount", &preparation);
    sandbox
}

#[test]
fn config_check_names_its_file_or_says_that_it_has_read_none_in_namespace() {
    let sandbox = sandbox_with_own_etc(false);
    let check = || sandbox.command(&["config", "check", "--offline"]);

    assert_eq!(
        check().output().unwrap().stdout,
        b"the configuration is valid\n"
    );
    let note = assert_failure(&mut check(), 0, "no file was read");
    assert!(!note.contains("--config"), "{note}");

    let file = sandbox.write_config();
    assert_failure(
        check().arg("--config").arg(&file),
        0,
        file.to_str().unwrap(),
    );
}

#[test]
fn commands_advise_the_packaged_file_only_if_it_exists_and_none_was_read_in_namespace() {
    const ADVICE: &str = "add --config /etc/hyperbytedb/node.toml";
    let commands: [(&[&str], i32); 3] = [
        (&["config", "check", "--offline"], 0),
        (&["restore", "--from", "backups"], 1),
        (&["recover", "--from", "files"], 1),
    ];

    for has_packaged_file in [true, false] {
        let sandbox = sandbox_with_own_etc(has_packaged_file);
        for (arguments, status) in commands {
            let errors = assert_failure(&mut sandbox.command(arguments), status, "");
            assert_eq!(errors.contains(ADVICE), has_packaged_file, "{errors}");

            let (_, output) = sandbox.run_with_config(arguments);
            assert!(!output.contains(ADVICE), "{output}");
        }
    }
}
