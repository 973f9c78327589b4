//! Supplies this node's measurements to an export. Rows come from the same scan as in SQL, and only add the large integers
//! that SQL reads as floats.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arrow_array::RecordBatch;
use auth::Identity;
use bytes::Bytes;
use export_formats::{
    ColumnSource, ColumnType, ExportColumn, is_read_as_float, keep_large_integers,
};
use iceberg::{
    DatabaseInfo, DayHeader, DaySink, DayStreamEncoder, IcebergError, MeasurementInfo, NodeListing,
    PolicyInfo, Source, TableListing, TableName,
};
use ownership::Mark;
use points::calendar::DAY_NS;
use query::context::QueryContext;
use query::error::QueryError;
use query::read::{PointSelection, TableColumn, TableRange, scan_table};
use replication::Duty;
use sql::{SqlColumn, columns_of_all_types};
use storage::{Database, Engine, ReadView, Schema, StorageError, Table, TimeSpan};
use twox_hash::XxHash3_64;

type Result<T> = std::result::Result<T, IcebergError>;

/// The number of attempts to take a view while the columns are changing.
const VIEW_ATTEMPTS: usize = 8;
/// The number of bytes of a stream that are buffered before they are sent.
const CHUNK_BYTES: usize = 256 << 10;

/// A node as the source of an export.
pub struct NodeSource {
    engine: Arc<Engine>,
    cancelled: Arc<AtomicBool>,
    memory_bytes_max: usize,
}

/// The points of one day at one moment.
struct DayView {
    view: ReadView,
    columns: Vec<SqlColumn>,
    fingerprint: Option<u64>,
}

impl NodeSource {
    /// Setting `cancelled` ends the export with [`IcebergError::Cancelled`].
    #[must_use]
    pub fn new(engine: Arc<Engine>, cancelled: Arc<AtomicBool>) -> Self {
        Self {
            engine,
            cancelled,
            memory_bytes_max: usize::MAX,
        }
    }

    /// Makes scans read batches that suit the memory limit of a query.
    #[must_use]
    pub fn with_memory_limit(self, memory_bytes_max: usize) -> Self {
        Self {
            memory_bytes_max,
            ..self
        }
    }

    fn check_ready(&self) -> Result<()> {
        if self.cancelled.load(Ordering::Relaxed) {
            return Err(IcebergError::Cancelled);
        }
        // The points that the node still lacks would be removed from the tables.
        let readable = replication::check_duty(&self.engine, Duty::ReadPoints);
        readable.map_err(|error| IcebergError::NodeUnavailable(error.into()))?;
        let complete = self.engine.check_nothing_missing();
        complete.map_err(|error| IcebergError::NodeUnavailable(error.into()))
    }

    /// The fingerprints of the days in a time range, by day since 1970.
    fn fingerprints(&self, name: &storage::TableName, time: TimeSpan) -> BTreeMap<i64, u64> {
        // File ids mean nothing on another node.
        let seed = self.engine.identity().catalog_id.0;
        let days = self.engine.day_fingerprints(name, time).into_iter();
        days.map(|day| {
            let hash = XxHash3_64::oneshot_with_seed(seed, day.fingerprint.as_bytes());
            (day.start.div_euclid(DAY_NS), hash)
        })
        .collect()
    }

    fn view_day(&self, name: &storage::TableName, table: &Arc<Table>, day: i64) -> Result<DayView> {
        let time = day_span(day);
        let fingerprint = || self.fingerprints(name, time).remove(&day);
        for _ in 0..VIEW_ATTEMPTS {
            let fingerprint_before = fingerprint();
            let columns_before = columns_of_all_types(&self.engine, table);
            let view = self.engine.read_view(name, time).map_err(node_error)?;
            let Some(view) = view.filter(|view| Arc::ptr_eq(&view.table, table)) else {
                break;
            };
            let columns = columns_of_all_types(&self.engine, table);
            if columns_before.iter().all(|column| columns.contains(column)) {
                let is_covered = view.runs.is_empty() && fingerprint() == fingerprint_before;
                return Ok(DayView {
                    fingerprint: if is_covered { fingerprint_before } else { None },
                    columns,
                    view,
                });
            }
        }
        Err(IcebergError::MeasurementChanged)
    }

