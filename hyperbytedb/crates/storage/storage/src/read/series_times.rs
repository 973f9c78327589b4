//! The first and the last time of each series in each source. Footers and runs tell them without reading a row.

use std::sync::Arc;

use points::TimeSpan;

use crate::error::Result;
use crate::files::FileHandle;
use crate::long_work;
use crate::memtable::run::SortedRun;
use crate::parquet::series_ranges::SeriesSpan;
use crate::read::part_stream::FileSection;
use crate::read::view::ReadView;
use crate::series::SeriesId;
use crate::series::tag_index::{SeriesSet, collect_series};

/// Fewer series are grouped more quickly than the sources are searched for them.
const MIN_SERIES_TO_NARROW: u64 = 128;
/// Grouping a series takes longer than visiting this many series of a source.
const VISITS_PER_GROUPED_SERIES: u64 = 8;
/// Looking up one series in a source takes as long as visiting this many.
const VISITS_PER_LOOKUP: u64 = 32;
/// The cost of getting a file's footer, in visited series.
const VISITS_PER_FILE: u64 = 64;

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    File(&'a Arc<FileHandle>),
    Run(&'a SortedRun),
}

impl Source<'_> {
    pub fn time_span(self) -> TimeSpan {
        match self {
            Source::File(file) => file.time_span(),
            Source::Run(run) => run.time_span(),
        }
    }
}

impl ReadView {
    /// The selected series, without those that have no rows in the view's time, if finding that out saves work. The set
    /// may be too large, but never too small.
    #[must_use]
    pub fn series_in_range(&self) -> SeriesSet {
        let selected = self.series();
        if !self.is_worth_narrowing(selected.len()) {
            return selected;
        }

        let mut found = SeriesSet::new();
        for source in self.sources_within(self.time) {
            // An unreadable file fails only the reads that need its rows.
            let Ok(series) = self.series_in_source(source, self.time) else {
                return selected;
            };
            found |= series;
            if found.len() > selected.len() / 2 {
                return selected;
            }
        }
        found & selected
    }

    fn is_worth_narrowing(&self, selected_count: u64) -> bool {
        if selected_count < MIN_SERIES_TO_NARROW {
            return false;
        }

        let table_count = self.table_series_count();
        let has_many_in_range = |file: &FileHandle| {
            self.time.covers(file.time_span()) && file.series >= table_count / 4
        };
        let needs_download = |file: &FileHandle| {
            self.data_files.is_evicted(file) && !self.data_files.has_cached_footer(file)
        };
        let mut files = self.files.iter();
        !files.any(|file| has_many_in_range(file) || needs_download(file))
            && self.count_visits(self.time) <= selected_count * VISITS_PER_GROUPED_SERIES
    }

    /// The files and runs that may have rows in a time range.
    pub(super) fn sources_within(&self, time: TimeSpan) -> impl Iterator<Item = Source<'_>> {
        let files = self.files_within(time).map(Source::File);
        files.chain(self.runs_within(time).map(Source::Run))
    }

    /// The cost of [`ReadView::visit_series_times`] for all sources within a time range, in visited series.
    pub(super) fn count_visits(&self, time: TimeSpan) -> u64 {
        let lookups = self
            .selection()
            .map_or(u64::MAX, |series| series.len() * VISITS_PER_LOOKUP);
        let visits = |source| match source {
            Source::File(file) => VISITS_PER_FILE + file.series.min(lookups),
            Source::Run(run) => run.max_series_count().min(lookups),
        };
        self.sources_within(time).map(visits).sum()
    }

    /// The selected series that may have rows in one source within a time range.
    pub(super) fn series_in_source(&self, source: Source<'_>, time: TimeSpan) -> Result<SeriesSet> {
        let mut series = Vec::new();
        self.visit_series_times(source, time, &mut |id, _| series.push(id))?;
        Ok(collect_series(series))
    }

    /// Calls `visit` for each selected series that may have rows in one source within `time`, with a part of `time` that
    /// holds them all. `visit` must not take the table's lock.
    pub(super) fn visit_series_times(
        &self,
        source: Source<'_>,
        time: TimeSpan,
        visit: &mut dyn FnMut(SeriesId, TimeSpan),
    ) -> Result<()> {
        long_work::yield_if_due();
        match source {
            Source::File(file) => self.visit_file_times(file, time, visit)?,
            Source::Run(run) => {
                let times = &run.rows.times;
                for series_rows in run.series_rows(self.selection()) {
                    series_rows.visit_time_ranges(&run.rows, &[time], &mut |rows| {
                        let span = TimeSpan::new(times[rows.start], times[rows.end - 1]);
                        visit(series_rows.series, span);
                    });
                }
            }
        }
        Ok(())
    }

    fn visit_file_times(
        &self,
        file: &Arc<FileHandle>,
        time: TimeSpan,
        visit: &mut dyn FnMut(SeriesId, TimeSpan),
    ) -> Result<()> {
        let mut visit_span = |span: SeriesSpan, series| {
            let shared = span.time().intersect(time);
            if !shared.is_empty() {
                visit(series, shared);
            }
        };

        if !self.is_worth_streaming(file) {
            let footer = self.data_files.footer(file)?;
            self.with_own_series(|series| {
                footer.visit_spans(series, self.selection(), &mut visit_span)
            });
            return Ok(());
        }

        for section in FileSection::split(file, 1) {
            let mut stream = self.stream_parts(&section)?;
            while stream.visit_next_spans(time, &mut visit_span)? {
                long_work::yield_if_due();
            }
        }
        Ok(())
    }
}
