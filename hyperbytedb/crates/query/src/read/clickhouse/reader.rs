//! Answers scans through the embedded ClickHouse.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use arrow_array::{ArrayRef, RecordBatch};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use chdb::{ChdbError, Pool, Query, TableReader};
use influxql::ast::{BinaryOp, Expr};
use storage::{Engine, ReadView, convert, data_type_of};
use tracing::Span;

use super::sources::{Sources, sources_of};
use super::sql::query_of;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::metrics;
use crate::read::cost::ROWS_FOR_ONE_THREAD;
use crate::read::layout::Layout;
use crate::read::open::open;
use crate::read::plan::plan_of;
use crate::scan::{AggregateFunction, Batches, Output, Reader, Scan, ScanPlan};

/// A [`Reader`] over the storage engine and the embedded ClickHouse.
pub struct ClickHouseReader {
    engine: Arc<Engine>,
    pool: Arc<Pool>,
    /// The number of threads per query; 0 means one per core.
    threads_max: usize,
}

/// A scan that ClickHouse is executing.
struct Running {
    span: Span,
    since: Instant,
}

impl Running {
    fn begin(streamed: bool) -> Self {
        Self {
            span: tracing::debug_span!("chdb", streamed),
            since: Instant::now(),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        metrics::chdb_query(self.since.elapsed());
    }
}

impl ClickHouseReader {
    #[must_use]
    pub fn new(engine: Arc<Engine>, pool: Arc<Pool>, threads_max: usize) -> Self {
        Self {
            engine,
            pool,
            threads_max,
        }
    }

