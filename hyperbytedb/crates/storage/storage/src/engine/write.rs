//! The engine's methods for writes.

use std::collections::BTreeSet;
use std::sync::Arc;

use points::Batch;
use tokio::sync::oneshot;
use tracing::Instrument;

use crate::catalog::pin::DatabasePin;
use crate::clock::Version;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::wal::WriteOrigin;
use crate::write::admit::{Admission, admit};
use crate::write::backpressure::{Waiter, check_disks, wait_for_capacity};
use crate::write::group_commit::{CommitRequest, PendingEntry, WriteReport};
use crate::write::rejected_rows::RowNumbers;
use crate::write::target::{FloatFields, MigratedWrite, OldNamePolicy, ReservedWrite, WriteTarget};
use crate::write::validate::RejectedPoints;

/// A request to write points.
#[derive(Debug, Clone)]
pub struct WriteRequest {
    pub database: String,
    /// The default policy if absent or empty.
    pub policy: Option<String>,
    pub batch: Batch,
    pub origin: WriteOrigin,
    /// Whether the report contains the points that were stored.
    pub return_stored: bool,
    pub options: WriteOptions,
}

/// Options for writes that do not behave like an ordinary client write.
#[derive(Debug, Clone, Default)]
pub struct WriteOptions {
    /// The write fails unless the name still refers to this database.
    pub pin: Option<DatabasePin>,
    /// The write fails unless the policy is still the one that this version created.
    pub policy_created: Option<Version>,
    /// How writes to the old names of renamed measurements are handled.
    pub old_names: OldNamePolicy,
    /// Stores integers as floats in float fields, regardless of the configuration.
    pub widen_integers: bool,
    /// Set for the results of a continuous query, whose numbers take the type that their field has in their shard group.
    /// It names the fields that are totals of meters. These begin a shard group as floats, unless they are integers
    /// both here and in the field's nearest group.
    pub own_totals: Option<Arc<BTreeSet<String>>>,
    /// The fields whose signed integers are computed from unsigned ones. They are stored as unsigned if the field is so in
    /// their shard group, or in the nearest one while theirs has no values. A query reads only one of the two types, so
    /// a change of type would hide the earlier results.
    pub signed_results: Option<Arc<BTreeSet<String>>>,
    /// The fields that may get floats in other batches of the same write. They count as float fields already, so that
    /// whether an integer is widened does not depend on where a batch ends.
    pub expected_floats: Option<Arc<FloatFields>>,
    /// Stores points outside the policy's `PAST LIMIT` and `FUTURE LIMIT`.
    pub ignores_write_window: bool,
    /// Gives the points a lower version than any client write or delete on this node.
    pub migrated: Option<MigratedWrite>,
    /// Gives the points the version of a reservation, which also makes them durable.
    pub reserved: Option<ReservedWrite>,
    /// Makes the points durable before the write returns, regardless of the `sync` setting.
    pub force_sync: bool,
    /// Leaves the points out of [`Engine::take_writes`], because the scheduler knows what its jobs write. Their new
    /// series may exceed [`EngineConfig::series_bytes_max`](crate::EngineConfig::series_bytes_max).
    pub is_job_result: bool,
    /// Fills [`DropCause::rows`](crate::DropCause::rows) in the report.
    pub lists_rejected_rows: bool,
}

impl Engine {
    /// The current name of the database that receives writes addressed to `database`.
    ///
    /// # Errors
    /// When there is no such database.
    pub fn write_target(&self, database: &str) -> Result<String> {
        let schema = self.state.schema.read();
        Ok(schema.write_target(database, self.now_ns())?.name.clone())
    }

    /// Stores a batch. It is visible when this returns, and durable as configured by `sync`.
    ///
    /// # Errors
    /// When the database or policy does not exist, memory or a disk is full, or the WAL cannot be written. In these
    /// cases nothing is stored.
    pub async fn write(&self, request: WriteRequest) -> Result<WriteReport> {
        let is_reserved = request.options.reserved.is_some();
        if is_reserved {
            // The memtables would wait for a flush, and that for the end of the reservation.
            check_disks(&self.state)?;
        } else {
            wait_for_capacity(&self.state, Waiter::Write).await?;
        }
        if request.origin == WriteOrigin::Local {
            self.state.note_local_write()?;
        }
        // Migrated points must be durable before their shard is recorded as verified.
        let force_sync = request.options.force_sync
            || is_reserved
            || matches!(request.options.migrated, Some(MigratedWrite::Run(_)));
        let is_job_result = request.options.is_job_result;
        let (commit, stored) = match self.admit_request(request)? {
            Admission::Rejected(rejected) => {
                return Ok(WriteReport {
                    rejected,
                    ..WriteReport::default()
                });
            }
            Admission::Accepted {
                mut pending,
                rejected,
                stored,
            } => {
                for entry in &mut pending {
                    entry.is_job_result = is_job_result;
                }
                (self.commit(pending, rejected, force_sync), stored)
            }
        };
        Ok(WriteReport {
            stored,
            ..commit.await?
        })
    }

