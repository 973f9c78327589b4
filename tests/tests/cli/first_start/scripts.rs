//! The init scripts of the first start.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Child;

use process_tests::node::{kill_and_reap, signal};
use process_tests::{Client, Cluster, Sandbox, binary, tools, wait};
use serde_json::json;

use super::sandbox_with_env;

/// Tells the test that the script has come this far, and waits for its permission to go on.
const PAUSE: &str = "echo $$ >\"$SANDBOX/pid\"; mv \"$SANDBOX/pid\" \"$SANDBOX/paused\"
    until [ -e \"$SANDBOX/resume\" ] || [ ! -d \"$SANDBOX\" ]; do sleep 0.02; done";

/// A sandbox with init scripts, in which `influx` and `influxd` are our program.
fn sandbox_with_scripts(scripts: &[(&str, &str)], variables: &[&str]) -> Sandbox {
    let mut sandbox = sandbox_with_env(&["HYPERBYTEDB_INIT_DIR=init", "HYPERBYTEDB_INIT_PORT=0"]);
    let root = sandbox.path().to_path_buf();
    for directory in ["init", "bin"] {
        fs::create_dir(root.join(directory)).unwrap();
    }
    for link in ["bin/influx", "bin/influxd"] {
        let program = binary::hyperbytedb().canonicalize().unwrap();
        symlink(program, root.join(link)).unwrap();
    }
    for (name, text) in scripts {
        fs::write(root.join("init").join(name), text).unwrap();
    }
    let root = root.display();
    sandbox.launcher.extend([
        format!("PATH={root}/bin:/usr/bin:/bin"),
        format!("SANDBOX={root}"),
    ]);
    sandbox
        .launcher
        .extend(variables.iter().map(ToString::to_string));
    sandbox
}

/// Starts the node and waits until a script reaches [`PAUSE`]. Returns the node and the process id of the shell.
fn start_until_paused(sandbox: &Sandbox) -> (Child, String) {
    let mut node = sandbox.spawn();
    let shell = wait::until("the script pauses", || {
        assert_eq!(node.try_wait().unwrap(), None, "{}", sandbox.log());
        fs::read_to_string(sandbox.path().join("paused")).ok()
    });
    (node, shell.trim().to_string())
}

fn resume(sandbox: &Sandbox) {
    fs::write(sandbox.path().join("resume"), "").unwrap();
}

#[test]
fn scripts_run_once_in_name_order_with_credentials_and_shared_variables() {
    let write = r#"
        url="http://localhost:$INFLUXDB_INIT_PORT/write?db=$INFLUXDB_DB&rp=$policy"
        [ "$(curl -s -o /dev/null -w '%{http_code}' "$url" -d 'm v=0 0')" = 401 ]
        curl -fsS -u "$INFLUXDB_WRITE_USER:$INFLUXDB_WRITE_USER_PASSWORD" "$url" -d 'm v=1 1'
        cat
        exit 0"#;
    let scripts = [
        ("1.sh", "policy=week; $INFLUX_CMD \"CREATE DATABASE other\""),
        (
            "2.iql",
            "SHOW DATABASES\nCREATE RETENTION POLICY week ON d DURATION INF REPLICATION 1 DEFAULT\n",
        ),
        ("3.sh", write),
        ("4.iql", "USE d\nINSERT m v=2 2\n"),
        ("5.iql", "SELECT sum(v) AS v\n  INTO other..m\n  FROM d..m;"),
        ("6.sh", "echo ran >>\"$SANDBOX/runs\""),
        (".hidden.sh", "false"),
        ("README.md", "false"),
    ];
    let variables = [
        "INFLUXDB_HTTP_AUTH_ENABLED=true",
        "INFLUXDB_DB=d",
        "INFLUXDB_ADMIN_USER=root",
        "INFLUXDB_ADMIN_PASSWORD=two words*",
        "INFLUXDB_WRITE_USER=w",
    ];
    let sandbox = sandbox_with_scripts(&scripts, &variables);
    sandbox.start().stop();
    let node = sandbox.start();
    let reply = node
        .client()
        .get("/query?u=root&p=two+words*&db=other&epoch=ns&q=SELECT+v+FROM+m");
    assert_eq!(
        reply.json()["results"][0]["series"][0]["values"],
        json!([[0, 3]]),
        "{}",
        reply.text()
    );
    assert_eq!(
        fs::read_to_string(sandbox.path().join("runs")).unwrap(),
        "ran\n"
    );
    assert!(!sandbox.log().contains("two words"), "{}", sandbox.log());
}

#[test]
fn influx_and_influxd_without_an_address_reach_the_scripts_node() {
    // The first line keeps a failing test away from whatever listens on port 8086.
    let script = r#"
        [ "$(bash -c 'type -t influx influxd' | xargs)" = "function function" ]
        [ "$PWD" = / ]
        influx -execute 'CREATE DATABASE d'
        bash -c "influx -database d -execute 'INSERT m v=1 1'"
        influxd version
        influxd backup -portable -db d "$SANDBOX/a backup"
        influxd restore -portable -db d -newdb copy "$SANDBOX/a backup""#;
    let sandbox = sandbox_with_scripts(&[("1.sh", script)], &[]);
    let node = sandbox.start();
    for database in ["d", "copy"] {
        assert_eq!(node.client().rows(database, "SELECT v FROM m").len(), 1);
    }
}

#[test]
fn iql_file_with_commands_needs_no_semicolons() {
    let script = "CREATE DATABASE d\nCREATE DATABASE e -- a comment\r\n\nCREATE DATABASE f;\nUSE d\n\
                  INSERT m v=1 1\n-- a comment\nINSERT m v=2 2\nSELECT v INTO e..m FROM m\nDROP DATABASE d";
    let sandbox = sandbox_with_scripts(&[("1.iql", script)], &[]);
    let node = sandbox.start();
    assert_eq!(node.client().rows("", "SHOW DATABASES"), [["e"], ["f"]]);
    assert_eq!(node.client().rows("e", "SELECT v FROM m").len(), 2);
}

#[test]
fn only_scripts_are_served_until_the_first_start_is_complete() {
    let (address, graphite) = (tools::free_address(), tools::free_address());
    let port = address.rsplit_once(':').unwrap().1;
    let script = format!("timeout 60 curl -fsS http://{address}/ping\n{PAUSE}");
    let variables = [
        &format!("HYPERBYTEDB_INIT_PORT={port}"),
        "INFLUXDB_GRAPHITE_0_ENABLED=true",
        &format!("INFLUXDB_GRAPHITE_0_BIND_ADDRESS={graphite}"),
    ];
    let sandbox =
        sandbox_with_scripts(&[("1.sh", &script)], &variables).with("server", "port", port);
    let (mut node, _) = start_until_paused(&sandbox);
    let client = Client::new(&format!("http://{address}"));
    let is_served = |target: &str| {
        client
            .send("GET", target, &[], ())
            .is_ok_and(|reply| reply.status < 300)
    };
    let targets = ["/ping", "/health", "/ready", "/query?q=SHOW+DATABASES"];
    let served_early = targets.map(is_served);
    let has_graphite = std::net::TcpStream::connect(&graphite).is_ok();
    resume(&sandbox);
    let served_later = wait::within(wait::DEADLINE, || {
        targets.into_iter().all(is_served).then_some(())
    });
    kill_and_reap(&mut node);
    assert_eq!((served_early, has_graphite), ([false; 4], false));
    assert!(served_later.is_some(), "{}", sandbox.log());
}

/// Statements that fail if they are repeated, and a point that would be stored twice.
const UNREPEATABLE: [(&str, &str); 2] = [
    (
        "1.iql",
        "CREATE DATABASE d; CREATE RETENTION POLICY p ON d DURATION 1d REPLICATION 1;
         ALTER RETENTION POLICY p ON d DURATION 2d; CREATE USER u WITH PASSWORD 'a' WITH ALL PRIVILEGES;
         SET PASSWORD FOR u = 'b'",
    ),
    ("2.sh", "curl -fsS \"$HYPERBYTEDB_URL/write?db=d\" -d 'm v=1'"),
];

/// Replaces the last script of a failed first start, and checks that the next start gives the result of a single run.
fn assert_next_start_repeats_everything(sandbox: &Sandbox, last_script: &str) {
    fs::remove_file(sandbox.path().join("init").join(last_script)).unwrap();
    fs::write(sandbox.path().join("init/4.iql"), "CREATE DATABASE last").unwrap();
    let node = sandbox.start();
    assert_eq!(node.client().rows("", "SHOW DATABASES"), [["d"], ["last"]]);
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
}

#[test]
fn failing_script_stops_the_node_and_the_next_start_repeats_everything() {
    for (name, text) in [
        ("3.sh", "$INFLUX_CMD 'GRANT ALL TO nobody'\ntrue"),
        ("3.iql", "GRANT ALL TO nobody"),
        ("3.iql", "USE d\nINSERT nonsense\nSHOW DATABASES"),
    ] {
        let sandbox = sandbox_with_scripts(&[&UNREPEATABLE[..], &[(name, text)]].concat(), &[]);
        let exit = sandbox.run_until_exit();
        assert_eq!(exit.status.code(), Some(1), "{}", exit.output);
        let last_line = exit.output.lines().last().unwrap();
        assert!(
            last_line.contains(name) && last_line.contains("incomplete"),
            "{last_line}"
        );
        assert!(
            !exit.output.contains("listening on http"),
            "{}",
            exit.output
        );
        assert_next_start_repeats_everything(&sandbox, name);
    }
}

#[test]
fn first_start_ended_by_a_signal_is_repeated() {
    for name in ["TERM", "KILL"] {
        let sandbox = sandbox_with_scripts(&[&UNREPEATABLE[..], &[("3.sh", PAUSE)]].concat(), &[]);
        let (mut node, shell) = start_until_paused(&sandbox);
        signal(&node, name);
        let status = wait::until("the node exits", || node.try_wait().unwrap());
        assert!(!status.success());
        if name == "KILL" {
            resume(&sandbox);
        }
        wait::until("the script has ended", || {
            // The command line of a zombie is empty.
            let command_line = fs::read(format!("/proc/{shell}/cmdline"));
            command_line.unwrap_or_default().is_empty().then_some(())
        });
        assert_next_start_repeats_everything(&sandbox, "3.sh");
    }
}

#[test]
fn shell_script_on_a_cluster_node_is_refused() {
    let mut cluster = Cluster::new(3);
    let scripts = sandbox_with_scripts(&[("1.sh", "true")], &[]);
    let directory = format!(
        "HYPERBYTEDB_INIT_DIR={}",
        scripts.path().join("init").display()
    );
    let sandbox = &mut cluster.nodes[0].sandbox;
    sandbox.launcher = vec!["env".to_string(), directory];
    let exit = sandbox.run_until_exit();
    assert!(!exit.status.success());
    assert!(
        exit.output.contains("1.sh") && exit.output.contains("every node"),
        "{}",
        exit.output
    );
}

#[test]
fn init_influxdb_script_prepares_the_directories_once_and_exits() {
    let scripts = [
        (
            "1.iql",
            "\u{feff}CREATE DATABASE a\r\nCREATE DATABASE b\r\n",
        ),
        (
            "2.sh",
            "\u{feff}#!/bin/bash\ninflux -database home -execute 'INSERT m v=1'\n",
        ),
    ];
    let variables = [
        "INFLUXDB_DB=\"home\"",
        "INFLUXDB_ADMIN_USER=root",
        "INFLUXDB_ADMIN_PASSWORD=x",
    ];
    let sandbox = sandbox_with_scripts(&scripts, &variables);
    sandbox.write_config();
    let script = process_tests::tests_path("../scripts/init-influxdb");
    for arguments in [&["-config", "node.toml"][..], &["run", "-config=node.toml"]] {
        tools::run(&mut sandbox.command_for(&script, arguments));
    }

    let mut sandbox = sandbox.with("auth", "enabled", "true");
    sandbox.launcher.clear();
    let node = sandbox.start();
    let values = |statement: &str| {
        let target = format!("/query?u=root&p=x&db=home&epoch=s&q={statement}");
        node.client().get(&target).json()["results"][0]["series"][0]["values"].clone()
    };
    assert_eq!(values("SHOW+DATABASES"), json!([["a"], ["b"], ["home"]]));
    assert_eq!(values("SELECT+count(v)+FROM+m"), json!([[0, 1]]));
}
