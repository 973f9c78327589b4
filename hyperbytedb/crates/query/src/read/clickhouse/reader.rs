//! Executes scans in the embedded ClickHouse.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use chdb::{ChdbError, Pool, Query, TableReader};
use influxql::ast::{BinaryOp, Expr};
use storage::{Engine, ReadView, arrow_type, convert};
use tracing::Span;

use super::sources::{ScanSources, collect_sources};
use super::sql::query_sql;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::metrics;
use crate::read::cost::MAX_SINGLE_THREAD_ROWS;
use crate::read::layout::ColumnLayout;
use crate::read::open::open_view;
use crate::read::plan::base_plan;
use crate::scan::{AggregateFunction, BatchStream, Scan, ScanOutput, ScanPlan, ScanReader};

/// A [`ScanReader`] over the storage engine and the embedded ClickHouse.
pub struct ClickHouseReader {
    engine: Arc<Engine>,
    pool: Arc<Pool>,
    /// The number of threads per query; 0 means one per core.
    max_threads: usize,
}

/// A scan that ClickHouse is executing.
struct RunningScan {
    span: Span,
    start: Instant,
}

impl RunningScan {
    fn begin(streamed: bool) -> Self {
        Self {
            span: tracing::debug_span!("chdb", streamed),
            start: Instant::now(),
        }
    }
}

impl Drop for RunningScan {
    fn drop(&mut self) {
        metrics::record_chdb_query(self.start.elapsed());
    }
}

impl ClickHouseReader {
    #[must_use]
    pub fn new(engine: Arc<Engine>, pool: Arc<Pool>, max_threads: usize) -> Self {
        Self {
            engine,
            pool,
            max_threads,
        }
    }

    /// Returns true if the embedded ClickHouse is available. Starts it if necessary.
    pub fn is_available(&self) -> bool {
        self.pool.start().is_ok()
    }
}

/// Returns true if batches are read while ClickHouse is still executing the query.
fn is_streamed(scan: &Scan) -> bool {
    matches!(scan.output, ScanOutput::Rows { limit: None, .. })
}

/// A scan that is ready to be executed.
struct PreparedScan {
    sql: String,
    tables: Vec<(String, TableReader)>,
    plan: ScanPlan,
    /// Keeps the files that the SQL refers to from being deleted.
    view: Arc<ReadView>,
}

impl ScanReader for ClickHouseReader {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError> {
        context.check()?;
        let prepared = self.prepare(scan, context)?;
        match prepared.filter(|p| !p.sql.is_empty()) {
            Some(prepared) => self.execute(prepared, scan, context),
            None => Ok(Box::new(std::iter::empty())),
        }
    }

    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError> {
        let prepared = self.prepare(scan, context)?;
        Ok(prepared.map(|prepared| ScanPlan {
            sql: Some(prepared.sql),
            ..prepared.plan
        }))
    }
}

impl ClickHouseReader {
    /// Executes the query. The returned stream keeps the read view alive, and so does ClickHouse until the query ends.
    fn execute(
        &self,
        prepared: PreparedScan,
        scan: &Scan,
        context: &QueryContext,
    ) -> Result<BatchStream, QueryError> {
        let PreparedScan {
            sql,
            tables,
            plan,
            view,
        } = prepared;
        tracing::debug!(sql, "scan");
        context.scan_budget.add(plan.rows, plan.file_bytes);
        let streamed = is_streamed(scan);
        let running = RunningScan::begin(streamed);
        let mut batches = self
            .pool
            .query(Query {
                sql,
                tables,
                streamed,
                keep_alive: Some(view.clone()),
            })
            .map_err(|error| query_error(&error, context))?;
        let schema = output_schema(scan);
        let context = context.clone();
        Ok(Box::new(std::iter::from_fn(move || {
            // The query runs until its last batch is read or the reader is dropped.
            let _span_guard = running.span.enter();
            let _files = &view;
            let batch = batches.next_within(context.time_left())?;
            Some(context.check().and_then(|()| {
                let batch = batch.map_err(|error| query_error(&error, &context))?;
                convert_batch(&batch, &schema)
            }))
        })))
    }
}

