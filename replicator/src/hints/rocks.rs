//! Hints in RocksDB. Keys are big-endian: `1 ‖ epoch ‖ wal ‖ position` for an entry, `0 ‖ wal` for the epoch and the
//! range of a WAL.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use proto::LogId;
use proto::frame::{ENTRIES_MAX, Frame};
use rocksdb::{DB, Direction, IteratorMode, ReadOptions, WriteBatch};

use super::{HeldLog, HintError, HintStore};
use crate::feed::state::Range;
use crate::rocks;

/// Hints in a separate RocksDB database.
pub struct RocksHints {
    db: DB,
    path: PathBuf,
    held: Mutex<BTreeMap<LogId, HeldLog>>,
    is_poisoned: AtomicBool,
}

impl RocksHints {
    /// Opens or creates the database.
    ///
    /// # Errors
    /// When the directory cannot be used, or is in use.
    pub fn open(path: &Path) -> Result<Self, HintError> {
        let failed = |message: String| HintError::Io {
            path: path.display().to_string(),
            message,
        };
        let db = rocks::open(path, 16 << 20, || Ok(())).map_err(failed)?;
        let mut held = BTreeMap::new();
        for item in db.iterator(IteratorMode::From(&[0], Direction::Forward)) {
            let (key, value) = item.map_err(|error| failed(error.to_string()))?;
            if key.first() != Some(&0) {
                break;
            }
            let log =
                held_of(&key, &value).ok_or_else(|| failed("corrupt metadata record".into()))?;
            held.insert(log.log, log);
        }
        Ok(Self {
            db,
            path: path.to_path_buf(),
            held: Mutex::new(held),
            is_poisoned: AtomicBool::new(false),
        })
    }

    fn failed(&self, error: impl std::fmt::Display) -> HintError {
        HintError::Io {
            path: self.path.display().to_string(),
            message: error.to_string(),
        }
    }

    fn write(&self, batch: WriteBatch) -> Result<(), HintError> {
        let poisoned = |message: String| HintError::Poisoned {
            path: self.path.display().to_string(),
            message,
        };
        if self.is_poisoned.load(Ordering::Acquire) {
            return Err(poisoned("an earlier write failed".into()));
        }
        self.db.write_opt(batch, &rocks::synced()).map_err(|error| {
            // RocksDB reports a full disk as such. In that case nothing was written.
            let text = error.to_string();
            if text.contains("No space left") {
                return self.failed(text);
            }
            self.is_poisoned.store(true, Ordering::Release);
            poisoned(text)
        })
    }
}

fn held_key(log: LogId) -> [u8; 9] {
    let mut key = [0; 9];
    key[1..].copy_from_slice(&log.0.to_be_bytes());
    key
}

fn held_value(held: &HeldLog) -> [u8; 20] {
    let mut value = [0; 20];
    value[..4].copy_from_slice(&held.epoch.to_be_bytes());
    value[4..12].copy_from_slice(&held.range.from.to_be_bytes());
    value[12..].copy_from_slice(&held.range.through.to_be_bytes());
    value
}

fn held_of(key: &[u8], value: &[u8]) -> Option<HeldLog> {
    let number = |at: usize| Some(u64::from_be_bytes(value.get(at..at + 8)?.try_into().ok()?));
    Some(HeldLog {
        log: LogId(u64::from_be_bytes(key.get(1..9)?.try_into().ok()?)),
        epoch: u32::from_be_bytes(value.get(..4)?.try_into().ok()?),
        range: Range {
            from: number(4)?,
            through: number(12)?,
        },
    })
}

fn entry_key(held: &HeldLog, position: u64) -> [u8; 21] {
    let mut key = [1; 21];
    key[1..5].copy_from_slice(&held.epoch.to_be_bytes());
    key[5..13].copy_from_slice(&held.log.0.to_be_bytes());
    key[13..].copy_from_slice(&position.to_be_bytes());
    key
}

impl HintStore for RocksHints {
    fn logs(&self) -> Result<Vec<HeldLog>, HintError> {
        let mut held: Vec<_> = self.held.lock().values().copied().collect();
        held.sort_by_key(|held| held.epoch);
        Ok(held)
    }

    fn append(&self, log: LogId, range: Range, frames: &[Frame]) -> Result<(), HintError> {
        let mut held = self.held.lock();
        let next = || held.values().map(|held| held.epoch + 1).max().unwrap_or(1);
        let epoch = held.get(&log).map_or_else(next, |held| held.epoch);
        let now = HeldLog { log, epoch, range };
        let mut batch = WriteBatch::default();
        batch.put(held_key(log), held_value(&now));
        for frame in frames {
            batch.put(entry_key(&now, frame.position), &frame.entry);
        }
        self.write(batch)?;
        held.insert(log, now);
        Ok(())
    }

    fn read(&self, log: LogId, after: u64, bytes_max: usize) -> Result<Vec<Frame>, HintError> {
        let Some(held) = self.held.lock().get(&log).copied() else {
            return Ok(Vec::new());
        };
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_iterate_upper_bound(entry_key(&held, u64::MAX));
        let from = entry_key(&held, after.saturating_add(1));
        let mode = IteratorMode::From(&from, Direction::Forward);
        let mut frames = Vec::new();
        let mut bytes = 0;
        for item in self.db.iterator_opt(mode, options) {
            let (key, value) = item.map_err(|error| self.failed(error))?;
            let position = key.get(13..21).and_then(|bytes| bytes.try_into().ok());
            let Some(position) = position.map(u64::from_be_bytes) else {
                return Err(self.failed("corrupt entry key"));
            };
            bytes += value.len();
            if !frames.is_empty() && (bytes > bytes_max || frames.len() == ENTRIES_MAX) {
                break;
            }
            frames.push(Frame {
                position,
                entry: Vec::from(value).into(),
            });
        }
        Ok(frames)
    }

    fn truncate(&self, log: LogId, through: u64, whole: bool) -> Result<(), HintError> {
        let mut held = self.held.lock();
        let Some(before) = held.get(&log).copied() else {
            return Ok(());
        };
        let end = if whole {
            u64::MAX
        } else {
            through.saturating_add(1)
        };
        let (from, to) = (entry_key(&before, 0), entry_key(&before, end));
        let mut batch = WriteBatch::default();
        batch.delete_range(from, to);
        let mut after = before;
        after.range.from = before.range.from.max(through);
        match whole {
            true => batch.delete(held_key(log)),
            false => batch.put(held_key(log), held_value(&after)),
        }
        self.write(batch)?;
        match whole {
            true => held.remove(&log),
            false => held.insert(log, after),
        };
        // Whole files are deleted at once. RocksDB removes the rest during compaction.
        self.db
            .delete_file_in_range(from, to)
            .map_err(|error| self.failed(error))
    }

    fn bytes(&self) -> u64 {
        let of = |name: &str| self.db.property_int_value(name).ok().flatten().unwrap_or(0);
        of("rocksdb.total-sst-files-size") + of("rocksdb.cur-size-all-mem-tables")
    }
}
