//! The state that the compaction threads share.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::catalog::record::TableName;
use crate::worker::Signal;

/// The time for which an unreadable file is excluded from compaction.
const DAMAGED: Duration = Duration::from_secs(3600);
/// The time for which a table is skipped after a failed compaction. It doubles with each failure, up to the second
/// value.
const PUT_OFF: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(3600));

/// The running, waiting and postponed compactions.
#[derive(Default)]
pub(crate) struct Compaction {
    pub signal: Signal,
    /// No compaction runs before the next start.
    halted: AtomicBool,
    busy: Mutex<Busy>,
    freed: Condvar,
    /// Files that could not be read, by path, with the time of the failure.
    damaged: Mutex<HashMap<String, Instant>>,
    /// Skipped tables, with the start and the length of the backoff.
    put_off: Mutex<HashMap<TableName, (Instant, Duration)>>,
    throttle: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Busy {
    /// Tables with a running compaction.
    tables: HashSet<TableName>,
}

/// The exclusive right to compact files of a table.
pub(crate) struct Claim<'a> {
    compaction: &'a Compaction,
    table: TableName,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.compaction.busy.lock().tables.remove(&self.table);
        self.compaction.freed.notify_all();
    }
}

impl Compaction {
    pub fn halt(&self) {
        self.halted.store(true, Ordering::Release);
    }

    pub fn is_halted(&self) -> bool {
        self.halted.load(Ordering::Acquire)
    }

    /// Waits until fewer than `merges_max` compactions run, and claims a table; `None` if it is already claimed.
    pub fn claim(&self, table: &TableName, merges_max: usize) -> Option<Claim<'_>> {
        let mut busy = self.busy.lock();
        while busy.tables.len() >= merges_max.max(1) {
            self.freed.wait(&mut busy);
        }
        busy.tables.insert(table.clone()).then(|| Claim {
            compaction: self,
            table: table.clone(),
        })
    }

    /// Waits until a table is free, and claims it.
    pub fn claim_soon(&self, table: &TableName, merges_max: usize) -> Claim<'_> {
        loop {
            if let Some(claim) = self.claim(table, merges_max) {
                return claim;
            }
            let mut busy = self.busy.lock();
            if busy.tables.contains(table) {
                self.freed.wait(&mut busy);
            }
        }
    }

    /// The number of running compactions.
    pub fn running(&self) -> usize {
        self.busy.lock().tables.len()
    }

    /// Excludes a file from compaction for a while.
    pub fn note_damaged(&self, path: &str, now: Instant) {
        self.damaged.lock().insert(path.to_owned(), now);
    }

    /// The files that are excluded from compaction.
    pub fn damaged(&self, now: Instant) -> HashSet<String> {
        let mut damaged = self.damaged.lock();
        damaged.retain(|_, since| now.saturating_duration_since(*since) < DAMAGED);
        damaged.keys().cloned().collect()
    }

    /// Skips a table for a while, longer after each consecutive failure.
    pub fn put_off(&self, table: &TableName, now: Instant) {
        let mut put_off = self.put_off.lock();
        let before = put_off.get(table).map(|(_, wait)| wait.saturating_mul(2));
        let wait = before.unwrap_or(PUT_OFF.0).min(PUT_OFF.1);
        put_off.insert(table.clone(), (now, wait));
    }

    /// Records that a compaction of a table succeeded.
    pub fn succeeded(&self, table: &TableName) {
        self.put_off.lock().remove(table);
    }

    pub fn is_put_off(&self, table: &TableName, now: Instant) -> bool {
        let put_off = self.put_off.lock();
        let put_off = put_off.get(table);
        put_off.is_some_and(|(since, wait)| now.saturating_duration_since(*since) < *wait)
    }

    /// The time after which more bytes may be read or written, if all compactions together are limited to
    /// `bytes_per_second`.
    pub fn spend(&self, bytes: u64, bytes_per_second: u64, now: Instant) -> Instant {
        if bytes_per_second == 0 {
            return now;
        }
        let time = Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        let mut free_at = self.throttle.lock();
        let next = free_at.map_or(now, |at| at.max(now)) + time;
        *free_at = Some(next);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(measurement: &str) -> TableName {
        TableName {
            database: "db".into(),
            policy: "p".into(),
            measurement: measurement.into(),
        }
    }

    #[test]
    fn a_table_has_one_merge_at_a_time() {
        let compaction = Compaction::default();
        let claim = compaction.claim(&table("m"), 2).unwrap();
        assert!(compaction.claim(&table("m"), 2).is_none());
        let other = compaction.claim(&table("n"), 2).unwrap();
        assert_eq!(compaction.running(), 2);
        std::thread::scope(|scope| {
            let waiting = scope.spawn(|| drop(compaction.claim_soon(&table("m"), 2)));
            drop((claim, other));
            waiting.join().unwrap();
        });
        assert_eq!(compaction.running(), 0);
    }

    #[test]
    fn a_table_is_put_off_for_longer_each_time() {
        let (compaction, start) = (Compaction::default(), Instant::now());
        let (m, minute) = (table("m"), Duration::from_secs(60));
        compaction.put_off(&m, start);
        assert!(compaction.is_put_off(&m, start + minute / 2));
        assert!(!compaction.is_put_off(&m, start + minute));
        compaction.put_off(&m, start);
        assert!(compaction.is_put_off(&m, start + minute));
        for _ in 0..20 {
            compaction.put_off(&m, start);
        }
        assert!(!compaction.is_put_off(&m, start + minute * 60));
        compaction.succeeded(&m);
        compaction.put_off(&m, start);
        assert!(!compaction.is_put_off(&m, start + minute));
    }

    #[test]
    fn bytes_are_spread_over_time() {
        let (compaction, start) = (Compaction::default(), Instant::now());
        let second = Duration::from_secs(1);
        assert_eq!(compaction.spend(1 << 30, 0, start), start);
        assert_eq!(compaction.spend(100, 100, start), start + second);
        assert_eq!(compaction.spend(100, 100, start), start + second * 2);
        assert_eq!(
            compaction.spend(50, 100, start + second * 9),
            start + second * 9 + second / 2
        );
    }

    #[test]
    fn a_damaged_file_is_tried_again_after_an_hour() {
        let (compaction, start) = (Compaction::default(), Instant::now());
        compaction.note_damaged("a", start);
        assert!(compaction.damaged(start).contains("a"));
        assert!(compaction.damaged(start + DAMAGED).is_empty());
    }
}
