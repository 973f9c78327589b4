//! The engine's methods for schema changes and deletes.

use crate::catalog::applied::{ChangeRejection, LastApplied};
use crate::catalog::change::SchemaChange;
use crate::catalog::database::Policy;
use crate::catalog::organization::OrganizationChange;
use crate::catalog::part::CorrectionChange;
use crate::catalog::pin::DatabasePin;
use crate::catalog::record::{LastRun, MeasurementScope, SeriesPredicate, TableName};
use crate::catalog::run_gaps::RunGaps;
use crate::catalog::snapshot::SchemaSnapshot;
use crate::clock::Version;
use crate::ddl::apply::{RaftEntry, RaftEntryContent};
use crate::ddl::shortening::{describe_shortening, preview_shortening};
use crate::ddl::{self, ChangeContext};
use crate::engine::Engine;
use crate::error::Result;
use crate::quarantine;
use crate::series::budget::IndexBudget;
use points::TimeSpan;
use tokio::sync::watch;

/// The steps of an [`IndexBudget`] that the search for points may take before a shortening. It opens some dozen files.
const SHORTENING_SEARCH_STEPS: u64 = 100_000;

impl Engine {
    /// If a change lengthens a retention policy, returns a delete of the points that this node no longer keeps under
    /// the old duration. A node that was down meanwhile would otherwise keep them, and pass them back to its peers.
    ///
    /// The node that gets the statement chooses these points for all nodes. It spares those that a replication stream
    /// has yet to send, and deletes none if it does not enforce retention itself.
    #[must_use]
    pub fn delete_before_lengthening(&self, change: &SchemaChange) -> Option<SchemaChange> {
        let SchemaChange::AlterPolicy {
            database,
            name,
            policy: options,
        } = change
        else {
            return None;
        };
        let state = &self.state;
        let schema = state.schema.read();
        // The delete would also hide the points that a migration has yet to bring.
        if !state.config.retention.enabled || schema.open_migration().is_ok() {
            return None;
        }
        let mut altered = schema.database(database).ok()?.clone();
        drop(schema);

        let now_ns = self.now_ns();
        let old = altered.policy(Some(name)).ok()?.clone();
        altered.alter_policy(name, options, now_ns).ok()?;
        if altered.policy(Some(name)).ok()?.cutoff(now_ns) >= old.cutoff(now_ns) {
            return None;
        }

        // The change may correct a mistake. A waiver does not count, since this node's disk says nothing about its peers'.
        if state.expiry_holds.is_held(&old) {
            return None;
        }

        let mut cutoff_ns = state.retained_since(&old, state.expiry_time_ns(old.duration_ns)?);
        for table in state.tables() {
            let stored = &table.stored_name;
            if stored.database == altered.stored_name() && stored.policy == *name {
                cutoff_ns = cutoff_ns.min(state.shared_removal_cutoff(stored, &old)?);
            }
        }
        Some(SchemaChange::Delete {
            database: database.clone(),
            policy: Some(name.clone()),
            measurements: MeasurementScope::All,
            series: SeriesPredicate::All,
            min_time: i64::MIN,
            max_time: cutoff_ns.checked_sub(1)?,
        })
    }

    /// A warning if giving a policy this duration would hide stored points.
    #[must_use]
    pub fn shortening_warning(
        &self,
        database: &str,
        policy: &str,
        duration_ns: i64,
    ) -> Option<String> {
        let old = self.policy_losing_points(database, policy, duration_ns)?;
        Some(describe_shortening(
            &self.state,
            database,
            &old,
            duration_ns,
        ))
    }

    /// Like [`Self::shortening_warning`], for somebody who has yet to confirm the change.
    #[must_use]
    pub fn shortening_preview(
        &self,
        database: &str,
        policy: &str,
        duration_ns: i64,
    ) -> Option<String> {
        let old = self.policy_losing_points(database, policy, duration_ns)?;
        Some(preview_shortening(&self.state, &old, duration_ns))
    }

    /// The policy as it is now, if this duration would hide some of its points.
    fn policy_losing_points(
        &self,
        database: &str,
        policy: &str,
        duration_ns: i64,
    ) -> Option<Policy> {
        let (old, tables) = self.with_schema(|schema| {
            let old = schema.database(database).ok()?.policy(Some(policy)).ok()?;
            Some((old.clone(), schema.tables(Some(database))))
        })?;
        let new = Policy {
            duration_ns,
            ..old.clone()
        };

        let now_ns = self.now_ns();
        if new.cutoff(now_ns) <= old.cutoff(now_ns) {
            return None;
        }

        let hidden = TimeSpan::new(old.cutoff(now_ns), new.cutoff(now_ns) - 1);
        let budget = IndexBudget::new(Some(SHORTENING_SEARCH_STEPS));
        let hides_points = tables
            .iter()
            .map(|table| table.name())
            .filter(|name| name.policy == old.name)
            .any(|name| self.may_have_points(&name, hidden, &budget));
        hides_points.then_some(old)
    }

