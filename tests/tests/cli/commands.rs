//! The commands other than the server.

use std::fs;

use process_tests::{Sandbox, environment, tools};

use super::influx::assert_failure;

#[test]
fn points_are_stored_by_the_write_and_demo_commands() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let lines = sandbox.path().join("points.lp");
    fs::write(&lines, "m,h=a v=1 1\nm,h=b v=2 2\n").expect("a file");
    let run = |arguments: &[&str]| {
        let all = [arguments, &["--url", node.url()]].concat();
        tools::run(&mut sandbox.command(&all))
    };
    run(&["write", "--db", "d", &lines.to_string_lossy()]);
    let output = run(&["query", "SELECT sum(v) FROM m", "--db", "d"]);
    assert!(output.contains("1970-01-01T00:00:00Z,3"), "{output}");
    let output = run(&["demo", "--seconds", "1"]);
    for part in ["host and weather", "demo", "ends after 1 s"] {
        assert!(output.contains(part), "{output}");
    }
    let output = run(&[
        "query",
        "SELECT count(cpu_percent) FROM host",
        "--db",
        "demo",
    ]);
    assert!(
        output.contains(",18010"),
        "an hour and two seconds of five hosts: {output}"
    );
}

#[test]
fn commands_accept_policy_and_address_without_scheme() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE DATABASE d; CREATE RETENTION POLICY r ON d DURATION 30d REPLICATION 1");
    let command =
        |arguments: &[&str]| sandbox.command(&[arguments, &["--url", node.address()]].concat());
    let run = |arguments: &[&str]| tools::run(&mut command(arguments));
    run(&["health"]);
    run(&[
        "demo",
        "--db",
        "d",
        "--rp",
        "r",
        "--hosts",
        "0",
        "--seconds",
        "0",
    ]);
    let count = ["query", "--db", "d", "SELECT count(wind) FROM weather"];
    assert!(!run(&count).contains(",14404"));
    assert!(run(&[&count[..], &["--retention-policy", "r"]].concat()).contains(",14404"));
    let compact = ["compact", "--wait", "--database", "d", "--rp"];
    let compact = |policy| command(&[&compact[..], &[policy]].concat());
    assert_eq!(
        tools::run(&mut compact("autogen")),
        "compaction complete: 0 files\n"
    );
    assert_ne!(
        tools::run(&mut compact("r")),
        "compaction complete: 0 files\n"
    );
    assert_eq!(compact("misspelt").output().unwrap().status.code(), Some(1));
}

#[test]
fn ineffective_options_are_rejected() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE RETENTION POLICY r ON d DURATION 30d REPLICATION 1");
    let assert_exit = |arguments: &[&str], status, message: &str| {
        let mut command = sandbox.command(arguments);
        let output = command.args(["--url", node.url()]).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            output.status.code(),
            Some(status),
            "{arguments:?}: {stderr}"
        );
        assert!(stderr.contains(message), "{arguments:?}: {stderr}");
    };
    let line_export = ["export", "--db", "d"];
    let parquet_export = ["export", "--db", "d", "--parquet", "--to", "copy"];
    for export in [&line_export[..], &parquet_export] {
        assert_exit(export, 0, "");
        assert_exit(&[export, &["--measurement", "m"]].concat(), 0, "");
    }
    client.write("d", "m v=1 1");
    let reversed_range = [
        "--start",
        "2020-01-02T00:00:00Z",
        "--end",
        "2020-01-01T00:00:00Z",
    ];
    for export in [&line_export[..], &parquet_export] {
        assert_exit(&[export, &["--rp", "r"]].concat(), 0, "");
        assert_exit(&[export, &["--rp", "nope"]].concat(), 1, "not found: nope");
        assert_exit(
            &[export, &["--measurement", "nope"]].concat(),
            1,
            "not found: nope",
        );
        assert_exit(&[export, &reversed_range].concat(), 1, "is after end");
    }
    for statement in [
        "SELECT v FROM m; DELETE FROM m",
        "DROP SERIES FROM m",
        "SHOW SERIES",
    ] {
        assert_exit(
            &["query", "--db", "d", "--rp", "r", statement],
            1,
            "--rp applies only",
        );
    }
    assert_eq!(client.rows("d", "SELECT v FROM m").len(), 1);
    assert_exit(&["restore", "--from", "backups"], 2, "--url needs --db");
}

#[test]
fn migration_source_is_read_as_an_address_unless_such_a_directory_exists() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let plan = |from: &str| {
        let mut command =
            sandbox.command(&["migrate", "plan", "--from", from, "--to", node.address()]);
        let output = command.output().expect("it runs");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    assert_eq!(plan(node.address()), plan(node.url()));
    fs::create_dir(sandbox.path().join(node.address())).expect("a directory");
    assert_ne!(plan(node.address()), plan(node.url()));
}

