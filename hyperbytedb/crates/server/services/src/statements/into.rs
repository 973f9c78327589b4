//! `SELECT … INTO`: writes the rows of a result as points.

mod namesakes;
mod overwrites;
mod pending;
mod rows;
pub(super) mod selection;
mod type_advice;
mod whole_buckets;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, LazyLock};

use arrow_array::Int64Array;
use arrow_buffer::ScalarBuffer;
use auth::{Identity, Permit};
use daemon::throttle::CauseThrottle;
use influxql::ast::{Measurement, SelectStatement};
use parking_lot::Mutex;
use points::calendar::rfc3339;
use query::context::QueryContext;
use query::error::QueryError;
use query::execute::{SelectIntoPart, execute_into};
use query::expression::column::Column;
use query::output::{SeriesChunk, SeriesKey, StatementOutput};
use query::slices::{SliceLimit, Sliceable};
use subscriber::ScheduledResult;
use tokio::runtime::Handle;

use self::overwrites::{Overwrite, OverwriteSearch};
use self::pending::PendingPoints;
use self::rows::ResultPoints;
use self::selection::Selection;
use self::type_advice::advice_on_types;
use self::whole_buckets::WholeBuckets;
use super::delete_watch::DeleteWatch;
use super::service::QueryService;
use crate::write::{WriteDestination, WriteError};

/// A batch takes this fraction of a query's memory, since a write copies it several times. Large batches help because each
/// write waits for the disk.
const LIMIT_DIVISOR: usize = 8;
const MIN_BATCH_BYTES: usize = 1 << 20;
const MAX_BATCH_BYTES: usize = 8 << 20;
/// A batch also ends at this many points, as in InfluxDB. Narrow rows are far larger as line protocol, which repeats their
/// series, and subscriptions keep only one write that exceeds their buffer.
const BATCH_POINTS: usize = 10_000;
/// The rows that become points at once. A batch exceeds its size by about this much.
const CONVERTED_SLICE: SliceLimit = SliceLimit {
    max_rows: BATCH_POINTS,
    ..SliceLimit::bytes(1 << 20)
};

/// The targets of the continuous queries whose rows were logged as overwriting each other.
static LOGGED_OVERWRITES: LazyLock<Mutex<CauseThrottle<String>>> = LazyLock::new(Mutex::default);

/// What a client's `SELECT … INTO` has done.
pub struct Stored {
    pub points: usize,
    /// Says which results were left out.
    pub warning: Option<String>,
}

/// Executes a client's `SELECT … INTO`, whose names must be fully qualified. Columns become fields of the same type. The
/// tags of the result, and those named in `top()` and `bottom()`, become tags. Nulls are not written.
///
/// # Errors
/// When the select fails, its rows overwrite each other, or the target cannot be written; points written before the error
/// stay. When some points are refused, the others are still written.
pub fn store(
    service: &QueryService,
    select: &SelectStatement,
    permit: &Permit,
    context: &QueryContext,
) -> Result<Stored, QueryError> {
    let runtime = Handle::current();
    let mut writer = IntoWriter::new(service, &runtime, Some(permit));
    let whole = service
        .engine
        .with_schema(|schema| WholeBuckets::new(select, context.now_ns, schema));
    let select = whole.as_ref().map_or(select, |whole| &whole.select);
    writer.intact_from_ns = whole
        .as_ref()
        .map_or(i64::MIN, |whole| whole.intact_from_ns);
    writer.add(select, context, &Arc::default())?;

    let warning = writer.has_left_out_rows.then(|| {
        format!(
            "left out the results before {}, because their points have begun to expire; to store what remains of a time \
             bucket, even in place of its complete result, select exactly that time bucket",
            rfc3339(writer.intact_from_ns)
        )
    });
    Ok(Stored {
        points: writer.finish()?,
        warning,
    })
}

/// Writes the results of statements with the same target in batches.
pub struct IntoWriter<'a> {
    service: &'a QueryService,
    runtime: &'a Handle,
    /// `None` for statements that the server runs itself.
    permit: Option<&'a Permit>,
    /// Set by the first statement and pinned to its database, so that all points go to the same one.
    destination: Option<WriteDestination>,
    pending: PendingPoints,
    written: usize,
    /// The first error that rejected points. It also counts the points that later batches have lost in the same way.
    rejection: Option<WriteError>,
    /// What the owner can do about rejected results.
    advice: Option<String>,
    /// Earlier rows are not written.
    intact_from_ns: i64,
    has_left_out_rows: bool,
    /// If set, it receives the series and times of all points.
    pub selection: Option<Selection>,
    pub delete_watch: Option<&'a DeleteWatch>,
}