    fn scan_context(&self) -> QueryContext {
        QueryContext {
            access: Arc::new(Identity::Server),
            database: String::new(),
            policy: None,
            now_ns: self.engine.now_ns(),
            deadline: None,
            max_memory_bytes: self.memory_bytes_max,
            max_buckets: 0,
            cancelled: self.cancelled.clone(),
            scan_budget: Arc::default(),
        }
    }
}

impl Source for NodeSource {
    fn list(&mut self) -> Result<NodeListing> {
        self.check_ready()?;
        let flushed = self.engine.flush();
        flushed.map_err(|error| IcebergError::NodeUnavailable(error.into()))?;
        self.engine.await_deletes();
        Ok(self.engine.with_schema(|schema| {
            let names = schema.tables(None).into_iter().map(|table| table.name());
            let tables = names.map(|name| TableName {
                database: name.database.clone(),
                policy: name.policy.clone(),
                measurement: name.measurement.clone(),
            });
            NodeListing {
                tables: tables.collect(),
                databases: schema.databases.values().map(database_info).collect(),
            }
        }))
    }

    fn describe(
        &mut self,
        name: &TableName,
        created: Option<u64>,
        mark: Option<Mark>,
    ) -> Result<TableListing> {
        self.check_ready()?;
        let name = storage_name(name);
        let before = self.engine.with_schema(|schema| find_table(schema, &name));
        let measurement = before.map(|(table, identity)| MeasurementInfo {
            identity,
            days: self.fingerprints(&name, TimeSpan::ALL),
            columns: export_columns(&columns_of_all_types(&self.engine, &table)),
        });
        let (after, databases) = self.engine.with_schema(|schema| {
            let databases = schema.databases.values().filter(|database| {
                database.name == name.database || Some(database.created.0) == created
            });
            let databases = databases.map(database_info).collect();
            (find_table(schema, &name), databases)
        });
        if after.map(|(_, identity)| identity) != measurement.as_ref().map(|info| info.identity) {
            return Err(IcebergError::MeasurementChanged);
        }
        let warned_times = self.engine.warned_times(&name).into_iter();
        let days = |time: TimeSpan| (time.first.div_euclid(DAY_NS), time.last.div_euclid(DAY_NS));

        // The clock may jump, or be corrected, between any two readings.
        let was_clock_trusted = self.engine.is_clock_trusted();
        let now_ns = self.engine.now_ns();
        let is_clock_trusted = was_clock_trusted && self.engine.is_clock_trusted();

        Ok(TableListing {
            warned_days: warned_times.map(days).collect(),
            origin: self.engine.origin(),
            history: self.engine.history(mark).map_err(node_error)?,
            measurement,
            databases,
            now_ns,
            is_clock_trusted,
        })
    }

    fn scan(&mut self, name: &TableName, day: i64, sink: &mut dyn DaySink) -> Result<()> {
        self.check_ready()?;
        let name = storage_name(name);
        let table = self.engine.with_schema(|schema| find_table(schema, &name));
        let (table, identity) = table.ok_or(IcebergError::MeasurementChanged)?;

        let day_view = self.view_day(&name, &table, day)?;
        let first_ns = Some(day_view.view.time.first).filter(|ns| *ns > day_span(day).first);
        sink.begin(DayHeader {
            identity,
            columns: export_columns(&day_view.columns),
            fingerprint: day_view.fingerprint,
            expired_before_ns: first_ns.unwrap_or(i64::MIN),
        })?;

        let columns = day_view.columns.into_iter();
        let columns: Vec<TableColumn> = columns.map(|column| column.source).collect();
        let are_read_as_floats = are_read_as_floats(&columns);
        let ranges = [TableRange {
            time: day_span(day),
            series: None,
        }];

        let context = self.scan_context();
        let mut written = Ok(());
        let scanned =
            scan_table(
                &day_view.view,
                &columns,
                &ranges,
                PointSelection::ALL,
                &context,
                |arrays| {
                    let arrays = arrays.into_iter().zip(&are_read_as_floats).map(
                        |(array, is_read_as_float)| {
                            if *is_read_as_float {
                                keep_large_integers(&array)
                            } else {
                                array
                            }
                        },
                    );
                    let arrays = (0..).zip(arrays);
                    let arrays = arrays.map(|(index, array)| (format!("{index}"), array, true));
                    written = RecordBatch::try_from_iter_with_nullable(arrays)
                        .map_err(IcebergError::from)
                        .and_then(|batch| sink.write(&batch));
                    written.is_ok()
                },
            );

        match scanned {
            Ok(()) => written,
            Err(QueryError::Killed) => Err(IcebergError::Cancelled),
            Err(error) => Err(IcebergError::Node(error.into())),
        }
    }
}

