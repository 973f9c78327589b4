//! The entries of the summary. Their number and size are bounded; the least recently used entry is evicted.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use parking_lot::Mutex;

use super::digest::StatementDigest;

/// The maximum length of a statement's text in bytes.
const MAX_TEXT_BYTES: usize = 2048;
/// The maximum length of an error or a database name in bytes.
const MAX_SHORT_TEXT_BYTES: usize = 512;
/// The number of shards, each with its own lock, so that statements do not wait for each other.
const MAX_SHARDS: usize = 16;
/// The minimum number of entries in a shard.
const MIN_SHARD_ENTRIES: usize = 64;

/// The statistics of a normalised statement in one database.
#[derive(Debug, Clone, PartialEq)]
pub struct SummaryEntry {
    pub digest: StatementDigest,
    pub normalized_query: String,
    /// The first statement of this form, without passwords.
    pub sample_query: String,
    pub db: String,
    pub stmt_type: &'static str,
    pub exec_count: u64,
    pub error_count: u64,
    pub last_error: String,
    pub rows_returned: u64,
    /// As counted by [`query::scan_budget::ScanBudget`].
    pub bytes_read: u64,
    /// Microseconds.
    pub sum_latency_us: u64,
    pub min_latency_us: u64,
    pub max_latency_us: u64,
    /// Seconds since 1970.
    pub first_seen: i64,
    pub last_seen: i64,
}

/// The result of one execution.
#[derive(Debug, Clone, Copy, Default)]
pub struct ExecutionOutcome<'a> {
    pub duration: Duration,
    pub rows: u64,
    pub bytes: u64,
    pub error: Option<&'a str>,
}

/// The digest of the statement and the digest of the database name.
type SummaryKey = (StatementDigest, StatementDigest);

/// All entries of the process.
#[derive(Debug)]
pub struct SummaryEntries {
    shards: Vec<Mutex<LruCache<SummaryKey, SummaryEntry>>>,
}

impl SummaryEntries {
    /// Creates a summary of at most `max_entries` entries.
    #[must_use]
    pub fn new(max_entries: usize) -> Self {
        let shard_count = (max_entries / MIN_SHARD_ENTRIES).clamp(1, MAX_SHARDS);
        let shard_capacity =
            NonZeroUsize::new(max_entries / shard_count).unwrap_or(NonZeroUsize::MIN);
        Self {
            shards: (0..shard_count)
                .map(|_| Mutex::new(LruCache::new(shard_capacity)))
                .collect(),
        }
    }

    /// Records an execution. For a new entry, `describe` returns the normalised text, the sample and the type.
    pub fn record(
        &self,
        digest: StatementDigest,
        database: &str,
        now: i64,
        outcome: ExecutionOutcome<'_>,
        describe: impl FnOnce() -> (String, String, &'static str),
    ) {
        let key = (digest, StatementDigest::from_text(database));
        let mut shard = self.shard(digest).lock();
        let entry = shard.get_or_insert_mut(key, || {
            let (text, sample, stmt_type) = describe();
            SummaryEntry {
                digest,
                normalized_query: truncate_text(text, MAX_TEXT_BYTES),
                sample_query: truncate_text(sample, MAX_TEXT_BYTES),
                db: truncate_text(database.to_string(), MAX_SHORT_TEXT_BYTES),
                stmt_type,
                exec_count: 0,
                error_count: 0,
                last_error: String::new(),
                rows_returned: 0,
                bytes_read: 0,
                sum_latency_us: 0,
                min_latency_us: u64::MAX,
                max_latency_us: 0,
                first_seen: now,
                last_seen: now,
            }
        });
        entry.add(now, outcome);
    }

    fn shard(&self, digest: StatementDigest) -> &Mutex<LruCache<SummaryKey, SummaryEntry>> {
        &self.shards[(digest.0 >> 32) as usize % self.shards.len()]
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().len()).sum()
    }

    /// The maximum number of entries.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.shards
            .iter()
            .map(|shard| shard.lock().cap().get())
            .sum()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Copies of all entries for which `predicate` returns true, in no particular order.
    pub fn collect(&self, predicate: impl Fn(&SummaryEntry) -> bool) -> Vec<SummaryEntry> {
        let mut matching = Vec::new();
        for shard in &self.shards {
            let shard = shard.lock();
            let entries = shard.iter().map(|(_, entry)| entry);
            matching.extend(entries.filter(|entry| predicate(entry)).cloned());
        }
        matching
    }

    /// Removes all entries.
    pub fn reset(&self) {
        for shard in &self.shards {
            shard.lock().clear();
        }
    }
}

