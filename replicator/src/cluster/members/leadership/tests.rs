use proto::v1::{Sender, Watermark};

use super::*;

const ADDRESSES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// The times of a leader that has led for long, and whose database responds.
const SETTLED: LeaderTimes = LeaderTimes {
    since_election: Duration::from_secs(60),
    since_handover: None,
    since_database_response: Duration::ZERO,
};

pub(super) fn addresses(names: &[&str]) -> Vec<String> {
    names.iter().map(ToString::to_string).collect()
}

/// The view of node `a` in a cluster without faults.
pub(super) fn healthy_leader_of(count: usize) -> LeadershipView {
    let all = &ADDRESSES[..count];
    let introduce = |address: &&str| Introduction {
        sender: Some(Sender {
            cluster_addr: address.to_string(),
            ..Sender::default()
        }),
        log_id: 1,
        is_whole: true,
        hears: all
            .iter()
            .filter(|other| *other != address)
            .map(ToString::to_string)
            .collect(),
        ..Introduction::default()
    };
    let voter = |address: &&str| Member {
        cluster_addr: address.to_string(),
        voter: true,
        ..Member::default()
    };

    LeadershipView {
        local: introduce(&all[0]),
        peers: all[1..].iter().map(introduce).collect(),
        strangers: Vec::new(),
        members: all.iter().map(voter).collect(),
        requesters: addresses(&all[1..]),
        lately_heard: addresses(&all[1..]),
        lately_calling: addresses(&all[1..]),
        half_alive: BTreeSet::new(),
        is_draining: false,
        is_leaving: false,
        is_stopping: false,
        has_database: true,
        wrong_clock_ms: None,
    }
}

impl LeadershipView {
    pub(super) fn node_mut(&mut self, address: &str) -> &mut Introduction {
        self.peers
            .iter_mut()
            .chain([&mut self.local])
            .find(|node| sender_address(node) == address)
            .unwrap()
    }
}

/// The view of a leader of three, for which `c` has a backlog.
fn lagging_leader() -> LeadershipView {
    let mut view = healthy_leader_of(3);
    view.node_mut("c").behind = addresses(&["a"]);
    view
}

fn ranking(view: &LeadershipView, earlier_requests: usize) -> Vec<String> {
    rank_candidates(view, earlier_requests)
        .into_iter()
        .map(|member| member.cluster_addr)
        .collect()
}

fn may_run_jobs(view: &LeadershipView) -> bool {
    may_run_continuous_queries(&view.local, &view.peers, &view.half_alive)
}

#[test]
fn healthy_leader_stays_and_runs_jobs() {
    let view = healthy_leader_of(3);

    assert_eq!(handover_reason(&view, SETTLED), None);
    assert!(can_go_on_leading(&view));
    assert!(may_run_jobs(&view));
}

#[test]
fn leader_that_drains_leaves_or_has_a_wrong_clock_hands_over_right_after_its_election() {
    let just_elected = LeaderTimes {
        since_election: Duration::ZERO,
        ..SETTLED
    };
    let reason = |view| handover_reason(&view, just_elected).unwrap().to_string();

    let draining = LeadershipView {
        is_draining: true,
        ..healthy_leader_of(3)
    };
    assert_eq!(reason(draining), "this node is being drained");

    let leaving = LeadershipView {
        is_leaving: true,
        ..healthy_leader_of(3)
    };
    assert_eq!(reason(leaving), "this node is leaving the cluster");

    let late = LeadershipView {
        wrong_clock_ms: Some(-7000),
        ..healthy_leader_of(3)
    };
    assert_eq!(
        reason(late),
        "this node's clock is -7000 ms from cluster time"
    );
}

#[test]
fn leader_without_its_database_hands_over_only_after_ten_seconds() {
    let view = LeadershipView {
        has_database: false,
        ..lagging_leader()
    };
    let reason_after = |seconds| {
        let times = LeaderTimes {
            since_database_response: Duration::from_secs(seconds),
            ..SETTLED
        };
        handover_reason(&view, times)
    };

    assert_eq!(reason_after(9), None);
    assert_eq!(reason_after(10), Some(HandoverReason::SilentDatabase));
}

