//! Streams whose source is a cluster.

use std::time::{Duration, UNIX_EPOCH};

use process_tests::clock::FakeClock;
use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, wait};
use serde_json::json;

use super::expiry::{DAY_SECONDS, make_disk_low, set_duration};
use super::{
    Destination, create_stream, rows, wait_for_lag, wait_for_stream, wait_until_sent, write,
};
use crate::tokens::Caller;

/// Starts the nodes without authentication, and creates the bucket `first`.
fn start(cluster: Cluster) -> Cluster {
    let cluster = cluster.start_all();
    caller(&cluster, 0).create_bucket("first");
    cluster
}

fn caller(cluster: &Cluster, index: usize) -> Caller {
    Caller::new(cluster.client(index), "any")
}

#[test]
fn point_of_a_member_that_restarts_with_a_slow_clock_and_without_its_replicator_is_sent() {
    let mut cluster = Cluster::new(3);
    let nodes = cluster.nodes.iter_mut();
    let clocks: Vec<_> = nodes
        .map(|node| FakeClock::install(&mut node.sandbox))
        .collect();
    let mut cluster = start(cluster);
    let leader = &caller(&cluster, cluster.leader());
    let member = (cluster.leader() + 1) % 3;

    let far = Destination::start();
    let path = create_stream(leader, &far.proxy.url(), json!({}));
    write(leader, "m v=1i 0");
    far.wait_for_count(1);
    wait_until_sent(leader, &path);

    cluster.nodes[member].kill();
    clocks[member].set(-3600);
    cluster.nodes[member].start_database();
    write(&caller(&cluster, member), "m v=1i 1");
    cluster.nodes[member].start_replicator();
    far.wait_for_count(2);
}

#[test]
fn stream_without_a_leader_shows_the_reason_and_its_lag_until_there_is_one() {
    let mut cluster = start(Cluster::new(2).with_elections());
    let source = &caller(&cluster, 0);
    let far = Destination::start();
    let path = create_stream(source, &far.proxy.url(), json!({}));

    cluster.nodes[1].kill();
    wait_for_stream(source, &path, "latestErrorMessage", |error| {
        error
            .as_str()
            .is_some_and(|error| error.contains("no leader"))
    });
    write(source, "m v=1i 0");
    wait_for_lag(source, &path);

    cluster.nodes[1].start();
    far.wait_for_count(1);
    wait_for_stream(source, &path, "latestErrorMessage", |error| error.is_null());
}

#[test]
fn member_with_a_low_disk_and_no_leader_counts_expired_points_and_removes_them() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set("flush", "interval_secs", "1");
    let clock = FakeClock::install(&mut cluster.nodes[0].sandbox);
    make_disk_low(&mut cluster.nodes[0].sandbox);
    let mut cluster = start(cluster);
    let wait_for_files = |cluster: &Cluster, count: usize| {
        wait::until(&format!("{count} data files"), || {
            (cluster.nodes[0].sandbox.data_files(".parquet").len() == count).then_some(())
        });
    };

    let far = Destination::start();
    far.proxy.set_outage(true);
    let source = caller(&cluster, 0);
    set_duration(&source, "1h");
    let path = create_stream(&source, &far.proxy.url(), json!({}));
    write(&source, "m,host=a v=1\nm,host=b v=1");
    wait_for_files(&cluster, 1);

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    clock.set(DAY_SECONDS);
    cluster.nodes[0].start_database();
    wait_for_files(&cluster, 0);
    assert_eq!(caller(&cluster, 0).get(&path)["expiredPoints"], 2);
}

#[test]
fn former_member_that_runs_alone_gives_up_expired_points_after_their_maximum_age() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set("retention", "interval", "\"500ms\"");
    cluster.set("flush", "interval_secs", "1");
    let clock = FakeClock::install(&mut cluster.nodes[0].sandbox);
    let mut cluster = start(cluster);

    let far = Destination::start();
    far.proxy.set_outage(true);
    let source = caller(&cluster, 0);
    set_duration(&source, "1h");
    let path = create_stream(&source, &far.proxy.url(), json!({ "maxAgeSeconds": 60 }));
    write(&source, "m,host=a v=1\nm,host=b v=1");
    wait::until("the points are in a file", || {
        cluster.nodes[0].sandbox.data_files(".parquet").pop()
    });

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    clock.set(DAY_SECONDS);
    cluster.nodes[0].run_standalone(|node| {
        let source = Caller::new(node.client(), "any");
        wait_for_stream(&source, &path, "expiredPoints", |count| count == 2);
        wait::until("the files are removed", || {
            node.sandbox.data_files(".parquet").is_empty().then_some(())
        });
    });
}

/// Waits until the replicator has given up on its peer, and has then made its wrong clock the cluster time.
fn wait_until_alone_and_a_year_ahead(node: &ClusterNode) {
    // The replicator's clock in milliseconds since 1970, read while it reaches its database and no peer.
    let time_alone = || {
        assert_eq!(node.replicator_metric("database_up"), Some(1.0));
        let status = node.client().get("/cluster/metrics").json();
        assert!(status["peers"][0]["error"].as_str() > Some(""), "{status}");

        let list = node.client().get("/cluster/nodes").json();
        let mut nodes = list["nodes"].as_array().unwrap().iter();
        let local = nodes.find(|listed| listed["self"] == true).unwrap();
        Duration::from_millis(local["last_heartbeat"].as_u64().unwrap())
    };

    let since = wait::eventually(time_alone);
    let lead = since.saturating_sub(UNIX_EPOCH.elapsed().unwrap());
    assert!(lead.as_secs().cast_signed() > 364 * DAY_SECONDS, "{lead:?}");

    // Nothing shows that it has reported that time and asked for the database's state. It does both twice a second.
    wait::eventually(|| assert!(time_alone() > since + Duration::from_secs(4)));
}

#[test]
fn member_that_once_ran_a_year_ahead_without_a_majority_does_not_win_over_later_writes() {
    let mut cluster = Cluster::new(2).with_elections();
    let clock = FakeClock::install(&mut cluster.nodes[0].sandbox);
    let mut cluster = start(cluster);
    let far = Destination::start();
    create_stream(&caller(&cluster, 0), &far.proxy.url(), json!({}));

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    clock.set(365 * DAY_SECONDS);
    cluster.nodes[0].start();
    wait_until_alone_and_a_year_ahead(&cluster.nodes[0]);
    cluster.nodes[0].kill();
    clock.set(0);

    // Without replicators, neither member learns of the other's version.
    for index in 0..2 {
        cluster.nodes[index].start_database();
        write(&caller(&cluster, index), &format!("m v={index}i 0"));
    }
    cluster
        .nodes
        .iter_mut()
        .for_each(|node| node.start_replicator());
    cluster.wait_for_leader();

    let later = json!([["1970-01-01T00:00:00Z", 1]]);
    wait::until("the later value has won", || {
        (rows(&caller(&cluster, 0), "SELECT v FROM m") == later).then_some(())
    });
    far.wait_for("SELECT v FROM m", &later);
}
