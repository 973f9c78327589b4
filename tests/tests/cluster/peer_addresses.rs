//! Without a secret or a client CA, nodes know each other by their addresses.

use process_tests::cluster::ClusterNode;
use process_tests::network::Network;
use process_tests::{Client, Cluster, Reply, tools, wait};
use proto::ErrorCode;
use proto::error::CODE_HEADER;
use proto::frame::{self, header};

use crate::assert_mentions;
use crate::peer_port::keep_four_keys;

fn start(node: &mut ClusterNode) {
    node.database = Some(node.sandbox.start_unready());
    node.start_replicator();
}

/// Runs a command on the node's host, where it connects to the default address.
fn run(node: &ClusterNode, arguments: &[&str]) -> String {
    tools::run(&mut node.sandbox.command(arguments))
}

fn status(node: &ClusterNode) -> String {
    node.sandbox.run_with_config(&["cluster", "status"]).1
}

/// An incomplete request of a peer to the database. It comes from this process, whose address is no member's.
fn replicate(node: &ClusterNode) -> Reply {
    let headers = [
        (header::REPLICATED, "true"),
        ("content-type", frame::CONTENT_TYPE),
    ];
    let client = Client::new(&node.url());
    wait::until("the database listens", || {
        client.send("POST", "/write", &headers, "").ok()
    })
}

/// The error of a heartbeat without fields, from this process.
fn heartbeat_error(node: &ClusterNode) -> Option<ErrorCode> {
    let headers = [("content-type", "application/grpc")];
    let client = Client::new(&format!("http://{}", node.replicator_address));
    let reply = wait::until("the replicator listens", || {
        let target = "/hyperbytedb.v1.Peer/Hello";
        client.send("POST", target, &headers, "\0\0\0\0\0").ok()
    });
    ErrorCode::parse(reply.header(CODE_HEADER))
}

#[test]
fn both_programs_refuse_a_stranger_unless_the_node_is_open_anyway_as_root() {
    let network = Network::new(2);
    let mut cluster = Cluster::on_hosts(&network).with_elections();
    keep_four_keys(&mut cluster.nodes[0]);
    for index in 0..2 {
        cluster.set_peers(&[index]);
        start(&mut cluster.nodes[index]);
    }
    let (closed, open) = (&cluster.nodes[0], &cluster.nodes[1]);

    let refusal = replicate(closed);
    assert_eq!(refusal.status, 403);
    assert_mentions(&refusal.text(), "cluster.secret");
    assert_eq!(heartbeat_error(closed), Some(ErrorCode::WrongSecret));

    open.wait_for_state("member");
    assert_eq!(replicate(open).status, 400);
    assert_eq!(heartbeat_error(open), Some(ErrorCode::Malformed));
}

#[test]
fn new_node_at_a_second_address_of_its_host_is_refused_until_it_is_added_as_root() {
    let network = Network::new(2);
    let mut cluster = Cluster::on_hosts(&network).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set_peers(&[0]);
    let second_ip = format!("{}0", network.address(1));
    network.add_address(1, &second_ip);
    cluster.nodes[1].move_to(format!("{second_ip}:8086"));
    for node in &mut cluster.nodes {
        keep_four_keys(node);
        start(node);
    }
    let (member, new_node) = (&cluster.nodes[0], &cluster.nodes[1]);

    wait::eventually(|| {
        assert_mentions(&status(member), "is the leader");
        assert_mentions(&status(new_node), "cluster.secret");
    });

    run(member, &["cluster", "add-node", "2", &new_node.address]);
    let report = run(member, &["cluster", "status", "--wait-equal", "60"]);
    assert_mentions(&report, &format!("{}: equal", new_node.address));
}
