//! Adds rows and summarized blocks to a partial aggregate.

use std::ops::Range;

use storage::{FilePart, FileSection, ReadView, Rows, SeriesId, SummaryPart, long_work};

use super::sparse::{self, BucketRows, count_leading};
use super::{AggregatePlan, PartialAggregate};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::direct::accumulate::{Accumulator, from_counts};
use crate::read::direct::column_groups::{ColumnGroup, is_read_in_groups};
use crate::read::direct::counts::{self, KnownCounts};
use crate::read::direct::entries::Entries;
use crate::read::direct::groups::NO_GROUP;
use crate::read::direct::unit_list::UnitList;
use crate::read::direct::units::{ScanUnit, ScanUnits};
use crate::read::field::present_field_values;
use crate::read::layout::ColumnLayout;

/// The bytes charged to the scan budget for the series and time of each in-memory row.
const ROW_BYTES: u64 = 12;
const VALUE_BYTES: u64 = 8;

/// What a thread aggregates in one step.
pub enum Task<'a> {
    Rows(&'a ReadView, &'a ScanUnit),
    Columns(&'a ReadView, &'a FilePart, &'a ColumnGroup),
    Section(&'a ReadView, &'a FileSection),
    Summary(&'a SummaryPart),
}

impl Task<'_> {
    /// The number of calls to which the task may add values. `fields` has the index of each call's field in the layout.
    pub fn count_calls(&self, fields: &[Option<usize>], layout: &ColumnLayout) -> usize {
        let Task::Columns(_, _, group) = self else {
            return fields.len();
        };
        fields
            .iter()
            .flatten()
            .filter(|index| group.has_field(&layout.fields[**index]))
            .count()
    }
}

/// Lists rows before summaries: a gap may take much longer than a summary, and should not be left for the end. Sections
/// take longer still but come last, or the results of all later tasks would pile up while they wait to be merged.
pub fn list_tasks(units: &ScanUnits) -> Vec<Task<'_>> {
    let rows = units.lists.iter().flat_map(unit_tasks);
    let sections = units
        .lists
        .iter()
        .flat_map(|list| (list.streamed.iter()).map(|section| Task::Section(&list.view, section)));
    let summaries = units.summaries.iter().map(Task::Summary);
    rows.chain(summaries).chain(sections).collect()
}

fn unit_tasks(list: &UnitList) -> Vec<Task<'_>> {
    let mut tasks = Vec::with_capacity(list.units.len());
    for unit in &list.units {
        match unit {
            ScanUnit::File(part) if is_read_in_groups(part, &list.column_groups) => {
                let groups = list.column_groups.iter();
                tasks.extend(groups.map(|group| Task::Columns(&list.view, part, group)));
            }
            _ => tasks.push(Task::Rows(&list.view, unit)),
        }
    }
    tasks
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
            Task::Columns(view, part, group) => {
                units.visit_columns(view, part, group, context, &mut |rows| {
                    self.aggregate_rows(partial, rows, rows.by_series(), units)?;
                    // A unit is too large to retain its values without a reservation.
                    partial.reserve()
                })
            }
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
        let unit_rows = units.unit_rows(view)?;
        while let Some(parts) = stream.next_parts(unit_rows)? {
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

        let inputs: Vec<_> = (0..partial.accumulators.len())
            .zip(&blocks.calls)
            .filter_map(|(call, values)| Some((call, values.as_ref()?)))
            .collect();
        let update = |accumulators: &mut [Box<dyn Accumulator>], bucket: BucketRows| {
            for (call, values) in &inputs {
                let range = bucket.rows.clone();
                accumulators[*call].update_blocks(bucket.slot, values, &blocks.starts, range);
            }
        };
        let series_ranges = blocks.series.iter().cloned();
        self.update_buckets(partial, &inputs, &blocks.starts, series_ranges, update)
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
            self.add_known_counts(partial, &known_counts)?;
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
    fn add_known_counts(
        &self,
        partial: &mut PartialAggregate,
        known_counts: &KnownCounts,
    ) -> Result<(), QueryError> {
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
                accumulator.merge(from_counts(rows.clone()).as_ref(), &slots)?;
            }
        }
        Ok(())
    }

    pub(super) fn aggregate_rows(
        &self,
        partial: &mut PartialAggregate,
        rows: &Rows,
        series_ranges: impl Iterator<Item = (SeriesId, Range<usize>)>,
        units: &ScanUnits,
    ) -> Result<(), QueryError> {
        let mut columns = Vec::new();
        for (call, field) in partial.fields.iter().enumerate() {
            if let Some(index) = field
                && let Some(values) = present_field_values(&units.layout.fields[*index], rows)?
            {
                columns.push((call, values));
            }
        }

        // Dense columns are added bucket by bucket. Most buckets have nothing of a sparse one, so those come afterwards.
        let dense: Vec<_> = columns
            .iter()
            .filter(|(_, values)| !values.is_sparse())
            .map(|(call, values)| (*call, Entries::dense(values.entries(), &rows.times)))
            .collect();
        let has_sparse_column = dense.len() < columns.len();
        let mut buckets = Vec::new();
        let update = |accumulators: &mut [Box<dyn Accumulator>], bucket: BucketRows| {
            for (call, entries) in &dense {
                accumulators[*call].update(bucket.slot, entries, bucket.rows.clone());
            }
            if has_sparse_column {
                buckets.push(bucket);
            }
        };
        self.update_buckets(partial, &dense, &rows.times, series_ranges, update)?;

        debug_assert!(buckets.is_sorted_by(|a, b| a.rows.end <= b.rows.start));
        for (call, values) in &columns {
            if let Some(entry_rows) = values.sparse_rows() {
                long_work::yield_if_due();
                let entries = Entries::sparse(values.entries(), entry_rows, &rows.times);
                let accumulator = partial.accumulators[*call].as_mut();
                sparse::update(accumulator, &entries, entry_rows, &buckets);
            }
        }
        Ok(())
    }

    /// Splits the rows of each series at bucket boundaries, and passes each piece to `update`. Each series is announced
    /// to the accumulators of the calls in `inputs`.
    fn update_buckets<T>(
        &self,
        partial: &mut PartialAggregate,
        inputs: &[(usize, T)],
        times: &[i64],
        series_ranges: impl Iterator<Item = (SeriesId, Range<usize>)>,
        mut update: impl FnMut(&mut [Box<dyn Accumulator>], BucketRows),
    ) -> Result<(), QueryError> {
        for (series, Range { mut start, end }) in series_ranges {
            let group = self.groups.get(series);
            long_work::yield_if_due();
            if group == NO_GROUP {
                continue;
            }
            for (call, _) in inputs {
                partial.accumulators[*call].begin_series(series);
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
                let rows = start..start + bucket_len;
                update(&mut partial.accumulators, BucketRows { series, slot, rows });
                start += bucket_len;
            }
            // After each series, because one batch can have enough of them to exceed a small limit many times over.
            partial.reserve_slots()?;
        }
        Ok(())
    }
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
    count_leading(times, |time| *time <= last)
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
