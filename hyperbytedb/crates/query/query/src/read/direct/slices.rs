//! Divides the groups of some scans into slices, for Flux, which must collect results in order to sort them.
//!
//! The slices come in the order of the tags that their groups have, and all are read from one view. Their size is
//! estimated, and one that turns out to be too large is split.

use std::collections::HashSet;
use std::ops::Range;

use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, Int64Type};
use storage::{ReadView, SeriesId, SeriesSet, tag_pairs};

use super::aggregates::count_windows;
use super::series::{MAX_PART_BYTES, MEMORY_SHARE, SPLIT_FACTOR};
use super::units::ScanUnits;
use super::winners::Contest;
use super::{
    DirectReader, PartialAggregates, SeriesScan, SeriesStream, TableCall, TableColumn, TablePeriod,
    TableRange, aggregate_table, ranges,
};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::available_bytes;
use crate::read::open::open_view;
use crate::read::plan::base_plan;
use crate::scan::{
    AggregateCall, AggregateFunction, BatchStream, FieldRef, Scan, ScanOutput, TimeSpan,
};

/// The approximate memory of a group for each dimension.
const DIMENSION_BYTES: u64 = 24;
/// The approximate memory of a result's row apart from its values.
const ROW_BYTES: u64 = 32;
/// The approximate memory of a value while it is computed.
const VALUE_BYTES: u64 = 48;

/// The slices of some scans that differ only in their output.
pub struct GroupSlices {
    reader: DirectReader,
    view: ReadView,
    /// The series of the view that may have rows.
    series: SeriesSet,
    fully_filtered: bool,
    /// At least one.
    scans: Vec<Scan>,
    context: QueryContext,
    /// Listed when the first slice is split.
    groups: SortedGroups,
    /// The groups of the slices that are not read yet, last slice first. `None` is all groups.
    pending: Vec<Option<Range<usize>>>,
}

/// The series of each group, in the order of the tags that the groups have.
#[derive(Default)]
struct SortedGroups {
    members: Vec<SeriesId>,
    /// Where each group lies in `members`.
    ranges: Vec<Range<usize>>,
}

/// Some consecutive groups.
pub struct GroupSlice<'a> {
    slices: &'a GroupSlices,
    view: ReadView,
    /// The most that the caller should keep of the results. Beyond that, it should fail with
    /// [`QueryError::MemoryLimit`] to get smaller slices.
    pub max_bytes: usize,
}

impl DirectReader {
    /// Plans the slices of scans that differ only in their output; `None` if the measurement does not exist. With a
    /// `contest`, the series that do not win it may be left out.
    ///
    /// # Errors
    /// As [`ScanReader::scan`](crate::scan::ScanReader::scan).
    pub fn slice_groups(
        &self,
        scans: Vec<Scan>,
        contest: Option<&Contest>,
        context: &QueryContext,
    ) -> Result<Option<GroupSlices>, QueryError> {
        let Some(scan) = scans.first() else {
            return Ok(None);
        };
        let Some((mut view, fully_filtered)) = open_view(&self.views, scan, context)? else {
            return Ok(None);
        };
        if let Some(stats) = context.scan_budget.stats() {
            let plan = base_plan(&view);
            stats.record_scan(plan.files, plan.series);
        }

        let mut series = view.series_in_range();
        if let Some(contest) = contest
            && contest.is_worthwhile(&view, &series, scan)
        {
            view.select(series);
            series = contest.winners(&view, scan, fully_filtered, self.max_threads, context)?;
            view.select(series.clone());
        }

        let mut slices = GroupSlices {
            reader: self.at(None),
            view,
            series,
            fully_filtered,
            scans,
            context: context.clone(),
            groups: SortedGroups::default(),
            pending: Vec::new(),
        };
        // There are no more groups than series, and those are quicker to count.
        if slices.needed_slices(slices.series.len()) > 1 {
            let groups = slices.list_groups();
            slices.schedule(groups.clone(), slices.needed_slices(groups.len() as u64));
        } else {
            slices.pending.push(None);
        }
        Ok(Some(slices))
    }
}

