//! The queue's view of the hint log: the entries to write to it, send from it and remove from it.

use bytes::Bytes;
use proto::frame::Frame;

use super::{Content, Cursor, Feed, Held, HintWork, Next, Range, cost, first_above};

impl Feed {
    /// The next step for a peer, from the frames that were read for [`Next::ReadHints`]. Returns
    /// [`Next::Wait`] if the queue has changed since, or if there were no frames. Call again at once then.
    pub fn of_hints(&mut self, name: &str, after: u64, through: u64, frames: Vec<Frame>) -> Next {
        // The limits may have truncated the hint log while it was read.
        let is_whole = self.hints.is_some_and(|range| range.from <= after);
        let Some(cursor) = self.peers.get_mut(name) else {
            return Next::Wait;
        };
        if cursor.at() != after || !is_whole {
            return Next::Wait;
        }
        let mut frames = frames.into_iter().peekable();
        while let Some(gap) = frames.next_if(|frame| frame.entry.is_empty()) {
            cursor.skip_to(gap.position);
        }
        let mut batch = cursor.batch();
        for frame in frames {
            if frame.entry.is_empty() {
                break;
            }
            batch.push(frame.position, frame.entry);
        }
        if batch.frames.is_empty() {
            // Only entries of other nodes lie in this range. The hint log may have grown since.
            cursor.seen = cursor.seen.max(through);
        }
        batch.into_next()
    }

    /// The next frames for the hint log, of about `max_bytes` bytes. With `include_foreign`, the batch may have no
    /// frames, and only extend the range over entries of other nodes.
    #[must_use]
    pub fn hint_work(&self, bytes_max: usize, foreign: bool) -> Option<HintWork> {
        let hinting = self.peers.values().filter(|cursor| cursor.is_hinting);
        let lowest = hinting.map(Cursor::at).min()?;
        let begin = lowest.max(self.floor);
        let Some(held) = self.hints else {
            return self.piece(
                Range {
                    from: begin,
                    through: begin,
                },
                bytes_max,
            );
        };
        if begin < held.from {
            // Extends the range downwards in one batch, once the WAL was read that far.
            return (self.taken >= held.from).then(|| self.below(begin, held));
        }
        if held.through < self.floor {
            // No peer needs the entries between the hint log and the ring. The hint log only serves the peers that
            // still read it.
            return None;
        }
        let piece = self.piece(held, bytes_max);
        if piece.is_none() && foreign && self.taken > held.through {
            return Some(HintWork {
                range: Range {
                    through: self.taken,
                    ..held
                },
                frames: Vec::new(),
            });
        }
        piece
    }

    /// The frames that follow a range.
    fn piece(&self, held: Range, bytes_max: usize) -> Option<HintWork> {
        let mut work = HintWork {
            range: held,
            frames: Vec::new(),
        };
        let mut bytes = 0;
        for item in self.ring.range(first_above(&self.ring, held.through)..) {
            if bytes >= bytes_max {
                break;
            }
            bytes += cost(&item.content);
            work.range.through = item.through;
            work.frames.push(item.frame());
        }
        (!work.frames.is_empty()).then_some(work)
    }

    /// The frames between a lower start and a range.
    fn below(&self, from: u64, held: Range) -> HintWork {
        let items = self.ring.range(first_above(&self.ring, from)..);
        let below = items.take_while(|item| item.through <= held.from);
        let mut frames: Vec<Frame> = below.map(Held::frame).collect();
        let next = self.ring.get(first_above(&self.ring, held.from));
        let last = frames.last().map_or(from, |frame| frame.position);
        if next.is_some_and(|item| item.content == Content::Gap) && last < held.from {
            // The gap begins below the range, and ends within or above it.
            frames.push(Frame {
                position: held.from,
                entry: Bytes::new(),
            });
        }
        HintWork {
            range: Range { from, ..held },
            frames,
        }
    }

    /// Records that frames are on disk.
    pub fn hinted(&mut self, work: &HintWork) {
        self.hints = Some(match self.hints {
            // Entries that were truncated in the meantime stay truncated.
            Some(held) if work.range.through > held.through => Range {
                from: held.from,
                through: work.range.through,
            },
            _ => work.range,
        });
        self.evict();
    }

    /// Records that the hint log has dropped everything up to a position, because it was too large or too old.
    pub fn hints_cut(&mut self, from: u64) {
        if let Some(range) = &mut self.hints {
            range.from = range.from.max(from);
            if range.from >= range.through {
                self.hints = None;
            }
        }
    }

    /// Removes the hints that no peer needs any more. Returns the position up to which to truncate the hint log, and
    /// whether that is all of it.
    pub fn take_unneeded_hints(&mut self) -> Option<(u64, bool)> {
        let held = self.hints?;
        self.pass_foreign();
        let lowest = self.peers.values().map(Cursor::at).min();
        let through = lowest.unwrap_or(u64::MAX).min(held.through);
        let is_active = self.peers.values().any(|cursor| cursor.is_hinting);
        if through == held.through && !is_active {
            self.hints = None;
            return Some((through, true));
        }
        if through <= held.from {
            return None;
        }
        self.hints = Some(Range {
            from: through,
            ..held
        });
        Some((through, false))
    }
}
