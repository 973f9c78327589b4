//! Turns the read plan of a view into units.

use storage::{FileSection, ReadPlan, ReadView};

use super::units::ScanUnit;
use crate::error::QueryError;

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
            if let Some(threads) = stream_threads.filter(|_| view.is_worth_streaming(file)) {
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