impl ClickHouseReader {
    /// Builds the SQL and the input tables of a scan. The SQL is empty if there is nothing to read.
    fn prepare(
        &self,
        scan: &Scan,
        context: &QueryContext,
    ) -> Result<Option<PreparedScan>, QueryError> {
        let Some((mut view, _fully_filtered)) =
            open_view(&self.engine, scan, &context.scan_budget)?
        else {
            return Ok(None);
        };
        let mut layout = ColumnLayout::new(scan, &view)?;
        view.merge_cast_files(&layout.column_ids());
        let view = Arc::new(view);
        if matches!(scan.output, ScanOutput::Rows { .. }) {
            layout = layout.with_all_tags(&view);
        }
        let layout = Arc::new(layout);
        let ScanSources {
            selects,
            tables,
            rows,
        } = collect_sources(&view, &layout)?;
        let plan = ScanPlan {
            executor: "clickhouse",
            reason: "query.executor is clickhouse",
            rows,
            ..base_plan(&view)
        };
        let sql = if selects.is_empty() {
            String::new()
        } else {
            let mut settings = self.settings(rows, context, is_streamed(scan));
            if scan.filter.as_ref().is_some_and(has_repeated_comparison) {
                // Up to version 26.7, ClickHouse loses comparisons that it has evaluated while reading.
                settings.push_str(", optimize_move_to_prewhere = 0");
            }
            format!(
                "{} SETTINGS {settings}",
                query_sql(scan, &layout, &selects)?
            )
        };
        Ok(Some(PreparedScan {
            sql,
            tables,
            plan,
            view,
        }))
    }
}

impl ClickHouseReader {
    fn settings(&self, rows: u64, context: &QueryContext, streamed: bool) -> String {
        let threads = match self.max_threads {
            _ if rows <= MAX_SINGLE_THREAD_ROWS => 1,
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            threads => threads,
        };
        let mut settings = format!(
            "max_threads = {threads}, max_memory_usage = {}, max_bytes_before_external_sort = {}",
            context.max_memory_bytes,
            // A sort that spills to disk also needs memory for merging.
            context.max_memory_bytes / 3
        );
        // For a streamed query, ClickHouse would also count the time that the client takes to read.
        if let Some(time_left) = context.time_left().filter(|_| !streamed) {
            // Zero would mean no limit.
            let seconds = time_left.as_secs_f64().max(0.001);
            settings.push_str(&format!(", max_execution_time = {seconds:.3}"));
        }
        settings
    }
}

/// Returns true if a condition contains the same comparison twice.
fn has_repeated_comparison(filter: &Expr) -> bool {
    let (mut seen, mut has_repeat) = (HashSet::new(), false);
    filter.walk(&mut |expr| {
        if let Expr::Binary { op, .. } = expr
            && !matches!(op, BinaryOp::And | BinaryOp::Or)
        {
            has_repeat |= !seen.insert(expr.to_string());
        }
    });
    has_repeat
}

fn query_error(error: &ChdbError, context: &QueryContext) -> QueryError {
    match error {
        ChdbError::Timeout => QueryError::Timeout,
        ChdbError::Memory => QueryError::MemoryLimit {
            limit_bytes: context.max_memory_bytes,
        },
        other => QueryError::Internal(other.to_string()),
    }
}

/// The schema that [`ScanOutput`] specifies.
fn output_schema(scan: &Scan) -> SchemaRef {
    let mut fields: Vec<Field> = (0..scan.dimensions.len())
        .map(|index| Field::new(format!("d{index}"), DataType::Utf8, true))
        .collect();
    fields.push(Field::new("time", DataType::Int64, true));
    match &scan.output {
        ScanOutput::Rows {
            fields: output_fields,
            tags,
            ..
        } => {
            for (index, field) in output_fields.iter().enumerate() {
                fields.push(Field::new(
                    format!("v{index}"),
                    arrow_type(field.field_type),
                    true,
                ));
            }
            for index in 0..tags.len() {
                fields.push(Field::new(format!("w{index}"), DataType::Utf8, true));
            }
        }
        ScanOutput::Aggregates { calls, .. } => {
            for (index, call) in calls.iter().enumerate() {
                let data_type = match call.function {
                    AggregateFunction::Count | AggregateFunction::CountDistinct => DataType::Int64,
                    AggregateFunction::Mean
                    | AggregateFunction::Stddev
                    | AggregateFunction::Median => DataType::Float64,
                    _ => arrow_type(call.field.field_type),
                };
                fields.push(Field::new(format!("v{index}"), data_type, true));
                if call.with_time {
                    fields.push(Field::new(format!("w{index}"), DataType::Int64, true));
                }
            }
        }
    }
    Arc::new(Schema::new(fields))
}

/// Converts a batch from ClickHouse to the specified schema.
fn convert_batch(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, QueryError> {
    let to_error = |error: arrow_schema::ArrowError| {
        QueryError::Internal(format!(
            "ClickHouse returned a result with an unexpected schema: {error}"
        ))
    };
    let mut arrays: Vec<ArrayRef> = Vec::with_capacity(batch.num_columns());
    for (array, field) in batch.columns().iter().zip(schema.fields()) {
        arrays.push(convert(array, field.data_type()).map_err(to_error)?);
    }
    RecordBatch::try_new(schema.clone(), arrays).map_err(to_error)
}

#[cfg(test)]
mod tests;
