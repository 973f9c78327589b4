//! A cluster in which a node still runs a version without tokens.

use std::path::PathBuf;

use process_tests::cluster::RECOVERY_TIMEOUT;
use process_tests::{Cluster, wait};

use crate::rolling::{WAIT_EQUAL, restart};
use crate::{assert_mentions, start_with_points};

#[test]
#[ignore = "needs a build without tokens in EARLIER_BUILD"]
fn first_bucket_id_waits_until_all_nodes_are_upgraded() {
    let earlier = std::env::var_os("EARLIER_BUILD").map(PathBuf::from);
    assert!(
        earlier.is_some(),
        "set EARLIER_BUILD (docs/internals/testing.md)"
    );
    let mut cluster = Cluster::new(3);
    cluster.nodes[2].sandbox.other_build.clone_from(&earlier);
    let mut cluster = start_with_points(cluster);
    let create = |cluster: &Cluster| {
        let (token, body) = ([("Authorization", "Token any")], r#"{"name": "plain"}"#);
        let reply = cluster
            .client(0)
            .send("POST", "/api/v2/buckets", &token, body);
        reply.unwrap()
    };
    let refusal = create(&cluster);
    assert_eq!(refusal.status, 503, "{}", refusal.text());
    assert_mentions(&refusal.text(), "upgrade");

    restart(&mut cluster.nodes[2], |node| {
        node.sandbox.other_build = None
    });
    wait::until("the bucket is created", RECOVERY_TIMEOUT, || {
        [201, 422].contains(&create(&cluster).status).then_some(())
    });
    cluster.nodes[0].run(WAIT_EQUAL);
    cluster.nodes[2].kill();
    cluster.nodes[2].sandbox.other_build = earlier;
    assert_mentions(
        &cluster.nodes[2].sandbox.run_until_exit().output,
        "format 7",
    );
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    wait::until("the older node is rejected", RECOVERY_TIMEOUT, || {
        let log = cluster.nodes[2].replicator_log();
        log.contains("upgrade the older one").then_some(())
    });
}
