//! `hyperbytedb sql`.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output};

use process_tests::{Node, Sandbox, tools, wait};
use serde_json::{Value, json};

use crate::prompt::Terminal;

const ALL_POINTS: &str = "SELECT time, host, n FROM m ORDER BY time";

fn start_with_points(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let points = "m,host=a n=9223372036854775807i 1700000000123456789\n\
                  m,host=b v=1.5 1700000001000000001";
    node.client().write("d", points);
    node
}

fn sql(sandbox: &Sandbox, url: &str, arguments: &[&str]) -> Command {
    sandbox.command(&[&["sql", "--url", url], arguments].concat())
}

fn with_script(sandbox: &Sandbox, mut command: Command, script: &str) -> Output {
    let path = sandbox.path().join("script.sql");
    fs::write(&path, script).unwrap();
    command.stdin(File::open(path).unwrap()).output().unwrap()
}

#[track_caller]
fn assert_failure(output: &Output, status: i32, message: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(status), "{stderr}");
    assert!(stderr.contains(message), "{stderr}");
}

#[test]
fn every_format_keeps_all_digits() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let command = |format: &str, statement: &str| {
        let arguments = ["--db", "d", "--format", format, statement];
        sql(&sandbox, node.url(), &arguments)
    };
    let text = |format: &str| tools::run(&mut command(format, ALL_POINTS));
    assert_eq!(
        text("table"),
        "time                            host  n\n\
         2023-11-14T22:13:20.123456789Z  a     9223372036854775807\n\
         2023-11-14T22:13:21.000000001Z  b     -\n\n"
    );
    let csv = text("csv");
    assert!(csv.contains("789Z\",\"a\",9223372036854775807\n"), "{csv}");
    let mut without_format = sql(&sandbox, node.url(), &["--db", "d", ALL_POINTS]);
    assert_eq!(tools::run(&mut without_format), csv);
    let first = json!({ "time": "2023-11-14T22:13:20.123456789Z", "host": "a", "n": i64::MAX });
    let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    assert_eq!(parse(&text("json"))["data"][0], first);
    assert_eq!(parse(text("jsonl").lines().next().unwrap()), first);

    let parquet = command("parquet", ALL_POINTS).output().unwrap();
    assert!(parquet.status.success());
    assert!(parquet.stdout.starts_with(b"PAR1") && parquet.stdout.ends_with(b"PAR1"));
    let arrow = command("arrow", ALL_POINTS).output().unwrap();
    let end_of_stream = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];
    assert!(arrow.status.success() && arrow.stdout.ends_with(&end_of_stream));

    let tuple = tools::run(&mut command("table", "SELECT (1, 2) AS t, 3 AS n"));
    assert_eq!(tuple, "t      n\n(1,2)  3\n\n");
    let numbers = "SELECT number FROM numbers(300000)";
    let table = tools::run(&mut command("table", numbers));
    let rows = table.lines().filter_map(|line| line.parse::<u32>().ok());
    assert!(rows.eq(0..300_000));
}

#[test]
fn parameters_arrive_as_plain_text_or_array() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let text = "C:\\new\t'x'\n&=";
    let mut command = sql(&sandbox, node.url(), &["--format", "jsonl"]);
    command.arg("SELECT {s:String} AS s, {a:Array(String)} AS a, {n:UInt64} AS n");
    command.args(["--param", &format!("s={text}")]);
    command.args(["--param", r"a=['a','it\'s']"]);
    command.args(["--param", "n=18446744073709551615"]);
    let row: Value = serde_json::from_str(&tools::run(&mut command)).unwrap();
    assert_eq!(row, json!({ "s": text, "a": ["a", "it's"], "n": u64::MAX }));
    let unused = command.args(["--param", "other=1"]).output().unwrap();
    assert_failure(&unused, 2, "--param other has no effect");
}

#[test]
fn script_runs_until_its_first_error() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let run = |arguments: &[&str], script: &str| {
        with_script(&sandbox, sql(&sandbox, node.url(), arguments), script)
    };
    let output = run(&[], "USE d\nSELECT count() AS n\nFROM m; SELECT ';' AS s");
    assert_eq!(output.stdout, b"\"n\"\n2\n\"s\"\n\";\"\n");
    assert!(output.status.success());
    let output = run(&[], "SELECT 1 AS n;\n\nSELECT nope;\nSELECT 2;");
    assert_eq!(output.stdout, b"\"n\"\n1\n");
    assert_failure(&output, 1, "begins on line 3");
    assert_failure(&run(&[], "USE nope;"), 1, "404");
    let output = run(&["--format", "parquet"], "SELECT 1; SELECT 2;");
    assert_failure(&output, 1, "only one result");
}

