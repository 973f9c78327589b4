//! Sorts series by key, and groups them by tag values. Both operations walk the tag index, so the first few of many
//! series are found quickly.

use std::collections::BTreeMap;

use crate::series::tag_index::{SeriesSet, TagValues};
use crate::series::{SeriesId, SeriesIndex};

/// Sets of up to this many series are sorted by comparing their keys, instead of by walking the tag index.
const MAX_DIRECT_SORT: u64 = if cfg!(test) { 4 } else { 1024 };

impl SeriesIndex {
    /// Calls `visit` for each series of a set in key order. Stops and returns false as soon as `visit` does.
    pub fn visit_sorted(
        &self,
        series: &SeriesSet,
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        self.walk(series.clone(), None, visit)
    }

    /// Visits `series` in key order. They must all have the same tags up to and including the tag key `after`.
    fn walk(
        &self,
        series: SeriesSet,
        after: Option<&str>,
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        if series.len() <= MAX_DIRECT_SORT {
            return self.sort_and_visit(&series, visit);
        }
        let keys = self.tag_index().keys_after(after);
        let mut without_more_tags = series.clone();
        for (_, values) in keys.clone() {
            without_more_tags -= values.series();
        }
        if !self.sort_and_visit(&without_more_tags, visit) {
            return false;
        }
        let mut rest = series - without_more_tags;
        for (key, values) in keys {
            let with_tag = &rest & values.series();
            rest -= &with_tag;
            if !with_tag.is_empty() && !self.walk_values(&with_tag, key, values, visit) {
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
        visit: &mut dyn FnMut(SeriesId) -> bool,
    ) -> bool {
        // With few series and many values, comparing keys is faster than scanning the values.
        if series.len() < values.len() as u64 / 16 {
            return self.sort_and_visit(series, visit);
        }
        let mut remaining = series.len();
        for (_, postings) in values.iter() {
            let part = postings.intersection(series);
            remaining -= part.len();
            if !part.is_empty() && !self.walk(part, Some(key), visit) {
                return false;
            }
            if remaining == 0 {
                break;
            }
        }
        true
    }

    fn sort_and_visit(&self, series: &SeriesSet, visit: &mut dyn FnMut(SeriesId) -> bool) -> bool {
        let mut ids: Vec<SeriesId> = series.iter().collect();
        ids.sort_unstable_by(|a, b| self.key(*a).cmp(self.key(*b)));
        ids.into_iter().all(visit)
    }

    /// Calls `visit` for each value of a tag, in order, until it returns false. If `series` is given, only the values
    /// that occur in those series are visited.
    pub fn visit_values(
        &self,
        key: &str,
        series: Option<&SeriesSet>,
        visit: &mut dyn FnMut(&str) -> bool,
    ) {
        let Some(values) = self.tag_index().values(key) else {
            return;
        };
        let Some(series) = series else {
            values.iter().all(|(value, _)| visit(value));
            return;
        };
        if series.len() < values.len() as u64 / 16 {
            let with_tag = (series & values.series()).into_iter();
            let distinct_values: std::collections::BTreeSet<_> =
                with_tag.map(|id| self.tag(id, key)).collect();
            distinct_values.iter().all(|value| visit(value));
            return;
        }
        values
            .iter()
            .filter(|(_, postings)| postings.intersects(series))
            .all(|(value, _)| visit(value));
    }

    /// The number of values of a tag.
    #[must_use]
    pub fn value_count(&self, key: &str) -> usize {
        self.tag_index().values(key).map_or(0, TagValues::len)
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

    /// Groups series by their values of some tags. The groups are sorted by these values; a missing tag has the empty
    /// value.
    #[must_use]
    pub fn groups(&self, series: &SeriesSet, keys: &[String]) -> Vec<(Vec<String>, Vec<SeriesId>)> {
        let mut groups = Vec::new();
        self.split_into_groups(series, keys, &mut Vec::new(), &mut groups);
        groups
    }

    fn split_into_groups(
        &self,
        series: &SeriesSet,
        keys: &[String],
        prefix: &mut Vec<String>,
        groups: &mut Vec<(Vec<String>, Vec<SeriesId>)>,
    ) {
        let Some((key, remaining_keys)) = keys.split_first() else {
            groups.push((prefix.clone(), series.iter().collect()));
            return;
        };
        let values = self.tag_index().values(key);
        if series.len() < 4 * values.map_or(0, TagValues::len) as u64 {
            let mut members: BTreeMap<Vec<String>, Vec<SeriesId>> = BTreeMap::new();
            for id in series {
                let tag_values = keys.iter().map(|key| self.tag(id, key).into_owned());
                members.entry(tag_values.collect()).or_default().push(id);
            }
            for (tag_values, ids) in members {
                groups.push((prefix.iter().cloned().chain(tag_values).collect(), ids));
            }
            return;
        }
        let mut descend = |value: &str, part: &SeriesSet| {
            if !part.is_empty() {
                prefix.push(value.to_owned());
                self.split_into_groups(part, remaining_keys, prefix, groups);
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
}
