//! A member that has lost its disk starts again with empty directories, and with the same prefix.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::cluster::{ClusterNode, wipe};
use process_tests::disk::SmallDisk;
use process_tests::http_faults::HttpFaultProxy;
use process_tests::mirror::{MirrorObjects, wait_for_refusal};
use process_tests::node::find_files;
use process_tests::random::SeededRng;
use process_tests::{Cluster, S3Service, Sandbox, tools, wait};

use super::{wait_for_mirror, write_and_mirror};
use crate::{assert_mentions, start_with_points};

/// Its name is percent-encoded in the keys of its objects.
const UNDELIVERED: &str = "°C,room=a v=1 1\n°C,room=b v=2 2";
const READ_UNDELIVERED: &str = "SELECT * FROM \"°C\"";

/// Three members, of which only the last has a mirror.
fn cluster_with_one_mirror(service: &S3Service) -> Cluster {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("compaction", "enabled", "false");
    MirrorObjects::configure(service, &mut cluster.nodes[2].sandbox);
    cluster
}

fn health(node: &ClusterNode) -> String {
    let health = node.client().get("/health").json();
    health["message"].as_str().unwrap().to_string()
}

/// Waits until the last member's beat says that all writes so far have been delivered.
fn wait_for_delivery(service: &S3Service, cluster: &Cluster) {
    let now_ns = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_nanos() as u64;
    wait_for_mirror(service, cluster, 2);

    let bucket = MirrorObjects::new(service, 3);
    wait::until("a beat confirms the delivery", || {
        (bucket.beat()["complete_until_ns"].as_u64()? > now_ns).then_some(())
    });
}

/// Has a member upload points that no peer gets, and then empties its directories.
fn lose_disk_with_undelivered_points(node: &mut ClusterNode) {
    node.kill_replicator();
    node.client().write("d", UNDELIVERED);
    // A clean stop uploads the last flush.
    node.database.take().unwrap().stop();
    node.wipe();
}

/// Waits for the warning of saved files, and returns the prefix that it names.
fn wait_for_saved_files(node: &ClusterNode) -> String {
    wait::eventually(|| {
        assert_eq!(node.client().get("/health").status, 200);
        let message = health(node);
        let (_, rest) = message.split_once("saved in s3://files/").expect(&message);
        rest.split(' ').next().unwrap().to_string()
    })
}

/// Follows "Saved files" in `docs/cluster/mirrors.md`, and checks that the cluster then has the undelivered points.
fn import_saved_points(service: &S3Service, cluster: &Cluster, prefix: &str) {
    let mut reader = service.configure(Sandbox::new());
    for section in ["continuous_queries", "retention", "subscriptions"] {
        reader.set(section, "enabled", "false");
    }
    reader.set("storage", "backend", "'s3'");
    reader.set("storage.s3", "bucket", "'files'");
    reader.set("storage.s3", "prefix", &format!("{prefix:?}"));

    let (is_recovered, output) = reader.run_with_config(&["recover", "--from", "s3"]);
    assert!(is_recovered, "{output}");
    let node = reader.start();
    let export = ["export", "--db", "d", "--out", "d.lp", "--url", node.url()];
    tools::run(&mut reader.command(&export));
    node.stop();

    assert_eq!(cluster.client(0).rows("d", READ_UNDELIVERED).len(), 0);
    let url = cluster.nodes[0].url();
    tools::run(&mut reader.command(&["import", "d.lp", "--url", &url]));
    assert_eq!(cluster.client(0).rows("d", READ_UNDELIVERED).len(), 2);
}

#[test]
fn member_whose_points_were_all_delivered_is_replaced_without_a_copy_or_a_warning() {
    let service = S3Service::s3s();
    let bucket = MirrorObjects::new(&service, 3);
    let mut cluster = start_with_points(cluster_with_one_mirror(&service));
    wait_for_delivery(&service, &cluster);

    // Without its replicator, the restarted database can only repeat what the last beat has said.
    cluster.nodes[2].kill();
    cluster.nodes[2].start_database();
    bucket.wait_for_beats(2);
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    write_and_mirror(&service, &cluster, 0, 110);

    assert!(!bucket.path("replaced").exists());
    assert_eq!(health(&cluster.nodes[2]), "ready for queries and writes");
}

