//! The newest local WAL entries, in memory: a peer that follows the WAL closely never causes a read from disk.

use std::collections::VecDeque;

use bytes::Bytes;

/// Local entries with their positions, up to a maximum size.
#[derive(Debug)]
pub struct EntryRing {
    entries: VecDeque<(u64, Bytes)>,
    bytes: usize,
    max_bytes: usize,
    /// The ring holds all local entries above this position.
    after: u64,
}

impl EntryRing {
    /// Creates an empty ring for the entries above `after`.
    #[must_use]
    pub fn new(max_bytes: usize, after: u64) -> Self {
        Self {
            entries: VecDeque::new(),
            bytes: 0,
            max_bytes,
            after,
        }
    }

    /// Adds the next local entry, and drops the oldest ones beyond the maximum size.
    pub fn push(&mut self, position: u64, entry: Bytes) {
        self.bytes += entry.len();
        self.entries.push_back((position, entry));
        while self.bytes > self.max_bytes
            && let Some((position, entry)) = self.entries.pop_front()
        {
            self.bytes -= entry.len();
            self.after = position;
        }
    }

    /// Returns the entries at positions in `(after, through]`, limited to `max_bytes` bytes. The first entry is
    /// returned even if it exceeds the limit. `None` if the ring has already evicted some of the entries.
    #[must_use]
    pub fn entries(&self, after: u64, through: u64, max_bytes: usize) -> Option<Vec<(u64, Bytes)>> {
        if after < self.after {
            return None;
        }
        let from = self
            .entries
            .partition_point(|(position, _)| *position <= after);
        let mut bytes = 0;
        let selected = self.entries.range(from..).take_while(|(position, entry)| {
            let fits = bytes == 0 || bytes + entry.len() <= max_bytes;
            bytes += entry.len();
            *position <= through && fits
        });
        Some(selected.cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_can_be_read_from_the_ring_until_they_are_evicted() {
        let mut ring = EntryRing::new(30, 4);
        for position in [5, 7, 8, 12] {
            ring.push(position, Bytes::from(vec![0; 10]));
        }
        let positions = |after, through, bytes| {
            let entries: Option<Vec<(u64, Bytes)>> = ring.entries(after, through, bytes);
            entries.map(|entries| entries.into_iter().map(|(position, _)| position).collect())
        };
        assert_eq!(positions(4, 12, 100), None, "5 is gone");
        assert_eq!(positions(5, 12, 100), Some(vec![7, 8, 12]));
        assert_eq!(positions(7, 11, 100), Some(vec![8]));
        assert_eq!(positions(5, 12, 20), Some(vec![7, 8]));
        assert_eq!(positions(5, 12, 1), Some(vec![7]), "at least one entry");
        assert_eq!(positions(12, 12, 100), Some(vec![]));
    }
}
