//! The state of replication as a pure state machine: the entries to send, and the position of each peer.
//!
//! This node's own entries arrive in order. They stay in an in-memory buffer, the *ring*, until every peer has
//! confirmed them or they are in the hint log on disk. Each peer has a cursor, `confirmed`. A peer is *hinting* (it
//! needs hints) if its next entry has already left the ring or has waited in it for too long. All entries after the
//! lowest cursor of any hinting peer are then written to the hint log, in a single copy that all peers share. They stay
//! there until every peer has confirmed them.
//!
//! Invariants:
//!
//! - If a peer has not confirmed an entry, the entry is in the ring, in the hint log, or in a gap that will be reported
//!   to that peer.
//! - Every entry up to the *acknowledged* position has been confirmed by each peer, is in the hint log, or is
//!   permanently lost.
//!
//! The database truncates its WAL only up to the acknowledged position, unless the WAL exceeds its own size or age
//! limit. Entries that are dropped because the WAL or the hint log hit a limit become a gap, which anti-entropy closes.

mod hints;
mod lag;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use proto::frame::{Frame, MAX_ENTRIES};

/// The limits of a replication queue.
#[derive(Debug, Clone, Copy)]
pub struct QueueLimits {
    /// Maximum size of the entries in memory, in bytes.
    pub ring_bytes: usize,
    /// Milliseconds that an entry waits in memory before it goes to the hint log.
    pub hint_delay_ms: u64,
    /// Whether hinted handoff is enabled. Without it, entries that a peer misses become a gap at once.
    pub hints_enabled: bool,
}

/// An item read from the WAL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WalItem {
    Entry(Bytes),
    /// The WAL no longer has the entries up to this position.
    Gap,
}

#[derive(Debug)]
struct RingItem {
    through: u64,
    content: WalItem,
    queued_at_ms: u64,
}

/// The positions `(from, through]` that the hint log covers. Not every position has an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HintRange {
    pub from: u64,
    pub through: u64,
}

/// The replication position of a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerCursor {
    /// All entries up to this position are confirmed by the peer or part of a gap. The next request starts here.
    pub confirmed: u64,
    /// The positions from `confirmed` up to this one hold only entries received from other nodes, which are not sent.
    pub scanned_through: u64,
    /// The next request declares a gap that ends at `confirmed`.
    pub has_pending_gap: bool,
    /// The end of the last declared gap; 0 if there was none.
    pub gap_end: u64,
    /// The last entry that the peer dropped because it does not have the entry's database.
    pub dropped_through: u64,
    pub is_hinting: bool,
    /// When the oldest hinted entry that the peer lacks was written, in milliseconds since 1970. This is refreshed
    /// periodically, and is 0 before the first refresh.
    pub oldest_hint_ms: u64,
}

/// The next step of a pipeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PipelineStep {
    /// There is nothing to send.
    Wait,
    /// Send this batch.
    Send(EntryBatch),
    /// Read the hint log, which covers everything up to `through`, and pass the frames to
    /// [`ReplicationQueue::next_step_from_hints`].
    ReadHints { after: u64, through: u64 },
}

/// The content of a request to a peer. It covers `(after, through]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryBatch {
    pub after: u64,
    pub through: u64,
    pub declares_gap: bool,
    pub frames: Vec<Frame>,
}

/// Frames to write to the hint log. Call [`ReplicationQueue::record_hints_written`] once they are on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HintBatch {
    /// The range that the hint log covers after the write.
    pub range: HintRange,
    /// A frame without bytes marks a gap.
    pub frames: Vec<Frame>,
}

/// The replication state of one WAL for all peers.
#[derive(Debug)]
pub struct ReplicationQueue {
    limits: QueueLimits,
    ring: VecDeque<RingItem>,
    bytes: usize,
    /// All entries in the ring are above this position.
    floor: u64,
    /// The position up to which the WAL was read.
    read_through: u64,
    /// The highest position that the WAL is known to have reached. No peer can have later entries of it.
    wal_end: u64,
    peers: BTreeMap<String, PeerCursor>,
    hint_range: Option<HintRange>,
}

