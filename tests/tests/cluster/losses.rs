//! One node's damage stays on that node, and the cluster repairs it.

use std::fs;
use std::time::Duration;

use process_tests::clock::FakeClock;
use process_tests::cluster::{ClusterNode, wipe};
use process_tests::http_faults::HttpFaultProxy;
use process_tests::mirror::MirrorObjects;
use process_tests::{Cluster, DiskSnapshot, S3Service, wait};

use crate::{COUNT, READ_ALL, assert_mentions, is_healthy, points, start_with_points};

const WARNING: &str = "may lack points from";

fn quick_cluster() -> Cluster {
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    cluster
}

fn read_all(node: &ClusterNode) -> Option<u64> {
    let reply = node.client().try_query("d", READ_ALL).unwrap();
    reply.json()["results"][0]["series"][0]["values"][0][1].as_u64()
}

fn has_warning(node: &ClusterNode) -> bool {
    let status = node.client().get("/cluster/metrics");
    status.text().contains(WARNING)
}

#[test]
fn intact_nodes_keep_serving_when_a_node_loses_a_recent_file_and_its_wal() {
    let mut cluster = start_with_points(quick_cluster().with_elections());
    cluster.client(2).write("d", &points(100..110));
    cluster.wait_for_count(COUNT, 110);
    cluster.wait_in_sync(0);
    cluster.client(2).flush();

    cluster.nodes[2].kill();
    for file in cluster.nodes[2].sandbox.data_files(".parquet") {
        fs::write(file, "").unwrap();
    }
    wipe(cluster.nodes[2].sandbox.path(), &["wal"]);
    cluster.nodes[2].start();
    wait::until("the damaged node has healed", || {
        for intact in &cluster.nodes[..2] {
            assert_eq!(read_all(intact), Some(110));
        }
        let has_healed = read_all(&cluster.nodes[2]) == Some(110);
        (has_healed && cluster.nodes.iter().all(is_healthy)).then_some(())
    });
    cluster.wait_in_sync(0);
}

#[test]
fn points_that_only_a_damaged_disk_had_cause_a_warning_until_it_is_accepted() {
    let mut cluster = start_with_points(quick_cluster().with_elections());
    cluster.wait_in_sync(0);
    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", &points(100..110));
    cluster.client(2).flush();

    cluster.nodes[2].kill();
    for file in cluster.nodes[2].sandbox.data_files(".parquet") {
        fs::write(file, "").unwrap();
    }
    wipe(cluster.nodes[2].sandbox.path(), &["wal"]);
    cluster.nodes[2].start();
    cluster.wait_for_count(READ_ALL, 100);
    wait::until("all nodes warn", || {
        cluster.nodes.iter().all(has_warning).then_some(())
    });

    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.wait_for_count(READ_ALL, 100);
    cluster.wait_in_sync(0);
    wait::eventually(|| {
        assert_mentions(&cluster.nodes[0].run("cluster status"), WARNING);
    });

    let output = cluster.nodes[0].run("cluster accept-loss --db d --measurement m");
    assert_mentions(&output, "accepted:");
    assert!(!cluster.nodes.iter().any(has_warning));
    cluster.wait_for_count(READ_ALL, 100);
}

