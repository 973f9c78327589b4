//! The engine's methods for writes.

use points::Batch;
use tokio::sync::oneshot;
use tracing::Instrument;

use crate::catalog::pin::DatabasePin;
use crate::engine::Engine;
use crate::error::{Result, StorageError};
use crate::wal::Origin;
use crate::write::admit::{Admitted, admit};
use crate::write::group_commit::{Commit, Pending, WriteReport};
use crate::write::pressure::wait_for_capacity;
use crate::write::target::{MigratedWrite, OldNames, Target};
use crate::write::validate::Rejected;

/// A request to write points.
#[derive(Debug, Clone)]
pub struct WriteRequest {
    pub database: String,
    /// The default policy if absent or empty.
    pub policy: Option<String>,
    pub batch: Batch,
    pub origin: Origin,
    /// Whether the report contains the points that were stored.
    pub returns_stored: bool,
    pub options: WriteOptions,
}

/// How a write deviates from that of an ordinary client.
#[derive(Debug, Clone, Default)]
pub struct WriteOptions {
    /// The write fails if it would reach another database than this one.
    pub pin: Option<DatabasePin>,
    /// Applies to the names of measurements.
    pub old_names: OldNames,
    /// Stores integers as floats in fields that have floats, whatever the configuration says.
    pub widens_integers: bool,
    /// Stores the points below everything that clients write or delete here.
    pub migrated: Option<MigratedWrite>,
}

impl Engine {
    /// The current name of the database that takes the writes to a name.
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
    /// When the database or policy does not exist, memory or a disk is full, or the WAL cannot be written. Nothing is
    /// stored then.
    pub async fn write(&self, request: WriteRequest) -> Result<WriteReport> {
        wait_for_capacity(&self.state).await?;
        let WriteRequest {
            database,
            policy,
            mut batch,
            origin,
            returns_stored,
            options,
        } = request;
        let names = (database.as_str(), policy.as_deref());
        let mut target = match options.migrated {
            Some(write) => Target::for_migration(&self.state, names, write)?,
            None => Target::of_request(&self.state, names, origin, options.pin.as_ref())?,
        };
        target.widens_integers |= options.widens_integers;
        let rejected = match origin {
            // A migration's names are used as given, without forwarding.
            Origin::Imported => Rejected::default(),
            _ if options.migrated.is_some() => Rejected::default(),
            _ => target.resolve_old_names(&mut batch, options.old_names, self.now_ns()),
        };
        let batch = (batch, rejected);
        match admit(&self.state, &target, batch, origin, returns_stored)? {
            Admitted::Nothing(dropped) => Ok(WriteReport {
                dropped,
                ..WriteReport::default()
            }),
            Admitted::Rows {
                pending,
                rejected,
                stored,
            } => {
                // The record that a shard is verified must not outlive its points.
                let is_synced = matches!(options.migrated, Some(MigratedWrite::Run(_)));
                let report = self.commit(pending, rejected, is_synced).await?;
                Ok(WriteReport { stored, ..report })
            }
        }
    }

