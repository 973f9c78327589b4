//! The lag of peers.

use proto::entry::EntryHeader;

use super::{ReplicationQueue, WalItem, first_above, memory_size};

impl ReplicationQueue {
    /// Returns a peer's lag: the number of entries that it lacks, the size in bytes of those that are in memory, and
    /// the milliseconds for which the oldest one in memory has been waiting.
    #[must_use]
    pub fn lag(&self, peer: &str, now_ms: u64) -> (u64, u64, u64) {
        let Some(cursor) = self.peers.get(peer) else {
            return (0, 0, 0);
        };
        let first = first_above(&self.ring, cursor.position());
        let pending_items = self.ring.range(first..);
        let bytes = pending_items
            .map(|item| memory_size(&item.content) as u64)
            .sum();
        let waited_ms = self
            .ring
            .get(first)
            .map_or(0, |item| now_ms.saturating_sub(item.queued_at_ms));
        let evicted_count = self.floor.saturating_sub(cursor.position());
        (
            evicted_count + (self.ring.len() - first) as u64,
            bytes,
            waited_ms,
        )
    }

    /// The write time of the first entry that a peer lacks, in milliseconds since 1970; `None` if the peer lacks none,
    /// or the time is unknown.
    #[must_use]
    pub fn oldest_pending_ms(&self, peer: &str) -> Option<u64> {
        let cursor = self.peers.get(peer)?;
        if cursor.position() < self.floor {
            return Some(cursor.oldest_hint_ms).filter(|time_ms| *time_ms > 0);
        }
        match &self
            .ring
            .get(first_above(&self.ring, cursor.position()))?
            .content
        {
            WalItem::Entry(entry) => EntryHeader::decode(entry)
                .ok()
                .map(|header| header.version_millis()),
            WalItem::Gap => None,
        }
    }

    /// The peers whose next entry is only in the hint log, each with its position.
    #[must_use]
    pub fn peers_behind_ring(&self) -> Vec<(String, u64)> {
        let peers = self.peers.iter();
        let lagging = peers.filter(|(_, cursor)| cursor.position() < self.floor);
        lagging
            .map(|(peer, cursor)| (peer.clone(), cursor.position()))
            .collect()
    }

    /// Records the write time of the first hinted entry that a peer lacks, in milliseconds since 1970.
    pub fn set_oldest_hint_ms(&mut self, peer: &str, time_ms: u64) {
        if let Some(cursor) = self.peers.get_mut(peer) {
            cursor.oldest_hint_ms = time_ms;
        }
    }
}
