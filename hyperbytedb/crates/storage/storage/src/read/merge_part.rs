//! Reads overlapping files a few series at a time. Each file is read once, and its rows are merged with those of other
//! sources where they overlap.

mod split;

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use points::TimeSpan;

use crate::error::Result;
use crate::files::FileHandle;
use crate::memtable::run::iter_series_rows;
use crate::parquet::PAGE_ROWS;
use crate::parquet::read::RowRange;
use crate::read::file_part::FilePart;
use crate::read::view::ReadView;
use crate::rows::merge::{MergeOptions, merge};
use crate::rows::{ColumnId, Rows, push_range};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// The maximum number of rows that one series may have in a merge part. A plan never splits a series across parts.
const MAX_SERIES_ROWS: u64 = 1 << 20;
/// The maximum number of parts that may read the same page for different series.
const MAX_PARTS_PER_PAGE: u64 = 4;

/// A group of series that is read from overlapping sources and merged in one step.
#[derive(Debug, Clone)]
pub struct MergePart {
    files: Vec<FilePart>,
    /// The series in this part. Their in-memory rows within the windows are merged with their rows from `files`.
    series: SeriesSet,
    /// The times of the rows to read. The windows lie within it.
    time: TimeSpan,
    windows: Vec<TimeSpan>,
    /// The number of rows in the files.
    pub rows: u64,
    /// The approximate number of rows that all series together have in memory within the windows.
    run_rows: u64,
}

impl MergePart {
    /// The time range of the part's windows and whole files.
    #[must_use]
    pub fn source_time_span(&self) -> TimeSpan {
        let files = self.files.iter().map(FilePart::file_time_span);
        let spans = files.chain(self.windows.iter().copied());
        spans.reduce(TimeSpan::hull).unwrap_or(self.time)
    }

    /// An estimate of the most rows that reading the part may take from files and memory.
    #[must_use]
    pub fn max_rows(&self) -> u64 {
        self.rows + self.run_rows
    }
}

/// The files and windows of a view, grouped by how they are read.
#[derive(Debug, Default)]
pub struct ReadPlan {
    /// Files that overlap with others, in parts that are read and merged one by one.
    pub parts: Vec<MergePart>,
    /// Files that are read one by one without merging. Only their rows outside the windows are used.
    pub files: Vec<Arc<FileHandle>>,
    /// Windows that are merged on their own.
    pub windows: Vec<TimeSpan>,
    /// The approximate number of in-memory rows that are merged with the file rows of `parts`.
    pub run_rows: u64,
}

/// Consecutive windows, and all files that overlap one of them.
#[derive(Default)]
struct OverlapGroup {
    windows: Vec<TimeSpan>,
    files: Vec<Arc<FileHandle>>,
}

/// The rows of a series in one of the files of a group.
struct FileRowRange {
    /// The position of the series in the order of reading.
    rank: u32,
    file: u32,
    range: RowRange,
}

impl ReadView {
    /// Returns true if one window covers a source's whole time range, so that all its rows are merged.
    #[must_use]
    pub fn is_merged(&self, min_time: i64, max_time: i64) -> bool {
        let covers = |window: &TimeSpan| window.covers(TimeSpan::new(min_time, max_time));
        self.windows.iter().any(covers)
    }

    /// A plan that reads every file and every window on its own.
    #[must_use]
    pub fn separate_read_plan(&self) -> ReadPlan {
        let files = self.files.iter();
        let unmerged = files.filter(|file| !self.is_merged(file.min_time, file.max_time));
        ReadPlan {
            files: unmerged.cloned().collect(),
            windows: self.windows.clone(),
            ..ReadPlan::default()
        }
    }

