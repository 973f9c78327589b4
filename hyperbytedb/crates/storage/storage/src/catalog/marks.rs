//! The marks of this catalog's commits, by which copies recognize their node; see the crate `ownership`.
//!
//! Every commit stores a new mark, and forgets the previous one unless an export has it. Handing a mark out thus writes
//! nothing, and works on a full disk. An export may come back after any time, so its marks stay for good. The mirror
//! needs a new mark every few seconds, so its marks stay only for as long as a bucket may be put back to one of them.

use std::time::SystemTime;

use ownership::Mark;
use rocksdb::WriteBatch;

use super::kind::RecordKind;
use super::transaction::{encode, with_number};
use super::{Catalog, CatalogTransaction, decode};
use crate::error::Result;
use crate::ids::CatalogId;
use crate::kv::KvStore;

const HOUR_MS: u64 = 3_600_000;
/// How long the mirror's marks stay. A bucket that is restored from a snapshot has an earlier one.
const MIRROR_MARK_LIFETIME_MS: u64 = 30 * 24 * HOUR_MS;
/// A mark of the mirror is stored with its time. A value below this one is a serial number, as in older catalogs.
const MIN_MARK_TIME_MS: u64 = 1_000_000_000_000;

/// The marks that have no record of their own yet.
pub(super) struct RecentMarks {
    /// That of the last commit; `None` until a commit has stored one.
    newest: Option<Mark>,
    /// The marks that a copy may have. The next commit stores them for good.
    handed_out: Vec<Mark>,
    /// The hour since 1970 in which this process has last given the mirror a mark.
    mirror_hour: Option<u64>,
}

impl RecentMarks {
    pub fn load(kv: &KvStore) -> Result<Self> {
        // It is unknown whether the previous process has handed them out.
        let handed_out: Vec<Mark> = match kv.get(&RecordKind::NewestMarks.key())? {
            Some(value) => decode("the newest marks", &value)?,
            None => Vec::new(),
        };
        Ok(Self {
            newest: handed_out.first().copied(),
            handed_out,
            mirror_hour: None,
        })
    }

    /// Adds a new mark to a commit, and returns the state that applies once it has succeeded.
    pub fn add_to(&self, batch: &mut WriteBatch) -> Result<Self> {
        for mark in &self.handed_out {
            batch.put(mark_key(RecordKind::ExportMark, *mark), []);
        }

        // A commit that fails may still reach the disk, while the previous mark continues to be handed out.
        let mark = random_mark();
        let newest: Vec<Mark> = [mark].into_iter().chain(self.newest).collect();
        batch.put(RecordKind::NewestMarks.key(), encode(&newest)?);
        Ok(Self {
            newest: Some(mark),
            handed_out: Vec::new(),
            mirror_hour: self.mirror_hour,
        })
    }

    fn hand_out(&mut self) -> Option<Mark> {
        let mark = self.newest?;
        if !self.handed_out.contains(&mark) {
            self.handed_out.push(mark);
        }
        Some(mark)
    }
}

/// A generator in this process would repeat its numbers after a snapshot of the memory is resumed, and so may the kernel.
fn random_mark() -> Mark {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Mark(getrandom::u64().unwrap_or_default() ^ now.as_nanos() as u64)
}

fn mark_key(kind: RecordKind, mark: Mark) -> Vec<u8> {
    with_number(kind.key(), mark.0)
}

impl Catalog {
    /// Returns the mark of the last commit, which this catalog and its later states will always know.
    ///
    /// # Errors
    /// When there is none yet, and the catalog cannot be written.
    pub fn hand_out_mark(&self) -> Result<Mark> {
        loop {
            if let Some(mark) = self.marks.lock().hand_out() {
                return Ok(mark);
            }
            self.commit(CatalogTransaction::default())?;
        }
    }

    /// Returns true if this catalog has handed out a mark.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn knows_mark(&self, mark: Mark) -> Result<bool> {
        // A commit moves marks from the memory to the disk, so they are looked up in this order.
        let is_recent = self.marks.lock().handed_out.contains(&mark);
        let is_stored = |kind| {
            self.kv
                .get(&mark_key(kind, mark))
                .map(|record| record.is_some())
        };
        Ok(is_recent || is_stored(RecordKind::ExportMark)? || is_stored(RecordKind::MirrorMark)?)
    }

    /// Commits a new mark for the mirror. Records `peer_runs` unless it is empty.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn commit_mirror_mark(&self, now_ms: u64, peer_runs: &[u64]) -> Result<Mark> {
        let mark = random_mark();
        let mut transaction = CatalogTransaction::default();
        transaction.put(mark_key(RecordKind::MirrorMark, mark), &now_ms);
        if !peer_runs.is_empty() {
            transaction.put(RecordKind::PeerRuns.key(), &peer_runs);
        }
        self.commit(transaction)?;
        Ok(mark)
    }

    /// Forgets the mirror's expired marks except `in_bucket`. They are many, so it reads them only if an hour has begun
    /// since the previous call, and thus never during a start.
    ///
    /// # Errors
    /// When the catalog cannot be read or written.
    pub fn expire_mirror_marks(&self, now_ms: u64, in_bucket: Option<Mark>) -> Result<()> {
        let hour = now_ms / HOUR_MS;
        let previous_hour = self.marks.lock().mirror_hour.replace(hour);
        if previous_hour.is_none_or(|previous_hour| previous_hour == hour) {
            return Ok(());
        }

        let needed_key = in_bucket.map(|mark| mark_key(RecordKind::MirrorMark, mark));
        let mut transaction = CatalogTransaction::default();
        self.scan_kind(RecordKind::MirrorMark, |key, value| {
            let time_ms: u64 = decode("a mark of the mirror", value)?;
            let is_expired = now_ms.saturating_sub(time_ms) > MIRROR_MARK_LIFETIME_MS;
            if time_ms < MIN_MARK_TIME_MS {
                transaction.put(key, &now_ms);
            } else if is_expired && needed_key.as_deref() != Some(key) {
                transaction.batch.delete(key);
            }
            Ok(())
        })?;

        // If a crash loses these changes, the next hour makes them again.
        self.commit_without_sync(transaction)
    }

    /// The `peer_runs` of the last [`Catalog::commit_mirror_mark`] that had any.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn peer_runs(&self) -> Result<Vec<u64>> {
        let record = self.kv.get(&RecordKind::PeerRuns.key())?;
        record.map_or(Ok(Vec::new()), |value| decode("the peers' runs", &value))
    }

    /// The id of the first catalog that the node had in this place. `None` before the first start of a new node.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn lineage(&self) -> Result<Option<CatalogId>> {
        match self.kv.get(&RecordKind::Lineage.key())? {
            Some(value) => decode("the lineage", &value).map(Some),
            None => Ok(self.identity()?.map(|identity| identity.catalog_id)),
        }
    }
}

