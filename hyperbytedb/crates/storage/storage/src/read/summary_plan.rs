//! Divides the time range of an aggregate between summaries and rows.
//!
//! Outside the merge windows, each point is in exactly one source and no delete hides it. A block of a file's summary
//! can therefore replace the file's rows in it, if they all lie in the query's range, in one of its buckets, and
//! outside the windows. The rows that remain are gaps, which are read as usual. Other sources may have rows in the times
//! of a summary, so each gap is a view of only those sources that it stands for.

use std::sync::Arc;

use points::{FieldType, TimeSpan};

use crate::files::{FileHandle, SummaryStatus};
use crate::parquet::PAGE_ROWS;
use crate::read::overlap::source_overlaps;
use crate::read::summary_part::{ResolvedCall, SummarizedFile, SummaryPart};
use crate::read::view::ReadView;
use crate::rows::ColumnId;
use crate::summary::{BLOCK_LENGTHS, Statistic, SummaryIndex};

/// One statistic of one field.
#[derive(Debug, Clone, Copy)]
pub struct SummaryCall<'a> {
    pub statistic: Statistic,
    pub field_type: FieldType,
    /// The columns that may store the field.
    pub columns: &'a [ColumnId],
    /// Whether the time of a minimum or maximum is part of the result.
    pub with_time: bool,
}

/// The aggregates of a scan.
pub struct SummaryQuery<'a> {
    pub calls: &'a [SummaryCall<'a>],
    /// The usual length of a bucket, in nanoseconds.
    pub bucket_ns: i64,
    /// Returns the last time of the bucket that contains a time.
    pub bucket_last: &'a dyn Fn(i64) -> i64,
    /// True if the caller can answer from a file's footer, provided that the fields have no nulls.
    pub counts_from_footers: bool,
}

/// The sources of an aggregate. Together they contain each point of the view once.
pub struct SummaryPlan {
    pub parts: Vec<SummaryPart>,
    /// The rows that must be read.
    pub gaps: Vec<ReadView>,
}

impl ReadView {
    /// Plans an aggregate without conditions on fields; `None` if no summary would help.
    #[must_use]
    pub fn summary_plan(&self, query: &SummaryQuery<'_>) -> Option<SummaryPlan> {
        if query.bucket_ns < BLOCK_LENGTHS[0] {
            return None;
        }

        let overlaps = source_overlaps(&self.files, &self.runs, self.time);
        let mut summarized = Vec::new();
        let mut other_files = Vec::new();
        for file in &self.files {
            match self.summarized_file(file, query, &overlaps) {
                Some(source) => summarized.push(Arc::new(source)),
                None => other_files.push(file),
            }
        }
        if summarized.is_empty() {
            return None;
        }

        let gaps = self.summary_gaps(&summarized, &other_files);
        let mut parts = Vec::new();
        for source in summarized {
            self.add_summary_parts(source, &mut parts);
        }
        Some(SummaryPlan { parts, gaps })
    }

    /// The windows with all their sources. Between them, the sources without a summary, and the rest of each other file.
    fn summary_gaps(
        &self,
        summarized: &[Arc<SummarizedFile>],
        other_files: &[&Arc<FileHandle>],
    ) -> Vec<ReadView> {
        let windows = self.windows.iter();
        let mut gaps: Vec<ReadView> = windows.map(|window| self.within(*window)).collect();
        for unmerged in self.unmerged_ranges() {
            gaps.push(self.restricted_to_sources(
                unmerged,
                other_files.iter().copied(),
                &self.runs,
            ));
            for source in summarized {
                let needed = source.file.time_span().intersect(unmerged);
                let rest = needed.subtract(&source.times).into_iter();
                gaps.extend(rest.map(|time| self.restricted_to_sources(time, [&source.file], &[])));
            }
        }

        gaps.retain(|gap| !gap.files.is_empty() || !gap.runs.is_empty());
        gaps
    }

    /// The block length of each file that has a summary, in nanoseconds.
    pub fn summary_block_lengths(&self) -> impl Iterator<Item = i64> {
        self.files
            .iter()
            .filter_map(|file| match self.summaries.status(file) {
                SummaryStatus::Ready { block_ns, .. } => Some(block_ns),
                _ => None,
            })
    }

    /// Decides where a file's summary is used; `None` if nowhere. `overlaps` are those of all sources.
    fn summarized_file(
        &self,
        file: &Arc<FileHandle>,
        query: &SummaryQuery<'_>,
        overlaps: &[TimeSpan],
    ) -> Option<SummarizedFile> {
        let bounds = file.time_span();
        let needed = file.time_span().intersect(self.time);

        let block_ns = match self.summaries.status(file) {
            SummaryStatus::Ready { block_ns, .. } if block_ns <= query.bucket_ns => block_ns,
            SummaryStatus::Missing
                if 2.0 * length(needed) >= length(bounds) && self.data_files.is_evicted(file) =>
            {
                self.summaries.request(file);
                return None;
            }
            _ => return None,
        };

        let mut times = Vec::new();
        for unmerged in needed.subtract(&self.windows) {
            add_whole_blocks(&mut times, unmerged, bounds, block_ns, query.bucket_last);
        }
        let gap_count = needed.subtract(&times).len();
        let share = times.iter().copied().map(length).sum::<f64>() / length(bounds);
        if times.is_empty() || !saves_work(share, gap_count, file.rows / file.series.max(1)) {
            return None;
        }

        let index = self
            .summaries
            .index(file)
            .filter(|index| index.block_ns == block_ns)?;
        let calls = query
            .calls
            .iter()
            .map(|call| self.resolve_call(file, &index, call));
        let calls: Vec<Option<ResolvedCall>> = calls.collect::<Option<_>>()?;
        let has_no_nulls = |call: &ResolvedCall| index.fields[call.field].value_count == file.rows;

        if query.counts_from_footers
            && calls.iter().flatten().all(has_no_nulls)
            && !self.data_files.is_evicted(file)
        {
            return None;
        }

        Some(SummarizedFile {
            file: file.clone(),
            index,
            times,
            calls,
            is_overlapped: overlaps.iter().any(|time| time.overlaps(bounds)),
        })
    }