impl ReplicationQueue {
    /// Creates a queue that starts after `after`. `hint_range` is the range that the hint log already covers.
    #[must_use]
    pub fn new(limits: QueueLimits, after: u64, hint_range: Option<HintRange>) -> Self {
        Self {
            limits,
            ring: VecDeque::new(),
            bytes: 0,
            floor: after,
            read_through: after,
            wal_end: after,
            peers: BTreeMap::new(),
            hint_range,
        }
    }

    /// Records that the WAL has reached a position.
    pub fn record_wal_end(&mut self, position: u64) {
        self.wal_end = self.wal_end.max(position);
    }

    /// Whether the WAL has ever reached a position.
    #[must_use]
    pub fn wal_has_reached(&self, position: u64) -> bool {
        position <= self.wal_end
    }

    /// Adds a peer. A peer that is already known keeps its cursor.
    pub fn add_peer(&mut self, peer: &str, cursor: PeerCursor) {
        self.peers.entry(peer.to_string()).or_insert(cursor);
    }

    /// Removes a peer, and evicts the entries that only this peer needed.
    pub fn remove_peer(&mut self, peer: &str) {
        self.peers.remove(peer);
        self.evict();
    }

    #[must_use]
    pub fn peers(&self) -> &BTreeMap<String, PeerCursor> {
        &self.peers
    }

    #[must_use]
    pub fn read_through(&self) -> u64 {
        self.read_through
    }

    #[must_use]
    pub fn hint_range(&self) -> Option<HintRange> {
        self.hint_range
    }

    #[must_use]
    pub fn ring_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the ring has room. If it is full, nothing may be pushed.
    #[must_use]
    pub fn has_capacity(&self) -> bool {
        self.bytes < self.limits.ring_bytes
    }

    /// Adds the next entry, or a gap that ends at `through`.
    pub fn push(&mut self, through: u64, content: WalItem, now_ms: u64) {
        if through <= self.read_through {
            return;
        }
        self.read_through = through;
        self.record_wal_end(through);
        self.bytes += memory_size(&content);
        self.ring.push_back(RingItem {
            through,
            content,
            queued_at_ms: now_ms,
        });
        if self.peers.is_empty() {
            self.evict();
        }
    }

    /// Records that the WAL has been read up to `through`. Positions that were not pushed hold entries of other nodes.
    pub fn advance(&mut self, through: u64) {
        self.read_through = self.read_through.max(through);
        self.record_wal_end(through);
        self.evict();
    }

    /// The cursors to save for a restart, and the position that may be acknowledged once they are saved.
    #[must_use]
    pub fn checkpoint(&mut self) -> (BTreeMap<String, PeerCursor>, u64) {
        self.skip_foreign_entries();
        (self.peers.clone(), self.acknowledged())
    }

    /// Advances the cursor of each caught-up peer past the entries received from other nodes, which are never sent.
    fn skip_foreign_entries(&mut self) {
        let ring = &self.ring;
        let floor = self.floor;
        let read_through = self.read_through;
        for cursor in self.peers.values_mut() {
            let position = cursor.position();
            if position >= floor && first_above(ring, position) == ring.len() {
                cursor.scanned_through = read_through.max(position);
            }
        }
    }

    /// Moves the queue back to an earlier position, so that entries that a peer lacks are read from the WAL again.
    pub fn rewind(&mut self, after: u64) {
        if after < self.floor {
            self.ring.clear();
            self.bytes = 0;
            self.floor = after;
            self.read_through = after;
        }
    }

    /// The lowest position from which the ring and the hint log together hold all later entries.
    #[must_use]
    pub fn lowest_available(&self) -> u64 {
        let hint_range = self.hint_range.filter(|range| range.through >= self.floor);
        hint_range.map_or(self.floor, |range| range.from.min(self.floor))
    }

