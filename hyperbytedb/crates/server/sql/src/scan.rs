//! Serves the engine's requests for rows. Each request is validated and authorized, since the engine is not trusted.

mod cells;
mod fields;
mod request;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashSet};
use std::io::{self, BufWriter};
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_ipc::writer::StreamWriter;
use arrow_schema::ArrowError;
use auth::Identity;
use query::context::QueryContext;
use query::error::QueryError;
use query::read::{PointSelection, TableColumn, aggregate_table, scan_table};
use sql_protocol::{EstimateRows, OpenScan, RowEstimate};
use storage::{Engine, ReadView, SeriesSet, StorageError, TableSnapshot, TimeSpan};

use self::cells::estimate_cells;
use self::request::ScanRequest;
use crate::catalog::{VisibleTable, read_forbidden};
use crate::error::SqlError;
use crate::table::table_columns;

/// The tables of one statement.
pub(crate) struct ScanSource<'a> {
    storage: &'a Engine,
    user: &'a Identity,
    tables: BTreeMap<u32, &'a VisibleTable>,
    /// By the ids of the tables. All are taken at the first request, or a later one could see a write without the earlier
    /// writes to another table. An error counts only if its table is read.
    snapshots: OnceCell<BTreeMap<u32, Result<TableSnapshot, StorageError>>>,
    /// All scans of a measurement share one view, so that both sides of a self-join see the same points.
    views: Vec<Arc<ReadView>>,
}

/// A validated request for rows.
pub(crate) struct TableScan {
    view: Arc<ReadView>,
    request: ScanRequest,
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
            snapshots: OnceCell::new(),
            views: Vec::new(),
        }
    }

    /// The scan may use `threads` threads.
    ///
    /// # Errors
    /// When the request is invalid, the user may no longer read the table, or the table has changed.
    pub fn open(&mut self, request: &OpenScan, threads: usize) -> Result<TableScan, SqlError> {
        let table = *self.tables.get(&request.table_id).ok_or_else(|| {
            QueryError::Invalid(
                "the statement reads a table that it does not name; write the table's name out"
                    .to_string(),
            )
        })?;
        Ok(TableScan {
            request: ScanRequest::new(request, &table.columns, threads)?,
            view: self.view(request.table_id, table)?,
        })
    }

    /// Estimates the number of rows as if each file had them spread evenly over its time and its series.
    ///
    /// # Errors
    /// As [`Self::open`], and when the statement is cancelled.
    pub fn estimate_rows(
        &mut self,
        EstimateRows {
            table_id,
            ranges,
            columns,
            bucket_ns,
        }: EstimateRows,
        context: &QueryContext,
    ) -> Result<RowEstimate, SqlError> {
        let scan = OpenScan {
            table_id,
            // A scan needs a column, and the first one is the time.
            columns: if columns.is_empty() { vec![0] } else { columns },
            ranges,
            ..OpenScan::default()
        };
        let TableScan { view, request } = self.open(&scan, 1)?;

        let mut column_ids = Vec::new();
        let mut tags = Vec::new();
        for column in &request.columns {
            match column {
                TableColumn::Time => {}
                TableColumn::Tag(key) => tags.push(key.as_str()),
                TableColumn::Field(field) => {
                    column_ids.extend(view.find_column(&field.name, field.field_type));
                }
            }
        }

        let tag_bytes: u64 = tags.iter().map(|key| longest_tag_value(&view, key)).sum();
        let mut estimate = RowEstimate::default();
        for range in &request.ranges {
            let mut part = view.within(range.time);
            if let Some(filter) = &range.series {
                part.select(context.select_series(&view, filter)?);
            }

            let row_bytes = tag_bytes + part.local_row_bytes(range.time, &column_ids);
            estimate.row_bytes = estimate.row_bytes.max(row_bytes);
            estimate.rows += part.prorate_slice_rows(range.time);

            let series = part
                .selection()
                .map_or(view.table_series_count(), SeriesSet::len);
            estimate.series = estimate.series.max(series);

            if bucket_ns > 0 {
                let cells = estimate_cells(&part, &tags, bucket_ns.cast_unsigned());
                estimate.series_buckets += cells.series_buckets;
                estimate.cells += cells.group_buckets;
            }
        }
        Ok(estimate)
    }

    fn view(&mut self, id: u32, visible: &VisibleTable) -> Result<Arc<ReadView>, SqlError> {
        // Under the schema lock no rename can separate the table from the name that is checked.
        let (name, user) = self
            .storage
            .with_schema(|schema| (visible.table.name(), self.user.refreshed(schema)));
        if !user.can_use_policy(storage::Action::Read, &name.database, Some(&name.policy)) {
            return Err(read_forbidden(&user, &name.database));
        }
        let is_same_table = |view: &ReadView| Arc::ptr_eq(&view.table, &visible.table);
        if let Some(view) = self.views.iter().find(|view| is_same_table(view)) {
            return Ok(view.clone());
        }

        let snapshot = self.snapshots.get_or_init(|| self.take_snapshots())[&id]
            .as_ref()
            .map_err(|error| QueryError::from(error.clone()))?;
        // A measurement that was emptied and written again has its new points in another table.
        if visible.table.is_dropped() || !has_same_fields(self.storage, visible) {
            return Err(QueryError::from(StorageError::ChangedDuringRead(
                name.measurement.clone(),
            ))
            .into());
        }

        let view = Arc::new(snapshot.view(TimeSpan::ALL));
        self.views.push(view.clone());
        Ok(view)
    }

    fn take_snapshots(&self) -> BTreeMap<u32, Result<TableSnapshot, StorageError>> {
        let tables: Vec<_> = self.tables.values().map(|visible| &visible.table).collect();
        let snapshots = self.storage.snapshots_at_one_moment(&tables);
        self.tables.keys().copied().zip(snapshots).collect()
    }
}

