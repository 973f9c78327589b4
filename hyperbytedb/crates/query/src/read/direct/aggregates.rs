//! Computes the aggregates of a scan by group and bucket.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use arrow_schema::{Field, Schema};
use parking_lot::Mutex;
use storage::{Rows, SeriesId, long_work};

use super::accumulate::{Accumulate, Again, accumulator, counts_of};
use super::counts::{self, Counted};
use super::ends;
use super::groups::{Groups, NO_GROUP};
use super::rows::check_memory;
use super::slots::Slots;
use super::units::{ScanUnit, ScanUnits, for_each, has_any};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::field::field_array;
use crate::scan::{Aggregate, Scan, Window};

/// The approximate size of one call's state in a slot, in bytes.
const SLOT_BYTES: usize = 40;

/// The bytes counted as read for a row in memory: its series and its time.
const ROW_BYTES: u64 = 12;
const VALUE_BYTES: u64 = 8;

/// The aggregates of some of the rows.
struct Partial {
    slots: Slots,
    calls: Vec<Box<dyn Accumulate>>,
    /// The index of each call's field in the layout.
    fields: Arc<[Option<usize>]>,
}

/// Creates an empty partial aggregate.
type Make<'a> = &'a (dyn Fn() -> Partial + Sync);

/// The state shared by all units.
struct Plan<'a> {
    scan: &'a Scan,
    window: Option<Window>,
    calls: &'a [Aggregate],
    /// The index of each call's field in the layout.
    fields: Arc<[Option<usize>]>,
    groups: Groups,
    rows: u64,
    bounds: (i64, i64),
    /// True if rows need not be read when their number is known.
    only_counts: bool,
}