    /// Decides which peers are hinting. Call this periodically.
    pub fn tick(&mut self, now_ms: u64) {
        let is_memory_low = self.bytes > self.limits.ring_bytes / 2;
        let ring = &self.ring;
        let floor = self.floor;
        let hint_delay_ms = self.limits.hint_delay_ms;
        for cursor in self.peers.values_mut() {
            let next_item = ring.get(first_above(ring, cursor.position()));
            let is_overdue = next_item
                .is_some_and(|item| now_ms.saturating_sub(item.queued_at_ms) > hint_delay_ms);
            let blocks_eviction = ring
                .front()
                .is_some_and(|item| cursor.position() < item.through);
            let needs_hints =
                cursor.position() < floor || is_overdue || is_memory_low && blocks_eviction;
            if needs_hints && !self.limits.hints_enabled {
                cursor.skip_to(self.read_through);
                continue;
            }
            cursor.is_hinting = needs_hints;
        }
        self.evict();
    }

    /// Returns the next step for a peer. A batch has at most `max_bytes` bytes, unless its only entry is larger.
    pub fn next_step(&mut self, peer: &str, max_bytes: usize) -> PipelineStep {
        let Some(cursor) = self.peers.get_mut(peer) else {
            return PipelineStep::Wait;
        };

        let first = self.ring.get(first_above(&self.ring, cursor.position()));
        // The hint log may still have entries that the WAL has lost.
        let is_gap = first.is_some_and(|item| item.content == WalItem::Gap);
        if cursor.position() < self.floor || is_gap {
            let end = first.map_or(self.floor, |item| item.through.max(self.floor));
            match self
                .hint_range
                .filter(|range| range.through > cursor.position())
            {
                Some(range) if range.from <= cursor.position() => {
                    return PipelineStep::ReadHints {
                        after: cursor.position(),
                        through: range.through,
                    };
                }
                Some(range) if is_gap || range.from < self.floor => {
                    cursor.skip_to(range.from.min(end));
                    return self.next_step(peer, max_bytes);
                }
                _ => cursor.skip_to(self.floor),
            }
        }

        let mut index = first_above(&self.ring, cursor.position());
        while let Some(item) = self.ring.get(index)
            && item.content == WalItem::Gap
        {
            cursor.skip_to(item.through);
            index += 1;
        }

        let mut batch = cursor.empty_batch();
        let mut bytes = 0;
        while let Some(item) = self.ring.get(index)
            && let WalItem::Entry(entry) = &item.content
        {
            let is_full = bytes + entry.len() > max_bytes || batch.frames.len() == MAX_ENTRIES;
            if is_full && !batch.frames.is_empty() {
                break;
            }
            bytes += entry.len();
            batch.push(item.through, entry.clone());
            index += 1;
        }
        batch.into_step()
    }

    /// Records that a peer has confirmed a batch.
    pub fn confirm(&mut self, peer: &str, batch: &EntryBatch, dropped_through: u64) {
        if let Some(cursor) = self.peers.get_mut(peer) {
            cursor.confirmed = cursor.confirmed.max(batch.through);
            cursor.dropped_through = cursor.dropped_through.max(dropped_through);
            if batch.declares_gap {
                cursor.has_pending_gap = false;
                cursor.gap_end = cursor.gap_end.max(batch.after);
            }
        }
        self.evict();
    }

    /// Moves a peer's cursor to the watermark that the peer reports, which may be lower or higher than assumed. Returns
    /// whether all later entries are in the ring or the hint log.
    pub fn reset_cursor(&mut self, peer: &str, watermark: u64) -> bool {
        let lowest = self.lowest_available();
        if let Some(cursor) = self.peers.get_mut(peer) {
            cursor.scanned_through = if watermark < cursor.confirmed {
                watermark
            } else {
                cursor.scanned_through.max(watermark)
            };
            cursor.confirmed = watermark;
            cursor.has_pending_gap = false;
            if watermark < cursor.dropped_through {
                cursor.dropped_through = 0;
            }
        }
        let position = self.peers.get(peer).map_or(watermark, PeerCursor::position);
        position >= lowest
    }

