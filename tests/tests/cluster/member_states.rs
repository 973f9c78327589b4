//! What a node serves, and reports, while it or its cluster is not whole.

use std::fs;

use process_tests::cluster::ClusterNode;
use process_tests::tools::free_address;
use process_tests::{Cluster, Prometheus, wait};
use proto::config::DATABASE_SOCKET;
use proto::member::MemberState;
use proto::v1::database_client::DatabaseClient;
use proto::v1::{Fence, FenceKind, SetFenceRequest, SetSyncingRequest};
use tonic::transport::{Channel, Endpoint};

use crate::{COUNT, assert_mentions, points, start_with_points};

/// Requests, and the states in which a node serves them.
const ROUTES: &[(&str, &[&str])] = &[
    (
        "unjoined syncing member moved leaving excluded removed",
        &[
            "GET /ping",
            "GET /metrics",
            "GET /cluster/metrics",
            "GET /query?q=SHOW+QUERIES",
        ],
    ),
    ("unjoined member", &["GET /ready?allow_unjoined=true"]),
    (
        "member",
        &[
            "GET /ready",
            "GET /health",
            "GET /query?db=d&q=SELECT+v+FROM+m",
            "GET /query?db=d&q=SHOW+MEASUREMENTS",
            "GET /query?db=d&q=SHOW+TAG+KEYS",
            "POST /query?db=d&q=SELECT+v+INTO+copy+FROM+m",
            "GET /api/v1/sql?db=d&q=SELECT+1",
            "GET /api/v1/export?db=d",
            "GET /api/v1/export?db=d&rp=autogen&measurement=m&format=parquet",
            "GET /api/v1/digest?db=d",
            "GET /api/v1/files?db=d&measurement=m",
            "GET /api/v1/cardinality?db=d",
            "GET /api/v1/correct?db=d",
            "POST /api/v1/backup",
            "POST /api/v1/merge?db=d&rp=autogen",
            "POST /api/v1/prom/read?db=d",
            "GET /prometheus/d/api/v1/query?query=m_v",
            "GET /prometheus/d/api/v1/query_range?query=m_v&start=1&end=2&step=1",
            "GET /prometheus/d/api/v1/series?match[]=m_v",
            "GET /prometheus/d/api/v1/labels",
            "GET /prometheus/d/api/v1/label/__name__/values",
        ],
    ),
    (
        "syncing member",
        &[
            "GET /query?q=SHOW+DATABASES",
            "GET /query?q=SHOW+USERS",
            "GET /query?db=d&q=SHOW+RETENTION+POLICIES",
            "GET /api/v1/continuous_queries",
            "GET /api/v2/buckets",
        ],
    ),
    (
        "syncing member moved",
        &[
            "POST /write?db=d",
            "POST /api/v2/write?bucket=d/autogen",
            "POST /api/v3/write_lp?db=d",
            "POST /prometheus/d/api/v1/write",
            "POST /query?q=CREATE+DATABASE+d",
        ],
    ),
];

pub async fn connect_as_replicator(node: &ClusterNode) -> DatabaseClient<Channel> {
    let socket = node.sandbox.path().join("run").join(DATABASE_SOCKET);
    let endpoint = Endpoint::from_shared(format!("unix://{}", socket.display()));
    DatabaseClient::new(endpoint.unwrap().connect().await.unwrap())
}

/// Stores the facts of a state as the replicator would, since some states otherwise last only for a moment.
pub fn enter_state(node: &ClusterNode, state: MemberState) {
    let kind = match state {
        MemberState::Unjoined | MemberState::Member => return,
        MemberState::Syncing => None,
        MemberState::Moved => Some(FenceKind::Moved),
        MemberState::Leaving => Some(FenceKind::Leaving),
        MemberState::Excluded => Some(FenceKind::Outranked),
        MemberState::Removed => Some(FenceKind::Removed),
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = connect_as_replicator(node).await;
        let fence = kind.map(|kind| Fence {
            kind: kind.into(),
            ..Fence::default()
        });
        if fence.is_none() {
            let request = SetSyncingRequest {
                syncing: true,
                round: 0,
            };
            client.set_syncing(request).await.unwrap();
        }
        client.set_fence(SetFenceRequest { fence }).await.unwrap();
    });
}

fn assert_serves_as(node: &ClusterNode, state: &str) {
    assert_eq!(node.member_state(), state);
    let metric = format!("hyperbytedb_member_state{{state=\"{state}\"}} 1");
    assert_mentions(&node.client().get("/metrics").text(), &metric);
    for (states, requests) in ROUTES {
        for request in *requests {
            let (method, target) = request.split_once(' ').unwrap();
            let reply = match method {
                "GET" => node.client().send(method, target, &[], ()),
                // An empty request in Snappy's encoding.
                _ if target.contains("prom") => node.client().send(method, target, &[], "\0"),
                _ if target.contains("write") => node.client().send(method, target, &[], "m v=1 1"),
                _ => node.client().send(method, target, &[], ""),
            };
            let reply = reply.unwrap();
            let text = String::from_utf8_lossy(&reply.body);
            let is_as_expected = if states.split(' ').any(|name| name == state) {
                reply.status < 300 && !text.contains("\"error\":\"")
            } else {
                reply.status == 503
            };
            assert!(
                is_as_expected,
                "{state}, {request}: {} {text}",
                reply.status
            );
        }
    }
}

