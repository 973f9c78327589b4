//! The state of replication as a pure state machine: the entries to send, and the position of each peer.
//!
//! This node's own entries arrive in order. They stay in memory, in the *ring*, until every peer has confirmed them or
//! they are in the hint log on disk. Each peer has a cursor, `confirmed`. A peer is *hinting* while it is behind the
//! ring, or once its next entry has waited for too long. Then all entries from the lowest cursor of a hinting peer on
//! go into the hint log, each of them once. They stay there until every peer has confirmed them.
//!
//! After each call, an entry that some peer has not confirmed is in the ring, in the hint log, or behind a gap that the
//! peer will be told about. Everything up to the *acknowledged* position is, for each peer, confirmed, in the hint log,
//! or lost for good.
//!
//! The database truncates its WAL only up to the acknowledged position, unless the WAL exceeds its own limits of size
//! or age. Entries that are lost that way, or to the limits of the hint log, become a gap, which anti-entropy closes.

mod hints;
mod lag;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use proto::frame::{ENTRIES_MAX, Frame};

/// The limits of a replication queue.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum size of the entries in memory, in bytes.
    pub ring_bytes: usize,
    /// Milliseconds that an entry waits in memory before it goes to the hint log.
    pub patience_ms: u64,
    /// Whether hinted handoff is enabled. Without it, entries that a peer misses become a gap at once.
    pub hints: bool,
}

/// An item read from the WAL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    Entry(Bytes),
    /// The WAL no longer has the entries up to this position.
    Gap,
}

#[derive(Debug)]
struct Held {
    through: u64,
    content: Content,
    at_ms: u64,
}

/// The positions `(from, through]` that the hint log covers. Not every position has an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Range {
    pub from: u64,
    pub through: u64,
}

/// The replication position of a peer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The peer has confirmed everything up to this position, or it lies in a gap. The next request starts here.
    pub answered: u64,
    /// Between `confirmed` and this position there are only entries of other nodes, so the peer lacks nothing.
    pub seen: u64,
    /// The next request declares a gap that ends at `confirmed`.
    pub owes_gap: bool,
    /// The end of the last declared gap; 0 if there was none.
    pub gap_end: u64,
    /// The last entry that the peer dropped because it does not have the entry's database.
    pub dropped_through: u64,
    pub is_hinting: bool,
    /// The write time of the first hinted entry that the peer lacks, as of the last check, in milliseconds since 1970;
    /// 0 if never checked.
    pub hinted_ms: u64,
}

/// The next step of a pipeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// There is nothing to send.
    Wait,
    /// Send this batch.
    Send(Batch),
    /// Read the hint log, which covers everything up to `through`, and pass the frames to
    /// [`Feed::of_hints`].
    ReadHints { after: u64, through: u64 },
}

/// The content of a request to a peer. It covers `(after, through]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    pub after: u64,
    pub through: u64,
    pub declares_gap: bool,
    pub frames: Vec<Frame>,
}

/// Frames to write to the hint log. Call [`Feed::hinted`] once they are on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HintWork {
    /// The range that the hint log covers after the write.
    pub range: Range,
    /// A frame without bytes marks a gap.
    pub frames: Vec<Frame>,
}

/// The replication state of one WAL towards all peers.
#[derive(Debug)]
pub struct Feed {
    limits: Limits,
    ring: VecDeque<Held>,
    bytes: usize,
    /// All entries in the ring are above this position.
    floor: u64,
    /// The position up to which the WAL was read.
    taken: u64,
    /// The highest position that the WAL is known to have reached. No peer can have later entries of it.
    end: u64,
    peers: BTreeMap<String, Cursor>,
    hints: Option<Range>,
}

impl Feed {
    /// Creates a queue that begins above `after`. `hint_range` is the range that the hint log already covers.
    #[must_use]
    pub fn new(limits: Limits, after: u64, hints: Option<Range>) -> Self {
        Self {
            limits,
            ring: VecDeque::new(),
            bytes: 0,
            floor: after,
            taken: after,
            end: after,
            peers: BTreeMap::new(),
            hints,
        }
    }

    /// Records that the WAL has reached a position.
    pub fn note_end(&mut self, position: u64) {
        self.end = self.end.max(position);
    }

    /// Whether the WAL has ever reached a position.
    #[must_use]
    pub fn has_had(&self, position: u64) -> bool {
        position <= self.end
    }

    /// Adds a peer. A peer that is already known keeps its cursor.
    pub fn add_peer(&mut self, name: &str, cursor: Cursor) {
        self.peers.entry(name.to_string()).or_insert(cursor);
    }

    /// Removes a peer, and evicts the entries that only this peer needed.
    pub fn remove_peer(&mut self, name: &str) {
        self.peers.remove(name);
        self.evict();
    }

