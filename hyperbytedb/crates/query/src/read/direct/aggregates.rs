//! Computes the aggregates of a scan by group and bucket.

mod tasks;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow_schema::{Field, Schema};
use parking_lot::Mutex;
use storage::TimeSpan;

use self::tasks::{Task, list_tasks};
use super::accumulate::{Accumulator, AccumulatorFactory, new_accumulator};
use super::counts;
use super::first_last;
use super::groups::SeriesGroups;
use super::rows::check_memory;
use super::slots::SlotTable;
use super::units::{ScanUnits, has_any_value, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{AggregateCall, Scan, ScanWindow};

/// The aggregates over a subset of the rows.
struct PartialAggregate {
    slots: SlotTable,
    accumulators: Vec<Box<dyn Accumulator>>,
    /// The index of each call's field in the layout.
    fields: Arc<[Option<usize>]>,
}

/// Creates an empty partial aggregate.
type PartialFactory<'a> = &'a (dyn Fn() -> PartialAggregate + Sync);

/// The state shared by all units.
struct AggregatePlan<'a> {
    scan: &'a Scan,
    window: Option<ScanWindow>,
    calls: &'a [AggregateCall],
    /// The index of each call's field in the layout.
    fields: Arc<[Option<usize>]>,
    tasks: Vec<Task<'a>>,
    groups: SeriesGroups,
    row_count: u64,
    bounds: TimeSpan,
    /// True if the scan only counts values and has no filter, so that row counts from file footers can replace reading.
    is_count_only: bool,
}

