//! Tests the order of schema changes, cluster formation, and membership changes.

#![allow(clippy::unwrap_used)]

mod common;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use common::TestCluster;
use common::latency::SlowSockets;
use process_tests::tools::free_address;
use process_tests::wait;
use proto::config::Cluster;
use proto::v1::replicator_server::Replicator;
use proto::v1::{
    Change, ChangeMembersRequest, CreateDatabase, ListedMember, Member, ProposeRequest, RaftPhase,
    change::Kind, change_members_request,
};
use proto::{ClusterError, ErrorCode};
use replicator::heartbeat::introduction::local_introduction;
use replicator::node::Node;
use replicator::schema::{propose, read_index};
use replicator::server::database::ReplicatorService;
use tonic::Request;

async fn create_database(node: &Arc<Node>, name: &str) -> Result<String, ClusterError> {
    let request = ProposeRequest {
        request_id: propose::new_request_id(node).into(),
        change: Some(Change {
            pins: Vec::new(),
            kind: Some(Kind::CreateDatabase(CreateDatabase {
                name: name.into(),
                policy: None,
            })),
        }),
        ..ProposeRequest::default()
    };
    let response = propose::propose(node, request).await?;
    Ok(response.result.unwrap_or_default().code)
}

fn wait_for_schema(cluster: &TestCluster, nodes: &[usize], expected: &[String]) {
    wait::until_true("the schema is the same everywhere", || {
        nodes.iter().all(|node| {
            let mut changes = cluster.nodes[*node].model.changes();
            changes.sort();
            changes == expected
        })
    });
    let first = cluster.nodes[nodes[0]].model.changes();
    for node in nodes {
        assert_eq!(cluster.nodes[*node].model.changes(), first, "one order");
    }
}