    /// Also returns true if files overlap `time` that cannot be read, or not within the budget.
    fn may_have_points(&self, table: &TableName, time: TimeSpan, budget: &IndexBudget) -> bool {
        match self.read_view(table, time) {
            Ok(None) => false,
            Ok(Some(view)) => view
                .series_with_points_within(&view.series(), budget)
                .map_or(true, |series| !series.is_empty() || budget.is_exhausted()),
            Err(_) => true,
        }
    }

    /// The last runs of the continuous queries.
    #[must_use]
    pub fn last_runs(&self) -> Vec<LastRun> {
        let schema = self.state.schema.read();
        let runs = schema
            .last_runs
            .iter()
            .map(|((database, name), time)| LastRun {
                database: database.clone(),
                name: name.clone(),
                at_ns: *time,
            });
        runs.collect()
    }

    /// Records the last runs of continuous queries, replacing earlier records and skipping dropped queries. The records
    /// survive a process crash, but may be lost in a power failure.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn record_last_runs(&self, runs: &[LastRun]) -> Result<()> {
        ddl::continuous_query::record_last_runs(&self.state, runs)
    }

    /// What [`Engine::record_run_gaps`] has recorded for a continuous query.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn run_gaps(&self, database: &str, query: &str) -> Result<RunGaps> {
        self.state.catalog.run_gaps(database, query)
    }

    /// Replaces the gaps of a continuous query. A later record of its last run is never durable without them.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn record_run_gaps(&self, database: &str, query: &str, gaps: &RunGaps) -> Result<()> {
        ddl::continuous_query::record_run_gaps(&self.state, database, query, gaps)
    }

    /// Applies a schema change.
    ///
    /// # Errors
    /// When the change contradicts the schema, a regular expression is invalid, or the catalog cannot be written.
    pub fn apply_change(&self, change: &SchemaChange) -> Result<()> {
        self.apply_change_pinned(change, &[])
    }

    /// Applies a schema change, provided that the pinned names still refer to the same databases.
    ///
    /// # Errors
    /// As [`Engine::apply_change`], and when a pin no longer holds.
    pub fn apply_change_pinned(&self, change: &SchemaChange, pins: &[DatabasePin]) -> Result<()> {
        let context = ChangeContext {
            pins,
            ..ChangeContext::default()
        };
        ddl::apply::perform(&self.state, &context, change)
    }

    /// Checks that a change could be applied now. This gives a typed error, whereas a cluster reports only its text.
    ///
    /// # Errors
    /// The reason why the change would be rejected.
    pub fn check_change(&self, change: &OrganizationChange) -> Result<()> {
        ddl::organization::check(&self.state, change)
    }

    /// Applies a schema change with a version that another node assigned. [`Engine::apply`] receives changes in version
    /// order; tests use this method to apply them in other orders.
    ///
    /// # Errors
    /// As [`Engine::apply_change`].
    pub fn apply_change_with_version(&self, change: &SchemaChange, version: Version) -> Result<()> {
        let context = ChangeContext {
            version: Some(version),
            ..ChangeContext::default()
        };
        ddl::apply::perform(&self.state, &context, change)
    }

    /// Applies an entry of the Raft log exactly once. Returns the reason if the change was rejected, which
    /// is the same on every node.
    ///
    /// # Errors
    /// When this node cannot apply the change now; the caller must retry the same entry.
    pub fn apply(&self, entry: &RaftEntry) -> Result<Option<ChangeRejection>> {
        let flush = RaftEntryContent::Change(SchemaChange::Correction(CorrectionChange::Flush));
        if entry.content == flush
            && let Err(error) = self.flush()
        {
            // The entry must not hold up all later ones, which may free the disk.
            tracing::warn!(%error, "cannot flush for a correction; the S3 mirror may lack moved points until the next flush");
        }

        let rejection = ddl::apply::apply(&self.state, entry)?;
        // A delete is how an operator accepts the loss of a file.
        quarantine::forget_obsolete_losses(&self.state)?;
        Ok(rejection)
    }

    /// The whole schema, for another node.
    #[must_use]
    pub fn schema_snapshot(&self) -> SchemaSnapshot {
        ddl::snapshot::export(&self.state)
    }

    /// Replaces this node's schema with that of another node. Points are kept if their database and policy are the same
    /// in both schemas.
    ///
    /// # Errors
    /// When the catalog cannot be written.
    pub fn install_schema(&self, snapshot: &SchemaSnapshot) -> Result<()> {
        ddl::snapshot::install(&self.state, snapshot)
    }

    /// The catalog's position in the Raft log.
    #[must_use]
    pub fn last_applied(&self) -> LastApplied {
        self.state.applied.last_applied()
    }

    /// Why the change of a recent request was rejected, if it was.
    #[must_use]
    pub fn rejection(&self, request_id: &str) -> Option<ChangeRejection> {
        self.state.applied.result(request_id)?.rejection
    }

    /// Subscribes to changes of the last applied Raft index.
    #[must_use]
    pub fn watch_applied(&self) -> watch::Receiver<u64> {
        self.state.applied.watch()
    }
}
