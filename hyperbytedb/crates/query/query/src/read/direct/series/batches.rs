//! Reads series in batches that need nothing from each other, for PromQL, which reduces a series as soon as it is read.
//!
//! A batch fits the processor's cache, so a thread can read it and reduce it before its rows are evicted. Nothing is copied
//! to join the rows of a series: the caller gets its pieces where they lie. A series that is too long for the memory comes
//! in slices of time.

use std::ops::Range;
use std::sync::Arc;

use storage::{
    ColumnId, DuplicateCheck, ReadView, Rows, SeriesFilter, SeriesId, SeriesSet, SeriesSource,
    TimeSpan,
};

use super::{MAX_PART_BYTES, MEMORY_SHARE, ROW_BYTES, SeriesScan, sort_by_key};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::{Reservation, available_bytes};
use crate::read::DirectReader;
use crate::read::cost::UNIT_ROWS;
use crate::read::direct::unit_list::examine_overlaps;
use crate::read::direct::units::{ScanUnit, ScanUnits};
use crate::read::layout::ColumnLayout;
use crate::read::open::open_view;
use crate::scan::{FieldRef, Scan, TableName};

/// Apart from its rows, a series takes the memory of this many rows, and at least their time.
const ROWS_PER_SERIES: u64 = 8;
/// Each batch visits every file, which pays only if it finds this many rows there.
const ROWS_PER_FILE: u64 = 2_048;
/// A batch may have this size however little memory is free.
const MIN_ROWS: u64 = 1_024;
/// Slices of time begin at whole milliseconds, because the points within one are the same sample.
const SLICE_GRAIN_NS: i64 = 1_000_000;

/// The series of one measurement that match a condition on their tags.
pub struct SelectedSeries {
    view: ReadView,
    scan: Scan,
    /// The memory of a row that has all fields.
    row_bytes: usize,
    /// The number of threads that share the memory.
    threads: usize,
    /// An estimate.
    rows: u64,
}

/// Some of the selected series in the order of their keys, or all of them.
pub struct SeriesBatch(Option<Vec<SeriesId>>);

/// Adjacent rows of one series.
struct Piece {
    series: SeriesId,
    first_time: i64,
    /// An index into [`BatchRows::sources`].
    source: usize,
    rows: Range<usize>,
}

struct BatchRows {
    sources: Vec<Arc<Rows>>,
    /// Sorted by series, and then by their first times.
    pieces: Vec<Piece>,
    _memory: Reservation,
}

/// The rows of one series, or those in a slice of its time.
pub struct SeriesRows<'a> {
    /// The tags, for [`storage::tag_pairs`].
    pub key: &'a [u8],
    /// If this is false, the next rows continue the series.
    pub is_last: bool,
    sources: &'a [Arc<Rows>],
    pieces: &'a [Piece],
    layout: &'a ColumnLayout,
}

impl<'a> SeriesRows<'a> {
    /// The pieces in the order of their first times. They may interleave.
    pub fn pieces(&self) -> impl Iterator<Item = (&'a Rows, Range<usize>)> {
        let sources = self.sources;
        let pieces = self.pieces.iter();
        pieces.map(move |piece| (&*sources[piece.source], piece.rows.clone()))
    }

    /// The columns of the scan's field with this index. Where several have a value, the first counts.
    #[must_use]
    pub fn columns(&self, field: usize) -> &'a [ColumnId] {
        &self.layout.fields[field].columns
    }
}

