//! The engine's methods that begin a read.

use std::sync::Arc;
use std::time::Instant;

use points::TimeSpan;

use crate::catalog::database::Policy;
use crate::catalog::record::TableName;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::read::points::PointOrder;
use crate::read::snapshot::TableSnapshot;
use crate::read::view::ReadView;
use crate::table::Table;

impl Engine {
    /// A consistent view of a measurement in an inclusive time range, or `None` if the measurement does not exist.
    /// Expired points are excluded.
    ///
    /// # Errors
    /// When the policy does not exist, or the table has lost a file whose points are still being fetched.
    pub fn read_view(&self, name: &TableName, time_range: TimeSpan) -> Result<Option<ReadView>> {
        let Some((table, policy)) = self.find_readable(name)? else {
            return Ok(None);
        };

        let time = since(policy.cutoff(self.now_ns()), time_range);
        let data = self.state.data_files.clone();
        let summaries = self.state.summaries.clone();
        Ok(Some(ReadView::new(table, time, data, summaries)))
    }

    /// Returns the earliest time of a policy that a continuous query can read now, in nanoseconds since 1970.
    /// Continuous queries see all points that are still on disk, since an interval may begin with points that have just
    /// expired for other readers.
    #[must_use]
    pub fn retained_since(&self, policy: &Policy) -> i64 {
        let now_ns = self.state.clock.now_ns();
        policy.retained_since(now_ns, self.state.config.layout.partition_ns)
    }

    /// A snapshot of a measurement in an inclusive time range, or `None` if the measurement does not exist. Expired points are excluded.
    ///
    /// # Errors
    /// See [`Engine::read_view`].
    pub fn table_snapshot(
        &self,
        name: &TableName,
        time_range: TimeSpan,
    ) -> Result<Option<TableSnapshot>> {
        let found = self.find_readable(name)?;
        Ok(found.map(|(table, policy)| {
            self.take_snapshot(&table, since(policy.cutoff(self.now_ns()), time_range))
        }))
    }

    /// Like [`Engine::table_snapshot`], but includes expired points that are still on disk.
    ///
    /// # Errors
    /// See [`Engine::read_view`].
    pub fn table_snapshot_with_expired(
        &self,
        name: &TableName,
        time_range: TimeSpan,
    ) -> Result<Option<TableSnapshot>> {
        let found = self.find_readable(name)?;
        Ok(found.map(|(table, policy)| {
            let earliest = self.state.retained_since(&policy, self.now_ns());
            self.take_snapshot(&table, since(earliest, time_range))
        }))
    }

    /// A snapshot of an inclusive time range of a table that the caller has looked up. Expired points are excluded.
    ///
    /// # Errors
    /// When the table has been dropped since, or has lost a file whose points are still being fetched.
    pub fn snapshot_of(&self, table: &Arc<Table>, time_range: TimeSpan) -> Result<TableSnapshot> {
        let policy = self.state.policy_for(&table.stored_name);
        let policy = policy.ok_or_else(|| changed_error(table))?;
        self.check_complete(table)?;
        let snapshot = self.take_snapshot(table, since(policy.cutoff(self.now_ns()), time_range));

        // A table is marked as dropped before it loses its points, so this check must follow the snapshot.
        if table.is_dropped() && !table.read().removals.is_emptied() {
            return Err(changed_error(table));
        }
        Ok(snapshot)
    }

    /// Whole snapshots of several tables, in their order. A write is in all of them or in none, and so are all earlier
    /// writes. Each fails by itself, as [`Engine::snapshot_of`] does.
    #[must_use]
    pub fn snapshots_at_one_moment(&self, tables: &[&Arc<Table>]) -> Vec<Result<TableSnapshot>> {
        // Most statements read one table, and need not delay the writes to others.
        let _publishing = (tables.len() > 1).then(|| self.state.publishing.read());
        tables
            .iter()
            .map(|table| self.snapshot_of(table, TimeSpan::ALL))
            .collect()
    }

    /// As [`Engine::snapshot_of`], for a reader that has listed many tables at `listed_at`, and reads one after the other.
    /// `listed_policy` is the table's retention policy as it was then.
    ///
    /// # Errors
    /// Also when anything but a delete or expiry has taken points away since. A correction may have moved them to a table
    /// that the reader has read already, or has not listed.
    pub fn snapshot_of_listed(
        &self,
        table: &Arc<Table>,
        time_range: TimeSpan,
        listed_policy: &Policy,
        listed_at: Instant,
    ) -> Result<TableSnapshot> {
        let snapshot = self.snapshot_of(table, time_range)?;

        let now_ns = self.now_ns();
        let earliest = listed_policy.cutoff(now_ns).max(time_range.first);
        let policy = self.state.policy_for(&table.stored_name);
        let is_shortened = policy.is_some_and(|policy| policy.cutoff(now_ns) > earliest);
        let removals = snapshot.removals;
        if is_shortened
            || removals.is_altered_since(listed_at)
            || removals.is_corrected_since(listed_at)
        {
            return Err(changed_error(table));
        }
        Ok(snapshot)
    }

    /// Passes a table's points in an inclusive time range to `visit` until it returns false. The points are sorted by tags,
    /// then by time. Expired points are left out. Each batch takes a small part of `memory_bytes_max`.
    ///
    /// # Errors
    /// As [`Engine::snapshot_of`], and when a file is missing or corrupt.
    pub fn visit_points(
        &self,
        table: &Table,
        time_range: TimeSpan,
        memory_bytes_max: usize,
        visit: &mut dyn FnMut(points::Table) -> bool,
    ) -> Result<()> {
        let current = self
            .state
            .schema
            .read()
            .stored_table(&table.stored_name)
            .cloned();
        match current.filter(|current| std::ptr::eq(current.as_ref(), table)) {
            Some(table) => self.snapshot_of(&table, time_range)?.visit_points(
                None,
                PointOrder::BySeries,
                memory_bytes_max,
                visit,
            ),
            None if table.read().removals.is_emptied() => Ok(()),
            None => Err(changed_error(table)),
        }
    }

    fn find_readable(&self, name: &TableName) -> Result<Option<(Arc<Table>, Policy)>> {
        let (table, policy) = {
            let schema = self.state.schema.read();
            let policy = schema
                .database(&name.database)?
                .policy(Some(&name.policy))?
                .clone();
            (schema.table(name).cloned(), policy)
        };
        let Some(table) = table else {
            return Ok(None);
        };

        self.check_complete(&table)?;
        Ok(Some((table, policy)))
    }

    fn take_snapshot(&self, table: &Arc<Table>, time: TimeSpan) -> TableSnapshot {
        let data = self.state.data_files.clone();
        TableSnapshot::new(table, time, data, self.state.summaries.clone())
    }
}

/// The part of a range from `earliest` on.
fn since(earliest: i64, time_range: TimeSpan) -> TimeSpan {
    TimeSpan::new(time_range.first.max(earliest), time_range.last)
}

fn changed_error(table: &Table) -> StorageError {
    StorageError::ChangedDuringRead(table.name().measurement.clone())
}
