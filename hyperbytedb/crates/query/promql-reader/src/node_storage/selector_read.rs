//! Reads and reduces the series of one selector, batch by batch.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use promql::{Labels, Reduced, Reducer, SeriesVisitor};
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::read::{SelectedSeries, SeriesBatch};

use super::{NodeStorage, Selection};
use crate::duplicates::{DuplicateCheck, Origin};
use crate::failure::Failure;
use crate::metrics::series_labels;
use crate::samples::SampleBuffer;
use crate::selection::Source;
use crate::workers::{Emit, RESULTS_PER_THREAD, run_in_order};

/// The number of rows that justifies starting threads.
const MIN_PARALLEL_ROWS: u64 = 300_000;
/// Reduced series that wait for their turn are not reserved, so they take at most this fraction of the memory limit.
const WAITING_DIVISOR: usize = 8;
/// Series are passed between threads in packets of up to this size, because waking a thread costs more than a series.
const MAX_PACKET_BYTES: usize = 1 << 20;
/// A packet has room for a series with all steps, and for this much more.
const MIN_SPARE_BYTES: usize = 16 << 10;
/// How many rows, samples in windows, and values of steps take one cost unit of an inline attempt.
const ROWS_PER_COST_UNIT: u64 = 16;
const VISITS_PER_COST_UNIT: u64 = 64;
const STEPS_PER_COST_UNIT: u64 = 4;

/// A batch of one measurement's series.
struct Task<'s> {
    source: &'s Source,
    series: Arc<SelectedSeries>,
    batch: SeriesBatch,
}

struct ReadSeries<'s> {
    labels: Labels,
    reduced: Reduced,
    origin: Origin<'s>,
}

/// The read of one selector.
pub(super) struct SelectorRead<'s> {
    storage: &'s NodeStorage<'s>,
    selection: &'s Selection,
    reducer: Reducer<'s>,
    threads: usize,
    /// A packet is passed on once it has this size.
    packet_bytes: usize,
    /// Is held while a series is read in slices. Its windows may take much of the memory, so there is room for only one.
    long_series: Mutex<()>,
}

impl<'s> SelectorRead<'s> {
    pub fn new(
        storage: &'s NodeStorage<'s>,
        selection: &'s Selection,
        reducer: Reducer<'s>,
    ) -> Self {
        let limit_bytes = storage.policy.context.max_memory_bytes;
        let shared_bytes = limit_bytes / WAITING_DIVISOR / RESULTS_PER_THREAD;
        let series_bytes = reducer.step_count().unwrap_or(usize::MAX);
        let series_bytes = series_bytes.saturating_mul(size_of::<f64>());
        let threads = shared_bytes / series_bytes.saturating_add(MIN_SPARE_BYTES);
        let threads = threads.clamp(1, storage.reader.max_threads());

        Self {
            storage,
            selection,
            reducer,
            threads,
            long_series: Mutex::new(()),
            packet_bytes: MAX_PACKET_BYTES
                .min((shared_bytes / threads).saturating_sub(series_bytes)),
        }
    }

    /// Begins on this thread, and starts others once the rows turn out to be many.
    pub fn run(&self, visit: &mut SeriesVisitor<'_>) -> Result<(), Failure> {
        let sources = &self.selection.sources;
        let context = self.storage.policy.context;
        let mut duplicates = DuplicateCheck::new(sources, &self.storage.snapshot, context);
        let mut accept = |series: ReadSeries<'s>| {
            context.check()?;
            duplicates.add(&series.labels, series.origin)?;
            Ok(visit(series.labels, series.reduced)?)
        };