impl SummaryEntry {
    fn add(&mut self, now: i64, outcome: ExecutionOutcome<'_>) {
        let latency_us = u64::try_from(outcome.duration.as_micros()).unwrap_or(u64::MAX);
        self.exec_count += 1;
        self.rows_returned = self.rows_returned.saturating_add(outcome.rows);
        self.bytes_read = self.bytes_read.saturating_add(outcome.bytes);
        self.sum_latency_us = self.sum_latency_us.saturating_add(latency_us);
        self.min_latency_us = self.min_latency_us.min(latency_us);
        self.max_latency_us = self.max_latency_us.max(latency_us);
        self.last_seen = now;
        if let Some(error) = outcome.error {
            self.error_count += 1;
            self.last_error =
                truncate_text(influxql::redact_passwords(error), MAX_SHORT_TEXT_BYTES);
        }
    }

    /// The average duration of an execution in microseconds.
    #[must_use]
    pub fn avg_latency_us(&self) -> u64 {
        self.sum_latency_us / self.exec_count.max(1)
    }
}

/// Truncates a text to at most `max_bytes` bytes at a character boundary, and frees spare capacity.
fn truncate_text(mut text: String, max_bytes: usize) -> String {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes - '…'.len_utf8()));
        text.push('…');
    }
    text.shrink_to_fit();
    text
}

#[cfg(test)]
mod tests {

    use super::*;

    fn record(entries: &SummaryEntries, text: &str, database: &str, outcome: ExecutionOutcome<'_>) {
        let describe = || (text.to_string(), text.to_string(), "select");
        entries.record(
            StatementDigest::from_text(text),
            database,
            7,
            outcome,
            describe,
        );
    }

    #[test]
    fn statements_with_the_same_digest_and_database_share_one_entry() {
        let entries = SummaryEntries::new(100);
        let outcome = |micros, error| ExecutionOutcome {
            duration: Duration::from_micros(micros),
            rows: 2,
            bytes: 10,
            error,
        };
        record(&entries, "a", "x", outcome(10, None));
        record(&entries, "a", "x", outcome(30, Some("WITH PASSWORD 'p'")));
        record(&entries, "a", "y", outcome(1, None));
        assert_eq!(entries.len(), 2);
        let entry = &entries.collect(|entry| entry.db == "x")[0];
        assert_eq!((entry.exec_count, entry.error_count), (2, 1));
        assert_eq!((entry.min_latency_us, entry.max_latency_us), (10, 30));
        assert_eq!((entry.avg_latency_us(), entry.sum_latency_us), (20, 40));
        assert_eq!((entry.rows_returned, entry.bytes_read), (4, 20));
        assert_eq!(entry.last_error, "WITH PASSWORD [REDACTED]");
        entries.reset();
        assert!(entries.is_empty());
    }

    #[test]
    fn entry_count_never_exceeds_capacity() {
        for capacity in [1, 10, 1000] {
            let entries = SummaryEntries::new(capacity);
            for number in 0..20_000 {
                record(
                    &entries,
                    &number.to_string(),
                    "",
                    ExecutionOutcome::default(),
                );
                assert!(number % 1000 != 0 || entries.len() <= capacity);
            }
            assert!(entries.len() <= capacity);
            assert!(
                entries.len() >= capacity / 2,
                "{} of {capacity}",
                entries.len()
            );
        }
    }

    #[test]
    fn least_recently_used_entry_is_evicted() {
        let entries = SummaryEntries::new(2);
        for text in ["a", "b", "a", "c"] {
            record(&entries, text, "", ExecutionOutcome::default());
        }
        let mut remaining: Vec<String> = entries
            .collect(|_| true)
            .into_iter()
            .map(|entry| entry.normalized_query)
            .collect();
        remaining.sort();
        assert_eq!(remaining, ["a", "c"]);
    }

    #[test]
    fn long_texts_are_truncated() {
        let entries = SummaryEntries::new(1);
        let long = "é".repeat(5000);
        let outcome = ExecutionOutcome {
            error: Some(&long),
            ..ExecutionOutcome::default()
        };
        record(&entries, &long, &long, outcome);
        let entry = &entries.collect(|_| true)[0];
        assert!(entry.normalized_query.len() <= MAX_TEXT_BYTES);
        assert!(entry.normalized_query.ends_with("é…"));
        assert!(
            entry.db.len() <= MAX_SHORT_TEXT_BYTES
                && entry.last_error.len() <= MAX_SHORT_TEXT_BYTES
        );
    }
}
