//! A node that its peers reach, but that reaches none of them. Among three nodes, it counts as half alive.

use std::path::Path;

use process_tests::clock::second_ahead;
use process_tests::cluster::ClusterNode;
use process_tests::https::SelfSignedCert;
use process_tests::node::quote_path;
use process_tests::{Cluster, wait};
use tempfile::TempDir;

use crate::{COUNT, assert_mentions, points, start_with_points};

/// A cluster in which one follower trusts none of its peers as a server, and has 50 points that it cannot deliver.
struct OneWayCluster {
    cluster: Cluster,
    leader: usize,
    mute: usize,
    /// The length of the leader's log before the fault.
    log_length: usize,
    trusted: SelfSignedCert,
    _directories: [TempDir; 2],
}

fn restart_trusting(node: &mut ClusterNode, authority: &Path) {
    node.kill_replicator();
    node.sandbox
        .set("cluster", "tls_ca_path", &quote_path(authority));
    node.start_replicator();
}

fn half_alive_warning(node: &ClusterNode) -> Option<String> {
    node.problems()
        .into_iter()
        .find(|problem| problem.contains("is half alive"))
}

impl OneWayCluster {
    fn start(count: usize) -> Self {
        let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let trusted = SelfSignedCert::new(directories[0].path());
        let stranger = SelfSignedCert::new(directories[1].path());

        let mut cluster = Cluster::on_own_addresses(count);
        cluster.set("cluster", "heartbeat_interval_secs", "1");
        // The peers would otherwise fetch the points that the node cannot deliver.
        cluster.set("cluster", "anti_entropy_enabled", "false");
        cluster.set("continuous_queries", "run_interval", "\"1s\"");
        cluster.enable_tls(&trusted);
        let mut cluster = start_with_points(cluster);
        let leader = cluster.leader();
        let log_length = cluster.nodes[leader].replicator_log().len();

        let mute = (leader + 1) % count;
        restart_trusting(&mut cluster.nodes[mute], &stranger.certificate);
        cluster.client(mute).write("d", &points(100..150));

        Self {
            cluster,
            leader,
            mute,
            log_length,
            trusted,
            _directories: directories,
        }
    }

    /// Returns the leader's line about the half-alive node.
    fn wait_for_verdict(&self) -> String {
        let warning = wait::until("the leader names the node", || {
            half_alive_warning(&self.cluster.nodes[self.leader])
        });

        assert!(
            warning.starts_with(&self.cluster.nodes[self.mute].address),
            "{warning}"
        );
        warning
    }

    fn assert_leader_has_stayed(&self) {
        let log = self.cluster.nodes[self.leader].replicator_log();
        assert!(
            !log[self.log_length..].contains("handing leadership"),
            "{log}"
        );
        assert_eq!(self.cluster.leader(), self.leader);
    }
}

#[test]
fn leader_of_three_does_not_hand_over_to_a_node_that_cannot_send() {
    let fault = OneWayCluster::start(3);

    fault.wait_for_verdict();

    fault.assert_leader_has_stayed();
}

#[test]
fn leader_of_two_does_not_hand_over_to_a_node_that_cannot_send() {
    let fault = OneWayCluster::start(2);

    wait::until("the leader has lagged for long", || {
        let reply = fault.cluster.client(fault.leader).get("/ready?max_lag=6s");
        reply.text().contains("has yet to deliver").then_some(())
    });

    fault.assert_leader_has_stayed();
}

#[test]
fn healthy_nodes_run_jobs_and_pass_the_check_for_lag_until_a_half_alive_member_is_repaired() {
    let mut fault = OneWayCluster::start(3);
    let cluster = &fault.cluster;
    let select = "SELECT count(v) AS n INTO rollup FROM live GROUP BY time(1s)";
    let create = format!("CREATE CONTINUOUS QUERY q ON d BEGIN {select} END");
    cluster.change_schema(fault.leader, "d", &create);
    let point = format!("live v=1 {}", second_ahead().as_nanos());
    cluster.client(fault.leader).write("d", &point);

    assert_mentions(
        &fault.wait_for_verdict(),
        "Repair its network or its certificates",
    );
    wait::eventually(|| {
        for (index, node) in cluster.nodes.iter().enumerate() {
            let reply = node.client().get("/ready?max_lag=5s");
            if index == fault.mute {
                assert_eq!(reply.status, 503);
                assert_mentions(&reply.text(), "this node is half alive");
            } else {
                assert_eq!(reply.status, 200, "{}", reply.text());
                assert_eq!(node.client().rows("d", "SELECT n FROM rollup").len(), 1);
            }
            assert!(node.is_ready());
        }

        let own_warning = half_alive_warning(&cluster.nodes[fault.mute]).unwrap_or_default();
        assert_mentions(&own_warning, "invalid peer certificate");
    });

    restart_trusting(
        &mut fault.cluster.nodes[fault.mute],
        &fault.trusted.certificate,
    );
    fault.cluster.wait_for_count(COUNT, 150);
    wait::eventually(|| {
        for node in &fault.cluster.nodes {
            assert_eq!(node.problems(), [""; 0]);
            assert_eq!(node.client().get("/ready?max_lag=5s").status, 200);
        }
    });
}

#[test]
fn points_of_a_half_alive_member_stop_a_drop_cause_a_warning_and_survive_its_removal() {
    let mut fault = OneWayCluster::start(3);
    assert_mentions(&fault.wait_for_verdict(), "stop both of its services");
    let leader = &fault.cluster.nodes[fault.leader];
    wait::until("the leader passes the check for lag", || {
        (leader.client().get("/ready?max_lag=5s").status == 200).then_some(())
    });

    let script = "SELECT * INTO spare FROM m GROUP BY *; DROP MEASUREMENT m";
    let results = leader.client().try_query("d", script).unwrap().json()["results"].take();
    assert_mentions(&results[0]["error"].to_string(), "has yet to deliver");
    assert_eq!(results[1]["error"], "not executed");

    let ca = format!("--ca {}", fault.trusted.certificate.display());
    let backup = leader.sandbox.path().join("backup");
    let output = leader
        .command(&format!("backup --to {} {ca}", backup.display()))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_mentions(
        &String::from_utf8_lossy(&output.stderr),
        "has yet to deliver",
    );

    // These are the steps of "A node that is half alive" in docs/cluster/membership.md.
    let export = leader.sandbox.path().join("d.lp");
    let mute = &mut fault.cluster.nodes[fault.mute];
    mute.run(&format!("export --db d --out {} {ca}", export.display()));
    mute.kill();
    let removal = format!(
        "cluster remove-node {} {} {ca}",
        fault.mute + 1,
        mute.address
    );
    let leader = &fault.cluster.nodes[fault.leader];
    leader.run(&removal);
    leader.run(&format!("import {} {ca}", export.display()));

    leader.run(&format!("cluster status --wait-equal 60 {ca}"));
    assert_eq!(leader.client().rows("d", COUNT)[0][1], 150);
    assert_eq!(half_alive_warning(leader), None);
}
