//! An in-memory hint log, for simulations that keep it across restarts.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use proto::WalId;
use proto::frame::{Frame, MAX_ENTRIES};

use super::{HintError, HintStore, HintedWal};
use crate::replication::state::HintRange;

/// Hints in memory.
#[derive(Debug, Default)]
pub struct MemoryHintStore {
    wals: Mutex<BTreeMap<WalId, WalHints>>,
}

type WalHints = (HintedWal, BTreeMap<u64, Frame>);

impl HintStore for MemoryHintStore {
    fn wals(&self) -> Result<Vec<HintedWal>, HintError> {
        let mut hinted_wals: Vec<_> = self.wals.lock().values().map(|(wal, _)| *wal).collect();
        hinted_wals.sort_by_key(|wal| wal.epoch);
        Ok(hinted_wals)
    }

    fn append(&self, wal_id: WalId, range: HintRange, frames: &[Frame]) -> Result<(), HintError> {
        let mut wals = self.wals.lock();
        let epoch = wals
            .values()
            .map(|(wal, _)| wal.epoch + 1)
            .max()
            .unwrap_or(1);
        let new_wal = HintedWal {
            wal_id,
            epoch,
            range,
        };
        let (wal, stored_frames) = wals.entry(wal_id).or_insert((new_wal, BTreeMap::new()));
        wal.range = range;
        stored_frames.extend(frames.iter().map(|frame| (frame.position, frame.clone())));
        Ok(())
    }

    fn read(&self, wal_id: WalId, after: u64, max_bytes: usize) -> Result<Vec<Frame>, HintError> {
        let wals = self.wals.lock();
        let Some((_, stored_frames)) = wals.get(&wal_id) else {
            return Ok(Vec::new());
        };
        let mut bytes = 0;
        let later_frames = stored_frames.range(after + 1..).map(|(_, frame)| frame);
        let fits = |frame: &&Frame| {
            let is_first = bytes == 0;
            bytes += frame.entry.len() + 1;
            is_first || bytes <= max_bytes
        };
        Ok(later_frames
            .take_while(fits)
            .take(MAX_ENTRIES)
            .cloned()
            .collect())
    }

    fn truncate(&self, wal_id: WalId, through: u64, remove_all: bool) -> Result<(), HintError> {
        let mut wals = self.wals.lock();
        if remove_all {
            wals.remove(&wal_id);
        } else if let Some((wal, stored_frames)) = wals.get_mut(&wal_id) {
            stored_frames.retain(|position, _| *position > through);
            wal.range.from = wal.range.from.max(through);
        }
        Ok(())
    }

    fn size_bytes(&self) -> u64 {
        let wals = self.wals.lock();
        let frames = wals
            .values()
            .flat_map(|(_, stored_frames)| stored_frames.values());
        frames.map(|frame| frame.entry.len() as u64).sum()
    }
}
