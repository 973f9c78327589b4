//! The S3 mirrors of nodes that are wiped or reset.

mod recipes;
mod replacements;

use process_tests::mirror::{MirrorObjects, wait_for_refusal};
use process_tests::{Cluster, DiskSnapshot, S3Service};

use crate::{COUNT, assert_mentions, points, start_with_points};

fn start_mirrored_cluster(service: &S3Service) -> Cluster {
    start_mirrored_nodes(service, 3)
}

fn start_mirrored_nodes(service: &S3Service, count: usize) -> Cluster {
    let mut cluster = Cluster::new(count).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("compaction", "enabled", "false");
    for node in &mut cluster.nodes {
        MirrorObjects::configure(service, &mut node.sandbox);
    }
    let cluster = start_with_points(cluster);
    (0..count).for_each(|index| wait_for_mirror(service, &cluster, index));
    cluster
}

fn wait_for_mirror(service: &S3Service, cluster: &Cluster, index: usize) {
    let bucket = MirrorObjects::new(service, index + 1);
    bucket.wait_until_equal_to(&cluster.nodes[index].sandbox, cluster.client(index));
    bucket.wait_for_beats(2);
}

/// Writes through a node, and waits until the last node's bucket has the points.
fn write_and_mirror(service: &S3Service, cluster: &Cluster, writer: usize, total: u64) {
    cluster
        .client(writer)
        .write("d", &points(total - 10..total));
    cluster.wait_for_count(COUNT, total);
    let last = cluster.nodes.len() - 1;
    wait_for_mirror(service, cluster, last);
    assert_eq!(cluster.client(last).get("/health").status, 200);
}

/// With writes of its own, the node gets a new identity. Without, its peers do not notice the reset.
#[test]
fn reset_node_mirrors_again_by_itself_whether_or_not_it_had_accepted_writes() {
    for writer in [2, 0] {
        let service = S3Service::s3s();
        let mut cluster = start_mirrored_cluster(&service);
        cluster.nodes[2].kill();
        let snapshot = DiskSnapshot::take(&cluster.nodes[2].sandbox);
        cluster.nodes[2].start();
        write_and_mirror(&service, &cluster, writer, 110);

        cluster.nodes[2].kill();
        snapshot.apply_to(&cluster.nodes[2].sandbox);
        cluster.nodes[2].start();
        cluster.wait_for_count(COUNT, 110);
        write_and_mirror(&service, &cluster, 0, 120);

        cluster.nodes[2].kill();
        cluster.nodes[2].start();
        write_and_mirror(&service, &cluster, 0, 130);
    }
}

#[test]
fn cluster_whose_nodes_were_all_reset_leaves_its_buckets_unchanged() {
    let service = S3Service::s3s();
    let mut cluster = start_mirrored_cluster(&service);
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let snapshots = cluster
        .nodes
        .iter()
        .map(|node| DiskSnapshot::take(&node.sandbox));
    let snapshots: Vec<DiskSnapshot> = snapshots.collect();
    let mut cluster = cluster.start_all();
    write_and_mirror(&service, &cluster, 0, 110);
    let bucket = MirrorObjects::new(&service, 3);
    let files = bucket.manifest_files();

    for (node, snapshot) in cluster.nodes.iter_mut().zip(&snapshots) {
        node.kill();
        snapshot.apply_to(&node.sandbox);
    }
    let cluster = cluster.start_all();
    assert_mentions(&wait_for_refusal(cluster.client(2)), "was reset");
    assert_eq!(bucket.manifest_files(), files);
    assert_eq!(bucket.data_files(), files);
}