fn node(cluster: &TestCluster, index: usize) -> Arc<Node> {
    cluster.nodes[index].app().node.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_form_cluster_and_agree_on_change_order() {
    let cluster = TestCluster::start(3).await;
    cluster.wait_for_leader();
    let mut tasks = tokio::task::JoinSet::new();
    for index in 0..3 {
        let node = node(&cluster, index);
        tasks.spawn(async move {
            for number in 0..10 {
                create_database(&node, &format!("d{index}{number}"))
                    .await
                    .unwrap();
            }
        });
    }
    tasks.join_all().await;
    let mut expected: Vec<String> = (0..3)
        .flat_map(|index| (0..10).map(move |number| format!("d{index}{number}")))
        .collect();
    expected.sort();
    wait_for_schema(&cluster, &[0, 1, 2], &expected);
    // A rejected change is rejected on every node.
    assert_eq!(
        create_database(&node(&cluster, 1), "d00").await.unwrap(),
        ErrorCode::SchemaRefused.text()
    );
    let index = read_index::read_index(&node(&cluster, 2)).await.unwrap();
    let applied = cluster.nodes[2].model.disk.lock().applied.unwrap().index;
    assert!(index >= 31 && applied <= index, "{index} {applied}");
    wait::until_true("exactly one node holds the lease", || {
        cluster
            .nodes
            .iter()
            .filter(|node| node.model.progress.lock().role.unwrap_or_default().leads)
            .count()
            == 1
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn late_third_node_joins_with_new_raft_id() {
    let mut cluster = TestCluster::new(3);
    for index in [2, 0] {
        cluster.nodes[index].start_database().await;
        cluster.nodes[index].start_replicator().await;
    }
    cluster.wait_for_leader();
    create_database(&node(&cluster, 0), "early").await.unwrap();
    cluster.nodes[1].start_database().await;
    cluster.nodes[1].start_replicator().await;
    wait_for_schema(&cluster, &[0, 1, 2], &["early".into()]);
    wait::until_true("the third is a voter", || {
        let view = node(&cluster, 0).raft.view.borrow().clone();
        let third = &cluster.nodes[1].config.cluster.cluster_addr;
        let voters = view.members.iter().filter(|member| member.voter);
        let mut third_members = view
            .members
            .iter()
            .filter(|member| member.cluster_addr == *third);
        voters.count() == 3 && third_members.all(|member| member.voter) && view.members.len() == 3
    });
    assert_ne!(
        node(&cluster, 1).raft.view.borrow().raft_id,
        replicator::cluster::formation::task::founding_id(
            &cluster.nodes[1].config.cluster.cluster_addr
        )
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_leader_is_replaced_and_rejoins() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    create_database(&node(&cluster, others[0]), "a")
        .await
        .unwrap();
    cluster.nodes[leader].kill_replicator().await;
    create_database(&node(&cluster, others[0]), "b")
        .await
        .unwrap();
    create_database(&node(&cluster, others[1]), "c")
        .await
        .unwrap();
    cluster.nodes[leader].start_replicator().await;
    let expected = ["a", "b", "c"].map(str::to_string);
    wait_for_schema(&cluster, &[0, 1, 2], &expected);
    let id = node(&cluster, leader).raft.view.borrow().raft_id;
    let members = node(&cluster, others[0]).raft.view.borrow().members.clone();
    assert!(
        members.iter().any(|member| member.raft_id == id),
        "it is the same member"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_without_majority_fails_with_reason() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let followers: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    create_database(&node(&cluster, leader), "a").await.unwrap();
    wait_for_schema(&cluster, &[0, 1, 2], &["a".into()]);
    cluster.nodes[leader].kill_replicator().await;
    cluster.nodes[followers[0]].kill_replicator().await;
    let survivor = node(&cluster, followers[1]);
    wait::until_true("the survivor has no leader", || {
        survivor.raft.view.borrow().leader == 0
    });
    let error = create_database(&survivor, "b").await.unwrap_err();
    assert_eq!(error.code, ErrorCode::NoLeader, "{error}");
    assert!(error.message.contains("1 of 3 members responds"), "{error}");
    assert!(read_index::read_index(&survivor).await.is_err());
    cluster.nodes[followers[0]].start_replicator().await;
    wait::until_true("a new leader is elected", || {
        survivor.raft.view.borrow().leader != 0
    });
    create_database(&survivor, "c").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_lost_raft_disk_rejoins_as_new_member() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let victim = (leader + 1) % 3;
    create_database(&node(&cluster, leader), "a").await.unwrap();
    wait_for_schema(&cluster, &[0, 1, 2], &["a".into()]);
    let old_raft_id = node(&cluster, victim).raft.view.borrow().raft_id;
    cluster.nodes[victim].kill_replicator().await;
    cluster.lose_replicator_disk(victim).await;
    create_database(&node(&cluster, leader), "b").await.unwrap();
    cluster.nodes[victim].start_replicator().await;
    let expected = ["a", "b"].map(str::to_string);
    wait_for_schema(&cluster, &[0, 1, 2], &expected);
    wait::until_true("the new id has replaced the old one", || {
        let view = node(&cluster, leader).raft.view.borrow().clone();
        let new_raft_id = node(&cluster, victim).raft.view.borrow().raft_id;
        let is_voter = view
            .members
            .iter()
            .any(|member| member.raft_id == new_raft_id && member.voter);
        is_voter
            && view
                .members
                .iter()
                .all(|member| member.raft_id != old_raft_id)
    });
}

/// The node must not keep its Raft id, because the corrupt part of the log may have contained votes.
#[tokio::test(flavor = "multi_thread")]
async fn node_with_corrupt_raft_log_rejoins_as_new_member() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let victim = (leader + 1) % 3;
    let names: Vec<String> = (0..9).map(|number| format!("d{number}")).collect();
    for name in &names {
        create_database(&node(&cluster, leader), name)
            .await
            .unwrap();
    }
    wait_for_schema(&cluster, &[0, 1, 2], &names);
    let old_raft_id = node(&cluster, victim).raft.view.borrow().raft_id;
    cluster.nodes[victim].kill_replicator().await;
    let raft_log_dir = cluster.home(victim).join("replicator/raft/log");
    wait::until_true("the Raft log file is corrupted", || {
        let files = std::fs::read_dir(&raft_log_dir).unwrap().flatten();
        let mut log_files = files.filter(|file| {
            file.path()
                .extension()
                .is_some_and(|extension| extension == "log")
        });
        let Some(file) = log_files.next() else {
            return false;
        };
        let mut bytes = std::fs::read(file.path()).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(file.path(), bytes).is_ok()
    });
    cluster.nodes[victim].start_replicator().await;
    create_database(&node(&cluster, victim), "e").await.unwrap();
    let new_raft_id = node(&cluster, victim).raft.view.borrow().raft_id;
    assert_ne!(new_raft_id, old_raft_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_database_is_restored_from_snapshot() {
    let mut cluster = TestCluster::new(3);
    for node in &mut cluster.nodes {
        node.config.cluster.raft_snapshot_threshold = 20;
    }
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    let leader = cluster.wait_for_leader();
    let victim = (leader + 1) % 3;
    for number in 0..30 {
        create_database(&node(&cluster, leader), &format!("d{number:02}"))
            .await
            .unwrap();
    }
    let expected: Vec<String> = (0..30).map(|number| format!("d{number:02}")).collect();
    wait_for_schema(&cluster, &[0, 1, 2], &expected);
    cluster.nodes[victim].kill_replicator().await;
    cluster.lose_replicator_disk(victim).await;
    cluster.nodes[victim].model.wipe();
    cluster.nodes[victim].start_replicator().await;
    wait_for_schema(&cluster, &[0, 1, 2], &expected);
    wait::until_true("it belongs to the cluster", || {
        !node(&cluster, victim).cluster_id().is_empty()
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_duplicate_id_reject_each_other() {
    let mut cluster = TestCluster::new(2);
    cluster.nodes[1].config.cluster.node_id = 1;
    cluster.nodes[1].model.node_id = 1;
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    cluster.nodes[0].model.write(10, 10);
    for index in 0..2 {
        let other = &cluster.nodes[1 - index].config.cluster.cluster_addr;
        let node = node(&cluster, index);
        wait::until_true("the peer is blocked", || {
            let reason = node.directory.block_reason(other).unwrap_or_default();
            reason.contains("node_id 1") && reason.contains(other.as_str())
        });
        assert_ne!(local_introduction(&node).phase(), RaftPhase::Formed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn third_node_rejects_duplicate_node_id() {
    let mut cluster = TestCluster::new(3);
    cluster.nodes[2].config.cluster.node_id = 2;
    cluster.nodes[2].model.node_id = 2;
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    let first = node(&cluster, 0);
    let addresses = [1, 2].map(|index| cluster.nodes[index].config.cluster.cluster_addr.clone());
    wait::until_true("one of the duplicates is blocked", || {
        let reasons = addresses.iter();
        let mut reasons = reasons.filter_map(|address| first.directory.block_reason(address));
        reasons.any(|reason| {
            let is_named = |address: &String| reason.contains(address.as_str());
            reason.contains("node_id 2") && addresses.iter().all(is_named)
        })
    });
}

/// Asks a replicator to change the members, and retries until it accepts.
async fn change_members(node: &Arc<Node>, request: ChangeMembersRequest) {
    let service = ReplicatorService { node: node.clone() };
    let started_at = std::time::Instant::now();
    while let Err(error) = service.change_members(Request::new(request.clone())).await {
        assert!(started_at.elapsed() < Duration::from_secs(30), "{error}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn confirmation_of_a_removal_is_refused_for_a_member() {
    let cluster = TestCluster::start(1).await;
    cluster.wait_for_leader();
    let request = ChangeMembersRequest {
        change: Some(change_members_request::Change::ConfirmRemoval(1)),
        ..ChangeMembersRequest::default()
    };

    let outcome = replicator::lifecycle::change_members(&node(&cluster, 0), request).await;

    let error = outcome.unwrap_err();
    assert_eq!(error.code, ErrorCode::MembersRefused);
    assert!(error.message.ends_with("has not been removed"), "{error}");
}

/// Also covers a two-node cluster, in which neither node can make progress alone.
#[tokio::test(flavor = "multi_thread")]
async fn node_keeps_its_raft_id_when_it_is_added_again_at_a_new_address() {
    for count in [2, 3] {
        let mut cluster = TestCluster::start(count).await;
        let leader = cluster.wait_for_leader();
        let moved = (leader + 1) % count;
        create_database(&node(&cluster, leader), "a").await.unwrap();
        let all_nodes: Vec<usize> = (0..count).collect();
        wait_for_schema(&cluster, &all_nodes, &["a".into()]);
        let old_raft_id = node(&cluster, moved).raft.view.borrow().raft_id;
        cluster.nodes[moved].kill_replicator().await;
        cluster.nodes[moved].stop_database().await;
        let address = free_address();
        let configured_address = &mut cluster.nodes[moved].config.cluster.cluster_addr;
        let old_address = std::mem::replace(configured_address, address.clone());
        cluster.nodes[moved].start_database().await;
        cluster.nodes[moved].start_replicator().await;
        let added = ListedMember {
            node_id: moved as u32 + 1,
            cluster_addr: address.clone(),
        };
        let request = ChangeMembersRequest {
            change: Some(change_members_request::Change::Add(added)),
            ..ChangeMembersRequest::default()
        };
        // In a two-node cluster, send the command to the moved node, because the other node cannot reach it yet.
        let coordinator = if count == 2 { moved } else { leader };
        change_members(&node(&cluster, coordinator), request).await;
        wait::until_true("the node is a voter at its new address only", || {
            let members = node(&cluster, leader).raft.view.borrow().members.clone();
            let is_moved = |member: &Member| {
                member.raft_id == old_raft_id && member.cluster_addr == address && member.voter
            };
            members.iter().any(is_moved)
                && members
                    .iter()
                    .all(|member| member.cluster_addr != old_address)
        });
        create_database(&node(&cluster, moved), "b").await.unwrap();
        let expected = ["a", "b"].map(str::to_string);
        wait_for_schema(&cluster, &all_nodes, &expected);
    }
}

/// Uses intercontinental latencies.
#[tokio::test(flavor = "multi_thread")]
async fn changes_commit_over_high_latency_links() {
    let mut cluster = TestCluster::new(3);
    for node in &mut cluster.nodes {
        let defaults = Cluster::default();
        node.config.cluster.raft_heartbeat_interval_ms = defaults.raft_heartbeat_interval_ms;
        node.config.cluster.raft_election_timeout_ms = defaults.raft_election_timeout_ms;
        node.sockets = Arc::new(SlowSockets(Duration::from_millis(150)));
    }
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    cluster.wait_for_leader();
    // A proposal that is too slow fails by itself.
    for name in ["a", "b", "c"] {
        create_database(&node(&cluster, 1), name).await.unwrap();
    }
    wait_for_schema(&cluster, &[0, 1, 2], &["a", "b", "c"].map(str::to_string));
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_leader_loses_continuous_query_lease() {
    let cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let has_lease = |index: usize| {
        let progress = cluster.nodes[index].model.progress.lock();
        progress.role.unwrap_or_default().leads
    };
    wait::until_true("the leader holds the lease", || has_lease(leader));
    let reject_status = &cluster.nodes[leader].model.reject_status;
    reject_status.store(503, Ordering::Relaxed);
    cluster.nodes[(leader + 1) % 3].model.write(10, 10);
    wait::until_true("another node holds the lease", || {
        !has_lease(leader) && (0..3).any(has_lease)
    });
    reject_status.store(0, Ordering::Relaxed);
}
