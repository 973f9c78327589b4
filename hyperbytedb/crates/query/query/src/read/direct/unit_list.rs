//! Turns the read plan of a view into units.

use std::sync::Arc;

use storage::{DuplicateCheck, FileSection, ReadPlan, ReadView};

use super::column_groups::{ColumnGroup, GROUPED_UNIT_ROWS};
use super::units::ScanUnit;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::VALUES_PER_COST_UNIT;

/// An aggregate streams the units of files with many series if listing them would take this fraction of its memory limit.
const UNIT_LIST_DIVISOR: usize = 8;

/// Returns true if an aggregate should stream its files with many series.
pub fn should_stream(view: &ReadView, context: &QueryContext) -> bool {
    view.streamable_part_bytes() > (context.max_memory_bytes / UNIT_LIST_DIVISOR) as u64
}

/// Finds out which series and times need a merge.
pub fn examine_overlaps(
    view: &mut ReadView,
    effort: DuplicateCheck,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let check = |rows| context.scan_budget.check(rows / VALUES_PER_COST_UNIT);
    view.examine_overlaps(effort, check)
}

/// The views of the series that need no merge and of those that do, or else the view itself.
pub fn split_by_merging(view: &Arc<ReadView>) -> Vec<Arc<ReadView>> {
    match view.split_by_merging() {
        Some(parts) => parts.into_iter().map(Arc::new).collect(),
        None => vec![view.clone()],
    }
}

/// The units of some series, times and sources of a scan.
pub struct UnitList {
    /// The view from which the units must be read.
    pub view: Arc<ReadView>,
    pub units: Vec<ScanUnit>,
    /// The files of an aggregate whose units are created while they are read.
    pub streamed: Vec<FileSection>,
    /// The approximate number of rows in both.
    pub rows: u64,
    /// Unless this is empty, an aggregate reads each unit of a file once for each group.
    pub column_groups: Vec<ColumnGroup>,
}

impl UnitList {
    /// For a scan that finds its rows without units.
    pub fn on_demand(view: Arc<ReadView>) -> Self {
        Self {
            view,
            units: Vec::new(),
            streamed: Vec::new(),
            rows: 0,
            column_groups: Vec::new(),
        }
    }

    /// Lists units of about `max_rows` rows each. If `stream_threads` is given, the files with many series are divided
    /// among that many threads instead. With `column_groups`, the units of files are larger.
    pub fn new(
        view: &Arc<ReadView>,
        plan: ReadPlan,
        max_rows: u64,
        stream_threads: Option<usize>,
        column_groups: Vec<ColumnGroup>,
    ) -> Result<Self, QueryError> {
        let max_file_rows = if column_groups.is_empty() {
            max_rows
        } else {
            GROUPED_UNIT_ROWS
        };
        let mut list = Self {
            rows: plan.run_rows,
            column_groups,
            ..Self::on_demand(view.clone())
        };

        let all_rows: u64 = plan.files.iter().map(|file| file.rows).sum();
        for file in &plan.files {
            if let Some(threads) = stream_threads
                && view.is_worth_streaming(file)
            {
                // Few sections, because each must decompress the series before it.
                let sections = (threads as u64 * file.rows).div_ceil(all_rows);
                list.streamed.extend(FileSection::split(file, sections));
                list.rows += view.estimate_file_rows(file);
                continue;
            }
            for part in view.file_parts(file, max_file_rows)? {
                list.push(part.rows, ScanUnit::File(part));
            }
        }
        for part in plan.parts {
            list.push(part.rows, ScanUnit::Merge(part));
        }
        for run in &view.runs {
            for part in view.run_parts(run, max_rows) {
                list.push(part.rows, ScanUnit::Run(part));
            }
        }
        for slice in view.split_windows(&plan.windows) {
            list.push(view.estimate_slice_rows(slice), ScanUnit::Slice(slice));
        }
        Ok(list)
    }

    fn push(&mut self, rows: u64, unit: ScanUnit) {
        self.rows += rows;
        self.units.push(unit);
    }
}