impl CatalogTransaction {
    pub fn put_lineage(&mut self, lineage: Option<CatalogId>) {
        if let Some(lineage) = lineage {
            self.put(RecordKind::Lineage.key(), &lineage);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;
    use crate::faults::NoFaults;

    const DAY_MS: u64 = 24 * HOUR_MS;
    const NOW_MS: u64 = 20_000 * DAY_MS;

    fn open(path: &Path) -> Catalog {
        Catalog::open(path, Arc::new(NoFaults)).unwrap()
    }

    fn commit(catalog: &Catalog) {
        catalog.commit(CatalogTransaction::default()).unwrap();
    }

    fn count_records(catalog: &Catalog, kind: RecordKind) -> usize {
        let mut count = 0;
        let visit = |_: &[u8], _: &[u8]| {
            count += 1;
            Ok(())
        };
        catalog.scan_kind(kind, visit).unwrap();
        count
    }

    #[test]
    fn mark_is_known_after_any_number_of_commits_and_restarts() {
        for commits_before_restart in 0..3 {
            let directory = tempfile::tempdir().unwrap();
            let catalog = open(directory.path());
            let mark = catalog.hand_out_mark().unwrap();
            (0..commits_before_restart).for_each(|_| commit(&catalog));
            drop(catalog);

            for _restart in 0..3 {
                let catalog = open(directory.path());
                assert!(catalog.knows_mark(mark).unwrap());
                commit(&catalog);
                assert!(catalog.knows_mark(mark).unwrap());
                assert!(!catalog.knows_mark(Mark(!mark.0)).unwrap());
            }
        }
    }

    #[test]
    fn commits_keep_only_the_marks_that_were_handed_out() {
        let directory = tempfile::tempdir().unwrap();
        let catalog = open(directory.path());
        let first = catalog.hand_out_mark().unwrap();
        assert_eq!(catalog.hand_out_mark().unwrap(), first);

        (0..10).for_each(|_| commit(&catalog));
        assert_ne!(catalog.hand_out_mark().unwrap(), first);
        assert_eq!(count_records(&catalog, RecordKind::ExportMark), 1);
    }

    #[test]
    fn marks_of_the_mirror_are_forgotten_after_thirty_days_unless_the_bucket_has_them() {
        let directory = tempfile::tempdir().unwrap();
        let catalog = open(directory.path());
        let marks: Vec<Mark> = (0..3)
            .map(|day| {
                catalog
                    .commit_mirror_mark(NOW_MS + day * DAY_MS, &[])
                    .unwrap()
            })
            .collect();
        let known_at = |now_ms| {
            catalog.expire_mirror_marks(now_ms, Some(marks[0])).unwrap();
            [0, 1, 2].map(|day| catalog.knows_mark(marks[day]).unwrap())
        };

        assert_eq!(known_at(NOW_MS + 2 * DAY_MS), [true; 3]);
        assert_eq!(known_at(NOW_MS + 31 * DAY_MS), [true; 3]);
        // The marks are not read again within the same hour.
        assert_eq!(known_at(NOW_MS + 31 * DAY_MS + 1), [true; 3]);
        assert_eq!(known_at(NOW_MS + 32 * DAY_MS), [true, false, true]);
    }

    #[test]
    fn numbered_marks_of_an_earlier_release_stay_for_thirty_days_however_many_they_are() {
        const MARKS: u64 = 10_000;
        let directory = tempfile::tempdir().unwrap();
        let catalog = open(directory.path());
        let mut earlier = CatalogTransaction::default();
        for number in 0..MARKS {
            earlier.put(mark_key(RecordKind::MirrorMark, Mark(number)), &number);
        }
        catalog.commit(earlier).unwrap();

        for (day, expected) in [(0, MARKS), (1, MARKS), (31, MARKS), (32, 0)] {
            catalog
                .expire_mirror_marks(NOW_MS + day * DAY_MS, None)
                .unwrap();
            assert_eq!(
                count_records(&catalog, RecordKind::MirrorMark) as u64,
                expected,
                "day {day}"
            );
        }
    }
}
