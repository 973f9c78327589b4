//! Decides which node may run continuous queries. A node that lacks points would store permanently incomplete results.

use proto::v1::Introduction;

use super::introduction::sender_address;
use super::undelivered::undelivered;

/// Whether another node has a backlog of undelivered entries for `node`.
#[must_use]
pub fn is_behind(node: &Introduction, introductions: &[Introduction]) -> bool {
    let address = sender_address(node);
    let mut lagging = introductions.iter().flat_map(|other| &other.behind);
    lagging.any(|lagging_address| *lagging_address == address)
}

/// Whether a node is complete and no other node reports a backlog for it.
#[must_use]
pub fn is_caught_up(node: &Introduction, introductions: &[Introduction]) -> bool {
    node.is_whole && !is_behind(node, introductions)
}

/// Whether this node may run continuous queries. It may not while a peer has a backlog for it, or has entries of a
/// silent node that it lacks. It must also be complete itself, unless no peer is: the missing entries may then never
/// arrive, so one node runs the queries anyway.
#[must_use]
pub fn may_run_continuous_queries(local: &Introduction, peers: &[Introduction]) -> bool {
    let has_complete_peer = peers.iter().any(|other| other.is_whole);
    (local.is_whole || !has_complete_peer)
        && !is_behind(local, peers)
        // A database of an earlier release cannot record them as a gap, so they would never arrive.
&& (local.database_release.is_empty() || undelivered(local, peers).is_empty())
}

/// Whether this node lacks entries while at least one peer is caught up, and is among the `senders`.
#[must_use]
pub fn has_better_peer(local: &Introduction, peers: &[Introduction], senders: &[String]) -> bool {
    let is_better = |other: &Introduction| {
        let address = sender_address(other);
        is_caught_up(other, peers) && !local.behind.contains(&address) && senders.contains(&address)
    };
    !is_caught_up(local, peers) && peers.iter().any(is_better)
}

#[cfg(test)]
mod tests {
    use proto::v1::Sender;

    use super::*;

    fn node(address: &str, is_complete: bool, lagging_peers: &[&str]) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            is_whole: is_complete,
            database_release: "1".into(),
            behind: lagging_peers.iter().map(ToString::to_string).collect(),
            ..Introduction::default()
        }
    }

    fn has_better_sender(local: &Introduction, peers: &[Introduction]) -> bool {
        let senders: Vec<String> = peers.iter().map(sender_address).collect();
        has_better_peer(local, peers, &senders)
    }

    #[test]
    fn peer_that_has_a_backlog_for_all_because_it_cannot_send_is_not_better() {
        let local = node("a", true, &[]);
        let peers = [node("b", true, &[]), node("c", true, &["a", "b"])];

        assert!(has_better_sender(&local, &peers));
        assert!(!has_better_peer(&local, &peers, &["b".to_string()]));
    }

    #[test]
    fn lagging_node_may_not_run_continuous_queries() {
        let local = node("a", true, &[]);
        let (idle, with_backlog) = (node("b", true, &[]), node("c", true, &["a", "x"]));
        assert!(may_run_continuous_queries(
            &local,
            std::slice::from_ref(&idle)
        ));
        assert!(!may_run_continuous_queries(
            &local,
            &[idle.clone(), with_backlog.clone()]
        ));
        assert!(has_better_sender(&local, &[idle, with_backlog.clone()]));
        assert!(has_better_sender(
            &local,
            std::slice::from_ref(&with_backlog)
        ));
        // Each node lacks entries that the other one has, so neither is better.
        let also_with_backlog = node("a", true, &["c"]);
        assert!(!has_better_sender(
            &also_with_backlog,
            std::slice::from_ref(&with_backlog)
        ));
        assert!(!may_run_continuous_queries(
            &also_with_backlog,
            &[with_backlog]
        ));
    }

    #[test]
    fn node_that_lacks_writes_of_a_silent_origin_may_not_run_continuous_queries() {
        let mut witness = node("b", true, &[]);
        witness.watermarks.push(proto::v1::Watermark {
            origin_node: 3,
            log_id: 7,
            position: 1,
        });
        let mut local = node("a", true, &[]);
        let peers = [witness];
        assert!(!may_run_continuous_queries(&local, &peers));
        local.watermarks.clone_from(&peers[0].watermarks);
        assert!(may_run_continuous_queries(&local, &peers));
    }

    #[test]
    fn incomplete_node_runs_queries_if_no_peer_is_complete() {
        let local = node("a", false, &[]);
        assert!(may_run_continuous_queries(&local, &[node("b", false, &[])]));
        assert!(!has_better_sender(&local, &[node("b", false, &[])]));
        assert!(!may_run_continuous_queries(&local, &[node("b", true, &[])]));
        assert!(has_better_sender(&local, &[node("b", true, &[])]));
    }
}
