//! Steps of corrections in a cluster, which need the writes of all members.

use process_tests::{Cluster, Reply, wait};
use serde_json::{Value, json};

use crate::rolling::WAIT_EQUAL;
use crate::{COUNT, READ_ALL, metric, start_with_points};

/// Sends a step that gives the values of `m` at these times a new content, or none.
fn send_step(cluster: &Cluster, index: usize, times: &[u64], new: &Value) -> Reply {
    let changes = times.iter().map(|time| {
        let time = time.to_string();
        json!([{"series": 0, "time": time, "field": "v", "old": time, "new": new}])
    });
    let step = json!({"series": [{"measurement": "m"}], "changes": changes.collect::<Vec<_>>()});

    let target = "/api/v1/correct?db=d&rp=autogen";
    let reply = cluster
        .client(index)
        .send("POST", target, &[], step.to_string());
    reply.unwrap()
}

/// Waits, as a client does after status 503, until the members have heard from each other.
fn run_step(cluster: &Cluster, index: usize, times: &[u64], new: &Value) -> Value {
    let reply = wait::until("the step runs", || {
        Some(send_step(cluster, index, times, new)).filter(|reply| reply.status != 503)
    });
    assert_eq!(reply.status, 200, "{}", reply.text());
    reply.json()
}

#[test]
fn step_waits_for_an_undelivered_overwrite_and_its_result_reaches_a_wiped_member_and_survives_the_purge()
 {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    let mut cluster = start_with_points(cluster);
    let times: Vec<u64> = (10..30).collect();

    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", "m v=1000 20");
    let refusal = send_step(&cluster, 0, &times, &Value::Null);
    assert_eq!(refusal.status, 503, "{}", refusal.text());
    assert_eq!(cluster.client(0).rows("d", COUNT)[0][1], 100);

    cluster.nodes[2].start_replicator();
    assert_eq!(
        run_step(&cluster, 0, &times, &Value::Null)["skipped"],
        json!([10])
    );
    run_step(&cluster, 1, &[50, 51], &json!("-1"));
    let assert_corrected = |cluster: &Cluster| {
        cluster.wait_for_count(COUNT, 81);
        cluster.wait_for_count(READ_ALL, 79);
        cluster.wait_for_count("SELECT count(v) FROM m WHERE v = 1000", 1);
        cluster.nodes[0].run(WAIT_EQUAL);
    };
    assert_corrected(&cluster);

    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    assert_corrected(&cluster);

    for node in &cluster.nodes {
        node.run("compact --wait");
    }
    assert_corrected(&cluster);

    if process_tests::setting::size(false, true) {
        // The leader purges tombstones after sixty intervals of anti-entropy.
        wait::until("no tombstone is left", || {
            let mut nodes = cluster.nodes.iter();
            nodes
                .all(|node| {
                    node.client().flush();
                    metric(node, "tombstones") == 0.0
                })
                .then_some(())
        });
        cluster.nodes[1].wipe();
        cluster.nodes[1].start();
        assert_corrected(&cluster);
    }
}
