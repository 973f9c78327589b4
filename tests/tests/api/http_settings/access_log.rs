//! The access log.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};

use process_tests::client::url_encode;
use process_tests::node::quote_path;
use process_tests::raw::RawConnection;
use process_tests::{Client, InfluxDb, Sandbox, environment, tools, wait};

fn logging_to(sandbox: Sandbox, path: &Path) -> Sandbox {
    sandbox.with("logging", "access_log", "true").with(
        "logging",
        "access_log_path",
        &quote_path(path),
    )
}

fn sandbox_with_log() -> (Sandbox, PathBuf) {
    let sandbox = Sandbox::new();
    let path = sandbox.path().join("access.log");
    (logging_to(sandbox, &path), path)
}

fn wait_for_line(path: &Path, needle: &str) -> String {
    wait::until(needle, || {
        let log = fs::read_to_string(path).ok()?;
        let mut lines = log.split_inclusive('\n');
        let line = lines.find(|line| line.contains(needle) && line.ends_with('\n'))?;
        Some(line.trim_end().to_string())
    })
}

/// Removes the duration of a line, and keeps only the shape of its time.
fn without_times(line: &str) -> String {
    let (line, microseconds) = line.rsplit_once(' ').unwrap();
    microseconds.parse::<u64>().unwrap();
    let (before, rest) = line.split_once('[').unwrap();
    let (time, after) = rest.split_once(']').unwrap();
    let shape = time.replace(|c: char| c.is_ascii_digit(), "0");
    let shape = shape.replace(|c: char| c.is_ascii_alphabetic(), "a");
    format!("{before}[{shape}]{after}")
}

#[test]
fn lines_equal_those_of_influxdb() {
    let (sandbox, ours) = sandbox_with_log();
    let theirs = sandbox.path().join("influxdb-access.log");
    let influxdb = InfluxDb::start_with(&[
        ("INFLUXDB_HTTP_LOG_ENABLED", "true"),
        ("INFLUXDB_HTTP_ACCESS_LOG_PATH", theirs.to_str().unwrap()),
    ]);
    let node = sandbox.start();
    // InfluxDB sorts the parameters of some requests, so these are sorted already.
    let requests = [
        ("GET", "/ping", ("Referer", node.url())),
        ("POST", "/query?q=CREATE+DATABASE+db", ("Accept", "*/*")),
        ("GET", "/query?p=secret&q=SHOW+DATABASES&u=me", ("A", "b")),
        ("GET", "/query", ("Authorization", "Basic dTpw")),
        ("POST", "/write?db=db", ("X-Forwarded-For", "192.0.2.1")),
        ("POST", "/write?db=missing", ("User-Agent", "a b/1.0")),
        (
            "POST",
            "/query?q=CREATE+USER+a+WITH+PASSWORD+%27secret%27+WITH+ALL+PRIVILEGES",
            ("A", "b"),
        ),
    ];
    for (number, (method, target, header)) in requests.into_iter().enumerate() {
        let id = format!("request-{number}");
        let [our_line, their_line] =
            [(node.client(), &ours), (influxdb.client(), &theirs)].map(|(client, log)| {
                let headers = [header, ("Request-Id", &id), ("Accept-Encoding", "identity")];
                client.send(method, target, &headers, ()).unwrap();
                without_times(&wait_for_line(log, &id))
            });
        assert_eq!(our_line, their_line);
    }
}

