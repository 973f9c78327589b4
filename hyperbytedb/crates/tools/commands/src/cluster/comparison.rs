//! Decides whether `cluster status --wait-equal` may succeed, and says what keeps it from doing so.

use client::connection::ConnectionError;
use proto::member::MemberState;
use proto::routes::{
    ComparisonState, Metrics, NodeState, PeerComparison, RaftCheck, Replicas, ReportedMemberState,
};

/// A comparison of the data, with the facts that it alone does not show.
pub struct Comparison {
    pub replicas: Replicas,
    /// The nodes that are still copying data from others and do not serve queries yet.
    pub syncing: Vec<String>,
    /// Describes the nodes that are outside the cluster, or on their way out. They may lack data, even if the
    /// comparison found no difference.
    pub not_members: Vec<String>,
    /// Its problems say why stopping a node could leave the others without a leader, or without a committed change.
    pub raft: RaftCheck,
}

impl Comparison {
    /// `replicas` must be the response to a request with `flush=true`.
    ///
    /// # Errors
    /// When a response lacks a check. Operators stop nodes on the strength of the result, so it must not count as passed.
    pub fn new(replicas: Replicas, metrics: &Metrics) -> Result<Self, ConnectionError> {
        let (Some(_), Some(raft), Some(member_state)) = (
            &replicas.as_of,
            replicas.raft.clone(),
            &metrics.member_state,
        ) else {
            return Err(ConnectionError::Rejected(
                "the node is too old for this command to check the cluster: upgrade the node, both its database and its \
                 replicator"
                    .to_string(),
            ));
        };

        Ok(Self {
            replicas,
            syncing: syncing_nodes(metrics),
            not_members: nodes_outside(metrics, member_state),
            raft,
        })
    }

    /// Returns true if all data was compared and is the same, new writes can be delivered, and all nodes vote.
    /// Anti-entropy alone can make the data equal.
    pub fn is_settled(&self) -> bool {
        self.syncing.is_empty()
            && self.not_members.is_empty()
            && self.raft.problems.is_empty()
            && self.replicas.missing.is_empty()
            && self.replicas.peers.iter().all(is_equal)
    }

    /// Returns true if every peer was compared without an error.
    pub fn is_complete(&self) -> bool {
        self.replicas.peers.iter().all(|peer| peer.error.is_empty())
    }

    pub fn to_text(&self) -> String {
        let mut lines = Vec::new();
        for addr in &self.syncing {
            lines.push(format!(
                "{addr}: initial sync in progress, or fetching a lost file; `hyperbytedb cluster status` on it names any error"
            ));
        }
        for node in &self.not_members {
            lines.push(format!("{node}, so not a member"));
        }
        if !self.replicas.missing.is_empty() {
            lines.push(format!(
                "this node is incomplete: {}",
                self.replicas.missing
            ));
        }
        lines.extend(self.raft.problems.iter().cloned());
        lines.extend(self.replicas.peers.iter().flat_map(describe_peer));

        lines.into_iter().map(|line| line + "\n").collect()
    }
}

fn is_equal(peer: &PeerComparison) -> bool {
    peer.state == ComparisonState::Equal && peer.busy_hours == 0 && peer.delivery_error.is_empty()
}

fn syncing_nodes(metrics: &Metrics) -> Vec<String> {
    metrics
        .peers
        .iter()
        .map(|peer| (&peer.state, &peer.addr))
        .chain([(&metrics.state, &metrics.node_addr)])
        .filter(|(state, _)| **state == NodeState::Syncing)
        .map(|(_, addr)| addr.clone())
        .collect()
}

fn nodes_outside(metrics: &Metrics, member_state: &ReportedMemberState) -> Vec<String> {
    let mut outside: Vec<String> = metrics
        .peers
        .iter()
        .filter(|peer| is_outside(&peer.state))
        .map(|peer| format!("{}: {}", peer.addr, peer.state))
        .collect();

    match member_state {
        ReportedMemberState::Known(MemberState::Member | MemberState::Syncing) => {}
        state => outside.push(format!("{}: {state}", metrics.node_addr)),
    }
    outside
}

fn is_outside(state: &NodeState) -> bool {
    match state {
        // A disconnected node is still a member. It fails the comparison instead.
        NodeState::Active | NodeState::Draining | NodeState::Syncing | NodeState::Disconnected => {
            false
        }
        NodeState::Joining
        | NodeState::Moved
        | NodeState::Leaving
        | NodeState::Excluded
        | NodeState::Removed
        | NodeState::Unknown(_) => true,
    }
}

