//! Selects series by conditions on their tags.
//!
//! A condition can be long and its patterns slow, and every write waits for a table's lock. So a search takes the lock
//! only to look up one value or to copy a slice of values or keys, and tests those without it. The index may change in
//! between. The result leaves out the series that were created or dropped meanwhile.

use std::ops::Range;

use roaring::MultiOps;

use crate::series::budget::{IndexBudget, KEY_STEPS, REGEX_STEPS, set_steps};
use crate::series::filter::{SeriesFilter, ValuePattern};
use crate::series::tag_index::{Postings, SeriesRef, SeriesSet, collect_series};
use crate::series::{SeriesId, SeriesIndex};

/// Up to this number of series, testing each one is faster than scanning the values of a tag.
const MAX_SERIES_TO_TEST: u64 = if cfg!(test) { 4 } else { 256 };
/// A condition that must test more tag values than this is costly.
const MAX_CHEAP_VALUES: u64 = if cfg!(test) { 4 } else { 4096 };
/// The values or keys that are copied each time the lock is taken.
const SLICE_LEN: usize = if cfg!(test) { 3 } else { 1024 };

/// An index, or a table that has one under its lock.
pub trait SeriesSource: Sized {
    /// Calls `f` with the series, which cannot change meanwhile. `f` must be quick, and must not call other methods of
    /// the table.
    fn with_index<R>(&self, f: impl FnOnce(&SeriesIndex) -> R) -> R;

    /// The live series that match a filter.
    #[must_use]
    fn select(&self, filter: &SeriesFilter) -> SeriesSet {
        self.select_within(filter, &IndexBudget::unlimited())
    }

    /// Like [`SeriesSource::select`], but within a budget.
    #[must_use]
    fn select_within(&self, filter: &SeriesFilter, budget: &IndexBudget) -> SeriesSet {
        Search::run(self, budget, |search| search.select(filter))
    }

    /// Applies only the parts of a filter that need not test many tag values. Returns the series that match those, and
    /// the rest of the filter, if any, which [`SeriesSource::retain`] can apply to some or all of them.
    #[must_use]
    fn select_cheaply(
        &self,
        filter: &SeriesFilter,
        budget: &IndexBudget,
    ) -> (SeriesSet, Option<SeriesFilter>) {
        let mut costly = Vec::new();
        let matched = Search::run(self, budget, |search| {
            let mut parts = vec![filter];
            let mut cheap = Vec::new();
            while let Some(part) = parts.pop() {
                if let SeriesFilter::And(inner) = part {
                    parts.extend(inner);
                } else if search.tests_more_values_than(part, MAX_CHEAP_VALUES) {
                    costly.push(part.clone());
                } else {
                    cheap.push(part);
                }
            }
            search.select_matching_all(cheap)
        });
        (
            matched,
            (!costly.is_empty()).then_some(SeriesFilter::And(costly)),
        )
    }

    /// The series of a set that are live and match a filter.
    #[must_use]
    fn retain(&self, series: SeriesSet, filter: &SeriesFilter, budget: &IndexBudget) -> SeriesSet {
        Search::run(self, budget, |search| search.retain(series, filter))
    }

    /// Calls `visit` with the key of each series, without the lock. Stops and returns false as soon as `visit` does.
    fn visit_keys(
        &self,
        series: impl IntoIterator<Item = SeriesId>,
        mut visit: impl FnMut(SeriesId, &[u8]) -> bool,
    ) -> bool {
        let mut series = series.into_iter().peekable();
        let mut keys = Vec::new();
        let mut places = Vec::new();
        while series.peek().is_some() {
            keys.clear();
            self.with_index(|index| {
                for id in series.by_ref().take(SLICE_LEN) {
                    let start = keys.len();
                    keys.extend_from_slice(index.key(id));
                    places.push((id, start..keys.len()));
                }
            });
            if !places.drain(..).all(|(id, place)| visit(id, &keys[place])) {
                return false;
            }
        }
        true
    }
}

impl SeriesSource for SeriesIndex {
    fn with_index<R>(&self, f: impl FnOnce(&SeriesIndex) -> R) -> R {
        f(self)
    }
}

