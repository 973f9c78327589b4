//! The WAL on disk: segments, each a column family of one RocksDB database.
//!
//! Entries are numbered. A segment is named after its first entry and ends where the next segment begins. Truncation
//! drops whole segments, and RocksDB then removes their files at once, whatever their LSM level. Truncation therefore
//! never rewrites live entries, and leaves no files of dropped segments behind. Each batch of entries goes into one
//! segment, so after a power loss it is either complete or missing.
//!
//! The default column family holds the WAL's own records. A legacy WAL without segments has its entries there.
//!
//! Truncated entries stay on disk until their segment is dropped. docs/reference/sizing.md allows 128 MiB for them.

mod survey;

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::entry::{WalEntry, decode_entry, decode_header};
use crate::config::WAL_BUFFER_BYTES;
use crate::error::{Result, StorageError};
use crate::faults::FaultInjector;
use crate::ids::{CatalogId, WalId};
use crate::kv::{DEFAULT_FAMILY, KvPurpose, KvStore};

pub use self::survey::WalSurvey;

/// The approximate size at which a segment ends, in bytes of entries. Truncated entries stay on disk until their whole
/// segment is truncated, so this limits the space that they take.
const SEGMENT_BYTES: u64 = 32 << 20;
/// The newest segment is kept even when fully truncated, as long as its entries take at most this many bytes. This
/// avoids creating a new segment, which costs two small files.
const MAX_RETAINED_SEGMENT_BYTES: u64 = 1 << 20;
/// RocksDB begins a new log whenever a buffer is full, so the progress of the store is recorded after this many bytes.
const PROGRESS_STEP_BYTES: u64 = 1 << 20;
/// The prefix of segment names.
const SEGMENT_PREFIX: &str = "segment-";
/// The key under which the number of the last truncated entry is stored. It sorts after the keys of entries.
const TRUNCATED_KEY: &[u8] = b"\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFFtruncated";
/// The key under which the WAL's id is stored.
const IDENTITY_KEY: &[u8] = b"\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFFidentity";

/// The key under which the catalog's transaction count is stored.
const CATALOG_KEY: &[u8] = b"\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFFcatalog";

/// The write-ahead log.
pub struct Wal {
    kv: KvStore,
    /// The size of a write buffer of new segments.
    buffer_bytes: usize,
    segments: Mutex<Segments>,
}

/// The id and transaction count of the catalog, as recorded in the WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogCheckpoint {
    #[serde(rename = "db_id")]
    pub catalog_id: CatalogId,
    /// The number of its transactions.
    pub commit_count: u64,
}

impl CatalogCheckpoint {
    fn to_bytes(self) -> [u8; 16] {
        ((u128::from(self.catalog_id.0) << 64) | u128::from(self.commit_count)).to_be_bytes()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let packed = u128::from_be_bytes(bytes.try_into().ok()?);
        Some(Self {
            catalog_id: CatalogId((packed >> 64) as u64),
            commit_count: packed as u64,
        })
    }
}

struct Segments {
    /// The numbers of the segments' first entries, ascending.
    starts: Vec<u64>,
    /// Whether the last segment accepts more entries.
    is_open: bool,
    /// The size of the entries in the open segment.
    bytes: u64,
    /// The sequence number of the last entry.
    last: Option<u64>,
    /// Whether the default column family still has entries.
    has_legacy_entries: bool,
    /// The number of segments at the beginning that no truncation removes; `None` if none is protected, nor the
    /// legacy entries.
    kept_count: Option<usize>,
}

fn entry_key(sequence: u64) -> [u8; 8] {
    sequence.to_be_bytes()
}

fn decode_sequence(key: &[u8]) -> Option<u64> {
    key.try_into().ok().map(u64::from_be_bytes)
}

/// The last entry of a column family.
fn last_sequence(kv: &KvStore, family: &str) -> Result<Option<u64>> {
    let last = kv.last_key(family, &entry_key(u64::MAX))?;
    Ok(last.as_deref().and_then(decode_sequence))
}

/// The name of the segment that begins with an entry. Names sort like their numbers.
fn segment_name(first: u64) -> String {
    format!("{SEGMENT_PREFIX}{first:020}")
}

impl Wal {
    /// # Errors
    /// When the directory cannot be used.
    pub fn open(path: &Path, faults: Arc<dyn FaultInjector>) -> Result<Self> {
        Self::from_kv(KvStore::open(path, KvPurpose::Wal, faults)?)
    }

