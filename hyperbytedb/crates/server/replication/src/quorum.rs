//! Delays the response to a write until enough nodes have stored it.

use std::time::Duration;

use proto::config::{MinAcks, ReplicationMode};
use proto::member::Duty;
use proto::v1::PeerProgress;

use super::cluster::{Cluster, ReplicatorProgress};
use super::error::ReplicationError;

/// The number of nodes that must store a write before it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ConsistencyLevel {
    /// As configured in `cluster.replication.mode`.
    #[default]
    Configured,
    One,
    Quorum,
    All,
}

/// The number of nodes that must store a write, including this one.
fn required_acks(
    level: ConsistencyLevel,
    mode: ReplicationMode,
    min_acks: MinAcks,
    members: usize,
) -> usize {
    let majority = members / 2 + 1;
    match (level, mode, min_acks) {
        (ConsistencyLevel::One, ..) | (ConsistencyLevel::Configured, ReplicationMode::Async, _) => {
            1
        }
        (ConsistencyLevel::Quorum, ..)
        | (ConsistencyLevel::Configured, ReplicationMode::SyncQuorum, MinAcks::Majority) => {
            majority
        }
        (ConsistencyLevel::All, ..) => members,
        (ConsistencyLevel::Configured, ReplicationMode::SyncQuorum, MinAcks::Number(number)) => {
            number as usize
        }
    }
}

/// Returns true if a node has stored the entry at a position. Reaching the position is not enough: the entry may fall
/// in a gap, or may have been dropped because its database does not exist on that node.
fn has_stored(peer: &PeerProgress, position: u64) -> bool {
    peer.position >= position && peer.gap_end < position && peer.dropped_through < position
}

fn stored_count(progress: &ReplicatorProgress, position: u64) -> usize {
    let peers = progress.peers.iter();
    1 + peers.filter(|peer| has_stored(peer, position)).count()
}

/// The number of nodes that have stored the entry or can still do so.
fn possible_count(progress: &ReplicatorProgress, position: u64, members: usize) -> usize {
    let has_missed =
        |peer: &&PeerProgress| peer.position >= position && !has_stored(peer, position);
    members.saturating_sub(progress.peers.iter().filter(has_missed).count())
}

impl Cluster {
    /// Returns true if a write with this level is acknowledged only once it is on disks.
    #[must_use]
    pub fn is_quorum_write(&self, level: ConsistencyLevel) -> bool {
        match level {
            ConsistencyLevel::Configured => {
                self.config.replication.mode == ReplicationMode::SyncQuorum
            }
            ConsistencyLevel::One => false,
            ConsistencyLevel::Quorum | ConsistencyLevel::All => true,
        }
    }

    /// Waits until the entry at `position` of this node's WAL is on disk on as many nodes as `level` requires.
    ///
    /// # Errors
    /// When too few nodes have stored it within `cluster.replication.ack_timeout_ms`. The write is kept.
    /// Also when this node has stopped accepting writes meanwhile.
    pub async fn wait_for_nodes(
        &self,
        position: u64,
        level: ConsistencyLevel,
    ) -> Result<(), ReplicationError> {
        // A node that was fenced during the write may already have handed over its points.
        self.check_duty(Duty::WritePoints)?;

        let replication = &self.config.replication;
        let mode = replication.mode;
        let min_acks = replication.sync_quorum.min_acks;
        let timeout = Duration::from_millis(replication.ack_timeout_ms);
        if position == 0 || required_acks(level, mode, min_acks, self.member_count()) <= 1 {
            return Ok(());
        }

        let mut progress = self.progress.subscribe();
        let decided = progress.wait_for(|progress| {
            let members = progress.members.max(self.member_count());
            let required = required_acks(level, mode, min_acks, members);
            stored_count(progress, position) >= required
                || possible_count(progress, position, members) < required
        });
        // Whether or not the wait timed out, the result is decided by the current progress below.
        let _timeout = tokio::time::timeout(timeout, decided).await;

        let progress = self.progress.borrow();
        let members = progress.members.max(1);
        let stored = stored_count(&progress, position);
        drop(progress);
        let members = match members {
            1 => self.member_count(),
            reported => reported,
        };

        if stored >= required_acks(level, mode, min_acks, members) {
            Ok(())
        } else {
            Err(ReplicationError::TooFewNodes {
                stored,
                members,
                waited: timeout,
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(position: u64, gap_end: u64, dropped_through: u64) -> PeerProgress {
        PeerProgress {
            position,
            gap_end,
            dropped_through,
            ..PeerProgress::default()
        }
    }

    #[test]
    fn quorum_counts_only_peers_that_stored_entry() {
        let required = |level, members| {
            required_acks(level, ReplicationMode::Async, MinAcks::Majority, members)
        };
        assert_eq!(
            [1, 2, 3, 4, 5].map(|n| required(ConsistencyLevel::Quorum, n)),
            [1, 2, 2, 3, 3]
        );
        assert_eq!(required(ConsistencyLevel::All, 3), 3);
        assert_eq!(required(ConsistencyLevel::Configured, 3), 1);
        let configured = |acks| {
            required_acks(
                ConsistencyLevel::Configured,
                ReplicationMode::SyncQuorum,
                acks,
                5,
            )
        };
        assert_eq!(configured(MinAcks::Majority), 3);
        assert_eq!(configured(MinAcks::Number(2)), 2);
        let progress = ReplicatorProgress {
            peers: vec![
                peer(10, 0, 0),
                peer(12, 11, 0),
                peer(12, 0, 12),
                peer(3, 0, 0),
            ],
            ..ReplicatorProgress::default()
        };
        assert_eq!(stored_count(&progress, 10), 2, "itself and the first");
        assert_eq!(possible_count(&progress, 10, 5), 3, "two have lost it");
        assert_eq!(stored_count(&progress, 12), 2, "itself and the second");
    }
}
