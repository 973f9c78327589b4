//! What the scheduler must know to repeat runs for late points: the times that clients have written, and the deletes.
//!
//! A write is *unsettled* until the scheduler has found that no run missed it, or has repeated those runs. The catalog
//! records a position of the WAL, and the times of the unsettled writes up to it. A start finds the later ones in the
//! WAL, so a write adds nothing to the disk. A flush records those that it takes out of the WAL.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use points::TimeSpan;
use points::calendar::DAY_NS;

use super::EngineState;
use crate::catalog::CatalogTransaction;
use crate::catalog::job_ledger::{JobId, JobLedger, JobLedgers};
use crate::catalog::past_deletes::{DeleteKind, PastDelete, PastDeletes};
use crate::catalog::record::{MeasurementScope, PolicyName, SeriesPredicate};
use crate::catalog::written_times::{UnsettledWrites, WrittenTimes};
use crate::error::Result;
use crate::table::Table;
use crate::table::schema::Schema;
use crate::table::tombstone::DatabaseTombstone;

/// While the scheduler settles nothing, the oldest of more than this many sets of taken writes are merged.
const MAX_TAKEN: usize = 32;
/// A delete in more measurements is recorded as one that may concern any, so that it does not fill the log.
const MAX_NAMED_MEASUREMENTS: usize = 16;
/// A delete from this time on has no lower bound. `/api/v2/delete` requires one, for which clients send 1970.
const EARLIEST_TIME_NS: i64 = 0;

#[derive(Default)]
pub(crate) struct SourceChanges {
    /// The tables whose [`Table::written`] is not empty.
    written_tables: Mutex<Vec<Weak<Table>>>,
    /// Taken before `written_tables` and [`Table::written`].
    ledger: Mutex<WriteLedger>,
    pub deletes: Mutex<PastDeletes>,
    /// `deletes` lacks those before this time.
    pub deletes_known_since_ns: AtomicI64,
    /// Changed only under the `positions` lock.
    pub ledgers: Mutex<JobLedgers>,
    /// While it is set, a write is recorded only by its bounds, which costs nothing for each row.
    pub has_no_jobs: AtomicBool,
}

/// The unsettled writes that have left their tables.
#[derive(Default)]
struct WriteLedger {
    /// Those that the scheduler has not taken yet.
    untaken: WrittenTimes,
    /// Those that it has taken but not examined, oldest first.
    taken: VecDeque<UnsettledWrites>,
    /// Those for which it has runs to repeat.
    late: WrittenTimes,
    /// The values that corrections have changed, until the scheduler takes them. They have no position in the WAL.
    corrected: WrittenTimes,
}

impl SourceChanges {
    /// Adds the rows of a client, which must be visible already, so that a run that learns of them also reads them.
    pub fn record_write(&self, table: &Arc<Table>, times: &[i64], bounds: TimeSpan) {
        let mut written = table.written.lock();
        let is_first = written.spans().is_empty();
        if self.has_no_jobs.load(Ordering::Relaxed) {
            written.add(bounds);
        } else {
            written.add_batch(times, bounds);
        }
        drop(written);

        if is_first {
            self.written_tables.lock().push(Arc::downgrade(table));
        }
    }

    /// Continues with the stored writes after a start.
    pub fn resume(&self, times: WrittenTimes) {
        self.ledger.lock().untaken = times;
    }

    /// Returns the writes since the last call, among them all up to `position`.
    pub fn take(&self, position: u64) -> WrittenTimes {
        let mut ledger = self.ledger.lock();
        self.collect(&mut ledger);
        let times = std::mem::take(&mut ledger.untaken);
        if !times.is_empty() {
            let times = times.clone();
            ledger.taken.push_back(UnsettledWrites { position, times });
        }

        if ledger.taken.len() > MAX_TAKEN
            && let Some(oldest) = ledger.taken.pop_front()
        {
            ledger.taken[0].times.merge(&oldest.times);
        }
        times
    }

    pub fn take_corrected(&self) -> WrittenTimes {
        std::mem::take(&mut self.ledger.lock().corrected)
    }

    /// Adds the corrected values that the scheduler has not taken yet.
    pub fn with_corrected(&self, mut times: WrittenTimes) -> WrittenTimes {
        times.merge(&self.ledger.lock().corrected);
        times
    }

