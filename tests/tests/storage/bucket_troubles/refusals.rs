//! The service, or a proxy in front of it, refuses some requests or cuts a listing short.

use std::sync::mpsc;

use process_tests::node::find_files;
use process_tests::{tools, wait};

use super::{Fixture, is_file_request, wait_for_health};

const QUOTA_EXCEEDED: (&str, &str) = (
    "403 Forbidden",
    "<Error><Code>QuotaExceeded</Code><Message>full</Message></Error>",
);

#[test]
fn full_bucket_keeps_the_inputs_of_a_compaction_and_gets_room_from_a_drop() {
    let fixture = Fixture::new();
    let node = fixture.start_with("m v=1 1");
    fixture.upload(&node, "d", "m v=2 2");
    node.client().run("CREATE DATABASE old");
    fixture.upload(&node, "old", "m v=3 3");
    let files = fixture.bucket.data_files();

    let objects = fixture.bucket.path("data");
    fixture.respond_with(move |head| {
        let is_full = find_files(&objects, ".parquet").len() >= 3;
        (is_full && is_file_request(head, "PUT")).then_some(QUOTA_EXCEEDED)
    });
    let compact = ["compact", "--wait", "--url", node.url()];
    tools::run(&mut fixture.sandbox.command(&compact));
    wait_for_health(&node, "QuotaExceeded");
    assert_eq!(fixture.bucket.manifest_files(), files);

    node.client().run("DROP DATABASE old");

    fixture
        .bucket
        .wait_until_equal_to(&fixture.sandbox, node.client());
    assert_eq!(fixture.bucket.data_files().len(), 1);
}

#[test]
fn refused_manifest_or_throttled_upload_ends_the_pass_before_its_deletes() {
    let fixture = Fixture::new();
    let node = fixture.start_with("m v=1 1");
    let files = fixture.bucket.data_files();
    fixture.respond_with(|head| head.contains("manifest").then_some(QUOTA_EXCEEDED));
    let _dropped = node.client().query("d", "DROP MEASUREMENT m");
    wait_for_health(&node, "QuotaExceeded");

    fixture.respond_with(|head| {
        let outage = is_file_request(head, "PUT").then_some(("429 Too Many Requests", ""));
        outage.or(head.contains("manifest").then_some(QUOTA_EXCEEDED))
    });
    node.client().write("d", "new v=1 1");
    node.client().flush();

    // A pass that went on would end at the manifest, with the other error.
    wait_for_health(&node, "HTTP status 429");
    assert_eq!(fixture.bucket.data_files(), files);
}

#[test]
fn file_that_a_proxy_refuses_is_reported_with_the_status_and_stops_no_other() {
    let fixture = Fixture::new();
    fixture.respond_with(|head| {
        let page = "<html><body><h1>Too large</h1><hr></body></html>";
        (is_file_request(head, "PUT") && head.contains("/large/"))
            .then_some(("413 Request Entity Too Large", page))
    });
    let node = fixture.sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "large v=1 1\nsmall v=1 1");
    node.client().flush();

    wait_for_health(&node, "HTTP status 413");

    let listed = Vec::from_iter(fixture.bucket.manifest_files());
    assert!(
        listed.len() == 1 && listed[0].contains("/small/"),
        "{listed:?}"
    );
}

#[test]
fn listing_that_is_cut_short_without_a_token_is_an_error_and_no_loss() {
    let mut fixture = Fixture::new();
    fixture.sandbox.set("storage.s3", "cache_max_mb", "0");
    let node = fixture.start_with("m v=1 1");
    fixture.wait_for_eviction();
    node.stop();
    let files = fixture.bucket.manifest_files();

    fixture.respond_with(|head| {
        let page = "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>";
        head.contains("list-type=2").then_some(("200 OK", page))
    });
    let node = fixture.sandbox.start();

    wait_for_health(&node, "no continuation token");
    assert_eq!(fixture.bucket.manifest_files(), files);
    assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 1);
}

#[test]
fn idle_node_reports_an_unreachable_bucket_until_it_answers_again() {
    let fixture = Fixture::new();
    // s3s-fs cannot list uploads. The passes would ask it again, and so would report the failure themselves.
    fixture.respond_with(|head| {
        head.contains("?uploads").then_some((
            "200 OK",
            "<ListMultipartUploadsResult></ListMultipartUploadsResult>",
        ))
    });
    let node = fixture.start_with("m v=1 1");
    fixture.bucket.wait_for_beats(2);

    let (requests, refused) = mpsc::channel();
    fixture.respond_with(move |_| {
        let _test_may_have_ended = requests.send(());
        Some(("403 Forbidden", ""))
    });

    wait_for_health(&node, "HTTP status 403");

    // The idle passes between these beats succeed.
    refused.try_iter().for_each(drop);
    let mut beats = 0;
    wait::until("three more beats", || {
        let health = node.client().get("/health");
        assert_eq!(health.status, 200);
        assert!(
            health.text().contains("HTTP status 403"),
            "{}",
            health.text()
        );
        beats += refused.try_iter().count();
        (beats >= 3).then_some(())
    });

    let metrics = node.client().get("/metrics").text();
    let has_failed_pass = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("hyperbytedb_bucket_failures_total "))
        .any(|count| count != "0");
    assert!(!has_failed_pass, "the node was not idle");

    fixture.respond_with(|_| None);
    wait_for_health(&node, "\"ready for queries and writes\"");
}