impl<'a> IntoWriter<'a> {
    #[must_use]
    pub fn new(service: &'a QueryService, runtime: &'a Handle, permit: Option<&'a Permit>) -> Self {
        Self {
            service,
            runtime,
            permit,
            destination: None,
            pending: PendingPoints::default(),
            written: 0,
            rejection: None,
            advice: None,
            intact_from_ns: i64::MIN,
            has_left_out_rows: false,
            selection: None,
            delete_watch: None,
        }
    }

    /// Executes a statement and adds the number of its rows to `row_counter`. Points may stay pending until
    /// [`IntoWriter::finish`].
    ///
    /// # Errors
    /// Like [`store`], but rejected points are only reported by [`IntoWriter::finish`].
    pub fn add(
        &mut self,
        select: &SelectStatement,
        context: &QueryContext,
        row_counter: &Arc<AtomicU64>,
    ) -> Result<(), QueryError> {
        let service = self.service;
        let Some(target) = &select.target else {
            return Err(QueryError::Invalid("SELECT without INTO".to_string()));
        };
        let database = match &target.database {
            Some(database) => database,
            None if context.database.is_empty() => return Err(QueryError::DatabaseRequired),
            None => &context.database,
        };

        self.destination.get_or_insert_with(|| {
            let pin = service.engine.with_schema(|schema| schema.pin(database));
            let mut destination = WriteDestination::pinned(pin, target.retention_policy.clone());
            if self.permit.is_none() {
                destination.scheduled = Some(ScheduledResult::ContinuousQuery);
                destination.options.is_job_result = true;
            }
            destination
        });
        let target_group_ns = service.engine.with_schema(|schema| {
            let policy = schema
                .databases
                .get(database)?
                .policy(target.retention_policy.as_deref());
            policy.ok().map(|policy| policy.shard_duration_ns)
        });

        let schema = self.permit.map_or_else(
            || service.schema.clone(),
            |permit| service.schema_for(permit),
        );
        let mut overwrites = OverwriteSearch::new(select);
        execute_into(
            select,
            target_group_ns,
            schema.as_ref(),
            service.reader.as_ref(),
            context,
            &mut |part| self.add_part(part, target, &mut overwrites, context, row_counter),
        )
    }

    fn add_part(
        &mut self,
        part: SelectIntoPart<'_>,
        target: &Measurement,
        overwrites: &mut OverwriteSearch,
        context: &QueryContext,
        row_counter: &Arc<AtomicU64>,
    ) -> Result<(), QueryError> {
        self.adopt_types(&part)?;

        let batch_bytes =
            (context.max_memory_bytes / LIMIT_DIVISOR).clamp(MIN_BATCH_BYTES, MAX_BATCH_BYTES);
        let output = part.output.with_row_counter(row_counter.clone());
        for chunk in output.chunks {
            context.check()?;
            if let Some(permit) = self.permit {
                permit.verify(&self.service.engine)?;
            }

            for slice in chunk?.into_slices(CONVERTED_SLICE) {
                let points =
                    ResultPoints::new(target, &slice, &output.written_tags, self.intact_from_ns);
                self.has_left_out_rows |=
                    (slice.times.iter().flatten()).any(|time_ns| *time_ns < self.intact_from_ns);
                if let Some(overwrite) = overwrites.find(&slice.key, &points) {
                    self.report(&overwrite, target)?;
                }

                if let Some(selection) = &mut self.selection {
                    selection.add(&points, &output.written_tags);
                }
                self.pending.push(points);
                if self.pending.bytes() >= batch_bytes || self.pending.rows() >= BATCH_POINTS {
                    self.write()?;
                }
            }
        }
        Ok(())
    }

