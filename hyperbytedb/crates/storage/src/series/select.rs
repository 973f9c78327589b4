//! Selects series by conditions on their tags.

use roaring::MultiOps;

use crate::series::SeriesIndex;
use crate::series::budget::{IndexBudget, KEY_STEPS, REGEX_STEPS, set_steps};
use crate::series::filter::{SeriesFilter, ValuePattern};
use crate::series::tag_index::{SeriesRef, SeriesSet, collect_series};

/// Up to this number of series, testing each one is faster than scanning the values of a tag.
const MAX_SERIES_TO_TEST: u64 = if cfg!(test) { 4 } else { 256 };
/// A condition that must test more tag values than this is costly.
const MAX_CHEAP_VALUES: u64 = if cfg!(test) { 4 } else { 4096 };

impl SeriesIndex {
    /// The live series that match a filter.
    #[must_use]
    pub fn select(&self, filter: &SeriesFilter) -> SeriesSet {
        self.select_within(filter, &IndexBudget::unlimited())
    }

    /// Like [`SeriesIndex::select`], but within a budget.
    #[must_use]
    pub fn select_within(&self, filter: &SeriesFilter, budget: &IndexBudget) -> SeriesSet {
        if budget.is_exhausted() {
            return SeriesSet::new();
        }
        let matched = match filter {
            SeriesFilter::Const(true) => self.live().clone(),
            SeriesFilter::Const(false) => SeriesSet::new(),
            SeriesFilter::Equal { key, value } => self.select_equal(key, value),
            SeriesFilter::Match { key, pattern } => self.select_matching(key, pattern, budget),
            SeriesFilter::EqualKeys(left, right) => self.select_equal_keys(left, right, budget),
            SeriesFilter::Not(inner) => self.live() - self.select_within(inner, budget),
            SeriesFilter::And(parts) => self.select_matching_all(parts.iter().collect(), budget),
            SeriesFilter::Or(parts) => {
                let mut matched = SeriesSet::new();
                for part in parts {
                    matched |= self.select_within(part, budget);
                }
                matched
            }
        };
        if budget.spend(set_steps(&matched)) {
            matched
        } else {
            SeriesSet::new()
        }
    }

    /// Applies only the parts of a filter that need not test many tag values. Returns the series that match those, and
    /// the rest of the filter, if any, which [`SeriesIndex::retain`] can apply to some or all of them.
    #[must_use]
    pub fn select_cheaply(
        &self,
        filter: &SeriesFilter,
        budget: &IndexBudget,
    ) -> (SeriesSet, Option<SeriesFilter>) {
        let (mut cheap, mut costly) = (Vec::new(), Vec::new());
        let mut parts = vec![filter];
        while let Some(part) = parts.pop() {
            if let SeriesFilter::And(inner) = part {
                parts.extend(inner);
            } else if self.tests_more_values_than(part, MAX_CHEAP_VALUES, budget) {
                costly.push(part.clone());
            } else {
                cheap.push(part);
            }
        }
        let rest = (!costly.is_empty()).then_some(SeriesFilter::And(costly));
        (self.select_matching_all(cheap, budget), rest)
    }

    /// The series of a set that are live and match a filter.
    #[must_use]
    pub fn retain(
        &self,
        series: SeriesSet,
        filter: &SeriesFilter,
        budget: &IndexBudget,
    ) -> SeriesSet {
        let key_steps = series.len() * KEY_STEPS;
        if series.len() > MAX_SERIES_TO_TEST
            && !self.tests_more_values_than(filter, key_steps / REGEX_STEPS, budget)
        {
            return series & self.select_within(filter, budget);
        }
        if !budget.spend(key_steps) {
            return SeriesSet::new();
        }
        let ids = series.into_iter();
        ids.filter(|id| self.is_live(*id) && filter.matches_key(self.key(*id)))
            .collect()
    }

