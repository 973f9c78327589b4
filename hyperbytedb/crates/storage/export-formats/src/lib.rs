//! Exports points for other programs: as line protocol in the format of `influx -import`, and as Parquet.

mod days;
mod digest;
mod large_integers;
mod lines;
mod omitted;
mod parquet;
mod planned_points;

use std::sync::Arc;
use std::time::Instant;

use storage::{Database, Engine, StorageError, TableName, TableSnapshot, TimeSpan};

pub use days::{MeasurementColumns, PolicyLifetime, WarnedTime, expired_before, list_days};
pub use digest::{DigestGranularity, write_digests};
pub use export_protocol::*;
pub use large_integers::{is_read_as_float, keep_large_integers};
pub use lines::{create_statements, write_lines, write_point};
pub use parquet::{NO_POINTS, write_parquet};
pub use planned_points::write_points;

/// The number of bytes that are buffered before they are sent.
const CHUNK_BYTES: usize = 1 << 20;

/// The selection to export.
#[derive(Debug, Clone)]
pub struct ExportRequest {
    pub database: String,
    pub policy: Option<String>,
    pub measurement: Option<String>,
    /// The time range in nanoseconds since 1970, both ends inclusive.
    pub time: TimeSpan,
    /// Omits the statements that create the database.
    pub lines_only: bool,
}

impl ExportRequest {
    fn includes(&self, name: &TableName) -> bool {
        let matches_filter = |filter: &Option<String>, name: &str| {
            filter.as_deref().is_none_or(|selected| selected == name)
        };
        matches_filter(&self.policy, &name.policy)
            && matches_filter(&self.measurement, &name.measurement)
    }
}

/// A table, and the name that it had when the export started. A rename during the export does not change this name.
type ExportedTable = (Arc<TableName>, Arc<storage::Table>);

/// What an export has found when it began.
struct Listing {
    database: Database,
    /// Sorted by policy and measurement.
    tables: Vec<ExportedTable>,
    listed_at: Instant,
}

impl Listing {
    /// Takes the snapshot of a table when its turn has come. Those of all tables would keep replaced files for hours.
    fn snapshot(
        &self,
        engine: &Engine,
        table: &Arc<storage::Table>,
        time: TimeSpan,
    ) -> Result<TableSnapshot, StorageError> {
        let policy = self.database.policy(Some(table.policy()))?;
        engine.snapshot_of_listed(table, time, policy, self.listed_at)
    }
}

fn list_tables(engine: &Engine, request: &ExportRequest) -> Result<Listing, StorageError> {
    let listed_at = Instant::now();
    let (database, mut tables) = engine.with_schema(|schema| {
        let database = schema.database(&request.database)?.clone();
        let tables = schema.tables(Some(&request.database)).into_iter();
        let tables: Vec<ExportedTable> = tables.map(|table| (table.name(), table)).collect();
        Ok::<_, StorageError>((database, tables))
    })?;
    tables.retain(|(name, _)| request.includes(name));
    // The measurement was renamed. Return an error, since an empty response would make a scheduled export delete the
    // files that it has already exported.
    if tables.is_empty()
        && let Some(name) = &request.measurement
        && database.measurement_names.is_old_name(name)
    {
        return Err(StorageError::ConcurrentRename(name.clone()));
    }
    tables.sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok(Listing {
        database,
        tables,
        listed_at,
    })
}

/// Returns true if the selected measurement is probably misspelt: the database has measurements, but none has or had
/// this name. For an empty database, there is no way to tell.
#[must_use]
pub fn is_measurement_unknown(engine: &Engine, request: &ExportRequest) -> bool {
    let Some(name) = &request.measurement else {
        return false;
    };
    engine.with_schema(|schema| {
        let tables = schema.tables(Some(&request.database));
        let database = schema.database(&request.database);
        !tables.is_empty()
            && tables.iter().all(|table| table.name().measurement != *name)
            && database.is_ok_and(|database| !database.measurement_names.is_old_name(name))
    })
}
