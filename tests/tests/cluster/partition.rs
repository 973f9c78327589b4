//! Three nodes on separate hosts with network faults between them.

use std::time::{Duration, Instant};

use process_tests::cluster::HEAL;
use process_tests::fault_proxy::{FaultProxy, Way};
use process_tests::network::Network;
use process_tests::random::{Random, seed};
use process_tests::{Client, Cluster, Writers, setting, wait};

/// The duration of each fault: `PARTITION_SECONDS`, or a short default.
fn lasting() -> Duration {
    Duration::from_secs(setting::number("PARTITION_SECONDS", 4))
}

#[test]
fn nodes_that_were_cut_off_or_stood_still_agree_afterwards() {
    let Some(network) = Network::new("partition", 3) else {
        return;
    };
    let cluster = Cluster::on_hosts(&network).started();
    cluster.create_database("d");
    cluster.client(0).write("d", "old,h=a v=1 1\nold,h=b v=2 2");
    cluster.wait_alike("d", "SELECT v FROM old", |answer| {
        answer.to_string().contains("[2,2")
    });
    let writers = Writers::start(3, &cluster.urls(), "d", |writer, number| {
        format!("m,w={writer} v={number} {number}")
    });

    // The leader can neither send nor receive.
    let leader = cluster.leader();
    let (second, third) = ((leader + 1) % 3, (leader + 2) % 3);
    network.cut_off(leader);
    cluster.change(second, "d", "DELETE FROM old WHERE h = 'a'");
    cluster.change(third, "", "CREATE DATABASE e");
    let began = Instant::now();
    let refused = cluster.client(leader).try_query("", "CREATE DATABASE f");
    assert_eq!(refused.unwrap().status, 503);
    assert!(began.elapsed() < Duration::from_secs(12));
    writers.go_on_for(lasting());
    network.heal();

    // The current leader can only send, and then only receive.
    let leader = cluster.leader();
    let others: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    for other in &others {
        network.cut(*other, leader);
    }
    writers.go_on_for(lasting());
    network.heal();
    for other in &others {
        network.cut(leader, *other);
    }
    writers.go_on_for(lasting());
    network.heal();

    // A database is paused, and later continues as if nothing had happened.
    let stopped = cluster.nodes[leader].database.as_ref().unwrap();
    stopped.signal("STOP");
    writers.go_on_for(lasting() * 2);
    stopped.signal("CONT");

    let written = writers.stop();
    cluster.wait_alike("", "SHOW DATABASES", |answer| {
        let shown = answer.to_string();
        shown.contains("\"e\"") && !shown.contains("\"f\"")
    });
    let count = written.acknowledged.len() as u64;
    cluster.wait_alike("d", "SELECT count(v) FROM m", |answer| {
        answer["results"][0]["series"][0]["values"][0][1].as_u64() >= Some(count)
    });
    cluster.assert_holds("d", "SELECT v FROM m", &written.acknowledged);
    cluster.wait_alike("d", "SELECT v FROM old", |answer| {
        answer["results"][0]["series"][0]["values"] == serde_json::json!([[2, 2]])
    });
}

/// All nodes change the schema at once, while connections between hosts fail again and again.
#[test]
fn changes_from_all_nodes_have_one_order_whatever_the_network_does() {
    let Some(network) = Network::new("order", 3) else {
        return;
    };
    let cluster = Cluster::on_hosts(&network).started();
    cluster.create_database("d");
    let mut random = Random::new(seed());
    let until = Instant::now() + lasting() * 2;
    std::thread::scope(|scope| {
        for (at, url) in cluster.urls().into_iter().enumerate() {
            scope.spawn(move || {
                let client = Client::new(&url);
                for turn in 0.. {
                    // All changes affect the same few names, so that each order has a different result.
                    let name = turn % 5;
                    let statement = match (turn + at) % 3 {
                        0 => format!("CREATE DATABASE x{name}"),
                        1 => format!("DROP DATABASE x{name}"),
                        _ => format!(
                            "CREATE RETENTION POLICY p{turn} ON x{name} DURATION {}h REPLICATION 1 DEFAULT",
                            at + 1
                        ),
                    };
                    let _outcome = client.try_query("", &statement);
                    if Instant::now() > until {
                        return;
                    }
                }
            });
        }
        while Instant::now() < until {
            network.cut(random.below(3), random.below(3));
            std::thread::sleep(Duration::from_millis(500));
            if random.below(2) == 0 {
                network.heal();
            }
        }
        network.heal();
    });
    let index = |at: usize| {
        let metrics = cluster.client(at).get("/cluster/metrics").json();
        metrics["schema_index"].as_u64()
    };
    wait::until("all have the same changes", HEAL, || {
        (index(0) == index(1) && index(1) == index(2)).then_some(())
    });
    for name in 0..5 {
        let statement = format!("SHOW RETENTION POLICIES ON x{name}");
        let shown =
            [0, 1, 2].map(|at| cluster.client(at).try_query("", &statement).unwrap().text());
        assert!(shown[0] == shown[1] && shown[1] == shown[2], "{shown:?}");
    }
    cluster.wait_alike("", "SHOW DATABASES", |_| true);
}

/// Replication to the second node is not slowed down by problems with the third.
#[test]
fn a_peer_that_is_down_or_slow_holds_up_no_other() {
    let Some(network) = Network::new("slow peer", 3) else {
        return;
    };
    let mut cluster = Cluster::on_hosts(&network);
    let proxy = FaultProxy::start(&network.own_address(), &cluster.nodes[2].address);
    network.redirect(0, &cluster.nodes[2].address, proxy.address());
    let mut cluster = {
        cluster.set("hinted_handoff", "max_hint_mb", "1024");
        cluster.started()
    };
    let urls = [cluster.urls().swap_remove(0)];
    let mut measured = Vec::new();
    for name in ["well", "down", "slow"] {
        cluster.create_database_at(0, name);
        match name {
            "down" => cluster.nodes[2].kill(),
            "slow" => {
                cluster.nodes[2].start();
                proxy.set(Way::throttled(1000), Way::throttled(1000));
            }
            _ => {}
        }
        let writers = Writers::start(2, &urls, name, |writer, number| {
            format!("m,w={writer} v={number} {number}")
        });
        writers.go_on_for(lasting());
        let written = writers.stop();
        assert!(written.failed.is_empty(), "{name}: {:?}", written.failed);
        let began = Instant::now();
        let count = written.acknowledged.len() as u64;
        wait::until("the second has all of it", HEAL, || {
            let rows = cluster.client(1).rows(name, "SELECT count(v) FROM m");
            (rows.first()?[1].as_u64()? == count).then_some(())
        });
        measured.push((name, count, written.percentile(99), began.elapsed()));
    }
    eprintln!("database, writes, p99, until the second had the last: {measured:?}");
    for (name, _, _, behind) in &measured {
        assert!(*behind < Duration::from_secs(2), "{name}: {behind:?}");
    }
    proxy.heal();
    for (name, count, ..) in measured {
        cluster.wait_alike(name, "SELECT count(v) FROM m", |answer| {
            answer["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
        });
    }
}
