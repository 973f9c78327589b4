//! Tests the order of schema changes, the founding of a cluster, and changes of its members.

#![cfg(feature = "rocks")]
#![allow(clippy::unwrap_used)]

mod common;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use common::slow::Slow;
use common::{TestCluster, wait_until};
use process_tests::tools::free_address;
use proto::config::Cluster;
use proto::v1::replicator_server::Replicator;
use proto::v1::{
    Change, ChangeMembersRequest, CreateDatabase, ListedMember, Member, ProposeRequest, RaftPhase,
    change::Kind, change_members_request,
};
use proto::{ClusterError, ErrorCode};
use replicator::hello::introduction::introduction;
use replicator::node::Node;
use replicator::schema::{propose, read_index};
use replicator::server::database::ReplicatorService;
use tonic::Request;

async fn create(node: &Arc<Node>, name: &str) -> Result<String, ClusterError> {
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

async fn same_everywhere(cluster: &TestCluster, nodes: &[usize], wanted: &[String]) {
    wait_until("the schema is the same everywhere", || {
        nodes.iter().all(|node| {
            let mut changes = cluster.nodes[*node].model.changes();
            changes.sort();
            changes == wanted
        })
    })
    .await;
    let first = cluster.nodes[nodes[0]].model.changes();
    for node in nodes {
        assert_eq!(cluster.nodes[*node].model.changes(), first, "one order");
    }
}

fn node(cluster: &TestCluster, index: usize) -> Arc<Node> {
    cluster.nodes[index].app().node.clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_found_a_cluster_and_put_changes_in_one_order() {
    let cluster = TestCluster::started(3).await;
    cluster.leader().await;
    let mut tasks = tokio::task::JoinSet::new();
    for index in 0..3 {
        let node = node(&cluster, index);
        tasks.spawn(async move {
            for number in 0..10 {
                create(&node, &format!("d{index}{number}")).await.unwrap();
            }
        });
    }
    tasks.join_all().await;
    let mut wanted: Vec<String> = (0..3)
        .flat_map(|index| (0..10).map(move |number| format!("d{index}{number}")))
        .collect();
    wanted.sort();
    same_everywhere(&cluster, &[0, 1, 2], &wanted).await;
    // A rejected change is rejected on every node.
    assert_eq!(
        create(&node(&cluster, 1), "d00").await.unwrap(),
        ErrorCode::SchemaRefused.text()
    );
    let index = read_index::read_index(&node(&cluster, 2)).await.unwrap();
    let applied = cluster.nodes[2].model.disk.lock().applied.unwrap().index;
    assert!(index >= 31 && applied <= index, "{index} {applied}");
    wait_until("a role with a lease", || {
        cluster
            .nodes
            .iter()
            .filter(|node| node.model.progress.lock().role.unwrap_or_default().leads)
            .count()
            == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_found_it_and_the_third_joins_under_an_id_of_its_own() {
    let mut cluster = TestCluster::new(3);
    for index in [2, 0] {
        cluster.nodes[index].start_database().await;
        cluster.nodes[index].start_replicator().await;
    }
    cluster.leader().await;
    create(&node(&cluster, 0), "early").await.unwrap();
    cluster.nodes[1].start_database().await;
    cluster.nodes[1].start_replicator().await;
    same_everywhere(&cluster, &[0, 1, 2], &["early".into()]).await;
    wait_until("the third is a voter", || {
        let view = node(&cluster, 0).raft.view.borrow().clone();
        let third = &cluster.nodes[1].config.cluster.cluster_addr;
        let voters = view.members.iter().filter(|member| member.voter);
        let mut of_third = view
            .members
            .iter()
            .filter(|member| member.cluster_addr == *third);
        voters.count() == 3 && of_third.all(|member| member.voter) && view.members.len() == 3
    })
    .await;
    assert_ne!(
        node(&cluster, 1).raft.view.borrow().raft_id,
        replicator::cluster::form::task::founding_id(&cluster.nodes[1].config.cluster.cluster_addr)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_dies_is_replaced_and_comes_back() {
    let mut cluster = TestCluster::started(3).await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    create(&node(&cluster, others[0]), "a").await.unwrap();
    cluster.nodes[leader].kill_replicator().await;
    create(&node(&cluster, others[0]), "b").await.unwrap();
    create(&node(&cluster, others[1]), "c").await.unwrap();
    cluster.nodes[leader].start_replicator().await;
    let wanted = ["a", "b", "c"].map(str::to_string);
    same_everywhere(&cluster, &[0, 1, 2], &wanted).await;
    let id = node(&cluster, leader).raft.view.borrow().raft_id;
    let members = node(&cluster, others[0]).raft.view.borrow().members.clone();
    assert!(
        members.iter().any(|member| member.raft_id == id),
        "it is the same member"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_majority_nothing_is_decided_and_it_is_said_why() {
    let mut cluster = TestCluster::started(3).await;
    let leader = cluster.leader().await;
    let rest: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    create(&node(&cluster, leader), "a").await.unwrap();
    same_everywhere(&cluster, &[0, 1, 2], &["a".into()]).await;
    cluster.nodes[leader].kill_replicator().await;
    cluster.nodes[rest[0]].kill_replicator().await;
    let alone = node(&cluster, rest[1]);
    wait_until("it knows no leader", || {
        alone.raft.view.borrow().leader == 0
    })
    .await;
    let began = std::time::Instant::now();
    let told = create(&alone, "b").await.unwrap_err();
    assert!(began.elapsed() < Duration::from_secs(12));
    assert_eq!(told.code, ErrorCode::NoLeader, "{told}");
    assert!(told.message.contains("1 of 3 members responds"), "{told}");
    assert!(read_index::read_index(&alone).await.is_err());
    cluster.nodes[rest[0]].start_replicator().await;
    wait_until("there is one again", || {
        alone.raft.view.borrow().leader != 0
    })
    .await;
    create(&alone, "c").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raft_disk_that_was_lost_comes_back_as_a_new_member() {
    let mut cluster = TestCluster::started(3).await;
    let leader = cluster.leader().await;
    let lost = (leader + 1) % 3;
    create(&node(&cluster, leader), "a").await.unwrap();
    same_everywhere(&cluster, &[0, 1, 2], &["a".into()]).await;
    let before = node(&cluster, lost).raft.view.borrow().raft_id;
    cluster.nodes[lost].kill_replicator().await;
    cluster.lose_replicator_disk(lost).await;
    create(&node(&cluster, leader), "b").await.unwrap();
    cluster.nodes[lost].start_replicator().await;
    let wanted = ["a", "b"].map(str::to_string);
    same_everywhere(&cluster, &[0, 1, 2], &wanted).await;
    wait_until("the new id has replaced the old one", || {
        let view = node(&cluster, leader).raft.view.borrow().clone();
        let now = node(&cluster, lost).raft.view.borrow().raft_id;
        let is_voter = view
            .members
            .iter()
            .any(|member| member.raft_id == now && member.voter);
        is_voter && view.members.iter().all(|member| member.raft_id != before)
    })
    .await;
}

/// The corrupt part of the log may have contained votes.
#[tokio::test(flavor = "multi_thread")]
async fn a_raft_log_that_is_damaged_comes_back_as_a_new_member() {
    let mut cluster = TestCluster::started(3).await;
    let leader = cluster.leader().await;
    let damaged = (leader + 1) % 3;
    let names: Vec<String> = (0..9).map(|number| format!("d{number}")).collect();
    for name in &names {
        create(&node(&cluster, leader), name).await.unwrap();
    }
    same_everywhere(&cluster, &[0, 1, 2], &names).await;
    let before = node(&cluster, damaged).raft.view.borrow().raft_id;
    cluster.nodes[damaged].kill_replicator().await;
    let log = cluster.home(damaged).join("replicator/raft/log");
    wait_until("the Raft log file is corrupted", || {
        let files = std::fs::read_dir(&log).unwrap().flatten();
        let mut logs = files.filter(|file| file.path().extension().is_some_and(|it| it == "log"));
        let Some(file) = logs.next() else {
            return false;
        };
        let mut bytes = std::fs::read(file.path()).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(file.path(), bytes).is_ok()
    })
    .await;
    cluster.nodes[damaged].start_replicator().await;
    create(&node(&cluster, damaged), "e").await.unwrap();
    let now = node(&cluster, damaged).raft.view.borrow().raft_id;
    assert_ne!(now, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_was_wiped_is_filled_by_a_snapshot() {
    let mut cluster = TestCluster::new(3);
    for node in &mut cluster.nodes {
        node.config.cluster.raft_snapshot_threshold = 20;
    }
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    let leader = cluster.leader().await;
    let lost = (leader + 1) % 3;
    for number in 0..30 {
        create(&node(&cluster, leader), &format!("d{number:02}"))
            .await
            .unwrap();
    }
    let wanted: Vec<String> = (0..30).map(|number| format!("d{number:02}")).collect();
    same_everywhere(&cluster, &[0, 1, 2], &wanted).await;
    cluster.nodes[lost].kill_replicator().await;
    cluster.lose_replicator_disk(lost).await;
    cluster.nodes[lost].model.wipe();
    cluster.nodes[lost].start_replicator().await;
    same_everywhere(&cluster, &[0, 1, 2], &wanted).await;
    wait_until("it belongs to the cluster", || {
        !node(&cluster, lost).cluster_id().is_empty()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_with_one_id_refuse_each_other_by_name() {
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
        wait_until("it is refused", || {
            let reason = node.directory.blocked(other).unwrap_or_default();
            reason.contains("node_id 1") && reason.contains(other.as_str())
        })
        .await;
        assert_ne!(introduction(&node).phase(), RaftPhase::Formed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_nodes_with_one_id_a_third_one_refuses_the_second() {
    let mut cluster = TestCluster::new(3);
    cluster.nodes[2].config.cluster.node_id = 2;
    cluster.nodes[2].model.node_id = 2;
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    let first = node(&cluster, 0);
    let addresses = [1, 2].map(|index| cluster.nodes[index].config.cluster.cluster_addr.clone());
    wait_until("one of them is refused", || {
        let reasons = addresses.iter();
        let mut reasons = reasons.filter_map(|address| first.directory.blocked(address));
        reasons.any(|reason| {
            let names = |address: &String| reason.contains(address.as_str());
            reason.contains("node_id 2") && addresses.iter().all(names)
        })
    })
    .await;
}

/// Asks a replicator to change the members, and retries until it accepts.
async fn change_members(node: &Arc<Node>, request: ChangeMembersRequest) {
    let service = ReplicatorService { node: node.clone() };
    let began = std::time::Instant::now();
    while let Err(error) = service.change_members(Request::new(request.clone())).await {
        assert!(began.elapsed() < Duration::from_secs(30), "{error}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// In a cluster of two, neither node can do anything alone.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_address_has_changed_stays_a_member_by_one_command() {
    for count in [2, 3] {
        let mut cluster = TestCluster::started(count).await;
        let leader = cluster.leader().await;
        let moved = (leader + 1) % count;
        create(&node(&cluster, leader), "a").await.unwrap();
        let all: Vec<usize> = (0..count).collect();
        same_everywhere(&cluster, &all, &["a".into()]).await;
        let before = node(&cluster, moved).raft.view.borrow().raft_id;
        cluster.nodes[moved].kill_replicator().await;
        cluster.nodes[moved].stop_database().await;
        let address = free_address();
        let own = &mut cluster.nodes[moved].config.cluster.cluster_addr;
        let old = std::mem::replace(own, address.clone());
        cluster.nodes[moved].start_database().await;
        cluster.nodes[moved].start_replicator().await;
        let added = ListedMember {
            node_id: moved as u32 + 1,
            cluster_addr: address.clone(),
        };
        let add = ChangeMembersRequest {
            change: Some(change_members_request::Change::Add(added)),
            ..ChangeMembersRequest::default()
        };
        // In a cluster of two, the other node has no peer to ask.
        let asked = if count == 2 { moved } else { leader };
        change_members(&node(&cluster, asked), add).await;
        wait_until("it is a voter at its new address alone", || {
            let members = node(&cluster, leader).raft.view.borrow().members.clone();
            let is_moved = |member: &Member| {
                member.raft_id == before && member.cluster_addr == address && member.voter
            };
            members.iter().any(is_moved) && members.iter().all(|member| member.cluster_addr != old)
        })
        .await;
        create(&node(&cluster, moved), "b").await.unwrap();
        let wanted = ["a", "b"].map(str::to_string);
        same_everywhere(&cluster, &all, &wanted).await;
    }
}

/// With latencies as between continents.
#[tokio::test(flavor = "multi_thread")]
async fn changes_are_answered_over_links_that_are_slow() {
    let mut cluster = TestCluster::new(3);
    for node in &mut cluster.nodes {
        let usual = Cluster::default();
        node.config.cluster.raft_heartbeat_interval_ms = usual.raft_heartbeat_interval_ms;
        node.config.cluster.raft_election_timeout_ms = usual.raft_election_timeout_ms;
        node.sockets = Arc::new(Slow(Duration::from_millis(150)));
    }
    for node in &mut cluster.nodes {
        node.start_database().await;
        node.start_replicator().await;
    }
    cluster.leader().await;
    for name in ["a", "b", "c"] {
        let began = std::time::Instant::now();
        create(&node(&cluster, 1), name).await.unwrap();
        assert!(
            began.elapsed() < Duration::from_secs(8),
            "{:?}",
            began.elapsed()
        );
    }
    same_everywhere(&cluster, &[0, 1, 2], &["a", "b", "c"].map(str::to_string)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn who_still_gets_entries_does_nothing_that_only_one_does() {
    let cluster = TestCluster::started(3).await;
    let leader = cluster.leader().await;
    let leads = |index: usize| {
        let progress = cluster.nodes[index].model.progress.lock();
        progress.role.unwrap_or_default().leads
    };
    wait_until("a role with a lease", || leads(leader)).await;
    let refuses = &cluster.nodes[leader].model.refuses;
    refuses.store(503, Ordering::Relaxed);
    cluster.nodes[(leader + 1) % 3].model.write(10, 10);
    wait_until("another one has it", || !leads(leader) && (0..3).any(leads)).await;
    refuses.store(0, Ordering::Relaxed);
}
