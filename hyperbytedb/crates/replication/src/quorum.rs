//! Delays the response to a write until enough nodes have stored it.

use std::time::Duration;

use proto::config::{MinAcks, Mode};
use proto::v1::PeerProgress;

use super::cluster::{Cluster, Progress};
use super::error::FeedError;

/// The number of nodes that must store a write before it is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Level {
    /// As configured in `cluster.replication.mode`.
    #[default]
    Configured,
    One,
    Quorum,
    All,
}

/// The number of nodes that must store a write, including this one.
fn needed(level: Level, mode: Mode, min_acks: MinAcks, members: usize) -> usize {
    let majority = members / 2 + 1;
    match (level, mode, min_acks) {
        (Level::One, ..) | (Level::Configured, Mode::Async, _) => 1,
        (Level::Quorum, ..) | (Level::Configured, Mode::SyncQuorum, MinAcks::Majority) => majority,
        (Level::All, ..) => members,
        (Level::Configured, Mode::SyncQuorum, MinAcks::Number(number)) => number as usize,
    }
}

/// Returns true if a node has stored the entry at a position. Reaching the position is not enough: the entry may lie in
/// a gap, or was dropped because its database does not exist there.
fn has(peer: &PeerProgress, position: u64) -> bool {
    peer.position >= position && peer.gap_end < position && peer.dropped_through < position
}

fn stored(progress: &Progress, position: u64) -> usize {
    let peers = progress.peers.iter();
    1 + peers.filter(|peer| has(peer, position)).count()
}

/// The number of nodes that have stored the entry or still may.
fn possible(progress: &Progress, position: u64, members: usize) -> usize {
    let lost = |peer: &&PeerProgress| peer.position >= position && !has(peer, position);
    members.saturating_sub(progress.peers.iter().filter(lost).count())
}

impl Cluster {
    /// Waits until the entry at `position` of this node's WAL is on disk on as many nodes as `level` requires.
    ///
    /// # Errors
    /// When too few nodes have stored it within `cluster.replication.ack_timeout_ms`. The write is kept.
    pub async fn wait_for_nodes(&self, position: u64, level: Level) -> Result<(), FeedError> {
        let replication = &self.config.replication;
        let (mode, min_acks) = (replication.mode, replication.sync_quorum.min_acks);
        let limit = Duration::from_millis(replication.ack_timeout_ms);
        if position == 0 || needed(level, mode, min_acks, self.members()) <= 1 {
            return Ok(());
        }
        let mut progress = self.progress.subscribe();
        let decided = progress.wait_for(|progress| {
            let members = progress.members.max(self.members());
            let needed = needed(level, mode, min_acks, members);
            stored(progress, position) >= needed || possible(progress, position, members) < needed
        });
        // After the timeout, the current progress decides.
        let _timeout = tokio::time::timeout(limit, decided).await;
        let progress = self.progress.borrow();
        let members = progress.members.max(1);
        let stored = stored(&progress, position);
        drop(progress);
        let members = match members {
            1 => self.members(),
            told => told,
        };
        match stored >= needed(level, mode, min_acks, members) {
            true => Ok(()),
            false => Err(FeedError::TooFewNodes {
                stored,
                members,
                waited: limit,
            }),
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
    fn the_quorum_is_of_all_members_and_counts_what_is_stored() {
        let of = |level, members| needed(level, Mode::Async, MinAcks::Majority, members);
        assert_eq!(
            [1, 2, 3, 4, 5].map(|n| of(Level::Quorum, n)),
            [1, 2, 2, 3, 3]
        );
        assert_eq!(of(Level::All, 3), 3);
        assert_eq!(of(Level::Configured, 3), 1);
        let configured = |acks| needed(Level::Configured, Mode::SyncQuorum, acks, 5);
        assert_eq!(configured(MinAcks::Majority), 3);
        assert_eq!(configured(MinAcks::Number(2)), 2);
        let progress = Progress {
            peers: vec![
                peer(10, 0, 0),
                peer(12, 11, 0),
                peer(12, 0, 12),
                peer(3, 0, 0),
            ],
            ..Progress::default()
        };
        assert_eq!(stored(&progress, 10), 2, "itself and the first");
        assert_eq!(possible(&progress, 10, 5), 3, "two have lost it");
        assert_eq!(stored(&progress, 12), 2, "itself and the second");
    }
}
