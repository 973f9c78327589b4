//! Reads a measurement as a relational table, for SQL: one row for each point, in no particular order.
//!
//! An InfluxQL scan skips the points that lack the requested fields. Here the rows must not depend on the columns, or
//! `count(*)` would change with the select list. A point exists as long as any of its fields has a value.
//!
//! The field `__special__` counts only if the scan has it as a column, as that of an export does. SQL has no such column, and
//! so sees no rows for Prometheus' stale markers.

mod ends;
mod extremes;
mod newest;
mod partials;
mod top;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow_array::{ArrayRef, TimestampNanosecondArray};
use points::FieldType;
use points::special::SPECIAL_FIELD;
use storage::{ReadView, Rows, SeriesFilter, SeriesId, SeriesSet, TimeSpan, tag_array};

use self::extremes::ExtremeSearch;
pub use self::newest::NewestPoints;
pub use self::partials::{PartialAggregates, TableCall, TablePeriod, aggregate_table};
pub use self::top::{PointOrder, TopPoints};
use super::units::{ScanUnit, ScanUnits, has_any_value};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::arrow_error;
use crate::read::field::field_array;
use crate::read::layout::FieldColumn;
use crate::scan::{Condition, FieldComparison, FieldRef, Scan, ScanOutput};

/// The contents of a column.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TableColumn {
    /// A nanosecond timestamp in UTC.
    Time,
    /// A dictionary of strings. A missing tag is the empty string.
    Tag(String),
    Field(FieldRef),
}

/// The points of some series in a time range.
#[derive(Debug, Clone)]
pub struct TableRange {
    pub time: TimeSpan,
    /// `None` selects all series.
    pub series: Option<SeriesFilter>,
}

/// Which of the points in its ranges a scan needs. It may return others too.
#[derive(Debug, Clone, Copy)]
pub enum PointSelection<'a> {
    /// The points that meet at least one comparison in each of these lists.
    Matching(&'a [Vec<FieldComparison>]),
    Top(&'a TopPoints),
}

impl PointSelection<'_> {
    pub const ALL: Self = Self::Matching(&[]);
}

/// A time range that overlaps no other segment of its scan, and the series to read in it.
#[derive(Debug, PartialEq)]
struct Segment {
    time: TimeSpan,
    series: Option<SeriesSet>,
}

impl Segment {
    /// The part of `view` that is in both the segment and `time`.
    fn view(&self, view: &ReadView, time: TimeSpan) -> ReadView {
        let mut view = view.within(self.time.intersect(time));
        if let Some(series) = &self.series {
            view.select(series.clone());
        }
        view
    }
}

/// Passes each point that lies in any of `ranges` to `visit`, once, in non-empty batches with one array for each of
/// `columns`. It may leave out the points that are not in `selection`. Stops early if `visit` returns false.
///
/// # Errors
/// When a file is missing or corrupt, or the query is cancelled.
pub fn scan_table(
    view: &ReadView,
    columns: &[TableColumn],
    ranges: &[TableRange],
    selection: PointSelection<'_>,
    context: &QueryContext,
    mut visit: impl FnMut(Vec<ArrayRef>) -> bool,
) -> Result<(), QueryError> {
    let fields = columns.iter().filter_map(|column| match column {
        TableColumn::Field(field) => Some(field.clone()),
        TableColumn::Time | TableColumn::Tag(_) => None,
    });
    let mut reader = PointReader::new(view, fields.collect(), context);
    let mut extremes = None;
    match selection {
        PointSelection::Matching(comparisons) => reader.prefer_matches(comparisons),
        PointSelection::Top(top) => extremes = ExtremeSearch::new(top),
    }

    for segment in open_segments(view, ranges, context)? {
        let part = segment.view(view, TimeSpan::ALL);
        let send = |rows: &Rows, units: &ScanUnits| Ok(visit(project(rows, columns, units)?));
        let goes_on = match (&mut extremes, selection) {
            (Some(search), _) => search.read(&reader, part, send)?,
            (None, PointSelection::Top(top)) => top.read(&reader, part, send)?,
            (None, PointSelection::Matching(_)) => reader.read(part, send)?,
        };
        if !goes_on {
            break;
        }
    }
    Ok(())
}

/// Reads the points of a table, whichever fields they have.
struct PointReader<'a> {
    scan: Scan,
    checks_points: bool,
    /// Set if the table has [`SPECIAL_FIELD`] but the scan does not. Rows without another field are then no points.
    hides_special: bool,
    context: &'a QueryContext,
}

impl<'a> PointReader<'a> {
    fn new(view: &ReadView, fields: Vec<FieldRef>, context: &'a QueryContext) -> Self {
        let hides_special = view
            .columns
            .iter()
            .any(|column| column.name == SPECIAL_FIELD)
            && !fields.iter().any(|field| field.name == SPECIAL_FIELD);
        let checks_points = hides_special || may_have_empty_points(view);
        Self {
            scan: field_scan(view, fields, checks_points),
            checks_points,
            hides_special,
            context,
        }
    }

