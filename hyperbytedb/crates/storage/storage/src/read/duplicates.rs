//! Finds the series that have a point in several of the sources that overlap in time. Usually there are none: clients
//! write concurrently, so the end of one flush overlaps in time with the start of the next. After a backlog or a
//! correction there are a few, and only those need a merge.
//!
//! The first step compares the first and the last time of each series in each source. The second reads the timestamps of
//! the series whose own spans intersect. Either step may report too much, but never too little.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use foldhash::{HashMap, HashMapExt};
use points::TimeSpan;

use crate::error::{Result, StorageError};
use crate::long_work;
use crate::parquet::read::ReadMode;
use crate::read::overlap::Overlap;
use crate::read::series_times::Source;
use crate::read::view::ReadView;
use crate::series::SeriesId;
use crate::series::tag_index::{SeriesSet, collect_series};
use crate::table::overlaps::{DuplicateSearch, Duplicates, SourceId};

/// The maximum number of rows that one reader checks for duplicates. The check of an overlap cannot be cancelled.
const MAX_EXAMINED_ROWS: u64 = 32_000_000;

/// How much work to spend on finding duplicates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DuplicateCheck {
    /// Uses only what is in memory. For reads of the first or last rows, which need few of the sources.
    Quick,
    /// Also reads footers and timestamps. This is faster than merging the rows, since it reads no values.
    Thorough,
}

/// Counts the rows that an examination reads, and reports the total before each step.
struct ExaminedRows<F> {
    total: u64,
    check: F,
}

impl<E, F: Fn(u64) -> std::result::Result<(), E>> ExaminedRows<F> {
    fn add(&mut self, rows: u64) -> std::result::Result<(), E> {
        self.total += rows;
        (self.check)(self.total)
    }
}

impl ReadView {
    /// Narrows the windows to the times and series that may have duplicate points. The table caches what is found for
    /// all readers. Before each step, `check` is called with the running total of rows, including those of that step.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or `check` fails.
    pub fn examine_overlaps<E: From<StorageError>>(
        &mut self,
        effort: DuplicateCheck,
        check: impl Fn(u64) -> std::result::Result<(), E>,
    ) -> std::result::Result<(), E> {
        if self.overlaps.iter().all(|overlap| overlap.series.is_some()) {
            return Ok(());
        }

        let mut examined = ExaminedRows { total: 0, check };
        let mut overlaps = Vec::new();
        for overlap in &self.overlaps {
            let duplicates = match overlap.series {
                Some(_) => None,
                None => self.find_duplicates(overlap.time, effort, &mut examined)?,
            };
            match duplicates {
                None => overlaps.push(overlap.clone()),
                Some(Duplicates { series, .. }) if series.is_empty() => {}
                Some(Duplicates { series, time }) => {
                    let series = Some(series);
                    overlaps.extend(Overlap { time, series }.within(overlap.time));
                }
            }
        }

        self.overlaps = overlaps;
        self.windows = self.find_windows();
        Ok(())
    }

    /// Returns `None` if the effort does not suffice to tell.
    fn find_duplicates<E: From<StorageError>>(
        &self,
        time: TimeSpan,
        effort: DuplicateCheck,
        examined: &mut ExaminedRows<impl Fn(u64) -> std::result::Result<(), E>>,
    ) -> std::result::Result<Option<Duplicates>, E> {
        let mut search = self.duplicate_search(time, effort);
        if let Some(duplicates) = self.table.overlaps.find(&search) {
            return Ok(Some(duplicates));
        }
        let has_footers = || {
            let mut files = self.files_within(time);
            files.all(|file| self.data_files.has_cached_footer(file))
        };
        if effort == DuplicateCheck::Quick && !has_footers() {
            return Ok(None);
        }

        examined.add(self.count_visits(time))?;
        let mut duplicates = self.intersecting_series(time)?;
        if duplicates.series.is_empty() {
            // Reading the timestamps would find no less.
            search.compares_points = true;
        } else if effort == DuplicateCheck::Thorough {
            let mut suspects = self.within(duplicates.time);
            suspects.select(SeriesSet::clone(&duplicates.series));
            let selected_rows = suspects.estimate_slice_rows(suspects.time);
            let rows = selected_rows.min(suspects.estimated_rows());
            if examined.total + rows <= MAX_EXAMINED_ROWS {
                examined.add(rows)?;
                duplicates.series = Arc::new(suspects.series_with_common_times()?);
            }
        }

        self.table.overlaps.insert(search, duplicates.clone());
        Ok(Some(duplicates))
    }

