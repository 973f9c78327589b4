//! `EXPLAIN` and `EXPLAIN ANALYZE`: list the scans of a `SELECT` and how they are executed.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use influxql::ast::SelectStatement;
use influxql::format_duration;
use parking_lot::Mutex;
use points::calendar::rfc3339;

use super::execute_select;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::output::SeriesChunk;
use crate::scan::{
    AggregateCall, AggregateFunction, BatchStream, GroupVisitor, Scan, ScanOutput, ScanPlan,
    ScanReader, ScanWindow, SeriesEnd,
};
use crate::schema::SchemaView;
use crate::show::{result_chunk, string_column};

/// Returns the lines of `EXPLAIN` in InfluxDB's columns. Both forms execute the statement: `EXPLAIN ANALYZE` reads the
/// data and discards the rows, while `EXPLAIN` uses scans that return no rows.
///
/// # Errors
/// As the `SELECT` itself.
pub fn explain(
    select: &SelectStatement,
    analyze: bool,
    schema: &dyn SchemaView,
    reader: &dyn ScanReader,
    context: &QueryContext,
) -> Result<Vec<SeriesChunk>, QueryError> {
    let recorder = RecordingReader {
        reader,
        analyze,
        scans: Mutex::default(),
    };
    let start = Instant::now();
    let output = execute_select(select, schema, &recorder, context)?;
    let planning_time = start.elapsed();

    let mut rows = 0;
    let mut series = 0;
    let mut last: Option<SeriesChunk> = None;
    for chunk in output.chunks {
        let chunk = chunk?;
        rows += chunk.rows();
        series += usize::from(last.as_ref().is_none_or(|last| !last.continues(&chunk)));
        last = Some(chunk);
    }

    let mut lines: Vec<String> = Vec::new();
    for scan in recorder.scans.lock().iter() {
        lines.extend(scan.lines(analyze));
    }
    if lines.is_empty() {
        lines.push("no scans".to_owned());
    }

    if analyze {
        lines.push(format!(
            "read: {} rows, {} bytes",
            context.scan_budget.rows(),
            context.scan_budget.bytes()
        ));
        lines.push(format!(
            "summarized_rows: {}",
            context.scan_budget.summarized_rows()
        ));
        lines.push(format!(
            "result: {rows} rows in {series} series, planned in {planning_time:.1?}, total time {:.1?}",
            start.elapsed()
        ));
    }

    let column = string_column(lines.iter().map(String::as_str));
    let title = if analyze {
        "EXPLAIN ANALYZE"
    } else {
        "QUERY PLAN"
    };
    Ok(vec![result_chunk("", &[title], vec![column])])
}

/// A reader that records every scan.
struct RecordingReader<'a> {
    reader: &'a dyn ScanReader,
    analyze: bool,
    scans: Mutex<Vec<RecordedScan>>,
}

struct RecordedScan {
    scan: Scan,
    plan: Option<ScanPlan>,
    counters: Arc<ScanCounters>,
}

/// The rows and the time of one scan.
#[derive(Default)]
struct ScanCounters {
    rows: AtomicU64,
    batches: AtomicU64,
    /// The time spent in the reader.
    nanos: AtomicU64,
}

impl ScanCounters {
    /// Measures the time of one step of the reader.
    fn timed<T>(&self, step: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let result = step();
        let nanos = u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX);
        self.nanos.fetch_add(nanos, Ordering::Relaxed);
        result
    }
}

impl ScanReader for RecordingReader<'_> {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError> {
        let plan = self.reader.explain(scan, context)?;
        let counters = Arc::<ScanCounters>::default();
        self.scans.lock().push(RecordedScan {
            scan: scan.clone(),
            plan,
            counters: Arc::clone(&counters),
        });
        if !self.analyze {
            return Ok(Box::new(std::iter::empty()));
        }
        let mut batches = counters.timed(|| self.reader.scan(scan, context))?;
        Ok(Box::new(std::iter::from_fn(move || {
            let batch = counters.timed(|| batches.next())?;
            if let Ok(batch) = &batch {
                counters.batches.fetch_add(1, Ordering::Relaxed);
                let rows = batch.num_rows() as u64;
                counters.rows.fetch_add(rows, Ordering::Relaxed);
            }
            Some(batch)
        })))
    }

    fn visit_groups(
        &self,
        scan: &Scan,
        context: &QueryContext,
        visit: &mut GroupVisitor<'_>,
    ) -> Result<(), QueryError> {
        if !self.analyze {
            return Ok(());
        }
        self.reader.visit_groups(scan, context, visit)
    }

    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError> {
        self.reader.explain(scan, context)
    }

    fn is_plan_only(&self) -> bool {
        !self.analyze
    }
}