    /// Splits the rows that are read from files into parts of about `max_rows` rows.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn read_plan(&self, max_rows: u64) -> Result<ReadPlan> {
        let (groups, isolated_files) = self.overlap_groups();
        let mut plan = ReadPlan {
            files: isolated_files,
            ..ReadPlan::default()
        };
        for group in groups {
            if group.files.is_empty() {
                plan.windows.extend(group.windows);
            } else {
                self.add_group(group, max_rows, &mut plan)?;
            }
        }
        Ok(plan)
    }

    /// The windows with the files that overlap them, and the files that overlap none.
    fn overlap_groups(&self) -> (Vec<OverlapGroup>, Vec<Arc<FileHandle>>) {
        let mut overlapping = Vec::new();
        let mut isolated_files = Vec::new();
        for file in &self.files {
            let from = self
                .windows
                .partition_point(|window| window.last < file.min_time);
            let to = self
                .windows
                .partition_point(|window| window.first <= file.max_time);
            if from < to {
                overlapping.push((from, to, file));
            } else {
                isolated_files.push(file.clone());
            }
        }
        overlapping.sort_unstable_by_key(|(from, to, _)| (*from, *to));
        let mut overlapping = overlapping.into_iter().peekable();
        let mut groups = Vec::new();
        let mut next = 0;
        while next < self.windows.len() {
            let first = next;
            next += 1;
            let mut group = OverlapGroup::default();
            while let Some((_, to, file)) = overlapping.next_if(|(from, _, _)| *from < next) {
                next = next.max(to);
                group.files.push(file.clone());
            }
            group.windows = self.windows[first..next].to_vec();
            groups.push(group);
        }
        (groups, isolated_files)
    }

    fn add_group(&self, group: OverlapGroup, max_rows: u64, plan: &mut ReadPlan) -> Result<()> {
        let OverlapGroup { windows, mut files } = group;
        // Series are read in the order of the largest file, which contains most of them.
        files.sort_unstable_by_key(|file| (Reverse(file.rows), file.id));
        let (series, entries) = self.collect_row_ranges(&files)?;
        let by_series = || entries.chunk_by(|a, b| a.rank == b.rank);
        let count_rows =
            |entries: &[FileRowRange]| entries.iter().map(|entry| entry.range.rows).sum::<u64>();

        // With many small files, each part would read pages for only a few of their rows.
        let part_count = count_rows(&entries) / max_rows.max(1);
        let is_wasteful =
            part_count > MAX_PARTS_PER_PAGE && max_rows / (files.len() as u64) < PAGE_ROWS as u64;
        if is_wasteful || by_series().any(|entries| count_rows(entries) > MAX_SERIES_ROWS) {
            files.retain(|file| !self.is_merged(file.min_time, file.max_time));
            plan.files.extend(files);
            plan.windows.extend(windows);
            return Ok(());
        }

        let run_rows: u64 = windows
            .iter()
            .map(|window| self.estimate_memory_rows(*window))
            .sum();
        let run_rows_per_series = run_rows / series.len().max(1);
        plan.run_rows += run_rows;

        let build_part = |entries: &[FileRowRange]| MergePart {
            files: file_parts(entries, &files),
            series: entries.iter().map(|entry| entry.range.series).collect(),
            time: self.time,
            windows: windows.clone(),
            rows: count_rows(entries),
            run_rows,
        };
        let mut start = 0;
        let mut end = 0;
        let mut part_rows = 0;
        for series in by_series() {
            let series_row_count = count_rows(series) + run_rows_per_series;
            if part_rows > 0 && part_rows + series_row_count > max_rows {
                plan.parts.push(build_part(&entries[start..end]));
                start = end;
                part_rows = 0;
            }
            end += series.len();
            part_rows += series_row_count;
        }
        if start < end {
            plan.parts.push(build_part(&entries[start..end]));
        }

        // Series that are in none of the files may still have rows in memory.
        let run_only_series = self.series() - series;
        if run_rows > 0 && !run_only_series.is_empty() {
            let slices = self.split_windows(&windows).into_iter();
            plan.parts.extend(slices.map(|slice| MergePart {
                files: Vec::new(),
                series: run_only_series.clone(),
                time: self.time,
                windows: vec![slice],
                rows: 0,
                run_rows,
            }));
        }
        Ok(())
    }

    /// Returns the set of series in the given files, and their row ranges sorted in read order.
    fn collect_row_ranges(
        &self,
        files: &[Arc<FileHandle>],
    ) -> Result<(SeriesSet, Vec<FileRowRange>)> {
        let mut ranks: HashMap<SeriesId, u32> = HashMap::new();
        let mut entries = Vec::new();
        for (file_index, file) in files.iter().enumerate() {
            let (_, ranges) = self.rows_in_file(file, self.time)?;
            for range in ranges {
                let next_rank = ranks.len() as u32;
                entries.push(FileRowRange {
                    rank: *ranks.entry(range.series).or_insert(next_rank),
                    file: file_index as u32,
                    range,
                });
            }
        }
        entries.sort_unstable_by_key(|entry| (entry.rank, entry.file));
        Ok((ranks.into_keys().collect(), entries))
    }

    /// The approximate number of rows of runs within a slice of time.
    pub(crate) fn estimate_memory_rows(&self, slice: TimeSpan) -> u64 {
        let runs = self.runs.iter();
        runs.map(|run| self.estimate_run_rows(run, slice)).sum()
    }

    /// Reads a part within the view's time range, returning each point once. Only rows inside the windows are merged.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn read_merge_part(&self, part: &MergePart, columns: &[ColumnId]) -> Result<Vec<Rows>> {
        let requested_columns = columns;
        let columns = &self.multi_type_fields.source_columns(requested_columns);
        let mut results = Vec::new();
        let mut merge_inputs = Vec::new();

        for file in &part.files {
            let rows = self.read_part_to_merge(file, part.time, columns)?;
            let window_ranges = ranges_within(&rows, &part.windows);
            if !window_ranges.is_empty() {
                merge_inputs.push(rows.take_ranges(&window_ranges, None)?);
            }
            results.push(self.outside_windows(rows)?);
        }

        let runs = self.runs.iter();
        for run in runs.filter(|run| part.windows.iter().any(|window| run.overlaps(*window))) {
            let mut ranges = Vec::new();
            for series_rows in run.series_rows(Some(&part.series)) {
                series_rows.visit_time_ranges(&run.rows, &part.windows, &mut |range| {
                    push_range(&mut ranges, range);
                });
            }
            merge_inputs.push(run.rows.take_ranges(&ranges, Some(columns))?);
        }

        let sources: Vec<&Rows> = merge_inputs
            .iter()
            .filter(|rows| !rows.is_empty())
            .collect();
        if !sources.is_empty() {
            results.push(merge(
                &sources,
                &MergeOptions {
                    ranks: None,
                    columns: Some(columns),
                    time: self.time,
                    tombstones: &self.tombstones,
                    keep_empty_rows: self.keep_empty_rows,
                },
            )?);
        }

        results.retain(|rows| !rows.is_empty());
        Ok(results
            .into_iter()
            .map(|rows| self.multi_type_fields.resolve(rows, requested_columns))
            .collect())
    }

    /// Keeps the rows that are in the view's time range but in no window. `rows` must be grouped by series.
    ///
    /// # Errors
    /// When a column cannot be built.
    pub fn outside_windows(&self, rows: Rows) -> Result<Rows> {
        match ranges_within(&rows, &self.unmerged_ranges()).as_slice() {
            [range] if *range == (0..rows.len()) => Ok(rows),
            ranges => rows.take_ranges(ranges, None),
        }
    }
}

/// Groups the row ranges of consecutive series by their files.
fn file_parts(entries: &[FileRowRange], files: &[Arc<FileHandle>]) -> Vec<FilePart> {
    let mut by_row: Vec<&FileRowRange> = entries.iter().collect();
    by_row.sort_unstable_by_key(|entry| (entry.file, entry.range.first_row));
    let file_part = |group: &[&FileRowRange]| {
        let file = files[group[0].file as usize].clone();
        let mut part = FilePart::new(file, group[0].range);
        for other in &group[1..] {
            part.push(other.range);
        }
        part
    };
    by_row
        .chunk_by(|a, b| a.file == b.file)
        .map(file_part)
        .collect()
}

/// The rows whose times are in one of the ranges of time.
fn ranges_within(rows: &Rows, times: &[TimeSpan]) -> Vec<std::ops::Range<usize>> {
    let mut ranges = Vec::new();
    for series_rows in iter_series_rows(rows) {
        series_rows.visit_time_ranges(rows, times, &mut |range| push_range(&mut ranges, range));
    }
    ranges
}