    #[must_use]
    pub fn peers(&self) -> &BTreeMap<String, Cursor> {
        &self.peers
    }

    #[must_use]
    pub fn taken(&self) -> u64 {
        self.taken
    }

    #[must_use]
    pub fn hints(&self) -> Option<Range> {
        self.hints
    }

    #[must_use]
    pub fn ring_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the ring has room. If it is full, nothing may be pushed.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.bytes < self.limits.ring_bytes
    }

    /// Adds the next entry, or a gap that ends at `through`.
    pub fn push(&mut self, through: u64, content: Content, now_ms: u64) {
        if through <= self.taken {
            return;
        }
        self.taken = through;
        self.note_end(through);
        self.bytes += cost(&content);
        self.ring.push_back(Held {
            through,
            content,
            at_ms: now_ms,
        });
        if self.peers.is_empty() {
            self.evict();
        }
    }

    /// Records that all positions up to `through` that were not pushed hold entries of other nodes.
    pub fn advance(&mut self, through: u64) {
        self.taken = self.taken.max(through);
        self.note_end(through);
        self.evict();
    }

    /// The cursors to save for a restart, and the position that may be acknowledged once they are saved.
    #[must_use]
    pub fn saved(&mut self) -> (BTreeMap<String, Cursor>, u64) {
        self.pass_foreign();
        (self.peers.clone(), self.acknowledged())
    }

    /// Moves the cursors of peers that lack nothing past the entries of other nodes.
    fn pass_foreign(&mut self) {
        let (ring, floor, taken) = (&self.ring, self.floor, self.taken);
        for cursor in self.peers.values_mut() {
            let at = cursor.at();
            if at >= floor && first_above(ring, at) == ring.len() {
                cursor.seen = taken.max(at);
            }
        }
    }

    /// Starts again above a lower position, from which the WAL still has entries that a peer lacks.
    pub fn rewind(&mut self, after: u64) {
        if after < self.floor {
            self.ring.clear();
            self.bytes = 0;
            self.floor = after;
            self.taken = after;
        }
    }

    /// The lowest position above which all entries are available without the WAL.
    #[must_use]
    pub fn lowest(&self) -> u64 {
        let hinted = self.hints.filter(|range| range.through >= self.floor);
        hinted.map_or(self.floor, |range| range.from.min(self.floor))
    }

    /// Decides which peers are hinting. Call this periodically.
    pub fn tick(&mut self, now_ms: u64) {
        let is_tight = self.bytes > self.limits.ring_bytes / 2;
        let (ring, floor, patience) = (&self.ring, self.floor, self.limits.patience_ms);
        for cursor in self.peers.values_mut() {
            let next = ring.get(first_above(ring, cursor.at()));
            let waits = next.is_some_and(|held| now_ms.saturating_sub(held.at_ms) > patience);
            let is_last = ring.front().is_some_and(|held| cursor.at() < held.through);
            let wants = cursor.at() < floor || waits || is_tight && is_last;
            if wants && !self.limits.hints {
                cursor.skip_to(self.taken);
                continue;
            }
            cursor.is_hinting = wants;
        }
        self.evict();
    }

    /// The next step for a peer. A batch has at most `bytes_max` bytes, or a single entry.
    pub fn next(&mut self, name: &str, bytes_max: usize) -> Next {
        let Some(cursor) = self.peers.get_mut(name) else {
            return Next::Wait;
        };
        let first = self.ring.get(first_above(&self.ring, cursor.at()));
        // The hint log may still have entries that the WAL has lost.
        let is_gap = first.is_some_and(|held| held.content == Content::Gap);
        if cursor.at() < self.floor || is_gap {
            let end = first.map_or(self.floor, |held| held.through.max(self.floor));
            match self.hints.filter(|range| range.through > cursor.at()) {
                Some(range) if range.from <= cursor.at() => {
                    return Next::ReadHints {
                        after: cursor.at(),
                        through: range.through,
                    };
                }
                Some(range) if is_gap || range.from < self.floor => {
                    cursor.skip_to(range.from.min(end));
                    return self.next(name, bytes_max);
                }
                _ => cursor.skip_to(self.floor),
            }
        }
        let mut at = first_above(&self.ring, cursor.at());
        while let Some(held) = self.ring.get(at)
            && held.content == Content::Gap
        {
            cursor.skip_to(held.through);
            at += 1;
        }
        let mut batch = cursor.batch();
        let mut bytes = 0;
        while let Some(held) = self.ring.get(at)
            && let Content::Entry(entry) = &held.content
        {
            let is_full = bytes + entry.len() > bytes_max || batch.frames.len() == ENTRIES_MAX;
            if is_full && !batch.frames.is_empty() {
                break;
            }
            bytes += entry.len();
            batch.push(held.through, entry.clone());
            at += 1;
        }
        batch.into_next()
    }

    /// Records that a peer has confirmed a batch.
    pub fn answered(&mut self, name: &str, batch: &Batch, dropped_through: u64) {
        if let Some(cursor) = self.peers.get_mut(name) {
            cursor.answered = cursor.answered.max(batch.through);
            cursor.dropped_through = cursor.dropped_through.max(dropped_through);
            if batch.declares_gap {
                cursor.owes_gap = false;
                cursor.gap_end = cursor.gap_end.max(batch.after);
            }
        }
        self.evict();
    }

    /// Moves a peer's cursor to the watermark that the peer reports, which may be lower or higher than assumed. Returns
    /// whether everything above it is available here.
    pub fn refused(&mut self, name: &str, watermark: u64) -> bool {
        let lowest = self.lowest();
        if let Some(cursor) = self.peers.get_mut(name) {
            cursor.seen = match watermark < cursor.answered {
                true => watermark,
                false => cursor.seen.max(watermark),
            };
            cursor.answered = watermark;
            cursor.owes_gap = false;
            if watermark < cursor.dropped_through {
                cursor.dropped_through = 0;
            }
        }
        let at = self.peers.get(name).map_or(watermark, Cursor::at);
        at >= lowest
    }

    /// The position up to which each own entry is, for every peer, confirmed, in the hint log, or lost.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        let of = |cursor: &Cursor| self.safe_for(cursor);
        self.peers.values().map(of).min().unwrap_or(self.taken)
    }

    fn safe_for(&self, cursor: &Cursor) -> u64 {
        let safe = cursor.at();
        if let Some(range) = self.hints
            && range.from <= safe
            && range.through > safe
        {
            // Not higher, even if only entries of other nodes follow: after a restart, only the range proves that
            // nothing is missing.
            return range.through;
        }
        let nothing_above = first_above(&self.ring, safe) == self.ring.len();
        match nothing_above && safe >= self.floor {
            true => self.taken.max(safe),
            false => safe,
        }
    }

    /// Whether a peer has confirmed everything.
    #[must_use]
    pub fn is_current(&self, name: &str) -> bool {
        self.peers.get(name).is_none_or(|cursor| {
            let nothing = first_above(&self.ring, cursor.at()) == self.ring.len();
            nothing && cursor.at() >= self.floor && !cursor.owes_gap
        })
    }

    /// Drops entries that all peers have confirmed. When memory is short, also drops entries that are in the hint log.
    fn evict(&mut self) {
        while let Some(front) = self.ring.front() {
            let is_tight = self.bytes > self.limits.ring_bytes / 2;
            let hints = self.hints;
            let is_safe = |cursor: &Cursor| {
                let on_disk = hints.is_some_and(|range| {
                    range.from <= cursor.at() && range.through >= front.through
                });
                cursor.at() >= front.through || is_tight && on_disk
            };
            if !self.peers.values().all(is_safe) {
                break;
            }
            self.floor = front.through;
            self.bytes -= cost(&front.content);
            self.ring.pop_front();
        }
    }
}

