//! Nodes without `server.bind_address`, which listen at `cluster.cluster_addr` for their peers only.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};

use process_tests::cluster::ClusterNode;
use process_tests::network::Network;
use process_tests::node::kill_and_reap;
use process_tests::raw::{RawConnection, RawReply};
use process_tests::{Client, Cluster, environment, tools, wait};

use crate::assert_mentions;

const REPLICATED: &str = "X-Hyperbytedb-Replicated: true\r\n";

/// Nodes that need their peer ports, and the ports that the test must hold; see [`crate::move_off_main_address`].
fn cluster_with_peer_ports(count: usize) -> (Cluster, Vec<TcpListener>) {
    let mut cluster = Cluster::new(count).with_elections();
    let mut held_ports = Vec::new();
    for node in &mut cluster.nodes {
        held_ports.push(crate::move_off_main_address(node));
        node.sandbox.unset("server", "bind_address");
    }
    cluster.set_peers(&(0..count).collect::<Vec<_>>());
    (cluster, held_ports)
}

fn wait_for_log(node: &ClusterNode, words: &str) {
    wait::until(words, || node.sandbox.log().contains(words).then_some(()));
}

fn request(address: &str, line: &str, headers: &str) -> RawReply {
    let mut connection = RawConnection::connect(address).unwrap();
    let text =
        format!("{line} HTTP/1.1\r\nHost: {address}\r\n{headers}Content-Length: 5\r\n\r\nm v=1");
    connection.send(text.as_bytes()).unwrap();
    connection.read_reply().unwrap()
}

fn wal_entry_headers() -> String {
    format!(
        "{REPLICATED}Content-Type: {}\r\n",
        proto::frame::CONTENT_TYPE
    )
}

/// Reduces the configuration to the four keys, and the directories of the sandbox.
pub fn keep_four_keys(node: &mut ClusterNode) {
    node.sandbox.unset("server", "bind_address");
    node.sandbox.unset("server", "port");
    node.sandbox.unset("auth", "enabled");
    for key in ["replicator_addr", "socket_dir", "replicator_dir"] {
        node.sandbox.unset("cluster", key);
    }
}

#[test]
fn four_keys_make_a_cluster_on_separate_hosts_as_root() {
    let network = Network::new(3);
    let mut cluster = Cluster::on_hosts(&network).with_elections();
    for node in &mut cluster.nodes {
        keep_four_keys(node);
        node.database = Some(node.sandbox.start_unready());
        node.start_replicator();
    }
    // Commands run on the node's host, and connect to the default address.
    let run = |index: usize, arguments: &[&str]| {
        tools::run(&mut cluster.nodes[index].sandbox.command(arguments))
    };
    let wait_equal = ["cluster", "status", "--wait-equal", "60"];
    run(0, &wait_equal);
    run(0, &["query", "CREATE DATABASE d"]);

    // Anti-entropy cannot make these succeed.
    for (index, node) in cluster.nodes.iter().enumerate() {
        let url = "http://127.0.0.1:8086/write?db=d&consistency=all";
        let line = format!("m v=1 {index}");
        let arguments = ["--fail-with-body", "-d", &line, url];
        tools::run(&mut node.sandbox.command_for("curl".as_ref(), &arguments));
    }

    for (index, node) in cluster.nodes.iter().enumerate() {
        let count = run(index, &["query", "--db", "d", crate::COUNT]);
        assert!(count.trim_end().ends_with(",3"), "{count}");
        run(index, &wait_equal);

        let refusal = Client::new(&node.url())
            .try_query("d", crate::COUNT)
            .unwrap();
        assert_eq!(refusal.status, 403);
        assert_mentions(&refusal.text(), "server.bind_address");
    }

    // With nothing to deliver, no write shows that a peer's port has become unreachable.
    let closed_port = format!("{}:1", network.address(1));
    network.redirect(0, &cluster.nodes[1].address, &closed_port);
    let check = ["cluster", "status", "--wait-equal", "2"];
    let (has_passed, text) = cluster.nodes[0].sandbox.run_with_config(&check);
    assert!(!has_passed, "{text}");
    assert_mentions(&text, "writes cannot be delivered");
    wait::until("the node that cannot be reached learns it", || {
        let (has_passed, text) = cluster.nodes[1].sandbox.run_with_config(&check);
        (!has_passed && text.contains("cannot deliver writes")).then_some(())
    });
}

