//! The leader keeps the Iceberg tables current, and the next leader takes over.

use std::{fs, thread};

use process_tests::node::quote_path;
use process_tests::{Client, Cluster, environment, tools, wait};
use serde_json::Value;

fn status(cluster: &Cluster, index: usize) -> Value {
    cluster.client(index).get("/api/v1/iceberg").json()
}

/// The number of rows in the table `d.m`, according to a node's catalog.
fn row_count(cluster: &Cluster, index: usize) -> Option<u64> {
    let table = cluster
        .client(index)
        .get("/iceberg/v1/namespaces/d/tables/m");
    let metadata = &table.json()["metadata"];
    let mut snapshots = metadata["snapshots"].as_array()?.iter();
    let current = snapshots.find(|s| s["snapshot-id"] == metadata["current-snapshot-id"])?;
    current["summary"]["total-records"].as_str()?.parse().ok()
}

/// Waits until a node sees the rows, and knows that the leader has exported. Returns the leader's index.
fn wait_for_export(cluster: &Cluster, index: usize, rows: u64) -> usize {
    wait::until("the leader has exported the rows", || {
        let is_exported = row_count(cluster, index) == Some(rows);
        let status = status(cluster, index);
        let exporter = status["exporter_node_id"].as_u64()?;
        (is_exported && status["last_success"]["node_id"] == exporter)
            .then_some(exporter as usize - 1)
    })
}

#[test]
fn only_the_leader_exports_and_another_node_takes_over_when_it_is_killed() {
    let location = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(3);
    cluster.set("iceberg", "location", &quote_path(location.path()));
    cluster.set("iceberg", "interval", "'300ms'");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1000\nm v=2 2000");
    let first = wait_for_export(&cluster, 0, 2);

    let follower = (first + 1) % 3;
    assert_eq!(wait_for_export(&cluster, follower, 2), first);
    wait::eventually(|| {
        assert_eq!(status(&cluster, follower)["last_run"], Value::Null);
    });
    let client = cluster.client(follower);
    let refusal = client.send("POST", "/api/v1/iceberg", &[], "").unwrap();
    assert_eq!(refusal.status, 503);
    assert!(refusal.text().contains("leader"), "{}", refusal.text());
    cluster.wait_converged("d", "SELECT v FROM m", |_| true);

    cluster.nodes[first].kill();
    assert!(status(&cluster, follower)["lag_seconds"].is_number());
    cluster.client(follower).write("d", "m v=3");
    // The rows are read from the location at once. The follower's leader and last success are each up to a second old.
    wait::until("the follower names the new exporter", || {
        (wait_for_export(&cluster, follower, 3) != first).then_some(())
    });
}

#[test]
fn export_is_cancelled_when_the_leader_loses_its_lease() {
    let location = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::new(1).with_elections();
    cluster.set("iceberg", "location", &quote_path(location.path()));
    cluster.set("iceberg", "interval", "'0s'");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1");
    wait::until("the node holds the lease", || {
        (status(&cluster, 0)["exporter_node_id"] == 1).then_some(())
    });
    // The export begins by reading this file, so it waits until the pipe is written.
    let pipe = location.path().join("_last_export.json");
    tools::run(environment::command("mkfifo").arg(&pipe));
    let client = Client::new(cluster.client(0).url());
    let request = thread::spawn(move || client.send("POST", "/api/v1/iceberg", &[], "").unwrap());
    wait::until("the export starts", || {
        status(&cluster, 0)["running_since"]
            .is_string()
            .then_some(())
    });

    cluster.nodes[0].kill_replicator();
    wait::until("the lease expires", || {
        let log = cluster.nodes[0].sandbox.log();
        log.contains("cancelling the Iceberg export").then_some(())
    });
    fs::write(pipe, "").unwrap();
    assert_eq!(request.join().unwrap().status, 503);
    assert_eq!(status(&cluster, 0)["last_run"], Value::Null);
    wait::eventually(|| {
        assert_eq!(status(&cluster, 0)["exporter_node_id"], Value::Null);
    });
    assert!(!location.path().join("d").exists());
}