#[test]
fn completions_and_man_pages_cover_commands() {
    let sandbox = Sandbox::new();
    let script = tools::run(&mut sandbox.command(&["completions", "bash"]));
    let path = sandbox.path().join("completions");
    fs::write(&path, script).expect("a file");
    let complete = "source completions && COMP_WORDS=(hyperbytedb clu) COMP_CWORD=1 \
                    && _hyperbytedb hyperbytedb clu hyperbytedb && echo ${COMPREPLY[@]}";
    let mut bash = environment::command("bash");
    bash.args(["-c", complete]).current_dir(sandbox.path());
    assert_eq!(tools::run(&mut bash).trim(), "cluster");
    tools::run(&mut sandbox.command(&["man", "pages"]));
    let page = fs::read_to_string(sandbox.path().join("pages/hyperbytedb-export.1"));
    assert!(page.expect("a page").contains("line protocol"));
}

#[test]
fn help_and_errors_hide_url_passwords() {
    let sandbox = Sandbox::new();
    let unused_address = tools::free_address();
    for url in [
        format!("http://u:hunter2@{unused_address}"),
        format!("http://{unused_address}/?u=u&p=hunter2"),
        "http://u:hunter2@127.0.0.1:port".to_string(),
        "http://u:a hunter2@127.0.0.1:port".to_string(),
        "u:hunter2@127.0.0.1:1".to_string(),
    ] {
        let node_url = format!("http://{unused_address}");
        let runs: [(&str, &[&str]); 10] = [
            ("HYPERBYTEDB_URL", &["query", "--help"]),
            ("HYPERBYTEDB_URL", &["health", "--help"]),
            ("HYPERBYTEDB_URL", &["query", "SHOW DATABASES"]),
            ("HYPERBYTEDB_URL", &["health"]),
            ("UNUSED", &["health", &url]),
            ("UNUSED", &[&url]),
            ("UNUSED", &["doctor", "--from", &url, "--url", &node_url]),
            (
                "UNUSED",
                &["migrate", "plan", "--from", &url, "--url", &node_url],
            ),
            ("HYPERBYTEDB__LOGGING__OTLP_ENDPOINT", &["config", "check"]),
            ("HYPERBYTEDB__STORAGE__S3__ENDPOINT", &["config", "check"]),
        ];
        for (variable, arguments) in runs {
            let mut command = sandbox.command(arguments);
            if arguments[0] == "config" {
                // Without a bucket name, the check stops after reporting the configuration errors.
                command.env("HYPERBYTEDB__STORAGE__BACKEND", "s3");
            }
            let output = command.env(variable, &url).output().expect("it runs");
            let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
            let is_misspelt = text.contains("unexpected argument '--");
            assert!(!text.is_empty() && !is_misspelt, "{arguments:?}: {text}");
            assert!(!text.contains("hunter2"), "{url} {arguments:?}: {text}");
        }
    }
}

/// docs/reference/command-line.md lists the exit codes. Exit code 5 is tested in `cluster.rs`.
#[test]
fn exit_codes_match_documentation() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let directory = sandbox.path();
    fs::write(directory.join("points.lp"), "m v=1 1\nm v=\nm v=2 2\n").expect("a file");
    fs::write(
        directory.join("influxdb.conf"),
        "[http]\nflux-testing = true\n",
    )
    .expect("a file");
    fs::write(directory.join("wrong.toml"), "[server]\nport = -1\n").expect("a file");
    let unused_address = format!("http://{}", tools::free_address());
    let exit_code = |arguments: &[&str]| {
        let output = sandbox.command(arguments).output().expect("it runs");
        output.status.code()
    };
    let url = ["--url", node.url()];
    let query_exit_code =
        |statement| exit_code(&[&["query", "--db", "d", statement], &url[..]].concat());
    assert_eq!(query_exit_code("SHOW DATABASES"), Some(0));
    assert_eq!(query_exit_code("SELECT"), Some(1));
    assert_eq!(exit_code(&["query", "--no-such-flag"]), Some(2));
    let check = ["config", "check", "--offline", "--config", "wrong.toml"];
    assert_eq!(exit_code(&check), Some(2));
    let write = [&["write", "--db", "d", "points.lp"], &url[..]].concat();
    assert_eq!(exit_code(&write), Some(3));
    assert_eq!(exit_code(&["config", "convert", "influxdb.conf"]), Some(3));
    assert_eq!(
        exit_code(&["query", "SHOW DATABASES", "--url", &unused_address]),
        Some(4)
    );
}