/// A field that has changed its type since the engine was told of it would be read as nulls.
fn has_same_fields(storage: &Engine, visible: &VisibleTable) -> bool {
    let current: HashSet<TableColumn> = table_columns(storage, &visible.table)
        .into_iter()
        .map(|column| column.source)
        .collect();
    visible
        .columns
        .iter()
        .map(|column| &column.source)
        .all(|source| matches!(source, TableColumn::Tag(_)) || current.contains(source))
}

/// The length in bytes of a tag's longest value in any series of the table.
fn longest_tag_value(view: &ReadView, key: &str) -> u64 {
    view.table.with_series(|index| {
        index.tag_index().values(key).map_or(0, |values| {
            values
                .iter()
                .map(|(value, _)| value.len() as u64)
                .fold(0, u64::max)
        })
    })
}

impl TableScan {
    /// Writes the rows to `socket` as an Arrow IPC stream. The engine may close the socket when it has enough rows.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or the statement is cancelled.
    pub fn stream(&self, socket: &UnixStream, context: &QueryContext) -> Result<(), QueryError> {
        let Self { view, request } = self;
        if let Some(stats) = context.scan_budget.stats() {
            request
                .pushdown()
                .for_each(|kind| stats.record_pushdown(kind));
        }

        let mut ranges = request.ranges.clone();
        for newest in &request.newest {
            ranges.extend(newest.narrow(view, context)?);
        }

        let schema = Arc::new(request.schema());
        let mut writer = match StreamWriter::try_new(BufWriter::new(socket), &schema) {
            Ok(writer) => writer,
            Err(error) => return ignore_closed_socket(error),
        };

        let mut written = Ok(());
        let mut write = |arrays| {
            if written.is_ok() {
                written = RecordBatch::try_new(schema.clone(), request.complete(arrays))
                    .and_then(|batch| writer.write(&batch));
            }
            written.is_ok()
        };

        let columns = &request.columns;
        match &request.partials {
            Some(partials) => aggregate_table(view, partials, &ranges, context, write)?,
            None if request.top.is_empty() => {
                let selection = PointSelection::Matching(&request.comparisons);
                scan_table(view, columns, &ranges, selection, context, write)?
            }
            None => {
                for top in &request.top {
                    scan_table(
                        view,
                        columns,
                        &ranges,
                        PointSelection::Top(top),
                        context,
                        &mut write,
                    )?;
                }
            }
        }

        written
            .and_then(|()| writer.finish())
            .and_then(|()| writer.flush())
            .or_else(ignore_closed_socket)
    }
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
