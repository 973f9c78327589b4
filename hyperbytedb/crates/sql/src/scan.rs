//! Serves the engine's requests for rows. Each request is validated and authorized, since the engine is not trusted.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, BufWriter};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_ipc::writer::StreamWriter;
use arrow_schema::{ArrowError, DataType, Field, Schema, TimeUnit};
use auth::Identity;
use query::context::QueryContext;
use query::error::QueryError;
use query::read::{TableColumn, TableRange, scan_table};
use sql_protocol::{OpenScan, ScanRange, TagCondition};
use storage::{Engine, ReadView, SeriesFilter, TimeSpan, arrow_type};

use crate::catalog::{VisibleTable, read_forbidden};
use crate::error::SqlError;
use crate::table::{SqlColumn, table_columns};

/// Splitting ranges into disjoint segments takes quadratic time. With more ranges than this, all rows are sent.
const RANGES_MAX: usize = 1024;

/// The tables of one statement.
pub(crate) struct ScanSource<'a> {
    storage: &'a Engine,
    user: &'a Identity,
    tables: BTreeMap<u32, &'a VisibleTable>,
    /// All scans of a measurement share one view, so that both sides of a self-join see the same points.
    views: Vec<Arc<ReadView>>,
}

/// A validated request for rows.
pub(crate) struct TableScan {
    view: Arc<ReadView>,
    columns: Vec<TableColumn>,
    ranges: Vec<TableRange>,
}

impl<'a> ScanSource<'a> {
    pub fn new(
        storage: &'a Engine,
        user: &'a Identity,
        tables: BTreeMap<u32, &'a VisibleTable>,
    ) -> Self {
        Self {
            storage,
            user,
            tables,
            views: Vec::new(),
        }
    }

    /// # Errors
    /// When the request is invalid, the user may no longer read the table, or the table has changed.
    pub fn open(&mut self, request: &OpenScan) -> Result<TableScan, SqlError> {
        let table = *self.tables.get(&request.table_id).ok_or_else(|| {
            QueryError::Invalid(
                "the statement reads a table that it does not name; write the table's name out"
                    .to_string(),
            )
        })?;
        let mut indexes = HashSet::new();
        if request.columns.is_empty() || !request.columns.iter().all(|index| indexes.insert(index))
        {
            return Err(SqlError::protocol("a scan needs distinct columns"));
        }
        let columns = request
            .columns
            .iter()
            .map(|index| find_column(&table.columns, *index).cloned());
        let ranges = if request.ranges.len() > RANGES_MAX {
            &[ScanRange::ALL][..]
        } else {
            &request.ranges
        };
        let ranges = ranges
            .iter()
            .map(|range| table_range(range, &table.columns));
        Ok(TableScan {
            columns: columns.collect::<Result<_, _>>()?,
            ranges: ranges.collect::<Result<_, _>>()?,
            view: self.view(table)?,
        })
    }

    fn view(&mut self, visible: &VisibleTable) -> Result<Arc<ReadView>, SqlError> {
        // Under the schema lock no rename can separate the table from the name that is checked.
        let (name, user) = self
            .storage
            .with_schema(|schema| (visible.table.name(), self.user.refreshed(schema)));
        if !user.can_read(&name.database) {
            return Err(read_forbidden(&user, &name.database));
        }
        let is_same_table = |view: &ReadView| Arc::ptr_eq(&view.table, &visible.table);
        if let Some(view) = self.views.iter().find(|view| is_same_table(view)) {
            return Ok(view.clone());
        }
        let view = self
            .storage
            .read_view(&name, TimeSpan::ALL)
            .map_err(QueryError::from)?;
        // A field that has changed its type since the engine was told of it would be read as nulls.
        let current: HashSet<TableColumn> = table_columns(&visible.table)
            .into_iter()
            .map(|column| column.source)
            .collect();
        let mut sources = visible.columns.iter().map(|column| &column.source);
        let has_same_fields =
            sources.all(|source| matches!(source, TableColumn::Tag(_)) || current.contains(source));
        let view = view
            .filter(|view| is_same_table(view) && has_same_fields)
            .ok_or_else(|| {
                let measurement = &name.measurement;
                QueryError::Unavailable(format!(
                    "measurement {measurement:?} was changed while the statement ran; run it again"
                ))
            })?;
        let view = Arc::new(view);
        self.views.push(view.clone());
        Ok(view)
    }
}

fn find_column(columns: &[SqlColumn], index: u32) -> Result<&TableColumn, SqlError> {
    let column = columns.get(index as usize).map(|column| &column.source);
    column.ok_or_else(|| SqlError::protocol(format!("there is no column {index}")))
}

fn table_range(range: &ScanRange, columns: &[SqlColumn]) -> Result<TableRange, SqlError> {
    let to_filter = |condition: &TagCondition| {
        let TableColumn::Tag(key) = find_column(columns, condition.column)? else {
            return Err(SqlError::protocol(format!(
                "column {} is not a tag",
                condition.column
            )));
        };
        let equal = |value: &String| SeriesFilter::Equal {
            key: key.clone(),
            value: value.clone(),
        };
        Ok(SeriesFilter::Or(
            condition.values.iter().map(equal).collect(),
        ))
    };
    let filters = range
        .tags
        .iter()
        .map(to_filter)
        .collect::<Result<Vec<_>, _>>()?;
    Ok(TableRange {
        time: TimeSpan::new(range.min_time, range.max_time),
        series: (!filters.is_empty()).then_some(SeriesFilter::And(filters)),
    })
}

impl TableScan {
    /// Writes the rows to `socket` as an Arrow IPC stream. The engine may close the socket when it has enough rows.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or the statement is cancelled.
    pub fn stream(&self, socket: &UnixStream, context: &QueryContext) -> Result<(), QueryError> {
        let fields = self.columns.iter().enumerate();
        let fields: Vec<Field> = fields
            .map(|(index, column)| arrow_field(index, column))
            .collect();
        let schema = Arc::new(Schema::new(fields));
        let mut writer = match StreamWriter::try_new(BufWriter::new(socket), &schema) {
            Ok(writer) => writer,
            Err(error) => return ignore_closed_socket(error),
        };
        let mut written = Ok(());
        scan_table(&self.view, &self.columns, &self.ranges, context, |arrays| {
            written =
                RecordBatch::try_new(schema.clone(), arrays).and_then(|batch| writer.write(&batch));
            written.is_ok()
        })?;
        written
            .and_then(|()| writer.finish())
            .and_then(|()| writer.flush())
            .or_else(ignore_closed_socket)
    }
}

fn arrow_field(index: usize, column: &TableColumn) -> Field {
    let data_type = match column {
        TableColumn::Time => DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into())),
        TableColumn::Tag(_) => {
            DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8))
        }
        TableColumn::Field(field) => arrow_type(field.field_type),
    };
    Field::new(
        index.to_string(),
        data_type,
        matches!(column, TableColumn::Field(_)),
    )
}

fn ignore_closed_socket(error: ArrowError) -> Result<(), QueryError> {
    match error {
        ArrowError::IoError(_, error)
            if matches!(
                error.kind(),
                io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
            ) =>
        {
            Ok(())
        }
        error => Err(QueryError::Internal(format!(
            "cannot send rows to the SQL engine: {error}"
        ))),
    }
}
