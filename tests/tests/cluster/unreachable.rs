//! A node that its peers cannot reach says so itself.

use process_tests::cluster::{ClusterNode, RECOVERY_TIMEOUT};
use process_tests::{Cluster, wait};

fn status(node: &ClusterNode) -> String {
    node.sandbox.run_with_config(&["cluster", "status"]).1
}

fn wait_for_text(words: &str, read: impl Fn() -> String) {
    wait::within(RECOVERY_TIMEOUT, || read().contains(words).then_some(()));
    crate::assert_mentions(&read(), words);
}

#[test]
fn node_that_receives_no_writes_lists_that_as_a_problem_until_it_does() {
    let mut cluster = Cluster::new(2);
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
    wait::until("no problem remains", RECOVERY_TIMEOUT, || {
        let text = status(node);
        (text.contains("is the leader") && !text.contains('!')).then_some(())
    });
}
