//! What clients get from a node that takes long to load its data.

use std::fs::{self, File};

use process_tests::node::kill_and_reap;
use process_tests::raw::RawConnection;
use process_tests::{Client, Sandbox, environment, tools, wait};

#[test]
fn starting_node_holds_requests_then_refuses_them_with_its_progress_and_serves_held_ones() {
    let address = tools::free_address();
    let sandbox = Sandbox::new().with("server", "port", address.rsplit(':').next().unwrap());
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.stop();

    // The start reads the logs of the WAL, and hangs at a pipe until somebody opens its other end.
    let pipe = sandbox.wal_dir().join("999999.log");
    tools::run(environment::command("mkfifo").arg(&pipe));
    let mut process = sandbox.spawn();
    let mut held = wait::until("the port is open", || RawConnection::connect(&address).ok());

    let client = Client::new(&format!("http://{address}"));
    let replies = std::thread::scope(|scope| {
        let client = &client;
        ["/ping", "/health", "/api/v2/orgs"]
            .map(|path| scope.spawn(move || client.send("GET", path, &[], ())))
            .map(|request| request.join().unwrap())
    });
    let sent = held.send_request("POST", "/write?db=d", "m v=1 1");
    let moved = sandbox.path().join("pipe");
    fs::rename(&pipe, &moved).unwrap();
    drop(File::create(&moved).unwrap());
    let held_reply = sent.and_then(|()| held.read_reply());
    kill_and_reap(&mut process);

    let [ping, health, v2] = replies.map(Result::unwrap);
    for reply in [&ping, &health, &v2] {
        assert_eq!(reply.status, 503);
        assert_eq!(reply.header("retry-after"), "1");
        assert!(reply.header("x-influxdb-version").starts_with("1."));
        assert!(
            reply.text().contains("starting (opening the WAL"),
            "{}",
            reply.text()
        );
    }
    assert_eq!(health.json()["status"], "fail");
    assert_eq!(v2.json()["code"], "unavailable");
    assert_eq!(held_reply.unwrap().status, 204);
}
