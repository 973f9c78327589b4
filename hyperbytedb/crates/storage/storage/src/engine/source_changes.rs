//! What the scheduler asks about the sources of its jobs, and tells the engine of them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use points::TimeSpan;

use crate::catalog::CatalogTransaction;
use crate::catalog::database::Policy;
use crate::catalog::job_ledger::{JobId, JobLedger};
use crate::catalog::past_deletes::{DeleteKind, PastDelete};
use crate::catalog::record::{SeriesPredicate, TableName};
use crate::catalog::written_times::{UnsettledWrites, WrittenTimes};
use crate::ddl::roll_up::store_ledger;
use crate::engine::Engine;
use crate::error::Result;
use crate::series::budget::IndexBudget;
use crate::table::schema::Schema;

impl Engine {
    /// Returns a position of the WAL, and the times that clients have written since the last call, at least up to that
    /// position. Until they are settled, the first call after a restart returns them again.
    ///
    /// The writes of corrections, merges and migrations do not count, nor do the results of this node's jobs.
    #[must_use]
    pub fn take_writes(&self) -> (u64, WrittenTimes) {
        let changes = &self.state.source_changes;
        let has_jobs = self.with_schema(Schema::has_jobs);
        changes.has_no_jobs.store(!has_jobs, Ordering::Relaxed);

        let position = self.state.positions_sender.borrow().visible;
        (position, changes.take(position))
    }

    /// Returns the times of the values that corrections have changed since the last call. The caller must pass them to
    /// [`Engine::settle_writes`] as late writes, until it has dealt with them.
    #[must_use]
    pub fn take_corrected(&self) -> WrittenTimes {
        self.state.source_changes.take_corrected()
    }

    /// Settles the writes that were taken up to `position`, apart from `late`. That is stored if `late` has changed, or
    /// if `must_store` is set. A power failure may undo it, which only makes runs repeat.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn settle_writes(&self, position: u64, late: WrittenTimes, must_store: bool) -> Result<()> {
        let state = &self.state;
        if !state.source_changes.settle(position, &late) && !must_store {
            return Ok(());
        }

        let positions = state.positions.lock();
        let writes = if position < positions.flushed {
            // A start would not replay all later writes.
            state.source_changes.unsettled(positions.visible)
        } else {
            UnsettledWrites {
                position,
                times: state.source_changes.with_corrected(late),
            }
        };
        let mut transaction = CatalogTransaction::default();
        transaction.put_unsettled_writes(&writes);
        state.catalog.commit_without_sync(transaction)
    }

    /// The deletes since the node has had jobs, with current names. The creation of a policy counts as one, because
    /// it may have replaced a dropped policy.
    #[must_use]
    pub fn past_deletes(&self) -> Vec<PastDelete> {
        let stored = self.state.source_changes.deletes.lock().clone();
        self.with_schema(|schema| {
            let deletes = stored.as_slice().iter();
            let mut deletes: Vec<_> = deletes
                .filter_map(|delete| with_current_names(delete, schema))
                .collect();
            for database in schema.databases.values() {
                deletes.extend(database.policies.iter().map(|policy| PastDelete {
                    database: database.name.clone(),
                    policy: Some(policy.name.clone()),
                    measurement: None,
                    times: TimeSpan::ALL,
                    at_ns: policy.created.max(database.created).time_ns(),
                    kind: DeleteKind::NewPolicy,
                    series: None,
                }));
            }
            deletes
        })
    }

    /// Returns true if some of these series have points in `times`.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn has_points_of(
        &self,
        table: &TableName,
        series: &SeriesPredicate,
        times: TimeSpan,
    ) -> Result<bool> {
        let Some(view) = self.read_view(table, times)? else {
            return Ok(false);
        };
        view.check_indexed(view.time)?;

        let matching = view.matching_series(&series.filter()?, &IndexBudget::new(None));
        Ok(!view.series_with_points(&matching)?.is_empty())
    }

    /// The time from which [`Engine::past_deletes`] is complete.
    #[must_use]
    pub fn deletes_known_since_ns(&self) -> i64 {
        let since_ns = &self.state.source_changes.deletes_known_since_ns;
        since_ns.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn has_job(&self, job: &JobId) -> bool {
        self.with_schema(|schema| match job {
            JobId::Task(id) => schema.organization.tasks.contains_key(id),
            JobId::Query { name, created } => schema
                .databases
                .values()
                .flat_map(|database| &database.continuous_queries)
                .any(|query| query.created == *created && query.name == *name),
        })
    }

    /// Empty if the job has stored none.
    #[must_use]
    pub fn job_ledger(&self, job: &JobId) -> Arc<JobLedger> {
        let ledgers = self.state.source_changes.ledgers.lock();
        ledgers.get(job).cloned().unwrap_or_default()
    }

    /// Replaces a job's ledger on this node only. No later call of [`Engine::settle_writes`] is durable without it.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn store_job_ledger(&self, job: &JobId, ledger: &JobLedger) -> Result<()> {
        store_ledger(&self.state, job, ledger, |transaction| {
            self.state.catalog.commit_without_sync(transaction)
        })
    }

    /// Keeps the expired points of each policy from a time on, for at most [`crate::MAX_KEPT_FOR_RUNS_NS`]. Only
    /// jobs can read them. This replaces the previous call for the same kind of job, and lasts until the process ends.
    pub fn keep_for_first_runs(&self, kind: &'static str, needs: &[(Policy, i64)]) {
        self.state.retention.keep_for_first_runs(kind, needs);
    }

    /// Like [`Engine::retained_since`], but with the points that are kept for first runs. Those may be incomplete, if
    /// they had expired before a query needed them.
    #[must_use]
    pub fn kept_since(&self, policy: &Policy) -> i64 {
        self.state.kept_since(policy, self.now_ns())
    }
}

/// Returns `None` if the database is gone.
fn with_current_names(delete: &PastDelete, schema: &Schema) -> Option<PastDelete> {
    let database = schema.stored_database(&delete.database)?;
    let current_name = |stored: &String| {
        let mut tables = schema.stored_tables(&delete.database);
        let table = tables.find(|table| table.stored_name.measurement == *stored);
        table.map_or_else(|| stored.clone(), |table| table.name().measurement.clone())
    };
    Some(PastDelete {
        database: database.name.clone(),
        measurement: delete.measurement.as_ref().map(current_name),
        ..delete.clone()
    })
}
