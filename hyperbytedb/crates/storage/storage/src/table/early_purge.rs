//! Decides when a table's small files are purged sooner than the others. Does no I/O.
//!
//! A deleted value keeps its type until its file is rewritten. If that type was a mistake, it refuses the correct points
//! of its sensor meanwhile, and can hide their history. So small files are purged once a burst of deletes has ended.
//!
//! A script that deletes once a minute would have its files rewritten and uploaded every minute. The number of a table's
//! early purges in an hour is therefore limited, and a sign of a wrong type raises the limit.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::files::FileHandle;
use crate::table::TableInner;

const MAX_FILE_BYTES: u64 = 1 << 20;
/// The pause after which a burst of deletes counts as ended.
const QUIET_TIME: Duration = Duration::from_secs(30);
const HOUR: Duration = Duration::from_secs(3_600);
/// Enough for an owner who needs a few attempts to find the wrong value.
const MAX_PURGES_PER_HOUR: usize = 3;
/// A sensor that is always refused may have nothing to do with the deletes, so this case has a limit too.
const MAX_PURGES_PER_HOUR_AFTER_REFUSAL: usize = 12;

/// What a table remembers of its early purges. It is not stored, so a start renews the allowance.
#[derive(Default)]
pub(crate) struct EarlyPurges {
    progress: Mutex<Progress>,
    /// Whether a point was refused for its type since the last one began.
    has_refused_type: AtomicBool,
}

#[derive(Default)]
struct Progress {
    /// The newest tombstone that an early purge has covered.
    covered_seq: Option<u64>,
    /// When the early purges of the last hour began.
    beginnings: Vec<Instant>,
    /// The deletes since the last early purge.
    burst: Option<Burst>,
}

#[derive(Clone, Copy)]
struct Burst {
    first: Instant,
    last: Instant,
}

impl EarlyPurges {
    pub fn record_refused_type(&self) {
        self.has_refused_type.store(true, Ordering::Relaxed);
    }

    pub fn record_delete(&self, now: Instant) {
        let mut progress = self.progress.lock();
        let first = progress.burst.map_or(now, |burst| burst.first);
        progress.burst = Some(Burst { first, last: now });
    }

    /// The sequence number up to which tombstones are purged from small files now.
    pub fn covered_seq(&self) -> Option<u64> {
        self.progress.lock().covered_seq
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

    pub(crate) fn begin_early_purge_if_due(&self, now: Instant) {
        let purges = &self.early_purges;
        let mut progress = purges.progress.lock();
        let newest_seq = Some(self.tombstones.newest_seq());
        if newest_seq <= progress.covered_seq || !self.has_deletes_in_small_file() {
            progress.burst = None;
            return;
        }

        // Nobody has recorded the deletes from before a start.
        let burst = *progress.burst.get_or_insert(Burst {
            first: now,
            last: now,
        });
        // A sensor that is refused cannot wait for deletes that never pause.
        let has_refused_type = purges.has_refused_type.load(Ordering::Relaxed);
        let waiting_since = if has_refused_type {
            burst.first
        } else {
            burst.last
        };

        let age = |time: Instant| now.saturating_duration_since(time);
        progress.beginnings.retain(|time| age(*time) < HOUR);
        let allowance = if self.has_changing_types() {
            usize::MAX
        } else if has_refused_type {
            MAX_PURGES_PER_HOUR_AFTER_REFUSAL
        } else {
            MAX_PURGES_PER_HOUR
        };

        if age(waiting_since) >= QUIET_TIME && progress.beginnings.len() < allowance {
            progress.covered_seq = newest_seq;
            progress.beginnings.push(now);
            progress.burst = None;
            purges.has_refused_type.store(false, Ordering::Relaxed);
        }
    }
}
