//! Turns the read plan of a view into units.

use storage::{FileSection, ReadPlan, ReadView};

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

/// Finds out which overlaps need no merge. That takes all series, so a scan of some of them does it only in order to
/// stream: files that must be merged cannot be streamed.
pub fn examine_overlaps(
    view: &ReadView,
    may_stream: bool,
    context: &QueryContext,
) -> Result<(), QueryError> {
    let check = |rows| context.scan_budget.check(rows / VALUES_PER_COST_UNIT);
    if may_stream {
        view.for_all_series().examine_overlaps(check)
    } else {
        view.examine_overlaps(check)
    }
}

pub struct UnitList {
    pub list: Vec<ScanUnit>,
    /// Files whose units are created while they are read.
    pub streamed: Vec<FileSection>,
    /// The approximate number of rows in both.
    pub rows: u64,
}

impl UnitList {
    /// For a scan that finds its rows without units.
    pub fn on_demand(rows: u64) -> Self {
        Self {
            list: Vec::new(),
            streamed: Vec::new(),
            rows,
        }
    }

    /// Lists units of about `max_rows` rows each. If `stream_threads` is given, the files with many series are divided
    /// among that many threads instead.
    pub fn new(
        view: &ReadView,
        plan: ReadPlan,
        max_rows: u64,
        stream_threads: Option<usize>,
    ) -> Result<Self, QueryError> {
        let mut units = Self::on_demand(plan.run_rows);
        let all_rows: u64 = plan.files.iter().map(|file| file.rows).sum();
        for file in &plan.files {
            if let Some(threads) = stream_threads
                && view.is_worth_streaming(file)
            {
                // Few sections, because each must decompress the series before it.
                let sections = (threads as u64 * file.rows).div_ceil(all_rows);
                units.streamed.extend(FileSection::split(file, sections));
                units.rows += view.estimate_file_rows(file);
                continue;
            }
            for part in view.file_parts(file, max_rows)? {
                units.push(part.rows, ScanUnit::File(part));
            }
        }
        for part in plan.parts {
            units.push(part.rows, ScanUnit::Merge(part));
        }
        for run in &view.runs {
            for part in view.run_parts(run, max_rows) {
                units.push(part.rows, ScanUnit::Run(part));
            }
        }
        for slice in view.split_windows(&plan.windows) {
            units.push(view.estimate_slice_rows(slice), ScanUnit::Slice(slice));
        }
        Ok(units)
    }

    fn push(&mut self, rows: u64, unit: ScanUnit) {
        self.rows += rows;
        self.list.push(unit);
    }
}
