//! The program under the name `influx`. InfluxDB's own client, talking to the same node, is the oracle for its output.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Command, Output};

use process_tests::https::SelfSignedCert;
use process_tests::node::quote_path;
use process_tests::random::{self, SeededRng};
use process_tests::{Node, Sandbox, advice, binary, environment, setting, tools};
use serde_json::json;

/// A link to the program, as the image has.
pub fn link(sandbox: &Sandbox, name: &str) -> PathBuf {
    let path = sandbox.path().join(name);
    if !path.exists() {
        symlink(binary::hyperbytedb().canonicalize().unwrap(), &path).unwrap();
    }
    path
}

#[track_caller]
pub fn assert_failure(command: &mut Command, status: i32, message: &str) -> String {
    let output = command.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(status), "{command:?}: {stderr}");
    assert!(stderr.contains(message), "{command:?}: {stderr}");
    stderr
}

fn influx(sandbox: &Sandbox, node: &Node, arguments: &[&str]) -> Command {
    let address = ["-host", "127.0.0.1", "-port", node.port()];
    sandbox.command_for(&link(sandbox, "influx"), &[&address, arguments].concat())
}

fn pipe(sandbox: &Sandbox, mut command: Command, input: &str) -> Command {
    let path = sandbox.path().join("input");
    fs::write(&path, input).unwrap();
    command.stdin(File::open(path).unwrap());
    command
}

/// Runs both clients, and returns our output.
#[track_caller]
fn assert_same_output(sandbox: &Sandbox, node: &Node, arguments: &[&str], input: &str) -> Output {
    let ours = influx(sandbox, node, arguments);
    let mut theirs = environment::command(tools::influx());
    theirs.args(ours.get_args());
    let [ours, theirs] =
        [ours, theirs].map(|command| pipe(sandbox, command, input).output().unwrap());
    let summary = |output: &Output| {
        (
            String::from_utf8(output.stdout.clone()).unwrap(),
            output.status.code(),
        )
    };
    assert_eq!(
        summary(&ours),
        summary(&theirs),
        "{arguments:?} < {input:?}"
    );
    ours
}

fn pick<'a>(rng: &mut SeededRng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len())]
}

fn random_text(rng: &mut SeededRng) -> String {
    let parts = [
        "a", "Zz", "0", "-1.50", " ", ",", "\\\"", "\\\\", "\\\\.", "\t", "\n", "\r", "\x0b",
        "\x0c", "\x08", "\x1b", "\x7f", "<&>", "'", "é", "温度", "🌡", "\u{a0}", "\u{2028}", "%d",
    ];
    (0..rng.below(4)).map(|_| pick(rng, &parts)).collect()
}

fn random_point(rng: &mut SeededRng) -> String {
    let mut line = pick(rng, &["m", "m", "cpu\\ load", "é\\,<t>"]).to_string();
    for key in ["a", "a-b", "ü"] {
        if rng.below(2) == 0 {
            line += &format!(",{key}={}", pick(rng, &["x", "y\\ z", "q\"\\,", "温度"]));
        }
    }
    let exponent = [-300, -9, -7, -6, -3, 0, 0, 5, 15, 20, 21, 300][rng.below(12)];
    let fields = [
        format!("f={}{}e{exponent}", pick(rng, &["", "-"]), rng.below(1000)),
        format!("n={}i", rng.next_u64().cast_signed() >> rng.below(64)),
        format!("s=\"{}\"", random_text(rng)),
        format!("größe\\ x={}", rng.below(2) == 0),
    ];
    let mask = rng.between(1, 15);
    let fields = fields
        .into_iter()
        .enumerate()
        .filter(|(bit, _)| mask >> bit & 1 == 1);
    let fields: Vec<String> = fields.map(|(_, field)| field).collect();
    let time = 1_700_000_000_000_000_000 + rng.below_u64(10_000_000_000_000);
    format!("{line} {} {time}\n", fields.join(","))
}

