//! Three nodes on separate hosts with network faults between them.

use std::time::{Duration, Instant};

use process_tests::fault_proxy::{FaultProxy, LinkFaults};
use process_tests::network::Network;
use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Cluster, WriterPool, setting, wait};

use crate::assert_given_up_by_replicator;

/// The duration of each fault: `PARTITION_SECONDS`, or a short default.
fn fault_duration() -> Duration {
    Duration::from_secs(setting::env_number("PARTITION_SECONDS", 4))
}

#[test]
fn partitioned_or_paused_nodes_converge_as_root() {
    let network = Network::new(3);
    let cluster = Cluster::on_hosts(&network).with_elections().start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "old,h=a v=1 1\nold,h=b v=2 2");
    cluster.wait_converged("d", "SELECT v FROM old", |response| {
        response.to_string().contains("[2,2")
    });
    let writers = WriterPool::start(3, &cluster.urls(), "d", |writer, number| {
        format!("m,w={writer} v={number} {number}")
    })
    .paced();

    // The leader can neither send nor receive.
    let leader = cluster.leader();
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);
    network.isolate(leader);
    cluster.change_schema(second, "d", "DELETE FROM old WHERE h = 'a'");
    cluster.change_schema(third, "", "CREATE DATABASE e");
    let rejection = cluster
        .client(leader)
        .try_query("", "CREATE DATABASE f")
        .unwrap();
    assert_given_up_by_replicator(&rejection);
    writers.run_for(fault_duration());
    network.heal();

    // Cut one direction at a time: first the current leader can only send, then it can only receive.
    let leader = cluster.leader();
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    for other in &others {
        network.drop_packets(*other, leader);
    }
    writers.run_for(fault_duration());
    network.heal();
    for other in &others {
        network.drop_packets(leader, *other);
    }
    writers.run_for(fault_duration());
    network.heal();

    // A database is paused, and later continues as if nothing had happened.
    let paused = cluster.nodes[leader].database.as_ref().unwrap();
    paused.frozen(|| writers.run_for(fault_duration() * 2));

    let writes = writers.stop();
    cluster.wait_converged("", "SHOW DATABASES", |response| {
        let databases = response.to_string();
        databases.contains("\"e\"") && !databases.contains("\"f\"")
    });
    cluster.wait_for_points("d", "SELECT v FROM m", &writes.acknowledged);
    cluster.wait_converged("d", "SELECT v FROM m", |_| true);
    cluster.wait_converged("d", "SELECT v FROM old", |response| {
        response["results"][0]["series"][0]["values"] == serde_json::json!([[2, 2]])
    });
}

/// All nodes change the schema at once, while connections between hosts fail repeatedly.
#[test]
fn schema_changes_have_one_order_under_partitions_as_root() {
    let network = Network::new(3);
    let cluster = Cluster::on_hosts(&network).with_elections().start_all();
    cluster.create_database("d");
    let mut rng = SeededRng::new(seed());
    let deadline = Instant::now() + fault_duration() * 2;
    std::thread::scope(|scope| {
        for (index, url) in cluster.urls().into_iter().enumerate() {
            scope.spawn(move || {
                let client = Client::new(&url);
                for round in 0.. {
                    // All changes affect the same few names, so that the result depends on their order.
                    let name = round % 5;
                    let statement = match (round + index) % 3 {
                        0 => format!("CREATE DATABASE x{name}"),
                        1 => format!("DROP DATABASE x{name}"),
                        _ => format!(
                            "CREATE RETENTION POLICY p{round} ON x{name} DURATION {}h REPLICATION 1 DEFAULT",
                            index + 1
                        ),
                    };
                    let _outcome = client.try_query("", &statement);
                    if Instant::now() > deadline {
                        return;
                    }
                }
            });
        }
        while Instant::now() < deadline {
            network.drop_packets(rng.below(3), rng.below(3));
            std::thread::sleep(Duration::from_millis(500));
            if rng.below(2) == 0 {
                network.heal();
            }
        }
        network.heal();
    });
    let schema_index = |node: usize| {
        let metrics = cluster.client(node).get("/cluster/metrics").json();
        metrics["schema_index"].as_u64()
    };
    wait::until("all have the same changes", || {
        (schema_index(0) == schema_index(1) && schema_index(1) == schema_index(2)).then_some(())
    });
    for name in 0..5 {
        let statement = format!("SHOW RETENTION POLICIES ON x{name}");
        let policies = [0, 1, 2].map(|node| {
            cluster
                .client(node)
                .try_query("", &statement)
                .unwrap()
                .text()
        });
        assert!(
            policies[0] == policies[1] && policies[1] == policies[2],
            "{policies:?}"
        );
    }
    cluster.wait_converged("", "SHOW DATABASES", |_| true);
}

/// The second node gets all points while the third is still waiting for them.
#[test]
fn down_or_slow_peer_does_not_delay_others_as_root() {
    let network = Network::new(3);
    let mut cluster = Cluster::on_hosts(&network).with_elections();
    let proxy = FaultProxy::start(&network.gateway_address(), &cluster.nodes[2].address);
    network.redirect(0, &cluster.nodes[2].address, proxy.address());
    let mut cluster = {
        cluster.set("hinted_handoff", "max_hint_mb", "1024");
        cluster.start_all()
    };
    let urls = [cluster.urls().swap_remove(0)];
    let mut results = Vec::new();
    for name in ["well", "down", "slow"] {
        cluster.create_database_via(0, name);
        match name {
            "down" => cluster.nodes[2].kill(),
            "slow" => {
                cluster.nodes[2].start();
                proxy.set(LinkFaults::throttled(1000), LinkFaults::throttled(1000));
                // This keeps the link busy for longer than any timeout of the test.
                let mut rng = SeededRng::new(1);
                let line = |time| format!("filler s=\"{}\" {time}\n", rng.text(1000));
                let lines = (0..1000).map(line);
                cluster.client(0).write(name, &lines.collect::<String>());
            }
            _ => {}
        }
        let writers = WriterPool::start(2, &urls, name, |writer, number| {
            format!("m,w={writer} v={number} {number}")
        })
        .paced();
        writers.run_for(fault_duration());
        let writes = writers.stop();
        assert!(writes.failures.is_empty(), "{name}: {:?}", writes.failures);
        let count = writes.acknowledged.len() as u64;
        wait::until("the second node has all points", || {
            let rows = cluster.client(1).rows(name, "SELECT count(v) FROM m");
            (rows.first()?[1].as_u64()? == count).then_some(())
        });
        if name != "well" {
            let lag = cluster.nodes[0].peer_metric("lag_entries", &cluster.nodes[2]);
            assert!(lag > Some(0.0), "{name}: {lag:?}");
        }
        results.push((name, count));
    }

    proxy.heal();
    for (name, count) in results {
        cluster.wait_converged(name, "SELECT count(v) FROM m", |response| {
            response["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
        });
    }
}
