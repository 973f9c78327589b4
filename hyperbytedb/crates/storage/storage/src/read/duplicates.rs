//! Lets readers skip the merge of sources that overlap in time but have no point in common. That is the usual case:
//! clients write concurrently, so the end of one flush overlaps in time with the start of the next.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use points::TimeSpan;

use crate::error::{Result, StorageError};
use crate::long_work;
use crate::parquet::read::ReadMode;
use crate::read::file_part::FilePart;
use crate::read::part_stream::FileSection;
use crate::read::view::ReadView;
use crate::series::SeriesId;
use crate::series::tag_index::{SeriesSet, collect_series};
use crate::table::overlaps::{Overlap, SourceId};

/// The maximum number of rows that one reader checks for duplicates. The check of an overlap cannot be cancelled.
const MAX_EXAMINED_ROWS: u64 = 32_000_000;

impl ReadView {
    /// Removes the windows in which an earlier reader found no duplicate points.
    pub fn skip_duplicate_free_overlaps(&mut self) {
        let has_duplicates =
            |time: &TimeSpan| self.table.overlaps.has_duplicates(&self.overlap(*time));
        let remaining = self
            .overlaps
            .iter()
            .copied()
            .filter(|time| has_duplicates(time) != Some(false));
        self.set_overlaps(remaining.collect());
    }

    /// Checks whether the overlaps contain duplicate points, and caches the result for all readers. This is faster than
    /// merging all rows, since it reads no values. Does nothing if the view is restricted to some series. Before each
    /// overlap is read, `check` is called with the running total of rows, including those of that overlap.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or `check` fails.
    pub fn examine_overlaps<E: From<StorageError>>(
        &self,
        check: impl Fn(u64) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        if self.selection().is_some() {
            return Ok(());
        }
        let mut examined_rows = 0;
        for time in &self.overlaps {
            let overlap = self.overlap(*time);
            let (_, rows) = self.estimate_extent(*time);
            if examined_rows + rows <= MAX_EXAMINED_ROWS
                && self.table.overlaps.has_duplicates(&overlap).is_none()
            {
                examined_rows += rows;
                check(examined_rows)?;
                self.table
                    .overlaps
                    .insert(overlap, self.has_duplicates(*time)?);
            }
        }
        Ok(())
    }

    fn overlap(&self, time: TimeSpan) -> Overlap {
        let files = self.files_within(time).map(|file| SourceId::File(file.id));
        let runs = self.runs_within(time).map(|run| SourceId::Run(run.id));
        let mut sources: Vec<SourceId> = files.chain(runs).collect();
        sources.sort_unstable();
        Overlap { time, sources }
    }

    fn has_duplicates(&self, time: TimeSpan) -> Result<bool> {
        let view = self.within(time);
        if view.streamable_part_bytes() == 0 {
            return self.has_common_points(time);
        }
        // With very many series, each has few points, and most are in only one of the sources.
        let shared = view.series_in_several_sources()?;
        Ok(!shared.is_empty() && view.for_series(shared).has_common_points(time)?)
    }

    /// The series that may have rows of the view in more than one source. Reads no rows of files.
    fn series_in_several_sources(&self) -> Result<SeriesSet> {
        let mut seen = SeriesSet::new();
        let mut shared = SeriesSet::new();
        let mut add = |series: Vec<SeriesId>| {
            let series = collect_series(series);
            shared |= &seen & &series;
            seen |= series;
        };
        for section in self
            .files
            .iter()
            .flat_map(|file| FileSection::split(file, 1))
        {
            let mut stream = self.stream_parts(&section)?;
            while let Some(parts) = stream.next_parts(u64::MAX)? {
                long_work::yield_if_due();
                let series = parts.iter().flat_map(FilePart::series_rows);
                add(series.map(|(series, _)| series).collect());
            }
        }
        for run in &self.runs {
            add(run.series_rows(None).map(|rows| rows.series).collect());
        }
        Ok(shared)
    }

    fn has_common_points(&self, time: TimeSpan) -> Result<bool> {
        for slice in self.split_windows(&[time]) {
            long_work::yield_if_due();
            let files = self.read_files(slice, &[], ReadMode::ValuesOnly)?;
            let mut series_times: Vec<(SeriesId, &[i64])> = Vec::new();
            for rows in &files {
                series_times.extend(
                    rows.by_series()
                        .map(|(series, range)| (series, &rows.times[range])),
                );
            }
            for run in self.runs_within(slice) {
                for series_rows in run.series_rows(self.selection()) {
                    series_rows.visit_time_ranges(&run.rows, &[slice], &mut |range| {
                        series_times.push((series_rows.series, &run.rows.times[range]));
                    });
                }
            }
            series_times.sort_by_key(|(series, _)| *series);
            let mut by_series = series_times.chunk_by(|a, b| a.0 == b.0);
            if by_series.any(|group| {
                group.len() > 1 && have_common_time(group.iter().map(|(_, times)| *times))
            }) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns true if any two of the sorted lists share a timestamp. Long stretches of one list are skipped in one step.
fn have_common_time<'a>(lists: impl Iterator<Item = &'a [i64]>) -> bool {
    // Slices are ordered by their first time.
    let mut lists: BinaryHeap<Reverse<&[i64]>> = lists.map(Reverse).collect();
    while let Some(Reverse(earliest)) = lists.pop() {
        let Some(Reverse([next, ..])) = lists.peek() else {
            continue;
        };
        match earliest.binary_search(next) {
            Ok(_) => return true,
            Err(index) if index < earliest.len() => lists.push(Reverse(&earliest[index..])),
            Err(_) => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn have_common_time_detects_exactly_the_duplicates(sets in vec(btree_set(0..80_i64, 0..8), 0..6)) {
            let lists: Vec<Vec<i64>> = sets.into_iter().map(Vec::from_iter).collect();
            let distinct: BTreeSet<i64> = lists.concat().into_iter().collect();
            let has_common = have_common_time(lists.iter().map(Vec::as_slice));
            prop_assert_eq!(has_common, distinct.len() < lists.concat().len());
        }
    }
}