fn random_statement(rng: &mut SeededRng) -> String {
    let source = pick(rng, &["m", "m", "/.*/", "\"cpu load\"", "absent"]);
    let groups = pick(rng, &["", "", "GROUP BY a", "GROUP BY *"]);
    match rng.below(10) {
        0..=4 => {
            let fields = pick(rng, &["*", "*", "f", "s, n", "n, s", "f * 3, n AS \"a,b\""]);
            let limit = pick(rng, &["", "LIMIT 1", "LIMIT 4"]);
            format!("SELECT {fields} FROM {source} {groups} {limit}")
        }
        5 => format!("SELECT count(*), last(*) FROM {source} {groups}"),
        6 => format!(
            "SELECT max(f), count(n) FROM {source} WHERE time >= 1700000000s AND time < 1700020000s GROUP BY time(1h), a"
        ),
        7 | 8 => {
            let subjects = [
                "DATABASES",
                "MEASUREMENTS",
                "SERIES",
                "TAG KEYS",
                "FIELD KEYS",
                "TAG VALUES WITH KEY = a",
                "USERS",
                "RETENTION POLICIES",
                "SUBSCRIPTIONS",
                "CONTINUOUS QUERIES",
            ];
            format!("SHOW {}", pick(rng, &subjects))
        }
        _ => {
            let statements = [
                "SELECT <",
                "SELECT mean(s) FROM m",
                "SELECT * FROM no..m",
                "CREATE DATABASE d",
            ];
            pick(rng, &statements).to_string()
        }
    }
}

#[test]
fn output_of_random_statements_equals_that_of_influxdb_client() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut rng = SeededRng::new(random::seed_or(1));
    let rng = &mut rng;
    node.client().run("CREATE DATABASE d");
    let points: String = (0..60).map(|_| random_point(rng)).collect();
    node.client().write("d", &points);
    // Nothing is written from here on, so the node sends nothing to these destinations.
    let url = node.url();
    node.client().run(&format!(
        "CREATE SUBSCRIPTION s ON d.autogen DESTINATIONS ALL '{url}/a', '{url}/b'"
    ));
    let rounds = setting::env_number("INFLUX_CLIENT_ROUNDS", 150);
    let (mut failures, mut bytes) = (0, 0);
    for _ in 0..rounds {
        let format = pick(rng, &["column", "column", "csv", "json"]);
        let precision = pick(rng, &["rfc3339", "ns", "u", "ms", "s", "m", "h"]);
        let pretty = pick(rng, &["-pretty", "--pretty=false"]);
        let database = pick(rng, &["d", "d", "d", "d", "d", "d", "d", ""]);
        let flags = [
            "-format",
            format,
            "--precision",
            precision,
            pretty,
            "-database",
            database,
        ];
        let statements: Vec<String> = (0..=rng.below(3)).map(|_| random_statement(rng)).collect();
        let output = if rng.below(3) == 0 {
            let input = statements.join(";\n").replace(" FROM", "\nFROM");
            assert_same_output(&sandbox, &node, &flags, &input)
        } else {
            let commands = [
                "",
                "",
                "chunk size 3\n",
                "chunked\n",
                "USE d.autogen\n",
                "pretty\nformat json\n",
            ];
            let script =
                pick(rng, &commands).to_string() + &statements.join(pick(rng, &["; ", "\n"]));
            assert_same_output(
                &sandbox,
                &node,
                &[&flags[..], &["-execute", &script]].concat(),
                "",
            )
        };
        failures += u64::from(!output.status.success());
        bytes += output.stdout.len() as u64;
    }
    assert!((1..rounds / 2).contains(&failures), "{failures} failures");
    assert!(bytes > 200 * rounds, "{bytes} bytes");
}

