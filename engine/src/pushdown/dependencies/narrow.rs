//! Decides which dependencies are worth following, and narrows their targets.

use std::collections::BTreeSet;

use arrow_array::RecordBatch;
use sql_protocol::{EstimateRows, OpenScan, RowEstimate};

use super::matches::{Detail, Values, matching_rows};
use super::{Dependency, Link, Source};
use crate::pushdown::ScanPlan;
use crate::pushdown::reads::{Estimator, Read, estimate_sent_rows};
use crate::pushdown::rows::RowSet;
use crate::pushdown::step::StepId;

/// Further dependencies are ignored, since each takes estimates and may keep a scan open.
const DEPENDENCIES_MAX: usize = 32;
/// A read of fewer rows takes less time than the planning of any statement.
const TARGET_ROWS_MIN: u64 = 10_000;
const SOURCE_ROWS_MAX: u64 = 100_000;
/// Looking at a row of the source costs about as much as sending and joining six rows of the target.
const TARGET_ROWS_PER_SOURCE_ROW: u64 = 64;
/// Passing on a value of a tag and looking it up costs about as much as 200 such rows.
const TARGET_ROWS_PER_TAG_VALUE: u64 = 2000;
const TAG_VALUES_MIN: u64 = 50;
const TAG_VALUES_MAX: u64 = 10_000;
/// The node may decode a page of each series once more for each time range.
const SERIES_ROWS_PER_TIME_RANGE: u64 = 2048;
const TIME_RANGES_MIN: u64 = 2;
const TIME_RANGES_MAX: u64 = 32;

/// The node, before the statement runs.
pub trait RowProvider {
    fn estimate(&self, request: EstimateRows) -> Option<RowEstimate>;

    /// The non-empty batches of a scan, or `None` if it fails or has more rows than `rows_max`. What was read is kept for
    /// the statement, so a source that turns out to be large costs nothing.
    fn fetch(&self, request: OpenScan, rows_max: u64) -> Option<Vec<RecordBatch>>;
}

impl ScanPlan {
    /// Narrows the large reads by the rows of the small ones that they depend on. With `ignores_costs`, any read that is not
    /// the larger one counts as small.
    pub fn narrow_dependent_reads(&mut self, node: &dyn RowProvider, ignores_costs: bool) {
        let mut narrowing = Narrowing {
            node,
            ignores_costs,
            fetched: BTreeSet::new(),
        };
        let dependencies = std::mem::take(&mut self.dependencies);
        let mut targets: Vec<Target<'_>> = dependencies
            .iter()
            .take(DEPENDENCIES_MAX)
            .filter_map(|dependency| narrowing.describe_target(self, dependency))
            .collect();
        // A small target may be the source of a larger one.
        targets.sort_by_key(|target| target.size.rows);

        for target in targets {
            if let Some(rows) = narrowing.find_matches(self, &target)
                && let Some(scan) = self.tables.get_mut(&target.table_id)
            {
                scan.matches.push(rows);
            }
        }
    }

    /// Returns true if a read of so many rows depends on a source that is likely to be small enough.
    pub(in crate::pushdown) fn has_small_source(
        &self,
        read: &Read,
        rows: u64,
        estimate: Estimator<'_>,
    ) -> bool {
        let is_small = |source: &Read| {
            let request = self.request_for(source.table_id, &source.scan, Vec::new(), false);
            estimate_sent_rows(&request, estimate).is_some_and(|sent| sent <= source_rows_max(rows))
        };
        self.dependencies
            .iter()
            .take(DEPENDENCIES_MAX)
            .filter(|dependency| dependency.target == read.step)
            .any(|dependency| match dependency.source {
                Source::List(_) => true,
                Source::Read(step) => self.find_read(step).is_some_and(is_small),
            })
    }

    fn find_read(&self, step: StepId) -> Option<&Read> {
        self.reads.iter().find(|read| read.step == step)
    }

    /// A request for all that a table's stream may need when the statement runs, however late that is.
    fn lasting_request(&self, table_id: u32) -> Option<OpenScan> {
        let scan = self.tables.get(&table_id)?;
        Some(self.request_for(table_id, scan, scan.columns.iter().copied().collect(), true))
    }
}

fn source_rows_max(target_rows: u64) -> u64 {
    (target_rows / TARGET_ROWS_PER_SOURCE_ROW).min(SOURCE_ROWS_MAX)
}

/// A read that may be narrowed.
struct Target<'a> {
    table_id: u32,
    source: &'a Source,
    /// The links by which it may be narrowed.
    links: Vec<Link>,
    size: RowEstimate,
}

struct Narrowing<'a> {
    node: &'a dyn RowProvider,
    ignores_costs: bool,
    /// The ids of the tables that have been sources. They stay as they are, so that the statement gets the fetched rows.
    fetched: BTreeSet<u32>,
}

