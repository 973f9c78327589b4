//! `recover --from s3 --skip-missing`, and the return of the files that it has skipped.

use std::fs;

use process_tests::client::url_encode;
use process_tests::cluster::wipe;
use process_tests::{Node, wait};

use super::{Fixture, is_file_request, wait_for_health};

const RECOVER: [&str; 3] = ["recover", "--from", "s3"];
const LINES: &str = "a,h=x v=1 1\na,h=y v=2 1\nb,h=x v=3 1\nc,h=x v=4 1";

fn recover(fixture: &Fixture, options: &[&str]) -> (bool, String) {
    fixture
        .sandbox
        .run_with_config(&[&RECOVER[..], options].concat())
}

fn lose_disk(fixture: &Fixture, node: Node) {
    node.stop();
    wipe(fixture.sandbox.path(), &["data", "wal", "meta"]);
}

fn wait_until_healthy(node: &Node) {
    wait::eventually(|| {
        let health = node.client().get("/health");
        assert_eq!(health.status, 200, "{}", health.text());
    });
}

fn sum(node: &Node, measurement: &str) -> f64 {
    let rows = node
        .client()
        .rows("d", &format!("SELECT sum(v) FROM {measurement}"));
    rows[0][1].as_f64().unwrap()
}

#[test]
fn missing_object_is_skipped_only_on_request_and_returns_without_its_deleted_points() {
    let fixture = Fixture::new();
    let node = fixture.start_with(LINES);
    node.client().run("CREATE USER u WITH PASSWORD 'p'");
    lose_disk(&fixture, node);
    let (path, object) = fixture.file_and_object("a");
    let content = fs::read(&object).unwrap();
    fs::remove_file(&object).unwrap();

    for options in [&[][..], &["--force"]] {
        let (is_recovered, output) = recover(&fixture, options);
        assert!(
            !is_recovered && output.contains("--skip-missing"),
            "{output}"
        );
        assert!(output.contains("1 file of d.autogen.a."), "{output}");
    }
    let (is_recovered, output) = recover(&fixture, &["--skip-missing"]);
    assert!(
        is_recovered && output.contains(&format!("skipped: {path}")),
        "{output}"
    );

    let node = fixture.sandbox.start();
    let client = node.client();
    assert_eq!(sum(&node, "b"), 3.0);
    assert_eq!(client.rows("d", "SHOW USERS").len(), 1);
    wait_for_health(&node, &path);
    for query in [
        "SELECT v FROM a",
        "SELECT count(v) FROM a WHERE h = 'y'",
        "SELECT v FROM /^a/",
    ] {
        assert!(client.query_error("d", query).contains(&path));
    }
    // The index now has a series, but not the one that the query selects.
    client.write("d", "a,h=x v=5 2");
    let sql = url_encode("SELECT count(*) FROM a WHERE h = 'y'");
    let response = client.get(&format!("/api/v1/sql?db=d&q={sql}")).text();
    assert!(response.contains(&path), "{response}");
    let _deleted = client.query("d", "DELETE FROM a WHERE h = 'x'");
    node.stop();
    assert!(!fixture.bucket.manifest_files().contains(&path));

    fs::write(object, content).unwrap();
    let node = fixture.sandbox.start();
    wait_until_healthy(&node);
    assert_eq!(sum(&node, "a"), 2.0);
    fixture
        .bucket
        .wait_until_equal_to(&fixture.sandbox, node.client());
    node.kill();

    let node = fixture.sandbox.start();
    assert_eq!(node.client().rows("d", "SHOW SERIES FROM a"), [["a,h=y"]]);
}

