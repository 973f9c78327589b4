//! Continuous queries, backfills and tasks count the points that reach the leader late.

use std::time::Duration;

use process_tests::clock::second_ahead;
use process_tests::{Cluster, wait};
use serde_json::json;

use crate::{points, start_with_points};

const TOTAL: &str = "SELECT sum(n) FROM rollup";

/// Returns a cluster, its leader, and a follower whose replicator is down.
fn cluster_with_silent_follower(leader_fails: bool) -> (Cluster, usize, usize) {
    let mut cluster = Cluster::new(3);
    if leader_fails {
        cluster = cluster.with_elections();
    }
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"1s\"");
    let mut cluster = start_with_points(cluster);
    let leader = cluster.leader();
    let silent = (leader + 1) % 3;
    cluster.nodes[silent].kill_replicator();
    (cluster, leader, silent)
}

#[test]
fn continuous_query_goes_on_without_a_silent_node_and_counts_its_points_later() {
    for leader_fails in [false, true] {
        let (mut cluster, leader, silent) = cluster_with_silent_follower(leader_fails);
        let select = "SELECT count(v) AS n INTO rollup FROM live GROUP BY time(1s)";
        let create = format!("CREATE CONTINUOUS QUERY q ON d BEGIN {select} END");
        cluster.change_schema(leader, "d", &create);
        // The points lie ahead, so that neither is written after its run.
        let time = second_ahead().as_nanos();
        for index in [leader, silent] {
            let line = format!("live,node={index} v=1 {time}");
            cluster.client(index).write("d", &line);
        }
        wait::until("the run", || {
            let rows = cluster.client(leader).rows("d", TOTAL);
            rows.first().filter(|row| row[1] == 1).map(drop)
        });
        if leader_fails {
            cluster.nodes[leader].kill();
        }
        cluster.nodes[silent].start_replicator();
        if leader_fails {
            wait::until("another leader", || {
                (cluster.leader() != leader).then_some(())
            });
            cluster.nodes[leader].start();
        }
        cluster.wait_for_count(TOTAL, 2);
    }
}

#[test]
fn backfill_without_the_points_of_a_silent_node_is_incomplete_and_names_it() {
    let (mut cluster, leader, silent) = cluster_with_silent_follower(false);
    cluster.client(silent).write("d", &points(100..200));
    let select = "SELECT count(v) AS n INTO rollup FROM m GROUP BY time(1d)";
    let create = format!("CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN {select} END");
    cluster.change_schema(leader, "d", &create);
    let wait_for_state = |cluster: &Cluster, state: &str| {
        wait::until(state, || {
            let rows = cluster.client(leader).rows("d", "SHOW BACKFILLS");
            (rows[0][1] == state).then(|| format!("{:?}", rows[0]))
        })
    };
    let row = wait_for_state(&cluster, "incomplete");
    for (index, node) in cluster.nodes.iter().enumerate() {
        assert_eq!(row.contains(&node.address), index == silent, "{row}");
    }
    cluster.nodes[silent].start_replicator();
    cluster.wait_in_sync(leader);
    cluster.change_schema(leader, "d", "BACKFILL CONTINUOUS QUERY q ON d");
    wait_for_state(&cluster, "finished");
    cluster.wait_for_count(TOTAL, 200);
}

/// Creates a task that applies `steps` to `source` in each `range`, and writes the result as the field `n` of `target`.
fn create_task(
    cluster: &Cluster,
    index: usize,
    source: &str,
    target: &str,
    range: &str,
    steps: &str,
) {
    let flux = format!(
        r#"option task = {{name: "{target}", every: 1s}}
        from(bucket: "d") |> range({range}) |> filter(fn: (r) => r._measurement == "{source}") |> {steps}
          |> map(fn: (r) => ({{_time: r._time, _measurement: "{target}", _field: "n", _value: r._value}})) |> to(bucket: "d")"#
    );
    let body = json!({ "flux": flux }).to_string();
    let reply = cluster
        .client(index)
        .send("POST", "/api/v2/tasks", &[], body)
        .unwrap();
    assert_eq!(reply.status, 201, "{}", reply.text());
}

