//! Members, and the two programs of a node, that are of different releases.

#![allow(clippy::unwrap_used)]

mod common;

use std::sync::atomic::Ordering;

use common::TestCluster;
use process_tests::wait;
use proto::ErrorCode;
use proto::protocol::{PROTOCOL_VERSIONS, ROLL_UP_PROTOCOL};
use proto::v1::change::Kind;
use proto::v1::{Introduction, Protocol};
use replicator::heartbeat::admission::check_peer;
use replicator::heartbeat::introduction::local_introduction;
use replicator::schema::propose::propose_internal;
use replicator::status::current_problems;

#[tokio::test(flavor = "multi_thread")]
async fn peer_is_accepted_only_if_it_shares_a_protocol_number_and_is_otherwise_told_what_to_do() {
    let cluster = TestCluster::start(2).await;
    cluster.wait_for_leader();
    let [local, peer] = [0, 1].map(|index| &cluster.nodes[index].app().node);
    let check = |min, max| {
        let introduction = Introduction {
            protocol: Some(Protocol { min, max }),
            ..local_introduction(peer)
        };
        check_peer(local, &introduction)
    };
    let Protocol { min, max } = PROTOCOL_VERSIONS;

    check(1, min).unwrap();
    check(max, max + 1).unwrap();

    for (result, older) in [(check(1, min - 1), peer), (check(max + 1, max + 2), local)] {
        let refusal = result.unwrap_err();
        assert_eq!(refusal.code, ErrorCode::Protocol);
        let beginning = format!("{} runs an older version", older.address());
        assert!(refusal.message.starts_with(&beginning), "{refusal}");
        assert!(refusal.message.contains("stop all nodes"), "{refusal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn database_that_shares_no_protocol_number_gets_no_change_until_it_is_replaced() {
    let cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let proposer = &cluster.nodes[leader].app().node;
    let follower = &cluster.nodes[(leader + 1) % 3];
    let Protocol { min, max } = PROTOCOL_VERSIONS;

    for (applied, protocol) in [0, min - 1, max + 2].into_iter().enumerate() {
        follower.model.protocol.store(protocol, Ordering::Relaxed);
        let change = Kind::Organization("{}".into());
        propose_internal(proposer, change).await.unwrap();

        let index = *proposer.raft.applied.borrow();
        let node = &follower.app().node;
        wait::until_true("the entry arrives, and the status has the remedy", || {
            let problems = current_problems(node).join("\n");
            node.raft.view.borrow().last_log_index >= index
                && problems.contains(&format!("has protocol {protocol}, but"))
                && problems.contains("install the same release of both programs")
        });
        // The third node applies the change when it learns of the commit. The follower has had the same time.
        let third = &cluster.nodes[(leader + 2) % 3].model;
        wait::until_true("the third node applies it", || {
            third.changes().len() == applied + 1
        });
        assert_eq!(follower.model.changes().len(), applied);

        follower.model.protocol.store(max, Ordering::Relaxed);
        wait::until_true("the change is applied", || {
            follower.model.changes().len() == applied + 1
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn member_of_the_previous_protocol_holds_back_the_change_that_it_does_not_know() {
    let cluster = TestCluster::start(3).await;
    let leader = cluster.wait_for_leader();
    let proposer = &cluster.nodes[leader].app().node;
    let old = &cluster.nodes[(leader + 1) % 3];
    let address = old.app().node.address();
    let report = async |protocol| {
        old.model.protocol.store(protocol, Ordering::Relaxed);
        wait::until_true("the leader knows all versions", || {
            let peers = proposer.live_cluster_peers();
            let has_version = |peer: &Introduction| {
                let is_old = peer.sender.as_ref().unwrap().cluster_addr == address;
                peer.log_id != 0 && (!is_old || peer.protocol.unwrap().max == protocol)
            };
            peers.len() == 2 && peers.iter().all(has_version)
        });
    };
    let roll_up = || Kind::RollUp("{}".into());

    report(ROLL_UP_PROTOCOL - 1).await;
    let refusal = propose_internal(proposer, roll_up()).await.unwrap_err();
    assert_eq!(refusal.code, ErrorCode::Protocol);
    assert!(refusal.message.contains(address), "{refusal}");
    let known = Kind::Organization("{}".into());
    propose_internal(proposer, known).await.unwrap();

    report(ROLL_UP_PROTOCOL).await;
    propose_internal(proposer, roll_up()).await.unwrap();
}
