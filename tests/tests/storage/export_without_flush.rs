//! An export of lines from a node that cannot flush.

use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::Sandbox;

#[test]
fn export_of_a_node_that_cannot_flush_has_the_latest_values_and_no_deleted_or_expired_ones() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_nanos();
    let at = |offset: u128| now - 1000 + offset;
    client.run("CREATE DATABASE d");
    client.write("d", &format!("m v=0 1\nm v=1 {}\nm v=2 {}", at(1), at(2)));
    client.flush();

    // A file stands where the flush needs the directory of a new measurement.
    std::fs::write(sandbox.data_dir().join("d/autogen/n"), "").unwrap();
    client.write(
        "d",
        &format!("n v=0 2\nn v=3 {0}\nn v=4 {1}\nm v=20 {1}", at(1), at(2)),
    );
    let _deleted = client.query("d", &format!("DELETE WHERE time = {}", at(1)));
    client.run("ALTER RETENTION POLICY autogen ON d DURATION 30d");

    let export = client.get("/api/v1/export?db=d&lponly=true");

    assert_eq!(export.text(), format!("m v=20 {0}\nn v=4 {0}\n", at(2)));
    assert!(sandbox.log().contains("cannot flush for an export"));
}