/// Starts a cluster whose last node has its points only in a bucket, which it reaches through a proxy.
fn start_with_evicted_file(service: &S3Service) -> (Cluster, HttpFaultProxy) {
    let proxy = HttpFaultProxy::start(service.url().trim_start_matches("http://"), 0);
    let mut cluster = quick_cluster().with_elections();
    cluster.set("compaction", "enabled", "false");
    let sandbox = &mut cluster.nodes[2].sandbox;
    MirrorObjects::configure(service, sandbox);
    sandbox.set("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    sandbox.set("storage.s3", "cache_max_mb", "0");

    let cluster = start_with_points(cluster);
    cluster.wait_in_sync(0);
    let sandbox = &cluster.nodes[2].sandbox;
    MirrorObjects::new(service, 3).wait_until_equal_to(sandbox, cluster.client(2));
    // The first comparison after the flush reads the file, and would download it again.
    cluster.wait_in_sync(0);
    wait::until("the file is evicted", || {
        sandbox.data_files(".parquet").is_empty().then_some(())
    });
    (cluster, proxy)
}

#[test]
fn missing_or_corrupt_object_is_repaired_before_the_nodes_count_as_equal() {
    for is_missing in [true, false] {
        let service = S3Service::s3s();
        let (cluster, _proxy) = start_with_evicted_file(&service);
        let bucket = MirrorObjects::new(&service, 3);
        let object = bucket
            .path("data")
            .join(bucket.data_files().first().unwrap());
        if is_missing {
            fs::remove_file(object).unwrap();
        } else {
            let mut content = fs::read(&object).unwrap();
            content[10] ^= 0xff;
            fs::write(object, content).unwrap();
        }

        assert_eq!(read_all(&cluster.nodes[2]), None);
        cluster.wait_in_sync(0);
        assert_eq!(read_all(&cluster.nodes[2]), Some(100));
        assert!(!cluster.nodes.iter().any(has_warning));
    }
}

#[test]
fn outage_of_a_bucket_quarantines_nothing_leaves_the_peers_ready_and_stops_a_removal() {
    let service = S3Service::s3s();
    let (cluster, proxy) = start_with_evicted_file(&service);
    let files = MirrorObjects::new(&service, 3).data_files();

    proxy.set_outage(true);
    assert_eq!(read_all(&cluster.nodes[2]), None);
    let has_stopped = wait::within(Duration::from_secs(4), || {
        let serves = |node: &ClusterNode| node.is_ready() && read_all(node) == Some(100);
        (!cluster.nodes[..2].iter().all(serves)).then_some(())
    });
    assert_eq!(has_stopped, None);
    for command in ["cluster status --wait-equal 1", "cluster remove-node 2"] {
        assert_mentions(&cluster.nodes[0].refusal(command), "only in S3");
    }

    proxy.set_outage(false);
    cluster.wait_for_count(READ_ALL, 100);
    let log = cluster.nodes[2].sandbox.log();
    assert!(!log.contains("quarantined"), "{log}");
    assert_eq!(MirrorObjects::new(&service, 3).data_files(), files);
}

#[test]
fn write_after_a_reset_survives_the_clock_of_the_snapshot() {
    let mut cluster = quick_cluster().with_elections();
    cluster.set("cluster", "raft_snapshot_threshold", "1");
    let sandboxes = cluster.nodes.iter_mut().map(|node| &mut node.sandbox);
    let clocks: Vec<FakeClock> = sandboxes.map(FakeClock::install).collect();
    clocks.iter().for_each(|clock| clock.set(-7200));
    let mut cluster = start_with_points(cluster);
    cluster.wait_in_sync(0);
    cluster.nodes[2].kill();
    let snapshot = DiskSnapshot::take(&cluster.nodes[2].sandbox);
    cluster.nodes[2].start();
    cluster.change_schema(0, "d", "DELETE FROM m WHERE time < 50");
    cluster.wait_for_count(COUNT, 50);

    cluster.nodes.iter_mut().for_each(ClusterNode::kill);
    clocks.iter().for_each(|clock| clock.set(0));
    let mut cluster = cluster.start_all();
    wait::until("the delete is purged", || {
        // A tombstone stays for as long as the WAL or a file has older points.
        cluster.client(0).write("d", "n v=1");
        cluster.nodes[0].run("compact --wait");
        let metrics = cluster.client(0).get("/metrics").text();
        metrics
            .contains("\nhyperbytedb_tombstones 0\n")
            .then_some(())
    });
    // More changes than the Raft log retains.
    for days in 1..=110 {
        let alter = format!("ALTER RETENTION POLICY autogen ON d SHARD DURATION {days}d");
        cluster.change_schema(0, "", &alter);
    }

    cluster.nodes[2].kill();
    snapshot.apply_to(&cluster.nodes[2].sandbox);
    clocks[2].set(-7200);
    cluster.nodes[2].start_database();
    cluster.client(2).write("d", &points(100..110));
    cluster.nodes[2].kill();
    clocks[2].set(0);
    cluster.nodes[2].start();
    cluster.wait_for_count(READ_ALL, 60);
    assert!(!cluster.nodes[2].sandbox.data_files(".untrusted").is_empty());
}

/// The entries of the peers make its WAL longer than it was before the reset.
#[test]
fn reset_is_noticed_after_a_backlog_has_arrived_but_a_restarted_replicator_sees_none() {
    const NOTICE: &str = "the database of this replicator has been replaced or reset";
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "anti_entropy_interval_secs", "3600");
    let mut cluster = start_with_points(cluster);
    let write_each = |cluster: &Cluster, index, numbers: std::ops::Range<u64>| {
        for number in numbers {
            cluster
                .client(index)
                .write("d", &points(number..number + 1));
        }
    };

    cluster.nodes[2].kill();
    let snapshot = DiskSnapshot::take(&cluster.nodes[2].sandbox);
    cluster.nodes[2].start();
    write_each(&cluster, 2, 100..105);
    cluster.wait_for_count(COUNT, 105);
    cluster.nodes[2].kill_replicator();
    write_each(&cluster, 2, 105..110);
    cluster.nodes[2].start_replicator();
    cluster.wait_for_count(COUNT, 110);
    assert!(!cluster.nodes[2].replicator_log().contains(NOTICE));

    cluster.nodes[2].kill();
    snapshot.apply_to(&cluster.nodes[2].sandbox);
    write_each(&cluster, 0, 110..160);
    cluster.nodes[2].start_database();
    wait::until("the backlog has arrived", || {
        (read_all(&cluster.nodes[2]) == Some(150)).then_some(())
    });
    cluster.nodes[2].start_replicator();
    cluster.wait_for_count(READ_ALL, 160);
    assert!(cluster.nodes[2].replicator_log().contains(NOTICE));
}