#[test]
fn every_state_serves_exactly_its_kinds_of_route_also_after_a_restart() {
    let mut cluster = Cluster::new(1).with_elections();
    let node = &mut cluster.nodes[0];
    node.start_database();
    assert_serves_as(node, "unjoined");
    assert_mentions(&node.refusal("backup --to backup"), "unjoined");
    node.kill();

    let mut cluster = start_with_points(cluster);
    let node = &mut cluster.nodes[0];
    node.kill_replicator();
    assert_serves_as(node, "member");
    let others = MemberState::ALL.into_iter();
    for state in others.filter(|it| ![MemberState::Unjoined, MemberState::Member].contains(it)) {
        enter_state(node, state);
        assert_serves_as(node, state.name());
        node.kill();
        node.start_database();
        assert_eq!(node.member_state(), state.name());
    }
}

#[test]
fn moved_node_is_not_ready_and_its_writes_arrive() {
    let mut cluster = Cluster::new(3).with_elections();
    // Tombstones are then purged often, which must not overtake the moved node's writes.
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    let mut cluster = start_with_points(cluster);
    cluster.nodes[2].move_to(free_address());
    cluster.nodes[2].start();
    cluster.client(2).write("d", &points(100..200));
    cluster.client(0).write("d", &points(200..300));
    cluster.nodes[2].wait_for_state("moved");
    assert!(!cluster.nodes[2].is_ready());
    Prometheus::with_alerts(&cluster).wait_for_alert("NodeNotMember");
    let address = &cluster.nodes[2].address;
    cluster.nodes[0].run(&format!("cluster add-node 3 {address}"));
    cluster.client(0).write("d", &points(300..400));
    cluster.wait_for_count(COUNT, 400);
}

#[test]
fn lost_file_fails_only_its_table_until_a_peer_returns() {
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    cluster.nodes[0].run("compact --wait");
    let files = cluster.nodes[0].sandbox.data_files(".parquet");
    cluster.client(0).write("d", "intact v=1 1");
    cluster.nodes[1].kill();
    cluster.nodes[0].kill();
    fs::remove_file(&files[0]).unwrap();
    cluster.nodes[0].start();
    let prometheus = Prometheus::with_alerts(&cluster);
    prometheus.wait_for_alert("TableIncomplete");

    let (node, client) = (&cluster.nodes[0], cluster.client(0));
    assert!(node.is_ready());
    assert_eq!(client.rows("d", "SELECT v FROM intact").len(), 1);
    for refusal in [
        client.try_query("d", COUNT).unwrap().text(),
        client.get("/health").text(),
        node.refusal("backup --to backup"),
        node.refusal("export --db d --out d.lp"),
    ] {
        assert_mentions(&refusal, "has lost a file");
    }
    cluster.nodes[1].start();
    cluster.wait_for_count(COUNT, 100);
}

#[test]
fn leader_without_a_majority_raises_the_alert_and_accepts_only_an_existing_database() {
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    let prometheus = Prometheus::with_alerts(&cluster);
    prometheus.wait_for_no_page();
    prometheus.wait_for("sum(hyperbytedb_replicator_raft_has_leader) == 2");
    let leader = cluster.leader();
    cluster.nodes[1 - leader].kill();
    prometheus.wait_for_alert("NoLeader");
    let client = cluster.client(leader);
    client.run("CREATE DATABASE d");
    for change in ["CREATE DATABASE e", "CREATE DATABASE d WITH DURATION 1d"] {
        let reply = client.try_query("", change).unwrap();
        assert_eq!(reply.status, 503, "{change}: {}", reply.text());
    }
}

#[test]
fn two_administrators_who_drop_each_other_at_once_leave_one() {
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    for name in ["a", "b"] {
        let create = format!("CREATE USER {name} WITH PASSWORD 'x' WITH ALL PRIVILEGES");
        cluster.change_schema(0, "", &create);
    }
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"shared\"");
    cluster.nodes.iter_mut().for_each(ClusterNode::kill);
    cluster.nodes.iter_mut().for_each(ClusterNode::start);
    let run_as = |index: usize, statement: &str| {
        let user = ["a", "b"][index];
        let target = format!("/query?u={user}&p=x&q={}", statement.replace(' ', "+"));
        let reply = cluster.client(index).send("POST", &target, &[], "");
        let text = reply.unwrap().text();
        if text.contains("error") {
            Err(text)
        } else {
            Ok(())
        }
    };
    for index in [0, 1] {
        wait::until("a leader", || run_as(index, "CREATE DATABASE e").ok());
    }
    let results = std::thread::scope(|scope| {
        let other = scope.spawn(|| run_as(1, "REVOKE ALL PRIVILEGES FROM a"));
        [run_as(0, "DROP USER b"), other.join().unwrap()]
    });
    let (survivor, name) = match results {
        [Ok(()), Err(_)] => (0, "a"),
        [Err(_), Ok(())] => (1, "b"),
        _ => panic!("{results:?}"),
    };
    for statement in ["DROP USER", "REVOKE ALL PRIVILEGES FROM"] {
        let refusal = run_as(survivor, &format!("{statement} {name}")).unwrap_err();
        assert_mentions(&refusal, "last administrator");
    }
}