fn describe_peer(peer: &PeerComparison) -> Vec<String> {
    let outcome = if !peer.error.is_empty() {
        format!("not compared: {}", peer.error)
    } else if peer.busy_hours > 0 {
        format!(
            "{}, excluding {} hours with ongoing writes",
            peer.state, peer.busy_hours
        )
    } else {
        peer.state.to_string()
    };

    let mut lines = vec![format!("{}: {outcome}", peer.addr)];
    if !peer.delivery_error.is_empty() {
        lines.push(format!("  {}", peer.delivery_error));
    }
    if !peer.missing.is_empty() {
        lines.push(format!("  it reports: {}", peer.missing));
    }
    for day in &peer.differing {
        lines.push(format!(
            "  {} of {}.{}.{}: {} values on this node, {} on the peer",
            day.day.as_deref().unwrap_or("-"),
            day.database,
            day.policy,
            day.measurement,
            day.values_here,
            day.values_there
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster::status::tests::healthy_metrics;

    fn replicas(state: &str, busy_hours: u64, error: &str) -> Replicas {
        let replicas = json!({ "schema_index": 1, "as_of": "1", "raft": { "committed_index": 1, "problems": [] }, "peers": [{
            "node_id": 2, "addr": "b:1", "state": state, "error": error, "measurements": 1, "busy_hours": busy_hours,
            "differing": [{ "day": "2026-01-02", "database": "d", "policy": "p", "measurement": "m",
                "values_here": 1, "values_there": 2 }],
            "last_session": { "at_ms": 0, "took_ms": 0, "rows": 0, "was_equal": false, "error": "" },
        }] });
        serde_json::from_value(replicas).unwrap()
    }

    fn compare(replicas: Replicas, metrics: &Metrics) -> Comparison {
        Comparison::new(replicas, metrics).unwrap()
    }

    #[test]
    fn node_that_leaves_out_a_check_is_refused() {
        let omissions: [fn(&mut Replicas, &mut Metrics); 3] = [
            |replicas, _| replicas.raft = None,
            |replicas, _| replicas.as_of = None,
            |_, metrics| metrics.member_state = None,
        ];
        for omit in omissions {
            let mut replicas = replicas("equal", 0, "");
            let mut metrics = healthy_metrics();
            omit(&mut replicas, &mut metrics);

            let error = Comparison::new(replicas, &metrics).err().unwrap();
            assert!(error.to_string().contains("upgrade the node"), "{error}");
        }
    }

    #[test]
    fn problem_of_raft_keeps_equal_data_from_settling() {
        let mut replicas = replicas("equal", 0, "");
        replicas.raft = Some(RaftCheck {
            committed_index: 0,
            problems: vec!["no leader is known".into()],
        });

        let comparison = compare(replicas, &healthy_metrics());
        assert!(!comparison.is_settled());
        assert!(comparison.to_text().starts_with("no leader is known\n"));
    }

    #[test]
    fn nodes_are_equal_only_after_complete_comparison() {
        let metrics = healthy_metrics();
        assert!(compare(replicas("equal", 0, ""), &metrics).is_settled());
        assert!(!compare(replicas("equal", 1, ""), &metrics).is_settled());
        assert!(!compare(replicas("from a later release", 0, ""), &metrics).is_settled());

        let unreachable = compare(replicas("unknown", 0, "unreachable"), &metrics);
        assert!(!unreachable.is_settled() && !unreachable.is_complete());

        assert_eq!(
            compare(replicas("differs", 2, ""), &metrics).to_text(),
            "b:1: differs, excluding 2 hours with ongoing writes\n  \
             2026-01-02 of d.p.m: 1 values on this node, 2 on the peer\n"
        );
    }

    #[test]
    fn node_that_is_syncing_outside_or_in_an_unknown_state_keeps_equal_data_from_settling() {
        let first_line = |change: fn(&mut Metrics)| {
            let mut metrics = healthy_metrics();
            change(&mut metrics);
            let comparison = compare(replicas("equal", 0, ""), &metrics);
            assert!(!comparison.is_settled());
            comparison.to_text().lines().next().unwrap().to_string()
        };

        assert!(first_line(|it| it.state = NodeState::Syncing).starts_with("a:1: initial sync"));
        assert_eq!(
            first_line(|it| it.member_state = serde_json::from_value(json!("removed")).unwrap()),
            "a:1: removed, so not a member"
        );
        assert_eq!(
            first_line(|it| it.member_state = serde_json::from_value(json!("later")).unwrap()),
            "a:1: later, so not a member"
        );
        assert_eq!(
            first_line(|it| it.peers[0].state = serde_json::from_value(json!("later")).unwrap()),
            "b:1: later, so not a member"
        );
    }
}
