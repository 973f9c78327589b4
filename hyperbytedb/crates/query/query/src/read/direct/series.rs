//! Reads a measurement series by series, for Flux, whose tables are series.
//!
//! Storage keeps the rows of a series together, so unlike a scan of rows, this sorts no rows and repeats no tags. If the
//! points do not fit into a share of the memory limit, the series are read in several parts.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, Int64Array, UInt64Array};
use arrow_select::concat::concat;
use arrow_select::take::take;
use parking_lot::Mutex;
use storage::{ReadView, Rows, SeriesId};

use super::DirectReader;
use super::units::{ScanUnits, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::memory_budget::{Reservation, available_bytes};
use crate::read::field::field_array;
use crate::read::open::open_view;
use crate::read::plan::base_plan;
use crate::scan::{FieldRef, Predicate, Scan, ScanOutput, TableName, TimeSpan};

/// A part with several series may take the free memory divided by this. The rest is for the consumer.
pub(super) const MEMORY_SHARE: usize = 3;
/// The size of a part that is planned at most, which bounds the memory of a long result that is only passed on.
pub(super) const MAX_PART_BYTES: usize = 64 << 20;
/// The number of parts into which a part is split if it turns out to be too large.
pub(super) const SPLIT_FACTOR: usize = 4;
/// The bytes of a row apart from its fields: its series and its time.
const ROW_BYTES: usize = 12;

/// The points of some fields to read from one measurement.
#[derive(Debug, Clone)]
pub struct SeriesScan {
    pub table: TableName,
    pub time: TimeSpan,
    pub filter: Option<Predicate>,
    pub fields: Vec<FieldRef>,
}

/// All matching points of one series.
#[derive(Debug)]
pub struct SeriesPoints {
    /// The tags, for [`storage::tag_pairs`].
    pub key: Vec<u8>,
    /// Ascending.
    pub times: Int64Array,
    /// An array for each field of the scan; null where a point lacks the field.
    pub fields: Vec<ArrayRef>,
}

/// The series of a scan, in the order of their tags.
pub struct SeriesStream {
    view: ReadView,
    /// True if the view's selection of series covers the whole filter.
    fully_filtered: bool,
    scan: Scan,
    fields: Vec<FieldRef>,
    threads: usize,
    context: QueryContext,
    /// The series of the parts that are not read yet, last part first.
    pending: Vec<Vec<SeriesId>>,
    part: Option<Part>,
}

/// The rows of some series.
struct Part {
    /// The series and times of each set of rows, with the values of the scan's fields.
    rows: Vec<(Arc<Rows>, Vec<ArrayRef>)>,
    /// The series that are not returned yet, last first, each with its pieces in the order of their first times.
    series: Vec<Vec<Piece>>,
    _memory: Reservation,
}

/// Adjacent rows of one series.
#[derive(Clone)]
struct Piece {
    series: SeriesId,
    /// An index into [`Part::rows`].
    source: usize,
    rows: Range<usize>,
}

impl DirectReader {
    /// Starts to read series; `None` if the measurement does not exist. All come from one read view.
    ///
    /// # Errors
    /// When a file cannot be read, or a limit of `context` is exceeded. The stream may also return errors.
    pub fn scan_series(
        &self,
        request: SeriesScan,
        context: &QueryContext,
    ) -> Result<Option<SeriesStream>, QueryError> {
        context.check()?;
        let scan = request.to_scan();
        let Some((view, fully_filtered)) = open_view(&self.views, &scan, context)? else {
            return Ok(None);
        };
        if let Some(stats) = context.scan_budget.stats() {
            let plan = base_plan(&view);
            stats.record_scan(plan.files, plan.series);
        }
        self.series_in(view, fully_filtered, request, context)
            .map(Some)
    }

    /// As [`DirectReader::scan_series`], for a view whose series are already selected.
    pub(super) fn series_in(
        &self,
        view: ReadView,
        fully_filtered: bool,
        request: SeriesScan,
        context: &QueryContext,
    ) -> Result<SeriesStream, QueryError> {
        let mut stream = SeriesStream {
            view,
            fully_filtered,
            scan: request.to_scan(),
            fields: request.fields,
            threads: self.max_threads,
            context: context.clone(),
            pending: Vec::new(),
            part: None,
        };
        stream.start()?;
        Ok(stream)
    }
}

impl SeriesScan {
    fn to_scan(&self) -> Scan {
        Scan {
            table: self.table.clone(),
            time: self.time,
            filter: self.filter.clone(),
            dimensions: Vec::new(),
            descending: false,
            output: ScanOutput::Rows {
                fields: self.fields.clone(),
                tags: Vec::new(),
                limit: None,
                top_n: None,
            },
        }
    }
}

impl SeriesStream {
    /// Reads all series at once if they are likely to fit, and otherwise plans the parts.
    fn start(&mut self) -> Result<(), QueryError> {
        let units = self.units(None)?;
        self.context
            .scan_budget
            .check(units.cost(&self.scan.output))?;
        let bytes = units.rows as usize * (ROW_BYTES + 8 * self.fields.len());
        let planned_bytes = (self.max_part_bytes() / 2).clamp(1, MAX_PART_BYTES);
        let mut parts = bytes.div_ceil(planned_bytes);
        if parts <= 1 {
            if self.try_read(&units)? {
                return Ok(());
            }
            parts = SPLIT_FACTOR;
        }
        let mut series: Vec<SeriesId> = self.view.series_in_range().into_iter().collect();
        self.view.table.with_series(|index| {
            series.sort_unstable_by(|a, b| index.key(*a).cmp(index.key(*b)));
        });
        self.schedule(&series, parts);
        Ok(())
    }

    fn max_part_bytes(&self) -> usize {
        available_bytes(&self.context) / MEMORY_SHARE
    }

    fn units(&self, series: Option<&[SeriesId]>) -> Result<ScanUnits, QueryError> {
        let mut view = self.view.clone();
        if let Some(series) = series {
            view.select(series.iter().copied().collect());
        }
        let scan = &self.scan;
        let context = &self.context;
        ScanUnits::from_view(view, scan, self.fully_filtered, self.threads, context)
    }

    /// Puts `series` before the pending ones, in about `parts` parts.
    fn schedule(&mut self, series: &[SeriesId], parts: usize) {
        let parts = series.chunks(series.len().div_ceil(parts).max(1));
        self.pending.extend(parts.rev().map(<[SeriesId]>::to_vec));
    }

    /// Reads a pending part, or splits it. A single series cannot be split, so it may take all the memory.
    fn open_part(&mut self, series: &[SeriesId]) -> Result<(), QueryError> {
        self.context.check()?;
        let units = self.units(Some(series))?;
        if series.len() == 1 {
            self.part = Some(self.read(&units, usize::MAX)?);
        } else if !self.try_read(&units)? {
            self.schedule(series, SPLIT_FACTOR);
        }
        Ok(())
    }

    /// Returns false if the rows are too large for one part.
    fn try_read(&mut self, units: &ScanUnits) -> Result<bool, QueryError> {
        match self.read(units, self.max_part_bytes()) {
            Ok(part) => self.part = Some(part),
            Err(QueryError::MemoryLimit { .. }) => return Ok(false),
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    fn read(&self, units: &ScanUnits, max_bytes: usize) -> Result<Part, QueryError> {
        let context = &self.context;
        let fields = &self.fields;
        let memory = Mutex::new(Reservation::new(context));
        let keep = |mut rows: Arc<Rows>| {
            let values = field_arrays(&rows, fields, units)?;
            // A filtered column still holds the texts of the rows that did not match, and those are not counted.
            if let Some(rows) = Arc::get_mut(&mut rows) {
                rows.columns.clear();
            }

            let sizes = values
                .iter()
                .map(|array| array.to_data().get_slice_memory_size());
            let bytes = rows.len() * ROW_BYTES + sizes.flatten().sum::<usize>();
            let mut memory = memory.lock();
            if memory.bytes() + bytes > max_bytes {
                return Err(QueryError::MemoryLimit {
                    limit_bytes: context.max_memory_bytes,
                });
            }
            memory.grow(bytes)?;
            Ok((rows, values))
        };
        let rows = map_units(&units.all(), units.threads, context, |(view, unit)| {
            let row_sets = units.read(view, unit, &context.scan_budget)?.into_iter();
            row_sets.map(&keep).collect::<Result<Vec<_>, _>>()
        })?;
        let rows: Vec<_> = rows.into_iter().flatten().collect();
        Ok(Part {
            series: pieces_by_series(&rows, &units.view),
            rows,
            _memory: memory.into_inner(),
        })
    }

    fn next_series(&mut self) -> Result<Option<SeriesPoints>, QueryError> {
        loop {
            if let Some(part) = &mut self.part
                && let Some(pieces) = part.series.pop()
            {
                let key = self.view.table.series_key(pieces[0].series);
                return part.join(&pieces, key).map(Some);
            }
            self.part = None;
            let Some(series) = self.pending.pop() else {
                return Ok(None);
            };
            self.open_part(&series)?;
        }
    }
}

impl Iterator for SeriesStream {
    type Item = Result<SeriesPoints, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.next_series();
        if next.is_err() {
            self.part = None;
            self.pending = Vec::new();
        }
        next.transpose()
    }
}

fn field_arrays(
    rows: &Rows,
    fields: &[FieldRef],
    units: &ScanUnits,
) -> Result<Vec<ArrayRef>, QueryError> {
    let array = |FieldRef { name, field_type }: &FieldRef| {
        let index = units.layout.field_index(name, *field_type).ok_or_else(|| {
            QueryError::Internal(format!("field {name} is missing from the scan layout"))
        })?;
        field_array(&units.layout.fields[index], rows).map_err(|error| arrow_error(&error))
    };
    fields.iter().map(array).collect()
}

/// The pieces of each selected series, in descending order of the series' tags.
fn pieces_by_series(sources: &[(Arc<Rows>, Vec<ArrayRef>)], view: &ReadView) -> Vec<Vec<Piece>> {
    let mut pieces = Vec::new();
    for (source, (rows, _)) in sources.iter().enumerate() {
        for (series, rows) in rows.by_series() {
            if view
                .selection()
                .is_none_or(|selected| selected.contains(series))
            {
                pieces.push(Piece {
                    series,
                    source,
                    rows,
                });
            }
        }
    }
    let first_time = |piece: &Piece| sources[piece.source].0.times[piece.rows.start];
    pieces.sort_unstable_by_key(|piece| (piece.series, first_time(piece)));
    let series = pieces.chunk_by(|a, b| a.series == b.series);
    let mut series: Vec<Vec<Piece>> = series.map(<[Piece]>::to_vec).collect();
    view.table.with_series(|index| {
        series.sort_unstable_by(|a, b| index.key(b[0].series).cmp(index.key(a[0].series)));
    });
    series
}

impl Part {
    /// Copies the pieces of a series, so that a consumer that keeps one series does not keep the whole part.
    fn join(&self, pieces: &[Piece], key: Vec<u8>) -> Result<SeriesPoints, QueryError> {
        let mut times = Vec::with_capacity(pieces.iter().map(|piece| piece.rows.len()).sum());
        for piece in pieces {
            times.extend_from_slice(&self.rows[piece.source].0.times[piece.rows.clone()]);
        }
        // Sources without equal times are not merged, so their pieces may interleave.
        let order = (!times.is_sorted()).then(|| {
            let mut order: Vec<u64> = (0..times.len() as u64).collect();
            order.sort_by_key(|row| times[*row as usize]);
            times.sort_unstable();
            UInt64Array::from(order)
        });
        let join_field = |field: usize| {
            let slice = |piece: &Piece| {
                self.rows[piece.source].1[field].slice(piece.rows.start, piece.rows.len())
            };
            let mut slices: Vec<ArrayRef> = pieces.iter().map(slice).collect();
            // `concat` would not copy a single slice.
            slices.push(slices[0].slice(0, 0));
            let joined = concat(
                &slices
                    .iter()
                    .map(AsRef::as_ref)
                    .collect::<Vec<&dyn Array>>(),
            )?;
            match &order {
                Some(order) => take(&joined, order, None),
                None => Ok(joined),
            }
        };
        let fields = (0..self.rows[pieces[0].source].1.len()).map(join_field);
        let fields = fields.collect::<Result<_, _>>();
        Ok(SeriesPoints {
            key,
            times: times.into(),
            fields: fields.map_err(|error| arrow_error(&error))?,
        })
    }
}