    pub fn list_ledgers(&self) -> Vec<(JobId, JobLedger)> {
        let ledgers = self.ledgers.lock();
        ledgers
            .iter()
            .map(|(job, ledger)| (job.clone(), JobLedger::clone(ledger)))
            .collect()
    }

    /// Of the writes that were taken up to `position`, only `late` remain unsettled. Returns true if those have changed.
    pub fn settle(&self, position: u64, late: &WrittenTimes) -> bool {
        let mut ledger = self.ledger.lock();
        ledger.taken.retain(|taken| taken.position > position);
        std::mem::replace(&mut ledger.late, late.clone()) != *late
    }

    /// All unsettled writes. The caller must hold the `positions` lock, and pass the visible position.
    pub fn unsettled(&self, position: u64) -> UnsettledWrites {
        let mut ledger = self.ledger.lock();
        self.collect(&mut ledger);

        let mut times = ledger.late.clone();
        times.merge(&ledger.untaken);
        times.merge(&ledger.corrected);
        for taken in &ledger.taken {
            times.merge(&taken.times);
        }
        UnsettledWrites { position, times }
    }

    fn collect(&self, ledger: &mut WriteLedger) {
        let tables = std::mem::take(&mut *self.written_tables.lock());
        for table in tables.iter().filter_map(Weak::upgrade) {
            let written = std::mem::take(&mut *table.written.lock());
            let spans = written.spans().iter().copied();
            ledger.untaken.add(&table.name(), spans);
        }
    }
}

impl EngineState {
    /// Loads the records. Returns the position of the WAL after which the replay must record the writes.
    pub fn resume_source_changes(&self) -> Result<u64> {
        *self.source_changes.deletes.lock() = self.catalog.past_deletes()?;
        *self.source_changes.ledgers.lock() = self.catalog.job_ledgers()?;
        let unsettled = self.catalog.unsettled_writes()?;
        self.resume_delete_log(unsettled.is_some())?;
        let Some(stored) = unsettled else {
            return Ok(u64::MAX);
        };

        self.source_changes.resume(stored.times);
        Ok(stored.position)
    }

    /// A catalog that has unsettled writes but no start of its log has logged deletes since an unknown time, and its jobs
    /// have relied on that for the last day.
    fn resume_delete_log(&self, has_logged: bool) -> Result<()> {
        let stored_ns = self.catalog.deletes_known_since()?;
        let assumed_ns = self.clock.now_ns() - if has_logged { DAY_NS } else { 0 };
        let mut transaction = CatalogTransaction::default();
        self.begin_delete_log(&mut transaction, stored_ns.unwrap_or(assumed_ns));

        // A node with a full disk must still start. The next start then takes a later time, which is safe.
        if stored_ns.is_none()
            && let Err(error) = self.catalog.commit_without_sync(transaction)
        {
            tracing::warn!(%error, "cannot record since when this node knows its deletes");
        }
        Ok(())
    }

    fn begin_delete_log(&self, transaction: &mut CatalogTransaction, time_ns: i64) {
        let since_ns = &self.source_changes.deletes_known_since_ns;
        since_ns.store(time_ns, Ordering::Relaxed);
        transaction.put_deletes_known_since(time_ns);
    }

    /// Takes the ledgers of another node's schema. This node has skipped the changes that led to that schema, so its log
    /// of deletes begins anew.
    pub fn install_ledgers(
        &self,
        transaction: &mut CatalogTransaction,
        new: &[(JobId, JobLedger)],
    ) {
        self.begin_delete_log(transaction, self.clock.now_ns());

        let mut ledgers = self.source_changes.ledgers.lock();
        for job in std::mem::take(&mut *ledgers).keys() {
            transaction.remove_job_ledger(job);
        }
        for (job, ledger) in new {
            transaction.put_job_ledger(job, ledger);
            ledgers.insert(job.clone(), Arc::new(ledger.clone()));
        }
    }

    /// Adds the unsettled writes to the transaction of a flush. Call it under the `positions` lock.
    pub fn put_unsettled_writes(&self, transaction: &mut CatalogTransaction, visible: u64) {
        if self.schema.read().has_jobs() {
            transaction.put_unsettled_writes(&self.source_changes.unsettled(visible));
        } else {
            // A later job repeats no run for them, and a node without a scheduler would collect them for ever.
            self.source_changes.take(visible);
            self.source_changes
                .settle(visible, &WrittenTimes::default());
        }
    }