impl GroupSlices {
    /// Returns what `read` makes of the next slice; `None` after the last one, or after an error. If `read` exceeds the
    /// memory limit, it is called again with fewer groups.
    pub fn read_next<T>(
        &mut self,
        read: impl Fn(&GroupSlice<'_>) -> Result<T, QueryError>,
    ) -> Option<Result<T, QueryError>> {
        loop {
            let groups = self.pending.pop()?;
            let can_split = groups.as_ref().is_none_or(|groups| groups.len() > 1);
            let mut slice = GroupSlice {
                slices: self,
                view: self.view.clone(),
                max_bytes: if can_split {
                    self.max_bytes()
                } else {
                    usize::MAX
                },
            };
            if let Some(groups) = &groups {
                slice
                    .view
                    .select(self.groups.series(groups.clone()).collect());
            }

            match self.context.check().and_then(|()| read(&slice)) {
                Ok(result) => return Some(Ok(result)),
                Err(QueryError::MemoryLimit { .. }) if can_split => {
                    let groups = groups.unwrap_or_else(|| self.list_groups());
                    self.schedule(groups, SPLIT_FACTOR);
                }
                Err(error) => {
                    self.pending.clear();
                    return Some(Err(error));
                }
            }
        }
    }

    fn max_bytes(&self) -> usize {
        available_bytes(&self.context) / MEMORY_SHARE
    }

    /// The number of slices in which the results for so many groups are likely to fit.
    fn needed_slices(&self, groups: u64) -> usize {
        let bytes = self
            .scans
            .iter()
            .map(|scan| estimate_bytes(scan, groups, &self.view));
        let planned_bytes = self.max_bytes().clamp(1, MAX_PART_BYTES) as u64;
        bytes
            .fold(0, u64::saturating_add)
            .div_ceil(planned_bytes)
            .max(1) as usize
    }

    /// Returns the range of all groups.
    fn list_groups(&mut self) -> Range<usize> {
        self.groups = SortedGroups::new(&self.view, &self.series, &self.scans[0].dimensions);
        0..self.groups.ranges.len()
    }

    /// Puts `groups` before the pending ones, in about `count` slices.
    fn schedule(&mut self, groups: Range<usize>, count: usize) {
        let step = groups.len().div_ceil(count).max(1);
        let starts = groups.clone().step_by(step).rev();
        self.pending
            .extend(starts.map(|start| Some(start..(start + step).min(groups.end))));
    }
}

/// The memory that a scan needs for so many groups, if each has as many rows as it can.
fn estimate_bytes(scan: &Scan, groups: u64, view: &ReadView) -> u64 {
    let (group_rows, values) = match &scan.output {
        ScanOutput::Rows { fields, limit, .. } => (limit.unwrap_or(u64::MAX), fields.len()),
        ScanOutput::Aggregates { window, calls } => (count_windows(*window, view), calls.len()),
    };
    let rows = groups.saturating_mul(group_rows).min(view.estimated_rows());
    let row_bytes = ROW_BYTES + VALUE_BYTES * values as u64;
    let group_bytes = DIMENSION_BYTES * scan.dimensions.len() as u64;
    rows.saturating_mul(row_bytes)
        .saturating_add(groups * group_bytes)
}

impl SortedGroups {
    fn new(view: &ReadView, series: &SeriesSet, dimensions: &[String]) -> Self {
        let mut members = Vec::new();
        let mut ranges = Vec::new();
        view.table.with_series(|index| {
            index.visit_groups(series, dimensions, &mut |_, ids| {
                let start = members.len();
                members.extend(ids);
                if members.len() > start {
                    ranges.push(start..members.len());
                }
            });

            // The index sorts a missing tag like an empty one. Few groups move, so this sort is quick.
            let tags = |group: &Range<usize>| {
                let all = tag_pairs(index.key(members[group.start]));
                all.filter(|(key, _)| dimensions.iter().any(|dimension| dimension == key))
            };
            ranges.sort_by(|one, other| tags(one).cmp(tags(other)));
        });
        Self { members, ranges }
    }

