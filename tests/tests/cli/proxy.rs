//! Long commands outlast the errors of a reverse proxy, and a request that is not safe to repeat is sent only once.

use std::collections::HashSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::{InfluxDb, Node, Sandbox, tools};
use tempfile::TempDir;

use crate::influx::assert_failure;

const POINTS: usize = 1000;
const MAX_BODY_BYTES: usize = 4000;
const TOO_LARGE: (&str, &str) = ("413 Payload Too Large", "<html>\n<h1>413</h1>\n</html>");

#[derive(Debug, Clone, Copy)]
enum ProxyFault {
    /// Answers the first request of each kind with this status, and does not pass it on.
    Refuse(&'static str),
    /// Passes the first request of each kind on, and answers it with this status.
    LoseResponse(&'static str),
    LimitBodies,
}

const FAULTS: [ProxyFault; 6] = [
    ProxyFault::Refuse("429 Too Many Requests"),
    ProxyFault::Refuse("502 Bad Gateway"),
    ProxyFault::Refuse("503 Service Unavailable"),
    ProxyFault::Refuse("521 Web Server Is Down"),
    ProxyFault::LoseResponse("504 Gateway Timeout"),
    ProxyFault::LimitBodies,
];

/// Each command, with the database whose points are then checked. They run in this order, each on what the earlier ones
/// have left.
const COMMANDS: [(&str, &str); 8] = [
    ("migrate finish --from influxdb --db old", "old"),
    ("import points.lp", "d"),
    ("backup --to backups", "d"),
    ("repair --from backups", "d"),
    ("restore --from backups --db d --as copy", "copy"),
    ("restore --merge --from backups --db d --apply", "d"),
    ("export --db d --out export.lp", "d"),
    ("correct --db copy --apply undo", "copy"),
];

/// The values compress badly, so that even their data file is larger than the proxy's limit.
fn value(n: usize) -> f64 {
    (n.pow(5) % 1_000_000_000_039) as f64
}

fn lines() -> String {
    (0..POINTS)
        .map(|n| format!("m,id={} v={} {n}\n", n % 4, value(n)))
        .collect()
}

/// Returns the proxy, and the number of requests that it has failed.
fn start_proxy(node: &Node, fault: ProxyFault) -> (HttpFaultProxy, Arc<AtomicUsize>) {
    let address = node.address().to_string();
    let kinds = Mutex::new(HashSet::new());
    let failures = Arc::new(AtomicUsize::new(0));
    let counter = failures.clone();
    let intercept = move |head: &str, body: &[u8]| {
        let is_first = kinds.lock().unwrap().insert(request_kind(head, body));
        let answer = match fault {
            ProxyFault::Refuse(status) if is_first => (status, ""),
            ProxyFault::LoseResponse(status) if is_first => {
                pass_on(&address, head, body);
                (status, "")
            }
            ProxyFault::LimitBodies if body.len() > MAX_BODY_BYTES => TOO_LARGE,
            _ => return None,
        };
        counter.fetch_add(1, Ordering::SeqCst);
        Some(answer)
    };

    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(intercept));
    (proxy, failures)
}

/// Sends a request to the node, and waits until its response begins.
fn pass_on(address: &str, head: &str, body: &[u8]) {
    let mut upstream = TcpStream::connect(address).unwrap();
    upstream
        .write_all(&[head.as_bytes(), body].concat())
        .unwrap();
    upstream.read_exact(&mut [0]).unwrap();
}

/// The method, the path and the first parameter of a request, and whether it has a body.
fn request_kind(head: &str, body: &[u8]) -> (String, bool) {
    let line = head.lines().next().unwrap();
    let kind = line.split('&').next().unwrap();
    (kind.to_string(), body.is_empty())
}

fn sum(node: &Node, database: &str) -> f64 {
    let rows = node
        .client()
        .rows(database, "SELECT count(v), sum(v) FROM m");
    assert_eq!(rows[0][1], POINTS);
    rows[0][2].as_f64().unwrap()
}

fn run_all_commands(influxdb: &TempDir, fault: ProxyFault) {
    let sandbox = Sandbox::new().with("compaction", "enabled", "false");
    let mut node = sandbox.start();
    std::os::unix::fs::symlink(influxdb.path(), sandbox.path().join("influxdb")).unwrap();
    let export = format!(
        "# DDL\nCREATE DATABASE d\n# DML\n# CONTEXT-DATABASE:d\n{}",
        lines()
    );
    fs::write(sandbox.path().join("points.lp"), export).unwrap();
    let mut expected_sum: f64 = (0..POINTS).map(value).sum();

    for (line, database) in COMMANDS {
        let mut command = sandbox.command(&line.split(' ').collect::<Vec<_>>());
        if line.starts_with("repair") {
            node.stop();
            for file in sandbox.data_files(".parquet") {
                fs::write(file, "damaged").unwrap();
            }
            node = sandbox.start();
        } else if line.contains("--merge") {
            let _deleted = node.client().query("d", "DELETE FROM m WHERE id = '1'");
        } else if line.starts_with("correct") {
            command.arg("UPDATE m SET v = v + 1");
            expected_sum += POINTS as f64;
        }

        let (proxy, failures) = start_proxy(&node, fault);
        tools::run(command.args(["--url", &proxy.url()]));

        assert_eq!(sum(&node, database), expected_sum, "{line}: {fault:?}");
        let only_reads = line.starts_with("backup") || line.starts_with("export");
        let is_spared = only_reads && matches!(fault, ProxyFault::LimitBodies);
        assert!(
            is_spared || failures.load(Ordering::SeqCst) > 0,
            "{line}: {fault:?}"
        );
    }

    let export = fs::read_to_string(sandbox.path().join("export.lp")).unwrap();
    assert_eq!(export.matches("m,id=").count(), POINTS);
}

#[test]
fn each_long_command_outlasts_each_error_of_a_proxy() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE old");
    influxdb.client().write("old", &lines());
    let files = &influxdb.stop();

