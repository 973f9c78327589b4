//! `hyperbytedb repair` on a node whose S3 bucket may have a damaged file, or older files in its place.

use std::fs;
use std::path::Path;

use process_tests::cluster::wipe;
use process_tests::{Node, advice, wait};

use super::{Fixture, is_file_request};

fn run(fixture: &Fixture, node: &Node, arguments: &[&str]) -> (bool, String) {
    fixture
        .sandbox
        .run_with_config(&[arguments, &["--url", node.url()]].concat())
}

#[track_caller]
fn succeed(fixture: &Fixture, node: &Node, arguments: &[&str]) -> String {
    let (is_success, output) = run(fixture, node, arguments);
    assert!(is_success, "{output}");
    output
}

fn corrupt(path: &Path) {
    let mut content = fs::read(path).unwrap();
    content[20] ^= 1;
    fs::write(path, content).unwrap();
}

fn count(node: &Node, measurement: &str) -> usize {
    let query = format!("SELECT v FROM {measurement}");
    node.client().rows("d", &query).len()
}

#[test]
fn file_is_not_given_up_while_the_bucket_does_not_answer_and_is_then_fetched() {
    let fixture = Fixture::new();
    fixture.start_with("m v=1 1").stop();
    let node = fixture.sandbox.start();
    let assert_refused = |text| {
        let (is_success, output) = run(&fixture, &node, &["repair", "--accept-loss"]);
        assert!(!is_success && output.contains(text), "{output}");
    };

    // The listing of a single file has its name too.
    fixture.respond_with(|head| is_file_request(head, "GET").then_some(("403 Forbidden", "")));
    corrupt(&fixture.sandbox.data_files(".parquet")[0]);
    assert_refused("cannot list it");

    fixture.respond_with(|head| {
        let is_download = is_file_request(head, "GET") && !head.contains("list-type");
        is_download.then_some(("403 Forbidden", ""))
    });
    assert_refused("cannot download it");

    fixture.respond_with(|_| None);
    let output = succeed(&fixture, &node, &["repair", "--accept-loss"]);
    assert!(!output.contains("given up"), "{output}");
    assert_eq!(count(&node, "m"), 1);
}

#[test]
fn files_are_given_up_once_the_bucket_has_shown_their_objects_to_be_missing_or_corrupt() {
    let fixture = Fixture::new();
    fixture.start_with("a v=1 1\nb v=1 1\nc v=1 1").stop();
    let (first_path, missing_object) = fixture.file_and_object("a");
    let (second_path, corrupt_object) = fixture.file_and_object("b");
    fs::remove_file(missing_object).unwrap();
    corrupt(&corrupt_object);
    for path in [first_path, second_path] {
        corrupt(&fixture.sandbox.data_dir().join(path));
    }
    let node = fixture.sandbox.start();

    succeed(&fixture, &node, &["repair", "--accept-loss"]);

    assert_eq!(fixture.sandbox.data_files(".damaged").len(), 2);
    assert_eq!(node.client().rows("d", "SHOW MEASUREMENTS"), [["c"]]);
    wait::eventually(|| {
        assert_eq!(fixture.bucket.manifest_files().len(), 1);
        assert_eq!(node.client().get("/health").status, 200);
    });
}

#[test]
fn file_in_whose_place_the_mirror_keeps_older_ones_is_not_given_up_and_the_advice_brings_those_back()
 {
    let mut fixture = Fixture::new();
    let node = fixture.start_with("m v=1 1");
    fixture.upload(&node, "d", "m v=2 2");
    node.stop();
    fixture.sandbox.set("storage", "backend", "'local'");
    let node = fixture.sandbox.start();
    succeed(&fixture, &node, &["compact", "--wait"]);
    let [compacted] = wait::until("one file", || {
        <[_; 1]>::try_from(fixture.sandbox.data_files(".parquet")).ok()
    });
    node.stop();
    corrupt(&compacted);
    fixture.sandbox.set("storage", "backend", "'s3'");
    let node = fixture.sandbox.start();

    let (is_success, output) = run(&fixture, &node, &["repair", "--accept-loss"]);
    assert!(
        !is_success && output.contains("keeps older files"),
        "{output}"
    );
    node.stop();
    advice::follow(&output, "hyperbytedb recover --from s3 --force");

    assert_eq!(count(&fixture.sandbox.start(), "m"), 2);
}

#[test]
fn files_that_a_recovery_has_skipped_are_put_back_with_their_series_or_given_up() {
    let fixture = Fixture::new();
    let node = fixture.start_with("a,h=x v=1 1");
    succeed(&fixture, &node, &["backup", "--to", "backups"]);
    fixture.upload(&node, "d", "b v=1 1\nc v=1 1");
    node.stop();
    wipe(fixture.sandbox.path(), &["data", "wal", "meta"]);
    for measurement in ["a", "b"] {
        fs::remove_file(fixture.file_and_object(measurement).1).unwrap();
    }
    let (is_recovered, output) =
        fixture
            .sandbox
            .run_with_config(&["recover", "--from", "s3", "--skip-missing"]);
    assert!(is_recovered, "{output}");
    let node = fixture.sandbox.start();

    let (_, output) = run(&fixture, &node, &["repair", "--from", "backups"]);
    assert!(output.contains("put back: d/autogen/a/"), "{output}");
    succeed(&fixture, &node, &["repair", "--accept-loss"]);

    assert_eq!(node.client().rows("d", "SHOW SERIES"), [["a,h=x"], ["c"]]);
    assert_eq!(count(&node, "a"), 1);
    wait::eventually(|| {
        assert_eq!(fixture.bucket.manifest_files().len(), 2);
        assert_eq!(node.client().get("/health").status, 200);
    });
}