#[test]
fn address_that_appears_after_the_start_is_bound_then_as_root() {
    let network = Network::new(1);
    let mut cluster = Cluster::on_hosts(&network).with_elections();
    let node = &mut cluster.nodes[0];
    let late_ip = format!("{}0", network.address(0));
    node.move_to(format!("{late_ip}:8086"));
    keep_four_keys(node);
    node.database = Some(node.sandbox.start_unready());
    wait_for_log(node, "will try again");

    network.add_address(0, &late_ip);
    wait_for_log(node, "listening for peers");
    assert_eq!(Client::new(&node.url()).get("/ping").status, 204);
}

#[test]
fn peer_port_refuses_all_other_requests_however_they_are_spelt() {
    let (cluster, _held_ports) = cluster_with_peer_ports(1);
    let cluster = crate::start_with_points(cluster);
    let address = &cluster.nodes[0].address;
    let overrides = "X-HTTP-Method-Override: GET\r\nX-Original-URL: /ping\r\nX-Forwarded-For: 127.0.0.1\r\n\
                     X-ClickHouse-User: default\r\nConnection: upgrade\r\nUpgrade: h2c\r\n";
    for line in [
        "GET /",
        "GET /?query=SELECT+1",
        "GET /health",
        "GET /metrics",
        "GET /cluster/metrics",
        "POST /query?q=DROP+DATABASE+d",
        "POST /api/v2/write?bucket=d",
        "POST /api/v1/sql",
        "GET /ping/../query?q=SHOW+DATABASES",
        "GET /ping%2F..%2Fquery?q=SHOW+DATABASES",
        "GET /query?q=SHOW+DATABASES&/ping",
        "GET //ping",
        "GET /PING",
        "GET http://127.0.0.1/query?q=SHOW+DATABASES",
        "POST /write/?db=d",
        "PUT /write?db=d",
        "POST /ping",
        "POST /cluster/nodes",
        "OPTIONS /ping",
        "OPTIONS *",
    ] {
        for headers in ["", overrides, &wal_entry_headers()] {
            let reply = request(address, line, headers);
            assert_eq!(reply.status, 403, "{line} {headers}");
            assert_mentions(&reply.body, "server.bind_address");
        }
    }

    let entries_only = wal_entry_headers().replace(REPLICATED, "");
    let two_types = format!("Content-Type: text/plain\r\n{}", wal_entry_headers());
    for headers in ["", REPLICATED, &entries_only, &two_types] {
        assert_eq!(request(address, "POST /write?db=d", headers).status, 403);
    }
    let line_protocol = request(address, "POST /write?db=d", &wal_entry_headers());
    assert_eq!(line_protocol.status, 400);

    // One allowed request does not open the connection for others.
    let mut connection = RawConnection::connect(address).unwrap();
    for (target, status) in [("/ping", 204), ("/cluster/nodes", 200), ("/metrics", 403)] {
        let reply = connection.request("GET", target, "").unwrap();
        assert_eq!(reply.status, status, "{target}");
    }
    assert_eq!(cluster.client(0).rows("d", crate::COUNT)[0][1], 100);
}

