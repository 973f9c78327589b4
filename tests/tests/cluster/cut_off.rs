//! A healthy cluster raises no false alarm, and a node that is cut off can say that it is stale.

use process_tests::{Cluster, Sandbox, wait};

use crate::{COUNT, assert_mentions, points, start_with_points};

#[test]
fn status_shows_versions_and_finds_nodes_without_points_equal() {
    let cluster = Cluster::start(2);
    cluster.create_database_via(0, "d");
    cluster.wait_in_sync(0);
    wait::eventually(|| {
        let status = cluster.nodes[0].run("cluster status");
        let rows = status.lines().filter(|line| line.contains("active"));
        let versions: Vec<&str> = rows
            .flat_map(|row| row.split_whitespace().rev().take(2))
            .collect();
        assert_eq!(versions, [env!("CARGO_PKG_VERSION"); 4], "{status}");
    });
}

#[test]
fn status_does_not_wait_for_a_single_node_or_with_a_wrong_password() {
    let mut sandbox = Sandbox::new();
    sandbox.set("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'right' WITH ALL PRIVILEGES");
    for (password, reason) in [
        ("right", "not part of a cluster"),
        ("wrong", "authorization failed"),
    ] {
        let mut command = sandbox.command(&["cluster", "status", "--wait-equal", "86400"]);
        command.args(["--url", node.client().url(), "--user", "root"]);
        let output = command
            .env("HYPERBYTEDB_PASSWORD", password)
            .output()
            .unwrap();
        assert!(!output.status.success());
        assert_mentions(&String::from_utf8_lossy(&output.stderr), reason);
    }
}

#[test]
fn node_without_a_majority_stays_available_and_admits_that_it_may_be_stale() {
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    let ready = |cluster: &Cluster, query: &str| cluster.client(0).get(&format!("/ready?{query}"));
    let wait_for_status = |cluster: &Cluster, query: &str, status: u16| {
        wait::until(query, || {
            Some(ready(cluster, query)).filter(|reply| reply.status == status)
        })
    };
    let backup_warnings = |cluster: &Cluster| {
        let node = &cluster.nodes[0];
        let to = node.sandbox.path().join("backup");
        let output = node
            .command(&format!("backup --to {}", to.display()))
            .output()
            .unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{stderr}");
        stderr
    };
    wait_for_status(&cluster, "max_lag=0s", 200);
    wait::eventually(|| assert_eq!(backup_warnings(&cluster), ""));
    for invalid in ["max_lag=30", "max_lag=-1s", "max_lag=soon"] {
        assert_eq!(ready(&cluster, invalid).status, 400, "{invalid}");
    }

    cluster.nodes[1].kill();
    wait::eventually(|| {
        let reply = ready(&cluster, "max_lag=1s");
        assert_eq!(reply.status, 503);
        assert_mentions(&reply.text(), "cut off");
    });
    assert_eq!(ready(&cluster, "max_lag=1h").status, 200);
    assert_eq!(ready(&cluster, "").status, 200);
    wait::eventually(|| {
        assert_mentions(&backup_warnings(&cluster), "may be stale");
    });
    cluster.client(0).write("d", &points(100..101));
    let script = r#"{"query": "from(bucket: \"new\") |> range(start: 0)"}"#;
    let unknown_bucket = cluster.client(0).send("POST", "/api/v2/query", &[], script);
    assert_eq!(unknown_bucket.unwrap().status, 503);
    assert_eq!(cluster.client(0).get("/api/v1/export?db=new").status, 503);

    cluster.nodes[1].start();
    cluster.wait_for_count(COUNT, 101);
    wait_for_status(&cluster, "max_lag=0s", 200);
    assert_eq!(cluster.client(0).get("/api/v1/export?db=new").status, 404);
}
