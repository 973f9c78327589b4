//! Upgrades a cluster whose nodes have certificates in place of a secret.

use std::path::PathBuf;

use process_tests::Cluster;
use process_tests::node::quote_path;

use crate::peer_auth::enable_tls_with_authority;
use crate::rolling::{WAIT_EQUAL, restart};
use crate::{COUNT, points, start_with_points};

#[test]
#[ignore = "needs another build: make rolling"]
fn cluster_with_certificates_and_no_secret_works_at_each_step_of_an_upgrade() {
    let earlier = std::env::var_os("EARLIER_BUILD").map(PathBuf::from);
    assert!(
        earlier.is_some(),
        "set EARLIER_BUILD (docs/internals/testing.md)"
    );

    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(3).with_elections();
    let authority = enable_tls_with_authority(&mut cluster, directory.path()).certificate;
    cluster.set("server", "tls_client_ca_path", &quote_path(&authority));
    for node in &mut cluster.nodes {
        node.sandbox.other_build.clone_from(&earlier);
    }
    let mut cluster = start_with_points(cluster);
    let wait_equal = format!("{WAIT_EQUAL} --ca {}", authority.display());

    let mut count = 100;
    for upgraded in 0..3 {
        restart(&mut cluster.nodes[upgraded], |node| {
            node.sandbox.other_build = None;
        });

        // This build's command asks the nodes of both builds, each of which calls the replicators of the others.
        for node in &cluster.nodes {
            let mut command = cluster.nodes[upgraded].sandbox.command(&[]);
            command.args(wait_equal.split(' '));
            process_tests::tools::run(command.args(["--url", &node.url()]));
        }

        for index in 0..3 {
            cluster.create_database_via(index, &format!("after_{count}"));
            cluster.client(index).write("d", &points(count..count + 10));
            count += 10;
            cluster.wait_for_count(COUNT, count);
        }
    }
}
