//! Anti-entropy: the digests of this node's data, the rows that it sends to other nodes, and the rows that it receives.

use std::collections::{BTreeMap, HashSet};
use std::sync::atomic::Ordering;

use bytes::Bytes;
use points::calendar::HOUR_NS;

use crate::anti_entropy::{
    Cell, Compared, DigestQuery, busy_hours, cells, series_digests, visit_points, visit_rows,
};
use crate::catalog::record::TableName;
use crate::catalog::{CatalogTransaction, Identity};
use crate::clock::Version;
use crate::digest::Digest;
use crate::engine::Engine;
use crate::engine::recovery::random_id;
use crate::error::{Result, StorageError};
use crate::quarantine;
use crate::state::EngineState;
use crate::table::Table;
use crate::wal::{Gap, LogPosition, decode_entry};
use crate::worker::apart;
use crate::write::admit::admit_rows;
use crate::write::pressure::wait_for_capacity;
use crate::write::validate::Rejected;

/// Hours after the cutoff that are not compared for measurements with limited retention, since nodes remove expired
/// points at different times.
const EXPIRING: i64 = 2;

/// A measurement for comparison with other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComparedTable {
    /// The stored name, by which nodes ask each other for digests and rows.
    pub name: TableName,
    /// The first hour that is compared; all earlier ones are about to expire.
    pub from_hour: i64,
    /// Hours with points that are in no file yet; `None` if there are very many.
    pub busy: Option<Vec<i64>>,
}

impl Engine {
    /// All measurements that have files, or points in memory.
    #[must_use]
    pub fn compared_tables(&self) -> Vec<ComparedTable> {
        let tables = self.state.tables();
        let with_points = tables.iter().filter(|table| {
            let inner = table.read();
            !inner.files.is_empty() || inner.unflushed_bytes() > 0
        });
        let compared = with_points.map(|table| ComparedTable {
            from_hour: from_hour(&self.state, &table.stored),
            busy: busy_hours(table),
            name: table.stored.clone(),
        });
        compared.collect()
    }