    /// Sets the size of a write buffer of new segments.
    #[must_use]
    pub fn with_buffer_bytes(mut self, buffer_bytes: usize) -> Self {
        self.buffer_bytes = buffer_bytes;
        self
    }

    /// Opens the WAL of an engine that may be running, for reading. `scratch` is a directory for temporary files.
    ///
    /// # Errors
    /// When there is no WAL, or it cannot be read.
    pub fn open_read_only(path: &Path, scratch: &Path) -> Result<Self> {
        Self::from_kv(KvStore::open_secondary(path, scratch, KvPurpose::Wal)?)
    }

    fn from_kv(kv: KvStore) -> Result<Self> {
        let parse_start = |name: &String| name.strip_prefix(SEGMENT_PREFIX)?.parse::<u64>().ok();
        let mut starts: Vec<u64> = kv.families().iter().filter_map(parse_start).collect();
        starts.sort_unstable();
        let last_legacy = last_sequence(&kv, DEFAULT_FAMILY)?;
        let mut last = last_legacy;
        for start in &starts {
            last = last.max(last_sequence(&kv, &segment_name(*start))?);
        }
        let segments = Mutex::new(Segments {
            starts,
            is_open: false,
            bytes: 0,
            last,
            has_legacy_entries: last_legacy.is_some(),
            kept_count: None,
        });
        Ok(Self {
            kv,
            buffer_bytes: WAL_BUFFER_BYTES,
            segments,
        })
    }

    /// # Errors
    /// When a write has failed since the WAL was opened.
    pub fn check_writable(&self) -> Result<()> {
        self.kv.check_writable()
    }

    /// See [`KvStore::give_up`].
    pub fn give_up(&self, reason: &str) {
        self.kv.give_up(reason);
    }

    /// The highest sequence number that was appended, if the WAL still has that entry.
    #[must_use]
    pub fn last(&self) -> Option<u64> {
        self.segments.lock().last
    }

