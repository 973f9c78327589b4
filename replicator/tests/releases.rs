//! Members, and the two programs of a node, that are of different releases.

#![allow(clippy::unwrap_used)]

mod common;

use std::sync::atomic::Ordering;

use common::{TestCluster, wait_until};
use proto::ErrorCode;
use proto::protocol::PROTOCOL_VERSIONS;
use proto::v1::change::Kind;
use proto::v1::{Introduction, Protocol};
use replicator::heartbeat::admission::check_peer;
use replicator::heartbeat::introduction::local_introduction;
use replicator::schema::propose::propose_internal;
use replicator::status::current_problems;

#[tokio::test(flavor = "multi_thread")]
async fn peer_is_accepted_only_if_it_shares_a_protocol_number_and_is_otherwise_told_what_to_do() {
    let cluster = TestCluster::start(2).await;
    cluster.wait_for_leader().await;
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
    let leader = cluster.wait_for_leader().await;
    let proposer = &cluster.nodes[leader].app().node;
    let follower = &cluster.nodes[(leader + 1) % 3];
    let Protocol { min, max } = PROTOCOL_VERSIONS;

    for (applied, protocol) in [0, min - 1, max + 1].into_iter().enumerate() {
        follower.model.protocol.store(protocol, Ordering::Relaxed);
        let change = Kind::Organization("{}".into());
        propose_internal(proposer, change).await.unwrap();

        let index = *proposer.raft.applied.borrow();
        let node = &follower.app().node;
        wait_until("the entry arrives, and the status has the remedy", || {
            let problems = current_problems(node).join("\n");
            node.raft.view.borrow().last_log_index >= index
                && problems.contains(&format!("has protocol {protocol}, but"))
                && problems.contains("install the same release of both programs")
        })
        .await;
        // The third node applies the change when it learns of the commit. The follower has had the same time.
        let third = &cluster.nodes[(leader + 2) % 3].model;
        wait_until("the third node applies it", || {
            third.changes().len() == applied + 1
        })
        .await;
        assert_eq!(follower.model.changes().len(), applied);

        follower.model.protocol.store(max, Ordering::Relaxed);
        wait_until("the change is applied", || {
            follower.model.changes().len() == applied + 1
        })
        .await;
    }
}