#[test]
fn invalid_statement_fails_with_its_position() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let run = |statement: &str| sql(&sandbox, node.url(), &[statement]).output().unwrap();
    assert_failure(&run("SELECT 1,\n  'open"), 1, "line 2, column 3");
    assert_failure(&run("SELECT 1\nFROM m WHERE WHERE 1 2"), 1, "line 2");
    assert_failure(&run("SELECT 1 FORMAT JSON"), 1, "--format");
}

#[test]
fn response_without_final_chunk_is_reported_as_incomplete() {
    let sandbox = Sandbox::new();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = std::thread::spawn(move || {
        let mut reader = BufReader::new(listener.accept().unwrap().0);
        let mut length = 0;
        for line in reader.by_ref().lines().map(Result::unwrap) {
            match line.strip_prefix("content-length: ") {
                Some(value) => length = value.parse().unwrap(),
                None if line.is_empty() => break,
                None => {}
            }
        }
        // Closing a socket with unread data would reset the connection.
        reader.read_exact(&mut vec![0; length]).unwrap();
        let response = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nn\n1\n\r\n";
        reader.get_mut().write_all(response).unwrap();
    });
    let output = sql(&sandbox, &address, &["SELECT 1"]).output().unwrap();
    assert_failure(&output, 1, "the result is incomplete");
    server.join().unwrap();
}

fn open_terminal(sandbox: &Sandbox, node: &Node, arguments: &[&str]) -> Terminal {
    Terminal::open(
        sandbox,
        &[&["sql", "--url", node.url()], arguments].concat(),
    )
}

#[test]
fn prompt_survives_errors_and_keeps_a_private_history() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let mut terminal = open_terminal(&sandbox, &node, &[]);
    terminal.expect(&["sql> "]);
    terminal.press("USE nope\r", &["404", "sql> "]);
    terminal.press("USE d\r", &["d> "]);
    terminal.press("SELECT abandoned\r", &["-> "]);
    terminal.press("\x03", &["d> "]);
    terminal.press("SELECT char(27, 99) AS s;\r", &["\\u{1b}c", "d> "]);
    terminal.press("SELECT max(n)\r", &["-> "]);
    terminal.press("FROM m;\r", &["9223372036854775807", "d> "]);
    terminal.press("exit\r", &[]);
    assert_eq!(terminal.exit_code(), Some(0));

    let history = sandbox.path().join("state/hyperbytedb/sql_history");
    let mode = fs::metadata(&history).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let mut terminal = open_terminal(&sandbox, &node, &["--db", "d"]);
    terminal.expect(&["d> "]);
    let arrow_up = "\x1b[A";
    terminal.press(arrow_up, &["FROM m;"]);
    terminal.press("\r", &["9223372036854775807", "d> "]);
    terminal.press("\x04", &[]);
    assert_eq!(terminal.exit_code(), Some(0));
}

#[test]
fn ctrl_c_at_the_prompt_cancels_the_statement_on_the_node() {
    let sandbox = Sandbox::new();
    let node = start_with_points(&sandbox);
    let is_running = || {
        let queries = node.client().query("d", "SHOW QUERIES");
        queries.to_string().contains("cityHash64")
    };
    let mut terminal = open_terminal(&sandbox, &node, &["--db", "d"]);
    terminal.expect(&["d> "]);
    let endless = "SELECT sum(cityHash64(number)) FROM numbers(1000000000000000);\r";
    // The second round shows that the line editor leaves the signal handler in place.
    for _ in 0..2 {
        terminal.press(endless, &[]);
        wait::until("the statement runs", || is_running().then_some(()));
        terminal.press("\x03", &["cancelled", "d> "]);
        wait::until("the statement ends", || (!is_running()).then_some(()));
    }
    terminal.press("SELECT 111 * 111;\r", &["12321", "d> "]);
}

#[test]
fn binary_format_is_refused_on_a_terminal() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let mut terminal = open_terminal(&sandbox, &node, &["--format", "parquet", "SELECT 1"]);
    terminal.expect(&["redirect the output"]);
    assert_eq!(terminal.exit_code(), Some(2));
}