    /// Appends entries with consecutive sequence numbers, all or none; with `sync` they are durable afterwards.
    ///
    /// # Errors
    /// When the entries cannot be written. The next start then finds either all of them or none.
    pub fn append<'a>(
        &self,
        first: u64,
        entries: impl Iterator<Item = &'a [u8]>,
        sync: bool,
    ) -> Result<()> {
        let mut segments = self.segments.lock();
        debug_assert!(segments.last.is_none_or(|last| last < first));
        let segment = self.open_segment(&mut segments, first)?;
        debug_assert!(segments.starts.is_sorted_by(|a, b| a < b));
        let mut bytes = 0;
        let mut next = first;
        let numbered = entries.map(|entry| {
            let key = entry_key(next);
            bytes += entry.len() as u64;
            next += 1;
            (key, entry)
        });
        let result = self.kv.write_into(&segment, numbered, sync);
        let steps_before = segments.bytes / PROGRESS_STEP_BYTES;
        segments.bytes += bytes;
        if segments.bytes / PROGRESS_STEP_BYTES > steps_before {
            self.kv.record_progress();
        }
        if result.is_ok() {
            segments.last = Some(next - 1);
        }
        result
    }

    /// The segment for entries from `first` on. Creates one if there is none or the last one is full.
    fn open_segment(&self, segments: &mut Segments, first: u64) -> Result<String> {
        // An empty segment may be left from higher positions, and a replay would then skip the one before it.
        while let Some(empty) = segments.starts.pop_if(|start| *start > first) {
            self.kv.drop_family(&segment_name(empty))?;
        }

        let current = segments.starts.last().copied();
        if segments.is_open
            && let Some(current) = current
        {
            if segments.bytes < SEGMENT_BYTES {
                return Ok(segment_name(current));
            }
            // This flushes the rest of the segment, so that RocksDB can remove its own log.
            self.kv.flush_family(&segment_name(current))?;
        }
        // A segment with this number already exists if nothing could be appended to it.
        if current != Some(first) {
            self.kv
                .create_family(&segment_name(first), self.buffer_bytes)?;
            segments.starts.push(first);
        }
        segments.is_open = true;
        segments.bytes = 0;
        Ok(segment_name(first))
    }

    /// # Errors
    /// When the sync fails.
    pub fn sync(&self) -> Result<()> {
        self.kv.sync()
    }

    /// The id of this WAL; positions of another WAL have no meaning here. `None` if it has none.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn id(&self) -> Result<Option<WalId>> {
        let record = self.kv.get(IDENTITY_KEY)?;
        Ok(record.and_then(|id| Some(WalId(u64::from_be_bytes(*id.first_chunk()?)))))
    }

    /// Gives the WAL an id, durably. A truncation under the former id says nothing about the new positions, so
    /// `truncated` replaces its record. No entry is removed.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn set_id(&self, id: WalId, truncated: u64) -> Result<()> {
        self.write_records(&[
            (IDENTITY_KEY, &id.0.to_be_bytes()),
            (TRUNCATED_KEY, &entry_key(truncated)),
        ])
    }

    /// Leaves the WAL without an id, durably.
    ///
    /// # Errors
    /// When that cannot be written.
    pub fn erase_id(&self) -> Result<()> {
        self.write_records(&[(IDENTITY_KEY, &[])])
    }

    fn write_records(&self, records: &[(&[u8], &[u8])]) -> Result<()> {
        self.kv
            .write_into(DEFAULT_FAMILY, records.iter().copied(), true)
    }

    /// The highest position that the WAL has, or has truncated; 0 if there is none.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn end(&self) -> Result<u64> {
        let truncated = self
            .kv
            .get(TRUNCATED_KEY)?
            .as_deref()
            .and_then(decode_sequence);
        Ok(truncated.max(self.last()).unwrap_or(0))
    }

    /// The transaction count that the catalog last recorded, with the id of that catalog.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn catalog_checkpoint(&self) -> Result<Option<CatalogCheckpoint>> {
        let record = self.kv.get(CATALOG_KEY)?;
        Ok(record.as_deref().and_then(CatalogCheckpoint::from_bytes))
    }

    /// Records the transaction count of the catalog. It becomes durable with the next synced entry.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn set_catalog_checkpoint(&self, checkpoint: CatalogCheckpoint) -> Result<()> {
        let record = checkpoint.to_bytes();
        let records = std::iter::once((CATALOG_KEY, record.as_slice()));
        self.kv.write_into(DEFAULT_FAMILY, records, false)?;
        self.kv.record_progress();
        Ok(())
    }

    /// Calls `visit` for each entry from `from` on.
    ///
    /// # Errors
    /// When an entry is corrupt, or when `visit` fails.
    pub fn replay(
        &self,
        from: u64,
        mut visit: impl FnMut(u64, WalEntry) -> Result<()>,
    ) -> Result<()> {
        self.scan(from, |sequence, bytes| {
            let entry = decode_entry(bytes).map_err(|error| StorageError::CorruptWalEntry {
                sequence,
                message: error.to_string(),
            })?;
            visit(sequence, entry)?;
            Ok(true)
        })
    }

    /// Calls `visit` with the bytes of each entry from `from` on, until it returns false.
    ///
    /// # Errors
    /// When the WAL cannot be read, or when `visit` fails.
    pub fn scan(&self, from: u64, mut visit: impl FnMut(u64, &[u8]) -> Result<bool>) -> Result<()> {
        let (segments, has_legacy) = {
            let segments = self.segments.lock();
            // The segment that contains `from`, and all later ones.
            let after = segments.starts.partition_point(|first| *first <= from);
            let needed = segments.starts[after.saturating_sub(1)..].to_vec();
            (needed, segments.has_legacy_entries)
        };
        let legacy_family = has_legacy.then(|| DEFAULT_FAMILY.to_string());
        for family in legacy_family
            .into_iter()
            .chain(segments.into_iter().map(segment_name))
        {
            let mut should_continue = true;
            self.kv.scan(&family, &entry_key(from), |key, value| {
                let Some(sequence) = decode_sequence(key) else {
                    return Ok(false);
                };
                should_continue = visit(sequence, value)?;
                Ok(should_continue)
            })?;
            if !should_continue {
                break;
            }
        }
        Ok(())
    }

    /// The first entry that the WAL still has, or `None` if it is empty.
    ///
    /// # Errors
    /// When the WAL cannot be read.
    pub fn first_retained(&self) -> Result<Option<u64>> {
        let mut first = None;
        self.scan(0, |sequence, _| {
            first = Some(sequence);
            Ok(false)
        })?;
        Ok(first)
    }

    /// Returns the position through which to truncate, so that the WAL takes at most about `max_bytes` on disk and
    /// holds nothing older than `since_millis` (milliseconds since 1970). Only whole segments are considered, and the
    /// newest one is always kept. Returns 0 if the WAL is within both limits.
    ///
    /// # Errors
    /// When the WAL cannot be read.
    pub fn truncation_point(&self, max_bytes: u64, since_millis: u64) -> Result<u64> {
        let segments = self.segments.lock().starts.clone();
        let mut bytes = 0;
        let mut through = 0;
        // Walk from the newest segment, which is always kept, to the oldest. The first segment that exceeds a limit is
        // truncated, together with all older ones.
        for (index, first) in segments.iter().enumerate().rev() {
            bytes += self.kv.family_bytes(&segment_name(*first))?;
            if index + 1 == segments.len() {
                continue;
            }
            let next = segments[index + 1];
            if bytes > max_bytes || self.entry_time_millis(next)? < since_millis {
                through = next - 1;
                break;
            }
        }
        Ok(through)
    }

    /// The creation time of an entry, in milliseconds since 1970; the latest possible time if there is no such entry.
    fn entry_time_millis(&self, sequence: u64) -> Result<u64> {
        let mut millis = u64::MAX;
        self.scan(sequence, |_, bytes| {
            millis = decode_header(bytes).map_or(u64::MAX, |header| header.stamp.version.millis());
            Ok(false)
        })?;
        Ok(millis)
    }

    /// Protects the entries that exist now from truncation, for as long as the WAL is open. Later ones are truncated as
    /// usual, unless they share a segment with these, so the WAL does not keep growing. No truncation may be running.
    pub fn keep_existing_entries(&self) {
        let mut segments = self.segments.lock();
        let last = segments.last;
        let count = segments
            .starts
            .partition_point(|first| Some(*first) <= last);
        segments.kept_count = Some(count);
    }

    /// Lets a truncation drop the newest segment, however small it is. The next append begins another.
    pub fn close_segment(&self) {
        self.segments.lock().is_open = false;
    }

    /// Removes the entries up to and including `through` from disk, except those that share a segment with later
    /// entries.
    ///
    /// # Errors
    /// When the entries cannot be removed; the next truncation removes the remaining ones.
    pub fn truncate(&self, through: u64) -> Result<()> {
        let (truncated, has_legacy) = {
            let mut segments = self.segments.lock();
            let truncated = segments.take_truncated(through);
            let has_legacy =
                segments.kept_count.is_none() && std::mem::take(&mut segments.has_legacy_entries);
            (truncated, has_legacy)
        };
        if truncated.is_empty() && !has_legacy {
            return Ok(());
        }

        let result = self
            .drop_segments(&truncated, through)
            .and_then(|()| self.record_truncation(through, has_legacy));
        if result.is_err() {
            let mut segments = self.segments.lock();
            segments.has_legacy_entries |= has_legacy;
            segments.restore(truncated);
        }
        result
    }

    fn drop_segments(&self, starts: &[u64], through: u64) -> Result<()> {
        if self.last() <= Some(through) {
            // Otherwise a crash would set the end of the WAL back, and the next start would take it for an old copy.
            self.write_records(&[(TRUNCATED_KEY, &entry_key(through))])?;
        }

        starts
            .iter()
            .try_for_each(|first| self.kv.drop_family(&segment_name(*first)))
    }

    /// Records how far the WAL is truncated. A rebuild finds holes by it. Flushing it also makes RocksDB start a
    /// new internal log file and delete the old ones, which were needed only by segments that no longer exist.
    fn record_truncation(&self, through: u64, has_legacy: bool) -> Result<()> {
        let end = entry_key(through.saturating_add(1));
        let entries = has_legacy.then_some((entry_key(0), end));
        self.kv
            .replace(TRUNCATED_KEY, &entry_key(through), entries)?;
        if has_legacy {
            self.segments.lock().has_legacy_entries =
                last_sequence(&self.kv, DEFAULT_FAMILY)?.is_some();
        }
        Ok(())
    }
}

impl Segments {
    /// Removes and returns the segments whose entries are all truncated.
    fn take_truncated(&mut self, through: u64) -> Vec<u64> {
        // Each segment ends where the next one begins.
        let ends = self.starts.iter().skip(1);
        let mut count = ends.take_while(|next| **next <= through + 1).count();
        // Never drop an empty newest segment. The next append uses its name, and could race with the drop.
        let has_entries = self.last >= self.starts.last().copied();
        let can_drop_newest = has_entries
            && self.last.is_none_or(|last| last <= through)
            && (!self.is_open || self.bytes > MAX_RETAINED_SEGMENT_BYTES);
        if can_drop_newest && count + 1 == self.starts.len() {
            count += 1;
            self.is_open = false;
        }
        let kept_count = self.kept_count.unwrap_or(0).min(count);
        self.starts.drain(kept_count..count).collect()
    }

    /// Restores segments that could not be removed.
    fn restore(&mut self, segments: Vec<u64>) {
        self.starts.extend(segments);
        self.starts.sort_unstable();
    }
}

#[cfg(test)]
mod tests;
