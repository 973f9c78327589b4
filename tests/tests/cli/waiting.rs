//! Commands that wait for their node say why.

use std::fs;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU32, Ordering};

use process_tests::http_faults::HttpFaultProxy;
use process_tests::{Sandbox, tools, wait};

#[test]
fn write_says_once_why_it_waits_for_a_node_that_does_not_respond() {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path().join("points"), "m v=1 1").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = listener.local_addr().unwrap().to_string();
    let log = sandbox.path().join("output");
    let mut command = sandbox.command(&["write", "--db=d", "points", "--url", &url]);
    let _write = tools::start(&mut command, &log);

    // The command waits for each answer, so its output is complete until the connection is dropped.
    let notices_before_attempt = [(); 4].map(|()| {
        let _connection = wait::until("the next attempt", || listener.accept().ok());
        let output = fs::read_to_string(&log).unwrap();
        output.matches("does not respond").count()
    });

    assert_eq!(notices_before_attempt, [0, 0, 1, 1]);
}

#[test]
fn csv_import_says_why_the_node_delays_its_check_of_the_tags() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    fs::write(
        sandbox.path().join("m.csv"),
        "time,v\n2024-01-01T00:00:00Z,1\n",
    )
    .unwrap();
    // These are the query for the tags, and the empty write that waits for the node.
    let requests = AtomicU32::new(0);
    let refuse_two = move |_: &str, _: &[u8]| {
        let is_starting = requests.fetch_add(1, Ordering::Relaxed) < 2;
        is_starting.then_some(("503 Service Unavailable", "the node is starting"))
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(refuse_two));

    let arguments = ["import", "m.csv", "--db=d", "--url", &proxy.url()];
    let output = tools::run(&mut sandbox.command(&arguments));

    assert!(
        output.contains("retrying: the node is starting"),
        "{output}"
    );
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
}

#[test]
fn import_reports_a_503_without_a_body_once() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    fs::write(sandbox.path().join("points"), "m v=1 1").unwrap();
    let writes = AtomicU32::new(0);
    let refuse_two_writes = move |head: &str, _: &[u8]| {
        let is_refused = head.contains("/write") && writes.fetch_add(1, Ordering::Relaxed) < 2;
        is_refused.then_some(("503 Service Unavailable", ""))
    };
    let proxy = HttpFaultProxy::with_interceptor(node.address(), 0, Box::new(refuse_two_writes));

    let arguments = ["import", "points", "--db=d", "--url", &proxy.url()];
    let output = tools::run(&mut sandbox.command(&arguments));

    let notices = output.matches("retrying: 503 Service Unavailable");
    assert_eq!(notices.count(), 1, "{output}");
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
}