    /// Resolves the names of a request, and prepares the points that are accepted.
    fn admit_request(&self, request: WriteRequest) -> Result<Admission> {
        let WriteRequest {
            database,
            policy,
            mut batch,
            origin,
            return_stored,
            options,
        } = request;
        let policy = policy.as_deref();
        let mut target = match options.migrated {
            Some(write) => WriteTarget::for_migration(&self.state, &database, policy, write)?,
            None => WriteTarget::for_request(
                &self.state,
                &database,
                policy,
                origin,
                options.pin.as_ref(),
            )?,
        };
        if options
            .policy_created
            .is_some_and(|created| created != target.policy.created)
        {
            return Err(StorageError::DatabaseReplaced(database));
        }
        if let Some(reserved) = options.reserved {
            target.use_reserved_version(reserved)?;
        }
        target.widen_integers |= options.widen_integers;
        // A gap in a roll-up, an alert's state or a migration would go unnoticed, and no client would repeat the points.
        target.limits_series_memory = !options.is_job_result && target.earlier_version.is_none();
        target.own_totals = options.own_totals;
        target.signed_results = options.signed_results;
        target.expected_floats = options.expected_floats;
        if options.ignores_write_window {
            target.policy.past_limit_ns = 0;
            target.policy.future_limit_ns = 0;
        }

        let mut rejected = RejectedPoints::default();
        if options.lists_rejected_rows {
            rejected.numbers = RowNumbers::new(&batch);
        }
        // A migration's names are used as given, without forwarding.
        if origin != WriteOrigin::Imported && options.migrated.is_none() {
            target.resolve_old_names(&mut batch, options.old_names, &mut rejected);
        }
        admit(&self.state, &target, batch, rejected, origin, return_stored)
    }