    /// Appends entries and makes them visible, all or none.
    pub(super) async fn commit(
        &self,
        entries: Vec<Pending>,
        dropped: Rejected,
        synced: bool,
    ) -> Result<WriteReport> {
        let stopped = || StorageError::Stopped("it is shutting down".into());
        let (reply, answer) = oneshot::channel();
        let commit = Commit {
            entries,
            synced,
            dropped,
            reply,
        };
        let (rows, bytes) = (commit.row_count(), commit.bytes());
        let waiting = tracing::debug_span!("commit", rows = rows as i64, bytes = bytes as i64);
        let commits = self.commits.as_ref().ok_or_else(stopped)?;
        // The queue is emptied once per fsync, so waiting here is the back-pressure.
        commits.send(commit).map_err(|_| stopped())?;
        let answer = answer.instrument(waiting).await;
        answer.unwrap_or_else(|_| Err(stopped()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::change::{Change, MeasurementRename, NameChange};
    use crate::catalog::record::{MeasurementScope, SeriesPredicate, TableName};
    use crate::config::EngineConfig;
    use points::line_protocol::{DecodeOptions, decode};

    const ALWAYS: (i64, i64) = (i64::MIN, i64::MAX);

    fn create_database(engine: &Engine) {
        let change = Change::CreateDatabase {
            name: "db".into(),
            policy: None,
        };
        engine.change(&change).unwrap();
    }

    fn drop_database(engine: &Engine) {
        let change = Change::DropDatabase { name: "db".into() };
        engine.change(&change).unwrap();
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
            origin: Origin::Local,
            returns_stored: false,
            options: Default::default(),
        }
    }

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_time().build().unwrap().block_on(future)
    }

    fn drop_series(engine: &Engine) {
        let delete = Change::Delete {
            database: "db".into(),
            policy: None,
            measurements: MeasurementScope::One("m".into()),
            series: SeriesPredicate::Equal("host".into(), "a".into()),
            min_time: ALWAYS.0,
            max_time: ALWAYS.1,
        };
        engine.change(&delete).unwrap();
    }

    /// Writes a point of host a, running `meanwhile` between its preparation and its commit. Returns how many rows of
    /// live series are visible then.
    fn write_around(engine: &Engine, meanwhile: impl FnOnce()) -> Result<usize> {
        let WriteRequest { batch, origin, .. } = request("m,host=a v=2 2");
        let target = Target::of_request(&engine.state, ("db", None), origin, None)?;
        let batch = (batch, Rejected::default());
        let Admitted::Rows {
            pending, rejected, ..
        } = admit(&engine.state, &target, batch, origin, false)?
        else {
            panic!("nothing is to be stored");
        };
        meanwhile();
        block_on(engine.commit(pending, rejected, false))?;
        let name = TableName {
            database: "db".into(),
            policy: "autogen".into(),
            measurement: "m".into(),
        };
        let view = engine.read_view(&name, ALWAYS)?;
        let view = view.map(|view| view.of(view.series()));
        let rows = view.map_or(0, |view| {
            view.rows(&[0])
                .map(|rows| rows.map_or(0, |rows| rows.len()))
                .sum()
        });
        Ok(rows)
    }

    #[test]
    fn write_that_races_a_rename_is_checked_against_the_renamed_table() {
        let rename = |from: &str, to: &str| NameChange {
            from: from.into(),
            to: to.into(),
            ..NameChange::default()
        };
        for change in [
            Change::RenameDatabase(rename("db", "other")),
            Change::RenameMeasurement(MeasurementRename {
                database: "db".into(),
                name: rename("m", "n"),
                renames_seen: 0,
            }),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let engine = engine(&directory);
            block_on(engine.write(request("m v=1 1"))).unwrap();
            let target = Target::of_request(&engine.state, ("db", None), Origin::Local, None);
            engine.change(&change).unwrap();
            let batch = (request("m v=true 2").batch, Rejected::default());
            let admitted = admit(&engine.state, &target.unwrap(), batch, Origin::Local, false);
            let Admitted::Nothing(rejected) = admitted.unwrap() else {
                panic!("a value of another type was accepted after {change:?}");
            };
            assert!(rejected.reason.contains("field type conflict"));
        }
    }

    #[test]
    fn a_write_that_races_a_delete_of_its_series_is_seen() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        block_on(engine.write(request("m,host=a v=1 1\nm,host=b v=1 1"))).unwrap();
        let seen = write_around(&engine, || drop_series(&engine)).unwrap();
        assert_eq!(seen, 2, "of host b and the new one of host a");
        let seen = write_around(&engine, || {
            drop_series(&engine);
            engine.flush().unwrap();
        });
        assert_eq!(seen.unwrap(), 2);
    }

    #[test]
    fn a_write_that_races_a_drop_of_its_measurement_or_database_is_stored_once_or_refused() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        let drop_measurement = || {
            let change = Change::DropMeasurement {
                database: "db".into(),
                name: "m".into(),
            };
            engine.change(&change).unwrap();
        };
        assert_eq!(write_around(&engine, drop_measurement).unwrap(), 1);
        let recreate = || {
            drop_database(&engine);
            create_database(&engine);
        };
        assert_eq!(write_around(&engine, recreate).unwrap(), 1);
        let refused = write_around(&engine, || drop_database(&engine));
        assert!(matches!(refused, Err(StorageError::DatabaseNotFound(_))));
    }

    #[test]
    fn a_write_to_a_database_that_is_dropped_meanwhile_leaves_no_measurement_behind() {
        let directory = tempfile::tempdir().unwrap();
        let engine = engine(&directory);
        drop_database(&engine);
        let name = TableName {
            database: "db".into(),
            policy: "autogen".into(),
            measurement: "m".into(),
        };
        assert!(engine.state.table_or_new(&name).is_dropped());
        create_database(&engine);
        assert!(engine.with_schema(|schema| schema.tables(Some("db")).is_empty()));
    }
}