#[test]
fn expired_points_do_not_return_with_a_node_that_missed_the_short_duration() {
    let mut cluster = quick_cluster().with_elections();
    cluster.set("retention", "interval", "\"500ms\"");
    let mut cluster = start_with_points(cluster);
    cluster.wait_in_sync(0);
    cluster.client(0).flush();
    cluster.client(2).flush();
    cluster.nodes[2].kill();
    let alter = "ALTER RETENTION POLICY autogen ON d DURATION";
    cluster.change_schema(0, "", &format!("{alter} 8d"));
    wait::until("the hold has ended", || {
        cluster.nodes[0]
            .sandbox
            .data_files(".parquet")
            .is_empty()
            .then_some(())
    });
    cluster.change_schema(0, "", &format!("{alter} INF"));
    cluster.client(0).write("d", "m,h=later v=1 50");

    cluster.nodes[2].start();
    cluster.wait_for_count(READ_ALL, 1);
    cluster.wait_in_sync(0);
    cluster.wait_for_count(READ_ALL, 1);
}

#[test]
fn mistyped_duration_that_is_corrected_through_another_node_costs_no_point() {
    let cluster = start_with_points(quick_cluster());
    cluster.wait_in_sync(0);
    cluster.client(0).flush();
    let count = read_all(&cluster.nodes[0]).unwrap();

    let alter = "ALTER RETENTION POLICY autogen ON d DURATION";
    cluster.change_schema(0, "", &format!("{alter} 36500h"));
    wait::until("the points are hidden", || {
        cluster
            .client(1)
            .rows("d", READ_ALL)
            .is_empty()
            .then_some(())
    });

    cluster.change_schema(1, "", &format!("{alter} 36500d"));
    cluster.wait_for_count(READ_ALL, count);
}