    fn series(&self, groups: Range<usize>) -> impl Iterator<Item = SeriesId> {
        let ranges = self.ranges[groups].iter();
        ranges.flat_map(|range| self.members[range.clone()].iter().copied())
    }
}

impl GroupSlice<'_> {
    /// Runs the scan with this index for the groups of the slice.
    ///
    /// # Errors
    /// As [`ScanReader::scan`](crate::scan::ScanReader::scan).
    pub fn scan(&self, index: usize) -> Result<BatchStream, QueryError> {
        let GroupSlices {
            reader,
            context,
            fully_filtered,
            ..
        } = self.slices;
        let scan = &self.slices.scans[index];
        let units = ScanUnits::with_summaries(
            self.view.clone(),
            scan,
            *fully_filtered,
            reader.max_threads,
            context,
        )?;
        context.scan_budget.check(units.cost(&scan.output))?;
        ranges::read(scan, &units, reader.max_threads, context)
    }

    /// Reads the points from `start` on of those series of the slice whose key `is_wanted` accepts.
    ///
    /// # Errors
    /// As [`DirectReader::scan_series`].
    pub fn scan_series(
        &self,
        fields: Vec<FieldRef>,
        start: i64,
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<SeriesStream, QueryError> {
        let GroupSlices {
            reader,
            context,
            fully_filtered,
            scans,
            ..
        } = self.slices;
        let mut view = self.view.within(TimeSpan::new(start, i64::MAX));
        let all = view.series();
        let wanted = (view.table)
            .with_series(|index| all.iter().filter(|id| is_wanted(index.key(*id))).collect());
        view.select(wanted);

        let request = SeriesScan {
            table: scans[0].table.clone(),
            time: view.time,
            filter: scans[0].filter.clone(),
            fields,
        };
        reader.series_in(view, *fully_filtered, request, context)
    }

    /// The tags of the groups in which some point lacks a field. Most points need not be read to tell that.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or the query is cancelled.
    pub fn groups_with_nulls(
        &self,
        field: &FieldRef,
    ) -> Result<HashSet<Vec<(String, String)>>, QueryError> {
        let dimensions = &self.slices.scans[0].dimensions;
        let count = AggregateCall {
            function: AggregateFunction::Count,
            field: field.clone(),
            with_time: false,
        };
        let partials = PartialAggregates {
            keys: dimensions.iter().cloned().map(TableColumn::Tag).collect(),
            calls: vec![TableCall::Points, TableCall::Field(count)],
            periods: vec![TablePeriod {
                time: self.view.time,
                buckets: None,
            }],
            max_threads: self.slices.reader.max_threads,
        };
        let ranges = [TableRange {
            time: self.view.time,
            series: None,
        }];

        let mut groups = HashSet::new();
        aggregate_table(
            &self.view,
            &partials,
            &ranges,
            &self.slices.context,
            |arrays| {
                let (tags, counts) = arrays.split_at(dimensions.len());
                let points = counts[0].as_primitive::<Int64Type>();
                let values = counts[1].as_primitive::<Int64Type>();
                for (row, (points, values)) in points.iter().zip(values).enumerate() {
                    if points.unwrap_or(0) != values.unwrap_or(0) {
                        groups.insert(tag_set(dimensions, tags, row));
                    }
                }
                true
            },
        )?;
        Ok(groups)
    }
}

/// The tags that a row of [`aggregate_table`] has.
fn tag_set(keys: &[String], columns: &[ArrayRef], row: usize) -> Vec<(String, String)> {
    let value = |column: &ArrayRef| {
        let column = column.as_dictionary::<Int32Type>();
        let values = column.values().as_string::<i32>();
        column
            .key(row)
            .map_or("", |index| values.value(index))
            .to_owned()
    };
    let tags = keys.iter().cloned().zip(columns.iter().map(value));
    tags.filter(|(_, value)| !value.is_empty()).collect()
}