#[test]
fn shell_commands_print_what_influxdb_client_prints() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run(r#"CREATE DATABASE "a.b"; CREATE DATABASE d; CREATE RETENTION POLICY "r p" ON d DURATION INF REPLICATION 1"#);
    let script = r#"use "a.b";
        precision s
        INSERT m,k=a\ b v=1 1
        insert into d."r p" m v=2 2
        USE d
        INSERT INTO "r p" m s="x; y" 3
        INSERT INTO autogen m v=4 4
        use d."r p"
        precision RFC3339
        SELECT * FROM m
        clear rp
        SELECT * FROM m; SELECT * FROM "a.b"..m
        consistency one
        chunked
        chunked
        chunk 5
        clear database
        SHOW MEASUREMENTS"#;
    let output = assert_same_output(&sandbox, &node, &["-execute", script], "");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("1970-01-01T00:00:03Z x; y"), "{text}");
    assert_same_output(&sandbox, &node, &[], "");
}

#[test]
fn script_stops_at_its_first_failure_with_status_1() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    for (line, message) in [
        ("INSERT m v=", "unable to parse"),
        ("USE nope", "Database nope doesn't exist"),
        ("USE d.nope", "POLICY nope doesn't exist"),
        ("format xml", "Unknown format"),
        ("auth", "only at the prompt"),
        ("SELECT * FROM no..m", "database not found"),
    ] {
        let script = format!("USE d\n{line}\nINSERT later v=1\n");
        assert_failure(
            &mut influx(&sandbox, &node, &["-execute", &script]),
            1,
            message,
        );
        assert_failure(
            &mut pipe(&sandbox, influx(&sandbox, &node, &[]), &script),
            1,
            message,
        );
    }
    assert!(node.client().rows("d", "SELECT * FROM later").is_empty());
    let mut command = influx(&sandbox, &node, &["-execute", "SHOW DATABASES"]);
    assert_failure(
        command.stdout(File::create("/dev/full").unwrap()),
        1,
        "No space left",
    );
    let mut command = influx(&sandbox, &node, &["-execute", "exit"]);
    tools::run(&mut command);
    node.stop();
    assert_failure(&mut command, 1, "Failed to connect to http://127.0.0.1:");
}

#[test]
fn script_refuses_to_delete_while_a_policy_is_selected() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE RETENTION POLICY r ON d DURATION INF REPLICATION 1");
    client.write("d", "m v=1 1");
    for statement in [
        "DELETE FROM m",
        "DROP MEASUREMENT m",
        "SHOW SERIES; DROP SERIES FROM m",
    ] {
        let script = format!("USE d.r\n{statement}");
        for mut command in [
            influx(&sandbox, &node, &["-execute", &script]),
            pipe(&sandbox, influx(&sandbox, &node, &[]), &script),
        ] {
            assert_failure(&mut command, 1, "all retention policies");
        }
    }
    assert_eq!(client.rows("d", "SELECT * FROM m").len(), 1);
    let script = "USE d.r\nclear rp\nDELETE FROM m";
    tools::run(&mut influx(&sandbox, &node, &["-execute", script]));
    assert!(client.rows("d", "SELECT * FROM m").is_empty());
}

#[test]
fn advice_for_a_delete_in_the_selected_policy_spares_the_other_policies() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run(
        "CREATE DATABASE d; CREATE RETENTION POLICY \"a year\" ON d DURATION INF REPLICATION 1",
    );
    client.write("d", "m,h=a v=1 1\nm,h=b v=2 2");
    let shell = |statement: &str| {
        let script = format!("USE d.\"a year\"\n{statement}");
        influx(&sandbox, &node, &["-execute", &script])
    };

    for (statement, points_left) in [
        ("DELETE FROM m", 0),
        ("DELETE WHERE time < 2", 1),
        ("DELETE FROM \"a year\".other, /m/ WHERE h = 'a'", 1),
        ("DROP SERIES FROM m WHERE h = 'a'", 1),
        ("DROP MEASUREMENT other; DROP MEASUREMENT m", 0),
    ] {
        client.run("SELECT * INTO d.\"a year\".m FROM d..m GROUP BY *");
        let refusal = assert_failure(&mut shell(statement), 1, "all retention policies");
        tools::run(&mut shell(advice::find(&refusal, "DELETE")));

        let counts = ["\"a year\"", "autogen"]
            .map(|policy| client.rows("d", &format!("SELECT v FROM {policy}.m")).len());
        assert_eq!(counts, [points_left, 2], "{statement}");
    }
}

