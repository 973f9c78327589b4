//! Adds rows and summarized blocks to a partial aggregate.

use std::ops::Range;

use arrow_array::ArrayRef;
use storage::{FileSection, ReadView, Rows, SeriesId, SummaryPart, long_work};

use super::{AggregatePlan, PartialAggregate};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::rows_per_unit;
use crate::read::direct::accumulate::{Accumulator, from_counts};
use crate::read::direct::counts::{self, KnownCounts};
use crate::read::direct::groups::NO_GROUP;
use crate::read::direct::units::{ScanUnit, ScanUnits};
use crate::read::field::field_array;

/// The bytes charged to the scan budget for the series and time of each in-memory row.
const ROW_BYTES: u64 = 12;
const VALUE_BYTES: u64 = 8;

/// What a thread aggregates in one step.
pub enum Task<'a> {
    Rows(&'a ReadView, &'a ScanUnit),
    Section(&'a ReadView, &'a FileSection),
    Summary(&'a SummaryPart),
}

/// Lists rows before summaries: a gap may take much longer than a summary, and should not be left for the end. Sections
/// take longer still but come last, or the results of all later tasks would pile up while they wait to be merged.
pub fn list_tasks(units: &ScanUnits) -> Vec<Task<'_>> {
    let rows = units.all().into_iter();
    let rows = rows.map(|(view, unit)| Task::Rows(view, unit));
    let sections = units
        .lists
        .iter()
        .flat_map(|list| (list.streamed.iter()).map(|section| Task::Section(&list.view, section)));
    let summaries = units.summaries.iter().map(Task::Summary);
    rows.chain(summaries).chain(sections).collect()
}

impl AggregatePlan<'_> {
    pub(super) fn run_task(
        &self,
        partial: &mut PartialAggregate,
        task: &Task<'_>,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        match task {
            Task::Rows(view, unit) => self.aggregate_unit(partial, view, unit, units, context),
            Task::Section(view, section) => {
                self.aggregate_section(partial, view, section, units, context)
            }
            Task::Summary(part) => self.aggregate_summary(partial, part, units, context),
        }
    }

    fn aggregate_section(
        &self,
        partial: &mut PartialAggregate,
        view: &ReadView,
        section: &FileSection,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        let mut stream = view.stream_parts(section)?;
        while let Some(parts) = stream.next_parts(rows_per_unit(units.layout.fields.len()))? {
            context.check()?;
            for part in parts {
                context.check()?;
                self.aggregate_unit(partial, view, &ScanUnit::File(part), units, context)?;
                partial.reserve()?;
            }
        }
        Ok(())
    }

    fn aggregate_summary(
        &self,
        partial: &mut PartialAggregate,
        part: &SummaryPart,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        let Some(blocks) = units.view.read_summary_part(part) else {
            return self.aggregate_unsummarized(partial, part, units, context);
        };
        context.scan_budget.add_summarized_rows(blocks.rows);
        let update = |accumulators: &mut [Box<dyn Accumulator>], slot, range: Range<usize>| {
            for (accumulator, values) in accumulators.iter_mut().zip(&blocks.calls) {
                if let Some(values) = values {
                    accumulator.update_blocks(slot, values, &blocks.starts, range.clone());
                }
            }
        };
        self.update_buckets(
            partial,
            &blocks.starts,
            blocks.series.iter().cloned(),
            update,
        )
    }

    /// Reads the rows that an unreadable part of a summary stands for.
    fn aggregate_unsummarized(
        &self,
        partial: &mut PartialAggregate,
        part: &SummaryPart,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        let budget = &context.scan_budget;
        for view in units.view.summarized_rows(part) {
            let source = ScanUnits::from_view(view, self.scan, true, 1, context)?;
            budget.check(source.cost(&self.scan.output))?;
            for task in list_tasks(&source) {
                context.check()?;
                self.run_task(partial, &task, &source, context)?;
            }
        }
        Ok(())
    }

    /// Aggregates a unit, without copying or reading its rows if possible.
    fn aggregate_unit(
        &self,
        partial: &mut PartialAggregate,
        view: &ReadView,
        unit: &ScanUnit,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        if let Some(unit) = units.as_in_place_run(unit) {
            let bytes = ROW_BYTES + VALUE_BYTES * units.layout.column_ids().len() as u64;
            context.scan_budget.add(unit.rows, unit.rows * bytes);
            return self.aggregate_rows(partial, &unit.run.rows, unit.by_series(), units);
        }
        if self.is_count_only
            && let ScanUnit::File(file) = unit
            && let Some(known_counts) = counts::count_file_part(units, view, file, &partial.fields)?
        {
            self.add_known_counts(partial, &known_counts);
            return match known_counts.uncounted {
                Some(rest) => {
                    self.read_and_aggregate(partial, view, &ScanUnit::File(rest), units, context)
                }
                None => Ok(()),
            };
        }
        self.read_and_aggregate(partial, view, unit, units, context)
    }

    fn read_and_aggregate(
        &self,
        partial: &mut PartialAggregate,
        view: &ReadView,
        unit: &ScanUnit,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<(), QueryError> {
        units.visit(view, unit, context, &mut |rows| {
            self.aggregate_rows(partial, rows, rows.by_series(), units)
        })
    }

    /// Adds the row counts from a file footer to the accumulators.
    fn add_known_counts(&self, partial: &mut PartialAggregate, known_counts: &KnownCounts) {
        let start = self.scan.time.first;
        let mut slots = Vec::new();
        let mut rows = Vec::new();
        for (series, count) in &known_counts.series {
            let group = self.groups.get(*series);
            if group != NO_GROUP {
                slots.push(partial.slots.slot(group, start));
                rows.push(*count as i64);
            }
        }
        for (accumulator, has_values) in partial
            .accumulators
            .iter_mut()
            .zip(&known_counts.has_values)
        {
            if *has_values {
                accumulator.merge(from_counts(rows.clone()).as_ref(), &slots);
            }
        }
    }

    pub(super) fn aggregate_rows(
        &self,
        partial: &mut PartialAggregate,
        rows: &Rows,
        series_ranges: impl Iterator<Item = (SeriesId, Range<usize>)>,
        units: &ScanUnits,
    ) -> Result<(), QueryError> {
        let arrays = field_arrays(&partial.fields, rows, units)?;
        let update = |accumulators: &mut [Box<dyn Accumulator>], slot, range: Range<usize>| {
            for (accumulator, array) in accumulators.iter_mut().zip(&arrays) {
                accumulator.update(slot, array, &rows.times, range.clone());
            }
        };
        self.update_buckets(partial, &rows.times, series_ranges, update)
    }

    /// Splits the rows of each series at bucket boundaries, and passes each piece to `update` with its slot.
    fn update_buckets(
        &self,
        partial: &mut PartialAggregate,
        times: &[i64],
        series_ranges: impl Iterator<Item = (SeriesId, Range<usize>)>,
        update: impl Fn(&mut [Box<dyn Accumulator>], usize, Range<usize>),
    ) -> Result<(), QueryError> {
        for (series, Range { mut start, end }) in series_ranges {
            let group = self.groups.get(series);
            long_work::yield_if_due();
            if group == NO_GROUP {
                continue;
            }
            for accumulator in &mut partial.accumulators {
                accumulator.begin_series(series);
            }

            let mut previous_last = None;
            let mut bucket_len = 1;
            while start < end {
                let (first, last) = match previous_last {
                    Some(previous_last) => partial.slots.bucket_after(previous_last, times[start]),
                    None => partial.slots.bucket(times[start]),
                };
                previous_last = Some(last);
                bucket_len = count_bucket_rows(&times[start..end], last, bucket_len);
                let slot = partial.slots.slot(group, first);
                update(&mut partial.accumulators, slot, start..start + bucket_len);
                start += bucket_len;
            }
            // After each series, because one batch can have enough of them to exceed a small limit many times over.
            partial.reserve_slots()?;
        }
        Ok(())
    }
}