impl RecordedScan {
    fn lines(&self, analyze: bool) -> Vec<String> {
        let scan = &self.scan;
        let table = &scan.table;
        let mut lines = vec![format!(
            "SCAN {}.{}.{}",
            table.database, table.policy, table.measurement
        )];
        let mut line = |text: String| lines.push(format!("  {text}"));

        line(format!(
            "time: {} to {}",
            rfc3339(scan.time.first),
            rfc3339(scan.time.last)
        ));
        if let Some(filter) = &scan.filter {
            line(format!("filter: {filter}"));
        }
        if !scan.dimensions.is_empty() {
            line(format!("group by: {}", scan.dimensions.join(", ")));
        }
        let order = if scan.descending {
            "descending"
        } else {
            "ascending"
        };
        line(format!(
            "output: {}, ordered by time {order}",
            describe_output(&scan.output)
        ));

        match &self.plan {
            None => line("measurement not found".to_owned()),
            Some(plan) => {
                line(format!("executor: {} ({})", plan.executor, plan.reason));
                line(format!("series: {} of {}", plan.series, plan.total_series));
                line(format!(
                    "sources: {} files ({} bytes), {} memtable runs, about {} rows, {} merge windows",
                    plan.files, plan.file_bytes, plan.runs, plan.rows, plan.merge_windows
                ));
                if plan.files > 0 && matches!(scan.output, ScanOutput::Aggregates { .. }) {
                    line(describe_summaries(plan));
                }
            }
        }

        if analyze {
            let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
            line(format!(
                "returned: {} rows in {} batches, {:.1?} in the executor",
                get(&self.counters.rows),
                get(&self.counters.batches),
                Duration::from_nanos(get(&self.counters.nanos))
            ));
        }
        lines
    }
}

/// Tells how many files have a summary of each block length, whether or not the scan uses it.
fn describe_summaries(plan: &ScanPlan) -> String {
    let mut files_by_length = BTreeMap::<i64, u64>::new();
    for block_ns in &plan.summary_blocks_ns {
        *files_by_length.entry(*block_ns).or_default() += 1;
    }
    let describe = |(block_ns, files)| {
        format!(
            "{files} files with blocks of {}, ",
            format_duration(block_ns)
        )
    };
    let with_summary: String = files_by_length.into_iter().map(describe).collect();
    let without = plan.files - plan.summary_blocks_ns.len() as u64;
    format!("summaries: {with_summary}{without} files without")
}

fn describe_output(output: &ScanOutput) -> String {
    match output {
        ScanOutput::Rows {
            fields,
            tags,
            limit,
            top_n,
            end_rows,
        } => {
            let names = fields.iter().map(|field| &field.name).chain(tags);
            let mut text = format!(
                "raw points ({})",
                names.cloned().collect::<Vec<_>>().join(", ")
            );
            if let Some(limit) = limit {
                // Writing to a string cannot fail.
                let _infallible = write!(text, ", limit {limit} per group");
            }
            if let Some(top_n) = top_n {
                let _infallible = write!(text, ", top or bottom {} per series", top_n.count);
            }
            if let Some(rows) = end_rows {
                let end = match rows.end {
                    SeriesEnd::First => "first",
                    SeriesEnd::Last => "last",
                };
                let _infallible = write!(text, ", {end} {} per group", fields[rows.field].name);
            }
            text
        }
        ScanOutput::Aggregates { window, calls } => {
            let describe_call = |call: &AggregateCall| {
                if let AggregateFunction::Percentile(percent) = call.function {
                    return format!("percentile({}, {})", call.field.name, percent.value());
                }
                let function = format!("{:?}", call.function).to_lowercase();
                format!("{function}({})", call.field.name)
            };
            let mut text = calls
                .iter()
                .map(describe_call)
                .collect::<Vec<_>>()
                .join(", ");
            if let Some(window) = window {
                let every = match window {
                    ScanWindow::Calendar(buckets) if buckets.months > 0 => {
                        format!("{}mo", buckets.months)
                    }
                    _ => format_duration(window.every()),
                };
                let _infallible = write!(text, " per {every}");
            }
            text
        }
    }
}