/// Copies of some consecutive values of a tag.
#[derive(Default)]
struct ValueSlice {
    text: String,
    ids: Vec<SeriesId>,
    /// The place of each value in `text`, and of its series in `ids`. A value with many series has none there.
    places: Vec<(Range<usize>, Range<usize>)>,
}

impl ValueSlice {
    /// Replaces the contents. Returns the first value that did not fit.
    fn fill<'a>(
        &mut self,
        mut values: impl Iterator<Item = (&'a str, &'a Postings)>,
    ) -> Option<String> {
        self.text.clear();
        self.ids.clear();
        self.places.clear();
        for (value, postings) in values.by_ref().take(SLICE_LEN) {
            let text_start = self.text.len();
            let ids_start = self.ids.len();
            self.text.push_str(value);
            if let SeriesRef::List(list) = postings.series() {
                self.ids.extend_from_slice(list);
            }
            self.places
                .push((text_start..self.text.len(), ids_start..self.ids.len()));
        }
        values.next().map(|(value, _)| value.to_owned())
    }
}

struct Search<'a, S> {
    source: &'a S,
    budget: &'a IndexBudget,
}

impl<'a, S: SeriesSource> Search<'a, S> {
    fn run(
        source: &'a S,
        budget: &'a IndexBudget,
        search: impl FnOnce(&Self) -> SeriesSet,
    ) -> SeriesSet {
        let (issued_ids, drop_count) =
            source.with_index(|index| (index.issued_ids(), index.drop_count()));
        let mut matched = search(&Self { source, budget });
        matched.remove_range(issued_ids as SeriesId..);
        source.with_index(|index| {
            if index.drop_count() != drop_count {
                matched &= index.live();
            }
        });
        matched
    }

    fn live(&self) -> SeriesSet {
        self.source.with_index(|index| index.live().clone())
    }

    fn select(&self, filter: &SeriesFilter) -> SeriesSet {
        if self.budget.is_exhausted() {
            return SeriesSet::new();
        }
        let matched = match filter {
            SeriesFilter::Const(true) => self.live(),
            SeriesFilter::Const(false) => SeriesSet::new(),
            SeriesFilter::Equal { key, value } => self.select_equal(key, value),
            SeriesFilter::Match { key, pattern } => self.select_matching(key, pattern),
            SeriesFilter::EqualKeys(left, right) => self.select_equal_keys(left, right),
            SeriesFilter::Not(inner) => self.live() - self.select(inner),
            SeriesFilter::And(parts) => self.select_matching_all(parts.iter().collect()),
            SeriesFilter::Or(parts) => {
                let mut matched = SeriesSet::new();
                for part in parts {
                    matched |= self.select(part);
                }
                matched
            }
        };
        if self.budget.spend(set_steps(&matched)) {
            matched
        } else {
            SeriesSet::new()
        }
    }

    fn retain(&self, mut series: SeriesSet, filter: &SeriesFilter) -> SeriesSet {
        let key_steps = series.len() * KEY_STEPS;
        if series.len() > MAX_SERIES_TO_TEST
            && !self.tests_more_values_than(filter, key_steps / REGEX_STEPS)
        {
            return series & self.select(filter);
        }
        let mut matched = SeriesSet::new();
        if self.budget.require(key_steps) {
            self.source.with_index(|index| series &= index.live());
            self.source.visit_keys(series, |id, key| {
                matched.extend(filter.matches_key(key).then_some(id));
                self.budget.spend(KEY_STEPS)
            });
        }
        matched
    }