#[test]
fn task_counts_late_points_unless_it_reads_its_own_results() {
    const COUNT: &str = r#"group() |> aggregateWindow(every: 1s, fn: count, createEmpty: false, timeSrc: "_start")"#;
    for leader_fails in [false, true] {
        let (mut cluster, leader, silent) = cluster_with_silent_follower(leader_fails);
        create_task(&cluster, leader, "live", "rollup", "start: -1s", COUNT);
        // Tasks do not wait for each other, so this one reads far behind the one that it depends on.
        create_task(
            &cluster,
            leader,
            "rollup",
            "chained",
            "start: -11s, stop: -10s",
            r#"last() |> duplicate(column: "_start", as: "_time")"#,
        );
        let double = "map(fn: (r) => ({r with _value: r._value * 2}))";
        create_task(&cluster, leader, "scaled", "scaled", "start: -1s", double);
        // The points lie ahead, so that none is written after its run.
        let time = second_ahead().as_nanos();
        let line = |index| format!("live,node={index} v=1 {time}\n");
        cluster
            .client(leader)
            .write("d", &format!("{}scaled n=1i {time}", line(leader)));
        cluster.client(silent).write(
            "d",
            &format!("{}scaled,late=yes n=0i {}", line(silent), time + 1),
        );
        wait::until("the runs", || {
            let sums = ["chained", "scaled"].map(|name| {
                let rows = cluster
                    .client(leader)
                    .rows("d", &format!("SELECT sum(n) FROM {name}"));
                rows.first().and_then(|row| row[1].as_i64())
            });
            (sums == [Some(1), Some(2)]).then_some(())
        });
        if leader_fails {
            cluster.nodes[leader].kill();
        }
        cluster.nodes[silent].start_replicator();
        if leader_fails {
            wait::until("another leader", || {
                (cluster.leader() != leader).then_some(())
            });
            cluster.nodes[leader].start();
        }
        cluster.wait_for_count("SELECT sum(n) FROM chained", 2);
        cluster.wait_for_count("SELECT sum(n) FROM scaled", 2);
    }
}

#[test]
fn member_that_runs_alone_runs_no_jobs_and_says_so() {
    let mut cluster = Cluster::new(1).with_elections();
    cluster.set("continuous_queries", "run_interval", "\"100ms\"");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    let select = "SELECT count(v) AS n INTO rollup FROM live GROUP BY time(1s)";
    cluster.change_schema(
        0,
        "d",
        &format!("CREATE CONTINUOUS QUERY q ON d BEGIN {select} END"),
    );
    cluster.nodes[0].kill();
    cluster.nodes[0].run_standalone(|node| {
        let client = node.client();
        let health = client.get("/health");
        assert_eq!(health.status, 200);
        assert!(
            health.text().contains("runs no continuous queries"),
            "{}",
            health.text()
        );
        client.write("d", "live v=1");
        let rolled_up = wait::within(Duration::from_secs(3), || client.rows("d", TOTAL).pop());
        assert_eq!(rolled_up, None);
    });
    // A cluster of one node runs them.
    cluster.nodes[0].start();
    cluster.wait_for_count(TOTAL, 1);
}

#[test]
fn late_point_at_a_follower_replaces_the_top_value_on_all_members_although_the_leader_restarts() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"200ms\"");
    let mut cluster = start_with_points(cluster);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let select = "SELECT top(v, 1) AS n INTO rollup FROM live GROUP BY time(1s)";
    let create = format!("CREATE CONTINUOUS QUERY q ON d BEGIN {select} END");
    cluster.change_schema(leader, "d", &create);
    let second = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() + 1;
    let line = |value: u32| format!("live v={value} {second}00000000{value}");
    cluster.client(leader).write("d", &line(1));
    cluster.wait_for_count(TOTAL, 1);

    cluster.nodes[leader].kill();
    cluster.client(follower).write("d", &line(5));
    cluster.nodes[leader].start();

    cluster.wait_for_count(TOTAL, 5);
}

#[test]
fn outdated_results_show_on_all_members_and_a_new_leader_follows_corrections_and_old_points() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"200ms\"");
    let mut cluster = start_with_points(cluster);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let line = |value: u32, second: u32| format!("old v={value} {second}000000000");
    let first_points = [line(1, 10), line(2, 20)].join("\n");
    cluster.client(leader).write("d", &first_points);
    let select = "SELECT sum(v) AS n INTO rollup FROM old GROUP BY time(2s)";
    let create = format!("CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN {select} END");
    cluster.change_schema(leader, "d", &create);
    cluster.wait_for_count(TOTAL, 3);
    cluster.change_schema(leader, "d", "DELETE FROM old WHERE time = 20000000000");

    cluster.client(follower).write("d", &line(40, 21));
    for index in 0..3 {
        wait::eventually(|| {
            let list = cluster
                .client(index)
                .get("/api/v1/continuous_queries")
                .json();
            let outdated = &list["continuous_queries"][0]["outdated"];
            assert_eq!(outdated[0]["reason"], "source_deleted", "{list}");
        });
    }

    cluster.nodes[leader].kill();
    cluster.client(follower).write("d", &line(300, 11));
    wait::until("another leader", || {
        (cluster.leader() != leader).then_some(())
    });
    cluster.nodes[leader].start();
    cluster.wait_for_count(TOTAL, 303);

    let other = cluster.client((cluster.leader() + 1) % 3);
    let step = json!({
        "series": [{"measurement": "old", "tags": {}}],
        "changes": [[{"series": 0, "time": "11000000000", "field": "v", "old": "300", "new": "30"}]],
    });
    let headers = [("X-Hyperbytedb-Recompute", "true")];
    wait::eventually(|| {
        let reply = other.send(
            "POST",
            "/api/v1/correct?db=d&rp=autogen",
            &headers,
            step.to_string(),
        );
        assert_eq!(reply.unwrap().status, 200);
    });
    cluster.wait_for_count(TOTAL, 33);
}