#[test]
fn replaced_member_saves_its_undelivered_points_before_the_takeover_and_warns_of_them() {
    let service = S3Service::s3s();
    let bucket = MirrorObjects::new(&service, 3);
    let refuses_copies = Arc::new(AtomicBool::new(true));
    let is_refusing = refuses_copies.clone();
    let proxy = HttpFaultProxy::with_interceptor(
        service.url().trim_start_matches("http://"),
        0,
        Box::new(move |head, _| {
            // As a bucket policy that requires encryption would.
            let is_encrypted = head.contains("x-amz-server-side-encryption: AES256");
            let is_refused = head.contains("x-amz-copy-source")
                && (is_refusing.load(Ordering::SeqCst) || !is_encrypted);
            is_refused.then_some(("403 Forbidden", "<Error><Code>AccessDenied</Code></Error>"))
        }),
    );
    let mut cluster = cluster_with_one_mirror(&service);
    let sandbox = &mut cluster.nodes[2].sandbox;
    sandbox.set("storage.s3", "endpoint", &format!("{:?}", proxy.url()));
    sandbox.set("storage.s3", "sse", "'AES256'");
    let mut cluster = start_with_points(cluster);
    wait_for_delivery(&service, &cluster);
    lose_disk_with_undelivered_points(&mut cluster.nodes[2]);
    let last_beat = bucket.beat();

    cluster.nodes[2].start();
    let refusal = wait_for_refusal(cluster.client(2));
    assert_mentions(&refusal, "AccessDenied");
    assert_mentions(&refusal, "node-3/owner gives those points up");
    assert_eq!(bucket.beat(), last_beat);

    refuses_copies.store(false, Ordering::SeqCst);
    let prefix = wait_for_saved_files(&cluster.nodes[2]);
    write_and_mirror(&service, &cluster, 0, 110);
    assert_mentions(&cluster.nodes[2].sandbox.log(), &prefix);
    assert_eq!(find_files(&bucket.path("replaced"), ".parquet").len(), 1);
    import_saved_points(&service, &cluster, &prefix);

    // A running node would notice within a minute.
    fs::remove_dir_all(service.object_path(&prefix)).unwrap();
    cluster.nodes[2].kill();
    cluster.nodes[2].start();
    write_and_mirror(&service, &cluster, 0, 120);
    assert_eq!(health(&cluster.nodes[2]), "ready for queries and writes");
}

/// The replicators keep the cluster alive, so its members finish their syncs from each other, without any point.
#[test]
fn member_saves_its_delivered_points_if_all_peers_have_lost_their_data_too() {
    let service = S3Service::s3s();
    let mut cluster = start_with_points(cluster_with_one_mirror(&service));
    cluster.client(2).write("d", UNDELIVERED);
    wait_for_delivery(&service, &cluster);

    for node in &mut cluster.nodes {
        node.kill();
        wipe(node.sandbox.path(), &["data", "wal", "meta"]);
    }
    let cluster = cluster.start_all();

    let prefix = wait_for_saved_files(&cluster.nodes[2]);
    cluster.nodes[0].wait_for_state("member");
    import_saved_points(&service, &cluster, &prefix);
}

#[test]
fn replaced_member_leaves_out_a_doubtful_file_whose_object_is_missing() {
    let service = S3Service::s3s();
    let bucket = MirrorObjects::new(&service, 3);
    let mut cluster = start_with_points(cluster_with_one_mirror(&service));
    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", "missing v=1 1");
    lose_disk_with_undelivered_points(&mut cluster.nodes[2]);
    fs::remove_dir_all(bucket.path("data/d/autogen/missing")).unwrap();

    cluster.nodes[2].start();

    let prefix = wait_for_saved_files(&cluster.nodes[2]);
    import_saved_points(&service, &cluster, &prefix);
}