/// Returns the values of each of `fields`. Fields that the table lacks are null.
fn field_arrays(
    fields: &[Option<usize>],
    rows: &Rows,
    units: &ScanUnits,
) -> Result<Vec<ArrayRef>, QueryError> {
    let array = |field_index: &Option<usize>| match field_index {
        Some(index) => field_array(&units.layout.fields[*index], rows),
        None => Ok(arrow_array::new_null_array(
            &arrow_schema::DataType::Null,
            rows.len(),
        )),
    };
    let arrays: Result<_, _> = fields.iter().map(array).collect();
    arrays.map_err(|error| crate::expression::column::arrow_error(&error))
}

/// Counts how many of the ascending `times` are at most `last`. `guess` is tried first and must not be 0. The length of
/// the previous bucket is a good guess, because all buckets of a regular series have the same number of rows.
fn count_bucket_rows(times: &[i64], last: i64, guess: usize) -> usize {
    if matches!(times.get(guess - 1..), Some([inside, outside, ..]) if *inside <= last && last < *outside)
    {
        return guess;
    }
    // Most buckets are either short or contain all remaining rows.
    if times.last().is_some_and(|time| *time <= last) {
        return times.len();
    }
    let mut upper = 1;
    while upper < times.len() && times[upper] <= last {
        upper *= 2;
    }
    let from = upper / 2;
    from + times[from..upper.min(times.len())].partition_point(|time| *time <= last)
}

#[cfg(test)]
mod tests {
    use super::count_bucket_rows;

    #[test]
    fn count_bucket_rows_is_correct_for_any_guess() {
        let times: Vec<i64> = (0..100).collect();
        for last in 0..120 {
            for guess in 1..120 {
                assert_eq!(
                    count_bucket_rows(&times, last, guess),
                    (last as usize + 1).min(100)
                );
            }
        }
    }
}