#[test]
fn peer_port_checks_the_secret_and_credentials() {
    let (mut cluster, _held_ports) = cluster_with_peer_ports(1);
    cluster.set("cluster", "secret", "\"shared\"");
    cluster.set("auth", "enabled", "true");
    cluster.nodes[0].start();
    cluster.change_schema(0, "", "CREATE USER a WITH PASSWORD 'p' WITH ALL PRIVILEGES");
    let address = &cluster.nodes[0].address;

    let forged = request(address, "POST /write", &wal_entry_headers());
    assert_eq!(forged.status, 403);
    assert_mentions(&forged.body, "not an authenticated node");
    assert_eq!(request(address, "GET /cluster/nodes", "").status, 401);

    let secret = "X-Hyperbytedb-Cluster-Secret: shared\r\n";
    assert_eq!(request(address, "GET /cluster/nodes", secret).status, 200);
    let as_admin = "GET /query?u=a&p=p&q=SHOW+USERS";
    assert_eq!(request(address, as_admin, secret).status, 403);
}

#[test]
fn node_runs_without_peer_port_if_the_address_is_taken_or_bind_address_is_set() {
    let (mut cluster, _held_ports) = cluster_with_peer_ports(1);
    let node = &mut cluster.nodes[0];
    let (is_valid, notes) = node
        .sandbox
        .run_with_config(&["config", "check", "--offline"]);
    assert!(is_valid, "{notes}");
    assert_mentions(&notes, "Setting server.bind_address turns that off");

    let proxy = TcpListener::bind(&node.address).unwrap();
    node.start_database();
    wait_for_log(node, "cannot listen for peers");
    assert_eq!(node.client().get("/ping").status, 204);
    node.database.take().unwrap().stop();
    drop(proxy);

    node.sandbox.set("server", "bind_address", "\"127.0.0.1\"");
    node.start_database();
    assert!(TcpStream::connect(&node.address).is_err());
}

#[test]
fn peer_port_returns_after_the_node_has_restarted_itself() {
    let (mut cluster, _held_ports) = cluster_with_peer_ports(2);
    cluster.nodes[1].sandbox.ignore_file_size_signal();
    let cluster = crate::start_with_points(cluster);
    let failing = &cluster.nodes[1];
    let process = failing.database.as_ref().unwrap();

    process.set_limit("fsize", "0");
    cluster.client(0).write("d", &crate::points(100..200));
    wait::until("the WAL fails", || (!failing.is_ready()).then_some(()));
    process.set_limit("fsize", "unlimited");

    wait::until("a write reaches both nodes", || {
        let target = "/write?db=d&consistency=all";
        let reply = cluster
            .client(0)
            .send("POST", target, &[], "m v=0 0")
            .ok()?;
        (reply.status == 204).then_some(())
    });
    assert_eq!(
        failing.sandbox.log().matches("listening for peers").count(),
        2
    );
    assert_eq!(request(&failing.address, "GET /metrics", "").status, 403);
}

#[test]
fn starting_node_refuses_clients_at_the_peer_port_and_holds_requests_of_peers() {
    let (mut cluster, _held_ports) = cluster_with_peer_ports(1);
    let node = &mut cluster.nodes[0];
    node.start_database();
    node.database.take().unwrap().stop();

    // The start hangs at a pipe among the logs of the WAL, until somebody opens its other end.
    let pipe = node.sandbox.wal_dir().join("999999.log");
    tools::run(environment::command("mkfifo").arg(&pipe));
    let mut process = node.sandbox.spawn();
    let mut held = wait::until("the port is open", || {
        RawConnection::connect(&node.address).ok()
    });
    let client = Client::new(&node.url());
    let replies = ["/health", "/ping"].map(|path| client.send("GET", path, &[], ()));

    let sent = held.send_request("GET", "/ping", "");
    let moved = node.sandbox.path().join("pipe");
    fs::rename(&pipe, &moved).unwrap();
    drop(File::create(&moved).unwrap());
    let held_reply = sent.and_then(|()| held.read_reply());
    let later_reply = held.request("GET", "/metrics", "");
    kill_and_reap(&mut process);

    assert_eq!(replies.map(|reply| reply.unwrap().status), [403, 503]);
    assert_eq!(held_reply.unwrap().status, 204);
    assert_eq!(later_reply.unwrap().status, 403);
}