#[test]
#[ignore = "needs MinIO: run `make minio`"]
fn minio_keeps_the_undelivered_points_of_a_replaced_member() {
    let service = S3Service::minio();
    let mut cluster = start_with_points(cluster_with_one_mirror(&service));
    lose_disk_with_undelivered_points(&mut cluster.nodes[2]);

    cluster.nodes[2].start();

    let prefix = wait_for_saved_files(&cluster.nodes[2]);
    import_saved_points(&service, &cluster, &prefix);
}

#[test]
fn member_whose_new_disk_is_smaller_than_the_data_finishes_its_sync_as_root() {
    const MEASUREMENTS: usize = 16;
    let service = S3Service::s3s();
    let mut cluster = start_with_points(cluster_with_one_mirror(&service));
    wait_for_mirror(&service, &cluster, 2);
    cluster.nodes[2].wipe();

    // Each measurement takes about a MiB.
    let mut rng = SeededRng::new(1);
    for measurement in 0..MEASUREMENTS {
        let lines: String = (0..140)
            .map(|time| format!("n{measurement} s=\"{}\" {time}\n", rng.text(10_000)))
            .collect();
        cluster.client(0).write("d", &lines);
    }

    let sandbox = &mut cluster.nodes[2].sandbox;
    sandbox.set("storage.s3", "cache_max_mb", "1");
    sandbox.set("storage", "disk_min_free_mb", "4");
    sandbox.set("storage", "cache_max_memory_mb", "4");
    sandbox.set("flush", "wal_size_threshold_mb", "2");
    let _disk = SmallDisk::mount(&sandbox.data_dir(), 14);
    cluster.nodes[2].start();

    cluster.nodes[2].wait_for_state("member");
    for measurement in 0..MEASUREMENTS {
        cluster.wait_for_count(&format!("SELECT count(s) FROM n{measurement}"), 140);
    }
    cluster.nodes[2].kill();
}

#[test]
fn mirror_of_a_member_in_its_initial_sync_is_recovered_only_with_consent_until_the_sync_ends() {
    let service = S3Service::s3s();
    let bucket = MirrorObjects::new(&service, 3);
    let mut cluster = start_with_points(cluster_with_one_mirror(&service));
    wait_for_delivery(&service, &cluster);
    let old_files = bucket.data_files();

    // A node that takes its disk for full stores no point, so its sync lasts.
    let node = &mut cluster.nodes[2];
    node.wipe();
    node.sandbox
        .set("storage", "disk_min_free_mb", "1000000000");
    node.start();
    wait::until("the manifest is marked", || {
        (bucket.manifest()["is_in_initial_sync"] == true).then_some(())
    });
    node.database.take().unwrap().stop();

    let recover = |options: &[&str]| {
        let mut spare = Sandbox::new().with("cluster", "node_id", "3");
        MirrorObjects::configure(&service, &mut spare);
        spare.run_with_config(&[&["recover", "--from", "s3"], options].concat())
    };
    let (is_recovered, refusal) = recover(&[]);
    assert!(!is_recovered, "{refusal}");
    assert_mentions(&refusal, "another member's mirror");
    assert_mentions(&refusal, "--skip-missing --config");
    let (is_recovered, warning) = recover(&["--skip-missing"]);
    assert!(is_recovered, "{warning}");
    assert_mentions(&warning, "any table may lack points");
    assert_eq!(bucket.data_files(), old_files);

    node.sandbox.unset("storage", "disk_min_free_mb");
    node.start_database();
    wait::until("the mark is gone", || {
        let manifest = bucket.manifest();
        (manifest.is_object() && manifest["is_in_initial_sync"].is_null()).then_some(())
    });
    assert!(
        !bucket.manifest_files().is_empty(),
        "the fetched points are still in memory"
    );
}