impl Narrowing<'_> {
    fn describe_target<'d>(
        &self,
        plan: &ScanPlan,
        dependency: &'d Dependency,
    ) -> Option<Target<'d>> {
        let table_id = plan.find_read(dependency.target)?.table_id;
        let request = plan.lasting_request(table_id)?;
        // Another read of the stream may need the rows that this one does not.
        if plan.reads_of(table_id).count() > 1
            || !request.top.is_empty()
            || !request.newest.is_empty()
        {
            return None;
        }

        let size = self.estimate(request)?;
        (self.ignores_costs || size.rows >= TARGET_ROWS_MIN).then(|| Target {
            table_id,
            source: &dependency.source,
            links: dependency.links.clone(),
            size,
        })
    }

    fn estimate(&self, request: OpenScan) -> Option<RowEstimate> {
        self.node.estimate(EstimateRows {
            table_id: request.table_id,
            ranges: request.ranges,
            ..EstimateRows::default()
        })
    }

    /// At least the rows of the target that have a match. `None` if that is not worth finding out.
    fn find_matches(&mut self, plan: &ScanPlan, target: &Target<'_>) -> Option<RowSet> {
        if self.fetched.contains(&target.table_id) {
            return None;
        }

        let detail = self.detail(target.size);
        let source_id = match target.source {
            Source::Read(step) => plan.find_read(*step)?.table_id,
            Source::List(strings) if strings.len() <= detail.tag_values_max => {
                let with_tag = |link: &Link| RowSet::with_tag(link.column, strings.clone());
                return target
                    .links
                    .iter()
                    .map(with_tag)
                    .reduce(|a, b| a.intersection(&b));
            }
            Source::List(_) => return None,
        };

        let batches = self.fetch(plan, source_id, target.size.rows)?;
        let row_count = batches.iter().map(RecordBatch::num_rows).sum();
        if row_count == 0 {
            return Some(RowSet::default());
        }

        let columns = &plan.tables.get(&source_id)?.columns;
        let with_values = |link: &Link| {
            let position = columns
                .iter()
                .position(|column| *column == link.source_column)?;
            let arrays: Option<Vec<_>> = batches
                .iter()
                .map(|batch| batch.columns().get(position))
                .collect();
            Some((*link, Values::from_arrays(&arrays?)?))
        };
        // Partial aggregates stand for whole cells, of which only the tags are known.
        let is_partial = plan.partials.contains_key(&target.table_id);
        let links: Vec<_> = target
            .links
            .iter()
            .filter_map(with_values)
            .filter(|(_, values)| !is_partial || matches!(values, Values::Tags(_)))
            .collect();

        let rows = matching_rows(&links, row_count, detail);
        if self.are_ranges_worthwhile(plan, target, &rows) {
            return Some(rows);
        }
        let in_one_range = Detail {
            time_ranges_max: 1,
            ..detail
        };
        Some(matching_rows(&links, row_count, in_one_range))
    }

    fn fetch(
        &mut self,
        plan: &ScanPlan,
        table_id: u32,
        target_rows: u64,
    ) -> Option<Vec<RecordBatch>> {
        let request = plan.lasting_request(table_id)?;
        if request.ranges.is_empty() && request.newest.is_empty() {
            return Some(Vec::new());
        }

        let rows_max = if self.ignores_costs {
            target_rows
        } else {
            source_rows_max(target_rows)
        };
        // Nobody knows how few rows pass a condition on a field. But a far larger source may rather be a target itself.
        let estimate_max = if request.fields.is_empty() {
            rows_max
        } else {
            target_rows * TARGET_ROWS_PER_SOURCE_ROW / 4
        };
        if estimate_sent_rows(&request, &|request| self.node.estimate(request))? > estimate_max {
            return None;
        }

        self.fetched.insert(table_id);
        self.node.fetch(request, rows_max)
    }

    fn detail(&self, size: RowEstimate) -> Detail {
        if self.ignores_costs {
            return Detail {
                time_ranges_max: TIME_RANGES_MAX as usize,
                tag_values_max: TAG_VALUES_MAX as usize,
            };
        }

        let time_ranges = size.rows / size.series.max(1) / SERIES_ROWS_PER_TIME_RANGE;
        let tag_values = size.rows / TARGET_ROWS_PER_TAG_VALUE;
        Detail {
            time_ranges_max: time_ranges.clamp(TIME_RANGES_MIN, TIME_RANGES_MAX) as usize,
            tag_values_max: tag_values.clamp(TAG_VALUES_MIN, TAG_VALUES_MAX) as usize,
        }
    }

    /// Several time ranges cost more than one, and so must leave out half of the rows.
    fn are_ranges_worthwhile(&self, plan: &ScanPlan, target: &Target<'_>, rows: &RowSet) -> bool {
        if self.ignores_costs || rows.range_count() <= 1 {
            return true;
        }

        let estimate = || {
            let mut scan = plan.tables.get(&target.table_id)?.clone();
            scan.matches.push(rows.clone());
            self.estimate(plan.request_for(target.table_id, &scan, Vec::new(), true))
        };
        estimate().is_some_and(|narrowed| narrowed.rows <= target.size.rows / 2)
    }
}