#[test]
fn standard_input_mixes_shell_commands_and_multiline_statements() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let script = "CREATE DATABASE d\nUSE d\n\n-- a comment\nINSERT m format=1 5\r\nformat csv\n/*\nexit\n*/\n\
                  SELECT\nformat FROM m;\nexit\nDROP DATABASE d";
    let output = tools::run(&mut pipe(&sandbox, influx(&sandbox, &node, &[]), script));
    assert_eq!(output, "Using database d\nname,time,format\nm,5,1\n");
    assert_eq!(node.client().rows("d", "SELECT * FROM m").len(), 1);
}

#[test]
fn flag_without_effect_is_refused_by_name() {
    let sandbox = Sandbox::new();
    for (arguments, message) in [
        ("-type sql", "expected influxql or flux"),
        (
            "-type flux -format csv",
            "-format has no effect with -type flux",
        ),
        ("-node 2", "-node is not supported"),
        ("-pasword=secret", "not defined: -pasword"),
        ("-password a secret", "unexpected arguments"),
        ("-execute", "needs an argument: -execute"),
        ("-ssl=maybe", "flag -ssl"),
        ("-port 70000", "flag -port"),
        ("-host a@b", "flag -host"),
        ("-precision d", "flag -precision"),
        ("-pps 5", "-pps needs -import"),
        ("-unsafeSsl", "-unsafeSsl needs -ssl"),
        (
            "-import -path f -execute x",
            "-execute has no effect with -import",
        ),
    ] {
        // If a case were accepted, it would find no server behind this path.
        let mut command = sandbox.command(&["influx", "-socket", "absent"]);
        let stderr = assert_failure(command.args(arguments.split(' ')), 2, message);
        assert!(!stderr.contains("secret"), "{stderr}");
    }
    let version = tools::run(&mut sandbox.command(&["influx", "--version"]));
    assert!(
        version.starts_with("InfluxDB shell version: 1."),
        "{version}"
    );
}

#[test]
fn credentials_come_from_flags_or_variables_over_tls_or_a_socket() {
    let mut sandbox = Sandbox::new().with("auth", "enabled", "true");
    let tls = SelfSignedCert::new(sandbox.path());
    sandbox.set("server", "tls_enabled", "true");
    sandbox.set("server", "tls_cert_path", &quote_path(&tls.certificate));
    sandbox.set("server", "tls_key_path", &quote_path(&tls.key));
    sandbox.set("server", "unix_socket_enabled", "true");
    sandbox.set(
        "server",
        "unix_socket_path",
        &quote_path(&sandbox.path().join("socket")),
    );
    let node = sandbox.start();
    let run = |flags: &str, statement: &str| {
        let mut command = influx(&sandbox, &node, &["-execute", statement]);
        command.args(flags.split(' '));
        command
    };
    let create_user = "CREATE USER root WITH PASSWORD '-p w' WITH ALL PRIVILEGES";
    assert_failure(&mut run("-ssl", create_user), 1, "certificate");
    tools::run(&mut run("-ssl -unsafeSsl", create_user));
    assert_failure(&mut run("-ssl -unsafeSsl", "SHOW USERS"), 1, "credentials");
    let mut command = run("-ssl -username root", "SHOW USERS");
    command
        .args(["-password", "-p w"])
        .env("SSL_CERT_FILE", &tls.certificate);
    assert!(tools::run(&mut command).contains("root true"));
    let mut command = run("-socket socket", "SHOW USERS");
    command.envs([("INFLUX_USERNAME", "root"), ("INFLUX_PASSWORD", "-p w")]);
    assert!(tools::run(&mut command).contains("root true"));
    assert_failure(command.arg("-password="), 1, "no TTY");
}

