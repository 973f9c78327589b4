//! Founds clusters: from nothing, from a standalone node, and from the last remaining node. Also adds and removes
//! members.

use std::fs;
use std::process::Output;
use std::time::Duration;

use process_tests::cluster::{HEAL, Member};
use process_tests::{Cluster, binary, wait};

fn rows_of(cluster: &Cluster, query: &str, rows: u64) {
    cluster.wait_alike("d", query, |answer| {
        answer["results"][0]["series"][0]["values"][0][1].as_u64() == Some(rows)
    });
}

#[test]
fn a_node_that_ran_alone_brings_its_schema_and_a_second_one_keeps_its_own() {
    let mut cluster = Cluster::new(3);
    for at in [0, 2] {
        let node = &mut cluster.nodes[at];
        node.sandbox.set("cluster", "enabled", "false");
        node.start_database();
        node.client().run("CREATE DATABASE d");
        node.client()
            .run("CREATE RETENTION POLICY year ON d DURATION 5200w REPLICATION 1 DEFAULT");
        node.client().write("d", "old v=1 1700000000000000000");
        node.database.take().unwrap().stop();
        node.sandbox.set("cluster", "enabled", "true");
    }
    cluster.nodes[0].start();
    cluster.nodes[1].start();
    cluster.wait_for_leader();
    // The others have the schema and receive new writes.
    cluster.wait_alike("d", "SHOW RETENTION POLICIES", |answer| {
        answer.to_string().contains("year")
    });
    cluster.client(1).write("d", "new v=1 1700000000000000000");
    cluster.client(0).write("d", "new v=2 1700000000000000001");
    rows_of(&cluster, "SELECT count(v) FROM new", 2);
    // They fetch the older data.
    rows_of(&cluster, "SELECT count(v) FROM old", 1);
    let term = wait::until("nothing is missing", HEAL, || {
        let members = &cluster.nodes[..2];
        let is_whole = |node: &Member| node.replicator_metric("gaps") == Some(0.0);
        let term = members[0].replicator_metric("raft_term");
        term.filter(|_| members.iter().all(is_whole))
    });
    // The third node would lose its data.
    cluster.nodes[2].start();
    wait::until("it says why it stays outside", HEAL, || {
        let log = cluster.nodes[2].replicator_log();
        log.contains("already belongs to a cluster").then_some(())
    });
    let third = cluster.client(2);
    assert_eq!(third.rows("d", "SELECT v FROM old").len(), 1);
    assert_eq!(third.rows("d", "SELECT v FROM new").len(), 0);
    // It stays outside the cluster, keeps its data, accepts writes and does not disturb the others.
    third.write("d", "apart v=1 1700000000000000000");
    let disturbed = wait::within(Duration::from_secs(6), || {
        let told = cluster.nodes[..2].iter().map(|node| {
            let of = |name| node.replicator_metric(name);
            (of("raft_term"), of("gaps"))
        });
        { told }.find(|told| *told != (Some(term), Some(0.0)))
    });
    assert_eq!(disturbed, None, "term and gaps, before {term} and 0");
    for at in [0, 1] {
        assert_eq!(cluster.client(at).rows("d", "SELECT v FROM apart").len(), 0);
    }
}

/// A member that runs standalone must not change the schema, because its schema and that of the cluster would diverge
/// for good.
#[test]
fn a_member_that_runs_alone_takes_writes_and_leaves_the_schema_to_its_cluster() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    rows_of(&cluster, "SELECT count(v) FROM m", 1);
    let alone = &mut cluster.nodes[2];
    alone.kill();
    alone.sandbox.set("cluster", "enabled", "false");
    alone.start_database();
    let refused = alone.client().try_query("", "CREATE DATABASE e").unwrap();
    let told = refused.text();
    assert!(told.contains("cluster.enabled = true"), "{told}");
    assert_eq!(alone.client().rows("d", "SELECT v FROM m").len(), 1);
    alone.client().write("d", "m v=2 2");
    alone.kill();
    alone.sandbox.set("cluster", "enabled", "true");
    alone.start();
    rows_of(&cluster, "SELECT count(v) FROM m", 2);
}

/// Runs `hyperbytedb cluster` against a node.
fn operate(cluster: &Cluster, at: usize, arguments: &[&str]) -> Output {
    let url = &cluster.urls()[at];
    let arguments = [&["cluster"][..], arguments, &["--url", url]].concat();
    let mut command = cluster.nodes[at].sandbox.command(&arguments);
    command.output().unwrap()
}

fn wait_for_members(cluster: &Cluster, count: usize) {
    wait::until("the expected member count", HEAL, || {
        let running = cluster.nodes.iter().filter(|node| node.runs());
        let mut told = running.map(|node| node.replicator_metric("raft_members"));
        told.all(|told| told == Some(count as f64)).then_some(())
    });
}

