//! A node whose database is of an earlier release than its replicator.

#![allow(clippy::unwrap_used)]

mod common;

use std::sync::atomic::Ordering;

use common::{TestCluster, wait_until};
use proto::ErrorCode;
use proto::v1::change::Kind;
use proto::v1::{Introduction, Protocol};
use replicator::database_monitor::refresh_state;
use replicator::heartbeat::admission::check_peer;
use replicator::heartbeat::introduction::local_introduction;
use replicator::schema::propose::propose_internal;

#[tokio::test(flavor = "multi_thread")]
async fn old_database_beside_a_new_replicator_prevents_the_first_token_and_is_named() {
    let cluster = TestCluster::start(3).await;
    cluster.wait_for_leader().await;
    let proposer = &cluster.nodes[0].app().node;
    let change = || Kind::Organization("{}".into());
    // One of them is the leader.
    for old in &cluster.nodes {
        let address = old.app().node.address();
        let report = async |protocol| {
            old.model.protocol.store(protocol, Ordering::Relaxed);
            refresh_state(&old.app().node).await;
            wait_until("the peers know", || {
                let directories = cluster.nodes.iter().map(|it| &it.app().node.directory);
                let heartbeats = directories.filter_map(|it| it.last_heartbeat(address));
                let known = heartbeats
                    .filter(|it| it.introduction.protocol.unwrap().max == protocol.max(1));
                known.filter(|it| it.introduction.log_id != 0).count() == 2
            })
            .await;
        };
        report(0).await;
        let refusal = propose_internal(proposer, change()).await.unwrap_err();
        assert_eq!(refusal.code, ErrorCode::Protocol);
        assert!(refusal.message.contains(address), "{refusal}");
        // A peer that has tokens already does not admit the node.
        let other = cluster
            .nodes
            .iter()
            .find(|it| it.model.node_id != old.model.node_id);
        let newer = Introduction {
            protocol: Some(Protocol { min: 2, max: 2 }),
            ..local_introduction(&other.unwrap().app().node)
        };
        let refusal = check_peer(&old.app().node, &newer).unwrap_err();
        let expected = format!("{address} runs an older version");
        assert!(refusal.message.starts_with(&expected), "{refusal}");
        report(proto::PROTOCOL_VERSIONS.1).await;
    }
    propose_internal(proposer, change()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_knows_no_secrets_prevents_the_first_secret_until_its_upgrade() {
    let cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader().await;
    let proposer = &cluster.nodes[leader].app().node;
    let old = &cluster.nodes[(leader + 1) % 3];
    let address = old.app().node.address();
    let report = async |protocol| {
        old.model.protocol.store(protocol, Ordering::Relaxed);
        refresh_state(&old.app().node).await;
        wait_until("all nodes know each other's versions", || {
            cluster.nodes.iter().all(|node| {
                let directory = &node.app().node.directory;
                directory.peers().iter().all(|peer| {
                    directory.last_heartbeat(&peer.address).is_some_and(|it| {
                        let known = it.introduction.protocol.unwrap().max;
                        it.introduction.log_id != 0
                            && (peer.address != address || known == protocol)
                    })
                })
            })
        })
        .await;
    };

    report(proto::SECRETS_PROTOCOL - 1).await;
    let secret = || Kind::Secret("{}".into());
    let refusal = propose_internal(proposer, secret()).await.unwrap_err();
    assert_eq!(refusal.code, ErrorCode::Protocol);
    assert!(refusal.message.contains(address), "{refusal}");
    // What the old member knows goes on.
    let stream = Kind::Stream("{}".into());
    propose_internal(proposer, stream).await.unwrap();

    report(proto::SECRETS_PROTOCOL).await;
    propose_internal(proposer, secret()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn change_that_the_database_does_not_know_waits_for_its_upgrade() {
    let mut cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader().await;
    let old = (leader + 1) % 3;
    let node = cluster.nodes[leader].app().node.clone();
    wait_until("the leader knows all versions", || {
        node.live_cluster_peers().len() == 2
    })
    .await;
    cluster.nodes[old].kill_replicator().await;
    let model = cluster.nodes[old].model.clone();
    model.protocol.store(0, Ordering::Relaxed);
    let change = Kind::Organization("{}".into());
    propose_internal(&node, change).await.unwrap();
    let index = *node.raft.applied.borrow();
    cluster.nodes[old].start_replicator().await;
    let view = cluster.nodes[old].app().node.raft.view.subscribe();
    wait_until("the entry arrives", || {
        view.borrow().last_log_index >= index
    })
    .await;
    // The other nodes apply the change at once. This one has had the same time when a heartbeat says that it is old.
    let address = cluster.nodes[old].config.cluster.cluster_addr.clone();
    let arrived_at = tokio::time::Instant::now();
    wait_until("a later heartbeat", || {
        let heartbeat = node.directory.last_heartbeat(&address).unwrap();
        heartbeat.received_at > arrived_at && heartbeat.introduction.protocol.unwrap().max == 1
    })
    .await;
    assert_eq!(model.changes(), [""; 0]);
    model
        .protocol
        .store(proto::PROTOCOL_VERSIONS.1, Ordering::Relaxed);
    wait_until("the change is applied", || model.changes().len() == 1).await;
}
