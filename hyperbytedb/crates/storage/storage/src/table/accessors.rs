//! Public accessors of a table. Each method takes the table's lock and releases it on return.

use std::collections::BTreeSet;
use std::sync::Arc;

use points::{FieldType, TimeSpan};

use crate::catalog::database::shard_group;
use crate::error::Result;
use crate::files::FileHandle;
use crate::series::budget::IndexBudget;
use crate::series::select::SeriesSource;
use crate::series::tag_index::SeriesSet;
use crate::series::witness::{TagListing, WitnessSearch, max_search_steps};
use crate::series::{SeriesId, SeriesIndex};
use crate::table::Table;
use crate::table::columns::FieldSelection;

/// The maximum number of shard groups listed for one contiguous time span of a file; most files cover about a day.
const MAX_GROUPS_PER_SPAN: usize = 10_000;

impl SeriesSource for Table {
    fn with_index<R>(&self, f: impl FnOnce(&SeriesIndex) -> R) -> R {
        self.with_series(f)
    }
}

impl Table {
    /// Calls `f` with the series, which cannot change meanwhile. `f` must not call other methods of the table.
    pub fn with_series<R>(&self, f: impl FnOnce(&SeriesIndex) -> R) -> R {
        f(&self.read().series)
    }

    /// The number of series.
    #[must_use]
    pub fn series_count(&self) -> usize {
        self.read().series.len()
    }

    /// All series.
    #[must_use]
    pub fn series(&self) -> SeriesSet {
        self.read().series.live().clone()
    }

    /// The series with a given key.
    #[must_use]
    pub fn find_series(&self, key: &[u8]) -> Option<SeriesId> {
        self.read().series.find(key)
    }

    /// The key of a series.
    #[must_use]
    pub fn series_key(&self, id: SeriesId) -> Vec<u8> {
        self.read().series.key(id).to_vec()
    }

    /// Returns candidates that pass a test: all of them, or just enough to give the same `listing` as all of them.
    /// `test` returns the series of a set that pass. It runs without the table lock, and may be called several times.
    ///
    /// # Errors
    /// When `test` fails.
    pub fn witnesses(
        &self,
        candidates: SeriesSet,
        listing: TagListing<'_>,
        budget: &IndexBudget,
        test: &dyn Fn(SeriesSet) -> Result<SeriesSet>,
    ) -> Result<SeriesSet> {
        let max_steps = self.with_series(|index| max_search_steps(index, &candidates));
        let mut search = WitnessSearch::new(listing, candidates.clone(), max_steps, budget);
        while let Some(sample) = self.with_series(|index| search.next_sample(index)) {
            search.record(&sample, &test(sample.clone())?);
        }
        search.into_witnesses().map_or_else(|| test(candidates), Ok)
    }

    /// The tag keys of all series, sorted.
    #[must_use]
    pub fn tag_keys(&self) -> Vec<String> {
        let inner = self.read();
        let keys = inner.series.tag_keys(None, |_| true);
        keys.map(str::to_owned).collect()
    }

    /// The number of values of a tag.
    #[must_use]
    pub fn tag_value_count(&self, key: &str) -> usize {
        self.read().series.value_count(key)
    }

    /// Calls `visit` for each value of a tag, in order, until it returns false. If `series` is given, only the values
    /// that occur in those series are visited. The table stays locked during the calls.
    pub fn visit_tag_values(
        &self,
        key: &str,
        series: Option<&SeriesSet>,
        visit: &mut dyn FnMut(&str) -> bool,
    ) {
        let budget = IndexBudget::unlimited();
        self.with_series(|index| index.visit_values(key, series, usize::MAX, &budget, visit));
    }

    /// All fields, sorted. A field with several types is listed with the type in which it is read.
    #[must_use]
    pub fn fields(&self) -> Vec<(String, FieldType)> {
        self.selected_fields(FieldSelection::All)
    }

    /// As [`Table::fields`], for some of them.
    #[must_use]
    pub fn selected_fields(&self, selection: FieldSelection<'_>) -> Vec<(String, FieldType)> {
        self.read().resolved_fields(selection)
    }

    #[must_use]
    pub fn has_fields(&self) -> bool {
        self.read().has_fields()
    }

    /// The fields that may have a value in an inclusive time range, with all their types there, sorted.
    #[must_use]
    pub fn field_types(&self, time_range: TimeSpan) -> Vec<(String, FieldType)> {
        let inner = self.read();
        let mut types: Vec<_> = inner
            .columns_within(time_range, FieldSelection::All)
            .into_iter()
            .map(|column| (column.name.clone(), inner.read_type(column)))
            .collect();
        types.sort();
        types.dedup();
        types
    }

    /// The additional types of multi-type fields, which [`Table::fields`] does not list.
    #[must_use]
    pub fn other_types(&self) -> Vec<(String, FieldType)> {
        self.read().other_types()
    }

    /// The fields that may have a value in an inclusive time range, sorted. It reads no file, so queries use
    /// [`Engine::fields_in`](crate::Engine::fields_in), whose types are exact.
    #[must_use]
    pub fn fields_in(&self, time_range: TimeSpan) -> Vec<(String, FieldType)> {
        self.read().fields_in(time_range, FieldSelection::All)
    }

    /// The starts of all shard groups of the given duration that may contain points, in nanoseconds.
    #[must_use]
    pub fn shard_groups(&self, duration: i64) -> BTreeSet<i64> {
        let group_at = |time| shard_group(time, duration);
        let mut starts = BTreeSet::new();
        let inner = self.read();
        for file in &inner.files {
            for span in file.time_ranges() {
                let next_group =
                    |group: &TimeSpan| (group.last < span.last).then(|| group_at(group.last + 1));
                let groups = std::iter::successors(Some(group_at(span.first)), next_group)
                    .take(MAX_GROUPS_PER_SPAN)
                    .filter(|group| {
                        inner
                            .tombstones
                            .any_visible_part(file, group.intersect(span), |_| true)
                    });
                starts.extend(groups.map(|group| group.first));
            }
        }
        for run in inner.unflushed_runs() {
            let group = group_at(run.min_time);
            starts.insert(group.first);
            if group.last < run.max_time {
                let times = run.rows.times.iter();
                starts.extend(times.map(|time| group_at(*time).first));
            }
        }
        starts
    }

    /// A lower bound for the time of the first point at or after `time`. The bound is not exact if `time` falls between
    /// two points of the same file or run.
    #[must_use]
    pub fn next_time(&self, time: i64) -> Option<i64> {
        let inner = self.read();
        let in_files = inner.files.iter().flat_map(|file| file.time_ranges());
        let in_memory = inner.unflushed_runs().map(|run| run.time_span());
        let later = in_files.chain(in_memory).filter(|span| span.last >= time);
        later.map(|span| span.first.max(time)).min()
    }

    #[must_use]
    pub fn has_unflushed_points(&self) -> bool {
        self.read().unflushed_bytes() > 0
    }

    /// The files with points of this table.
    #[must_use]
    pub fn files(&self) -> Vec<Arc<FileHandle>> {
        self.read().files.clone()
    }
}
