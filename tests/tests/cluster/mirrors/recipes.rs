//! The recipes of `docs/cluster/` for clusters with S3.

use std::fs;

use process_tests::mirror::{MirrorObjects, wait_for_refusal};
use process_tests::{Cluster, S3Service, advice};

use super::{start_mirrored_cluster, start_mirrored_nodes, wait_for_mirror, write_and_mirror};
use crate::{COUNT, assert_mentions, points};

const RECOVER: [&str; 3] = ["recover", "--from", "s3"];

fn move_folder_away(service: &S3Service, node_id: usize) {
    let folder = format!("node-{node_id}");
    let target = service.object_path(&format!("old-{folder}"));
    fs::rename(service.object_path(&folder), target).unwrap();
}

/// The time and the size of a member's mirror.
fn inspect_bucket(cluster: &Cluster, index: usize) -> (i64, u64) {
    let sandbox = &cluster.nodes[index].sandbox;
    let (is_intact, output) = sandbox.run_with_config(&["inspect", "bucket", "--json"]);
    assert!(is_intact, "{output}");

    let report: serde_json::Value = serde_json::from_str(&output).unwrap();
    let taken_ns = report["taken_ns"].as_i64().unwrap();
    (taken_ns, report["bytes"].as_u64().unwrap())
}

#[test]
fn emptied_member_of_a_rebuilt_cluster_mirrors_again_after_the_advice_of_the_command() {
    let service = S3Service::s3s();
    let mut cluster = start_mirrored_nodes(&service, 2);
    cluster.nodes[1].wipe();

    let output = cluster.nodes[0].force_new_cluster();
    assert_mentions(&output, "move its folder PREFIX/node-ID/ away");

    // An operator who has missed the advice is not sent to a recovery, which would take the member out of service.
    cluster.nodes[1].start();
    let refusal = wait_for_refusal(cluster.client(1));
    assert_mentions(&refusal, "set another storage.s3.prefix");
    assert!(!refusal.contains("hyperbytedb recover"), "{refusal}");

    move_folder_away(&service, 2);
    write_and_mirror(&service, &cluster, 0, 110);
    wait_for_mirror(&service, &cluster, 0);
}

#[test]
fn recovery_of_a_member_is_refused_and_its_advice_brings_the_member_back() {
    let service = S3Service::s3s();
    let mut cluster = start_mirrored_cluster(&service);
    cluster.nodes[2].wipe();

    let (is_recovered, refusal) = cluster.nodes[2].sandbox.run_with_config(&RECOVER);

    assert!(!is_recovered, "{refusal}");
    assert_mentions(&refusal, "start this node with empty directories");
    cluster.nodes[2].start();
    write_and_mirror(&service, &cluster, 0, 110);
}

#[test]
fn cluster_that_has_lost_all_its_disks_is_recovered_from_the_newest_mirror() {
    let service = S3Service::s3s();
    let mut cluster = start_mirrored_cluster(&service);
    for index in [0, 2] {
        cluster.nodes[index].wipe();
    }
    cluster.client(1).write("d", &points(100..110));
    wait_for_mirror(&service, &cluster, 1);
    cluster.nodes[1].database.take().unwrap().stop();
    cluster.nodes[1].wipe();

    let (newest_ns, largest_bytes) = inspect_bucket(&cluster, 1);
    for index in [0, 2] {
        let (taken_ns, bytes) = inspect_bucket(&cluster, index);
        assert!(taken_ns < newest_ns && bytes < largest_bytes);
    }
    let (_, refusal) = cluster.nodes[1].sandbox.run_with_config(&RECOVER);
    let command = advice::find(&refusal, "hyperbytedb recover");
    assert_mentions(command, "recover --from s3 --force");
    let forced = [&RECOVER[..], &["--force"]].concat();
    let (is_recovered, output) = cluster.nodes[1].sandbox.run_with_config(&forced);
    assert!(is_recovered, "{output}");
    assert_mentions(&output, "cannot rejoin its cluster");
    cluster.nodes[1].start();

    // The recipe offers both ways.
    cluster.nodes[0]
        .sandbox
        .set("storage.s3", "prefix", "'second'");
    move_folder_away(&service, 3);
    for index in [0, 2] {
        cluster.nodes[index].start();
    }

    cluster.wait_for_count(COUNT, 110);
    cluster.wait_in_sync(1);
    write_and_mirror(&service, &cluster, 0, 120);
    wait_for_mirror(&service, &cluster, 1);
    MirrorObjects::with_prefix(&service, "second/", 1)
        .wait_until_equal_to(&cluster.nodes[0].sandbox, cluster.client(0));
}