/// Computes the aggregates; `None` if there are none.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached.
pub fn aggregate(
    scan: &Scan,
    window: Option<ScanWindow>,
    calls: &[AggregateCall],
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<Option<RecordBatch>, QueryError> {
    let field_index = |call: &AggregateCall| {
        units
            .layout
            .field_index(&call.field.name, call.field.field_type)
    };
    let plan = AggregatePlan {
        scan,
        window,
        calls,
        fields: calls.iter().map(field_index).collect(),
        tasks: list_tasks(units),
        groups: SeriesGroups::new(&units.view, &scan.dimensions),
        row_count: units.rows,
        bounds: time_bounds(units),
        is_count_only: counts::is_count_only(&scan.output) && !units.has_filter(),
    };
    if let Some(end) = units.end() {
        let mut total = plan.empty_partial();
        for rows in first_last::read(units, end, context)? {
            plan.aggregate_rows(&mut total, &rows, rows.by_series(), units, context)?;
        }
        return plan.finish(total, Vec::new());
    }
    let mut total = plan.run_pass(&|| plan.empty_partial(), units, context)?;
    let times = plan.find_result_times(&mut total, units, context)?;
    plan.finish(total, times)
}

/// The time range that covers all rows.
fn time_bounds(units: &ScanUnits) -> TimeSpan {
    let view = &units.view;
    let files = view.files.iter().map(|file| file.time_span());
    let runs = view.runs.iter().map(|run| run.time_span());
    let (mut low, mut high) = (i64::MAX, i64::MIN);
    for source in files.chain(runs) {
        low = low.min(source.first.max(view.time.first));
        high = high.max(source.last.min(view.time.last));
    }
    if low > high {
        TimeSpan::new(view.time.first, view.time.first)
    } else {
        TimeSpan::new(low, high)
    }
}

impl AggregatePlan<'_> {
    fn empty_partial(&self) -> PartialAggregate {
        PartialAggregate {
            slots: SlotTable::new(
                self.groups.values.len(),
                self.window,
                self.row_count,
                self.bounds,
                self.scan.time.first,
            ),
            accumulators: self.calls.iter().map(new_accumulator).collect(),
            fields: self.fields.clone(),
        }
    }

    /// Aggregates all units.
    fn run_pass(
        &self,
        new_partial: PartialFactory<'_>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<PartialAggregate, QueryError> {
        let mut total = new_partial();
        if units.threads == 1 {
            for task in &self.tasks {
                context.check()?;
                self.run_task(&mut total, task, units, context)?;
                check_memory(total.bytes(), context)?;
            }
            return Ok(total);
        }
        if total
            .accumulators
            .iter()
            .all(|accumulator| accumulator.is_order_independent())
        {
            return self.run_unordered_pass(total, new_partial, units, context);
        }
        let used_bytes = AtomicUsize::new(0);
        let partials = map_units(&self.tasks, units.threads, context, |task| {
            let mut partial = new_partial();
            self.run_task(&mut partial, task, units, context)?;
            partial.slots.close();
            let bytes = partial.bytes();
            check_memory(
                used_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes,
                context,
            )?;
            Ok(partial)
        })?;
        for partial in partials {
            context.check()?;
            self.merge(&mut total, &partial);
            check_memory(total.bytes(), context)?;
        }
        Ok(total)
    }

    /// Each thread aggregates all of its units into one partial.
    fn run_unordered_pass(
        &self,
        total: PartialAggregate,
        new_partial: PartialFactory<'_>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<PartialAggregate, QueryError> {
        let idle_partials = Mutex::new(vec![total]);
        let (memory_limit, threads) = (context.max_memory_bytes, units.threads.max(1));
        map_units(&self.tasks, units.threads, context, |task| {
            let idle = idle_partials.lock().pop();
            let mut partial = idle.unwrap_or_else(new_partial);
            self.run_task(&mut partial, task, units, context)?;
            if partial.bytes() > memory_limit / threads {
                return Err(QueryError::MemoryLimit {
                    limit_bytes: memory_limit,
                });
            }
            idle_partials.lock().push(partial);
            Ok(())
        })?;
        let mut partials = idle_partials.into_inner().into_iter();
        let mut total = partials.next().unwrap_or_else(new_partial);
        for partial in partials {
            self.merge(&mut total, &partial);
        }
        Ok(total)
    }

    /// Runs a second pass to find the times of results. This is needed for calls such as `percentile`, whose value is
    /// known only after the first pass.
    fn find_result_times(
        &self,
        total: &mut PartialAggregate,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<Vec<Option<Box<dyn Accumulator>>>, QueryError> {
        let calls = self.calls.iter().zip(&mut total.accumulators);
        let second_pass = |(call, accumulator): (&AggregateCall, &mut Box<dyn Accumulator>)| {
            if call.with_time {
                accumulator.second_pass(self.scan.descending)
            } else {
                None
            }
        };
        let factories: Vec<Option<AccumulatorFactory>> = calls.map(second_pass).collect();
        let factory_fields = factories.iter().zip(self.fields.iter());
        let fields: Arc<[_]> = factory_fields
            .filter_map(|(factory, field_index)| factory.as_ref().map(|_| *field_index))
            .collect();
        if fields.is_empty() {
            return Ok(factories.iter().map(|_| None).collect());
        }
        let new_partial = || PartialAggregate {
            slots: total.slots.clone(),
            accumulators: factories
                .iter()
                .flatten()
                .map(|factory| factory())
                .collect(),
            fields: fields.clone(),
        };
        let mut accumulators = self
            .run_pass(&new_partial, units, context)?
            .accumulators
            .into_iter();
        let times = factories.iter().map(|factory| match factory {
            Some(_) => accumulators.next(),
            None => None,
        });
        Ok(times.collect())
    }

    fn merge(&self, total: &mut PartialAggregate, partial: &PartialAggregate) {
        let keys = partial.slots.keys();
        let slots: Vec<usize> = keys
            .iter()
            .map(|(group, start)| total.slots.slot(*group, *start))
            .collect();
        for (target, source) in total.accumulators.iter_mut().zip(&partial.accumulators) {
            target.merge(source.as_ref(), &slots);
        }
    }

    /// Builds the result. `times` are the accumulators of the second pass.
    fn finish(
        &self,
        mut total: PartialAggregate,
        mut times: Vec<Option<Box<dyn Accumulator>>>,
    ) -> Result<Option<RecordBatch>, QueryError> {
        let keys = total.slots.keys();
        if keys.is_empty() {
            return Ok(None);
        }
        let mut order = total.slots.sorted_slots(self.scan.descending);
        times.resize_with(self.calls.len(), || None);
        let mut finish_slots = |order: &[usize]| {
            let mut results: Vec<ArrayRef> = Vec::new();
            let accumulators = total.accumulators.iter_mut().zip(&mut times);
            for (call, (accumulator, times)) in self.calls.iter().zip(accumulators) {
                results.extend(accumulator.finish(order, call.with_time));
                if let Some(times) = times {
                    results.extend(times.finish(order, false));
                }
            }
            results
        };
        let mut results = finish_slots(&order);
        // A bucket in which every call found only nulls is left out.
        if results.iter().all(|result| result.null_count() > 0) {
            let non_empty = (0..order.len()).filter(|row| has_any_value(&results, *row));
            let non_empty: Vec<usize> = non_empty.map(|row| order[row]).collect();
            if non_empty.len() < order.len() {
                order = non_empty;
                results = finish_slots(&order);
            }
        }
        if order.is_empty() {
            return Ok(None);
        }
        let mut arrays: Vec<ArrayRef> = Vec::new();
        for index in 0..self.scan.dimensions.len() {
            let value = |slot: &usize| self.groups.values[keys[*slot].0 as usize][index].as_str();
            arrays.push(Arc::new(StringArray::from_iter_values(
                order.iter().map(value),
            )));
        }
        let times = order.iter().map(|slot| keys[*slot].1);
        arrays.push(Arc::new(Int64Array::from_iter_values(times)));
        arrays.extend(results);
        batch_from_arrays(arrays).map(Some)
    }
}

impl PartialAggregate {
    /// The memory of the retained values, in bytes.
    fn bytes(&self) -> usize {
        self.accumulators
            .iter()
            .map(|accumulator| accumulator.bytes())
            .sum()
    }
}

/// Builds a batch with placeholder column names. Consumers access the columns by position.
pub fn batch_from_arrays(arrays: Vec<ArrayRef>) -> Result<RecordBatch, QueryError> {
    let fields: Vec<Field> = arrays
        .iter()
        .enumerate()
        .map(|(index, array)| Field::new(format!("c{index}"), array.data_type().clone(), true))
        .collect();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), arrays)
        .map_err(|error| crate::expression::column::arrow_error(&error))
}