    thread::scope(|scope| {
        for fault in FAULTS {
            scope.spawn(move || run_all_commands(files, fault));
        }
    });
}

#[test]
fn import_keeps_the_smaller_size_and_names_the_proxy_for_a_line_that_is_still_too_large() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    let long_line = format!("text s=\"{}\" 1\n", "x".repeat(MAX_BODY_BYTES));
    fs::write(
        sandbox.path().join("points"),
        lines().repeat(30) + &long_line,
    )
    .unwrap();
    let (proxy, failures) = start_proxy(&node, ProxyFault::LimitBodies);

    let mut import = sandbox.command(&[
        "import",
        "points",
        "--db=d",
        "--workers=1",
        "--url",
        &proxy.url(),
    ]);
    assert_failure(&mut import, 3, "client_max_body_size");

    assert!(sum(&node, "d") > 0.0);
    // Halving each batch anew would take about two hundred refusals.
    assert!(failures.load(Ordering::SeqCst) < 20, "{failures:?}");
}

#[test]
fn backup_whose_start_is_repeated_takes_only_one_of_the_four_places() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let address = node.address().to_string();
    let starts = AtomicUsize::new(0);
    let lose_four_starts = move |head: &str, body: &[u8]| {
        let is_lost = head.starts_with("POST") && starts.fetch_add(1, Ordering::SeqCst) < 4;
        is_lost.then(|| {
            pass_on(&address, head, body);
            ("504 Gateway Timeout", "")
        })
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(lose_four_starts));

    let output =
        tools::run(&mut sandbox.command(&["backup", "--to=backups", "--url", &proxy.url()]));

    assert!(!output.contains("already in progress"), "{output}");
}

#[test]
fn request_for_a_token_is_not_repeated_if_its_outcome_is_unknown() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client()
        .run("CREATE USER boss WITH PASSWORD 'x' WITH ALL PRIVILEGES");
    let create = |fault| {
        let (proxy, _) = start_proxy(&node, fault);
        let arguments = ["token", "create", "--operator", "--url", &proxy.url()];
        let output = sandbox.command(&arguments).output().unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let token_count = || {
        let list = ["token", "list", "--json", "--url", node.url()];
        tools::run(&mut sandbox.command(&list))
            .matches("\"permissions\"")
            .count()
    };

    let (status, message) = create(ProxyFault::LoseResponse("502 Bad Gateway"));
    assert_eq!((status, token_count()), (Some(1), 1), "{message}");
    assert!(
        message.contains("unknown whether the request has taken effect"),
        "{message}"
    );

    let (status, message) = create(ProxyFault::Refuse("429 Too Many Requests"));
    assert_eq!((status, token_count()), (Some(0), 2), "{message}");
}