    /// The digests of a measurement by time range; ranges without values are left out. Reads files that
    /// are not in the cache yet, at low priority.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn digests(&self, name: &TableName, query: &DigestQuery) -> Result<Vec<Cell>> {
        self.compare(name, |compared| {
            cells(compared, &self.state.inventory.digests, query)
        })
    }

    /// The digests of each series in some hours (both ends included), by a hash of its tags.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn series_digests(
        &self,
        name: &TableName,
        hours: (i64, i64),
    ) -> Result<BTreeMap<u64, Digest>> {
        self.compare(name, |compared| series_digests(compared, hours))
    }

    /// Passes rows of some hours (both ends included) to `hand_on` until it returns false, in the form for
    /// [`Engine::merge_rows`] of another node. Selects the series with the given hashes, or all if there are none.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn visit_rows(
        &self,
        name: &TableName,
        hours: (i64, i64),
        series: &HashSet<u64>,
        hand_on: &mut (dyn FnMut(Bytes) -> bool + Send),
    ) -> Result<()> {
        self.compare(name, |compared| {
            visit_rows(compared, name, hours, series, hand_on)
        })
    }

    /// Passes the points of a measurement in files within a range of time (nanoseconds, both ends included) to
    /// `hand_on` until it returns false, sorted by tags, then by time. Expired points are left out.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn visit_points(
        &self,
        table: &Table,
        time: (i64, i64),
        hand_on: &mut dyn FnMut(points::Table) -> bool,
    ) -> Result<()> {
        let Some(policy) = self.state.policy_of(&table.stored) else {
            return Ok(());
        };
        let cutoff = policy.cutoff(self.state.clock.now_ns());
        let compared = Compared::new(table, &self.state);
        visit_points(
            &compared,
            &table.name(),
            (time.0.max(cutoff), time.1),
            hand_on,
        )
    }

    fn compare<T: Send + Default>(
        &self,
        name: &TableName,
        look: impl FnOnce(&Compared<'_>) -> Result<T> + Send,
    ) -> Result<T> {
        let table = self.state.schema.read().stored_table(name).cloned();
        let Some(table) = table else {
            return Ok(T::default());
        };
        let compared = Compared::new(&table, &self.state);
        match apart("compare", true, || look(&compared)) {
            Ok(Ok(looked)) => looked.or_else(|error| {
                if self.state.replication.feed.is_some() {
                    quarantine::put_aside_named(&self.state, &table, &error)?;
                }
                Err(error)
            }),
            Ok(Err(_panic)) => {
                let message = "anti-entropy panicked; see the server log";
                Err(StorageError::Stopped(message.into()))
            }
            Err(error) => {
                let message = format!("cannot start an anti-entropy thread: {error}");
                Err(StorageError::Stopped(message))
            }
        }
    }

    /// Stores rows of another node that this node may lack, with the versions that they have there. They are durable
    /// whatever `sync` says. Rows that were deleted or dropped meanwhile are left out. Returns the number of stored
    /// rows, including rows that existed before.
    ///
    /// # Errors
    /// When an entry is corrupt, memory or a disk is full, or the WAL cannot be written. Nothing is stored then.
    pub async fn merge_rows(&self, entries: Vec<Bytes>) -> Result<usize> {
        wait_for_capacity(&self.state).await?;
        let mut pending = Vec::with_capacity(entries.len());
        for bytes in entries {
            let entry = decode_entry(&bytes).map_err(|message| StorageError::DamagedEntry {
                node: 0,
                position: 0,
                message,
            })?;
            pending.extend(admit_rows(&self.state, bytes.to_vec(), entry));
        }
        if pending.is_empty() {
            return Ok(0);
        }
        let report = self.commit(pending, Rejected::default(), true).await?;
        Ok(report.rows)
    }

    /// The last entry of this node's own WAL, and a version above all existing ones and below all later ones.
    #[must_use]
    pub fn written(&self) -> (u64, Version) {
        let positions = self.state.positions.lock();
        (positions.visible, self.state.clock.next())
    }

    /// Closes the gaps of a WAL after the missing points have arrived in another way. A crash before the next flush
    /// opens them again.
    pub fn close_gaps(&self, log: LogPosition) {
        let _positions = self.state.positions.lock();
        self.state.replication.watermarks.lock().close_gaps(log);
    }

    /// Returns true if this node started empty in a cluster that had data, and is not complete yet. A node that only
    /// lacks parts of some WALs still has its earlier data.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.state.replication.syncing.load(Ordering::Relaxed)
    }

    /// Records durably whether this node has yet to finish its initial sync.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn set_syncing(&self, is_syncing: bool) -> Result<()> {
        let mut changes = CatalogTransaction::default();
        changes.syncing(is_syncing);
        // The cluster existed before this node joined it.
        changes.new_here(false);
        self.state.catalog.commit(changes)?;
        self.state
            .replication
            .syncing
            .store(is_syncing, Ordering::Relaxed);
        Ok(())
    }

    /// Gives this catalog and its WAL new ids, and schedules an initial sync. Needed after the disks were rolled back
    /// to an earlier state, when other nodes have entries of this WAL that it lacks.
    ///
    /// # Errors
    /// When the catalog or the WAL cannot be written; call it again then.
    pub fn renew(&self) -> Result<()> {
        let _positions = self.state.positions.lock();
        // This comes first: once the ids are new, nothing else shows that data is missing.
        self.set_syncing(true)?;
        let identity = Identity {
            db_id: random_id(),
            log_id: random_id(),
        };
        self.state.wal.set_id(identity.log_id)?;
        let mut changes = CatalogTransaction::default();
        changes.identity(&identity);
        self.state.catalog.commit(changes)?;
        *self.state.identity.write() = identity;
        if let Some(feed) = &self.state.replication.feed {
            // No other node has entries of a WAL with the new id.
            feed.acknowledged.store(0, Ordering::Release);
        }
        Ok(())
    }

    /// The highest version of any point of a measurement, or of a whole database; zero if there are no points.
    #[must_use]
    pub fn newest_version(&self, database: &str, measurement: Option<&str>) -> Version {
        let schema = self.state.schema.read();
        let tables = match measurement {
            Some(measurement) => schema.tables_of(database, measurement),
            None => schema.tables(Some(database)),
        };
        drop(schema);
        let newest = tables.iter().map(|table| table.read().max_version());
        newest.max().unwrap_or_default()
    }

    /// Milliseconds that the wall clock is ahead of cluster time, if the difference exceeds the bound.
    #[must_use]
    pub fn wrong_by_ms(&self) -> Option<i64> {
        self.state.clock.wrong_by_ms()
    }

    /// The entries of other nodes' WALs that are lost for good.
    #[must_use]
    pub fn gaps(&self) -> Vec<(LogPosition, Gap)> {
        let watermarks = self.watermarks();
        let gaps = watermarks.iter().flat_map(|held| {
            let at = |gap: &Gap| LogPosition {
                node: held.node,
                log: held.log,
                position: gap.through,
            };
            let gaps = held.watermark.gaps.iter();
            gaps.map(move |gap| (at(gap), *gap))
        });
        gaps.collect()
    }
}

/// The first hour of a measurement that is compared with other nodes.
fn from_hour(state: &EngineState, name: &TableName) -> i64 {
    let policy = state.policy_of(name);
    match policy.filter(|policy| policy.duration_ns > 0) {
        None => i64::MIN / HOUR_NS,
        Some(policy) => {
            let cutoff = policy.cutoff(state.clock.now_ns());
            cutoff.div_euclid(HOUR_NS) + EXPIRING
        }
    }
}
