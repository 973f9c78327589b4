//! Computes the aggregates of a scan by group and bucket.

mod batches;
mod sparse;
mod tasks;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use arrow_schema::{Field, Schema};
use parking_lot::Mutex;
use storage::{ReadView, SortedRun, TimeSpan};

use self::batches::AggregateBatches;
use self::tasks::{Task, list_tasks};
use super::accumulate::{Accumulator, AccumulatorFactory, new_accumulator};
use super::counts;
use super::first_last;
use super::groups::SeriesGroups;
use super::slots::SlotTable;
use super::units::{ScanUnits, has_any_value, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::Reservation;
use crate::read::cost::result_cost;
use crate::scan::{AggregateCall, BatchStream, Scan, ScanWindow};
use crate::scan_budget::ScanBudget;

/// The approximate size of one call's state in a slot, in bytes.
const SLOT_BYTES: usize = 40;
/// Many rows justify a large dense table of slots, but only one cell for this many bytes of the memory limit.
const LIMIT_BYTES_PER_CELL: usize = 16;

/// The aggregates over a subset of the rows.
struct PartialAggregate {
    slots: SlotTable,
    accumulators: Vec<Box<dyn Accumulator>>,
    /// The index of each call's field in the layout.
    fields: Arc<[Option<usize>]>,
    /// The number of accumulators that may get values.
    active_calls: usize,
    /// The memory of the retained values when they were last counted, in bytes.
    value_bytes: usize,
    memory: Reservation,
}

/// Creates an empty partial aggregate.
type PartialFactory<'a> = &'a (dyn Fn() -> PartialAggregate + Sync);

/// Creates the accumulator of a call.
pub type CallAccumulator<'a> = &'a (dyn Fn(&AggregateCall) -> Box<dyn Accumulator> + Sync);

/// The state shared by all units.
struct AggregatePlan<'a> {
    scan: &'a Scan,
    budget: &'a ScanBudget,
    window: Option<ScanWindow>,
    calls: &'a [AggregateCall],
    new_accumulator: CallAccumulator<'a>,
    /// The index of each call's field in the layout.
    fields: Arc<[Option<usize>]>,
    tasks: Vec<Task<'a>>,
    groups: SeriesGroups,
    /// The number of rows for which the table of slots is laid out.
    row_count: u64,
    bounds: TimeSpan,
    /// True if the scan only counts values and has no filter, so that row counts from file footers can replace reading.
    is_count_only: bool,
}