    /// Records the tombstones of one change in its transaction. `database` is a stored name. Call it under the
    /// `positions` lock. If the transaction fails, the only harm is that some runs are not repeated.
    pub fn record_deletes<'a>(
        &self,
        transaction: &mut CatalogTransaction,
        database: &str,
        tombstones: impl IntoIterator<Item = &'a DatabaseTombstone>,
    ) {
        let schema = self.schema.read();
        if !schema.has_jobs() {
            return;
        }

        let now_ns = self.clock.now_ns();
        let new_deletes: Vec<PastDelete> = tombstones
            .into_iter()
            .flat_map(|tombstone| describe_delete(&schema, database, tombstone, now_ns))
            .collect();
        drop(schema);
        self.log_deletes(transaction, new_deletes);
    }

    /// Records that a correction has changed values, which no job may replace if they are its results. Call it as
    /// [`Self::record_deletes`].
    pub fn record_corrected(&self, transaction: &mut CatalogTransaction, values: &WrittenTimes) {
        let at_ns = self.clock.now_ns();
        let schema = self.schema.read();
        let corrections = values.tables().filter_map(|(name, spans)| {
            let policy = PolicyName {
                database: &name.database,
                policy: &name.policy,
            };
            let stored = &schema.find_table(policy, &name.measurement)?.stored_name;
            Some(PastDelete {
                database: stored.database.clone(),
                policy: Some(stored.policy.clone()),
                measurement: Some(stored.measurement.clone()),
                times: spans.iter().copied().reduce(TimeSpan::hull)?,
                at_ns,
                kind: DeleteKind::Correction,
                series: None,
            })
        });
        let corrections = corrections.filter(|_| schema.has_jobs()).collect();
        drop(schema);
        self.log_deletes(transaction, corrections);
    }

    /// Has the jobs treat corrected values like late points. Call it under the `positions` lock.
    pub fn record_stale_sources(
        &self,
        transaction: &mut CatalogTransaction,
        values: &WrittenTimes,
        visible: u64,
    ) {
        if self.schema.read().has_jobs() {
            self.source_changes.ledger.lock().corrected.merge(values);
            self.put_unsettled_writes(transaction, visible);
        }
    }

    fn log_deletes(&self, transaction: &mut CatalogTransaction, new_deletes: Vec<PastDelete>) {
        if !new_deletes.is_empty() {
            let mut deletes = self.source_changes.deletes.lock();
            new_deletes.into_iter().for_each(|new| deletes.add(new));
            transaction.put_past_deletes(&deletes);
        }
    }
}

/// Returns nothing if the tombstone hides nothing that a finished run can have read.
fn describe_delete(
    schema: &Schema,
    database: &str,
    tombstone: &DatabaseTombstone,
    now_ns: i64,
) -> Vec<PastDelete> {
    let record = &tombstone.tombstone;
    // Clients that replace their forecasts delete the future all the time.
    if record.min_time >= now_ns {
        return Vec::new();
    }

    let mut measurements: BTreeSet<Option<String>> = match (&record.part, &record.measurements) {
        // A step of a correction has too many tombstones to search the tables for each.
        (Some(_), MeasurementScope::One(name)) => [Some(name.clone())].into(),
        _ => schema
            .affected_tables(database, tombstone)
            .iter()
            .map(|table| Some(table.stored_name.measurement.clone()))
            .collect(),
    };
    if measurements.len() > MAX_NAMED_MEASUREMENTS {
        measurements = [None].into();
    }

    let has_whole_series = record.min_time <= EARLIEST_TIME_NS
        && record.max_time >= now_ns
        && record.part.is_none()
        && record.measurements.fields().is_none()
        && record.series != SeriesPredicate::All;
    let describe = |measurement| PastDelete {
        database: database.to_string(),
        policy: record.policy.clone(),
        measurement,
        times: TimeSpan::new(record.min_time, record.max_time),
        at_ns: now_ns,
        kind: DeleteKind::Delete,
        series: has_whole_series.then(|| record.series.clone()),
    };
    measurements.into_iter().map(describe).collect()
}