#[test]
fn leader_waits_ten_seconds_between_handovers_even_if_it_drains() {
    let view = LeadershipView {
        is_draining: true,
        ..healthy_leader_of(3)
    };
    let reason_after = |seconds| {
        let times = LeaderTimes {
            since_handover: Some(Duration::from_secs(seconds)),
            ..SETTLED
        };
        handover_reason(&view, times)
    };

    assert_eq!(reason_after(9), None);
    assert_eq!(reason_after(10), Some(HandoverReason::Draining));
}

#[test]
fn new_leader_that_lacks_entries_leads_for_two_seconds_before_it_hands_over() {
    let reason_after = |millis| {
        let times = LeaderTimes {
            since_election: Duration::from_millis(millis),
            ..SETTLED
        };
        handover_reason(&lagging_leader(), times)
    };

    assert_eq!(reason_after(1999), None);
    assert_eq!(reason_after(2000), Some(HandoverReason::LacksEntries));
}

#[test]
fn leader_that_stops_cannot_go_on_leading() {
    let view = LeadershipView {
        is_stopping: true,
        ..healthy_leader_of(3)
    };

    assert!(!can_go_on_leading(&view));
}

#[test]
fn leader_without_its_database_cannot_go_on_leading() {
    let view = LeadershipView {
        has_database: false,
        ..healthy_leader_of(3)
    };

    assert!(!can_go_on_leading(&view));
}

#[test]
fn leader_with_a_wrong_clock_cannot_go_on_leading() {
    let view = LeadershipView {
        wrong_clock_ms: Some(7000),
        ..healthy_leader_of(3)
    };

    assert!(!can_go_on_leading(&view));
}

#[test]
fn only_live_voters_are_candidates() {
    let mut view = healthy_leader_of(4);
    view.members[1].voter = false;
    view.peers.pop();

    assert_eq!(ranking(&view, 0), ["c"]);
}

#[test]
fn voter_that_does_not_know_its_cluster_yet_is_a_candidate() {
    let mut view = healthy_leader_of(2);
    view.strangers = std::mem::take(&mut view.peers);

    assert_eq!(ranking(&view, 0), ["b"]);
}

#[test]
fn candidates_that_stay_come_first_and_then_those_with_more_points() {
    let mut view = healthy_leader_of(5);
    view.node_mut("b").set_state(NodeState::Draining);
    view.node_mut("c").is_whole = false;
    view.local.behind = addresses(&["d"]);

    assert_eq!(ranking(&view, 0), ["e", "d", "c", "b"]);
}

#[test]
fn equal_candidates_are_ranked_by_their_applied_index_and_take_turns() {
    let mut view = healthy_leader_of(3);
    view.node_mut("c").applied_index = 1;

    assert_eq!(ranking(&view, 0), ["c", "b"]);
    assert_eq!(ranking(&view, 1), ["b", "c"]);
    assert_eq!(ranking(&view, 2), ["c", "b"]);
}

#[test]
fn voter_that_sends_no_heartbeats_is_a_candidate_only_if_none_does() {
    let mut view = healthy_leader_of(3);

    view.requesters = addresses(&["c"]);
    assert_eq!(ranking(&view, 0), ["c"]);

    view.requesters.clear();
    assert_eq!(ranking(&view, 0), ["b", "c"]);
}

#[test]
fn sender_is_at_fault_only_if_another_node_reaches_its_receiver() {
    let failing = |of_b: &[&str], of_c: &[&str]| -> Vec<String> {
        let mut view = healthy_leader_of(3);
        view.node_mut("b").undeliverable = addresses(of_b);
        view.node_mut("c").undeliverable = addresses(of_c);
        view.nodes()
            .filter(|node| fails_alone(node, &view))
            .map(sender_address)
            .collect()
    };

    assert_eq!(failing(&[], &["a", "b"]), ["c"]);
    assert_eq!(failing(&[], &["a"]), ["c"]);
    assert_eq!(failing(&["a"], &["a"]), [""; 0]);
    assert_eq!(failing(&[], &["gone"]), [""; 0]);
}

#[test]
fn peer_that_has_a_backlog_for_all_because_it_cannot_send_is_not_better() {
    let mut view = healthy_leader_of(3);
    view.node_mut("c").behind = addresses(&["a", "b"]);
    assert!(has_better_peer(&view));

    view.requesters = addresses(&["b"]);
    assert!(!has_better_peer(&view));
}