impl DirectReader {
    /// Selects series for `threads` threads to read. The `fields` must be few, and differ from each other. Returns `None` if no series
    /// can have a point.
    ///
    /// # Errors
    /// As [`DirectReader::scan_series`].
    pub fn select_series(
        &self,
        table: &TableName,
        time: TimeSpan,
        tags: &SeriesFilter,
        fields: &[FieldRef],
        threads: usize,
        context: &QueryContext,
    ) -> Result<Option<SelectedSeries>, QueryError> {
        let scan = SeriesScan {
            table: table.clone(),
            time,
            filter: None,
            fields: fields.to_vec(),
        };
        let scan = scan.into_scan();
        let Some((mut view, _)) = open_view(&self.views, &scan, context)? else {
            return Ok(None);
        };

        let has_sources = |view: &ReadView| !view.files.is_empty() || !view.runs.is_empty();
        if has_sources(&view) && !matches!(tags, SeriesFilter::Const(true)) {
            view.select(context.select_series(&view, tags)?);
        }
        if !has_sources(&view) {
            return Ok(None);
        }

        Ok(Some(SelectedSeries {
            // The caller may copy each time and value once more.
            row_bytes: 2 * (ROW_BYTES + 8 * fields.len()),
            threads: if view.has_evicted_files() { 1 } else { threads },
            rows: view.prorate_slice_rows(view.time),
            view,
            scan,
        }))
    }
}

/// The size of some rows of a view with their series, in rows.
fn size_of_rows(view: &ReadView, rows: u64) -> u64 {
    rows + ROWS_PER_SERIES * series_count(view).min(rows)
}

fn series_count(view: &ReadView) -> u64 {
    let selection = view.selection();
    selection.map_or(view.table_series_count(), SeriesSet::len)
}

/// The series of a view in the order of their keys, in about `count` batches.
fn divide(view: &ReadView, count: u64) -> Vec<SeriesBatch> {
    let mut series: Vec<SeriesId> = view.series_in_range().into_iter().collect();
    sort_by_key(view, &mut series);

    let batches = series.chunks(series.len().div_ceil(count as usize).max(1));
    batches.map(|ids| SeriesBatch(Some(ids.to_vec()))).collect()
}

impl SelectedSeries {
    /// The approximate number of series that have rows.
    #[must_use]
    pub fn series_count(&self) -> u64 {
        series_count(&self.view).min(self.rows)
    }

    /// The approximate work of reading all batches, in rows.
    #[must_use]
    pub fn size(&self) -> u64 {
        size_of_rows(&self.view, self.rows)
    }

    /// The size of the largest batch that a thread may read now.
    fn max_size(&self, context: &QueryContext) -> u64 {
        let bytes = available_bytes(context) / MEMORY_SHARE / self.threads;
        MIN_ROWS.max((bytes.min(MAX_PART_BYTES) / self.row_bytes) as u64)
    }

    /// Divides the series, as if all had equally many rows. The batches follow each other in the order of the keys.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or an inline attempt would take too long.
    pub fn batches(&mut self, context: &QueryContext) -> Result<Vec<SeriesBatch>, QueryError> {
        let good_size = UNIT_ROWS.max(ROWS_PER_FILE * self.view.files.len() as u64);
        // Each batch may download the files again, if their cache is too small for all of them.
        let size = if self.view.has_evicted_files() {
            self.max_size(context)
        } else {
            self.max_size(context).min(good_size)
        };
        if self.size() <= size {
            return Ok(vec![SeriesBatch(None)]);
        }

        examine_overlaps(&mut self.view, DuplicateCheck::Thorough, context)?;
        Ok(divide(&self.view, self.size().div_ceil(size)))
    }

