//! The queue's view of the hint log: the entries to write to it, send from it and remove from it.

use bytes::Bytes;
use proto::frame::Frame;

use super::{
    HintBatch, HintRange, PeerCursor, PipelineStep, ReplicationQueue, RingItem, WalItem,
    first_above, memory_size,
};

impl ReplicationQueue {
    /// Builds the next step for a peer from the frames that were read for [`PipelineStep::ReadHints`]. Returns
    /// [`PipelineStep::Wait`] if the queue has changed since the read, or if there were no frames. The caller should
    /// then retry at once.
    pub fn next_step_from_hints(
        &mut self,
        peer: &str,
        after: u64,
        through: u64,
        frames: Vec<Frame>,
    ) -> PipelineStep {
        // The hint log may have been truncated during the read, to enforce its size or age limit.
        let is_intact = self.hint_range.is_some_and(|range| range.from <= after);
        let Some(cursor) = self.peers.get_mut(peer) else {
            return PipelineStep::Wait;
        };
        if cursor.position() != after || !is_intact {
            return PipelineStep::Wait;
        }
        let mut frames = frames.into_iter().peekable();
        while let Some(gap) = frames.next_if(|frame| frame.entry.is_empty()) {
            cursor.skip_to(gap.position);
        }
        let mut batch = cursor.empty_batch();
        for frame in frames {
            if frame.entry.is_empty() {
                break;
            }
            batch.push(frame.position, frame.entry);
        }
        if batch.frames.is_empty() {
            // The range that was read holds only entries of other nodes. Skip only to its end, because the hint log may
            // have grown since.
            cursor.scanned_through = cursor.scanned_through.max(through);
        }
        batch.into_step()
    }

    /// Returns the next frames to write to the hint log, about `max_bytes` bytes in total. With `include_foreign`, the
    /// batch may have no frames; it then only extends the hinted range over entries received from other nodes.
    #[must_use]
    pub fn next_hint_batch(&self, max_bytes: usize, include_foreign: bool) -> Option<HintBatch> {
        let hinting_cursors = self.peers.values().filter(|cursor| cursor.is_hinting);
        let lowest = hinting_cursors.map(PeerCursor::position).min()?;
        let start = lowest.max(self.floor);
        let Some(hint_range) = self.hint_range else {
            return self.hint_batch_after(
                HintRange {
                    from: start,
                    through: start,
                },
                max_bytes,
            );
        };
        if start < hint_range.from {
            // A peer needs entries older than the hint log. Add them in one batch, once the WAL has been read up to the
            // start of the hint log.
            return (self.read_through >= hint_range.from)
                .then(|| self.hint_batch_before(start, hint_range));
        }
        if hint_range.through < self.floor {
            // The hint log ends before the ring begins, and no peer needs the entries in between. Do not extend it; it
            // remains only for the peers that are still reading from it.
            return None;
        }
        let batch = self.hint_batch_after(hint_range, max_bytes);
        if batch.is_none() && include_foreign && self.read_through > hint_range.through {
            return Some(HintBatch {
                range: HintRange {
                    through: self.read_through,
                    ..hint_range
                },
                frames: Vec::new(),
            });
        }
        batch
    }

    /// Builds the batch that adds later entries to the end of the hint log.
    fn hint_batch_after(&self, hint_range: HintRange, max_bytes: usize) -> Option<HintBatch> {
        let mut batch = HintBatch {
            range: hint_range,
            frames: Vec::new(),
        };
        let mut bytes = 0;
        for item in self
            .ring
            .range(first_above(&self.ring, hint_range.through)..)
        {
            if bytes >= max_bytes {
                break;
            }
            bytes += memory_size(&item.content);
            batch.range.through = item.through;
            batch.frames.push(item.to_frame());
        }
        (!batch.frames.is_empty()).then_some(batch)
    }

    /// Builds the batch that adds earlier entries to the hint log, so that it starts at `from`.
    fn hint_batch_before(&self, from: u64, hint_range: HintRange) -> HintBatch {
        let items = self.ring.range(first_above(&self.ring, from)..);
        let earlier_items = items.take_while(|item| item.through <= hint_range.from);
        let mut frames: Vec<Frame> = earlier_items.map(RingItem::to_frame).collect();
        let next = self.ring.get(first_above(&self.ring, hint_range.from));
        let last = frames.last().map_or(from, |frame| frame.position);
        if next.is_some_and(|item| item.content == WalItem::Gap) && last < hint_range.from {
            // A gap begins before the hinted range and reaches into or beyond it. Record the part before the range.
            frames.push(Frame {
                position: hint_range.from,
                entry: Bytes::new(),
            });
        }
        HintBatch {
            range: HintRange { from, ..hint_range },
            frames,
        }
    }

    /// Records that frames are on disk.
    pub fn record_hints_written(&mut self, batch: &HintBatch) {
        debug_assert!(batch.range.from <= batch.range.through);
        debug_assert!(batch.frames.is_sorted_by(|a, b| a.position < b.position));
        self.hint_range = Some(match self.hint_range {
            // Entries that were truncated in the meantime stay truncated.
            Some(hint_range) if batch.range.through > hint_range.through => HintRange {
                from: hint_range.from,
                through: batch.range.through,
            },
            _ => batch.range,
        });
        self.evict();
    }

    /// Records that the hint log has dropped everything up to a position, because it was too large or too old.
    pub fn record_hints_dropped(&mut self, from: u64) {
        if let Some(range) = &mut self.hint_range {
            range.from = range.from.max(from);
            if range.from >= range.through {
                self.hint_range = None;
            }
        }
    }

    /// Removes the hints that no peer needs any more. Returns the position up to which to truncate the hint log, and
    /// whether that is all of it.
    pub fn take_unneeded_hints(&mut self) -> Option<(u64, bool)> {
        let hint_range = self.hint_range?;
        self.skip_foreign_entries();
        let lowest = self.peers.values().map(PeerCursor::position).min();
        let through = lowest.unwrap_or(u64::MAX).min(hint_range.through);
        let is_hinting = self.peers.values().any(|cursor| cursor.is_hinting);
        if through == hint_range.through && !is_hinting {
            self.hint_range = None;
            return Some((through, true));
        }
        if through <= hint_range.from {
            return None;
        }
        self.hint_range = Some(HintRange {
            from: through,
            ..hint_range
        });
        Some((through, false))
    }
}