    /// A continuous query goes on, because nobody is there to correct it, and its other results would be lost.
    fn report(&self, overwrite: &Overwrite, target: &Measurement) -> Result<(), QueryError> {
        if self.permit.is_some() {
            return Err(QueryError::Invalid(match self.written {
                0 => format!("{overwrite}; no point was written"),
                count => format!("{overwrite}; {count} points are written already, and stay"),
            }));
        }

        if LOGGED_OVERWRITES.lock().is_due(target.to_string()) {
            tracing::warn!(into = %target, warning = %overwrite, "continuous query loses results");
        }
        Ok(())
    }

    /// Applies a part's rules for types from now on. Pending points that they must not affect are written first.
    fn adopt_types(&mut self, part: &SelectIntoPart<'_>) -> Result<(), QueryError> {
        let was_widening = self
            .destination
            .as_ref()
            .is_some_and(|destination| destination.options.widen_integers);
        if part.changes_types || part.widens_integers && !was_widening {
            self.write()?;
        }

        if let Some(destination) = &mut self.destination {
            let options = &mut destination.options;
            options.widen_integers |= part.widens_integers;
            Arc::make_mut(options.signed_results.get_or_insert_default())
                .extend(part.signed_results.iter().cloned());
            // A client's statement has no later steps, so it stores the types that it has computed.
            if self.permit.is_none() {
                Arc::make_mut(options.expected_floats.get_or_insert_default())
                    .extend(part.float_fields.clone());
                Arc::make_mut(options.own_totals.get_or_insert_default())
                    .extend(part.totals.iter().cloned());
            }
        }
        Ok(())
    }

    fn write(&mut self) -> Result<(), QueryError> {
        let batch = std::mem::take(&mut self.pending).into_batch();
        let rows = batch.rows();
        if rows == 0 {
            return Ok(());
        }
        let Some(destination) = self.destination.clone() else {
            return Ok(());
        };

        if let Some(watch) = self.delete_watch {
            watch.check(&self.service.engine)?;
        }

        // The permit was already checked against the pinned database.
        let write = self
            .service
            .write
            .store(Identity::Server, destination, batch);
        match self.runtime.block_on(write) {
            Err(rejection @ WriteError::Partial { .. }) => self.add_rejection(rejection),
            result => result.map_err(query_error)?,
        }
        self.written += rows;
        Ok(())
    }

    fn add_rejection(&mut self, rejection: WriteError) {
        if let Some(destination) = &self.destination
            && self.permit.is_none()
            && self.advice.is_none()
        {
            self.advice = advice_on_types(&rejection, &destination.database);
        }

        match (&mut self.rejection, rejection) {
            (None, first) => self.rejection = Some(first),
            (
                Some(WriteError::Partial {
                    kind: first_kind,
                    dropped: total,
                    ..
                }),
                WriteError::Partial { kind, dropped, .. },
            ) if *first_kind == kind => *total += dropped,
            _ => {}
        }
    }

    /// Writes the pending points and returns the number of points written.
    ///
    /// # Errors
    /// When the target cannot be written, or some points were refused.
    pub fn finish(mut self) -> Result<usize, QueryError> {
        self.write()?;

        match (self.rejection, self.advice) {
            (Some(rejection), Some(advice)) => {
                Err(QueryError::WriteRejected(format!("{rejection}; {advice}")))
            }
            (Some(rejection), None) => Err(query_error(rejection)),
            (None, _) => Ok(self.written),
        }
    }
}

/// Converts a write error to the error of a statement.
fn query_error(error: WriteError) -> QueryError {
    match error {
        WriteError::Storage(error) => error.into(),
        WriteError::Replication(error) => error.into(),
        WriteError::Interrupted => QueryError::Internal(error.to_string()),
        WriteError::Partial { .. } => QueryError::WriteRejected(error.to_string()),
        other => QueryError::Invalid(other.to_string()),
    }
}

/// InfluxDB's response: the number of points written.
pub fn written_count_output(written: usize) -> StatementOutput<'static> {
    let count = SeriesChunk {
        key: Arc::new(SeriesKey {
            name: "result".to_string(),
            tags: Vec::new(),
        }),
        columns: Arc::new(vec!["time".to_string(), "written".to_string()]),
        times: Some(ScalarBuffer::from(vec![0_i64])),
        values: vec![Column::Integer(Int64Array::from(vec![written as i64]))],
    };
    StatementOutput::Series(vec![count])
}