    /// The position up to which the database may truncate its WAL. Every local entry up to it has been confirmed by
    /// each peer, is in the hint log, or is lost.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        let safe_position = |cursor: &PeerCursor| self.safe_position(cursor);
        self.peers
            .values()
            .map(safe_position)
            .min()
            .unwrap_or(self.read_through)
    }

    fn safe_position(&self, cursor: &PeerCursor) -> u64 {
        let position = cursor.position();
        if let Some(range) = self.hint_range
            && range.from <= position
            && range.through > position
        {
            // Do not go past the end of the hinted range, even if only entries of other nodes follow. After a restart,
            // that range is the only proof that the peer is missing nothing.
            return range.through;
        }
        let has_no_backlog = first_above(&self.ring, position) == self.ring.len();
        if has_no_backlog && position >= self.floor {
            self.read_through.max(position)
        } else {
            position
        }
    }

    /// Whether a peer has confirmed everything.
    #[must_use]
    pub fn is_caught_up(&self, peer: &str) -> bool {
        self.peers.get(peer).is_none_or(|cursor| {
            let has_no_backlog = first_above(&self.ring, cursor.position()) == self.ring.len();
            has_no_backlog && cursor.position() >= self.floor && !cursor.has_pending_gap
        })
    }

    /// Drops entries that all peers have confirmed. When memory is short, also drops entries that are in the hint log.
    fn evict(&mut self) {
        while let Some(front) = self.ring.front() {
            let is_memory_low = self.bytes > self.limits.ring_bytes / 2;
            let hints = self.hint_range;
            let is_safe = |cursor: &PeerCursor| {
                let is_hinted = hints.is_some_and(|range| {
                    range.from <= cursor.position() && range.through >= front.through
                });
                cursor.position() >= front.through || is_memory_low && is_hinted
            };
            if !self.peers.values().all(is_safe) {
                break;
            }
            self.floor = front.through;
            self.bytes -= memory_size(&front.content);
            self.ring.pop_front();
        }

        debug_assert!(self.floor <= self.read_through && self.read_through <= self.wal_end);
        debug_assert!(
            self.ring
                .front()
                .is_none_or(|item| item.through > self.floor)
        );
        debug_assert!(
            self.ring
                .back()
                .is_none_or(|item| item.through <= self.read_through)
        );
        debug_assert!(!self.ring.is_empty() || self.bytes == 0);
    }
}

/// The position after which to read the WAL at startup, given the peers' cursors and the range of the hint log.
#[must_use]
pub fn start_position(cursors: impl Iterator<Item = u64>, hints: Option<HintRange>) -> u64 {
    let resume_position = |cursor: u64| match hints {
        Some(range) if range.from <= cursor => range.through.max(cursor),
        _ => cursor,
    };
    cursors.map(resume_position).min().unwrap_or(0)
}

impl PeerCursor {
    /// The position up to which nothing remains to be sent to the peer.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.confirmed.max(self.scanned_through)
    }

    fn skip_to(&mut self, through: u64) {
        if through > self.position() {
            self.confirmed = through;
            self.has_pending_gap = true;
        }
    }

    fn empty_batch(&self) -> EntryBatch {
        EntryBatch {
            after: self.confirmed,
            through: self.confirmed,
            declares_gap: self.has_pending_gap,
            frames: Vec::new(),
        }
    }
}

impl EntryBatch {
    fn push(&mut self, position: u64, entry: Bytes) {
        debug_assert!(position > self.through, "entries are sent in order");
        self.through = position;
        self.frames.push(Frame { position, entry });
    }

    fn into_step(self) -> PipelineStep {
        if self.frames.is_empty() && !self.declares_gap {
            PipelineStep::Wait
        } else {
            PipelineStep::Send(self)
        }
    }
}

impl RingItem {
    fn to_frame(&self) -> Frame {
        Frame {
            position: self.through,
            entry: match &self.content {
                WalItem::Entry(entry) => entry.clone(),
                WalItem::Gap => Bytes::new(),
            },
        }
    }
}

fn memory_size(content: &WalItem) -> usize {
    match content {
        WalItem::Entry(entry) => entry.len() + 64,
        WalItem::Gap => 64,
    }
}

/// The index of the first item above a position.
fn first_above(ring: &VecDeque<RingItem>, position: u64) -> usize {
    ring.partition_point(|item| item.through <= position)
}

#[cfg(test)]
mod tests;