/// Checks the output on a narrow terminal, on a wide one and in a pipe.
#[test]
fn tables_fit_terminal_width() {
    tools::find_program("script", "bsdutils");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let long_value = "x".repeat(90);
    node.client()
        .write("d", &format!("m,h=a s=\"{long_value}\",v=1.5 1"));
    let program = process_tests::binary::hyperbytedb();
    let query = format!(
        "{} query --db d --url {} 'SELECT s, v FROM m'",
        program.display(),
        node.url()
    );
    let on_terminal = |columns: usize| {
        let shell = format!("stty cols {columns} rows 24; {query}");
        let mut script = sandbox.command_for("script".as_ref(), &[]);
        let printed = tools::run(script.args(["--quiet", "--command", &shell, "/dev/null"]));
        printed.replace('\r', "")
    };
    let time = "1970-01-01T00:00:00.000000001Z";
    let narrow = format!(
        "m \ntime{:28}s{:46}…\n{time}  {}…\n\n",
        "",
        "",
        "x".repeat(47)
    );
    assert_eq!(on_terminal(80), narrow);
    let wide = format!(
        "m \ntime{:28}s{:91}v\n{time}  {long_value}  1.5\n\n",
        "", ""
    );
    assert_eq!(on_terminal(200), wide);
    let piped = tools::run(&mut sandbox.command_for("sh".as_ref(), &["-c", &query]));
    assert_eq!(piped, format!("# m,\ntime,s,v\n{time},{long_value},1.5\n"));
}

#[test]
fn second_node_in_same_directories_fails_with_reason() {
    let sandbox = Sandbox::new();
    let _running = sandbox.start();
    let second = sandbox.run_until_exit();
    assert!(!second.status.success());
    assert!(
        second.output.contains("a node is running in"),
        "{}",
        second.output
    );
}

#[test]
fn health_command_uses_the_url_from_option_or_environment() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut command = sandbox.command(&["health", "--url", node.url()]);
    let output = command.output().expect("the command");
    assert!(output.status.success(), "{output:?}");
    let mut command = sandbox.command(&["health"]);
    let command = command.env("HYPERBYTEDB_URL", node.url());
    assert!(command.status().expect("the command").success());
}

#[test]
fn version_json_includes_commit_and_formats() {
    let output = Sandbox::new()
        .command(&["version", "--json"])
        .output()
        .expect("it runs");
    let version: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(
        version["version"].is_string() && version.get("commit").is_some(),
        "{version}"
    );
    for format in ["catalog", "wal", "backup_manifest"] {
        assert!(version["formats"][format].as_u64() > Some(1), "{version}");
    }
}

#[test]
fn url_variable_that_names_another_node_than_the_configuration_fails_until_the_url_is_given() {
    let (sandbox, other_sandbox) = (Sandbox::new(), Sandbox::new());
    let (node, other) = (sandbox.start(), other_sandbox.start());
    other.client().run("CREATE DATABASE d");
    let file = sandbox.path().join("own.toml");
    std::fs::write(&file, format!("[server]\nport = {}", node.port())).unwrap();
    let drop_database = |url: &str, file: &std::path::Path| {
        let mut command = sandbox.command(&["query", "DROP DATABASE d", "--config"]);
        command.arg(file).env("HYPERBYTEDB_URL", url);
        command
    };

    let other_url = format!("http://u:hunter2@{}", other.address());
    for file in [&file, &sandbox.path().join("misspelt.toml")] {
        let message = assert_failure(&mut drop_database(&other_url, file), 2, "with --url");
        assert!(!message.contains("hunter2"), "{message}");
    }
    tools::run(&mut drop_database(
        &format!("localhost:{}", node.port()),
        &file,
    ));
    assert_eq!(
        other
            .client()
            .rows("", "SHOW DATABASES")
            .concat()
            .last()
            .unwrap(),
        "d"
    );

    tools::run(drop_database(&other_url, &file).args(["--url", other.url()]));
    assert!(
        !other
            .client()
            .rows("", "SHOW DATABASES")
            .concat()
            .contains(&"d".into())
    );
}

#[test]
fn compressed_export_that_is_refused_leaves_the_earlier_one() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let mut export = sandbox.command(&[
        "export",
        "--db=d",
        "--compress",
        "--out=nightly",
        "--url",
        node.url(),
    ]);
    tools::run(&mut export);
    let path = sandbox.path().join("nightly");
    let earlier = fs::read(&path).unwrap();

    node.client().run("DROP DATABASE d");
    assert_eq!(export.output().unwrap().status.code(), Some(1));
    assert_eq!(fs::read(&path).unwrap(), earlier);
}
