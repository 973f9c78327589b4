//! Sorts series by key, and groups them by tag values. Both operations walk the tag index, so the first few of many
//! series are found quickly.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::series::budget::{IndexBudget, KEY_STEPS, OverlapTest, VALUE_STEPS, set_steps};
use crate::series::tag_index::{SeriesSet, TagValues};
use crate::series::{SeriesId, SeriesIndex, encoded_value, push_text, tag_pairs, take_text};

/// Sets of up to this many series are sorted by comparing their keys, instead of by walking the tag index.
const MAX_DIRECT_SORT: u64 = if cfg!(test) { 4 } else { 1024 };
/// The number of items that are sorted before the first one is visited.
const FIRST_BATCH_LEN: usize = if cfg!(test) { 2 } else { 128 };
/// A walk through the tag index needs a stack frame and a set of series for each tag key, and writers decide how many
/// keys there are. Beyond this number, the series are sorted instead.
const MAX_WALK_DEPTH: usize = if cfg!(test) { 3 } else { 256 };

/// Receives the tag values of a group, and its series in ascending order.
type GroupVisitor<'a> = dyn FnMut(&[Cow<'_, str>], &mut dyn Iterator<Item = SeriesId>) + 'a;

/// Calls `visit` for each item in ascending order. Stops and returns false as soon as `visit` does. The items are
/// sorted in growing batches, so stopping early saves most of the work.
fn visit_ascending<T: Ord>(mut items: &mut [T], mut visit: impl FnMut(&T) -> bool) -> bool {
    if items.is_sorted() {
        return items.iter().all(visit);
    }
    let mut batch_len = FIRST_BATCH_LEN;
    while batch_len < items.len() / 4 {
        items.select_nth_unstable(batch_len);
        let (batch, rest) = items.split_at_mut(batch_len);
        batch.sort_unstable();
        if !batch.iter().all(&mut visit) {
            return false;
        }
        items = rest;
        batch_len *= 16;
    }
    items.sort_unstable();
    items.iter().all(visit)
}

/// The steps to find the first `visits` values of some series: by a walk through all values, and from the series' keys.
/// Assumes that the values of the series are spread evenly among all values.
fn estimate_steps(value_count: u64, series_count: u64, visits: u64) -> (u64, u64) {
    let distinct_count = series_count.min(value_count).max(1);
    let visited_share = |total: u64| total * visits.min(distinct_count) / distinct_count;
    let walk_steps = visited_share(value_count) * (VALUE_STEPS + 1);
    let comparisons = visited_share(series_count) * u64::from(distinct_count.ilog2());
    (
        walk_steps,
        series_count * KEY_STEPS + comparisons * VALUE_STEPS,
    )
}

fn encode_text(text: &str) -> Vec<u8> {
    let mut encoded = Vec::with_capacity(text.len() + 2);
    push_text(&mut encoded, text);
    encoded
}

