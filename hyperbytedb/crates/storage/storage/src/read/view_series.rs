//! The series of a view: those that its table had when the view was taken.
//!
//! A series that has been dropped since still has its points in the view. One that has been created since has none, even
//! if it has the key of deleted rows in the view's files, because the view's tombstones do not know its id.

use std::collections::BTreeSet;

use crate::read::view::ReadView;
use crate::series::budget::{IndexBudget, KEY_STEPS};
use crate::series::filter::SeriesFilter;
use crate::series::moment::SeriesAt;
use crate::series::select::SeriesSource;
use crate::series::tag_index::SeriesSet;
use crate::series::tag_pairs;

impl ReadView {
    /// Calls `f` with the view's series, under the table's lock.
    pub(super) fn with_own_series<R>(&self, f: impl FnOnce(&SeriesAt<'_>) -> R) -> R {
        self.table.with_series(|index| f(&index.at(&self.moment)))
    }

    /// The number of the table's series, selected or not.
    #[must_use]
    pub fn table_series_count(&self) -> u64 {
        self.moment.series_count
    }

    /// The table's series that match a filter, selected or not. The result is incomplete if the budget runs out.
    #[must_use]
    pub fn matching_series(&self, filter: &SeriesFilter, budget: &IndexBudget) -> SeriesSet {
        let mut matched = self.table.select_within(filter, budget);
        matched.remove_range(self.moment.first_unknown..);

        // The lost series are listed after the search, which also misses those that are dropped while it runs.
        if let Some(lost) = self.with_own_series(|series| series.lost().cloned()) {
            self.add_matching(lost, filter, budget, &mut matched);
        }
        matched
    }

    /// As [`ReadView::matching_series`], for some series of the view.
    #[must_use]
    pub fn retain_matching(
        &self,
        candidates: &SeriesSet,
        filter: &SeriesFilter,
        budget: &IndexBudget,
    ) -> SeriesSet {
        let mut matched = self.table.retain(candidates.clone(), filter, budget);
        if let Some(lost) = self.with_own_series(|series| Some(series.lost()? & candidates)) {
            self.add_matching(lost, filter, budget, &mut matched);
        }
        matched
    }

    fn add_matching(
        &self,
        candidates: SeriesSet,
        filter: &SeriesFilter,
        budget: &IndexBudget,
        matched: &mut SeriesSet,
    ) {
        self.table.visit_keys(candidates, |id, key| {
            matched.extend(filter.matches_key(key).then_some(id));
            budget.spend(KEY_STEPS)
        });
    }

    /// The tag keys of the table's series, and possibly those of later ones.
    pub(super) fn tag_keys(&self) -> BTreeSet<String> {
        let mut keys: BTreeSet<String> = self.table.tag_keys().into_iter().collect();
        let lost = self.with_own_series(|series| series.lost().cloned());
        self.table.visit_keys(lost.unwrap_or_default(), |_, key| {
            keys.extend(tag_pairs(key).map(|(tag, _)| tag.into_owned()));
            true
        });
        keys
    }
}
