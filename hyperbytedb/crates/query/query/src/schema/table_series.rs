//! The series of one table that a `SHOW` statement selects.

use std::sync::Arc;

use storage::{
    Engine, IndexBudget, SeriesFilter, SeriesId, SeriesSet, SeriesSource, Table, TagListing,
};

use crate::error::QueryError;
use crate::schema::{SeriesKeys, SeriesSelection};

/// The steps of an [`IndexBudget`] that it takes to add one row to a result.
pub const ROW_STEPS: u64 = 16;

/// The least number of values that are copied when the lock is first taken, and the factor by which that grows.
const FIRST_VALUES_PER_LOCK: usize = 16;
const GROWTH_FACTOR: usize = 8;
/// A key can have 64 KiB.
const KEYS_PER_LOCK: usize = 64;

/// A subset of a table's series, or all of them if `series` is `None`.
pub struct TableSeries<'a> {
    pub table: Arc<Table>,
    series: Option<SeriesSet>,
    budget: &'a IndexBudget,
}

impl<'a> TableSeries<'a> {
    /// The selected series of a table; `None` if it has none. For a `listing`, they may be only enough to produce it.
    ///
    /// # Errors
    /// When points cannot be read.
    pub fn select(
        engine: &Engine,
        table: Arc<Table>,
        selection: SeriesSelection<'a>,
        listing: Option<TagListing<'_>>,
    ) -> Result<Option<Self>, QueryError> {
        let SeriesSelection { filter, budget, .. } = selection;
        if !engine.may_have_series(&table, filter) {
            return Ok(None);
        }

        let view = match selection.time {
            None => None,
            Some(time) => match engine.read_view(&table.name(), time)? {
                Some(view) if !view.files.is_empty() || !view.runs.is_empty() => Some(view),
                _ => return Ok(None),
            },
        };
        let table = view.as_ref().map_or(table, |view| view.table.clone());

        let series = if view.is_none() && matches!(filter, SeriesFilter::Const(true)) {
            None
        } else {
            let (candidates, costly_filter) = match listing {
                Some(_) => table.select_cheaply(filter, budget),
                None => (table.select_within(filter, budget), None),
            };

            let test = |mut series| {
                if let Some(filter) = &costly_filter {
                    series = table.retain(series, filter, budget);
                }
                match &view {
                    Some(view) => view.series_with_points_within(&series, budget),
                    None => Ok(series),
                }
            };

            let samples_save_time = match &view {
                Some(view) => !view.has_dropped_values_in_files(),
                None => costly_filter.is_some(),
            };
            Some(match listing {
                Some(listing) if samples_save_time => {
                    table.witnesses(candidates, listing, budget, &test)?
                }
                _ => test(candidates)?,
            })
        };

        let selected = Self {
            table,
            series,
            budget,
        };
        Ok((selected.len() > 0).then_some(selected))
    }

    /// The matching tag keys of the series, sorted.
    pub fn tag_keys(&self, key_filter: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.table.with_series(|index| {
            let key_filter = |key: &str| self.budget.spend(1) && key_filter(key);
            let keys = index.tag_keys(self.series.as_ref(), key_filter);
            keys.map(str::to_owned).collect()
        })
    }

    /// Calls `visit` for each value of a tag, in order, until it returns false, which is not expected before
    /// `expected_visits` values. It may be slow, so it gets copies, without the table's lock.
    pub fn visit_values(
        &self,
        key: &str,
        expected_visits: usize,
        visit: &mut dyn FnMut(&str) -> bool,
    ) {
        let mut max_len = expected_visits.max(FIRST_VALUES_PER_LOCK);
        let mut last = None::<String>;
        loop {
            let mut text = String::new();
            let mut ends = Vec::new();
            self.visit_values_under_lock(key, max_len, &mut |value| {
                if last.as_deref().is_none_or(|last| value > last) {
                    text.push_str(value);
                    ends.push(text.len());
                }
                ends.len() < max_len
            });
            let mut start = 0;
            let mut value = "";
            for &end in &ends {
                value = &text[start..end];
                start = end;
                if !self.budget.spend(1) || !visit(value) {
                    return;
                }
            }
            if ends.len() < max_len {
                return;
            }
            max_len = max_len.saturating_mul(GROWTH_FACTOR);
            last = Some(value.to_owned());
        }
    }

    fn visit_values_under_lock(
        &self,
        key: &str,
        expected_visits: usize,
        visit: &mut dyn FnMut(&str) -> bool,
    ) {
        self.table.with_series(|index| {
            index.visit_values(
                key,
                self.series.as_ref(),
                expected_visits,
                self.budget,
                visit,
            );
        });
    }

    /// The number of values that a tag has in the series.
    pub fn value_count(&self, key: &str) -> usize {
        if self.series.is_none() {
            return self.table.tag_value_count(key);
        }
        let mut count = 0;
        self.visit_values_under_lock(key, usize::MAX, &mut |_| {
            count += 1;
            true
        });
        count
    }

    pub fn len(&self) -> usize {
        match &self.series {
            Some(series) => series.len() as usize,
            None => self.table.series_count(),
        }
    }

    pub fn ids(&self) -> SeriesSet {
        match &self.series {
            Some(series) => series.clone(),
            None => self.table.series(),
        }
    }

    pub fn contains_key(&self, key: &[u8]) -> bool {
        let id = self.table.find_series(key);
        id.is_some_and(|id| self.series.as_ref().is_none_or(|set| set.contains(id)))
    }

    /// The first `limit` series in key order.
    fn first_ids(&self, limit: usize) -> Vec<SeriesId> {
        let mut ids = Vec::new();
        let count = limit.min(self.len()) as u64;
        if count > 0 && self.budget.spend(count * ROW_STEPS) {
            self.table.with_series(|index| {
                let series = self.series.as_ref().unwrap_or(index.live());
                index.visit_sorted(series, self.budget, &mut |id| {
                    ids.push(id);
                    ids.len() < limit
                });
            });
        }
        ids
    }

    /// The keys of the first `limit` series, in order.
    pub fn into_keys(self, limit: usize) -> SeriesKeys {
        let ids = self.first_ids(limit);
        let table = self.table;
        let slices = (0..ids.len()).step_by(KEYS_PER_LOCK).map(move |start| {
            table.with_series(|index| {
                ids[start..]
                    .iter()
                    .take(KEYS_PER_LOCK)
                    // The key of a dropped series may have been freed.
                    .filter(|id| index.is_live(**id))
                    .map(|id| index.key(*id).to_vec())
                    .collect::<Vec<_>>()
            })
        });
        Box::new(slices.flatten())
    }
}
