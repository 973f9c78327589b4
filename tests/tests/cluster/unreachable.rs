//! A node that its peers cannot reach says so itself.

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, privileges, wait};

fn status(node: &ClusterNode) -> String {
    node.sandbox.run_with_config(&["cluster", "status"]).1
}

fn wait_for_text(words: &str, read: impl Fn() -> String) {
    wait::within(wait::DEADLINE, || read().contains(words).then_some(()));
    crate::assert_mentions(&read(), words);
}

#[test]
fn node_that_receives_no_writes_lists_that_as_a_problem_until_it_does() {
    let mut cluster = Cluster::new(2).with_elections();
    let _held_port = crate::move_off_main_address(&mut cluster.nodes[1]);
    cluster.set_peers(&[0, 1]);
    for node in &mut cluster.nodes {
        node.start();
    }

    let problem = format!(
        "{} cannot deliver writes to this node",
        cluster.nodes[0].address
    );
    let node = &mut cluster.nodes[1];
    wait_for_text(&format!("! {problem}"), || status(node));
    // The console's page is green only if this list is empty.
    wait_for_text(&problem, || {
        node.client().get("/cluster/metrics").json()["degraded"].to_string()
    });

    node.kill_database();
    node.sandbox.unset("server", "bind_address");
    node.start_database();
    wait::until("no problem remains", || {
        let text = status(node);
        (text.contains("is the leader") && !text.contains('!')).then_some(())
    });
}

/// A node whose `/etc/hosts` is as Debian writes it, and does not know its peer.
fn node_on_debian() -> ClusterNode {
    privileges::require_namespaces();
    let mut node = Cluster::new(1).with_elections().nodes.remove(0);
    let hosts = node.sandbox.path().join("hosts");
    std::fs::write(&hosts, "127.0.0.1 localhost\n127.0.1.1 node1.test node1\n").unwrap();
    // Without a name server, no request for the peer's name leaves the machine.
    let name_services = node.sandbox.path().join("nsswitch.conf");
    std::fs::write(&name_services, "hosts: files\n").unwrap();

    let script = format!(
        "mount --bind {} /etc/hosts && mount --bind {} /etc/nsswitch.conf && exec \"$@\"",
        hosts.display(),
        name_services.display()
    );
    let mut launcher = vec!["unshare", "--mount"];
    if !privileges::is_root() {
        launcher.push("--map-root-user");
    }
    launcher.extend(["sh", "-c", &script, "sh"]);
    node.sandbox.launcher = launcher.into_iter().map(str::to_string).collect();

    for (key, address) in [
        ("cluster_addr", &node.address),
        ("replicator_addr", &node.replicator_address),
    ] {
        let (_, port) = address.rsplit_once(':').unwrap();
        node.sandbox
            .set("cluster", key, &format!("\"node1.test:{port}\""));
    }
    node.sandbox.set("cluster", "peers", "\"node2.test:8086\"");
    node.sandbox.unset("server", "bind_address");
    node
}

#[test]
fn own_name_on_loopback_is_named_by_the_check_the_logs_and_the_status_in_namespace() {
    const CAUSE: &str = "node1.test resolves to the loopback address 127.0.1.1";
    let mut node = node_on_debian();
    let check = |node: &ClusterNode| node.sandbox.run_with_config(&["config", "check"]).1;
    assert_eq!(check(&node).matches(CAUSE).count(), 1, "{}", check(&node));
    crate::assert_mentions(&check(&node), "network address in /etc/hosts");

    node.start_database();
    wait_for_text(CAUSE, || node.sandbox.log());
    wait_for_text(&format!("! {CAUSE}"), || status(&node));

    // With an address for clients, only the replicator still listens at the name.
    node.kill();
    node.sandbox.set("server", "bind_address", "\"127.0.0.1\"");
    node.start();
    crate::assert_mentions(&check(&node), CAUSE);
    wait_for_text(CAUSE, || node.replicator_log());
    wait_for_text(&format!("! {CAUSE}"), || status(&node));
}