#[test]
fn import_prefers_the_database_that_the_file_names() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let export = "# DDL\nCREATE DATABASE a\nCREATE DATABASE b\n# DML\nm v=1 1\n# CONTEXT-DATABASE: b\nm v=2 2\n";
    fs::write(sandbox.path().join("export"), export).unwrap();
    tools::run(
        sandbox
            .command_for("gzip".as_ref(), &["export"])
            .arg("--keep"),
    );
    let flags =
        "-import -path=export.gz -compressed -precision=s -database=a -pps 1000 -consistency all";
    tools::run(influx(&sandbox, &node, &[]).args(flags.split(' ')));
    for (database, value) in [("a", 1), ("b", 2)] {
        let rows = node.client().rows(database, "SELECT * FROM m");
        assert_eq!(json!(rows), json!([[value * 1_000_000_000, value]]));
    }
    fs::write(sandbox.path().join("export"), format!("{export}m v=\n")).unwrap();
    let mut command = influx(
        &sandbox,
        &node,
        &["-import", "-path", "export", "-database", "a"],
    );
    assert_failure(&mut command, 3, "1 line was rejected");
}

#[test]
fn import_runs_statements_without_a_ddl_line_and_still_writes_points() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let import = |text: &str| {
        fs::write(sandbox.path().join("file"), text).unwrap();
        influx(&sandbox, &node, &["-import", "-path=file", "-database=d"])
    };
    let statements = "# setup\nCREATE DATABASE d;\ncreate user reader with password 'a,b=\"c';\n";
    tools::run(&mut import(statements));
    let users = node.client().rows("", "SHOW USERS");
    assert_eq!(json!(users), json!([["reader", false]]));
    tools::run(&mut import("GRANT READ ON d TO reader\ncreate v=1 1\n"));
    assert_eq!(node.client().rows("d", "SELECT v FROM \"create\"").len(), 1);
    assert_failure(&mut import("CREATE DATABSE e\n"), 3, "line 1");
    assert_failure(&mut import("# DML\nDROP DATABASE d\n"), 3, "rejected");
}

#[test]
fn script_with_a_delete_runs_no_line_unless_all_lines_parse() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m,host=a v=1 1\nm,host=b v=2 2");
    let execute = |script| influx(&sandbox, &node, &["-database", "d", "-execute", script]);

    let mut split = execute("INSERT m,host=c v=3 3\nDELETE FROM m\nWHERE host = 'a'");
    assert_failure(&mut split, 1, "Put each statement on one line");
    assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[1, 1], [2, 2]]);

    tools::run(&mut execute(
        "DELETE FROM m WHERE host = 'a'\nexit\nno statement",
    ));
    assert_eq!(node.client().rows("d", "SELECT v FROM m"), [[2, 2]]);
}

#[test]
fn url_variable_names_the_node_of_both_clients_unless_a_flag_does() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let with_variable = |url: &str, arguments: &[&str]| {
        let mut command = sandbox.command_for(&link(&sandbox, "influx"), arguments);
        command.env("HYPERBYTEDB_URL", url);
        command
    };

    tools::run(&mut with_variable(
        node.url(),
        &["-execute", "CREATE DATABASE d"],
    ));
    let listed = tools::run(&mut with_variable(node.url(), &["bucket", "list"]));
    assert!(listed.contains("d/autogen"), "{listed}");

    let statement = ["-execute", "SHOW DATABASES"];
    assert_failure(
        &mut with_variable("http://", &statement),
        1,
        "HYPERBYTEDB_URL",
    );
    let mut encrypted = with_variable(node.url(), &["-ssl", "-execute", "SHOW DATABASES"]);
    assert_failure(&mut encrypted, 1, &format!("https://{}", node.address()));
    tools::run(influx(&sandbox, &node, &statement).env("HYPERBYTEDB_URL", "http://"));
}