/// Bytes that sort like a list of values, made from the positions and texts of those that are not empty.
fn group_sort_key(mut values: Vec<(usize, Cow<'_, str>)>) -> Box<[u8]> {
    values.sort_unstable();

    let mut key = Vec::new();
    for (position, value) in values {
        // The list whose next value stands later is empty where the other is not, and so comes first.
        key.extend((usize::MAX - position).to_be_bytes());
        push_text(&mut key, &value);
    }
    key.into()
}

impl SeriesIndex {
    /// Calls `visit` for each series of a set in key order. Stops and returns false as soon as `visit` does, or the
    /// budget is exhausted.
    pub fn visit_sorted(
        &self,
        series: &SeriesSet,
        budget: &IndexBudget,
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        self.walk(series, None, 0, budget, visit)
    }

    /// Visits `series` in key order. They must all have the same `depth` tags up to and including the tag key `after`.
    fn walk(
        &self,
        series: &SeriesSet,
        after: Option<&str>,
        depth: usize,
        budget: &IndexBudget,
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        if series.len() <= MAX_DIRECT_SORT || depth == MAX_WALK_DEPTH {
            return self.sort_and_visit(series, budget, visit);
        }
        let keys = self.tag_index().keys_after(after);
        let mut without_more_tags = series.clone();
        for (_, values) in keys.clone() {
            if !budget.spend(set_steps(&without_more_tags)) {
                return false;
            }
            without_more_tags -= values.series();
        }
        if !self.sort_and_visit(&without_more_tags, budget, visit) {
            return false;
        }
        let mut rest = series - without_more_tags;
        for (key, values) in keys {
            let with_tag = &rest & values.series();
            rest -= &with_tag;
            if !budget.spend(set_steps(series))
                || !with_tag.is_empty()
                    && !self.walk_values(&with_tag, key, values, depth, budget, visit)
            {
                return false;
            }
            if rest.is_empty() {
                break;
            }
        }
        true
    }

    fn walk_values(
        &self,
        series: &SeriesSet,
        key: &str,
        values: &TagValues,
        depth: usize,
        budget: &IndexBudget,
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        // With few series and many values, comparing keys is faster than scanning the values.
        if series.len() < values.len() as u64 / 16 {
            return self.sort_and_visit(series, budget, visit);
        }
        let overlap = OverlapTest::new(series);
        let mut remaining = series.len();
        for (_, postings) in values.iter() {
            if !budget.spend(VALUE_STEPS + overlap.max_steps(postings.series())) {
                return false;
            }
            let part = postings.intersection(series);
            remaining -= part.len();
            if !part.is_empty() && !self.walk(&part, Some(key), depth + 1, budget, visit) {
                return false;
            }
            if remaining == 0 {
                break;
            }
        }
        true
    }

    fn sort_and_visit(
        &self,
        series: &SeriesSet,
        budget: &IndexBudget,
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        if !budget.spend(series.len() * KEY_STEPS) {
            return false;
        }
        let mut keys: Vec<_> = series.iter().map(|id| (self.key(id), id)).collect();
        visit_ascending(&mut keys, |(_, id)| visit(*id))
    }

    /// Calls `visit` for each value of a tag, in order, until it returns false or the budget is exhausted. If `series`
    /// is given, only the values that occur in those series are visited.
    ///
    /// `expected_visits` is the least number of values after which `visit` may stop. It only decides the method: either
    /// the values are tested against the series in order, or they are read from the keys of the series and sorted.
    pub fn visit_values(
        &self,
        key: &str,
        series: Option<&SeriesSet>,
        expected_visits: usize,
        budget: &IndexBudget,
        visit: &mut dyn FnMut(&str) -> bool,
    ) {
        let Some(values) = self.tag_index().values(key) else {
            return;
        };
        let visits = values.len().min(expected_visits) as u64;
        let Some(series) = series else {
            if budget.require(visits * VALUE_STEPS) {
                let mut values = values.iter();
                values.all(|(value, _)| budget.spend(VALUE_STEPS) && visit(value));
            }
            return;
        };
        let (walk_steps, key_steps) = estimate_steps(values.len() as u64, series.len(), visits);
        if !budget.require(walk_steps.min(key_steps)) {
            return;
        }
        // If the estimate is wrong, the walk ends once it has cost as much as reading the keys.
        let mut steps_left = if walk_steps < key_steps { key_steps } else { 0 };
        let overlap = OverlapTest::new(series);
        for (value, postings) in values.iter() {
            if steps_left == 0 {
                let with_tag = series & values.series();
                return self.visit_values_in_keys(key, &with_tag, value, budget, visit);
            }
            let (occurs, steps) = overlap.run(postings.series());
            steps_left = steps_left.saturating_sub(VALUE_STEPS + steps);
            if !budget.spend(VALUE_STEPS + steps) || occurs && !visit(value) {
                return;
            }
        }
    }

    /// Visits the values that a tag has in the keys of some series, in order, beginning at `first`.
    fn visit_values_in_keys(
        &self,
        key: &str,
        series: &SeriesSet,
        first: &str,
        budget: &IndexBudget,
        visit: &mut dyn FnMut(&str) -> bool,
    ) {
        if !budget.spend(series.len() * KEY_STEPS) {
            return;
        }
        let key = encode_text(key);
        let first = encode_text(first);
        let mut values: Vec<&[u8]> = series
            .iter()
            .filter_map(|id| encoded_value(self.key(id), &key))
            .filter(|value| *value >= first.as_slice())
            .collect();
        values.dedup();
        let mut previous = None;
        visit_ascending(&mut values, |&(mut value)| {
            previous.replace(value) == Some(value)
                || take_text(&mut value).is_none_or(|text| visit(&text))
        });
    }

    /// The number of values of a tag.
    #[must_use]
    pub fn value_count(&self, key: &str) -> usize {
        self.tag_index().values(key).map_or(0, TagValues::len)
    }

    /// Returns true if all series have the same value of a tag, or all lack it.
    #[must_use]
    pub fn is_uniform(&self, key: &str) -> bool {
        let values = self.tag_index().values(key);
        values.is_none_or(|values| values.len() == 1 && values.series().len() == self.live().len())
    }

    /// The sorted tag keys that pass `filter` and, if a set is given, occur in one of its series.
    pub fn tag_keys(
        &self,
        series: Option<&SeriesSet>,
        filter: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = &str> {
        self.tag_index()
            .keys()
            .filter(move |(key, _)| filter(key))
            .filter(move |(_, values)| series.is_none_or(|set| !set.is_disjoint(values.series())))
            .map(|(key, _)| key)
    }

    /// Groups series by their values of some tags, and passes the values and the series of each group to `visit`. The
    /// groups are sorted by these values; a missing tag has the empty value. The series may have been dropped.
    pub fn visit_groups(&self, series: &SeriesSet, keys: &[String], visit: &mut GroupVisitor<'_>) {
        if keys.len() > MAX_WALK_DEPTH {
            self.split_by_many_keys(series, keys, visit);
        } else if keys.is_empty() || self.drop_count() == 0 || series.is_subset(self.live()) {
            self.split_by_index(series, keys, &mut Vec::new(), visit);
        } else {
            // The tag index lacks the dropped series.
            let mut members: Vec<_> = series.iter().map(|id| (Cow::default(), id)).collect();
            self.split_by_sorting(&mut members, keys, &mut Vec::new(), visit);
        }
    }

    /// Sorts by all tags at once. A series costs nothing for the keys that it lacks.
    fn split_by_many_keys(
        &self,
        series: &SeriesSet,
        keys: &[String],
        visit: &mut GroupVisitor<'_>,
    ) {
        let mut positions: HashMap<&str, Vec<usize>> = HashMap::new();
        for (position, key) in keys.iter().enumerate() {
            positions.entry(key).or_default().push(position);
        }
        let present_values = |id: SeriesId| {
            let mut present = Vec::new();
            for (key, value) in tag_pairs(self.key(id)).filter(|(_, value)| !value.is_empty()) {
                for position in positions.get(&*key).into_iter().flatten() {
                    present.push((*position, value.clone()));
                }
            }
            present
        };

        let mut members: Vec<_> = series
            .iter()
            .map(|id| (group_sort_key(present_values(id)), id))
            .collect();
        members.sort_unstable();

        let mut values = vec![Cow::Borrowed(""); keys.len()];
        for group in members.chunk_by(|a, b| a.0 == b.0) {
            let present = present_values(group[0].1);
            for (position, value) in &present {
                values[*position].clone_from(value);
            }
            visit(&values, &mut group.iter().map(|(_, id)| *id));
            for (position, _) in present {
                values[position] = Cow::Borrowed("");
            }
        }
    }

    fn split_by_index<'a>(
        &'a self,
        series: &SeriesSet,
        keys: &[String],
        prefix: &mut Vec<Cow<'a, str>>,
        visit: &mut GroupVisitor<'_>,
    ) {
        let Some((key, remaining_keys)) = keys.split_first() else {
            return visit(prefix, &mut series.iter());
        };
        let values = self.tag_index().values(key);
        if series.len() < 4 * values.map_or(0, TagValues::len) as u64 {
            let mut members: Vec<_> = series.iter().map(|id| (Cow::default(), id)).collect();
            return self.split_by_sorting(&mut members, keys, prefix, visit);
        }
        let mut descend = |value: &'a str, part: &SeriesSet| {
            if !part.is_empty() {
                prefix.push(Cow::Borrowed(value));
                self.split_by_index(part, remaining_keys, prefix, visit);
                prefix.pop();
            }
        };
        let Some(values) = values else {
            return descend("", series);
        };
        descend("", &(series - values.series()));
        for (value, postings) in values.iter() {
            descend(value, &postings.intersection(series));
        }
    }

    /// Sorts by one tag at a time, so that `members` needs room for only one value of each series.
    fn split_by_sorting<'a>(
        &'a self,
        members: &mut [(Cow<'a, str>, SeriesId)],
        keys: &[String],
        prefix: &mut Vec<Cow<'a, str>>,
        visit: &mut GroupVisitor<'_>,
    ) {
        let prefix_len = prefix.len();
        for (position, key) in keys.iter().enumerate() {
            for (value, id) in members.iter_mut() {
                *value = self.tag(*id, key);
            }
            members.sort_unstable();
            match &*members {
                [] => return,
                [(first, _), .., (last, _)] if first != last => {
                    for group in members.chunk_by_mut(|a, b| a.0 == b.0) {
                        prefix.push(group[0].0.clone());
                        self.split_by_sorting(group, &keys[position + 1..], prefix, visit);
                        prefix.pop();
                    }
                    return prefix.truncate(prefix_len);
                }
                [(value, _), ..] => prefix.push(value.clone()),
            }
        }
        visit(prefix, &mut members.iter().map(|(_, id)| *id));
        prefix.truncate(prefix_len);
    }
}