    /// Appends entries and makes them visible, all or none.
    pub(super) async fn commit(
        &self,
        entries: Vec<PendingEntry>,
        rejected: RejectedPoints,
        force_sync: bool,
    ) -> Result<WriteReport> {
        let stopped_error = || StorageError::Stopped("it is shutting down".into());
        let (reply, response) = oneshot::channel();
        let commit = CommitRequest {
            entries,
            force_sync,
            rejected,
            reply,
        };
        let rows = commit.row_count();
        let bytes = commit.bytes();
        let span = tracing::debug_span!("commit", rows = rows as i64, bytes = bytes as i64);
        let commits = self.commits.as_ref().ok_or_else(stopped_error)?;
        // The queue is emptied once per fsync, so waiting here is the back-pressure.
        commits.send(commit).map_err(|_| stopped_error())?;
        let response = response.instrument(span).await;
        response.unwrap_or_else(|_| Err(stopped_error()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::change::{MeasurementRename, NameChange, SchemaChange};
    use crate::catalog::record::{MeasurementScope, SeriesPredicate, TableName};
    use crate::config::EngineConfig;
    use points::TimeSpan;
    use points::line_protocol::{DecodeOptions, decode};

    fn create_database(engine: &Engine) {
        let change = SchemaChange::CreateDatabase {
            name: "db".into(),
            policy: None,
        };
        engine.apply_change(&change).unwrap();
    }

    fn drop_database(engine: &Engine) {
        let change = SchemaChange::DropDatabase { name: "db".into() };
        engine.apply_change(&change).unwrap();
    }

    fn engine(directory: &tempfile::TempDir) -> Engine {
        let engine = Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
        create_database(&engine);
        engine
    }

    fn request(lines: &str) -> WriteRequest {
        WriteRequest {
            database: "db".into(),
            policy: None,
            batch: decode(lines.as_bytes(), &DecodeOptions::default()).batch,
            origin: WriteOrigin::Local,
            return_stored: false,
            options: Default::default(),
        }
    }

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().build().unwrap().block_on(future)
    }

    fn drop_series(engine: &Engine) {
        let delete = SchemaChange::Delete {
            database: "db".into(),
            policy: None,
            measurements: MeasurementScope::One("m".into()),
            series: SeriesPredicate::Equal("host".into(), "a".into()),
            min_time: i64::MIN,
            max_time: i64::MAX,
        };
        engine.apply_change(&delete).unwrap();
    }

    /// Writes a point of host a, and runs `interleaved` after preparing the write but before committing it. Returns the
    /// number of rows in live series that are visible afterwards.
    fn write_racing_with(engine: &Engine, interleaved: impl FnOnce()) -> Result<usize> {
        let WriteRequest { batch, origin, .. } = request("m,host=a v=2 2");
        let target = WriteTarget::for_request(&engine.state, "db", None, origin, None)?;
        let Admission::Accepted {
            pending, rejected, ..
        } = admit(
            &engine.state,
            &target,
            batch,
            RejectedPoints::default(),
            origin,
            false,
        )?
        else {
            panic!("the write was not admitted");
        };
        interleaved();
        block_on(engine.commit(pending, rejected, false))?;
        let name = TableName {
            database: "db".into(),
            policy: "autogen".into(),
            measurement: "m".into(),
        };
        let view = engine.read_view(&name, TimeSpan::ALL)?;
        let view = view.map(|view| view.for_series(view.series()));
        let rows = view.map_or(0, |view| {
            view.rows(&[0])
                .map(|rows| rows.map_or(0, |rows| rows.len()))
                .sum()
        });
        Ok(rows)
    }

    #[test]
    fn type_conflict_is_detected_when_a_write_races_with_a_rename() {
        let rename = |from: &str, to: &str| NameChange {
            from: from.into(),
            to: to.into(),
            ..NameChange::default()
        };
        for change in [
            SchemaChange::RenameDatabase(rename("db", "other")),
            SchemaChange::RenameMeasurement(MeasurementRename {
                database: "db".into(),
                name: rename("m", "n"),
                renames_seen: 0,
            }),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let engine = engine(&directory);
            block_on(engine.write(request("m v=1 1"))).unwrap();
            let target =
                WriteTarget::for_request(&engine.state, "db", None, WriteOrigin::Local, None);
            engine.apply_change(&change).unwrap();
            let admitted = admit(
                &engine.state,
                &target.unwrap(),
                request("m v=true 2").batch,
                RejectedPoints::default(),
                WriteOrigin::Local,
                false,
            );
            let Admission::Rejected(rejected) = admitted.unwrap() else {
                panic!("a value of another type was accepted after {change:?}");
            };
            assert!(rejected.reason.contains("field type conflict"));
        }
    }

    /// The entries of a write that is not committed yet; `None` if it is refused.
    fn admitted(engine: &Engine, lines: &str) -> Option<Vec<PendingEntry>> {
        match engine.admit_request(request(lines)).unwrap() {
            Admission::Accepted { pending, .. } => Some(pending),
            Admission::Rejected(_) => None,
        }
    }

    #[test]
    fn uncommitted_write_refuses_other_types_only_in_its_shard_group_and_until_it_fails() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        let first = admitted(&engine, "m v=1.5 1").unwrap();

        assert!(admitted(&engine, "m v=1i 2").is_none());
        assert!(admitted(&engine, "m v=1i 1600000000000000000").is_some());
        assert!(admitted(&engine, "n v=1i 2").is_some());

        let second = admitted(&engine, "m v=2.5 3").unwrap();
        drop(first);
        assert!(admitted(&engine, "m v=1i 2").is_none());
        drop(second);
        assert!(admitted(&engine, "m v=1i 2").is_some());
    }

    #[test]
    fn write_is_visible_when_its_series_is_deleted_concurrently() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        block_on(engine.write(request("m,host=a v=1 1\nm,host=b v=1 1"))).unwrap();
        let visible_rows = write_racing_with(&engine, || drop_series(&engine)).unwrap();
        assert_eq!(
            visible_rows, 2,
            "expected host b's row and the new row of host a"
        );
        let visible_rows = write_racing_with(&engine, || {
            drop_series(&engine);
            engine.flush().unwrap();
        });
        assert_eq!(visible_rows.unwrap(), 2);
    }

    #[test]
    fn write_during_a_drop_is_stored_once_or_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        let drop_measurement = || {
            let change = SchemaChange::DropMeasurement {
                database: "db".into(),
                name: "m".into(),
            };
            engine.apply_change(&change).unwrap();
        };
        assert_eq!(write_racing_with(&engine, drop_measurement).unwrap(), 1);
        let recreate = || {
            drop_database(&engine);
            create_database(&engine);
        };
        assert_eq!(write_racing_with(&engine, recreate).unwrap(), 1);
        let result = write_racing_with(&engine, || drop_database(&engine));
        assert!(matches!(result, Err(StorageError::DatabaseNotFound(_))));
    }

    #[test]
    fn write_to_dropped_database_leaves_no_table() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        drop_database(&engine);
        let name = TableName {
            database: "db".into(),
            policy: "autogen".into(),
            measurement: "m".into(),
        };
        assert!(engine.state.get_or_create_table(&name).is_dropped());
        create_database(&engine);
        assert!(engine.with_schema(|schema| schema.tables(Some("db")).is_empty()));
    }
}