        let mut buffer = SampleBuffer::default();
        let mut rows = 0;
        for (index, source) in sources.iter().enumerate() {
            let tasks = self.tasks(source)?;
            rows += tasks.first().map_or(0, |task| task.series.size());
            if self.threads > 1 && rows >= MIN_PARALLEL_ROWS {
                return self.run_in_parallel(tasks, &sources[index + 1..], &mut accept);
            }
            for task in tasks {
                self.read(&task, &mut buffer, &mut accept)?;
            }
        }
        Ok(())
    }

    fn run_in_parallel(
        &self,
        first_tasks: Vec<Task<'s>>,
        later_sources: &'s [Source],
        accept: &mut Emit<'_, ReadSeries<'s>>,
    ) -> Result<(), Failure> {
        let later_tasks = later_sources
            .iter()
            .flat_map(|source| match self.tasks(source) {
                Ok(tasks) => tasks.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            });

        let work = |task: Result<Task<'s>, QueryError>, emit: &mut Emit<'_, Vec<_>>| {
            let mut packet = Vec::new();
            let mut bytes = 0;
            self.read(&task?, &mut SampleBuffer::default(), &mut |series| {
                bytes += series.labels.memory_bytes() + series.reduced.memory_bytes();
                packet.push(series);
                if bytes >= self.packet_bytes {
                    bytes = 0;
                    emit(std::mem::take(&mut packet))?;
                }
                Ok(())
            })?;
            emit(packet)
        };

        let tasks = first_tasks.into_iter().map(Ok).chain(later_tasks);
        run_in_order(tasks, self.threads, work, &mut |packet| {
            packet.into_iter().try_for_each(&mut *accept)
        })
    }

    fn tasks(&self, source: &'s Source) -> Result<Vec<Task<'s>>, QueryError> {
        let Selection { time, tags, .. } = self.selection;
        let context = self.storage.policy.context;
        let Source { table, fields, .. } = source;
        let reader = &self.storage.reader;
        let Some(mut series) =
            reader.select_series(table, *time, tags, fields, self.threads, context)?
        else {
            return Ok(Vec::new());
        };

        let rows = series.size().saturating_mul(source.metrics.len() as u64);
        let values = self.reducer.step_count().map_or(rows, |steps| {
            let count = series.series_count() * source.metrics.len() as u64;
            count.saturating_mul(steps as u64)
        });
        let visits = rows.saturating_mul(self.reducer.visits_per_sample());
        let cost = rows / ROWS_PER_COST_UNIT
            + visits / VISITS_PER_COST_UNIT
            + values / STEPS_PER_COST_UNIT;
        let earlier_cost = self.storage.cost.fetch_add(cost, Ordering::Relaxed);
        context
            .scan_budget
            .check(earlier_cost.saturating_add(cost))?;

        let batches = series.batches(context)?;
        let series = Arc::new(series);
        let task = |batch| Task {
            source,
            series: Arc::clone(&series),
            batch,
        };
        Ok(batches.into_iter().map(task).collect())
    }

    fn read(
        &self,
        task: &Task<'s>,
        buffer: &mut SampleBuffer,
        emit: &mut Emit<'_, ReadSeries<'s>>,
    ) -> Result<(), Failure> {
        let context = self.storage.policy.context;
        let metrics = &task.source.metrics;
        let mut memory = Reservation::new(context);
        // For each metric, what is left of the series so far.
        let mut all: Vec<Reduced> = Vec::new();
        let mut turn = None;

        task.series.read(&task.batch, context, &mut |rows| {
            if !rows.is_last && turn.is_none() {
                turn = Some(self.long_series.lock());
            }
            let buffer_bytes = buffer.make_room(&rows);
            all.resize_with(metrics.len(), Reduced::default);
            for (reduced, metric) in all.iter_mut().zip(metrics) {
                let samples = buffer.fill(&rows, metric, self.selection.keeps_markers);
                self.reducer.add(reduced, samples, rows.is_last)?;
            }
            memory.track(buffer_bytes + all.iter().map(Reduced::memory_bytes).sum::<usize>())?;
            if !rows.is_last {
                return Ok(());
            }

            // Emitting may wait for an earlier task, which may need its turn.
            turn = None;
            for (reduced, metric) in all.drain(..).zip(metrics) {
                if reduced.has_samples() {
                    emit(ReadSeries {
                        labels: series_labels(&metric.name, rows.key),
                        reduced,
                        origin: (task.source, metric),
                    })?;
                }
            }
            Ok(())
        })
    }
}
