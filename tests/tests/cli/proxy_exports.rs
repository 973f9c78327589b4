//! Exports that meet a corrupt file or an outage behind a reverse proxy.

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Arc, Mutex};
use std::thread;

use process_tests::http_faults::HttpFaultProxy;
use process_tests::tools::ChildGuard;
use process_tests::{Node, Sandbox, environment, tools, wait};

use crate::influx::assert_failure;

const MEASUREMENTS: [&str; 3] = ["attic", "cellar", "porch"];

fn start_with_three_measurements(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    for name in MEASUREMENTS {
        node.client().write("d", &format!("{name} v=1 1"));
    }
    node.client().flush();
    node
}

/// Starts an nginx with nothing but `proxy_pass`, which speaks HTTP/1.0 and buffers. It listens on the socket `proxy`.
fn start_plain_nginx(sandbox: &Sandbox, node: &Node) -> ChildGuard {
    let socket = sandbox.path().join("proxy");
    // Only root may write to the default directories. Without `user`, root would give these to somebody else.
    let paths = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"]
        .map(|kind| format!("{kind}_temp_path {kind}_files;\n"))
        .concat();
    let config = format!(
        "daemon off; master_process off; user root; pid nginx.pid; events {{}}\n\
         http {{ access_log off; {paths} server {{ listen unix:{}; location / {{ proxy_pass {}; }} }} }}",
        socket.display(),
        node.url()
    );
    fs::write(sandbox.path().join("nginx.conf"), config).unwrap();

    let nginx = tools::start(
        environment::command(tools::find_program("nginx", "nginx-light"))
            .args(["-e", "stderr", "-c", "nginx.conf", "-p"])
            .arg(sandbox.path()),
        &sandbox.path().join("nginx.log"),
    );
    wait::until("nginx listens", || socket.exists().then_some(()));
    nginx
}

#[test]
fn export_behind_a_plain_nginx_names_a_corrupt_file_and_goes_on_with_the_other_measurements() {
    let sandbox = Sandbox::new();
    start_with_three_measurements(&sandbox).stop();
    let corrupt_file = sandbox
        .data_files(".parquet")
        .into_iter()
        .find(|path| path.iter().any(|part| part == "cellar"))
        .unwrap();
    let mut bytes = fs::read(&corrupt_file).unwrap();
    bytes[4..60].fill(0);
    fs::write(&corrupt_file, bytes).unwrap();
    let file_name = corrupt_file.file_name().unwrap().to_str().unwrap();

    let node = sandbox.start();
    let _nginx = start_plain_nginx(&sandbox, &node);
    let export = |options: &[&str]| {
        sandbox.command(&[&["export", "--db=d", "--unix-socket=proxy"], options].concat())
    };

    assert_failure(&mut export(&["--parquet", "--to=copy"]), 3, file_name);
    let is_exported = MEASUREMENTS.map(|name| {
        let key = format!("copy/db=d/rp=autogen/measurement={name}/date=1970-01-01/points.parquet");
        sandbox.path().join(key).exists()
    });
    assert_eq!(is_exported, [true, false, true]);

    let message = assert_failure(&mut export(&["--iceberg", "--to=tables"]), 3, file_name);
    assert!(
        message.contains("1 table could not be exported"),
        "{message}"
    );

    assert_failure(&mut export(&["--out=d.lp"]), 1, file_name);
    assert!(!sandbox.path().join("d.lp").exists());
}

/// Runs an export whose requests for points all get 502, and returns how many different ones it has made.
fn count_refused_requests(sandbox: &Sandbox, node: &Node, kind: &str, format: &str) -> usize {
    let refused = Arc::new(Mutex::new(BTreeSet::new()));
    let record = refused.clone();
    let parameter = format!("format={format}&");
    let refuse_points = move |head: &str, _: &[u8]| {
        head.contains(&parameter).then(|| {
            record.lock().unwrap().insert(head.to_string());
            ("502 Bad Gateway", "")
        })
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(refuse_points));

    let mut export = sandbox.command(&["export", "--db=d", kind, "--to", format]);
    assert_failure(export.args(["--url", &proxy.url()]), 1, "stays unavailable");

    refused.lock().unwrap().len()
}

/// Each export waits for a minute, so they run at the same time.
#[test]
fn export_whose_request_has_spent_its_attempts_asks_for_no_further_day_or_table() {
    let sandbox = &Sandbox::new();
    let node = &start_with_three_measurements(sandbox);

    thread::scope(|scope| {
        for (kind, format) in [("--parquet", "parquet"), ("--iceberg", "iceberg_rows")] {
            scope.spawn(move || {
                let count = count_refused_requests(sandbox, node, kind, format);
                assert_eq!(count, 1, "{kind}");
            });
        }
    });
}