    /// Makes the reader leave out the points that fail all comparisons of a list, unless they are few.
    fn prefer_matches(&mut self, comparisons: &[Vec<FieldComparison>]) {
        let any_of = |alternatives: &Vec<FieldComparison>| {
            Condition::any(alternatives.iter().cloned().map(Condition::Field).collect())
        };

        if !comparisons.is_empty() {
            let terms = comparisons.iter().map(any_of).collect();
            self.scan.filter = Some(Condition::all(terms).into());
        }
    }

    /// Passes the points of a part of the table to `visit`, in non-empty batches. Returns false as soon as that does.
    fn read(
        &self,
        view: ReadView,
        mut visit: impl FnMut(&Rows, &ScanUnits) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        let units = self.list_units(view)?;
        for (view, unit) in units.all() {
            if !self.read_unit(&units, view, unit, &mut visit)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn list_units(&self, mut view: ReadView) -> Result<ScanUnits, QueryError> {
        view.keep_points_without_columns();
        let fully_filtered = self.scan.filter.is_none();
        let mut units = ScanUnits::from_view(view, &self.scan, fully_filtered, 1, self.context)?;
        units.make_filter_lenient();
        Ok(units)
    }

    /// As [`Self::read`], for one unit and the view of its list.
    fn read_unit(
        &self,
        units: &ScanUnits,
        view: &ReadView,
        unit: &ScanUnit,
        mut visit: impl FnMut(&Rows, &ScanUnits) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        self.context.check()?;
        units.visit_while(view, unit, self.context, &mut |mut rows| {
            if self.checks_points {
                rows = without_empty_rows(rows)?;
            }
            Ok(rows.is_empty() || visit(&rows, units)?)
        })
    }
}

/// The segments of a scan, which is counted in the request's statistics.
fn open_segments(
    view: &ReadView,
    ranges: &[TableRange],
    context: &QueryContext,
) -> Result<Vec<Segment>, QueryError> {
    let segments = select_segments(view, ranges, context)?;
    if let Some(stats) = context.scan_budget.stats() {
        let (files, series) = count_files_and_series(view, &segments);
        stats.record_scan(files, series);
    }
    Ok(segments)
}

fn select_segments(
    view: &ReadView,
    ranges: &[TableRange],
    context: &QueryContext,
) -> Result<Vec<Segment>, QueryError> {
    let mut selected = Vec::new();
    for range in ranges {
        view.check_indexed(range.time)?;
        let series = range
            .series
            .as_ref()
            .map(|filter| context.select_series(view, filter));
        selected.push((range.time, series.transpose()?));
    }
    Ok(disjoint_segments(&selected))
}

/// Splits ranges that may overlap at each of their bounds. Each segment gets the series of all ranges that cover it.
fn disjoint_segments(ranges: &[(TimeSpan, Option<SeriesSet>)]) -> Vec<Segment> {
    let bounds = ranges
        .iter()
        .flat_map(|(time, _)| [Some(time.first), time.last.checked_add(1)]);
    let starts: Vec<i64> = bounds
        .flatten()
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect();
    let mut segments: Vec<Segment> = Vec::new();
    for (index, &first) in starts.iter().enumerate() {
        let last = starts.get(index + 1).map_or(i64::MAX, |next| next - 1);
        let mut covering = ranges.iter().filter(|(time, _)| time.contains(first));
        let series = covering.try_fold(SeriesSet::new(), |all, (_, series)| {
            Some(all | series.as_ref()?)
        });
        if series.as_ref().is_some_and(SeriesSet::is_empty) {
            continue;
        }
        match segments.last_mut() {
            Some(previous) if previous.time.last == first - 1 && previous.series == series => {
                previous.time.last = last
            }
            _ => segments.push(Segment {
                time: TimeSpan::new(first, last),
                series,
            }),
        }
    }
    segments
}

/// Counts each file and each series once, however many segments read it.
fn count_files_and_series(view: &ReadView, segments: &[Segment]) -> (u64, u64) {
    let is_read = |span: TimeSpan| segments.iter().any(|segment| segment.time.overlaps(span));
    let files = view.files.iter().filter(|file| is_read(file.time_span()));
    let series = segments.iter().try_fold(SeriesSet::new(), |all, segment| {
        Some(all | segment.series.as_ref()?)
    });
    let series = series.map_or_else(|| view.table_series_count(), |series| series.len());
    (files.count() as u64, series)
}

/// Returns true if sources may hold points without a visible value, which only reading all fields tells apart. Their
/// fields were dropped but not yet compacted away, or changed to a type that cannot express their values.
fn may_have_empty_points(view: &ReadView) -> bool {
    view.has_dropped_fields()
        || view.columns.iter().any(|stored| {
            let is_read_as = |field_type| view.find_column(&stored.name, field_type).is_some();
            let hiding_types: &[FieldType] = match stored.field_type {
                FieldType::String => &[
                    FieldType::Float,
                    FieldType::Integer,
                    FieldType::Unsigned,
                    FieldType::Boolean,
                ],
                FieldType::Boolean => &[],
                _ => &[FieldType::Integer, FieldType::Unsigned],
            };
            !is_read_as(stored.field_type) && hiding_types.iter().copied().any(is_read_as)
        })
}

/// The field of each stored column, except for [`SPECIAL_FIELD`].
fn listed_fields(view: &ReadView) -> impl Iterator<Item = FieldRef> {
    view.columns
        .iter()
        .filter(|column| column.name != SPECIAL_FIELD)
        .map(|column| FieldRef {
            name: column.name.clone(),
            field_type: column.field_type,
        })
}

/// The scan of `fields`, and perhaps of all listed fields too.
fn field_scan(view: &ReadView, mut fields: Vec<FieldRef>, all_fields: bool) -> Scan {
    if all_fields {
        fields.extend(listed_fields(view));
    }
    Scan {
        table: view.table.name().as_ref().clone(),
        time: view.time,
        filter: None,
        dimensions: Vec::new(),
        descending: false,
        output: ScanOutput::Rows {
            fields,
            tags: Vec::new(),
            limit: None,
            top_n: None,
            end_rows: None,
        },
    }
}

fn without_empty_rows(rows: Arc<Rows>) -> Result<Arc<Rows>, QueryError> {
    let values: Vec<ArrayRef> = rows
        .columns
        .iter()
        .map(|column| column.values.to_array())
        .collect();
    if values.iter().any(|column| column.null_count() == 0) {
        return Ok(rows);
    }
    let positions = (0..rows.len()).filter(|row| has_any_value(&values, *row));
    let positions: Vec<u32> = positions.map(|row| row as u32).collect();
    Ok(Arc::new(rows.take(&positions, None)?))
}

fn project(
    rows: &Rows,
    columns: &[TableColumn],
    units: &ScanUnits,
) -> Result<Vec<ArrayRef>, QueryError> {
    let to_array = |column: &TableColumn| match column {
        TableColumn::Time => {
            let times = TimestampNanosecondArray::from(rows.times.clone());
            Ok(Arc::new(times.with_timezone("UTC")) as ArrayRef)
        }
        TableColumn::Tag(key) => {
            let runs = rows
                .by_series()
                .map(|(series, range)| (series, range.len()));
            Ok(tag_values(&units.view, key, runs))
        }
        TableColumn::Field(field) => field_values(rows, field, units),
    };
    columns.iter().map(to_array).collect()
}

/// The values of a tag, for runs of rows that are given by their series and length.
fn tag_values(
    view: &ReadView,
    key: &str,
    runs: impl Iterator<Item = (SeriesId, usize)>,
) -> ArrayRef {
    view.table.with_series(|index| {
        let runs = runs.map(|(series, length)| (index.tag(series, key), length));
        let runs: Vec<_> = runs.collect();
        tag_array(runs.iter().map(|(value, length)| (value.as_ref(), *length)))
    })
}

fn field_columns(
    rows: &Rows,
    fields: &[FieldRef],
    units: &ScanUnits,
) -> Result<Vec<ArrayRef>, QueryError> {
    let columns = fields.iter().map(|field| field_values(rows, field, units));
    columns.collect()
}

fn field_values(rows: &Rows, field: &FieldRef, units: &ScanUnits) -> Result<ArrayRef, QueryError> {
    field_array(field_column(field, units)?, rows).map_err(|error| arrow_error(&error))
}

fn field_column<'a>(field: &FieldRef, units: &'a ScanUnits) -> Result<&'a FieldColumn, QueryError> {
    let FieldRef { name, field_type } = field;
    let index = units.layout.field_index(name, *field_type).ok_or_else(|| {
        QueryError::Internal(format!("field {name} is missing from the scan layout"))
    })?;
    Ok(&units.layout.fields[index])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TIMES: [i64; 9] = [
        i64::MIN,
        i64::MIN + 1,
        -1,
        0,
        1,
        2,
        5,
        i64::MAX - 1,
        i64::MAX,
    ];

    fn range() -> impl Strategy<Value = (TimeSpan, Option<SeriesSet>)> {
        let time = || prop::sample::select(&TIMES[..]);
        let series = prop::option::weighted(0.8, prop::collection::vec(0_u32..3, 0..3));
        (time(), time(), series).prop_map(|(first, last, series)| {
            (
                TimeSpan::new(first, last),
                series.map(|ids| ids.into_iter().collect()),
            )
        })
    }

    proptest! {
        #[test]
        fn each_point_of_overlapping_ranges_is_in_exactly_one_segment(ranges in prop::collection::vec(range(), 0..5)) {
            let segments = disjoint_segments(&ranges);
            for (time, id) in TIMES.into_iter().flat_map(|time| (0..4).map(move |id| (time, id))) {
                let contains = |span: TimeSpan, series: &Option<SeriesSet>| {
                    span.contains(time) && series.as_ref().is_none_or(|series| series.contains(id))
                };
                let is_needed = ranges.iter().any(|(span, series)| contains(*span, series));
                let count = segments.iter().filter(|segment| contains(segment.time, &segment.series)).count();
                prop_assert_eq!(count, usize::from(is_needed));
            }
        }
    }
}