/// Computes the aggregates. No batch is empty.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached.
pub fn aggregate(
    scan: &Scan,
    window: Option<ScanWindow>,
    calls: &[AggregateCall],
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<BatchStream, QueryError> {
    aggregate_with(scan, window, calls, &new_accumulator, units, context)
}

/// As [`aggregate`], with other accumulators than the usual ones of the calls.
///
/// # Errors
/// As [`aggregate`].
pub fn aggregate_with(
    scan: &Scan,
    window: Option<ScanWindow>,
    calls: &[AggregateCall],
    new_accumulator: CallAccumulator<'_>,
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<BatchStream, QueryError> {
    let field_index = |call: &AggregateCall| {
        units
            .layout
            .field_index(&call.field.name, call.field.field_type)
    };

    let plan = AggregatePlan {
        scan,
        budget: &context.scan_budget,
        window,
        calls,
        new_accumulator,
        fields: calls.iter().map(field_index).collect(),
        tasks: list_tasks(units),
        groups: SeriesGroups::new(units, &scan.dimensions, context)?,
        row_count: units
            .rows
            .min((context.max_memory_bytes / LIMIT_BYTES_PER_CELL) as u64),
        bounds: time_bounds(&units.view),
        is_count_only: counts::is_count_only(&scan.output) && !units.has_filter(),
    };
    let cells = (plan.groups.count() as u64).saturating_mul(count_windows(window, &units.view));
    let cost = result_cost(cells.min(units.rows), calls.len());
    context.scan_budget.check(cost)?;

    let new_partial = || plan.empty_partial(context);

    if let Some(end) = units.end() {
        let mut total = new_partial();
        first_last::read(units, end, context, |rows| {
            plan.aggregate_rows(&mut total, rows, rows.by_series(), units)?;
            total.reserve()
        })?;
        return plan.finish(total, Vec::new());
    }

    if let Some(limit_scan) = units.limit_scan() {
        let total = Mutex::new(new_partial());
        limit_scan.read(scan, units, &plan.groups, context, |rows| {
            let mut total = total.lock();
            plan.aggregate_rows(&mut total, rows, rows.by_series(), units)?;
            total.reserve()
        })?;
        return plan.finish(total.into_inner(), Vec::new());
    }

    let has_constant_state = calls.iter().all(|call| call.function.has_constant_state());
    let mut total = match plan.run_pass(&new_partial, units, context) {
        // Each thread has its own copy of the buckets. A scan of several groups is split instead.
        Err(QueryError::MemoryLimit { .. })
            if units.threads > 1 && plan.groups.count() == 1 && has_constant_state =>
        {
            plan.run_serial_pass(new_partial(), units, context)?
        }
        result => result?,
    };

    let times = plan.find_result_times(&mut total, units, context)?;
    plan.finish(total, times)
}

/// The approximate number of buckets in which the view has rows.
pub fn count_windows(window: Option<ScanWindow>, view: &ReadView) -> u64 {
    let time = time_bounds(view);
    let length = time.last.abs_diff(time.first);
    window.map_or(1, |window| {
        (length / window.every().cast_unsigned().max(1)).saturating_add(1)
    })
}

/// The time range that covers all rows.
fn time_bounds(view: &ReadView) -> TimeSpan {
    let files = view.files.iter().map(|file| file.time_span());
    let runs = view.runs.iter().flat_map(SortedRun::time_spans);
    let mut low = i64::MAX;
    let mut high = i64::MIN;
    for source in files
        .chain(runs)
        .filter(|source| source.overlaps(view.time))
    {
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
    fn empty_partial(&self, context: &QueryContext) -> PartialAggregate {
        PartialAggregate {
            slots: SlotTable::new(
                self.groups.count(),
                self.window,
                self.row_count,
                self.bounds,
                self.scan.time.first,
            ),
            accumulators: self.calls.iter().map(self.new_accumulator).collect(),
            fields: self.fields.clone(),
            active_calls: self.calls.len(),
            value_bytes: 0,
            memory: Reservation::new(context),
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
        // Not for the other partials, since a unit fills only a few of the slots.
        let slots = total.slots.reserve(self.row_count);
        for accumulator in &mut total.accumulators {
            accumulator.reserve(slots);
        }

        let is_order_independent = || total.accumulators.iter().all(|a| a.is_order_independent());
        if units.threads == 1 {
            self.run_serial_pass(total, units, context)
        } else if is_order_independent() {
            self.run_unordered_pass(total, new_partial, units, context)
        } else {
            self.run_ordered_pass(total, new_partial, units, context)
        }
    }

    fn run_serial_pass(
        &self,
        mut total: PartialAggregate,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<PartialAggregate, QueryError> {
        for task in &self.tasks {
            context.check()?;
            self.run_task(&mut total, task, units, context)?;
            total.reserve()?;
        }
        Ok(total)
    }

    /// Each unit gets a partial of its own, which is merged as soon as those of all earlier units are. Sums of floats
    /// thus do not depend on the timing of the threads.
    fn run_ordered_pass(
        &self,
        total: PartialAggregate,
        new_partial: PartialFactory<'_>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<PartialAggregate, QueryError> {
        let tasks: Vec<_> = self.tasks.iter().enumerate().collect();
        let state = Mutex::new((total, 0_usize, BTreeMap::new()));
        map_units(&tasks, units.threads, context, |(index, task)| {
            let mut partial = new_partial();
            partial.active_calls = task.count_calls(&partial.fields, &units.layout);
            self.run_task(&mut partial, task, units, context)?;
            partial.slots.close();
            partial.reserve()?;
            let mut state = state.lock();
            let (total, next, waiting) = &mut *state;
            waiting.insert(*index, partial);
            while let Some(partial) = waiting.remove(&*next) {
                total.merge(partial)?;
                *next += 1;
            }
            Ok(())
        })?;
        Ok(state.into_inner().0)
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
        map_units(&self.tasks, units.threads, context, |task| {
            let idle = idle_partials.lock().pop();
            let mut partial = idle.unwrap_or_else(new_partial);
            self.run_task(&mut partial, task, units, context)?;
            partial.reserve()?;
            idle_partials.lock().push(partial);
            Ok(())
        })?;
        let mut partials = idle_partials.into_inner().into_iter();
        let mut total = partials.next().unwrap_or_else(new_partial);
        for partial in partials {
            total.merge(partial)?;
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
            active_calls: fields.len(),
            value_bytes: 0,
            memory: Reservation::new(context),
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

    /// Builds the result. `times` are the accumulators of the second pass.
    fn finish(
        self,
        mut total: PartialAggregate,
        mut times: Vec<Option<Box<dyn Accumulator>>>,
    ) -> Result<BatchStream, QueryError> {
        let keys = total.slots.keys();
        if keys.is_empty() {
            return Ok(Box::new(std::iter::empty()));
        }
        for (call, accumulator) in self.calls.iter().zip(&total.accumulators) {
            if accumulator.has_overflow() {
                let field = Some(call.field.name.clone());
                self.budget
                    .report_overflow(QueryError::SumOverflow { field })?;
            }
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
        let starts = Int64Array::from_iter_values(order.iter().map(|slot| keys[*slot].1));
        results.insert(0, Arc::new(starts));
        let row_groups = order.iter().map(|slot| keys[*slot].0).collect();
        let batches = AggregateBatches::new(self.groups, row_groups, results, total.memory)?;
        Ok(Box::new(batches))
    }
}

impl PartialAggregate {
    /// Reserves the memory of the slots and of the retained values.
    fn reserve(&mut self) -> Result<(), QueryError> {
        self.value_bytes = self.accumulators.iter().map(|a| a.bytes()).sum();
        self.reserve_slots()
    }

    /// As [`PartialAggregate::reserve`], but does not count the values again, which may visit every slot.
    fn reserve_slots(&mut self) -> Result<(), QueryError> {
        let slot_bytes = self.slots.keys().len() * self.active_calls * SLOT_BYTES;
        self.memory.track(slot_bytes + self.value_bytes)
    }

    fn merge(&mut self, other: PartialAggregate) -> Result<(), QueryError> {
        let keys = other.slots.keys();
        let slots: Vec<usize> = keys
            .iter()
            .map(|(group, start)| self.slots.slot(*group, *start))
            .collect();
        for (target, source) in self.accumulators.iter_mut().zip(&other.accumulators) {
            target.merge(source.as_ref(), &slots)?;
        }
        drop(other);
        self.reserve()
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
