//! Decides at which times, and for which series, the rows of a view must be merged.

use points::TimeSpan;

use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::read::overlap::clip_and_join;
use crate::read::view::ReadView;
use crate::series::tag_index::SeriesSet;
use crate::table::tombstone::ResolvedTombstone;

/// An overlap, a tombstone or a cast that makes some rows need a merge.
struct MergeCause<'a> {
    /// `None` is all series.
    series: Option<&'a SeriesSet>,
    times: Vec<TimeSpan>,
}

impl ReadView {
    /// Divides the series between a view that has no windows and, if any are left, one that has. `None` if that would
    /// spare no series a merge. The overlaps should be [examined](ReadView::examine_overlaps) first, since until then
    /// they concern all series.
    #[must_use]
    pub fn split_by_merging(&self) -> Option<Vec<ReadView>> {
        if self.windows.is_empty() {
            return None;
        }
        let mut affected = SeriesSet::new();
        for cause in self.merge_causes() {
            affected |= cause.series?;
        }

        let series = self.series();
        let direct = &series - &affected;
        if direct.is_empty() {
            return None;
        }

        let select = |series| {
            let mut view = self.clone();
            view.select(series);
            view
        };
        let parts = [direct, series & affected].into_iter();
        Some(parts.filter(|part| !part.is_empty()).map(select).collect())
    }

    /// The time ranges in which any of the selected series needs a merge.
    pub(super) fn find_windows(&self) -> Vec<TimeSpan> {
        let times = self.merge_causes().flat_map(|cause| cause.times);
        clip_and_join(times, self.time)
    }

    /// The causes that concern selected series within the view's time.
    fn merge_causes(&self) -> impl Iterator<Item = MergeCause<'_>> {
        let is_selected = |series: &SeriesSet| {
            self.selection()
                .is_none_or(|selected| !series.is_disjoint(selected))
        };

        let overlaps = self
            .overlaps
            .iter()
            .filter(move |overlap| overlap.series.as_deref().is_none_or(is_selected))
            .map(|overlap| MergeCause {
                series: overlap.series.as_deref(),
                times: vec![overlap.time],
            });
        let tombstones = self
            .tombstones
            .iter()
            .filter(move |tombstone| is_selected(tombstone.matched_series()))
            .map(|tombstone| MergeCause {
                series: Some(tombstone.matched_series()),
                times: self.hidden_times(tombstone),
            });
        let casts = MergeCause {
            series: None,
            times: self.cast_times(),
        };

        let causes = overlaps.chain(tombstones).chain([casts]);
        causes.filter(|cause| cause.times.iter().any(|time| time.overlaps(self.time)))
    }

    /// The time ranges in which a tombstone applies to a source.
    fn hidden_times(&self, resolved: &ResolvedTombstone) -> Vec<TimeSpan> {
        let definition = &resolved.definition;
        // Readers skip the whole column of a field that was dropped after the file was written, so it needs no merge.
        let drops_whole_column = |file: &FileHandle| {
            !definition.dropped_fields().is_empty() && definition.hides_versions(file.versions())
        };
        let files = self
            .files
            .iter()
            .filter(|file| resolved.applies_to_file(file) && !drops_whole_column(file))
            .map(|file| file.time_span());
        let runs = self
            .runs
            .iter()
            .filter(|run| resolved.applies_to_run(run))
            .flat_map(SortedRun::time_spans);

        files
            .chain(runs)
            .map(|source| definition.tombstone.time_span_within(source))
            .filter(|hidden| !hidden.is_empty())
            .collect()
    }

    /// The time ranges in which values in memory need a cast. Values in files are cast as they are read.
    fn cast_times(&self) -> Vec<TimeSpan> {
        let fields = &self.multi_type_fields;
        if fields.is_empty() {
            return Vec::new();
        }

        let needs_cast = |run: &&SortedRun| {
            let mut columns = run.rows.columns.iter();
            columns.any(|column| fields.is_cast(column.id))
                || fields.has_competing_columns(|id| run.rows.column(id).is_some())
        };
        let runs = self.runs.iter().filter(needs_cast);
        runs.flat_map(SortedRun::time_spans).collect()
    }
}