#[test]
fn passwords_are_never_logged() {
    let (sandbox, path) = sandbox_with_log();
    let sandbox = sandbox.with("sql", "clickhouse_bind_address", "\"127.0.0.1:0\"");
    let node = sandbox.start();
    let mut targets = Vec::from(
        [
            "CREATE USER a WITH PASSWORD 'two hunter2'",
            "create user a with -- comment\n password 'hunter2'",
            "SHOW USERS; SET PASSWORD FOR \"a=b\" = 'it\\'s hunter2'",
            "CREATE USER a PASSWORD 'hunter2'",
            "CREATE USER a WITH PASWORD 'hunter2'",
            "CREATE USR a WITH PASSWD \"hunter2\"",
            "CREATE USER a 'hunter2' WITH PASSWORD",
            "SET PSSWORD FOR é = 'hunter2",
            "CREATE USER a WITH PASSWORD = hunter2",
            "CREATE SUBSCRIPTION s ON d.r DESTINATIONS ALL 'http://a:hunter2@127.0.0.1:1/?p=hunter2'",
        ]
        .map(|statement| format!("/query?q={}", url_encode(statement))),
    );
    let bound = url_encode(r#"{"x":"hunter2"}"#);
    targets.push(format!("/query?params={bound}"));
    targets.push("/nowhere?p=&%70=hunter2&P=hunter2&p=hunter2".to_string());
    for query in [
        "u=ad;p=hunter2",
        "u=ad;%70=a;hunter2&p=x",
        "p=a;hunter2;q=hunter2",
        "q=SHOW+DATABASES;u=ad;p=hunter2",
        "db=d;q=CREATE+USER+a+WITH+PASSWORD+%27a;hunter2%27",
    ] {
        targets.push(format!("/query?{query}"));
    }
    let headers = [
        ("Authorization", "Bearer a:hunter2"),
        ("Referer", "http://127.0.0.1/query?u=a&p=hunter2"),
    ];
    for target in &targets {
        node.client().send("POST", target, &headers, ()).unwrap();
    }
    let ping = super::clickhouse_client(&sandbox).get("/ping?user=me&password=hunter2");
    assert_eq!(ping.status, 200);
    // The HTTP library cannot hold a query string this long, so it takes another path.
    let long = format!("/ping?a={}&p=hunter2", "x".repeat(70_000));
    let mut connection = RawConnection::connect(node.address()).unwrap();
    connection.request("GET", &long, "").unwrap();
    node.stop();
    let log = fs::read_to_string(path).unwrap();
    assert!(!log.contains("hunter2"), "{log}");
    let redacted = log.lines().filter(|line| line.contains("REDACTED"));
    assert_eq!(redacted.count(), targets.len() + 2);
    assert!(log.contains("127.0.0.1 - me ["));
}

#[test]
fn client_cannot_forge_fields_or_lines() {
    let (sandbox, path) = sandbox_with_log();
    let node = sandbox.start();
    let mut connection = RawConnection::connect(node.address()).unwrap();
    let request = b"GET /ping?u=a+b%0A%1B%22 HTTP/1.1\r\nHost: localhost\r\nRequest-Id: my id\r\n\
        User-Agent: \" \\\t\xc2\x9b\r\nX-Forwarded-For: x y, z\r\n\r\nno request\r\n\r\n";
    connection.send(request).unwrap();
    assert_eq!(
        without_times(&wait_for_line(&path, "/ping")),
        r#"x\x20y,z,127.0.0.1 - a\x20b\x0A\x1B\x22 [00/aaa/0000:00:00:00 +0000] "GET /ping?u=a+b%0A%1B%22 HTTP/1.1" 204 0 "-" "\x22 \x5C\x09\xC2\x9B" my\x20id"#
    );
    wait_for_line(&path, "] \"-\" 400 ");
}

#[test]
fn filters_select_the_lines_that_are_appended() {
    let (sandbox, path) = sandbox_with_log();
    let filters = r#"["20X", "404"]"#;
    let sandbox = sandbox.with("logging", "access_log_writes", "false").with(
        "logging",
        "access_log_status_filters",
        filters,
    );
    fs::write(&path, "an older line\n").unwrap();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "m v=1");
    assert_eq!(client.try_write("missing", "m v=1").unwrap().status, 404);
    assert_eq!(client.get("/query?invalid").status, 400);
    assert_eq!(client.get("/nowhere").status, 404);
    node.stop();
    let log = fs::read_to_string(path).unwrap();
    assert!(log.starts_with("an older line\n"));
    assert!(
        log.contains("DATABASE") && log.contains("/nowhere"),
        "{log}"
    );
    assert!(!log.contains("/write") && !log.contains("invalid"), "{log}");
}

#[test]
fn log_is_off_by_default_and_goes_to_standard_error_without_a_path() {
    for is_on in [false, true] {
        let mut sandbox = Sandbox::new();
        if is_on {
            sandbox.set("logging", "access_log", "true");
        }
        sandbox.start().stop();
        assert_eq!(sandbox.log().contains("\n[httpd] 127.0.0.1 - - ["), is_on);
    }
}

#[test]
fn path_that_cannot_be_opened_prevents_the_start() {
    let sandbox = Sandbox::new();
    let path = sandbox.path().join("missing/access.log");
    let exit = logging_to(sandbox, &path).run_until_exit();
    assert!(!exit.status.success());
    let message = format!("logging.access_log_path: cannot open {}", path.display());
    assert!(exit.output.contains(&message), "{}", exit.output);
}

/// Waits until both the process log and the metric report lost lines.
fn wait_for_loss(sandbox: &Sandbox, client: &Client, cause: &str) {
    wait::until("a report of lost lines", || {
        let metrics = client.get("/metrics").text();
        let name = "hyperbytedb_http_access_log_dropped_lines_total ";
        let count = metrics.lines().find_map(|line| line.strip_prefix(name))?;
        (count != "0" && sandbox.log().contains(cause)).then_some(())
    });
}

#[test]
fn full_disk_loses_lines_loudly_and_fails_no_request() {
    let sandbox = logging_to(Sandbox::new(), Path::new("/dev/full"));
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    node.client().write("db", "m v=1");
    wait_for_loss(&sandbox, node.client(), "No space left");
}

#[test]
fn stuck_disk_loses_lines_loudly_and_stalls_neither_requests_nor_shutdown() {
    let (sandbox, path) = sandbox_with_log();
    tools::run(environment::command("mkfifo").arg(&path));
    let unread = OpenOptions::new().read(true).write(true).open(&path);
    let _unread = unread.unwrap();
    let node = sandbox.start();
    let agent = "x".repeat(50_000);
    // More than the pipe, the batch being written and the buffer can hold together.
    for _ in 0..200 {
        let headers = [("User-Agent", agent.as_str())];
        let reply = node.client().send("GET", "/ping", &headers, ());
        assert_eq!(reply.unwrap().status, 204);
    }
    wait_for_loss(&sandbox, node.client(), "too slow");
    node.stop();
}