    /// Finds a call's field in a summary. Returns `Some(None)` if the file has no value for it, and `None` if the
    /// summary cannot answer the call.
    fn resolve_call(
        &self,
        file: &FileHandle,
        index: &SummaryIndex,
        call: &SummaryCall<'_>,
    ) -> Option<Option<ResolvedCall>> {
        if self.needs_cast(file, call.columns) {
            return None;
        }

        let mut found = None;
        for column in call
            .columns
            .iter()
            .filter_map(|id| self.columns.get(*id as usize))
        {
            let position = file
                .columns
                .iter()
                .position(|stored| stored.physical == column.physical);
            let Some(position) = position else {
                continue;
            };
            if self.is_field_dropped(file, &column.name) {
                continue;
            }

            let is_stored =
                index.fields[position].has_statistic(call.statistic.into(), call.field_type);
            if !is_stored || file.columns[position].field_type != call.field_type || found.is_some()
            {
                return None;
            }

            let is_integer = matches!(call.field_type, FieldType::Integer | FieldType::Unsigned);
            if call.statistic == Statistic::ExactSum && is_integer {
                match index.fields[position].has_exact_sums {
                    Some(true) => {}
                    Some(false) => return None,
                    None => {
                        self.summaries.rebuild(file);
                        return None;
                    }
                }
            }

            found = Some(ResolvedCall {
                field: position,
                statistic: call.statistic,
                field_type: call.field_type,
                with_time: call.with_time,
            });
        }

        Some(found)
    }
}

/// Returns true if it pays to use a summary for a share of a file's time. A gap costs a page of each series however
/// short it is, so many gaps would decode the same pages again and again. Reading only rows pays that price once.
fn saves_work(share: f64, gap_count: usize, rows_per_series: u64) -> bool {
    let gap_rows = rows_per_series.min(PAGE_ROWS as u64) as f64 / 2.0;
    share * rows_per_series as f64 >= gap_count.saturating_sub(1) as f64 * gap_rows
}

fn length(span: TimeSpan) -> f64 {
    span.last.abs_diff(span.first) as f64 + 1.0
}

/// Appends the blocks that lie within `span` and within one bucket. The first and the last block of a file end at its
/// `bounds`, since it has no rows beyond them.
fn add_whole_blocks(
    times: &mut Vec<TimeSpan>,
    span: TimeSpan,
    bounds: TimeSpan,
    block_ns: i64,
    bucket_last: &dyn Fn(i64) -> i64,
) {
    let mut next = Some(span.first);
    while let Some(from) = next.filter(|from| *from <= span.last) {
        let to = bucket_last(from).clamp(from, span.last);
        next = to.checked_add(1);
        let first = match from.rem_euclid(block_ns) {
            offset if offset == 0 || from == bounds.first => Some(from),
            offset => from.checked_add(block_ns - offset),
        };
        let last = match to.rem_euclid(block_ns) {
            offset if offset == block_ns - 1 || to == bounds.last => Some(to),
            offset => to.checked_sub(offset + 1),
        };
        let Some((first, last)) = first.zip(last).filter(|(first, last)| first <= last) else {
            continue;
        };
        match times.last_mut() {
            Some(previous) if previous.last.checked_add(1) == Some(first) => previous.last = last,
            _ => times.push(TimeSpan::new(first, last)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn span() -> impl Strategy<Value = TimeSpan> {
        (-60..60_i64, -60..60_i64).prop_map(|(a, b)| TimeSpan::new(a.min(b), a.max(b)))
    }

    proptest! {
        #[test]
        fn exactly_the_blocks_inside_range_and_bucket_are_summarized(
            (bounds, range, window) in (span(), span(), span()),
            (block, every, offset) in (1..8_i64, 1..30_i64, 0..30_i64),
            origin in prop::sample::select(vec![0, i64::MIN + 60, i64::MAX - 59]),
        ) {
            let shift = |span: TimeSpan| TimeSpan::new(origin + span.first, origin + span.last);
            let (bounds, range, window) = (shift(bounds), shift(range), shift(window));
            let bucket_last = |time: i64| time.saturating_add(every - 1 - (time - origin + offset).rem_euclid(every));
            let needed = bounds.intersect(range);
            let mut times = Vec::new();
            for unmerged in needed.subtract(&[window]) {
                add_whole_blocks(&mut times, unmerged, bounds, block, &bucket_last);
            }
            let gaps = needed.subtract(&times);
            let count = |spans: &[TimeSpan], time| spans.iter().filter(|span| span.contains(time)).count();
            for time in bounds.first..=bounds.last {
                let mut same_block =
                    (bounds.first..=bounds.last).filter(|other| other.div_euclid(block) == time.div_euclid(block));
                let is_whole = same_block.all(|other| {
                    range.contains(other) && !window.contains(other) && bucket_last(other) == bucket_last(time)
                });
                prop_assert_eq!(count(&times, time), usize::from(is_whole));
                prop_assert_eq!(count(&gaps, time), usize::from(!is_whole && range.contains(time)));
            }
        }
    }
}