#[test]
fn measurement_with_only_a_skipped_file_keeps_its_name_its_tags_and_its_fields() {
    let fixture = Fixture::new();
    lose_disk(&fixture, fixture.start_with(LINES));
    let (path, object) = fixture.file_and_object("a");
    let content = fs::read(&object).unwrap();
    fs::remove_file(&object).unwrap();
    let (is_recovered, output) = recover(&fixture, &["--skip-missing"]);
    assert!(is_recovered, "{output}");

    let node = fixture.sandbox.start();
    let client = node.client();
    // Taken for an absent tag, the field would select every series.
    let error = client.query_error("d", "DELETE FROM a WHERE v != 'ok'");
    assert!(error.contains("fields not supported"), "{error}");
    let error = client.query_error("d", "ALTER MEASUREMENT b RENAME TO a");
    assert!(error.contains("already exists"), "{error}");
    let sql = url_encode("SELECT count(*) FROM a WHERE h = 'y'");
    let response = client.get(&format!("/api/v1/sql?db=d&q={sql}")).text();
    assert!(response.contains(&path), "{response}");
    let _renamed = client.query("d", "ALTER MEASUREMENT a RENAME TO renamed");
    node.stop();

    fs::write(object, content).unwrap();
    let node = fixture.sandbox.start();
    wait_until_healthy(&node);
    assert_eq!(sum(&node, "renamed"), 3.0);
}

#[test]
fn local_copy_of_a_corrupt_object_survives_the_recovery_and_replaces_the_object() {
    let fixture = Fixture::new();
    fixture.start_with(LINES).stop();
    let (path, object) = fixture.file_and_object("a");
    let content = fs::read(&object).unwrap();
    fs::write(&object, vec![0; content.len()]).unwrap();
    let data_dir = fixture.sandbox.data_dir();

    let (is_recovered, output) = recover(&fixture, &["--force"]);
    assert!(
        !is_recovered && output.contains("--skip-missing --force"),
        "{output}"
    );
    let node = fixture.sandbox.start();
    assert_eq!(sum(&node, "a"), 3.0);
    node.stop();

    let (is_recovered, output) = recover(&fixture, &["--skip-missing", "--force"]);
    assert!(is_recovered && output.contains("kept: 1 file"), "{output}");
    let kept = data_dir.join(".replaced-1/files").join(&path);
    fs::rename(kept, data_dir.join(&path)).unwrap();

    // The node accepts the copy in an outage, and must remember after a restart that the object is corrupt.
    fixture.respond_with(|_| Some(("503 Service Unavailable", "")));
    let node = fixture.sandbox.start();
    wait_until_healthy(&node);
    assert_eq!(sum(&node, "a"), 3.0);
    node.kill();

    fixture.respond_with(|_| None);
    let _node = fixture.sandbox.start();
    wait::until("the object is replaced", || {
        (fs::read(&object).ok()? == content).then_some(())
    });
}

#[test]
fn skipped_file_is_dropped_with_its_points() {
    let fixture = Fixture::new();
    lose_disk(&fixture, fixture.start_with(LINES));
    for measurement in ["a", "b"] {
        fs::remove_file(fixture.file_and_object(measurement).1).unwrap();
    }
    let (is_recovered, output) = recover(&fixture, &["--skip-missing"]);
    assert!(is_recovered, "{output}");

    let node = fixture.sandbox.start();
    wait_for_health(&node, "skipped");
    let drops = "DELETE FROM a WHERE time < '1970-01-02'; DROP MEASUREMENT b";
    let _dropped = node.client().query("d", drops);

    wait_until_healthy(&node);
    assert_eq!(node.client().rows("d", "SELECT v FROM a, b, c").len(), 1);
}

#[test]
fn object_that_cannot_be_read_in_an_outage_is_not_skipped() {
    let fixture = Fixture::new();
    lose_disk(&fixture, fixture.start_with(LINES));
    fixture.respond_with(|head| is_file_request(head, "GET").then_some(("502 Bad Gateway", "")));

    let (is_recovered, output) = recover(&fixture, &["--skip-missing"]);
    assert!(
        !is_recovered && output.contains("HTTP status 502"),
        "{output}"
    );

    fixture.respond_with(|_| None);
    let (is_recovered, output) = recover(&fixture, &[]);
    assert!(is_recovered, "{output}");
}
