//! Stores hints in RocksDB. The key `1 ‖ epoch ‖ wal ‖ position` holds an entry, and the key `0 ‖ wal` holds the epoch
//! and the hinted range of a WAL. Numbers in keys are big-endian.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use proto::WalId;
use proto::frame::{Frame, MAX_ENTRIES};
use rocksdb::{DB, Direction, IteratorMode, ReadOptions, WriteBatch};

use super::{HintError, HintStore, HintedWal};
use crate::replication::state::HintRange;
use crate::rocks;

/// Hints in a separate RocksDB database.
pub struct RocksHintStore {
    db: DB,
    path: PathBuf,
    wals: Mutex<BTreeMap<WalId, HintedWal>>,
    is_poisoned: AtomicBool,
}

impl RocksHintStore {
    /// Opens or creates the database.
    ///
    /// # Errors
    /// When the directory cannot be used, or is in use.
    pub fn open(path: &Path) -> Result<Self, HintError> {
        let io_error = |message: String| HintError::Io {
            path: path.display().to_string(),
            message,
        };
        let db =
            rocks::open(path, 16 << 20, || Ok(())).map_err(|error| io_error(error.to_string()))?;
        let mut wals = BTreeMap::new();
        for item in db.iterator(IteratorMode::From(&[0], Direction::Forward)) {
            let (key, value) = item.map_err(|error| io_error(error.to_string()))?;
            if key.first() != Some(&0) {
                break;
            }
            let wal = decode_metadata(&key, &value)
                .ok_or_else(|| io_error("corrupt metadata record".into()))?;
            wals.insert(wal.wal_id, wal);
        }
        Ok(Self {
            db,
            path: path.to_path_buf(),
            wals: Mutex::new(wals),
            is_poisoned: AtomicBool::new(false),
        })
    }

    fn io_error(&self, error: impl std::fmt::Display) -> HintError {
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
        self.db
            .write_opt(batch, &rocks::sync_write_options())
            .map_err(|error| {
                // A full disk is recoverable, because nothing was written.
                let message = error.to_string();
                if message.contains("No space left") {
                    return self.io_error(message);
                }
                self.is_poisoned.store(true, Ordering::Release);
                poisoned(message)
            })
    }
}

fn metadata_key(wal_id: WalId) -> [u8; 9] {
    let mut key = [0; 9];
    key[1..].copy_from_slice(&wal_id.0.to_be_bytes());
    key
}

fn encode_metadata(wal: &HintedWal) -> [u8; 20] {
    let mut value = [0; 20];
    value[..4].copy_from_slice(&wal.epoch.to_be_bytes());
    value[4..12].copy_from_slice(&wal.range.from.to_be_bytes());
    value[12..].copy_from_slice(&wal.range.through.to_be_bytes());
    value
}

fn decode_metadata(key: &[u8], value: &[u8]) -> Option<HintedWal> {
    let read_u64 = |offset: usize| {
        Some(u64::from_be_bytes(
            value.get(offset..offset + 8)?.try_into().ok()?,
        ))
    };
    Some(HintedWal {
        wal_id: WalId(u64::from_be_bytes(key.get(1..9)?.try_into().ok()?)),
        epoch: u32::from_be_bytes(value.get(..4)?.try_into().ok()?),
        range: HintRange {
            from: read_u64(4)?,
            through: read_u64(12)?,
        },
    })
}

fn entry_key(wal: &HintedWal, position: u64) -> [u8; 21] {
    let mut key = [1; 21];
    key[1..5].copy_from_slice(&wal.epoch.to_be_bytes());
    key[5..13].copy_from_slice(&wal.wal_id.0.to_be_bytes());
    key[13..].copy_from_slice(&position.to_be_bytes());
    key
}

impl HintStore for RocksHintStore {
    fn wals(&self) -> Result<Vec<HintedWal>, HintError> {
        let mut wals: Vec<_> = self.wals.lock().values().copied().collect();
        wals.sort_by_key(|wal| wal.epoch);
        Ok(wals)
    }

    fn append(&self, wal_id: WalId, range: HintRange, frames: &[Frame]) -> Result<(), HintError> {
        let mut wals = self.wals.lock();
        let next_epoch = || wals.values().map(|wal| wal.epoch + 1).max().unwrap_or(1);
        let epoch = wals.get(&wal_id).map_or_else(next_epoch, |wal| wal.epoch);
        let updated = HintedWal {
            wal_id,
            epoch,
            range,
        };
        let mut batch = WriteBatch::default();
        batch.put(metadata_key(wal_id), encode_metadata(&updated));
        for frame in frames {
            batch.put(entry_key(&updated, frame.position), &frame.entry);
        }
        self.write(batch)?;
        wals.insert(wal_id, updated);
        Ok(())
    }

    fn read(&self, wal_id: WalId, after: u64, max_bytes: usize) -> Result<Vec<Frame>, HintError> {
        let Some(wal) = self.wals.lock().get(&wal_id).copied() else {
            return Ok(Vec::new());
        };
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_iterate_upper_bound(entry_key(&wal, u64::MAX));
        let from = entry_key(&wal, after.saturating_add(1));
        let mode = IteratorMode::From(&from, Direction::Forward);
        let mut frames = Vec::new();
        let mut bytes = 0;
        for item in self.db.iterator_opt(mode, options) {
            let (key, value) = item.map_err(|error| self.io_error(error))?;
            let position = key.get(13..21).and_then(|bytes| bytes.try_into().ok());
            let Some(position) = position.map(u64::from_be_bytes) else {
                return Err(self.io_error("corrupt entry key"));
            };
            bytes += value.len();
            if !frames.is_empty() && (bytes > max_bytes || frames.len() == MAX_ENTRIES) {
                break;
            }
            frames.push(Frame {
                position,
                entry: Vec::from(value).into(),
            });
        }
        Ok(frames)
    }

    fn truncate(&self, wal_id: WalId, through: u64, remove_all: bool) -> Result<(), HintError> {
        let mut wals = self.wals.lock();
        let Some(previous) = wals.get(&wal_id).copied() else {
            return Ok(());
        };
        let end = if remove_all {
            u64::MAX
        } else {
            through.saturating_add(1)
        };
        let from = entry_key(&previous, 0);
        let to = entry_key(&previous, end);
        let mut batch = WriteBatch::default();
        batch.delete_range(from, to);
        let mut updated = previous;
        updated.range.from = previous.range.from.max(through);
        if remove_all {
            batch.delete(metadata_key(wal_id));
        } else {
            batch.put(metadata_key(wal_id), encode_metadata(&updated));
        }
        self.write(batch)?;
        if remove_all {
            wals.remove(&wal_id)
        } else {
            wals.insert(wal_id, updated)
        };
        // Delete the files that lie entirely in the range right away. RocksDB removes the rest during compaction.
        self.db
            .delete_file_in_range(from, to)
            .map_err(|error| self.io_error(error))
    }

    fn size_bytes(&self) -> u64 {
        let property = |name: &str| self.db.property_int_value(name).ok().flatten().unwrap_or(0);
        property("rocksdb.total-sst-files-size") + property("rocksdb.cur-size-all-mem-tables")
    }
}