    fn duplicate_search(&self, time: TimeSpan, effort: DuplicateCheck) -> DuplicateSearch {
        let id = |source| match source {
            Source::File(file) => SourceId::File(file.id),
            Source::Run(run) => SourceId::Run(run.id),
        };
        let mut sources: Vec<SourceId> = self.sources_within(time).map(id).collect();
        sources.sort_unstable();

        DuplicateSearch {
            time,
            sources,
            series: self.selection.clone(),
            drop_count: self.moment.drop_count,
            compares_points: effort == DuplicateCheck::Thorough,
        }
    }

    /// The series whose times in one source reach into those that they have in others.
    fn intersecting_series(&self, time: TimeSpan) -> Result<Duplicates> {
        // With very many series, most are in only one of the sources, and a span for each would take much memory.
        let has_many_series = self
            .files_within(time)
            .any(|file| self.is_worth_streaming(file));
        let candidates = has_many_series
            .then(|| self.series_in_several_sources(time))
            .transpose()?;

        // In this order, a series that is written in the order of time never reaches back into its earlier sources.
        let mut sources: Vec<Source<'_>> = self.sources_within(time).collect();
        sources.sort_by_key(|source| source.time_span().last);
        if candidates.as_ref().is_some_and(SeriesSet::is_empty) {
            sources.clear();
        }

        let mut earlier_times: HashMap<SeriesId, TimeSpan> = HashMap::new();
        let mut series = Vec::new();
        let mut shared_time: Option<TimeSpan> = None;
        let mut add = |id, span: TimeSpan| {
            if candidates.as_ref().is_some_and(|set| !set.contains(id)) {
                return;
            }
            match earlier_times.entry(id) {
                Entry::Vacant(entry) => _ = entry.insert(span),
                Entry::Occupied(mut entry) => {
                    let shared = entry.get().intersect(span);
                    if !shared.is_empty() {
                        series.push(id);
                        shared_time = Some(shared_time.map_or(shared, |all| all.hull(shared)));
                    }
                    entry.insert(entry.get().hull(span));
                }
            }
        };
        for source in sources {
            self.visit_series_times(source, time, &mut add)?;
        }

        Ok(Duplicates {
            series: Arc::new(collect_series(series)),
            time: shared_time.unwrap_or(time),
        })
    }

    fn series_in_several_sources(&self, time: TimeSpan) -> Result<SeriesSet> {
        let mut seen = SeriesSet::new();
        let mut shared = SeriesSet::new();
        for source in self.sources_within(time) {
            let series = self.series_in_source(source, time)?;
            shared |= &seen & &series;
            seen |= series;
        }
        Ok(shared)
    }

    /// The selected series that have a point in several sources.
    fn series_with_common_times(mut self) -> Result<SeriesSet> {
        let mut found = SeriesSet::new();
        for slice in self.split_windows(&[self.time]) {
            long_work::yield_if_due();
            found |= self.common_times_in_slice(slice)?;

            let rest = self.series() - &found;
            if rest.is_empty() {
                break;
            }
            self.select(rest);
        }
        Ok(found)
    }

    fn common_times_in_slice(&self, slice: TimeSpan) -> Result<SeriesSet> {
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
        let by_series = series_times.chunk_by(|a, b| a.0 == b.0);
        let with_duplicates = by_series.filter(|group| {
            group.len() > 1 && have_common_time(group.iter().map(|(_, times)| *times))
        });
        Ok(with_duplicates.map(|group| group[0].0).collect())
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