/// The position above which to read the WAL after a start, given the peers' cursors and the range of the hint log.
#[must_use]
pub fn begin(cursors: impl Iterator<Item = u64>, hints: Option<Range>) -> u64 {
    let needed = |cursor: u64| match hints {
        Some(range) if range.from <= cursor => range.through.max(cursor),
        _ => cursor,
    };
    cursors.map(needed).min().unwrap_or(0)
}

impl Cursor {
    /// The position up to which nothing is left to send.
    #[must_use]
    pub fn at(&self) -> u64 {
        self.answered.max(self.seen)
    }

    fn skip_to(&mut self, through: u64) {
        if through > self.at() {
            self.answered = through;
            self.owes_gap = true;
        }
    }

    fn batch(&self) -> Batch {
        Batch {
            after: self.answered,
            through: self.answered,
            declares_gap: self.owes_gap,
            frames: Vec::new(),
        }
    }
}

impl Batch {
    fn push(&mut self, position: u64, entry: Bytes) {
        self.through = position;
        self.frames.push(Frame { position, entry });
    }

    fn into_next(self) -> Next {
        match self.frames.is_empty() && !self.declares_gap {
            true => Next::Wait,
            false => Next::Send(self),
        }
    }
}

impl Held {
    fn frame(&self) -> Frame {
        Frame {
            position: self.through,
            entry: match &self.content {
                Content::Entry(entry) => entry.clone(),
                Content::Gap => Bytes::new(),
            },
        }
    }
}

fn cost(content: &Content) -> usize {
    match content {
        Content::Entry(entry) => entry.len() + 64,
        Content::Gap => 64,
    }
}

/// The index of the first item above a position.
fn first_above(ring: &VecDeque<Held>, position: u64) -> usize {
    ring.partition_point(|held| held.through <= position)
}

#[cfg(test)]
mod tests;