#[test]
fn members_come_and_go_also_one_that_nobody_has_heard_of() {
    let mut cluster = Cluster::new(4);
    let addresses: Vec<String> = cluster
        .nodes
        .iter()
        .map(|node| node.address.clone())
        .collect();
    for at in 0..3 {
        // The first three nodes know only each other.
        let others = (0..3).filter(|other| *other != at);
        let others: Vec<&str> = others.map(|other| addresses[other].as_str()).collect();
        let peers = format!("\"{}\"", others.join(", "));
        cluster.nodes[at].sandbox.set("cluster", "peers", &peers);
        cluster.nodes[at].start();
    }
    cluster.wait_for_leader();
    cluster.create_database_at(0, "d");
    cluster.nodes[3].start();
    let added = operate(&cluster, 1, &["add-node", "4", &addresses[3]]);
    assert!(added.status.success(), "{added:?}");
    wait_for_members(&cluster, 4);
    cluster.client(0).write("d", "m v=1 1");
    rows_of(&cluster, "SELECT count(v) FROM m", 1);

    // The third node dies, and the remaining replicators restart.
    cluster.nodes[2].kill();
    for at in [0, 1, 3] {
        cluster.nodes[at].kill_replicator();
        cluster.nodes[at].start_replicator();
    }
    cluster.wait_for_leader();
    let unknown = operate(&cluster, 0, &["remove-node", "3"]);
    let told = String::from_utf8_lossy(&unknown.stderr).into_owned();
    assert!(
        !unknown.status.success() && told.contains(&addresses[2]),
        "{told}"
    );
    let removed = operate(&cluster, 0, &["remove-node", "3", &addresses[2]]);
    assert!(removed.status.success(), "{removed:?}");
    wait_for_members(&cluster, 3);

    // With its old data, it may not rejoin, and refuses writes that would reach no other node.
    cluster.nodes[2].start();
    wait::until("its writes are refused", HEAL, || {
        let written = cluster
            .client(2)
            .send("POST", "/write?db=d", &[], "m v=2 2")
            .ok()?;
        (written.status == 503 && written.text().contains("was removed")).then_some(())
    });
    cluster.nodes[2].kill();

    // After its data is deleted and it is added again, it is a member.
    for part in ["data", "wal", "meta", "replicator"] {
        fs::remove_dir_all(cluster.nodes[2].sandbox.path().join(part)).unwrap();
    }
    cluster.nodes[2].start();
    let added = operate(&cluster, 0, &["add-node", "3", &addresses[2]]);
    assert!(added.status.success(), "{added:?}");
    wait_for_members(&cluster, 4);
    rows_of(&cluster, "SELECT count(v) FROM m", 1);

    let leader = cluster.leader();
    let drained = operate(&cluster, leader, &["drain"]);
    assert!(drained.status.success(), "{drained:?}");
    wait::until("another one leads", HEAL, || {
        (cluster.leader() != leader).then_some(())
    });
}

/// The first founder usually starts the first election. It must not take back the leadership that it handed over.
#[test]
fn a_leader_that_is_drained_leads_no_more() {
    let mut cluster = Cluster::start(4);
    cluster.create_database("d");
    for drained in [false, true] {
        // A database still knows the last leader for a while after its replicator has stopped.
        let leader = wait::until("the leader is drained", HEAL, || {
            let leader = cluster.leader();
            let told = operate(&cluster, leader, &["drain"]);
            told.status.success().then_some(leader)
        });
        wait::until("another one leads", HEAL, || {
            (cluster.leader() != leader).then_some(())
        });
        if drained {
            break;
        }
        // After a restart of all nodes, the first one is again ahead of the others.
        for node in &mut cluster.nodes {
            node.kill_replicator();
        }
        for node in &mut cluster.nodes {
            node.start_replicator();
        }
        cluster.wait_for_leader();
    }
}

#[test]
fn the_last_node_that_is_left_becomes_a_cluster_when_it_is_told_to() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    rows_of(&cluster, "SELECT count(v) FROM m", 1);
    for at in [1, 2] {
        cluster.nodes[at].kill();
    }
    cluster.nodes[0].kill_replicator();
    let sandbox = &cluster.nodes[0].sandbox;
    let config = sandbox.write_config();
    let forced = sandbox
        .command_of(
            &binary::replicator(),
            &["--force-new-cluster", "--config", &config.to_string_lossy()],
        )
        .output()
        .unwrap();
    assert!(forced.status.success(), "{forced:?}");
    cluster.nodes[0].start_replicator();
    cluster.change(0, "", "CREATE DATABASE e");
    // With its old data, a node belongs to another cluster. Without it, the node can join.
    cluster.nodes[1].start();
    wait::until("they refuse each other", HEAL, || {
        let log = cluster.nodes[1].replicator_log();
        log.contains("belongs to another cluster").then_some(())
    });
    cluster.nodes[1].kill();
    for at in [1, 2] {
        for part in ["data", "wal", "meta", "replicator"] {
            fs::remove_dir_all(cluster.nodes[at].sandbox.path().join(part)).unwrap();
        }
        cluster.nodes[at].start();
    }
    cluster.wait_alike("", "SHOW DATABASES", |answer| {
        let shown = answer.to_string();
        shown.contains("\"d\"") && shown.contains("\"e\"")
    });
    cluster.client(1).write("e", "m v=1 1");
    cluster.wait_alike("e", "SELECT v FROM m", |answer| {
        answer["results"][0]["series"].is_array()
    });
}
