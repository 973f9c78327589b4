//! Finds the filters that match a series without testing all of them.
//!
//! A clean-up script leaves thousands of tombstones that each name one host. Such a filter is listed under its tag, and
//! tested only on series that have it.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use crate::series::filter::SeriesFilter;
use crate::series::tag_pairs;

/// The key and the value of a tag.
type Tag<'a> = (&'a str, &'a str);

/// A list of filters, which are identified by their positions in it.
#[derive(Default)]
pub struct FilterIndex<'a> {
    filters: Vec<&'a SeriesFilter>,
    by_tag: HashMap<Tag<'a>, Vec<usize>, RandomState>,
    /// Those that require no particular tag, such as negations.
    unlisted: Vec<usize>,
}

impl<'a> FilterIndex<'a> {
    pub fn new(filters: impl IntoIterator<Item = &'a SeriesFilter>) -> Self {
        let mut index = Self::default();
        for (position, filter) in filters.into_iter().enumerate() {
            index.filters.push(filter);
            let Some(tags) = index.required_tags(filter) else {
                index.unlisted.push(position);
                continue;
            };

            for tag in tags {
                index.by_tag.entry(tag).or_default().push(position);
            }
        }
        index
    }

    /// The positions of the filters that match the series with this key, ascending.
    #[must_use]
    pub fn matching(&self, key: &[u8]) -> Vec<usize> {
        self.matching_among(key, |_| true)
    }

    /// Like [`FilterIndex::matching`], but tests only the filters at some positions.
    pub fn matching_among(&self, key: &[u8], is_wanted: impl Fn(usize) -> bool) -> Vec<usize> {
        if self.filters.is_empty() {
            return Vec::new();
        }

        let tags: Vec<_> = tag_pairs(key).collect();
        let mut positions = self.unlisted.clone();
        for (key, value) in &tags {
            positions.extend(self.by_tag.get(&(&**key, &**value)).into_iter().flatten());
        }

        positions
            .retain(|&position| is_wanted(position) && self.filters[position].matches_tags(&tags));
        positions.sort_unstable();
        positions.dedup();
        positions
    }

    /// Tags of which each matching series has at least one. `None` if no such tags are known.
    fn required_tags(&self, filter: &'a SeriesFilter) -> Option<Vec<Tag<'a>>> {
        // The empty value also matches a series without the tag.
        let required = |key: &'a str, value: &'a str| (!value.is_empty()).then_some((key, value));

        match filter {
            SeriesFilter::Equal { key, value } => Some(vec![required(key, value)?]),
            SeriesFilter::Match { key, pattern } => pattern
                .listed_values()?
                .iter()
                .map(|value| required(key, value))
                .collect(),
            // Any part would do, but one that all filters share would rule out none of them.
            SeriesFilter::And(parts) => parts
                .iter()
                .filter_map(|part| self.required_tags(part))
                .min_by_key(|tags| self.count_listed(tags)),
            SeriesFilter::Or(parts) => {
                let mut tags = Vec::new();
                for part in parts {
                    tags.extend(self.required_tags(part)?);
                }
                Some(tags)
            }
            SeriesFilter::Const(_) | SeriesFilter::EqualKeys(..) | SeriesFilter::Not(_) => None,
        }
    }

    fn count_listed(&self, tags: &[Tag<'a>]) -> usize {
        tags.iter()
            .filter_map(|tag| self.by_tag.get(tag))
            .map(Vec::len)
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use points::TagSet;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;
    use regex::Regex;

    use super::*;
    use crate::series::encode_key;
    use crate::series::filter::ValuePattern;

    fn filter() -> impl Strategy<Value = SeriesFilter> {
        let patterns = prop::sample::select(vec!["^(x|y)$", "^(x|)$", "^x", "y", "^$"]);
        let leaf = prop_oneof![
            any::<bool>().prop_map(SeriesFilter::Const),
            ("[abc]", "[xy\0]?").prop_map(|(key, value)| SeriesFilter::Equal { key, value }),
            ("[abc]", patterns).prop_map(|(key, pattern)| SeriesFilter::Match {
                key,
                pattern: ValuePattern::new(Regex::new(pattern).unwrap()),
            }),
        ];
        leaf.prop_recursive(2, 8, 3, |inner| {
            prop_oneof![
                inner.clone().prop_map(SeriesFilter::negated),
                vec(inner.clone(), 0..3).prop_map(SeriesFilter::And),
                vec(inner, 0..3).prop_map(SeriesFilter::Or),
            ]
        })
    }

    proptest! {
        #[test]
        fn index_finds_the_same_filters_as_testing_each(
            filters in vec(filter(), 0..12),
            series in vec(btree_map("[abc]", "[xy\0]y?", 0..3), 1..12),
        ) {
            let index = FilterIndex::new(&filters);
            for tags in series {
                let key = encode_key(&TagSet(tags.into_iter().collect()));
                let expected: Vec<usize> = (0..filters.len())
                    .filter(|position| filters[*position].matches_key(&key))
                    .collect();
                prop_assert_eq!(index.matching(&key), expected);
            }
        }
    }

    #[test]
    fn filters_that_share_a_tag_are_listed_under_the_one_that_tells_them_apart() {
        let equal = |key: &str, value: &str| SeriesFilter::Equal {
            key: key.into(),
            value: value.into(),
        };
        let filters: Vec<_> = (0..100)
            .map(|host| {
                SeriesFilter::And(vec![equal("site", "a"), equal("host", &host.to_string())])
            })
            .collect();

        let index = FilterIndex::new(&filters);
        assert!(index.unlisted.is_empty());
        assert!(index.by_tag.values().all(|listed| listed.len() == 1));
    }
}