    /// Returns true if a comparison in a filter must test more than `limit` tag values.
    fn tests_more_values_than(&self, filter: &SeriesFilter, limit: u64) -> bool {
        let is_costly = |part| self.tests_more_values_than(part, limit);
        match filter {
            SeriesFilter::Const(_) | SeriesFilter::Equal { .. } => false,
            SeriesFilter::EqualKeys(key, _) => self
                .source
                .with_index(|index| index.value_count(key) as u64 > limit),
            SeriesFilter::Match { key, pattern } => self.source.with_index(|index| {
                let values = index.tag_index().values(key);
                values
                    .filter(|values| values.len() as u64 > limit)
                    .is_some_and(|values| {
                        let mut candidates = pattern
                            .candidates(values, "")
                            .take_while(|_| self.budget.spend(1));
                        !pattern.is_anchored() || candidates.nth(limit as usize).is_some()
                    })
            }),
            SeriesFilter::Not(inner) => is_costly(inner),
            SeriesFilter::And(parts) | SeriesFilter::Or(parts) => parts.iter().any(is_costly),
        }
    }

    fn select_matching_all(&self, mut parts: Vec<&SeriesFilter>) -> SeriesSet {
        parts.sort_by_cached_key(|part| part.cost());
        let Some((first, others)) = parts.split_first() else {
            return self.select(&SeriesFilter::Const(true));
        };
        others.iter().fold(self.select(first), |matched, part| {
            self.retain(matched, part)
        })
    }

    /// The series that lack a tag.
    fn select_without_tag(&self, key: &str) -> SeriesSet {
        self.source
            .with_index(|index| match index.tag_index().values(key) {
                None => index.live().clone(),
                Some(values) => index.live() - values.series(),
            })
    }

    fn select_equal(&self, key: &str, value: &str) -> SeriesSet {
        let mut matched = if value.is_empty() {
            self.select_without_tag(key)
        } else {
            SeriesSet::new()
        };
        self.source.with_index(|index| {
            if let Some(postings) = index
                .tag_index()
                .values(key)
                .and_then(|values| values.get(value))
            {
                postings.add_to(&mut matched);
            }
        });
        matched
    }

    /// Calls `visit` for the values of a tag that `pattern` may match, or for all, until the budget is exhausted. It also
    /// gets the series of the value, or none if they are many, and returns its steps.
    fn visit_values(
        &self,
        key: &str,
        pattern: Option<&ValuePattern>,
        mut visit: impl FnMut(&str, &[SeriesId]) -> u64,
    ) {
        let mut slice = ValueSlice::default();
        let mut next = Some(String::new());
        while let Some(first) = next {
            slice.places.clear();
            next = self.source.with_index(|index| {
                let values = index.tag_index().values(key)?;
                match pattern {
                    Some(pattern) => slice.fill(pattern.candidates(values, &first)),
                    None => slice.fill(values.starting_at(&first)),
                }
            });
            for (text, ids) in &slice.places {
                if !self
                    .budget
                    .spend(visit(&slice.text[text.clone()], &slice.ids[ids.clone()]))
                {
                    return;
                }
            }
        }
    }

    fn select_matching(&self, key: &str, pattern: &ValuePattern) -> SeriesSet {
        let value_count = self.source.with_index(|index| index.value_count(key));
        if !pattern.is_anchored() && !self.budget.require(value_count as u64 * REGEX_STEPS) {
            return SeriesSet::new();
        }
        // Merging the values one by one would copy the growing result each time.
        let mut ids = Vec::new();
        let mut sets = Vec::new();
        sets.extend(pattern.is_match("").then(|| self.select_without_tag(key)));
        self.visit_values(key, Some(pattern), |value, series| {
            if !pattern.is_match(value) {
                return REGEX_STEPS;
            }
            ids.extend_from_slice(series);
            let many = series.is_empty().then(|| self.select_equal(key, value));
            let steps = many.as_ref().map_or(series.len() as u64 / 2, set_steps);
            sets.extend(many);
            REGEX_STEPS + steps
        });
        sets.union() | collect_series(ids)
    }

    fn select_equal_keys(&self, left: &str, right: &str) -> SeriesSet {
        if left == right {
            return self.live();
        }
        let mut matched = self.select_without_tag(left) & self.select_without_tag(right);
        self.visit_values(left, None, |value, _| {
            let on_right = self.select_equal(right, value);
            let steps = KEY_STEPS + set_steps(&on_right);
            if !on_right.is_empty() {
                matched |= on_right & self.select_equal(left, value);
            }
            steps
        });
        matched
    }
}