#[test]
fn lagging_leader_runs_no_jobs_and_has_a_better_peer() {
    let view = lagging_leader();

    assert!(!may_run_jobs(&view));
    assert!(has_better_peer(&view));
}

#[test]
fn neither_node_is_better_if_each_lacks_entries_of_the_other() {
    let mut view = healthy_leader_of(2);
    view.node_mut("b").behind = addresses(&["a"]);
    assert!(has_better_peer(&view));

    view.local.behind = addresses(&["b"]);
    assert!(!has_better_peer(&view));
    assert!(!may_run_jobs(&view));
}

#[test]
fn leader_that_lacks_writes_of_a_silent_origin_runs_no_jobs() {
    let watermark = Watermark {
        origin_node: 3,
        log_id: 7,
        position: 1,
    };
    let mut view = healthy_leader_of(2);

    view.node_mut("b").watermarks.push(watermark);
    assert!(!may_run_jobs(&view));

    view.local.watermarks.push(watermark);
    assert!(may_run_jobs(&view));
}

#[test]
fn incomplete_leader_runs_jobs_only_if_no_peer_is_complete() {
    let mut view = healthy_leader_of(2);

    view.local.is_whole = false;
    assert!(!may_run_jobs(&view));
    assert!(has_better_peer(&view));

    view.node_mut("b").is_whole = false;
    assert!(may_run_jobs(&view));
    assert!(!has_better_peer(&view));
}

/// The view of a leader of three, beside the half-alive member `c`, which has a backlog for both others.
fn leader_beside_half_alive_member() -> LeadershipView {
    let mut view = healthy_leader_of(3);
    view.node_mut("c").behind = addresses(&["a", "b"]);
    view.half_alive.insert("c".into());
    view
}

#[test]
fn leader_stays_and_runs_jobs_despite_the_backlog_of_a_half_alive_member() {
    let view = leader_beside_half_alive_member();

    assert!(may_run_jobs(&view));
    assert_eq!(handover_reason(&view, SETTLED), None);
}

#[test]
fn backlog_of_a_sound_peer_still_counts_beside_a_half_alive_member() {
    let mut view = leader_beside_half_alive_member();
    view.node_mut("b").behind = addresses(&["a"]);
    view.requesters = addresses(&["b"]);

    assert!(!may_run_jobs(&view));
    assert!(has_better_peer(&view));
}

#[test]
fn incomplete_leader_runs_jobs_if_its_only_complete_peer_is_half_alive() {
    let mut view = leader_beside_half_alive_member();
    view.local.is_whole = false;
    view.node_mut("b").is_whole = false;

    assert!(may_run_jobs(&view));
}

#[test]
fn wal_of_a_half_alive_member_is_not_taken_for_that_of_a_silent_origin() {
    let mut view = leader_beside_half_alive_member();
    view.node_mut("c").log_id = 7;
    view.node_mut("b").watermarks.push(Watermark {
        origin_node: 3,
        log_id: 7,
        position: 1,
    });

    assert!(may_run_jobs(&view));
}

#[test]
fn half_alive_leader_hands_over_once_it_has_led_for_two_seconds() {
    let mut view = healthy_leader_of(3);
    view.half_alive.insert("a".into());
    let just_elected = LeaderTimes {
        since_election: Duration::from_secs(1),
        ..SETTLED
    };

    assert_eq!(handover_reason(&view, just_elected), None);
    assert_eq!(
        handover_reason(&view, SETTLED),
        Some(HandoverReason::HalfAlive)
    );
}

#[test]
fn half_alive_member_is_no_better_peer_although_it_has_all_points() {
    let mut view = leader_beside_half_alive_member();
    view.local.is_whole = false;
    view.node_mut("b").is_whole = false;

    assert!(!has_better_peer(&view));
}

#[test]
fn half_alive_member_is_a_candidate_only_if_there_is_no_other() {
    let mut view = leader_beside_half_alive_member();
    view.requesters = addresses(&["c"]);
    assert_eq!(ranking(&view, 0), ["b"]);
    assert_eq!(ranking(&view, 1), ["b"]);

    view.peers.remove(0);
    assert_eq!(ranking(&view, 0), ["c"]);
}
