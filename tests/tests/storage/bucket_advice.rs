//! The advice for a node that has lost its disk leads to the points in its bucket.

use process_tests::cluster::wipe;
use process_tests::mirror::MirrorObjects;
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

#[test]
fn restore_offers_another_prefix_first_and_that_keeps_the_restore_and_the_old_mirror() {
    let service = S3Service::s3s();
    let mut sandbox = node_with_older_backup(&service);
    let old_mirror = MirrorObjects::with_prefix(&service, "some/where/", 1);
    let old_files = old_mirror.manifest_files();
    let restore = ["restore", "--from", "backups", "--force"];

    for arguments in [&restore[..3], &restore] {
        let (_, message) = sandbox.run_with_config(arguments);
        let (before_recovery, _) = message.split_once(RECOVER).expect(&message);
        assert!(
            before_recovery.contains("another storage.s3.prefix"),
            "{message}"
        );
    }

    sandbox.set("storage.s3", "prefix", "'elsewhere'");
    let node = sandbox.start();
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
    node.stop();
    assert_eq!(old_mirror.manifest_files(), old_files);
}

#[test]
fn restore_never_advises_a_member_to_recover_from_its_bucket() {
    let service = S3Service::s3s();
    let mut sandbox = node_with_older_backup(&service);
    sandbox.set("cluster", "enabled", "true");
    sandbox.set("cluster", "secret", "'a-secret-of-the-cluster'");
    let restore = ["restore", "--from", "backups", "--force"];

    let over_a_node = sandbox.run_with_config(&restore[..3]);
    wipe(sandbox.path(), &ALL_DIRECTORIES);
    let into_empty_directories = sandbox.run_with_config(&restore[..3]);
    let forced = sandbox.run_with_config(&restore);

    assert!(forced.0, "{}", forced.1);
    for (_, message) in [over_a_node, into_empty_directories, forced] {
        assert!(message.contains("another storage.s3.prefix"), "{message}");
        assert!(!message.contains(RECOVER), "{message}");
    }
}

#[test]
fn rebuild_without_a_catalog_leads_back_to_the_bucket_whether_or_not_it_skips_a_file() {
    for skips_file in [false, true] {
        let service = S3Service::s3s();
        let sandbox = node_with_older_backup(&service);
        wipe(sandbox.path(), &["meta"]);
        if skips_file {
            std::fs::write(&sandbox.data_files(".parquet")[0], "corrupt").unwrap();
        }

        let (is_rebuilt, report) = sandbox.run_with_config(&["recover", "--from", "files"]);

        assert!(
            is_rebuilt && report.contains("not yet uploaded"),
            "{report}"
        );
        assert_eq!(report.contains("or skipped"), skips_file, "{report}");
        assert!(!report.contains("prefix"), "{report}");
        advice::follow(&report, RECOVER);
        assert_has_both_points(&sandbox);
    }
}