    /// Visits the series of a batch that have rows, in the order of their keys.
    ///
    /// # Errors
    /// When a file is missing or corrupt, a limit of `context` is exceeded, or `visit` fails.
    pub fn read<E: From<QueryError>>(
        &self,
        SeriesBatch(series): &SeriesBatch,
        context: &QueryContext,
        visit: &mut dyn FnMut(SeriesRows<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        context.check()?;
        let mut view = self.view.clone();
        if let Some(series) = series {
            view.select(series.iter().copied().collect());
        }
        let units = ScanUnits::from_view(view, &self.scan, true, 1, context)?;

        // Unlike the estimate by which the batches were made, this counts the rows of each series.
        let (size, max_size) = (
            size_of_rows(&units.view, units.rows),
            self.max_size(context),
        );
        if size <= max_size {
            return BatchRows::read(&units, context)?.visit(series.as_deref(), &units, visit);
        }

        let view = Arc::clone(&units.view);
        drop(units);
        if series_count(&view) == 1 {
            return self.read_in_slices(&view, max_size, context, visit);
        }
        let parts = divide(&view, size.div_ceil(max_size));
        parts
            .iter()
            .try_for_each(|part| self.read(part, context, visit))
    }

    /// `view` has one series.
    fn read_in_slices<E: From<QueryError>>(
        &self,
        view: &ReadView,
        max_rows: u64,
        context: &QueryContext,
        visit: &mut dyn FnMut(SeriesRows<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(series) = view.series().min() else {
            return Ok(());
        };
        let key = view.table.series_key(series);
        let slices = view.split_by_rows(max_rows).map_err(QueryError::from)?;

        let mut first = view.time.first;
        for slice in slices {
            let is_last = slice.last == view.time.last;
            let last = if is_last {
                slice.last
            } else {
                slice
                    .last
                    .saturating_sub(slice.last.rem_euclid(SLICE_GRAIN_NS) + 1)
            };
            if last < first {
                continue;
            }

            context.check()?;
            let part = view.within(TimeSpan::new(first, last));
            let units = ScanUnits::from_view(part, &self.scan, true, 1, context)?;
            let rows = BatchRows::read(&units, context)?;
            visit(rows.series_rows(series, &key, is_last, &units.layout))?;
            first = last.saturating_add(1);
        }
        Ok(())
    }
}

impl BatchRows {
    fn read(units: &ScanUnits, context: &QueryContext) -> Result<Self, QueryError> {
        let mut sources: Vec<Arc<Rows>> = Vec::new();
        let mut pieces = Vec::new();
        let mut memory = Reservation::new(context);
        let mut add = |source: &Arc<Rows>, by_series: &mut dyn Iterator<Item = _>| {
            pieces.extend(by_series.map(|(series, rows): (_, Range<usize>)| Piece {
                series,
                first_time: source.times[rows.start],
                source: sources.len(),
                rows,
            }));
            sources.push(Arc::clone(source));
        };

        for (view, unit) in units.all() {
            if let ScanUnit::Run(part) = unit {
                let bytes = part.rows * (ROW_BYTES + 8 * units.layout.fields.len()) as u64;
                context.scan_budget.add(part.rows, bytes);
                add(&part.run.rows, &mut part.by_series());
                continue;
            }

            context.check()?;
            units.visit_while(view, unit, context, &mut |rows| {
                memory.grow(rows.bytes())?;
                add(&rows, &mut rows.by_series());
                Ok(true)
            })?;
        }

        if let Some(selected) = units.view.selection() {
            pieces.retain(|piece| selected.contains(piece.series));
        }
        pieces.sort_unstable_by_key(|piece| (piece.series, piece.first_time));
        Ok(Self {
            sources,
            pieces,
            _memory: memory,
        })
    }

    fn find_pieces(&self, series: SeriesId) -> &[Piece] {
        let rest = &self.pieces[self.pieces.partition_point(|piece| piece.series < series)..];
        &rest[..rest.partition_point(|piece| piece.series == series)]
    }

    fn series_rows<'a>(
        &'a self,
        series: SeriesId,
        key: &'a [u8],
        is_last: bool,
        layout: &'a ColumnLayout,
    ) -> SeriesRows<'a> {
        SeriesRows {
            key,
            is_last,
            sources: &self.sources,
            pieces: self.find_pieces(series),
            layout,
        }
    }

    /// `order` has the series of the batch, if they have been sorted already.
    fn visit<E>(
        &self,
        order: Option<&[SeriesId]>,
        units: &ScanUnits,
        visit: &mut dyn FnMut(SeriesRows<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut series: Vec<SeriesId> = Vec::new();
        if let Some(order) = order {
            series.extend(order.iter().filter(|id| !self.find_pieces(**id).is_empty()));
        } else {
            series.extend(self.pieces.iter().map(|piece| piece.series));
            series.dedup();
            sort_by_key(&units.view, &mut series);
        }

        let mut outcome = Ok(());
        units.view.table.visit_keys(series, |id, key| {
            outcome = visit(self.series_rows(id, key, true, &units.layout));
            outcome.is_ok()
        });
        outcome
    }
}
