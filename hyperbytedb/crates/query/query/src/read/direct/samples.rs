//! Finds some point of each group without reading every series, for listings that must respect fields and exact ranges.

use std::collections::HashSet;

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use storage::{ReadView, SeriesSet};

use super::units::ScanUnits;
use super::{DirectReader, ranges};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::Reservation;
use crate::read::open::open_view;
use crate::scan::{BatchStream, Scan};

impl DirectReader {
    /// Like [`ScanReader::scan`](crate::scan::ScanReader::scan) for aggregates without a window, but each group's values
    /// may stem from only one of its series. The groups and their nulls are those of a full scan.
    ///
    /// # Errors
    /// As that function.
    pub fn scan_samples(
        &self,
        scan: &Scan,
        context: &QueryContext,
    ) -> Result<BatchStream, QueryError> {
        let Some((view, fully_filtered)) = open_view(&self.views, scan, context)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        let read = |series: SeriesSet| {
            let mut view = view.clone();
            view.select(series);
            let units =
                ScanUnits::with_summaries(view, scan, fully_filtered, self.max_threads, context)?;
            context.scan_budget.check(units.cost(&scan.output))?;
            ranges::read(scan, &units, self.max_threads, context)
        };
        let all = view.series_in_range();
        let samples = sample(&view, &all, scan, &|_| true);
        // With small groups, a second attempt would cost more than the first one can save.
        if samples.len() * 4 > all.len() {
            return read(all);
        }
        let mut batches = Vec::new();
        let mut complete = HashSet::new();
        let mut memory = Reservation::new(context);
        for batch in read(samples.clone())? {
            let batch = batch?;
            memory.grow(4 * batch.get_array_memory_size())?;
            complete.extend(complete_groups(&batch, scan.dimensions.len()));
            batches.push(Ok(batch));
        }
        if complete.len() as u64 == samples.len() {
            return Ok(Box::new(memory.attach(batches.into_iter())));
        }
        read(sample(&view, &all, scan, &|group| {
            complete.contains(&group)
        }))
    }
}

/// The first series of each group for which `is_enough` holds, and all series of the others.
fn sample(
    view: &ReadView,
    all: &SeriesSet,
    scan: &Scan,
    is_enough: &dyn Fn(Vec<String>) -> bool,
) -> SeriesSet {
    let mut sample = SeriesSet::new();
    view.table.with_series(|index| {
        index.visit_groups(all, &scan.dimensions, &mut |values, series| {
            let is_enough = is_enough(values.iter().map(ToString::to_string).collect());
            sample.extend(series.take(if is_enough { 1 } else { usize::MAX }));
        });
    });
    sample
}

/// The values of the dimensions of each row that has no null.
fn complete_groups(
    batch: &RecordBatch,
    dimension_count: usize,
) -> impl Iterator<Item = Vec<String>> {
    let (dimensions, columns) = batch.columns().split_at(dimension_count);
    let rows =
        (0..batch.num_rows()).filter(|&row| columns.iter().all(|column| column.is_valid(row)));
    rows.map(|row| {
        dimensions
            .iter()
            .map(|column| column.as_string::<i32>().value(row).to_owned())
            .collect()
    })
}
