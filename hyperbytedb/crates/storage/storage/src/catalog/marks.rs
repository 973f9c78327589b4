//! The marks of this catalog's commits, by which copies recognize their node; see the crate `ownership`.
//!
//! Every commit stores a new mark, and forgets the previous one unless an export has it. Handing a mark out thus writes
//! nothing, and works on a full disk. An export may come back after any time, so its marks stay for good. The mirror
//! needs a new mark every few seconds, and shows which one it still has, so only its latest ones stay.
//!
//! Earlier releases ignore these records, so the catalog's format stays the same.

use std::time::SystemTime;

use ownership::Mark;
use rocksdb::WriteBatch;

use super::transaction::{encode, with_number};
use super::{
    Catalog, CatalogTransaction, EXPORT_MARK, LINEAGE, MIRROR_MARK, NEWEST_MARKS, PEER_RUNS, decode,
};
use crate::error::Result;
use crate::kv::KvStore;

/// The number of the mirror's marks that stay. A delayed request may put an earlier one back into the bucket.
const MAX_MIRROR_MARKS: usize = 4096;

/// The marks that have no record of their own yet.
pub(super) struct RecentMarks {
    /// That of the last commit; `None` until this release has made one.
    newest: Option<Mark>,
    /// The marks that a copy may have. The next commit stores them for good.
    handed_out: Vec<Mark>,
}

impl RecentMarks {
    pub fn load(kv: &KvStore) -> Result<Self> {
        // It is unknown whether the previous process has handed them out.
        let handed_out: Vec<Mark> = match kv.get(&[NEWEST_MARKS])? {
            Some(value) => decode("the newest marks", &value)?,
            None => Vec::new(),
        };
        Ok(Self {
            newest: handed_out.first().copied(),
            handed_out,
        })
    }

    /// Adds a new mark to a commit, and returns the state that applies once it has succeeded.
    pub fn add_to(&self, batch: &mut WriteBatch) -> Self {
        for mark in &self.handed_out {
            batch.put(mark_key(EXPORT_MARK, *mark), []);
        }

        // A commit that fails may still reach the disk, while the previous mark continues to be handed out.
        let mark = random_mark();
        let newest: Vec<Mark> = [mark].into_iter().chain(self.newest).collect();
        batch.put([NEWEST_MARKS], encode(&newest));
        Self {
            newest: Some(mark),
            handed_out: Vec::new(),
        }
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

fn mark_key(kind: u8, mark: Mark) -> Vec<u8> {
    with_number(vec![kind], mark.0)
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
        Ok(is_recent
            || self.kv.get(&mark_key(EXPORT_MARK, mark))?.is_some()
            || self.kv.get(&mark_key(MIRROR_MARK, mark))?.is_some())
    }

    /// Commits a new mark for the mirror, and forgets its oldest ones except `in_bucket`. Records `peer_runs` unless it
    /// is empty.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn commit_mirror_mark(&self, in_bucket: Option<Mark>, peer_runs: &[u64]) -> Result<Mark> {
        let mut stored: Vec<(u64, Vec<u8>)> = Vec::new();
        self.kv.scan_prefix(&[MIRROR_MARK], |key, value| {
            stored.push((decode("a mark of the mirror", value)?, key.to_vec()));
            Ok(())
        })?;
        stored.sort_unstable();

        let mut transaction = CatalogTransaction::default();
        let needed_key = in_bucket.map(|mark| mark_key(MIRROR_MARK, mark));
        for (_, key) in stored.iter().rev().skip(MAX_MIRROR_MARKS - 1) {
            if needed_key.as_ref() != Some(key) {
                transaction.batch.delete(key);
            }
        }

        let mark = random_mark();
        let number = stored.last().map_or(0, |(number, _)| number + 1);
        let batch = &mut transaction.batch;
        batch.put(mark_key(MIRROR_MARK, mark), encode(&number));
        if !peer_runs.is_empty() {
            batch.put([PEER_RUNS], encode(&peer_runs));
        }
        self.commit(transaction)?;
        Ok(mark)
    }

    /// The `peer_runs` of the last [`Catalog::commit_mirror_mark`] that had any.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub fn peer_runs(&self) -> Result<Vec<u64>> {
        let record = self.kv.get(&[PEER_RUNS])?;
        record.map_or(Ok(Vec::new()), |value| decode("the peers' runs", &value))
    }

    /// The id of the first catalog that the node had in this place. `None` before the first start of a new node.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn lineage(&self) -> Result<Option<u64>> {
        match self.kv.get(&[LINEAGE])? {
            Some(value) => decode("the lineage", &value).map(Some),
            None => Ok(self.identity()?.map(|identity| identity.db_id)),
        }
    }
}

impl CatalogTransaction {
    pub fn put_lineage(&mut self, lineage: Option<u64>) {
        if let Some(lineage) = lineage {
            self.batch.put([LINEAGE], encode(&lineage));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;
    use crate::faults::NoFaults;

    fn open(path: &Path) -> Catalog {
        Catalog::open(path, Arc::new(NoFaults)).unwrap()
    }

    fn commit(catalog: &Catalog) {
        catalog.commit(CatalogTransaction::default()).unwrap();
    }

    fn count_records(catalog: &Catalog, kind: u8) -> usize {
        let mut count = 0;
        let visit = |_: &[u8], _: &[u8]| {
            count += 1;
            Ok(())
        };
        catalog.kv.scan_prefix(&[kind], visit).unwrap();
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
        assert_eq!(count_records(&catalog, EXPORT_MARK), 1);
    }

    #[test]
    fn oldest_marks_of_the_mirror_are_forgotten_unless_the_bucket_has_them() {
        let directory = tempfile::tempdir().unwrap();
        let catalog = open(directory.path());
        let mut earlier = CatalogTransaction::default();
        for number in 0..MAX_MIRROR_MARKS as u64 {
            let key = mark_key(MIRROR_MARK, Mark(number));
            earlier.batch.put(key, encode(&number));
        }
        catalog.commit(earlier).unwrap();

        for _ in 0..3 {
            let mark = catalog.commit_mirror_mark(Some(Mark(0)), &[]).unwrap();
            assert!(catalog.knows_mark(mark).unwrap());
        }
        let known = [0, 1, 2, 3].map(|number| catalog.knows_mark(Mark(number)).unwrap());
        assert_eq!(known, [true, false, false, true]);
        assert_eq!(count_records(&catalog, MIRROR_MARK), MAX_MIRROR_MARKS + 1);
    }
}