/// For each column, whether it has integers that are also in a column of floats.
fn are_read_as_floats(columns: &[TableColumn]) -> Vec<bool> {
    let field_of = |column: &TableColumn| match column {
        TableColumn::Field(field) => Some((field.name.clone(), field.field_type)),
        TableColumn::Time | TableColumn::Tag(_) => None,
    };
    let fields: Vec<_> = columns.iter().filter_map(field_of).collect();

    columns
        .iter()
        .map(|column| field_of(column).is_some_and(|field| is_read_as_float(&field, &fields)))
        .collect()
}

/// Sends a day as the stream that [`iceberg::DayStreamDecoder`] reads, until `send` returns false.
///
/// # Errors
/// See [`Source::scan`]. The caller must then append the reason to the stream.
pub fn write_day_stream(
    source: &mut NodeSource,
    name: &TableName,
    day: i64,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<()> {
    let output = BufWriter::with_capacity(CHUNK_BYTES, ChunkSender(send));
    let mut encoder = DayStreamEncoder::new(output);
    source.scan(name, day, &mut encoder)?;
    encoder.finish()
}

struct ChunkSender<'a>(&'a mut dyn FnMut(Bytes) -> bool);

impl Write for ChunkSender<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(CHUNK_BYTES)];
        if (self.0)(Bytes::copy_from_slice(chunk)) {
            Ok(chunk.len())
        } else {
            Err(io::ErrorKind::BrokenPipe.into())
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn node_error(error: StorageError) -> IcebergError {
    IcebergError::Node(error.into())
}

/// The first and the last day are shorter, because they reach beyond the range of timestamps.
fn day_span(day: i64) -> TimeSpan {
    let next_day = day.saturating_add(1).checked_mul(DAY_NS);
    let last = next_day.map_or(if day < 0 { i64::MIN } else { i64::MAX }, |ns| ns - 1);
    TimeSpan::new(day.saturating_mul(DAY_NS), last)
}

fn storage_name(name: &TableName) -> storage::TableName {
    storage::TableName {
        database: name.database.clone(),
        policy: name.policy.clone(),
        measurement: name.measurement.clone(),
    }
}

/// Returns a table with its [`MeasurementInfo::identity`].
fn find_table(schema: &Schema, name: &storage::TableName) -> Option<(Arc<Table>, u64)> {
    let database = schema.database(&name.database).ok()?;
    let policy = database.policy(Some(&name.policy)).ok()?;
    let stored_name = database.measurement_names.stored(&name.measurement);
    let identity = format!("{} {} {stored_name}", database.created.0, policy.created.0);
    let identity = XxHash3_64::oneshot(identity.as_bytes());
    Some((schema.table(name)?.clone(), identity))
}

fn database_info(database: &Database) -> DatabaseInfo {
    let policies = database.policies.iter().map(|policy| PolicyInfo {
        name: policy.name.clone(),
        created: policy.created.0,
        duration_ns: policy.duration_ns,
        expired_before_ns: policy.expired_before_ns,
    });
    DatabaseInfo {
        name: database.name.clone(),
        created: database.created.0,
        policies: policies.collect(),
    }
}

fn export_columns(columns: &[SqlColumn]) -> Vec<ExportColumn> {
    let columns = columns.iter().map(|column| {
        let (source, column_type) = match &column.source {
            TableColumn::Time => (ColumnSource::Time, ColumnType::Nanoseconds),
            TableColumn::Tag(key) => (ColumnSource::Tag(key.clone()), ColumnType::String),
            TableColumn::Field(field) => (
                ColumnSource::Field(field.name.clone()),
                field.field_type.into(),
            ),
        };
        ExportColumn {
            name: column.name.clone(),
            source,
            column_type,
        }
    });
    columns.collect()
}
