//! How old the writes are that have yet to travel between this node and its peers.

use std::collections::BTreeSet;

use proto::v1::{Introduction, ReadinessLag};

use crate::heartbeat::introduction::sender_address;

/// The age in milliseconds of the oldest write that one of the `peers` has yet to deliver to `address`; 0 for ordinary lag.
pub fn incoming_ms<'a>(address: &str, peers: impl IntoIterator<Item = &'a Introduction>) -> u64 {
    peers
        .into_iter()
        .flat_map(|peer| peer.behind.iter().zip(&peer.backlog_ms))
        .filter(|(behind, _)| *behind == address)
        .map(|(_, age_ms)| *age_ms)
        .max()
        .unwrap_or(0)
}

/// The lag by which `/ready?max_lag` judges this node while some members are half alive. Their backlogs count against
/// them, and not against the receivers. Otherwise one such member would take all nodes out of a proxy.
pub fn readiness_lag(
    local: &Introduction,
    peers: &[Introduction],
    half_alive: &BTreeSet<String>,
) -> ReadinessLag {
    let address = sender_address(local);
    let sound_peers = || {
        peers
            .iter()
            .filter(|peer| !half_alive.contains(&sender_address(peer)))
    };

    // The writes that wait for a member that is down say nothing about this node.
    let outgoing_ms = sound_peers()
        .filter(|_| half_alive.contains(&address))
        .map(|peer| incoming_ms(&sender_address(peer), [local]))
        .max()
        .unwrap_or(0);

    ReadinessLag {
        incoming_ms: incoming_ms(&address, sound_peers()),
        outgoing_ms,
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::Sender;

    use super::*;

    fn node(address: &str, backlogs: &[(&str, u64)]) -> Introduction {
        Introduction {
            sender: Some(Sender {
                cluster_addr: address.into(),
                ..Sender::default()
            }),
            behind: backlogs.iter().map(|(to, _)| to.to_string()).collect(),
            backlog_ms: backlogs.iter().map(|(_, age_ms)| *age_ms).collect(),
            ..Introduction::default()
        }
    }

    #[test]
    fn backlog_of_a_half_alive_member_counts_against_its_own_readiness_only() {
        let a = node("a", &[("c", 3000)]);
        let b = node("b", &[("a", 2000)]);
        let c = node("c", &[("a", 9000), ("b", 8000), ("down", 50_000)]);
        let half_alive = BTreeSet::from(["c".to_string()]);
        let lag_of = |local: &Introduction, peers: [&Introduction; 2]| {
            let lag = readiness_lag(local, &peers.map(Clone::clone), &half_alive);
            (lag.incoming_ms, lag.outgoing_ms)
        };

        assert_eq!(lag_of(&a, [&b, &c]), (2000, 0));
        assert_eq!(lag_of(&b, [&a, &c]), (0, 0));
        assert_eq!(lag_of(&c, [&a, &b]), (3000, 9000));
        assert_eq!(incoming_ms("a", [&b, &c]), 9000);
    }
}
