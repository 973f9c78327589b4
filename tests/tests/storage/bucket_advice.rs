//! The advice for a node that has lost its disk leads to the points in its bucket.

use process_tests::cluster::wipe;
use process_tests::{S3Service, Sandbox, advice, tools};

use crate::bucket::s3_sandbox;

const ALL_DIRECTORIES: [&str; 3] = ["data", "wal", "meta"];
const RECOVER: &str = "hyperbytedb recover";

/// A stopped node whose bucket has two points, and whose backup has one.
fn node_with_older_backup(service: &S3Service) -> Sandbox {
    let sandbox = s3_sandbox(service);
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=1 1");
    tools::run(&mut sandbox.command(&["backup", "--to", "backups", "--url", node.url()]));
    node.client().write("d", "m v=2 1700000000000000000");
    node.stop();
    sandbox
}

#[track_caller]
fn assert_has_both_points(sandbox: &Sandbox) {
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 2);
    node.stop();
}

#[test]
fn node_without_its_files_or_its_catalog_is_sent_to_its_bucket() {
    for lost in [&["data"][..], &["data", "meta"]] {
        let service = S3Service::s3s();
        let sandbox = node_with_older_backup(&service);
        wipe(sandbox.path(), lost);
        let refusal = sandbox.run_until_exit().output;
        assert!(refusal.contains("mounted"), "{refusal}");
        assert!(!refusal.contains("--from files"), "{refusal}");

        advice::follow(&refusal, RECOVER);
        assert_has_both_points(&sandbox);
    }
}

#[test]
fn rebuild_that_gives_up_all_files_leads_back_to_the_bucket() {
    let service = S3Service::s3s();
    let sandbox = node_with_older_backup(&service);
    wipe(sandbox.path(), &["data"]);
    let rebuild = ["recover", "--from", "files", "--force"];

    let (_, refusal) = sandbox.run_with_config(&rebuild[..3]);
    let (_, report) = sandbox.run_with_config(&rebuild);

    assert_eq!(
        advice::find(&refusal, RECOVER),
        advice::find(&report, RECOVER)
    );
    advice::follow(&report, RECOVER);
    assert_has_both_points(&sandbox);
}

#[test]
fn restore_on_a_new_machine_names_the_bucket_even_after_a_refused_start() {
    let service = S3Service::s3s();
    let sandbox = node_with_older_backup(&service);
    let restore = ["restore", "--from", "backups", "--force"];

    wipe(sandbox.path(), &ALL_DIRECTORIES);
    assert!(!sandbox.run_until_exit().status.success());
    let (is_restored, refusal) = sandbox.run_with_config(&restore[..3]);
    assert!(
        !is_restored && refusal.contains("The bucket then loses"),
        "{refusal}"
    );
    let (is_restored, warning) = sandbox.run_with_config(&restore);
    assert!(is_restored, "{warning}");
    assert_eq!(
        advice::find(&refusal, RECOVER),
        advice::find(&warning, RECOVER)
    );
    advice::follow(&warning, RECOVER);
    assert_has_both_points(&sandbox);

    wipe(sandbox.path(), &ALL_DIRECTORIES);
    advice::follow(&sandbox.run_with_config(&restore[..3]).1, RECOVER);
    assert_has_both_points(&sandbox);
}