/// Computes the aggregates; `None` if there are none.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached.
pub fn aggregate(
    scan: &Scan,
    window: Option<Window>,
    calls: &[Aggregate],
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<Option<RecordBatch>, QueryError> {
    let place = |call: &Aggregate| units.layout.field(&call.field.name, call.field.field_type);
    let plan = Plan {
        scan,
        window,
        calls,
        fields: calls.iter().map(place).collect(),
        groups: Groups::new(&units.view, &scan.dimensions),
        rows: units.rows,
        bounds: bounds_of(units),
        only_counts: counts::are_all(&scan.output) && !units.has_filter(),
    };
    if let Some(end) = units.end() {
        let mut total = plan.empty();
        for rows in ends::read(units, end, context)? {
            plan.collect(&mut total, &rows, rows.by_series(), units, context)?;
        }
        return plan.finish(total, Vec::new());
    }
    let mut total = plan.pass(&|| plan.empty(), units, context)?;
    let times = plan.times(&mut total, units, context)?;
    plan.finish(total, times)
}

/// The time range that covers all rows.
fn bounds_of(units: &ScanUnits) -> (i64, i64) {
    let view = &units.view;
    let files = view.files.iter().map(|file| (file.min_time, file.max_time));
    let runs = view.runs.iter().map(|run| (run.min_time, run.max_time));
    let (mut low, mut high) = (i64::MAX, i64::MIN);
    for (min, max) in files.chain(runs) {
        low = low.min(min.max(view.time.0));
        high = high.max(max.min(view.time.1));
    }
    if low > high {
        (view.time.0, view.time.0)
    } else {
        (low, high)
    }
}

impl Plan<'_> {
    fn empty(&self) -> Partial {
        Partial {
            slots: Slots::new(
                self.groups.values.len(),
                self.window,
                self.rows,
                self.bounds,
                self.scan.time.min,
            ),
            calls: self.calls.iter().map(accumulator).collect(),
            fields: self.fields.clone(),
        }
    }

    /// Aggregates all units.
    fn pass(
        &self,
        make: Make<'_>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<Partial, QueryError> {
        let mut total = make();
        if units.threads == 1 {
            for unit in &units.list {
                context.check()?;
                self.unit(&mut total, unit, units, context)?;
                check_memory(total.bytes(), context)?;
            }
            return Ok(total);
        }
        if total.calls.iter().all(|call| call.is_exact()) {
            return self.pass_in_any_order(total, make, units, context);
        }
        let held = AtomicUsize::new(0);
        let partials = for_each(&units.list, units.threads, context, |unit| {
            let mut partial = make();
            self.unit(&mut partial, unit, units, context)?;
            partial.slots.close();
            let bytes = partial.bytes();
            check_memory(held.fetch_add(bytes, Ordering::Relaxed) + bytes, context)?;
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
    fn pass_in_any_order(
        &self,
        total: Partial,
        make: Make<'_>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<Partial, QueryError> {
        let free = Mutex::new(vec![total]);
        let (held, part) = (context.memory_bytes_max, units.threads.max(1));
        for_each(&units.list, units.threads, context, |unit| {
            let taken = free.lock().pop();
            let mut partial = taken.unwrap_or_else(make);
            self.unit(&mut partial, unit, units, context)?;
            if partial.bytes() > held / part {
                return Err(QueryError::Memory { limit_bytes: held });
            }
            free.lock().push(partial);
            Ok(())
        })?;
        let mut partials = free.into_inner().into_iter();
        let mut total = partials.next().unwrap_or_else(make);
        for partial in partials {
            self.merge(&mut total, &partial);
        }
        Ok(total)
    }

    /// Runs a second pass for the calls that can find the times of their results only after the values are known.
    fn times(
        &self,
        total: &mut Partial,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<Vec<Option<Box<dyn Accumulate>>>, QueryError> {
        let wanted = self.calls.iter().zip(&mut total.calls);
        let again = |(call, collected): (&Aggregate, &mut Box<dyn Accumulate>)| match call.with_time
        {
            true => collected.again(self.scan.descending),
            false => None,
        };
        let again: Vec<Option<Again>> = wanted.map(again).collect();
        let places = again.iter().zip(self.fields.iter());
        let fields: Arc<[_]> = places
            .filter_map(|(again, place)| again.as_ref().map(|_| *place))
            .collect();
        if fields.is_empty() {
            return Ok(again.iter().map(|_| None).collect());
        }
        let make = || Partial {
            slots: total.slots.clone(),
            calls: again.iter().flatten().map(|again| again()).collect(),
            fields: fields.clone(),
        };
        let mut found = self.pass(&make, units, context)?.calls.into_iter();
        let times = again.iter().map(|again| match again {
            Some(_) => found.next(),
            None => None,
        });
        Ok(times.collect())
    }

    /// Aggregates a unit, in place if possible.
    fn unit(
        &self,
        partial: &mut Partial,
        unit: &ScanUnit,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        if let Some(unit) = units.in_place(unit) {
            let bytes = ROW_BYTES + VALUE_BYTES * units.layout.column_ids().len() as u64;
            context.scan_budget.add(unit.rows, unit.rows * bytes);
            return self.collect(partial, &unit.run.rows, unit.by_series(), units, context);
        }
        if self.only_counts
            && let ScanUnit::File(file) = unit
            && let Some(counted) = counts::of_file(units, file, &partial.fields)?
        {
            self.count(partial, &counted);
            return match counted.rest {
                Some(rest) => self.read(partial, &ScanUnit::File(rest), units, context),
                None => Ok(()),
            };
        }
        self.read(partial, unit, units, context)
    }

    fn read(
        &self,
        partial: &mut Partial,
        unit: &ScanUnit,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        for rows in units.read(unit, &context.scan_budget)? {
            self.collect(partial, &rows, rows.by_series(), units, context)?;
        }
        Ok(())
    }

    /// Counts rows whose number is known without reading them.
    fn count(&self, partial: &mut Partial, counted: &Counted) {
        let start = self.scan.time.min;
        let (mut slots, mut rows) = (Vec::new(), Vec::new());
        for (series, count) in &counted.series {
            let group = self.groups.of(*series);
            if group != NO_GROUP {
                slots.push(partial.slots.slot(group, start));
                rows.push(*count as i64);
            }
        }
        for (call, holds) in partial.calls.iter_mut().zip(&counted.holds) {
            if *holds {
                call.merge(counts_of(rows.clone()).as_ref(), &slots);
            }
        }
    }

    fn collect(
        &self,
        partial: &mut Partial,
        rows: &Rows,
        stretches: impl Iterator<Item = (SeriesId, Range<usize>)>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        let arrays = arrays_of(&partial.fields, rows, units)?;
        for (series, stretch) in stretches {
            let group = self.groups.of(series);
            long_work::yield_if_due();
            if group != NO_GROUP {
                self.stretch(partial, group, rows, stretch, &arrays);
            }
        }
        check_memory(
            partial.slots.keys().len() * self.calls.len() * SLOT_BYTES,
            context,
        )
    }

    /// Aggregates rows of one series and splits them at the ends of buckets.
    fn stretch(
        &self,
        partial: &mut Partial,
        group: u32,
        rows: &Rows,
        range: Range<usize>,
        arrays: &[ArrayRef],
    ) {
        let mut from = range.start;
        let (mut before, mut length) = (None, 1);
        while from < range.end {
            let (start, last) = match before {
                Some(before) => partial.slots.bucket_after(before, rows.times[from]),
                None => partial.slots.bucket(rows.times[from]),
            };
            before = Some(last);
            let rest = &rows.times[from..range.end];
            length = end_of_bucket(rest, last, length);
            let to = from + length;
            let slot = partial.slots.slot(group, start);
            for (call, array) in partial.calls.iter_mut().zip(arrays) {
                call.update(slot, array, &rows.times, from..to);
            }
            from = to;
        }
    }

    fn merge(&self, total: &mut Partial, partial: &Partial) {
        let keys = partial.slots.keys();
        let slots: Vec<usize> = keys
            .iter()
            .map(|(group, start)| total.slots.slot(*group, *start))
            .collect();
        for (into, from) in total.calls.iter_mut().zip(&partial.calls) {
            into.merge(from.as_ref(), &slots);
        }
    }

    /// Builds the result. `times` are the accumulators of the second pass.
    fn finish(
        &self,
        mut total: Partial,
        mut times: Vec<Option<Box<dyn Accumulate>>>,
    ) -> Result<Option<RecordBatch>, QueryError> {
        let keys = total.slots.keys();
        if keys.is_empty() {
            return Ok(None);
        }
        let mut order = total.slots.in_order(self.scan.descending);
        times.resize_with(self.calls.len(), || None);
        let mut results_of = |order: &[usize]| {
            let mut results: Vec<ArrayRef> = Vec::new();
            let collected = total.calls.iter_mut().zip(&mut times);
            for (call, (collected, times)) in self.calls.iter().zip(collected) {
                results.extend(collected.finish(order, call.with_time));
                if let Some(times) = times {
                    results.extend(times.finish(order, false));
                }
            }
            results
        };
        let mut results = results_of(&order);
        // A bucket in which every call found only nulls is left out.
        if results.iter().all(|result| result.null_count() > 0) {
            let kept = (0..order.len()).filter(|row| has_any(&results, *row));
            let kept: Vec<usize> = kept.map(|row| order[row]).collect();
            if kept.len() < order.len() {
                order = kept;
                results = results_of(&order);
            }
        }
        if order.is_empty() {
            return Ok(None);
        }
        let mut arrays: Vec<ArrayRef> = Vec::new();
        for at in 0..self.scan.dimensions.len() {
            let value = |slot: &usize| self.groups.values[keys[*slot].0 as usize][at].as_str();
            arrays.push(Arc::new(StringArray::from_iter_values(
                order.iter().map(value),
            )));
        }
        let times = order.iter().map(|slot| keys[*slot].1);
        arrays.push(Arc::new(Int64Array::from_iter_values(times)));
        arrays.extend(results);
        batch_of(arrays).map(Some)
    }
}

impl Partial {
    /// The memory of the retained values, in bytes.
    fn bytes(&self) -> usize {
        self.calls.iter().map(|call| call.bytes()).sum()
    }
}

/// The values of some fields. Fields that the table lacks are null.
fn arrays_of(
    fields: &[Option<usize>],
    rows: &Rows,
    units: &ScanUnits,
) -> Result<Vec<ArrayRef>, QueryError> {
    let array = |place: &Option<usize>| match place {
        Some(at) => field_array(&units.layout.fields[*at], rows),
        None => Ok(arrow_array::new_null_array(
            &arrow_schema::DataType::Null,
            rows.len(),
        )),
    };
    let arrays: Result<_, _> = fields.iter().map(array).collect();
    arrays.map_err(|error| crate::expression::column::arrow_error(&error))
}

/// The number of ascending times up to and including `last`. The buckets of a regular series have the same length, so
/// that of the previous one is a good `guess`; it must not be 0.
fn end_of_bucket(times: &[i64], last: i64, guess: usize) -> usize {
    if matches!(times.get(guess - 1..), Some([inside, outside, ..]) if *inside <= last && last < *outside)
    {
        return guess;
    }
    // Most buckets are either short or contain all remaining rows.
    if times.last().is_some_and(|time| *time <= last) {
        return times.len();
    }
    let mut reach = 1;
    while reach < times.len() && times[reach] <= last {
        reach *= 2;
    }
    let from = reach / 2;
    from + times[from..reach.min(times.len())].partition_point(|time| *time <= last)
}

/// Builds a batch whose column names are never read.
pub fn batch_of(arrays: Vec<ArrayRef>) -> Result<RecordBatch, QueryError> {
    let fields: Vec<Field> = arrays
        .iter()
        .enumerate()
        .map(|(at, array)| Field::new(format!("c{at}"), array.data_type().clone(), true))
        .collect();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), arrays)
        .map_err(|error| crate::expression::column::arrow_error(&error))
}

#[cfg(test)]
mod tests {
    use super::end_of_bucket;

    #[test]
    fn the_end_of_a_bucket_is_found_wherever_it_lies() {
        let times: Vec<i64> = (0..100).collect();
        for last in 0..120 {
            for guess in 1..120 {
                assert_eq!(
                    end_of_bucket(&times, last, guess),
                    (last as usize + 1).min(100)
                );
            }
        }
    }
}