    /// Returns true if a comparison in a filter must test more than `limit` tag values.
    fn tests_more_values_than(
        &self,
        filter: &SeriesFilter,
        limit: u64,
        budget: &IndexBudget,
    ) -> bool {
        let large_tag = |key| {
            let values = self.tag_index().values(key);
            values.filter(|values| values.len() as u64 > limit)
        };
        let is_costly = |part| self.tests_more_values_than(part, limit, budget);
        match filter {
            SeriesFilter::Const(_) | SeriesFilter::Equal { .. } => false,
            SeriesFilter::EqualKeys(key, _) => large_tag(key).is_some(),
            SeriesFilter::Match { key, pattern } => large_tag(key).is_some_and(|values| {
                let mut candidates = pattern.candidates(values).take_while(|_| budget.spend(1));
                !pattern.is_anchored() || candidates.nth(limit as usize).is_some()
            }),
            SeriesFilter::Not(inner) => is_costly(inner),
            SeriesFilter::And(parts) | SeriesFilter::Or(parts) => parts.iter().any(is_costly),
        }
    }

    fn select_matching_all(
        &self,
        mut parts: Vec<&SeriesFilter>,
        budget: &IndexBudget,
    ) -> SeriesSet {
        parts.sort_by_key(|part| part.cost());
        let Some((first, others)) = parts.split_first() else {
            return self.select_within(&SeriesFilter::Const(true), budget);
        };
        let matched = self.select_within(first, budget);
        let others = others.iter();
        others.fold(matched, |matched, part| self.retain(matched, part, budget))
    }

    /// The series that lack a tag.
    fn select_without_tag(&self, key: &str) -> SeriesSet {
        match self.tag_index().values(key) {
            None => self.live().clone(),
            Some(values) => self.live() - values.series(),
        }
    }

    fn select_equal(&self, key: &str, value: &str) -> SeriesSet {
        let mut matched = if value.is_empty() {
            self.select_without_tag(key)
        } else {
            SeriesSet::new()
        };
        if let Some(values) = self.tag_index().values(key)
            && let Some(postings) = values.get(value)
        {
            postings.add_to(&mut matched);
        }
        matched
    }

    fn select_matching(
        &self,
        key: &str,
        pattern: &ValuePattern,
        budget: &IndexBudget,
    ) -> SeriesSet {
        let without_tag = if pattern.is_match("") {
            self.select_without_tag(key)
        } else {
            SeriesSet::new()
        };
        let Some(values) = self.tag_index().values(key) else {
            return without_tag;
        };
        if !pattern.is_anchored() && !budget.require(values.len() as u64 * REGEX_STEPS) {
            return SeriesSet::new();
        }
        // Merging the values one by one would copy the growing result each time.
        let (mut ids, mut sets) = (Vec::new(), Vec::new());
        for (value, postings) in pattern.candidates(values) {
            let steps = match pattern.is_match(value).then(|| postings.series()) {
                Some(SeriesRef::List(list)) => {
                    ids.extend_from_slice(list);
                    list.len() as u64 / 2
                }
                Some(SeriesRef::Set(set)) => {
                    sets.push(set);
                    set_steps(set)
                }
                None => 0,
            };
            if !budget.spend(REGEX_STEPS + steps) {
                return SeriesSet::new();
            }
        }
        sets.union() | collect_series(ids) | without_tag
    }

    fn select_equal_keys(&self, left: &str, right: &str, budget: &IndexBudget) -> SeriesSet {
        if left == right {
            return self.live().clone();
        }
        let mut matched = self.select_without_tag(left) & self.select_without_tag(right);
        let (Some(left), Some(right)) = (
            self.tag_index().values(left),
            self.tag_index().values(right),
        ) else {
            return matched;
        };
        if !budget.spend(left.len() as u64 * KEY_STEPS + set_steps(left.series())) {
            return matched;
        }
        for (value, postings) in left.iter() {
            if let Some(other) = right.get(value) {
                let mut series = SeriesSet::new();
                postings.add_to(&mut series);
                matched |= other.intersection(&series);
            }
        }
        matched
    }
}