    /// Returns true if the embedded ClickHouse is available. Starts it if necessary.
    pub fn is_available(&self) -> bool {
        self.pool.start().is_ok()
    }
}

/// Returns true if batches are read while ClickHouse is still executing the query.
fn is_streamed(scan: &Scan) -> bool {
    matches!(scan.output, Output::Rows { limit: None, .. })
}

/// A scan that is ready to be executed.
struct Prepared {
    sql: String,
    tables: Vec<(String, TableReader)>,
    plan: ScanPlan,
    /// Keeps the files that the SQL names.
    view: Arc<ReadView>,
}

impl Reader for ClickHouseReader {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<Batches, QueryError> {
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
    /// Executes the query. The batches own the view, and so does ClickHouse until the query has ended.
    fn execute(
        &self,
        prepared: Prepared,
        scan: &Scan,
        context: &QueryContext,
    ) -> Result<Batches, QueryError> {
        let Prepared {
            sql,
            tables,
            plan,
            view,
        } = prepared;
        tracing::debug!(sql, "scan");
        context.scan_budget.add(plan.rows, plan.file_bytes);
        let streamed = is_streamed(scan);
        let running = Running::begin(streamed);
        let mut batches = self
            .pool
            .query(Query {
                sql,
                tables,
                streamed,
                held: Some(view.clone()),
            })
            .map_err(|error| query_error(&error, context))?;
        let schema = schema_of(scan);
        let context = context.clone();
        Ok(Box::new(std::iter::from_fn(move || {
            // The query runs until its last batch is read or the reader is dropped.
            let _reading = running.span.enter();
            let _files = &view;
            let batch = batches.next_within(context.time_left())?;
            Some(context.check().and_then(|()| {
                let batch = batch.map_err(|error| query_error(&error, &context))?;
                conform(&batch, &schema)
            }))
        })))
    }
}

impl ClickHouseReader {
    /// The SQL of a scan; empty if there is nothing to read.
    fn prepare(&self, scan: &Scan, context: &QueryContext) -> Result<Option<Prepared>, QueryError> {
        let Some((mut view, _settled)) = open(&self.engine, scan, &context.scan_budget)? else {
            return Ok(None);
        };
        let mut layout = Layout::new(scan, &view)?;
        view.merge_cast_files(&layout.column_ids());
        let view = Arc::new(view);
        if matches!(scan.output, Output::Rows { .. }) {
            layout = layout.with_every_tag(&view);
        }
        let layout = Arc::new(layout);
        let Sources {
            selects,
            tables,
            rows,
        } = sources_of(&view, &layout)?;
        let plan = ScanPlan {
            executor: "clickhouse",
            reason: "query.executor is clickhouse",
            rows,
            ..plan_of(&view)
        };
        let sql = if selects.is_empty() {
            String::new()
        } else {
            let mut settings = self.settings(rows, context, is_streamed(scan));
            if scan.filter.as_ref().is_some_and(repeats_a_comparison) {
                // Up to version 26.7, ClickHouse loses comparisons that it has evaluated while reading.
                settings.push_str(", optimize_move_to_prewhere = 0");
            }
            format!("{} SETTINGS {settings}", query_of(scan, &layout, &selects)?)
        };
        Ok(Some(Prepared {
            sql,
            tables,
            plan,
            view,
        }))
    }
}

impl ClickHouseReader {
    fn settings(&self, rows: u64, context: &QueryContext, streamed: bool) -> String {
        let threads = match self.threads_max {
            _ if rows <= ROWS_FOR_ONE_THREAD => 1,
            0 => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
            threads => threads,
        };
        let mut settings = format!(
            "max_threads = {threads}, max_memory_usage = {}, max_bytes_before_external_sort = {}",
            context.memory_bytes_max,
            // A sort that spills to disk also needs memory for merging.
            context.memory_bytes_max / 3
        );
        // For a streamed query, ClickHouse would also count the time that the client takes to read.
        if let Some(left) = context.time_left().filter(|_| !streamed) {
            // Zero would mean no limit.
            let seconds = left.as_secs_f64().max(0.001);
            settings.push_str(&format!(", max_execution_time = {seconds:.3}"));
        }
        settings
    }
}

/// Returns true if a condition contains the same comparison twice.
fn repeats_a_comparison(filter: &Expr) -> bool {
    let (mut seen, mut repeats) = (HashSet::new(), false);
    filter.walk(&mut |expr| {
        if let Expr::Binary { op, .. } = expr
            && !matches!(op, BinaryOp::And | BinaryOp::Or)
        {
            repeats |= !seen.insert(expr.to_string());
        }
    });
    repeats
}

fn query_error(error: &ChdbError, context: &QueryContext) -> QueryError {
    match error {
        ChdbError::Timeout => QueryError::Timeout,
        ChdbError::Memory => QueryError::Memory {
            limit_bytes: context.memory_bytes_max,
        },
        other => QueryError::Internal(other.to_string()),
    }
}

/// The schema that [`Output`] specifies.
fn schema_of(scan: &Scan) -> SchemaRef {
    let mut fields: Vec<Field> = (0..scan.dimensions.len())
        .map(|at| Field::new(format!("d{at}"), DataType::Utf8, true))
        .collect();
    fields.push(Field::new("time", DataType::Int64, true));
    match &scan.output {
        Output::Rows {
            fields: wanted,
            tags,
            ..
        } => {
            for (at, field) in wanted.iter().enumerate() {
                fields.push(Field::new(
                    format!("v{at}"),
                    data_type_of(field.field_type),
                    true,
                ));
            }
            for at in 0..tags.len() {
                fields.push(Field::new(format!("w{at}"), DataType::Utf8, true));
            }
        }
        Output::Aggregates { calls, .. } => {
            for (at, call) in calls.iter().enumerate() {
                let data_type = match call.function {
                    AggregateFunction::Count | AggregateFunction::CountDistinct => DataType::Int64,
                    AggregateFunction::Mean
                    | AggregateFunction::Stddev
                    | AggregateFunction::Median => DataType::Float64,
                    _ => data_type_of(call.field.field_type),
                };
                fields.push(Field::new(format!("v{at}"), data_type, true));
                if call.with_time {
                    fields.push(Field::new(format!("w{at}"), DataType::Int64, true));
                }
            }
        }
    }
    Arc::new(Schema::new(fields))
}

/// Converts a batch from ClickHouse to the specified schema.
fn conform(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, QueryError> {
    let fail = |error: arrow_schema::ArrowError| {
        QueryError::Internal(format!(
            "ClickHouse returned a result with an unexpected schema: {error}"
        ))
    };
    let mut arrays: Vec<ArrayRef> = Vec::with_capacity(batch.num_columns());
    for (array, field) in batch.columns().iter().zip(schema.fields()) {
        arrays.push(convert(array, field.data_type()).map_err(fail)?);
    }
    RecordBatch::try_new(schema.clone(), arrays).map_err(fail)
}

#[cfg(test)]
mod tests;
