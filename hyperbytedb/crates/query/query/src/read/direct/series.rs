//! Reads a measurement series by series, for Flux, whose tables are series.
//!
//! Storage keeps the rows of a series together, so unlike a scan of rows, this sorts no rows and repeats no tags. If the
//! points do not fit into a share of the memory limit, the series are read in several parts.

mod batches;
mod builder;
mod part;

use arrow_array::{ArrayRef, Int64Array};
use parking_lot::Mutex;
use storage::{ReadView, SeriesId};

pub use self::batches::{SelectedSeries, SeriesBatch, SeriesRows};
use self::builder::{FieldRows, PartBuilder};
use self::part::Part;
use super::DirectReader;
use super::units::{ScanUnits, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::available_bytes;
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
    /// In the order of the scan's fields. Fields without a value may be left out.
    pub fields: Vec<FieldPoints>,
}

/// The values of one field of a series.
#[derive(Debug)]
pub struct FieldPoints {
    /// An index into [`SeriesScan::fields`].
    pub field: usize,
    /// Ascending.
    pub times: Int64Array,
    /// Null at times at which only other fields have a value.
    pub values: ArrayRef,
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
        let scan = request.clone().into_scan();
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
            scan: request.clone().into_scan(),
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
    fn into_scan(self) -> Scan {
        Scan {
            table: self.table,
            time: self.time,
            filter: self.filter,
            dimensions: Vec::new(),
            descending: false,
            output: ScanOutput::Rows {
                fields: self.fields,
                tags: Vec::new(),
                limit: None,
                top_n: None,
                end_rows: None,
            },
        }
    }
}

fn sort_by_key(view: &ReadView, series: &mut [SeriesId]) {
    view.table.with_series(|index| {
        series.sort_unstable_by(|a, b| index.key(*a).cmp(index.key(*b)));
    });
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
        sort_by_key(&self.view, &mut series);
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
        let builder = Mutex::new(PartBuilder::new(max_bytes, context));
        let columns = builder::field_columns(&self.fields, &units.layout)?;

        map_units(&units.all(), units.threads, context, |(view, unit)| {
            units.visit_while(view, unit, context, &mut |rows| {
                let rows = FieldRows::new(rows, &columns)?;
                builder.lock().add(rows).map(|()| true)
            })
        })?;
        builder.into_inner().finish(&units.view)
    }

    fn next_series(&mut self) -> Result<Option<SeriesPoints>, QueryError> {
        loop {
            if let Some(part) = &mut self.part
                && let Some((series, fields)) = part.take_series()?
            {
                let key = self.view.table.series_key(series);
                return Ok(Some(SeriesPoints { key, fields }));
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
