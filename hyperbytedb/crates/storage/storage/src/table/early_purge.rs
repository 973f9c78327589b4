//! Decides when a table's small files are purged sooner than the others. Does no I/O.
//!
//! A deleted value keeps its type until its file is rewritten. If that type was a mistake, it refuses the correct points
//! of its sensor meanwhile, and can hide their history. So small files are purged once a burst of deletes has ended.
//!
//! A script that deletes once a minute would have its files rewritten and uploaded every minute. A table therefore gets
//! only one early purge in an hour, unless there is a sign of a wrong type.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::files::FileHandle;
use crate::table::TableInner;

const MAX_FILE_BYTES: u64 = 1 << 20;
/// The pause after which a burst of deletes counts as ended, in milliseconds.
const QUIET_MS: u64 = 30_000;
/// The time between two early purges of a table that shows no sign of a wrong type, in milliseconds.
const SPACING_MS: u64 = 3_600_000;

/// What a table remembers of its early purges. It is not stored, so a start allows one at once.
#[derive(Default)]
pub(crate) struct EarlyPurges {
    last: Mutex<Option<EarlyPurge>>,
    /// Whether a point was refused for its type since the last one began.
    has_refused_type: AtomicBool,
}

#[derive(Clone, Copy)]
struct EarlyPurge {
    /// In milliseconds since 1970.
    began_ms: u64,
    /// The newest tombstone that it covers.
    seq: u64,
}

impl EarlyPurges {
    pub fn record_refused_type(&self) {
        self.has_refused_type.store(true, Ordering::Relaxed);
    }
}

pub(crate) fn is_small(file: &FileHandle) -> bool {
    file.bytes <= MAX_FILE_BYTES
}

impl TableInner {
    /// Returns true if a delete may hide points of a small file.
    pub(crate) fn has_deletes_in_small_file(&self) -> bool {
        self.files
            .iter()
            .any(|file| is_small(file) && self.has_deletes_in(file))
    }

    /// The sequence number up to which tombstones are purged from small files now. Begins an early purge if one is due.
    pub(crate) fn early_purge_seq(&self, now_ms: u64) -> Option<u64> {
        let last_delete_ms = self
            .tombstones
            .iter()
            .map(|entry| entry.definition.tombstone.version.millis())
            .max()?;
        let seq = self.tombstones.newest_seq();

        let purges = &self.early_purges;
        let mut last = purges.last.lock();
        let may_have_wrong_type =
            purges.has_refused_type.load(Ordering::Relaxed) || self.has_changing_types();
        let is_allowed = last.is_none_or(|last| {
            last.seq < seq && (may_have_wrong_type || now_ms.abs_diff(last.began_ms) >= SPACING_MS)
        });

        let has_burst_ended = now_ms.saturating_sub(last_delete_ms) >= QUIET_MS;
        if is_allowed && has_burst_ended && self.has_deletes_in_small_file() {
            *last = Some(EarlyPurge {
                began_ms: now_ms,
                seq,
            });
            purges.has_refused_type.store(false, Ordering::Relaxed);
        }
        last.map(|last| last.seq)
    }
}
