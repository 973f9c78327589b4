//! Commands whose requests reach different nodes.

use std::net::{TcpListener, TcpStream};
use std::{io, thread};

use process_tests::Cluster;

use crate::{assert_mentions, start_with_points};

/// Passes each connection to the next node, until the test's process ends. Returns the URL.
fn start_round_robin(cluster: &Cluster) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let addresses: Vec<String> = cluster
        .nodes
        .iter()
        .map(|node| node.address.clone())
        .collect();

    thread::spawn(move || {
        for (client, address) in listener.incoming().zip(addresses.iter().cycle()) {
            let client = client.unwrap();
            let node = TcpStream::connect(address).unwrap();
            forward(client.try_clone().unwrap(), node.try_clone().unwrap());
            forward(node, client);
        }
    });
    url
}

fn forward(mut from: TcpStream, mut to: TcpStream) {
    thread::spawn(move || io::copy(&mut from, &mut to));
}

#[test]
fn backup_through_a_load_balancer_says_to_use_one_node() {
    let cluster = start_with_points(Cluster::new(2));
    let url = start_round_robin(&cluster);
    let sandbox = &cluster.nodes[0].sandbox;

    let output = sandbox
        .command(&["backup", "--url", &url, "--to"])
        .arg(sandbox.path().join("backups"))
        .output()
        .unwrap();

    assert!(!output.status.success());
    assert_mentions(
        &String::from_utf8_lossy(&output.stderr),
        "use the address of one node",
    );
}
